"""Selects the partition for each record, for all topics that a producer writes to."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import NamedTuple, cast

from ..kernel import Context
from ..messages.envelope import Partition, TopicName
from .leadership_cache import LeadershipCache
from .partition_queue import PartitionQueue
from .partitioner import HASHES
from .producer_callbacks import ProducerSettings
from .record_columns import RecordColumns


class RoutedRecords(NamedTuple):
    """Consecutive records for one partition. The caller must put them into batches before it takes the next item."""

    partition_queue: PartitionQueue
    rows: RecordColumns


class PartitionQueues:
    """The queues of all partitions to which one producer writes."""

    def __init__(self, leadership: LeadershipCache, settings: ProducerSettings) -> None:
        self.by_partition: dict[Partition, PartitionQueue] = {}
        self._leadership = leadership
        self._settings = settings
        self._topics: dict[str, tuple[TopicName, list[PartitionQueue]]] = {}
        self._sticky: dict[str, int] = {}

    def of_topic(self, topic: str, ctx: Context) -> list[PartitionQueue] | None:
        """Return the queues of a topic in the order of its partitions; None while the topic is not known."""
        name = self._leadership.topics.get(topic)
        if name is None:
            return None
        known = self._topics.get(topic)
        if known is not None and known[0] == name:
            return known[1]
        self._leadership.want(topic, ctx)
        partition_queues = [self._partition_queue(topic, Partition(name.id, i)) for i in range(name.partitions)]
        self._topics[topic] = (name, partition_queues)
        return partition_queues

    def route(self, topic: str, rows: RecordColumns, ctx: Context) -> Iterator[RoutedRecords]:
        """Distribute records to partitions: by key, or with the sticky partitioner if there is no key. The topic must
        be known.
        """
        _, partition_queues = self._topics[topic]
        partitioner = self._settings.partitioner
        if all(rows.keys):
            yield from _by_key(rows, partition_queues, partitioner)
            return
        start = 0
        no_keys = (None, b"") if partitioner == "consistent_random" else (None,)
        for keyed, run in groupby([key not in no_keys for key in rows.keys]):
            stop = start + len(list(run))
            part = rows.part(start, stop)
            yield from (
                _by_key(part, partition_queues, partitioner)
                if keyed
                else self._without_key(topic, part, partition_queues, ctx)
            )
            start = stop

    def _without_key(
        self, topic: str, rows: RecordColumns, partition_queues: list[PartitionQueue], ctx: Context
    ) -> Iterator[RoutedRecords]:
        start, sizes = 0, rows.sizes
        while start < len(sizes):
            partition_queue = self._choose(topic, sizes[start], partition_queues, ctx)
            stop = start + partition_queue.accumulator.room_at_hand(sizes[start:])
            yield RoutedRecords(partition_queue, rows.part(start, stop))
            start = stop

    def _choose(self, topic: str, size: int, partition_queues: list[PartitionQueue], ctx: Context) -> PartitionQueue:
        """Choose a partition for records without a key: the same one until its batch is full or sent, then another one
        with a leader.
        """
        chosen = self._sticky.get(topic, -1)
        if 0 <= chosen < len(partition_queues) and partition_queues[chosen].accumulator.with_room(size) is not None:
            return partition_queues[chosen]
        led = [
            i for i, partition_queue in enumerate(partition_queues) if self._leadership.route(partition_queue.partition)
        ] or list(range(len(partition_queues)))
        others = [i for i in led if i != chosen] or led
        chosen = self._sticky[topic] = ctx.random.choice(others)
        return partition_queues[chosen]

    def forget(self, partition_queue: PartitionQueue) -> None:
        """Remove the queue of a deleted topic."""
        del self.by_partition[partition_queue.partition]
        self._topics.pop(partition_queue.topic, None)
        self._sticky.pop(partition_queue.topic, None)
        self._leadership.unwant(partition_queue.topic)

    def _partition_queue(self, topic: str, partition: Partition) -> PartitionQueue:
        partition_queue = self.by_partition.get(partition)
        if partition_queue is None:
            settings = self._settings
            partition_queue = PartitionQueue(
                topic, partition, settings.batch_bytes, idempotent=settings.numbered, acks=settings.acks
            )
            self.by_partition[partition] = partition_queue
        return partition_queue


def _by_key(rows: RecordColumns, partition_queues: list[PartitionQueue], partitioner: str) -> Iterator[RoutedRecords]:
    """Yield the records of each partition, in the order in which the partitions first appear."""
    count = len(partition_queues)
    places: defaultdict[int, list[int]] = defaultdict(list)
    for place, number in enumerate(map(HASHES[partitioner], cast("Sequence[bytes]", rows.keys))):
        places[number % count].append(place)
    for index, chosen in places.items():
        yield RoutedRecords(partition_queues[index], rows.pick(chosen))
