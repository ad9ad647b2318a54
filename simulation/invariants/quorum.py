"""Checks the metadata quorum: the Raft log of the controllers, their votes and their epochs.

R1       Each epoch has at most one leader.
R2       Epochs never decrease. A voter sends a new epoch only after the epoch is flushed.
R3       Each data directory votes once in each epoch, and sends its vote only after the vote is flushed.
R4       A voter that restarts does not lead the same epoch again.
R5       Logs match: if two logs have the same batch, all batches before it are equal too. All voters commit the
         same records.
R6       A new leader has all committed records.
R7       Records below the high watermark are flushed at a majority of the voters that the log has at this
         offset. The high watermark never decreases, and only a record of the leader's own epoch can raise it.
R8       No voter truncates its log below the high watermark.
DURABLE  After a power failure, a voter still has all records that it reported as flushed. All other invariants
         depend on this.

`voters` checks the changes of the voters. A controller with a new disk is another voter, with a history of its own.
"""

from __future__ import annotations

import msgspec

from ...actors.messages.envelope import METADATA, Envelope
from ...actors.messages.quorum import BeginEpoch, Vote, Voted
from ...actors.messages.replication import Fetch, Fetched
from ...actors.metadata.snapshot import bases
from ...actors.quorum.state import QuorumState
from ..log_mirror import LogMirror
from ..oracle import Checker
from ..state_views import EpochLogView, RaftView, durable_quorum_state, raft_of
from ..world import Host, World
from .voters import VoterSets, members_of


class _Seen(msgspec.Struct):
    """The state of one voter at the last check."""

    mirror: LogMirror
    life: int = 0  # which of the host's successive processes it was
    key: tuple[int | bool, ...] = ()  # a summary of the state: while it stays the same, the check is skipped
    epoch: int = 0
    shown: int = 0  # the highest epoch in any message of this voter
    hw: int = 0
    claimed: int = 0  # the offset that the voter reported as flushed after the last input
    durable: int = 0  # the highest offset that the voter reported as flushed in its current log
    log: EpochLogView | None = None
    raft: RaftView | None = None  # of the last process
    led: int = -1  # the last epoch that the current process led
    persisted: QuorumState = QuorumState()  # the flushed state, as last read from the disk


def _loading_to(host: Host, raft: RaftView) -> int:
    """Return the end of the snapshot that is about to replace the log, or 0. The last process may have removed a part
    of the log, and this one takes no part in the quorum until it has removed the rest.
    """
    return max(bases(host.disk), default=0) if raft.loading else 0


