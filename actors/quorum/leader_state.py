"""The state of a leader of the quorum during one epoch: the progress of its followers, and their waiting fetches.

Followers fetch records from the leader. A fetch that matches the leader's log proves which records the follower has.
The fetch then waits at the leader until there are new records or a higher high watermark. The high watermark is the end
of the log that a majority has made durable. It moves only when a record of the leader's own epoch is committed (Raft
§5.4.2). A leader resigns if it gets no fetches from a majority (check-quorum, KAFKA-15489); any fetch in this epoch
counts, also one with an error as its answer.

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
from ..messages.replication import Fetch, Fetched, FetchedPartition, FetchPartition, SyncedPartition
from ..replication.leader_role import Divergence, LeaderRole
from .config import ParkedTimer, RaftConfig
from .log import LogBase

MAX_FETCH_BYTES = 1 << 20  # per answer, so that it arrives long before the follower asks again


class _DelayedFetch(msgspec.Struct, frozen=True):
    sender: Address
    fetch: Fetch


class LeaderState:
    """One epoch in which this voter leads. No message is sent before the epoch is durable here, at generation
    `persisted`.
    """

    def __init__(self, config: RaftConfig, log: Log, epoch: int, persisted: Generation, now: Millis) -> None:
        self.config = config
        self.log = log
        self.epoch = epoch
        self.start = log.end  # the offset of this leader's LeaderChanged record
        self._persisted = persisted
        self._leading = LeaderRole(log, epoch, now)
        self._last_fetch_at: dict[int, Millis] = {}  # by voter: the time of its last fetch in this epoch
        self._delayed: dict[int, _DelayedFetch] = {}

    # --- Progress of the voters

    def durable(self, voter: int) -> int:
        """Return the end of the log that is durable at a voter, as far as the leader knows."""
        return self.log.durable_end if voter == self.config.id else self._leading.durable(voter)

    def high_watermark(self, present: int) -> int:
        """Return the high watermark that follows from the voters' progress; never lower than `present`."""
        end = self.config.voters.reached_by_majority(self.durable)
        return max(present, end) if end > self.start else present

    def silent(self, now: Millis, limit_ms: int) -> list[int]:
        """Return the voters that have not fetched for `limit_ms`; empty if a majority still fetches."""
        others = self.config.voters.without(self.config.id)
        silent = [v for v in others if v not in self._delayed and now - self._heard_at(v) > limit_ms]
        return [] if self.config.voters.is_majority(self.config.voters.keys() - silent) else silent

    def unaware(self, now: Millis) -> list[int]:
        """Return the voters to which the leader must announce this epoch (again)."""
        others = self.config.voters.without(self.config.id)
        absent = [voter for voter in others if voter not in self._delayed]
        return [
            v for v in absent if v not in self._last_fetch_at or now - self._heard_at(v) > self.config.election_min_ms
        ]

    def _heard_at(self, voter: int) -> Millis:
        return self._last_fetch_at.get(voter, self._leading.since)

    # --- Fetches

    def on_fetch(self, sender: Address, fetch: Fetch, base: LogBase, ctx: Context) -> bool:
        """Handle a fetch of this epoch. Return True if it proves progress: the high watermark may then move, and the
        caller must answer the fetch with `delay`.
        """
        wanted = fetch.wanted[0]
        self._last_fetch_at[fetch.replica] = ctx.now
        verdict = self._check(wanted, base)
        if isinstance(verdict, ErrorCode):
            self._reply(sender, fetch, self._part(verdict), ctx)
            return False
        if isinstance(verdict, Divergence):
            part = self._part(ErrorCode.NONE, diverging=(verdict.epoch, verdict.end))
            self._reply(sender, fetch, part, ctx)
            return False
        self._leading.fetched(fetch.replica, -1, wanted, ctx.now)
        self._delayed[fetch.replica] = _DelayedFetch(sender, fetch)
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

    def on_synced(self, replica: int, part: SyncedPartition, now: Millis) -> bool:
        """More of a follower's log is durable. Return True if the leader did not know this yet."""
        return part.leader_epoch == self.epoch and self._leading.synced(replica, -1, part.durable, now)

    def delay(self, voter: int, hw: int, ctx: Context) -> None:
        """Answer the fetch that was just handled, or let it wait."""
        delayed = self._delayed.get(voter)
        if delayed is not None and not self.answer(voter, hw, ctx):
            ctx.set_timer(ParkedTimer(voter), self._wait_ms(delayed.fetch))

    def _wait_ms(self, fetch: Fetch) -> int:
        return max(0, min(fetch.max_wait_ms, self.config.idle_fetch_wait_ms))

    def answer_all(self, hw: int, ctx: Context) -> None:
        """Answer the waiting fetches for which there are new records or a new high watermark."""
        for voter in sorted(self._delayed):
            self.answer(voter, hw, ctx)

    def answer(self, voter: int, hw: int, ctx: Context, *, anyway: bool = False) -> bool:
        """Answer a waiting fetch if there are new records or a new high watermark, or in any case with `anyway`."""
        delayed = self._delayed.get(voter)
        if delayed is None:
            return False
        wanted = delayed.fetch.wanted[0]
        if self.log.end <= wanted.offset and hw <= wanted.hw and not anyway:
            return False
        del self._delayed[voter]
        ctx.cancel_timer(ParkedTimer(voter))
        records = None
        if wanted.offset < self.log.start:  # the log was trimmed while the fetch waited
            self._reply(delayed.sender, delayed.fetch, self._part(ErrorCode.OFFSET_OUT_OF_RANGE), ctx)
            return True
        if self.log.end > wanted.offset:
            records = Payload(self.log.read(wanted.offset, MAX_FETCH_BYTES, limit=self.log.end))
        # The longer wait of an idle voter does not count, or a leader that is cut off would renew leases for longer.
        longer_ms = max(0, self._wait_ms(delayed.fetch) - self.config.fetch_wait_ms)
        self._last_fetch_at[voter] = max(self._last_fetch_at[voter], Millis(ctx.now - longer_ms))
        self._reply(delayed.sender, delayed.fetch, self._part(ErrorCode.NONE, hw=hw, records=records), ctx)
        return True

    def refuse_all(self, ctx: Context) -> None:
        """This voter does not lead any more: answer all waiting fetches with an error."""
        for voter in sorted(self._delayed):
            delayed = self._delayed[voter]
            part = FetchedPartition(METADATA, ErrorCode.NOT_LEADER_OR_FOLLOWER, self.epoch, -1, -1)
            self._reply(delayed.sender, delayed.fetch, part, ctx)
            ctx.cancel_timer(ParkedTimer(voter))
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
