"""Handles `Produce` requests.

The broker checks each batch: its CRC, its size, the producer's sequence, and its records (`batch_validation`). It
appends the batch, and acknowledges it according to `acks`: 0 never, 1 after the write, all when the high watermark has
passed the records. If the leader is the only replica in sync, 1 waits for the high watermark too.

The producer's state changes only after a successful append (KAFKA-6683). A duplicate is acknowledged with
the offset of the first copy, and not earlier than the first copy. The first batch of a transaction waits for its
coordinator (`verifications`).
"""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from ...storage.disk.interface import Buffer, Disk, DiskFull
from ...storage.log.producer_state import SequenceCheck, SequenceVerdict
from ...storage.records.batch import BatchHeader, InvalidBatch, check_incoming
from ...storage.records.markers import TRANSACTIONAL_IDS
from ..errors import ErrorCode
from ..kernel import Address, Context, Millis, Payload, Timer
from ..messages.envelope import Partition
from ..messages.produce import Produce, ProduceBatch, Produced, ProducedBatch
from ..messages.transactions import AbortInPartitions, WriteMarkers
from ..metadata.internal_topics import INTERNAL_TOPICS
from ..replication.partition_errors import PARTITION_ERRORS, PartitionFailed
from ..replication.replica import Replica
from ..topic_traffic import TopicTraffic
from .batch_validation import InvalidRecords, validate_batch
from .produce_purgatory import ProducePurgatory
from .refused_batches import REMEMBERED_MS, OvertakingGuard
from .served_partitions import ServedPartitions
from .transactions.markers import Markers, ReplicaCallback
from .transactions.verifications import Verdict, Verifications, refusal_of

RESERVE_BYTES = 64 << 20
"""The space that is kept free for metadata and offsets. If less is free, records of users are refused."""

FULL = f"the broker's disk is full: it has less than {RESERVE_BYTES >> 20} MiB left for records, or no inodes"

MAX_PARKED_ACKS = 100_000
"""How many batches may wait for their acknowledgement at one broker. Further ones are refused with
THROTTLING_QUOTA_EXCEEDED.
"""

FLUSH_TIMEOUT_MS = 30_000  # Kafka ignores the timeout of a request with acks=1, so clients may send any
EXPIRY_STEP_MS = 100

_NEW = SequenceCheck.NEW  # access to an enum member is slow


def room_for_records(disk: Disk) -> int:
    """Return how many bytes of users' records the disk can take; 0 if they are refused."""
    return max(0, disk.free() - RESERVE_BYTES)


def _writable(data: Buffer) -> bytearray | memoryview:
    """Return a batch that the log may change and keep. A batch that fills most of its receive buffer is not copied."""
    if type(data) is memoryview and not data.readonly and 2 * len(data) > memoryview(data.obj).nbytes:
        return data
    return bytearray(data)


class AckTimer(Timer, frozen=True):
    """Time to check for acknowledgements whose deadline has passed."""


_REFUSALS = {
    "bad_crc": ErrorCode.CORRUPT_MESSAGE,
    "bad_magic": ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT,
    "too_large": ErrorCode.MESSAGE_TOO_LARGE,
}


def _invalid(partition: Partition, error: InvalidBatch | InvalidRecords, log_start: int) -> ProducedBatch:
    if isinstance(error, InvalidRecords):
        return ProducedBatch(
            partition, error.error, -1, log_start, reason=str(error), record_errors=tuple(error.records)
        )
    start = log_start if error.code in ("control", "malformed", "bad_count") else -1  # as Kafka answers
    return ProducedBatch(partition, _REFUSALS.get(error.code, ErrorCode.INVALID_RECORD), -1, start, reason=str(error))


class _Written(msgspec.Struct, gc=False):
    """A batch in its leader's log. For a duplicate, `base` and `time` are those of the first copy."""

    replica: Replica
    header: BatchHeader
    base: int
    time: int
    duplicate: bool = False


