"""Collects records into batches until the producer sends them: one queue of batches per partition.

A batch is due when its linger time is over, when it is full, or when the application flushes. A batch that is due may
have to wait, because five batches are in flight or the partition has no leader. It then takes more records, as in
Kafka: a slower cluster gets larger batches.

Records are encoded when they arrive, not when their batch is sent. Otherwise a producer with a steady rate would have
to encode the batches of a whole cycle at once, and the brokers would wait for them.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import deque
from collections.abc import Sequence
from itertools import accumulate

from ...storage.records.batch import encode_batch, encode_plain_batch
from ...storage.records.compression import NO_COMPRESSION
from ...storage.records.plain import PlainEncoder
from ..kernel import Millis
from ..messages.envelope import Partition
from .commands import Failure
from .record_columns import Odd, RecordColumns, records_of

BATCH_OVERHEAD = 61
MAX_RECORDS = 8_192  # so that encoding one batch stays far below 20 ms
NOW = Millis(-1)  # a due time that is always in the past


class Batch:
    """Records of one partition that are sent together. Each batch gets exactly one outcome."""

    __slots__ = (
        "append_time",
        "attempts",
        "base_sequence",
        "deadline",
        "done",
        "due",
        "encoded",
        "future_timestamps",
        "held_back",
        "keys",
        "last_error",
        "odd",
        "partition",
        "plain",
        "refusal",
        "refusals",
        "request",
        "requests",
        "retired_attempts",
        "sent_as_head",
        "serial",
        "size",
        "timestamp",
        "tokens",
        "values",
    )

    def __init__(self, serial: int, partition: Partition, due: Millis, deadline: Millis, timestamp: Millis) -> None:
        self.serial = serial  # unique in one producer
        self.partition = partition
        self.due = due  # when it stops lingering and is ready to be sent
        self.deadline = deadline
        self.timestamp = timestamp  # for records without a timestamp
        self.future_timestamps = (
            False  # its records have timestamps far in the future: see `RecordColumns.split_at_time`
        )
        self.append_time = -1  # the leader's time, if the topic has LogAppendTime
        self.keys: list[bytes | None] = []
        self.values: list[bytes | None] = []
        # By position in the batch: headers and timestamp of the records that have their own.
        self.odd: dict[int, Odd] = {}
        # None: a record has headers or a timestamp, so the slower encoder is needed.
        self.plain: PlainEncoder | None = PlainEncoder()
        self.tokens: list[object] = []  # for each record, the object with which its outcome is reported
        self.size = BATCH_OVERHEAD
        # Set when the batch is sent:
        self.base_sequence = -1
        self.encoded: bytes | None = None
        self.attempts = 0
        self.request: int | None = None  # the id of the current attempt; None: the batch must be sent (again)
        # The ids of all attempts: an answer to any of them may confirm that the batch is written.
        self.requests: list[int] = []
        self.retired_attempts = (
            0  # the number of attempts under an earlier producer epoch or id; answers to these are ignored
        )
        self.sent_as_head = False  # all earlier batches were acknowledged when the current attempt was sent
        self.held_back = False  # the leader found it out of order: wait until all earlier batches are acknowledged
        self.done = False  # acknowledged
        self.last_error: Failure | None = None  # the error in the last answer to an attempt that wrote nothing
        self.refusals = 0  # the number of attempts for which the leader confirmed that it wrote nothing
        self.refusal: Failure | None = None  # a final error: reported once all earlier batches have an outcome

    def __len__(self) -> int:
        return len(self.tokens)

    def add(self, rows: RecordColumns) -> int:
        """Add at least one record; return the number of bytes that the records take."""
        keys, values, tokens, sizes, odd = rows
        if self.plain is not None and (odd or not self.plain.add(keys, values)):
            self.plain = None
        if odd:
            self.odd |= {len(self) + place: odd[place] for place in odd}
        self.keys += keys
        self.values += values
        self.tokens += tokens
        size = sum(sizes)
        self.size += size
        return size

    def encode(
        self, producer_id: int, producer_epoch: int, compression: int = NO_COMPRESSION, transactional: bool = False
    ) -> bytes:
        """Return the encoded batch with this producer id and epoch, and the batch's own base sequence.

        A batch that compression would make larger is sent uncompressed. So a batch within the size limit never exceeds
        the limit when it is encoded.
        """
        sequence = self.base_sequence if producer_id >= 0 else -1
        plain, self.plain = self.plain, None
        if plain is not None:
            writer = (producer_id, producer_epoch, sequence)
            self.encoded = encode_plain_batch(
                plain.body(),
                len(self),
                timestamp=self.timestamp,
                writer=writer,
                compression=compression,
                transactional=transactional,
            )
        else:
            self.encoded = encode_batch(
                records_of(self.keys, self.values, self.odd),
                timestamp=self.timestamp,
                producer_id=producer_id,
                producer_epoch=producer_epoch,
                base_sequence=sequence,
                compression=compression,
                transactional=transactional,
            )
        if compression != NO_COMPRESSION and len(self.encoded) > self.size:
            return self.encode(producer_id, producer_epoch, NO_COMPRESSION, transactional)
        return self.encoded

    def land(self) -> None:
        """Return the batch to the waiting state without a sequence: it will be sent again under another epoch or
        producer id.
        """
        self.base_sequence = -1
        self.encoded = None
        self.request = None
        self.retired_attempts = len(self.requests)
        self.held_back = self.sent_as_head = False
        self.due = NOW


class Accumulator:
    """The waiting batches of one partition, in order. The last one takes more records while it has room."""

    __slots__ = ("batch_bytes", "partition", "waiting")

    def __init__(self, partition: Partition, batch_bytes: int) -> None:
        self.partition = partition
        self.batch_bytes = batch_bytes
        self.waiting: deque[Batch] = deque()

    def with_room(self, size: int, ahead: bool = False) -> Batch | None:
        """Return the last waiting batch if a record of this size fits into it."""
        if not self.waiting:
            return None
        last = self.waiting[-1]
        fits = last.base_sequence < 0 and last.size + size <= self.batch_bytes and len(last) < MAX_RECORDS
        return last if fits and last.future_timestamps is ahead else None

    def open(self, batch: Batch) -> None:
        """Append an empty batch. The batch before it is full and becomes due."""
        if self.waiting:
            self.waiting[-1].due = NOW
        self.waiting.append(batch)

    def room_at_hand(self, sizes: Sequence[int], ahead: bool = False) -> int:
        """Return how many of the next records fit into the last batch, or into an empty one if none fits there."""
        batch = self.with_room(sizes[0], ahead)
        count, size = (0, BATCH_OVERHEAD) if batch is None else (len(batch), batch.size)
        most = min(len(sizes), MAX_RECORDS - count)
        left = self.batch_bytes - size
        if most == len(sizes) and sum(sizes) <= left:
            return most
        return max(1, bisect_right(list(accumulate(sizes[:most])), left))

    def is_full(self) -> bool:
        """Whether the first batch is full or flushed, so that it need not wait for its linger time."""
        first = self.waiting[0]
        return first.due == NOW or first.size >= self.batch_bytes or len(first) >= MAX_RECORDS

    def flush(self) -> None:
        """Make all waiting batches due now."""
        for batch in self.waiting:
            batch.due = NOW
