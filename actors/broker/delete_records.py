"""Deletes records on request, on the leader of a partition.

The client names an offset, and all records below it are deleted. The leader moves its log start there at once, so no
consumer reads these records any more. Like retention, it deletes only whole segments, and never goes beyond the high
watermark.

The leader answers when the deletion is final: the new log start is durable on the leader and on all replicas whose
brokers are running. Followers learn the new start from the next answer to a fetch, and report the durable start with
their next fetch. The leader does not wait for fenced brokers, as in Kafka. If such a replica later becomes the leader,
its old records are visible again. If the answer takes too long, the client gets REQUEST_TIMED_OUT and may repeat the
request.

A topic with only the cleanup policy "compact" keeps the last value of each key forever, so it refuses such requests.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

import msgspec

from ...storage.disk.interface import DiskFull
from ..errors import ErrorCode
from ..events import broker as events
from ..kernel import Address, Context, Timer
from ..messages.delete_records import DeletedPartition, DeletePartition, DeleteRecords, RecordsDeleted
from ..messages.envelope import Partition
from ..metadata.follower import MetadataFollower
from ..replication.partition_errors import PARTITION_ERRORS, PartitionFailed
from ..replication.replica import Replica
from ..replication.retention import trim
from .served_partitions import ServedPartitions
from .writes import FLUSH_TIMEOUT_MS

HIGH_WATERMARK = -1
MAX_WAITING = 10_000
"""How many deletions may wait at one broker. Further ones are refused with THROTTLING_QUOTA_EXCEEDED."""

DELETIONS_PER_TURN = 100  # each may close a segment, and writes a file


class RestOfDeletion(Timer, frozen=True):
    """Time for the next partitions of a large request."""


class DeletionTimer(Timer, frozen=True):
    """A deletion has waited long enough for the followers."""

    number: int


class _Waiting(msgspec.Struct, frozen=True):
    sender: Address
    request: int
    partition: Partition
    offset: int


class RecordDeletion:
    """The deletions on one broker. `moved` is called when the log start of a leader has moved."""

    def __init__(
        self,
        me: int,
        served: ServedPartitions,
        metadata: MetadataFollower,
        moved: Callable[[Replica, Context], None],
        failed: PartitionFailed,
    ) -> None:
        self._me = me
        self._served_partitions = served
        self._metadata = metadata
        self._on_log_start_moved = moved
        self._on_failure = failed
        self._waiting: dict[int, _Waiting] = {}
        self._waiting_by_partition: dict[Partition, dict[int, None]] = {}
        self._last_id = 0
        self._rests: deque[tuple[Address, DeleteRecords]] = deque()  # of requests with many partitions

    def delete(self, sender: Address, request: DeleteRecords, ctx: Context) -> None:
        """Move the log starts, and answer errors at once. Successful deletions wait for the replicas."""
        refused: list[DeletedPartition] = []
        if rest := request.partitions[DELETIONS_PER_TURN:]:
            self._rests.append((sender, msgspec.structs.replace(request, partitions=rest)))
        if self._rests:
            ctx.set_timer(RestOfDeletion(), 0)
        for wanted in request.partitions[:DELETIONS_PER_TURN]:
            replica = self._served_partitions.find(wanted.partition, wanted.leader_epoch, ctx)
            if not isinstance(replica, Replica):
                leader, epoch = self._served_partitions.where(wanted.partition)
                refused.append(DeletedPartition(wanted.partition, replica, leader=leader, leader_epoch=epoch))
                continue
            try:
                offset = self._delete(replica, wanted, ctx)
            except PARTITION_ERRORS as error:
                self._on_failure(wanted.partition, error, ctx)
                offset = DeletedPartition(wanted.partition, ErrorCode.KAFKA_STORAGE_ERROR, reason=str(error))
            if isinstance(offset, DeletedPartition):
                refused.append(offset)
                continue
            self._last_id += 1
            self._waiting[self._last_id] = _Waiting(sender, request.id, wanted.partition, offset)
            self._waiting_by_partition.setdefault(wanted.partition, {})[self._last_id] = None
            # The timeout is for followers. Kafka answers at once if there are none, so clients may send any timeout.
            least_ms = 1 if self._running_followers(replica) else FLUSH_TIMEOUT_MS
            ctx.set_timer(DeletionTimer(self._last_id), max(least_ms, request.timeout_ms))
            if offset <= self._durable_everywhere(replica):
                self.progressed(replica, ctx)
        if refused:
            ctx.send(sender, RecordsDeleted(request.id, refused))

    def on_rest(self, ctx: Context) -> None:
        """Continue the large request whose turn it is."""
        self.delete(*self._rests.popleft(), ctx)

    def progressed(self, replica: Replica, ctx: Context) -> None:
        """A log start may have become durable, here or on a follower: answer the deletions that waited for it."""
        waiting = self._waiting_by_partition.get(replica.partition)
        if waiting is None or replica.leading is None:
            return
        everywhere = self._durable_everywhere(replica)
        for number in [number for number in waiting if self._waiting[number].offset <= everywhere]:
            answer = DeletedPartition(replica.partition, ErrorCode.NONE, replica.log.start)
            self._answer(number, answer, ctx)

    def refuse(self, partition: Partition, ctx: Context) -> None:
        """This broker does not lead the partition any more: answer its deletions with an error and the new leader."""
        leader, epoch = self._served_partitions.where(partition)
        for number in list(self._waiting_by_partition.get(partition, ())):
            error = ErrorCode.NOT_LEADER_OR_FOLLOWER
            self._answer(number, DeletedPartition(partition, error, leader=leader, leader_epoch=epoch), ctx)

    def on_timer(self, timer: DeletionTimer, ctx: Context) -> None:
        """A deletion has taken too long: answer with REQUEST_TIMED_OUT."""
        waiting = self._waiting.get(timer.number)
        if waiting is not None:
            reason = f"the leader deleted them below {waiting.offset}, but not every replica has yet: try again"
            answer = DeletedPartition(waiting.partition, ErrorCode.REQUEST_TIMED_OUT, waiting.offset, reason=reason)
            self._answer(timer.number, answer, ctx)

    def _delete(self, replica: Replica, wanted: DeletePartition, ctx: Context) -> int | DeletedPartition:
        """Move the start of one log. Return the offset that must become durable on all replicas, or an error."""
        partition, log, image = replica.partition, replica.log, self._metadata.image
        configs = image.configs(partition.topic)
        name = image.name(partition)
        if configs.compacts and not configs.deletes:
            reason = f"{name} is compacted: it keeps the last record of every key, so its records cannot be deleted"
            return DeletedPartition(partition, ErrorCode.POLICY_VIOLATION, log.start, reason=reason)
        if replica.readable_hw < 0:
            return DeletedPartition(partition, ErrorCode.OFFSET_NOT_AVAILABLE, log.start)
        offset = replica.hw if wanted.offset == HIGH_WATERMARK else wanted.offset
        if not 0 <= offset <= replica.hw:
            reason = f"{name} has committed records up to {replica.hw}, so they cannot be deleted up to {offset}"
            return DeletedPartition(partition, ErrorCode.OFFSET_OUT_OF_RANGE, log.start, reason=reason)
        if len(self._waiting) >= MAX_WAITING:
            reason = f"{MAX_WAITING} deletions already wait at this broker: try again"
            return DeletedPartition(partition, ErrorCode.THROTTLING_QUOTA_EXCEEDED, log.start, reason=reason)
        before = log.start
        if offset > before:
            try:
                log.advance_start(offset)
            except DiskFull as error:
                return DeletedPartition(partition, ErrorCode.KAFKA_STORAGE_ERROR, before, reason=str(error))
            trim(log, offset)
            cause = "a client asked for it"
            ctx.emit(events.LogStartMoved(broker=self._me, partition=name, start=offset, before=before, cause=cause))
            self._on_log_start_moved(replica, ctx)
        return offset

    def _durable_everywhere(self, replica: Replica) -> int:
        """Return the smallest durable log start of this leader and of all replicas whose brokers are running."""
        leading = replica.leading
        followers = [] if leading is None else map(leading.durable_start, self._running_followers(replica))
        return min([replica.log.durable_start, *followers])

    def _running_followers(self, replica: Replica) -> list[int]:
        image = self._metadata.image
        state = image.partitions.get(replica.partition)
        replicas = () if state is None else state.replicas
        return [b for b in replicas if b != self._me and b in image.brokers and not image.brokers[b].fenced]

    def _answer(self, number: int, answer: DeletedPartition, ctx: Context) -> None:
        waiting = self._waiting.pop(number)
        numbers = self._waiting_by_partition[waiting.partition]
        del numbers[number]
        if not numbers:
            del self._waiting_by_partition[waiting.partition]
        ctx.cancel_timer(DeletionTimer(number))
        ctx.send(waiting.sender, RecordsDeleted(waiting.request, [answer]))
