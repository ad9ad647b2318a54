"""Remembers refused batches of producers, so that no later batch of the same producer is accepted before them.

A producer has several batches in flight. Suppose that the leader refuses its first batch for a partition, for example
because too few replicas are in sync, and that this reason is gone when the next batch arrives. The log does not know
the producer yet, and would accept this batch as the producer's first. When the producer repeats the refused batch, the
log would refuse it forever (KAFKA-15591).
"""

from __future__ import annotations

from collections.abc import Hashable
from contextlib import suppress
from typing import Generic, TypeVar

from ...storage.disk.interface import Buffer
from ...storage.records.batch import MAX_SEQUENCE, BatchHeader, InvalidBatch, parse_header
from ..kernel import Millis

REMEMBERED_MS = 120_000  # Kafka's delivery.timeout.ms, for which clients repeat a batch
MOST = 10_000  # producers; beyond this, the oldest entries are dropped

Place = TypeVar("Place", bound=Hashable)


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
        if header.producer_id < 0 or self._before(place, header, now) is not None:
            return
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