class Writes:
    """Handles the requests of all producers of one broker. `advance` is called for replicas whose acknowledgements may
    be complete.
    """

    def __init__(
        self,
        served: ServedPartitions,
        appended: ReplicaCallback,
        advance: ReplicaCallback,
        failed: PartitionFailed,
        purgatory: ProducePurgatory | None = None,
    ) -> None:
        self._served_partitions = served
        self._on_append = appended
        self._advance_hw = advance
        self._on_failure = failed
        self.purgatory = ProducePurgatory() if purgatory is None else purgatory
        self.guard = OvertakingGuard()
        self.markers = Markers(served, self.purgatory, appended, advance, failed)
        self.verifications = Verifications(served, self.markers, self.produce)
        self.traffic: TopicTraffic | None = None  # None: the node serves no metrics
        self._expiring = False  # whether the timer for timeouts in the purgatory is running

    def produce(self, sender: Address, request: Produce, ctx: Context, verdict: Verdict | None = None) -> None:
        """Append every batch, and answer those that need not wait. A request with a `verdict` has waited for it."""
        done: list[ProducedBatch] = []
        touched: dict[Partition, Replica] = {}
        repeated: list[Replica] = []
        full = room_for_records(ctx.disk) <= 0
        for batch in request.batches:
            try:
                answer = self._write(sender, request, batch, full, verdict, ctx)
            except PARTITION_ERRORS as error:
                self._on_failure(batch.partition, error, ctx)
                answer = ProducedBatch(batch.partition, ErrorCode.KAFKA_STORAGE_ERROR, reason=str(error))
            if isinstance(answer, _Written):
                written, answer = answer, self._acknowledge(sender, request, answer, ctx)
                if not written.duplicate:
                    touched[batch.partition] = written.replica
                elif answer is None:
                    repeated.append(written.replica)
            if self.traffic is not None:
                counts = self.traffic.of(batch.partition.topic)
                counts.produce_requests += verdict is None
                counts.failed_produce_requests += answer is not None and answer.error is not ErrorCode.NONE
            if answer is not None:
                done.append(answer)
                if answer.error is not ErrorCode.NONE:
                    self.guard.note_refusal(batch, answer.error, ctx.now, kafka_client=request.kafka_client)
        if done and request.acks != 0:
            ctx.send(sender, Produced(request.id, done))
        for replica in touched.values():
            self._on_append(replica, ctx)
        for replica in repeated:
            self._advance_hw(replica, ctx)  # it may already be committed
        if not self._expiring:
            self._start_expiry(ctx)

    def write_markers(self, sender: Address, request: WriteMarkers | AbortInPartitions, ctx: Context) -> None:
        """End a transaction in some partitions."""
        self.markers.write(sender, request, ctx)
        if not self._expiring:
            self._start_expiry(ctx)

    def _start_expiry(self, ctx: Context) -> None:
        self._expiring = len(self.purgatory) > 0
        if self._expiring:
            ctx.set_timer(AckTimer(), EXPIRY_STEP_MS)

    def on_timer(self, ctx: Context) -> None:
        """Answer `Produce` requests whose acknowledgements have waited too long."""
        self.purgatory.expire(ctx.now)
        self._start_expiry(ctx)

    def _write(
        self, sender: Address, request: Produce, batch: ProduceBatch, full: bool, verdict: Verdict | None, ctx: Context
    ) -> _Written | ProducedBatch | None:
        """Check a batch, and append it unless it is a duplicate. Return its place in the log, its refusal, or None if
        it waits for its verification.
        """
        replica = self._replica_for(request, batch, full, ctx)
        if not isinstance(replica, Replica):
            return replica
        partition, data, log = batch.partition, _writable(batch.batch.data), replica.log
        settings = log.settings
        try:
            header = check_incoming(data, min(replica.max_message_bytes, settings.max_batch_bytes))
            if len(data) > settings.segment_bytes and self._served_partitions.like_kafka:
                reason = f"the batch has {len(data)} bytes, more than segment.bytes ({settings.segment_bytes})"
                return ProducedBatch(partition, ErrorCode.RECORD_LIST_TOO_LARGE, reason=reason)
            if header.is_transactional or header.producer_id in TRANSACTIONAL_IDS:
                if verdict is not None and verdict.producer_epoch != header.producer_epoch:
                    verdict = None
                if refusal := refusal_of(request, header, replica, verdict):
                    return refusal
                if verdict is None and self.verifications.are_needed(header, replica):
                    kept = replace(request, batches=[replace(batch, batch=Payload(data))])
                    return self.verifications.hold(sender, kept, header, replica, ctx)
            first = self._known(replica, header, request, ctx) if header.producer_id >= 0 else None
            if isinstance(first, ProducedBatch):
                # Kafka clients use the log start to find out whether retention has deleted their earlier batches.
                return replace(first, log_start=log.start) if request.kafka_client else first
            if first is not None:  # a duplicate was valid when it was written, even if its timestamps are too old now
                return _Written(replica, header, first.base_offset, first.timestamp, duplicate=True)
            validate_batch(
                data,
                header,
                replica.record_rules,
                ctx.wall,
                compacted=settings.compacted,
                kafka_client=request.kafka_client,
                untrusted=request.untrusted,
            )
        except (InvalidBatch, InvalidRecords) as error:
            return _invalid(partition, error, log.start)
        return self._append(request, replica, data, header, ctx)

    def _replica_for(self, request: Produce, batch: ProduceBatch, full: bool, ctx: Context) -> Replica | ProducedBatch:
        """Return the leader that takes a batch, or a refusal that does not depend on the batch's bytes."""
        partition = batch.partition
        replica = self._served_partitions.find(partition, batch.leader_epoch, ctx)
        if not isinstance(replica, Replica):
            leader, epoch = self._served_partitions.where(partition)
            return ProducedBatch(partition, replica, leader=leader, leader_epoch=epoch)
        leading = replica.leading
        assert leading is not None
        if replica.topic in INTERNAL_TOPICS:
            reason = f"{replica.topic} is an internal topic: only coordinators may write to it"
            return ProducedBatch(partition, ErrorCode.INVALID_TOPIC_EXCEPTION, reason=reason)
        if request.acks not in (-1, 0, 1):
            return ProducedBatch(partition, ErrorCode.INVALID_REQUIRED_ACKS)
        if request.acks == -1 and not leading.enough:
            return ProducedBatch(
                partition,
                ErrorCode.NOT_ENOUGH_REPLICAS,
                reason=f"{len(leading.isr)} replicas are in sync, acks=all needs {leading.min_insync}",
            )
        if full:
            return ProducedBatch(partition, ErrorCode.KAFKA_STORAGE_ERROR, reason=FULL, refused=True)
        return replica

    def _append(
        self, request: Produce, replica: Replica, data: bytearray | memoryview, header: BatchHeader, ctx: Context
    ) -> _Written | ProducedBatch:
        """Append a valid, new batch, if there is room for it and for its acknowledgement."""
        partition, wall = replica.partition, ctx.wall
        if request.acks == -1 and len(self.purgatory) >= MAX_PARKED_ACKS:
            reason = f"{MAX_PARKED_ACKS} batches already wait for their acknowledgement: try again"
            return ProducedBatch(partition, ErrorCode.THROTTLING_QUOTA_EXCEEDED, reason=reason)
        try:
            base = replica.log.append(data, replica.leader_epoch, wall).base_offset
        except DiskFull as error:
            return ProducedBatch(partition, ErrorCode.KAFKA_STORAGE_ERROR, reason=str(error), refused=True)
        if self.traffic is not None:
            counts = self.traffic.of(partition.topic)
            counts.bytes_in += header.size
            counts.records_in += header.count
        return _Written(replica, header, base, wall)

    def _acknowledge(self, sender: Address, request: Produce, written: _Written, ctx: Context) -> ProducedBatch | None:
        """Return the acknowledgement of a batch, or None if it waits for the high watermark."""
        replica, base, time = written.replica, written.base, written.time
        partition, leading = replica.partition, replica.leading
        assert leading is not None
        if not (replica.record_rules.append_time or (written.duplicate and self._served_partitions.like_kafka)):
            time = -1  # Kafka names a time for every repeated batch
        if request.acks == -1:
            alone = request.kafka_client and leading.commits_at_flush  # Kafka would answer at once, with any timeout
            deadline = Millis(ctx.now + max(FLUSH_TIMEOUT_MS if alone else 1, request.timeout_ms))
        elif request.acks == 1 and leading.commits_at_flush and len(self.purgatory) < MAX_PARKED_ACKS:
            # In Kafka, a leader without followers commits a record before it answers. So a client finds its record
            # below the next high watermark that it asks for.
            deadline = Millis(ctx.now + max(request.timeout_ms, FLUSH_TIMEOUT_MS))
        else:
            return ProducedBatch(partition, ErrorCode.NONE, base, replica.log.start, append_time=time)
        end, idempotent = base + written.header.count, written.header.producer_id >= 0
        self.purgatory.watch(partition, end, replica.leader_epoch, sender, request.id, base, deadline, time, idempotent)
        return None

    def _known(
        self, replica: Replica, header: BatchHeader, request: Produce, ctx: Context
    ) -> SequenceVerdict | ProducedBatch | None:
        """Check the sequence of a batch. Return None for a new batch, the first copy for a duplicate, or an error."""
        log, partition, leading = replica.log, replica.partition, replica.leading
        assert leading is not None
        producers = log.producers
        verdict = producers.check(header, log.start, anywhere=request.kafka_client)
        if verdict.check is _NEW and header.producer_id in producers.states:
            return None
        match verdict.check:
            case SequenceCheck.NEW:
                newly_elected = leading.epoch > 0 and ctx.now - leading.since < REMEMBERED_MS
                if newly_elected and request.kafka_client and header.base_sequence > 0:
                    self.guard.await_first_batch(partition, header, ctx.now)
                return self.guard.check(partition, header, ctx.now)
            case SequenceCheck.DUPLICATE:
                return verdict
            case SequenceCheck.FENCED:
                return ProducedBatch(partition, ErrorCode.INVALID_PRODUCER_EPOCH, reason=verdict.sentence)
            case _:
                return ProducedBatch(partition, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, reason=verdict.sentence)
