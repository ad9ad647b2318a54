"""The state of a leader of the quorum during one epoch: the progress of its followers, and their waiting fetches.

Followers fetch records from the leader. A fetch that matches the leader's log proves which records the follower has.
The fetch then waits at the leader until there are new records or a higher high watermark. The high watermark is the end
of the log that a majority has made durable. It moves only when a record of the leader's own epoch is committed (Raft
§5.4.2). A leader resigns if it gets no fetches from a majority (check-quorum, KAFKA-15489); any fetch in this epoch
counts, also one with an error as its answer.

Progress is kept by id and directory, so that a new disk never counts for the old one. A follower that is not a voter is
an observer, and counts for nothing. It gets only committed records. So a voter learns of its own removal only when that
is committed: otherwise it could have the longest log, refuse all candidates, and never be one itself.

The log may start at the end of a snapshot (`base`). A follower whose log ends exactly there matches if its last record
has the epoch of the snapshot. A follower whose log ends earlier must load a snapshot.
"""

from __future__ import annotations

import msgspec

from ...storage.disk.interface import Generation
from ...storage.log.log import Log
from ..errors import ErrorCode
from ..kernel import Address, Context, Millis, Payload
from ..messages.envelope import METADATA
from ..messages.replication import Fetch, Fetched, FetchedPartition, FetchingController, FetchPartition, SyncedPartition
from ..replication.leader_role import Divergence, LeaderRole
from .config import ParkedTimer, RaftConfig
from .log import LogBase
from .voters import ReplicaKey, VoterSet

MAX_FETCH_BYTES = 1 << 20  # per answer, so that it arrives long before the follower asks again
OBSERVER_MS = 300_000  # how long a silent observer is remembered, as in Kafka


class _DelayedFetch(msgspec.Struct, frozen=True):
    sender: Address
    fetch: Fetch


class Progress(msgspec.Struct):
    """The progress of a voter or an observer, as this leader knows it. None: not in this epoch."""

    heard_at: Millis  # its last fetch, or the last answer to one
    origin: FetchingController | None = None
    end: int = -1  # the end of its log at its last valid fetch
    durable: int = -1  # the end of the part that would survive a power failure
    fetched_at: Millis | None = None
    caught_up_at: Millis | None = None  # its last fetch with all records that it could get at the fetch before
    goal: int = -1  # the end of the records that it could get at its last valid fetch