class QuorumChecker(Checker):
    """Checks the `Raft` state of all controllers."""

    looks_at = frozenset(("controller",))
    says = (Vote, Voted, BeginEpoch, Fetch, Fetched)

    def __init__(self) -> None:
        self.copies: dict[tuple[int, str], _Seen] = {}  # by id and directory
        self.seen: dict[str, _Seen] = {}  # by host: the copy on which it ran last
        self._ids: dict[str, int] = {}  # by host
        # the leader of each epoch: its voter id, its host and the start of its process
        self.leaders: dict[int, tuple[int, str, int]] = {}
        self.votes: dict[tuple[int, str, int], int] = {}  # voter, directory, epoch -> candidate
        # base offset and epoch of a batch -> its end and chain
        self.batches: dict[tuple[int, int], tuple[int, int]] = {}
        self.committed: dict[int, int] = {}  # the end of a committed batch -> its chain
        self.sets = VoterSets(self, self.committed)
        # the end of a committed batch -> the epoch of the leader that committed it
        self.committed_in: dict[int, int] = {}
        self.true_hw = 0

    # --- State ---

    def handled(self, world: World, host: Host) -> None:
        raft = raft_of(host)
        if raft is None:
            return
        seen = self.seen.get(host.name)
        if seen is None or seen.life != host.life:
            # a log may begin at the end of any committed batch
            new = _Seen(LogMirror(self.committed))
            seen = self.seen[host.name] = self.copies.setdefault((raft.id, raft.config.directory_id), new)
            self.sets.founders = self.sets.founders or members_of(raft.config.voters)
            self._ids[host.name] = raft.id
        log = raft.log
        end, durable = (log.end, log.recovery_point) if log is not None else (-1, -1)
        key = (host.life, raft.epoch, raft.voted_for, raft.leading, raft.leader, raft.hw, end, durable)
        if key == seen.key:
            return
        seen.key = key
        if host.life != seen.life:
            self._restarted(host, raft, seen)
        self._epoch(host, raft, seen)
        if log is not None:
            self._log(host, raft, log, seen)
            self._leader(host, raft, seen)
            self._high_watermark(host, raft, log, seen)
            self.sets.check_counted(host.name, raft, seen.mirror)

    def _restarted(self, host: Host, raft: RaftView, seen: _Seen) -> None:
        if seen.log is not None and seen.log.recovery_point < seen.claimed:
            # The process died while it truncated its log. It had already lowered the offset that it reports as flushed.
            seen.durable = min(seen.durable, seen.log.recovery_point)
        if seen.raft is not None and seen.log is not None and seen.raft.leading and seen.raft.hw > self.true_hw:
            # The leader died in the input in which it committed, perhaps after it had written a snapshot.
            seen.durable = max(seen.durable, seen.log.recovery_point)
            self._high_watermark(host, seen.raft, seen.log, seen)
        seen.life, seen.hw, seen.led, seen.log, seen.raft = host.life, 0, -1, None, raft
        self.premise("R2")
        if raft.epoch < seen.shown:
            self.violated("R2", f"{host.name} restarted in epoch {raft.epoch}, it had spoken in {seen.shown} before")
        seen.epoch = raft.epoch

    def _epoch(self, host: Host, raft: RaftView, seen: _Seen) -> None:
        if raft.epoch < seen.epoch:
            self.violated("R2", f"{host.name} went back from epoch {seen.epoch} to {raft.epoch}")
        seen.epoch = raft.epoch
        if raft.leader >= 0:
            known = self.leaders.get(raft.epoch)
            if known is not None and known[0] != raft.leader:
                self.violated("R1", f"{host.name} follows {raft.leader} in epoch {raft.epoch}, which {known[0]} leads")

    def _leader(self, host: Host, raft: RaftView, seen: _Seen) -> None:
        if not raft.leading or seen.led == raft.epoch:
            return
        known = self.leaders.setdefault(raft.epoch, (raft.id, host.name, host.life))
        self.premise("R1")
        if known[0] != raft.id:
            self.violated("R1", f"{raft.id} and {known[0]} both lead epoch {raft.epoch}")
        self.premise("R4")
        if known[2] != host.life:
            self.violated("R4", f"{host.name} leads epoch {raft.epoch} again after a restart")
        seen.led = raft.epoch
        if len(raft.voters) > 1:
            state = self._persisted(host, seen, raft.epoch)
            if (state.epoch, state.voted_for) != (raft.epoch, raft.id):
                self.violated("R3", f"{host.name} leads epoch {raft.epoch}, but its own vote is not durable: {state}")
        self._complete(host, raft, seen)
        votes = [key[:2] for key, candidate in self.votes.items() if (key[2], candidate) == (raft.epoch, raft.id)]
        self.sets.check_election(host.name, raft, seen.mirror, votes)

    def _complete(self, host: Host, raft: RaftView, seen: _Seen) -> None:
        # Only leaders of later epochs must have the batch. A paused candidate may receive the votes of its epoch when
        # the next epoch has already committed records.
        newest = next((end for end in reversed(self.committed) if self.committed_in[end] < raft.epoch), None)
        if newest is None:
            return
        self.premise("R6")
        if seen.mirror.chain_below(newest) != self.committed[newest]:
            self.violated(
                "R6",
                f"{host.name} leads epoch {raft.epoch} without all that is committed: its log ends at "
                f"{seen.mirror.end}, committed is {newest}",
            )

    def _log(self, host: Host, raft: RaftView, log: EpochLogView, seen: _Seen) -> None:
        mirror = seen.mirror
        change = mirror.update(log)
        first_look = seen.log is not log
        seen.log, seen.claimed = log, log.recovery_point
        if first_look and seen.durable:
            self.premise("DURABLE")
        if change.cut is not None:
            if first_look:
                if max(change.cut, _loading_to(host, raft)) < seen.durable:
                    what = f"{host.name} had {seen.durable} durable, and came back with its log cut to {change.cut}"
                    self.violated("DURABLE", what)
            else:
                self.premise("R8")
                if change.cut < seen.hw:
                    self.violated("R8", f"{host.name} cut its log to {change.cut}, below its high watermark {seen.hw}")
            seen.durable = min(seen.durable, change.cut)
        seen.durable = max(seen.durable, log.recovery_point)
        epoch = mirror.lines[-len(change.added) - 1].epoch if len(mirror.lines) > len(change.added) else -1
        expected = change.added[0].base if change.added else 0
        for line in change.added:
            self.premise("R5")
            if line.base != expected or line.epoch < epoch:
                what = f"{host.name} has a batch at {line.base} in epoch {line.epoch}"
                self.violated("R5", f"{what} after one that ends at {expected} in epoch {epoch}")
            expected, epoch = line.end, line.epoch
            if (line.base, line.epoch) not in self.batches:
                self.sets.appended(host.name, raft, mirror, line)
            if self.batches.setdefault((line.base, line.epoch), (line.end, line.chain)) != (line.end, line.chain):
                self.violated("R5", f"{host.name} has another log than others up to {line.end} in epoch {line.epoch}")
        if mirror.end != log.end:
            self.violated("R5", f"{host.name} says that its log ends at {log.end}, its batches end at {mirror.end}")

    def _high_watermark(self, host: Host, raft: RaftView, log: EpochLogView, seen: _Seen) -> None:
        if raft.hw < seen.hw:
            self.violated("R7", f"{host.name} moved its high watermark back from {seen.hw} to {raft.hw}")
        if raft.hw == seen.hw:
            return
        if raft.hw > log.end:
            self.violated("R7", f"{host.name} has high watermark {raft.hw} beyond its end {log.end}")
        known = seen.hw
        seen.hw = raft.hw
        lines = seen.mirror.lines
        index = len(lines)
        while index and lines[index - 1].end > known:
            index -= 1
        for line in lines[index:]:
            if line.end > raft.hw:
                break
            self.premise("R5")
            if line.end <= self.true_hw and line.end not in self.committed:
                self.violated("R5", f"{host.name} has a committed batch end at {line.end}, where others have none")
            self.committed_in.setdefault(line.end, raft.epoch)
            if self.committed.setdefault(line.end, line.chain) != line.chain:
                self.violated("R5", f"{host.name} has committed other records up to {line.end} than others")
        if raft.hw > self.true_hw:
            if seen.led == raft.epoch:  # a leader may commit, and resign for its removal, in the same input
                self._majority(host, raft, seen)
            else:
                what = f"{host.name} follows and has {raft.hw} committed"
                self.violated("R7", f"{what}, but no leader has more than {self.true_hw}")
            self.true_hw = raft.hw

    def _majority(self, host: Host, raft: RaftView, seen: _Seen) -> None:
        self.premise("R7")
        newest = seen.mirror.last_below(raft.hw)
        assert newest is not None
        if newest.epoch != raft.epoch:
            self.violated("R7", f"{host.name} committed {raft.hw} in epoch {raft.epoch} by a record of {newest.epoch}")
        having, voters = [], self.sets.in_force(seen.mirror, raft.hw)
        for voter in voters:
            other = self.copies.get(voter)
            if other is not None and other.durable >= raft.hw and other.mirror.chain_below(newest.end) == newest.chain:
                having.append(voter)
        if len(having) * 2 <= len(voters):
            self.violated("R7", f"{host.name} committed {raft.hw}, which is durable only at {sorted(having)}")

    # --- Messages ---

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        body = envelope.body
        seen = self.seen.get(source)
        if seen is None or not envelope.sender.endswith("/controller"):
            return
        epoch = -1
        if isinstance(body, Vote | Voted):
            if not body.pre:
                epoch = body.epoch
        elif isinstance(body, BeginEpoch):
            epoch = body.epoch
        elif isinstance(body, Fetch):
            if len(body.wanted) == 1 and body.wanted[0].partition == METADATA:
                epoch = body.wanted[0].leader_epoch
        elif isinstance(body, Fetched) and len(body.partitions) == 1 and body.partitions[0].partition == METADATA:
            epoch = body.partitions[0].leader_epoch
        host = world.hosts[source]
        if epoch > seen.shown:
            self.premise("R2")
            state = self._persisted(host, seen, epoch)
            if state.epoch < epoch:
                self.violated(
                    "R2", f"{source} says epoch {epoch} in {type(body).__name__}, but only {state.epoch} is durable"
                )
            seen.shown = epoch
        if isinstance(body, Voted) and body.granted and not body.pre:
            self._voted(host, seen, body.voter, body.directory_id, body.epoch, self._id_of(to))
        elif isinstance(body, Vote) and not body.pre:
            self._own_vote(body)

    def _own_vote(self, vote: Vote) -> None:
        known = self.votes.setdefault((vote.candidate, vote.directory_id, vote.epoch), vote.candidate)
        if known != vote.candidate:
            self.violated("R3", f"{vote.candidate} stands in epoch {vote.epoch}, where it voted for {known}")

    def _voted(self, host: Host, seen: _Seen, voter: int, directory: str, epoch: int, candidate: int) -> None:
        self.premise("R3")
        known = self.votes.setdefault((voter, directory, epoch), candidate)
        if known != candidate:
            self.violated("R3", f"{voter} voted for {known} and for {candidate} in epoch {epoch}")
        state = self._persisted(host, seen, epoch)
        if state.epoch == epoch and state.voted_for != candidate:
            self.violated("R3", f"{voter} grants {candidate} epoch {epoch}, but durably voted {state.voted_for}")

    def _id_of(self, to: str) -> int:
        return self._ids.get(to.removeprefix("@").partition("#")[0], -1)

    def _persisted(self, host: Host, seen: _Seen, epoch: int) -> QuorumState:
        """Return the epoch and the vote that are flushed. Read the disk only if the last known state may be too old."""
        if seen.persisted.epoch < epoch or seen.persisted.voted_for < 0:
            seen.persisted = durable_quorum_state(host)
        return seen.persisted
