"""The base class of workloads with their own topic: it has producers, a consumer, an admin client, and a final check.

Subclasses define the `topic`, its `configs`, and the records to write (`draw_put`). The consumer reads from the
beginning. If its position is deleted, it continues at the log start offset. When all faults are repaired, a last
consumer reads everything, and `look` checks its records.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from random import Random
from typing import ClassVar

from ...actors.clients.admin import AdminActor
from ...actors.clients.commands import (
    AlterCluster,
    Assign,
    Assignment,
    ChunksConsumed,
    Failure,
    LookUp,
    SendRecords,
    Start,
    Why,
)
from ...actors.clients.consumer import ConsumerActor
from ...actors.clients.consumer_callbacks import Chunk, ConsumerSettings, OffsetReset
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.clients.producer import ProducerActor
from ...actors.clients.producer_callbacks import ProducerSettings
from ...actors.errors import ErrorCode
from ...actors.kernel import Message, Millis
from ...actors.messages.consume import EARLIEST, LATEST
from ...actors.messages.leadership import TOPIC_LEADERSHIP
from ...storage.records.batch import Record
from ..invariants.log_contents import LogContentsChecker
from ..swarm import Settings
from ..workload import Run, Workload
from ..world import Micros

MAX_OUTSTANDING = 40


def some_producers(random: Random) -> Settings | None:
    """Return random settings for the producers, or None. The workload runs with three of ten seeds."""
    if random.random() < 0.7:
        return None
    return {
        "partitions": random.choice((1, 2)),
        "producers": random.choice((1, 2)),
        "every_ms": random.choice((30, 60, 120)),
        "fetch_bytes": random.choice((1 << 20, 3_000, 800)),
    }


class _Producer:
    """The callback object of a producer."""

    def __init__(self, workload: OneTopic, process: str) -> None:
        self._workload = workload
        self.waiting: set[object] = set()

    def acknowledged(
        self,
        tokens: Sequence[object],
        topic: str,
        partition: int,
        base_offset: int,
        timestamp: Millis,
        append_time: int = -1,
    ) -> None:
        self.waiting.difference_update(tokens)
        self._workload.acked.update(tokens)
        self._workload.acknowledged(partition, base_offset + len(tokens))

    def failed(self, tokens: Sequence[object], failure: Failure) -> None:
        self.waiting.difference_update(tokens)
        failures = self._workload.failures
        failures[failure.why.value] = failures.get(failure.why.value, 0) + len(tokens)

    def flushed(self, token: object) -> None:
        """Never called: this workload does not need this response."""

    def closed(self) -> None:
        """Never called: this workload does not need this response."""


class _Reader:
    """The callback object of a consumer. It only keeps the records of the latest assignment of a partition, and starts
    again with each new one.

    A consumer reports an error when no broker answers in time, and tries again by itself. So it may get records before
    the workload assigns the partition again.
    """

    def __init__(self, workload: OneTopic, process: str) -> None:
        self._workload = workload
        self._process = process
        self.read: dict[int, list[Record]] = {}
        self.positions: dict[int, int] = {}
        self.ends: dict[int, int] = {}
        self.asking = False
        self.generations: dict[int, int] = {}

    def fetched(self, chunk: Chunk) -> None:
        world, records = self._workload.world, chunk.records()
        self._start_over(chunk.partition, chunk.generation)
        before = self.positions.get(chunk.partition, 0)
        if records and records[0].offset < before and self._workload.lasts:
            self._workload.complaints.append(f"{self._process} read {records[0].offset} after {before}")
        self._workload.fetched(chunk, records)
        self.read[chunk.partition].extend(records)
        self.positions[chunk.partition] = chunk.next
        world.at(0, lambda: world.tell(self._process, "consumer", ChunksConsumed(chunk.size)))

    def progressed(self, topic: str, partition: int, generation: int, position: int, hw: int) -> None:
        self._start_over(partition, generation)
        self.positions[partition] = max(position, self.positions.get(partition, 0))

    def _start_over(self, partition: int, generation: int) -> None:
        if self.generations.get(partition) != generation:
            self.generations[partition] = generation
            self.read[partition] = []
            self.positions[partition] = 0

    def failed(self, topic: str, partition: int, generation: int, failure: Failure) -> None:
        if failure.why is not Why.NO_BROKERS and self._workload.lasts:
            self._workload.complaints.append(f"{self._process} cannot read {topic}-{partition}: {failure.sentence}")
        self._workload.world.at(500_000, lambda: self._workload.assign(self._process))

    def offsets(self, token: object, found: dict[tuple[str, int], tuple[int, int]]) -> None:
        self.asking = False
        self.ends = {partition: offset for (_, partition), (offset, _) in found.items()}

    def lookup_failed(self, token: object, failure: Failure) -> None:
        self.asking = False

    def closed(self) -> None:
        """Never called: this workload does not need this response."""


class OneTopic(Workload):
    """Runs the clients of one topic. The module's docstring explains what subclasses define."""

    topic: ClassVar[str]
    lasts: ClassVar[bool] = True  # False: the topic may be deleted, so a consumer may fail or begin again

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        self.made = False
        self.partitions = int(settings["partitions"])
        self.ends = dict.fromkeys(range(self.partitions), 0)  # the end of each partition, as far as it is acknowledged
        self.number = 0  # of the last record; it is also the record's token
        self.acked: set[object] = set()
        brokers = run.machines.brokers
        self.admin, self.reader, self.last = (f"{self.topic}-{role}" for role in ("admin", "reader", "last"))
        self.producers = [f"{self.topic}-p{number}" for number in range(int(settings["producers"]))]
        self._producers = {name: _Producer(self, name) for name in self.producers}
        self._readers = {name: _Reader(self, name) for name in (self.reader, self.last)}
        producing = ProducerSettings(delivery_timeout_ms=30_000, compression=run.swarm.shape.compression)
        for name in self.producers:
            producer = ProducerActor(brokers, self._producers[name], producing)
            self.host(name, "producer", producer, [TOPIC_LEADERSHIP])
        self.host(self.admin, "admin", AdminActor(LeadershipCache(brokers), self), [TOPIC_LEADERSHIP])
        limit = int(settings.get("fetch_bytes", run.swarm.shape.fetch_bytes))
        consuming = ConsumerSettings(reset=OffsetReset.EARLIEST, max_wait_ms=300, fetch_max_bytes=limit)
        for name, callbacks in self._readers.items():
            self.host(name, "consumer", ConsumerActor(brokers, callbacks, consuming), [TOPIC_LEADERSHIP])
        self.clients = [self.admin, self.reader, *self.producers]

    @property
    def lives(self) -> LogContentsChecker:
        """The checker that knows the committed records."""
        return next(checker for checker in self.run.oracle.checkers if isinstance(checker, LogContentsChecker))

    def configs(self) -> dict[str, str]:
        """Return the configs of the topic."""
        raise NotImplementedError

    def draw_put(self, process: str) -> None:
        """Let a producer write random records."""
        raise NotImplementedError

    def look(self, index: int, records: list[Record], end: int) -> None:
        """Check the records that the last consumer got from a partition with this end offset."""
        raise NotImplementedError

    def fetched(self, chunk: Chunk, records: list[Record]) -> None:
        """Check the records that a consumer has just got."""

    # --- Phases ---

    def begin(self) -> None:
        super().begin()
        self.make()
        for name in self.producers:
            self.every(self._pause, partial(self._draw, name))

    @property
    def ready(self) -> bool:
        return self.made

    def settled(self) -> bool:
        return self.made and not any(callbacks.waiting for callbacks in self._producers.values())

    def give_up(self) -> None:
        for callbacks in self._producers.values():
            callbacks.waiting.clear()

    def conclude(self) -> None:
        self.world.start(self.last)
        self.assign(self.last)
        self._ask_ends()

    def concluded(self) -> bool:
        callbacks = self._readers[self.last]
        if len(callbacks.ends) < self.partitions:
            if not callbacks.asking:
                self._ask_ends()
            return False
        if any(callbacks.positions.get(index, -1) < end for index, end in callbacks.ends.items()):
            return False
        for index, end in sorted(callbacks.ends.items()):
            self.look(index, callbacks.read.get(index, []), end)
        return True

    # --- Requests ---

    def make(self) -> None:
        """Create the topic. Repeat this until the topic exists."""
        shape = self.run.swarm.shape
        configs = {"min.insync.replicas": str(shape.min_insync), "durability": shape.durability, **self.configs()}
        command = AlterCluster.create_topic(
            "make", self.topic, self.partitions, shape.replication, configs, timeout_ms=20_000
        )
        self.world.tell(self.admin, "admin", command)

    def assign(self, name: str) -> None:
        """Let a consumer read all partitions from the beginning."""
        wanted = [Assignment(self.topic, index, Start(EARLIEST), self.world.now) for index in range(self.partitions)]
        self.world.tell(name, "consumer", Assign(wanted))

    def takes(self, process: str) -> bool:
        """Return whether `put` would write records now."""
        return self.made and len(self._producers[process].waiting) <= MAX_OUTSTANDING

    def put(self, process: str, index: int, records: Sequence[Record]) -> None:
        """Write records, unless too many earlier ones have no outcome yet."""
        if not self.takes(process):
            return
        callbacks = self._producers[process]
        tokens: list[object] = []
        for _ in records:
            self.number += 1
            tokens.append(self.number)
        callbacks.waiting.update(tokens)
        self.world.tell(process, "producer", SendRecords(self.topic, records, tokens, index))

    def acknowledged(self, index: int, end: int) -> None:
        """Note that a partition has acknowledged records up to `end`."""
        self.ends[index] = max(self.ends[index], end)

    def _draw(self, name: str) -> None:
        if self.takes(name):
            self.draw_put(name)

    def _pause(self) -> Micros:
        every = int(self.settings["every_ms"]) * 1000
        return self.chance.randint(every // 2, every * 3 // 2)

    def _ask_ends(self) -> None:
        self._readers[self.last].asking = True
        queries = [(self.topic, index, LATEST) for index in range(self.partitions)]
        self.world.tell(self.last, "consumer", LookUp("ends", queries, timeout_ms=5_000))

    # --- Callbacks of the admin client ---

    def answered(self, token: object, answer: Message) -> None:
        if token == "make":
            self.created()

    def failed(self, token: object, failure: Failure) -> None:
        if token != "make":
            return
        # An earlier request has created the topic, but its response was lost.
        if failure.error is ErrorCode.TOPIC_ALREADY_EXISTS:
            self.created()
        else:
            self.world.at(100_000, self.make)

    def created(self) -> None:
        """The topic exists."""
        if not self.made:
            self.made = True
            self.world.at(0, lambda: self.assign(self.reader))

    def closed(self) -> None:
        """Never called: this workload does not need this response."""