class LeaderState:
    """One epoch in which this voter leads. No message is sent before the epoch is durable here, at generation
    `persisted`. The owner keeps `voters` up to date.
    """

    def __init__(
        self, config: RaftConfig, voters: VoterSet, log: Log, epoch: int, persisted: Generation, now: Millis
    ) -> None:
        self.config = config
        self.voters = voters
        self.log = log
        self.epoch = epoch
        self.start = log.end  # the offset of this leader's LeaderChanged record
        self.followers: dict[ReplicaKey, Progress] = {}  # the voters and observers that have fetched in this epoch
        self._persisted = persisted
        self._leading = LeaderRole(log, epoch, now)
        self._delayed: dict[ReplicaKey, _DelayedFetch] = {}

    # --- Progress of the voters

    def durable(self, voter: int) -> int:
        """Return the end of the log that is durable at a voter, as far as the leader knows."""
        if voter == self.config.id:
            return self.log.durable_end
        progress = self.followers.get(self.voters.key_of(voter))
        return -1 if progress is None else progress.durable

    def high_watermark(self, present: int) -> int:
        """Return the high watermark that follows from the voters' progress; never lower than `present`."""
        end = self.voters.reached_by_majority(self.durable)
        return max(present, end) if end > self.start else present

    def silent(self, now: Millis, limit_ms: int) -> list[int]:
        """Return the voters that have not fetched for `limit_ms`; empty if a majority still fetches."""
        silent = [key.id for key in self._absent() if now - self._heard_at(key) > limit_ms]
        return [] if self.voters.is_majority(self.voters.keys() - silent) else silent

    def unaware(self, now: Millis) -> list[int]:
        """Return the voters to which the leader must announce this epoch (again)."""
        limit_ms = self.config.election_min_ms
        return [key.id for key in self._absent() if key not in self.followers or now - self._heard_at(key) > limit_ms]

    def _absent(self) -> list[ReplicaKey]:
        """Return the other voters of which no fetch waits."""
        others = map(self.voters.key_of, self.voters.without(self.config.id))
        return [key for key in others if key not in self._delayed]

    def _heard_at(self, key: ReplicaKey) -> Millis:
        progress = self.followers.get(key)
        return self._leading.since if progress is None else progress.heard_at

    def _readable_end(self, key: ReplicaKey, hw: int) -> int:
        return self.log.end if self.voters.has(*key) else hw

    def forget_observers(self, now: Millis) -> None:
        """Forget the observers that have been silent for long."""
        for key, progress in list(self.followers.items()):
            if now - progress.heard_at > OBSERVER_MS and not self.voters.has(*key) and key not in self._delayed:
                del self.followers[key]

    # --- Fetches

    def on_fetch(self, sender: Address, fetch: Fetch, base: LogBase, hw: int, ctx: Context) -> bool:
        """Handle a fetch of this epoch. Return True if it proves progress: the high watermark may then move, and the
        caller must answer the fetch with `delay`.
        """
        wanted, key = fetch.wanted[0], ReplicaKey(fetch.replica, fetch.directory_id)
        progress = self.followers.setdefault(key, Progress(ctx.now))
        progress.heard_at = progress.fetched_at = ctx.now
        progress.origin = fetch.controller
        verdict = self._check(wanted, base)
        if isinstance(verdict, ErrorCode):
            self._reply(sender, fetch, self._part(verdict), ctx)
            return False
        if isinstance(verdict, Divergence):
            part = self._part(ErrorCode.NONE, diverging=(verdict.epoch, verdict.end))
            self._reply(sender, fetch, part, ctx)
            return False
        progress.end, progress.durable = wanted.offset, min(wanted.durable, wanted.offset)
        goal = self._readable_end(key, hw)
        if wanted.offset >= goal or wanted.offset >= progress.goal >= 0:
            progress.caught_up_at = ctx.now
        progress.goal = goal
        self._delayed[key] = _DelayedFetch(sender, fetch)
        return True

    def _check(self, wanted: FetchPartition, base: LogBase) -> Divergence | ErrorCode | None:
        """Compare the follower's log with this one. Return None if it is a prefix.

        If the follower's log ends at the snapshot with which this log starts, only the snapshot has the epoch of the
        last record. If the follower's last record has an older epoch, it is a different record, which was never
        committed. The follower must remove it.
        """
        if wanted.offset == self.log.start == base.end > 0 and wanted.last_epoch <= base.epoch:
            return None if wanted.last_epoch == base.epoch else Divergence(wanted.last_epoch, base.end - 1)
        return self._leading.check(wanted)

    def on_synced(self, key: ReplicaKey, part: SyncedPartition) -> bool:
        """More of a follower's log is durable. Return True if the leader did not know this yet."""
        progress = self.followers.get(key)
        if part.leader_epoch != self.epoch or progress is None or min(part.durable, progress.end) <= progress.durable:
            return False
        progress.durable = min(part.durable, progress.end)
        return True

    def delay(self, key: ReplicaKey, hw: int, ctx: Context) -> None:
        """Answer the fetch that was just handled, or let it wait."""
        delayed = self._delayed.get(key)
        if delayed is not None and not self.answer(key, hw, ctx):
            ctx.set_timer(ParkedTimer(key), self._wait_ms(delayed.fetch))

    def _wait_ms(self, fetch: Fetch) -> int:
        return max(0, min(fetch.max_wait_ms, self.config.idle_fetch_wait_ms))

    def answer_all(self, hw: int, ctx: Context) -> None:
        """Answer the waiting fetches for which there are new records or a new high watermark."""
        for key in sorted(self._delayed):
            self.answer(key, hw, ctx)

    def answer(self, key: ReplicaKey, hw: int, ctx: Context, *, anyway: bool = False) -> bool:
        """Answer a waiting fetch if there are new records or a new high watermark, or in any case with `anyway`."""
        delayed = self._delayed.get(key)
        if delayed is None:
            return False
        wanted, end = delayed.fetch.wanted[0], self._readable_end(key, hw)
        if end <= wanted.offset and hw <= wanted.hw and not anyway:
            return False
        del self._delayed[key]
        ctx.cancel_timer(ParkedTimer(key))
        records = None
        if wanted.offset < self.log.start:  # the log was trimmed while the fetch waited
            self._reply(delayed.sender, delayed.fetch, self._part(ErrorCode.OFFSET_OUT_OF_RANGE), ctx)
            return True
        if end > wanted.offset:
            records = Payload(self.log.read(wanted.offset, MAX_FETCH_BYTES, limit=end))
        # The longer wait of an idle voter does not count, or a leader that is cut off would renew leases for longer.
        longer_ms = max(0, self._wait_ms(delayed.fetch) - self.config.fetch_wait_ms)
        progress = self.followers[key]
        progress.heard_at = max(progress.heard_at, Millis(ctx.now - longer_ms))
        self._reply(delayed.sender, delayed.fetch, self._part(ErrorCode.NONE, hw=hw, records=records), ctx)
        return True

    def refuse_all(self, ctx: Context) -> None:
        """This voter does not lead any more: answer all waiting fetches with an error."""
        for key in sorted(self._delayed):
            delayed = self._delayed[key]
            part = FetchedPartition(METADATA, ErrorCode.NOT_LEADER_OR_FOLLOWER, self.epoch, -1, -1)
            self._reply(delayed.sender, delayed.fetch, part, ctx)
            ctx.cancel_timer(ParkedTimer(key))
        self._delayed = {}

    def _part(
        self,
        error: ErrorCode,
        *,
        hw: int = -1,
        diverging: tuple[int, int] | None = None,
        records: Payload | None = None,
    ) -> FetchedPartition:
        start = self.log.start if diverging is None else -1
        return FetchedPartition(
            METADATA, error, self.epoch, hw, start, diverging=diverging, records=records, leader=self.config.id
        )

    def _reply(self, sender: Address, fetch: Fetch, part: FetchedPartition, ctx: Context) -> None:
        reply_to_fetch(sender, fetch, part, self._persisted, ctx)


def reply_to_fetch(sender: Address, fetch: Fetch, part: FetchedPartition, after: Generation, ctx: Context) -> None:
    """Answer the fetch of a voter, which is always for one partition."""
    ctx.send(sender, Fetched(fetch.id, ErrorCode.NONE, fetch.session, fetch.sequence, [part]), after=after)
