"""Checks the changes of the voters (KIP-853), as a part of the checker of the quorum.

Q1  Two neighbouring sets of voters differ by exactly one voter.
Q2  A leader appends a set only when the set before it and a record of its own epoch are committed.
Q3  An observer never counts: a leader is a voter, and has the votes of a majority of the set in its log. R7 demands the
    same of a commit.
Q4  A controller counts the last set in its log, committed or not, also after a truncation, a snapshot or a restart.

The checker reads the sets from the logs. It does not believe what a controller says about them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ...actors.metadata.codec import decode_batches
from ...actors.metadata.records import VotersChanged
from ..log_mirror import Line, LogMirror
from ..oracle import Checker
from ..state_views import RaftView, VoterView

Members = frozenset[tuple[int, str]]
"""The ids and directories of a set of voters."""


class _Change(NamedTuple):
    end: int  # of its batch
    chain: int
    members: Members


def members_of(voters: Mapping[int, VoterView]) -> Members:
    return frozenset((number, voter.directory_id) for number, voter in voters.items())


class VoterSets:
    """All sets of voters that any log has had."""

    def __init__(self, quorum: Checker, chains: Mapping[int, int]) -> None:
        """`chains` has the chain at the end of each committed batch."""
        self.founders: Members = frozenset()
        self.changing = False  # whether the run changes voters; otherwise no batch is decoded
        self._quorum, self._chains = quorum, chains
        self._changes: list[_Change] = []  # the highest offset first

    @property
    def committed(self) -> Members:
        """The newest committed set."""
        chains = self._chains
        return next((each.members for each in self._changes if chains.get(each.end) == each.chain), self.founders)

    def in_force(self, mirror: LogMirror, end: int) -> Members:
        """Return the last set in this log, up to the offset `end`."""
        change = self._last(mirror, end)
        return self.founders if change is None else change.members

    def _last(self, mirror: LogMirror, end: int) -> _Change | None:
        for change in self._changes:
            below = self._chains.get if change.end <= mirror.start else mirror.chain_below
            if change.end <= end and below(change.end) == change.chain:
                return change
        return None

    def appended(self, name: str, raft: RaftView, mirror: LogMirror, line: Line) -> None:
        """Look at a batch that no log has had before."""
        if not self.changing or raft.log is None:
            return
        [(_, _, records)] = decode_batches(raft.log.read(line.base, 1, limit=line.end))
        for record in records:
            if isinstance(record, VotersChanged):
                self._check_change(name, raft, mirror, line, members_of(record.voters))
                self._changes.append(_Change(line.end, line.chain, members_of(record.voters)))
                self._changes.sort(key=lambda change: -change.end)

    def _check_change(self, name: str, raft: RaftView, mirror: LogMirror, line: Line, members: Members) -> None:
        quorum, before, last = self._quorum, self.in_force(mirror, line.base), self._last(mirror, line.base)
        quorum.premise("Q1")
        if len(before ^ members) != 1:
            quorum.violated("Q1", f"{name} has the voters {sorted(members)} after {sorted(before)}")
        if not raft.leading:
            return  # the leader has died while it appended the batch
        quorum.premise("Q2")
        if raft.hw <= raft.epoch_start:
            quorum.violated("Q2", f"{name} changes the voters before a record of its epoch {raft.epoch} is committed")
        if last is not None and last.end > raft.hw:
            quorum.violated(
                "Q2", f"{name} changes the voters at {line.base}, the change at {last.end} is not committed"
            )

    def check_election(self, name: str, raft: RaftView, mirror: LogMirror, votes: Iterable[tuple[int, str]]) -> None:
        """A controller has begun to lead, with the votes of these other controllers."""
        members, me = self.in_force(mirror, mirror.end), (raft.id, raft.config.directory_id)
        counted = members & {me, *votes}
        self._quorum.premise("Q3")
        if me not in members or len(counted) * 2 <= len(members):
            what = f"{name} leads epoch {raft.epoch} with the votes of {sorted(counted)}"
            self._quorum.violated("Q3", f"{what}, its voters are {sorted(members)}")

    def check_counted(self, name: str, raft: RaftView, mirror: LogMirror) -> None:
        """A controller's log has changed."""
        if not self.changing or raft.loading:
            return
        self._quorum.premise("Q4")
        last = self._last(mirror, mirror.end)
        counted, due = members_of(raft.voters), members_of(raft.config.voters) if last is None else last.members
        if counted != due:
            self._quorum.violated("Q4", f"{name} counts the voters {sorted(counted)}, its log says {sorted(due)}")
