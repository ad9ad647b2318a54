"""Remembers refused batches of producers, so that no later batch of the same producer is accepted before them.

A producer has several batches in flight. Suppose that the leader refuses its first batch for a partition, for example
because too few replicas are in sync, and that this reason is gone when the next batch arrives. The log does not know
the producer yet, and would accept this batch as the producer's first. When the producer repeats the refused batch, the
log would refuse it forever (KAFKA-15591).

After an election the same can happen without any refusal: the first batch is still on its way to the old leader, and
the Java client sends the next one to the new leader. Kafka accepts it. Here a new leader lets the producer repeat it.
"""

from __future__ import annotations

from collections.abc import Hashable
from contextlib import suppress
from typing import Generic, TypeVar

from msgspec.structs import replace

from ...storage.disk.interface import Buffer
from ...storage.records.batch import MAX_SEQUENCE, BatchHeader, InvalidBatch, parse_header
from ..errors import ErrorCode
from ..kernel import Millis
from ..messages.envelope import Partition
from ..messages.produce import ProduceBatch, ProducedBatch

REMEMBERED_MS = 120_000  # Kafka's delivery.timeout.ms, for which clients repeat a batch
MOST = 10_000  # producers; beyond this, the oldest entries are dropped

Place = TypeVar("Place", bound=Hashable)


_NEVER_REPEATED = (ErrorCode.INVALID_RECORD, ErrorCode.INVALID_TIMESTAMP, ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT)
"""Kafka clients give up a batch with these errors. aiokafka then goes on with the next sequence."""

_PERHAPS_REPEATED = (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.CORRUPT_MESSAGE)
"""Some clients give up. The Java client sends the same sequences again, and splits a batch that was too large."""


class OvertakingGuard:
    """All refused batches that one broker remembers. The handler of Kafka's Produce request keeps `without_topic`,
    because batches for an unknown topic do not reach the broker.
    """

    def __init__(self) -> None:
        self.without_topic = RefusedBatches[tuple[str, int]]()
        self._repeated = RefusedBatches[Partition]()  # refused batches that the producer will send again
        self._perhaps_repeated = RefusedBatches[Partition]()  # those that only some Kafka clients send again

    def note_refusal(self, batch: ProduceBatch, error: ErrorCode, now: Millis, *, kafka_client: bool) -> None:
        """Let the producer's next batches wait for this one, if it may come again."""
        partition, data = batch.partition, batch.batch.data
        if not kafka_client or error not in _NEVER_REPEATED + _PERHAPS_REPEATED:
            self._repeated.refused(partition, data, now)
            return
        self._repeated.forget(partition, data, now)
        if error in _PERHAPS_REPEATED:
            self._perhaps_repeated.refused(partition, data, now)

    def await_first_batch(self, partition: Partition, header: BatchHeader, now: Millis) -> None:
        """A new leader does not know this producer, whose batch with sequence 0 may be at the old leader."""
        self._perhaps_repeated.expect(partition, replace(header, base_sequence=0), now)

    def check(self, partition: Partition, header: BatchHeader, now: Millis) -> ProducedBatch | None:
        """Return the refusal for a batch that would overtake an earlier one, or None. The log does not know its
        producer yet.
        """
        first = self._repeated.admit(partition, header, now)
        if first is not None:
            reason = f"producer {header.producer_id} must repeat the batch with sequence {first} first"
            return ProducedBatch(partition, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, reason=reason)
        if self._perhaps_repeated.holds_back(partition, header, now):
            # Every client repeats after this error, and so shows whether it has given up the earlier batch.
            reason = f"an earlier batch of producer {header.producer_id} is missing: repeat them in order"
            return ProducedBatch(partition, ErrorCode.NOT_LEADER_OR_FOLLOWER, reason=reason)
        return None


class RefusedBatches(Generic[Place]):
    """The first refused sequence of each producer and partition. The caller chooses the type that identifies a
    partition.
    """

    def __init__(self) -> None:
        # The sequence, until when to remember it, and how far ahead the last held batch was; the oldest first.
        self._first: dict[tuple[Place, int, int], tuple[int, Millis, int]] = {}

    def __len__(self) -> int:
        return len(self._first)

    def knows(self, place: Place, data: Buffer) -> bool:
        """Whether a refused batch of this batch's producer is remembered. Raises InvalidBatch."""
        if not self._first:
            return False
        header = parse_header(data)
        return (place, header.producer_id, header.producer_epoch) in self._first

    def refused(self, place: Place, data: Buffer, now: Millis) -> None:
        """Remember a refused batch, which the producer will probably repeat."""
        try:
            header = parse_header(data)
        except InvalidBatch:
            return
        if header.producer_id >= 0 and self._before(place, header, now) is None:
            self._remember(place, header, now)

    def expect(self, place: Place, header: BatchHeader, now: Millis) -> None:
        """Wait for a batch that has not arrived here, unless another one of its producer is awaited."""
        if (place, header.producer_id, header.producer_epoch) not in self._first:
            self._remember(place, header, now)

    def _remember(self, place: Place, header: BatchHeader, now: Millis) -> None:
        key = (place, header.producer_id, header.producer_epoch)
        self._first.pop(key, None)
        self._first[key] = (header.base_sequence, Millis(now + REMEMBERED_MS), -1)
        while len(self._first) > MOST or next(iter(self._first.values()))[1] <= now:
            del self._first[next(iter(self._first))]

    def forget(self, place: Place, data: Buffer, now: Millis) -> None:
        """Stop waiting for this batch. An earlier batch of its producer is still awaited."""
        with suppress(InvalidBatch):
            self.admit(place, parse_header(data), now)

    def admit(self, place: Place, header: BatchHeader, now: Millis) -> int | None:
        """Return None if the batch may be appended; otherwise the sequence of the refused batch that must be first."""
        first = self._before(place, header, now)
        if first is None:
            self._first.pop((place, header.producer_id, header.producer_epoch), None)
        return first

    def holds_back(self, place: Place, header: BatchHeader, now: Millis) -> bool:
        """Like `admit`, for a caller that cannot know whether the refused batch will come again: the producer may have
        given it up, or another broker may have written it.

        A producer repeats its batches from the oldest open one. So if a batch that was held back arrives again, and the
        refused one has not come before it, then the refused one is not open any more.
        """
        if self.admit(place, header, now) is None:
            return False
        key = (place, header.producer_id, header.producer_epoch)
        first, until, held = self._first[key]
        ahead = (header.base_sequence - first) & MAX_SEQUENCE
        if ahead <= held:
            del self._first[key]
            return False
        self._first[key] = (first, until, ahead)
        return True

    def _before(self, place: Place, header: BatchHeader, now: Millis) -> int | None:
        first, until, _ = self._first.get((place, header.producer_id, header.producer_epoch), (-1, now, -1))
        later = 0 < (header.base_sequence - first) & MAX_SEQUENCE <= MAX_SEQUENCE // 2
        return first if until > now and later else None
