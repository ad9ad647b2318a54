"""A workload with a compacted topic: there are few keys, and their values are replaced and deleted all the time.

The segments are tiny, and the cleaner does not wait, so brokers compact the logs often while faults happen. A consumer
that reads from the beginning must always end with the last value of each key, after any compaction and with any leader
(`invariants/log_contents`). With the setting `turnover`, the producers replace each key by a new one after this number
of records. If a replica misses the tombstone of an old key, no later record with this key corrects that.
"""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING, ClassVar

from ...actors.clients.consumer_callbacks import Chunk
from ...storage.records.batch import Record
from ..swarm import Settings
from ..workload import Command, Workload
from ..world import EPOCH_WALL_MS
from .one_topic import OneTopic, some_producers

if TYPE_CHECKING:
    from ..swarm import Shape

LAGS = (
    {"min_compaction_lag_ms": 0},
    {"min_compaction_lag_ms": 0, "max_compaction_lag_ms": 1000},
    {"min_compaction_lag_ms": 1000},
)


class Set(Command, frozen=True):
    """Write a value for each of these keys. The keys in `deleted` get a tombstone instead."""

    of: ClassVar[str] = "table"
    process: str
    index: int
    number: int
    keys: list[int]
    deleted: list[int]

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, CompactedTopicWorkload)
        at, size = EPOCH_WALL_MS + workload.world.now // 1000, int(workload.settings["value_bytes"])
        records = []
        for place, key in enumerate(self.keys):
            value = f"{self.process}-{self.number + place}".ljust(size, ".").encode()
            records.append(Record(f"k{key}".encode(), None if place in self.deleted else value, (), at))
        workload.put(self.process, self.index, records)


class ReadAgain(Command, frozen=True):
    """Let the consumer go back to the beginning, where the log is compacted."""

    of: ClassVar[str] = "table"

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, CompactedTopicWorkload)
        workload.assign(workload.reader)


class CompactedTopicWorkload(OneTopic):
    """Writes to a compacted topic. The module's docstring explains the workload."""

    name = "table"
    topic = "table"

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings | None:
        if (drawn := some_producers(random)) is None:
            return None
        return drawn | {
            "value_bytes": random.choice((10, 60, 300)),
            "keys": random.choice((2, 5, 20)),
            "deletes": random.choice((0.0, 0.1, 0.4)),
            "segment_bytes": random.choice((500, 1500, 4000)),
            "delete_retention_ms": random.choice((0, 500, 3000)),
            **random.choice(LAGS),
            "dirty_ratio": random.choice((0.0, 0.3)),
            "retention_bytes": random.choice((-1, -1, 6000)),
        }

    def configs(self) -> dict[str, str]:
        settings = self.settings
        expires = int(settings["retention_bytes"]) >= 0
        return {
            "cleanup.policy": "compact,delete" if expires else "compact",
            "retention.bytes": str(max(0, int(settings["retention_bytes"]))),  # without `delete` it must have no effect
            "retention.ms": "-1",
            "segment.bytes": str(settings["segment_bytes"]),
            "delete.retention.ms": str(settings["delete_retention_ms"]),
            "min.compaction.lag.ms": str(settings["min_compaction_lag_ms"]),
            **({"max.compaction.lag.ms": str(lag)} if (lag := settings.get("max_compaction_lag_ms")) else {}),
            "min.cleanable.dirty.ratio": str(settings["dirty_ratio"]),
        }

    def begin(self) -> None:
        super().begin()
        self.every(lambda: self.chance.randrange(1_000_000, 5_000_000), self._draw_reading)

    def _draw_reading(self) -> None:
        if self.made:
            self.ask(ReadAgain())

    def fetched(self, chunk: Chunk, records: list[Record]) -> None:
        """Check that the consumer has passed no record that compaction must keep."""
        contents = self.lives.contents_of(self.topic, chunk.partition)
        if contents.seen < len(self.run.copies.history(self.lives.partition_of(self.topic, chunk.partition)).order):
            return
        for offset in sorted({*range(chunk.first, chunk.next)} - {record.offset for record in records}):
            record = contents.records.get(offset)
            if record is not None and record.value is not None and contents.next(record) is None:
                self.complaints.append(f"KEYS: a consumer of {self.topic}-{chunk.partition} has passed {record}")

    def draw_put(self, process: str) -> None:
        index, count = self.chance.randrange(self.partitions), self.chance.randint(1, 4)
        turns = self.number // int(self.settings.get("turnover", 0) or self.number + 1)
        keys = [turns + self.chance.randrange(int(self.settings["keys"])) for _ in range(count)]
        deleted = [place for place in range(count) if self.chance.random() < float(self.settings["deletes"])]
        self.ask(Set(process, index, self.number, keys, deleted))

    def look(self, index: int, records: list[Record], end: int) -> None:
        """Check that the consumer got the last value of each key, and no deleted key."""
        contents = self.lives.contents_of(self.topic, index)
        last = {record.key or b"": record for record in records}
        first = records[0].offset if records else end
        for key in sorted(contents.offsets):
            expected, found = contents.last(key, end), last.get(key)
            if expected is None or (expected.offset < first and int(self.settings["retention_bytes"]) >= 0):
                continue
            if found != expected and not (found is None and expected.value is None):
                self.complaints.append(f"{self.topic}-{index} was read up to {found}, the last one was {expected}")
