"""Replicates partitions to this broker as a follower: one `Fetcher` per leader, and the handling of their answers."""

from __future__ import annotations

from collections.abc import Mapping

from ...storage.disk.interface import DiskFull
from ...storage.log.producer_state import ProducerStates
from ...storage.records.batch import InvalidBatch
from ..errors import ErrorCode
from ..events import broker as events
from ..kernel import Address, Context, Millis, address
from ..messages.envelope import Partition
from ..messages.replication import Fetched, FetchedPartition
from ..metadata.follower import MetadataFollower
from ..metadata.internal_topics import INTERNAL_TOPICS
from .fetcher import Fetcher, FetcherTimer, RestTimer
from .follower_role import FollowerRole
from .partition_errors import PARTITION_ERRORS, PartitionFailed
from .reassignment_quota import ReassignmentQuota
from .replica import Replica
from .retention import follow

_NONE = ErrorCode.NONE  # a local name, because access to an enum member is slow compared with the other work


class Fetchers:
    """All fetchers of this broker. The methods return which partitions have changed."""

    def __init__(
        self,
        me: int,
        directory_id: str,
        replicas: Mapping[Partition, Replica],
        metadata: MetadataFollower,
        wait_ms: int,
        retry_ms: int,
        idle_wait_ms: int,
        small_answer_bytes: int,
        failed: PartitionFailed,
    ) -> None:
        self._me = me
        self._directory_id = directory_id
        self._replicas = replicas
        self._metadata = metadata
        self._wait_ms = wait_ms
        self._retry_ms = retry_ms
        self._idle_wait_ms = idle_wait_ms  # replaces `_wait_ms` after several fetches in a row that listed no partition
        # After an answer up to this size, the next fetch waits for the flush.
        self._small_answer_bytes = small_answer_bytes
        self._on_failure = failed
        self._by_leader: dict[int, Fetcher] = {}
        self._request = 0
        self._quota = ReassignmentQuota(me, metadata)

    def follow(self, leader: int, following: FollowerRole) -> None:
        """Start to copy a partition from this leader. `poll` sends the request."""
        fetcher = self._by_leader.get(leader)
        if fetcher is None:
            fetcher = Fetcher(self._me, self._directory_id, leader, self._wait_ms, self._retry_ms, self._idle_wait_ms)
            self._by_leader[leader] = fetcher
        fetcher.add(following)

    def leave(self, leader: int, partition: Partition) -> None:
        """Stop copying a partition from this leader."""
        fetcher = self._by_leader.get(leader)
        if fetcher is not None:
            fetcher.remove(partition)

    def poll(self, broker_epoch: int, ctx: Context) -> None:
        """Send the next request to every leader, and remove fetchers without partitions."""
        for leader in sorted(self._by_leader):
            fetcher = self._by_leader[leader]
            if fetcher.roles:
                self._poll(fetcher, broker_epoch, ctx)
            else:
                del self._by_leader[leader]

    def on_timer(self, timer: FetcherTimer | RestTimer, broker_epoch: int, ctx: Context) -> None:
        """Handle a timer of a fetcher: its answer is overdue, or a pause is over."""
        fetcher = self._by_leader.get(timer.leader)
        if fetcher is not None:
            fetcher.on_timer(timer, ctx)
            self._poll(fetcher, broker_epoch, ctx)

    def synced(self, moved: Mapping[int, list[Partition]], broker_epoch: int, ctx: Context) -> None:
        """Tell each leader that more of these partitions' logs is durable."""
        for leader in sorted(moved):
            fetcher = self._by_leader.get(leader)
            if fetcher is not None:
                to = self._at(leader)
                fetcher.tell_synced(to, broker_epoch, moved[leader], ctx)
                self._request += 1
                fetcher.poll(to, broker_epoch, self._request, ctx)

    def answered(self, sender: Address, answer: Fetched, broker_epoch: int, ctx: Context) -> list[Partition]:
        """Handle an answer. Return the partitions whose logs may have changed."""
        touched: list[Partition] = []
        brokers, endpoint = self._metadata.image.brokers, sender.removesuffix("/broker")
        for leader, fetcher in [*self._by_leader.items()]:
            if brokers[leader].endpoint == endpoint:
                parts = fetcher.answered(answer, ctx)
                for part in parts:
                    try:
                        self._take(fetcher, part, ctx)
                    except PARTITION_ERRORS as error:
                        self._on_failure(part.partition, error, ctx)
                    touched.append(part.partition)
                if not _fetches_after_flush(fetcher, parts, self._small_answer_bytes):
                    self._poll(fetcher, broker_epoch, ctx)
        return touched

    def silent_leaders(self, now: Millis) -> dict[int, int]:
        """Return the leaders whose answers are overdue, each with the milliseconds of its silence."""
        return {leader: ms for leader, fetcher in sorted(self._by_leader.items()) if (ms := fetcher.silent_ms(now))}

    def _at(self, broker: int) -> Address:
        return address(self._metadata.image.brokers[broker].endpoint, "broker")

    def _poll(self, fetcher: Fetcher, broker_epoch: int, ctx: Context) -> None:
        self._request += 1
        fetcher.poll(self._at(fetcher.leader), broker_epoch, self._request, ctx)

    def _take(self, fetcher: Fetcher, part: FetchedPartition, ctx: Context) -> None:
        """Handle one partition of an answer. A divergence comes first: the log must be truncated before records or the
        high watermark of the leader may be used.
        """
        replica = self._replicas.get(part.partition)
        following = None if replica is None else replica.following
        if replica is None or following is None or following.truncating is not None:
            return
        if part.leader_epoch != following.epoch:
            fetcher.dropped(part.partition, ctx, rest=True)  # the request or the answer belongs to another leader epoch
            return
        if part.error is _NONE and part.diverging is None:
            self._append(fetcher, replica, following, part, ctx)
        elif part.error is ErrorCode.OFFSET_OUT_OF_RANGE:
            if not following.log.resetting and following.must_reset(part.log_start, part.purged):
                self._tell_reset(part, following, ctx)
                following.reset(part.log_start, part.purged, _producers(part))
            fetcher.dropped(part.partition, ctx, rest=False)
        elif part.diverging is None:
            fetcher.dropped(part.partition, ctx, rest=True)
        else:
            following.diverged(*part.diverging)
            self._tell_truncation(replica, following, ctx)
            fetcher.dropped(part.partition, ctx, rest=False)

    def _append(
        self, fetcher: Fetcher, replica: Replica, following: FollowerRole, part: FetchedPartition, ctx: Context
    ) -> None:
        """Append records, and take the high watermark. When the disk is almost full, the remaining space is reserved
        for metadata and internal topics.
        """
        log = following.log
        if part.records is None and part.log_start <= log.start and part.purged <= log.purged:
            following.append_fetched(part)  # only a high watermark, which the leader need not hear back
            fetcher.accepted(part.partition)
            return
        if part.records is not None and ctx.disk.free() <= 0 and replica.topic not in INTERNAL_TOPICS:
            fetcher.pause(part.partition, Millis(ctx.now + fetcher.retry_ms))
            return
        try:
            size = following.append_fetched(part)
        except (InvalidBatch, DiskFull) as error:
            # Remove the partition from the session. Otherwise the leader would repeat its answer, and each one would
            # extend the pause.
            self._tell_bad(part.partition, fetcher.leader, str(error), ctx)
            fetcher.pause(part.partition, Millis(ctx.now + fetcher.retry_ms))
            return
        if part.log_start > log.start:
            follow(replica, part.log_start)
        fetcher.change(part.partition)
        rest_ms = self._quota.rest_ms(part.partition, size, ctx.now)
        if rest_ms:
            fetcher.pause(part.partition, Millis(ctx.now + rest_ms))

    def _tell_bad(self, partition: Partition, leader: int, why: str, ctx: Context) -> None:
        name = self._metadata.image.name(partition)
        ctx.emit(events.BadRecords(broker=self._me, partition=name, leader=leader, cause=why))

    def _tell_reset(self, part: FetchedPartition, following: FollowerRole, ctx: Context) -> None:
        name = self._metadata.image.name(part.partition)
        cause = f"its log ends before offset {part.log_start}, where the leader's log begins"
        if part.purged > following.log.end >= part.log_start:
            cause = f"the leader removed tombstones below offset {part.purged} that this replica had not copied"
        ctx.emit(events.LogBegunAnew(broker=self._me, partition=name, start=part.log_start, cause=cause))

    def _tell_truncation(self, replica: Replica, following: FollowerRole, ctx: Context) -> None:
        if following.truncated > 0:
            cause = f"its log differed from that of broker {replica.leader}, the leader in epoch {following.epoch}"
            name = self._metadata.image.name(replica.partition)
            ctx.emit(events.Truncated(broker=self._me, partition=name, records=following.truncated, cause=cause))


def _fetches_after_flush(fetcher: Fetcher, parts: list[FetchedPartition], small_answer_bytes: int) -> bool:
    """Whether the next request waits until the records of this answer are durable.

    The leader cannot commit them earlier, and the request then replaces a `Synced` message. If the flush is slow,
    the `FetcherTimer` of the last request sends the next one.
    """
    size = 0
    for part in parts:
        if part.records is not None:
            following = fetcher.roles.get(part.partition)
            if following is None or following.log.lazy or following.log.durable_end >= following.log.end:
                return False
            size += len(part.records.data)
    return 0 < size <= small_answer_bytes and not fetcher.urgent


def _producers(part: FetchedPartition) -> ProducerStates | None:
    """Return the leader's state of the producers that wrote below its log start."""
    if part.producers is None:
        return None
    try:
        return ProducerStates.decode(bytes(part.producers.data))[1]
    except ValueError:
        return None  # the state is optional: without it, a repeated batch whose first copy was deleted may count as new
