"""The data that arrives at a consumer: records, and the callback object that the I/O thread calls with them."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from ..actors.clients.commands import Failure, Why
from .errors import BarnabasError, error_of
from .internals.core import Reply

if TYPE_CHECKING:  # an admin needs `TopicPartition`, but no code for records
    from ..actors.clients.consumer_callbacks import Chunk


class TopicPartition(NamedTuple):
    """A partition, identified by the name of its topic."""

    topic: str
    partition: int


class ConsumerRecord(NamedTuple):
    """A record and its position. The timestamp is in milliseconds since 1970."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]


class PartitionBuffer:
    """The state of one partition on the application's side."""

    def __init__(self) -> None:
        self.generation = 0  # tells chunks from before a seek or a new assignment from current ones
        self.position = -1  # offset of the next record that the application will get; -1: not known yet
        # the actor's position, if it is higher than the offset after the last record (for example after control
        # batches)
        self.reached = -1
        self.hw = -1
        self.first = -1  # the first offset that the application has got; -1: none
        self.taken = -1  # the end of the last chunk that the application has taken since the last seek; -1: none


class FetchBuffer:
    """Receives the records of a consumer on the I/O thread. The condition `changed` guards all fields."""

    def __init__(self) -> None:
        self.changed = threading.Condition()
        self.partitions: dict[TopicPartition, PartitionBuffer] = {}
        self.chunks: deque[Chunk] = deque()
        self.current: TopicPartition | None = None  # the partition of the current chunk
        self.errors: deque[BarnabasError] = deque()
        # called after each notification of `changed`, because asyncio tasks cannot wait for a condition
        self.listener: Callable[[], None] | None = None
        self.end = Reply()  # set when the client has closed

    def buffer_of(self, topic: str, partition: int) -> PartitionBuffer:
        return self.partitions.setdefault(TopicPartition(topic, partition), PartitionBuffer())

    def find(self, topic: str, partition: int, generation: int) -> PartitionBuffer:
        """Return the state of the partition that this generation belongs to. The caller holds the lock."""
        return self.buffer_of(topic, partition)

    def fetched(self, chunk: Chunk) -> None:
        with self.changed:
            place = self.find(chunk.topic, chunk.partition, chunk.generation)
            place.hw = max(place.hw, chunk.hw)
            if place.position < 0:
                place.position = chunk.first
            self.chunks.append(chunk)
            self.notify()

    def progressed(self, topic: str, partition: int, generation: int, position: int, hw: int) -> None:
        with self.changed:
            place = self.find(topic, partition, generation)
            place.hw = max(place.hw, hw)
            if generation == place.generation:
                place.reached = position
                # The application first takes the buffered chunks, which come before this position.
                if not self.waits(TopicPartition(topic, partition)):
                    place.position = position
            self.notify()

    def waits(self, place: TopicPartition) -> bool:
        """Return whether the application still has to take records of this partition."""
        return place == self.current or any((chunk.topic, chunk.partition) == place for chunk in self.chunks)

    def failed(self, topic: str, partition: int, generation: int, failure: Failure) -> None:
        with self.changed:
            if partition < 0 or generation == self.find(topic, partition, generation).generation:
                if partition >= 0 and failure.why is Why.UNKNOWN_TOPIC:
                    self.find(topic, partition, generation).hw = -1  # a new topic with this name begins at 0
                self.errors.append(error_of(failure))
                self.notify()

    def offsets(self, token: object, found: dict[tuple[str, int], tuple[int, int]]) -> None:
        assert isinstance(token, Reply)
        token.set(found)

    def lookup_failed(self, token: object, failure: Failure) -> None:
        assert isinstance(token, Reply)
        token.set(error=error_of(failure))

    def closed(self) -> None:
        self.end.set()

    def notify(self) -> None:
        """Wake all waiting threads and tasks. The caller holds the lock."""
        self.changed.notify_all()
        if self.listener is not None:
            self.listener()
