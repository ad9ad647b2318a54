"""The settings of a consumer, and the callbacks through which it delivers chunks of records and failures."""

from __future__ import annotations

from enum import Enum
from typing import Protocol

import msgspec

from ...storage.disk.interface import Buffer
from ...storage.records.batch import Record, decode_batch
from .commands import Failure
from .offset_queries import OffsetQueryCallbacks


class OffsetReset(Enum):
    """Where to continue when the position is not in the log any more."""

    EARLIEST = "earliest"
    LATEST = "latest"
    ERROR = "error"


class ConsumerSettings(msgspec.Struct, frozen=True):
    """Settings of a consumer, with Kafka's names where Kafka has the same setting."""

    reset: OffsetReset = OffsetReset.ERROR
    prefetch_bytes: int = 8 << 20
    max_wait_ms: int = 500
    min_bytes: int = 1
    # The limit of one answer; larger answers would delay heartbeats on the same connection.
    fetch_max_bytes: int = 1 << 20
    request_timeout_ms: int = 3_000
    topic_timeout_ms: int = 10_000  # how long a topic may stay unknown
    # Skip aborted transactions, and end at the last stable offset, which then stands for the high watermark.
    read_committed: bool = False


class Chunk:
    """Consecutive batches of one partition. Their checksums are verified; `records` parses them."""

    __slots__ = ("batches", "first", "generation", "hw", "next", "partition", "size", "topic")

    def __init__(self, topic: str, partition: int, generation: int, first: int, hw: int) -> None:
        self.topic = topic
        self.partition = partition
        self.generation = generation  # tells chunks from before a seek or a new assignment from current ones
        self.first = first  # the consumer asked for records from this offset on
        self.next = first  # the offset at which the next chunk starts
        self.hw = hw
        self.size = 0  # in bytes: the application returns it with `ChunksConsumed`
        self.batches: list[Buffer] = []

    def records(self) -> list[Record]:
        """Parse the records. Raises `InvalidBatch` if a producer wrote malformed records into a batch with a valid
        checksum.
        """
        records: list[Record] = []
        for data in self.batches:
            records += decode_batch(data)
        if records and records[0].offset < self.first:
            records = [record for record in records if record.offset >= self.first]
        return records


class ConsumerCallbacks(OffsetQueryCallbacks, Protocol):
    """Receives records. None of these methods may raise. Chunks of a partition come in order, each record once."""

    def fetched(self, chunk: Chunk) -> None:
        """Records have arrived. The application sends `ChunksConsumed(chunk.size)` when it has taken them."""
        ...

    def progressed(self, topic: str, partition: int, generation: int, position: int, hw: int) -> None:
        """The position is known, or has moved past control batches; or the high watermark has moved."""
        ...

    def failed(self, topic: str, partition: int, generation: int, failure: Failure) -> None:
        """The consumer stops reading this partition until `Seek` or `Assign`. Partition -1: the topic is unknown."""
        ...

    def closed(self) -> None:
        """The consumer has closed. No other callback follows."""
        ...


class ConsumerDescription(msgspec.Struct, frozen=True):
    """The state of a consumer for dashboards and tests: (topic, partition, position or -1, high watermark)."""

    buffered_bytes: int
    requests: int
    positions: list[tuple[str, int, int, int]]
