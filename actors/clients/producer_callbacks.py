"""The settings of a producer, and the callbacks through which it reports outcomes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

import msgspec

from ...storage.limits import MAX_BATCH
from ...storage.records.compression import NO_COMPRESSION, ZSTD
from ..kernel import Millis
from .commands import Failure
from .partitioner import HASHES

MAX_REQUEST = 1 << 20
"""The size limit in bytes of one `Produce` request and of one batch. A larger record travels alone."""


class ProducerSettings(msgspec.Struct, frozen=True):
    """Settings of a producer, with Kafka's names where Kafka has the same setting."""

    acks: int = -1  # -1: all in-sync replicas, 1: the leader only, 0: no acknowledgement
    idempotent: bool = True  # has no effect with acks=0
    linger_ms: int = 5
    batch_bytes: int = 256 << 10
    buffer_bytes: int = 32 << 20
    delivery_timeout_ms: int = 120_000
    request_timeout_ms: int = 3_000
    topic_timeout_ms: int = 10_000  # how long a topic may stay unknown
    compression: int = NO_COMPRESSION  # its number in the attributes of a batch: see `storage.records`
    max_record_bytes: int = MAX_REQUEST  # before compression; Kafka's max.request.size
    transactional_id: str = ""
    transaction_timeout_ms: int = 60_000
    partitioner: str = "murmur2_random"

    @property
    def numbered(self) -> bool:
        """Whether batches carry a producer id and sequences."""
        return self.idempotent and self.acks != 0

    def __post_init__(self) -> None:
        if self.acks not in (-1, 0, 1):
            raise ValueError(f"acks is -1 (all), 1 or 0, not {self.acks}")
        if self.transactional_id and not (self.acks == -1 and self.idempotent):
            raise ValueError("a producer with a transactional id needs acks='all' and idempotent=True")
        if self.partitioner not in HASHES:
            raise ValueError(f"partitioner is one of {', '.join(HASHES)}, not {self.partitioner!r}")
        if not 1 <= self.batch_bytes <= MAX_REQUEST:
            raise ValueError(f"batch_bytes is 1 to {MAX_REQUEST}, not {self.batch_bytes}")
        if not 1024 <= self.max_record_bytes <= MAX_BATCH:
            raise ValueError(f"max_record_bytes is 1024 to {MAX_BATCH}, not {self.max_record_bytes}")
        if not NO_COMPRESSION <= self.compression <= ZSTD:
            raise ValueError(f"compression is {NO_COMPRESSION} to {ZSTD}, not {self.compression}")


class ProducerCallbacks(Protocol):
    """Receives the outcomes. Each token gets exactly one, and none of these methods may raise."""

    def acknowledged(
        self,
        tokens: Sequence[object],
        topic: str,
        partition: int,
        base_offset: int,
        timestamp: Millis,
        append_time: int = -1,
    ) -> None:
        """The records are written, the first one at `base_offset` and the others directly behind it (-1: offset not
        known).

        `timestamp` belongs to the records that the application sent without one. On a topic with LogAppendTime,
        `append_time` replaces the timestamps of all records.
        """
        ...

    def failed(self, tokens: Sequence[object], failure: Failure) -> None:
        """The records were not written, or the outcome is unknown (`Why.UNKNOWN_OUTCOME`)."""
        ...

    def flushed(self, token: object) -> None:
        """All records that were accepted before this `Flush` have an outcome."""
        ...

    def closed(self) -> None:
        """The producer has closed. No other callback follows."""
        ...


class ProducerDescription(msgspec.Struct, frozen=True):
    """The state of a producer for dashboards and tests."""

    producer_id: int
    buffered_bytes: int
    requests: int
    waiting_batches: int
    flying_batches: int
