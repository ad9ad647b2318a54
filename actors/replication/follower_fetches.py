"""Handles the fetches of followers on a leader: their progress, and proposals to add them to the ISR.

A fetch counts only if it names the broker epoch of the follower's present registration, as far as this broker's
metadata shows (CVE-2018-1288, KIP-903). It proves progress only in the leader epoch that it names.
"""

from __future__ import annotations

from collections.abc import Callable

from ..errors import ErrorCode
from ..kernel import Address, Context, Payload
from ..messages.envelope import Partition
from ..messages.replication import Fetch, Fetched, FetchedPartition, FetchPartition, Synced
from ..metadata.follower import MetadataFollower
from .fetch_sessions import FetchSessions
from .isr_proposals import IsrProposals
from .partition_errors import PARTITION_ERRORS, PartitionFailed
from .replica import PartitionLeaderRole, Replica

_NONE = ErrorCode.NONE  # a local name, because access to an enum member is slow compared with the other work
MAX_PRODUCERS = 5_000
"""How many producer states a follower with a new log gets: those of the latest writers. They take about 1 MiB."""


class FollowerFetches:
    """Handles the requests of all followers of this broker. `advance` is called when a high watermark may move."""

    def __init__(
        self,
        replicas: dict[Partition, Replica],
        metadata: MetadataFollower,
        proposals: IsrProposals,
        advance: Callable[[Replica, Context], None],
        failed: PartitionFailed,
        lag_ms: int,
        small_answer_bytes: int,
    ) -> None:
        self._replicas = replicas
        self._metadata = metadata
        self._proposals = proposals
        self._advance_hw = advance
        self._on_failure = failed
        self._lag_ms = lag_ms
        self.replaced: set[int] = set()  # slow brokers, which join only an ISR that is too small without them
        self.sessions = FetchSessions(self._answer, small_answer_bytes)

    def on_fetch(self, sender: Address, fetch: Fetch, ctx: Context) -> None:
        """Record the follower's progress. The sessions answer or delay the request at the end of the turn."""
        follower = self._metadata.image.brokers.get(fetch.replica)
        error = _NONE
        if follower is None or fetch.broker_epoch > follower.epoch:
            error = ErrorCode.UNKNOWN_LEADER_EPOCH  # the follower's metadata is newer than ours
        elif fetch.broker_epoch < follower.epoch:
            error = ErrorCode.STALE_BROKER_EPOCH
        if error is not _NONE:
            ctx.send(sender, Fetched(fetch.id, error, 0, 0, []))
            return
        session = self.sessions.request(sender, fetch, ctx)
        if session is None:
            return
        for wanted in fetch.wanted:
            replica = self._replicas.get(wanted.partition)
            leading = None if replica is None else replica.leading
            if replica is None or leading is None:
                session.uncounted.add(wanted.partition)
                continue
            if wanted.leader_epoch != leading.epoch:
                session.uncounted.add(wanted.partition)
                continue
            try:
                if leading.check(wanted) is None:
                    if wanted.offset == replica.log.end and not replica.damaged:
                        self.sessions.caught_up(session, wanted, replica.hw, replica.log.start, ctx)
                    moved = leading.fetched(fetch.replica, fetch.broker_epoch, wanted, ctx.now)
                    self._progressed(replica, leading, fetch.replica, moved, ctx)
            except PARTITION_ERRORS as failure:
                self._on_failure(wanted.partition, failure, ctx)

    def on_synced(self, message: Synced, ctx: Context) -> None:
        """Handle a `Synced` message: more of a follower's log is durable, so the high watermark may move."""
        for part in message.partitions:
            replica = self._replicas.get(part.partition)
            leading = None if replica is None else replica.leading
            if replica is None or leading is None or part.leader_epoch != leading.epoch:
                continue
            try:
                if leading.synced(message.replica, message.broker_epoch, part.durable, ctx.now):
                    self._progressed(replica, leading, message.replica, True, ctx)
            except PARTITION_ERRORS as error:
                self._on_failure(part.partition, error, ctx)

    def eligible(self, broker: int) -> int | None:
        """Return the broker epoch of a broker that may be in the ISR; otherwise None (KIP-841, KIP-903)."""
        image = self._metadata.image
        return image.brokers[broker].epoch if image.may_lead(broker) else None

    def consider(self, replica: Replica, leading: PartitionLeaderRole, ctx: Context) -> None:
        """Propose to add each follower that has caught up and is not in the ISR yet."""
        for follower in sorted(leading.followers):
            self._consider(replica, leading, follower, ctx)

    def _progressed(
        self, replica: Replica, leading: PartitionLeaderRole, follower: int, moved: bool, ctx: Context
    ) -> None:
        """Handle the progress of a follower. Most fetches do not move the high watermark; `Synced` messages do."""
        if moved or leading.held:
            self._advance_hw(replica, ctx)
        if follower not in leading.isr:
            self._consider(replica, leading, follower, ctx)

    def _consider(self, replica: Replica, leading: PartitionLeaderRole, follower: int, ctx: Context) -> None:
        state = self._metadata.image.partitions.get(replica.partition)
        if state is None or follower not in state.replicas or follower in state.offline:
            # The follower's metadata is newer: it has become a replica or can use its files again, and this leader does
            # not know yet.
            return
        if follower in self.replaced and leading.enough:
            return
        change = leading.propose_join(follower, replica.hw, self.eligible, ctx.now, self._lag_ms)
        if change is not None:
            self._proposals.propose(change)

    def _answer(self, wanted: FetchPartition, left: int, ctx: Context) -> FetchedPartition | None:
        """Return the answer for one partition; None if the follower already knows everything."""
        try:
            return self._read(wanted, left)
        except PARTITION_ERRORS as error:
            self._on_failure(wanted.partition, error, ctx)
            return FetchedPartition(wanted.partition, ErrorCode.KAFKA_STORAGE_ERROR, wanted.leader_epoch, -1, -1)

    def _read(self, wanted: FetchPartition, left: int) -> FetchedPartition | None:
        partition = wanted.partition
        replica = self._replicas.get(partition)
        if replica is None:
            return FetchedPartition(partition, ErrorCode.NOT_LEADER_OR_FOLLOWER, -1, -1, -1)
        leading, log = replica.leading, replica.log
        if leading is None or wanted.leader_epoch != leading.epoch or replica.damaged:
            error = ErrorCode.NOT_LEADER_OR_FOLLOWER
            if wanted.leader_epoch != replica.leader_epoch:
                behind = wanted.leader_epoch < replica.leader_epoch
                error = ErrorCode.FENCED_LEADER_EPOCH if behind else ErrorCode.UNKNOWN_LEADER_EPOCH
            return FetchedPartition(partition, error, replica.leader_epoch, -1, -1)
        verdict = leading.check(wanted)
        if verdict is None:
            records = None
            if wanted.offset == log.start and leading.cannot_compare(wanted):
                pass  # the follower gets only the log start, and deletes its records first
            elif log.end > wanted.offset and left > 0:
                records = Payload(log.read(wanted.offset, left, limit=log.end))
            elif wanted.hw >= replica.hw:
                return None
            return FetchedPartition(
                partition, _NONE, leading.epoch, replica.hw, log.start, records=records, purged=log.purged
            )
        if isinstance(verdict, ErrorCode):
            producers = Payload(log.producers.before(log.start, MAX_PRODUCERS).encode(log.start))
            return FetchedPartition(
                partition, verdict, leading.epoch, -1, log.start, purged=log.purged, producers=producers
            )
        point = (verdict.epoch, verdict.end)
        return FetchedPartition(partition, _NONE, leading.epoch, replica.hw, log.start, diverging=point)
