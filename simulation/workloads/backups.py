"""A workload that backs up the workload `transactions`, again and again, into a store in memory.

A backup pauses between the steps of a cut, so that transactions commit there. After a cut it may stall, while all keys
are overwritten for the cleaner, or a broker restarts. It may die at each step, and the next one goes on. In some runs
two backups share the place without a lock, as in S3. Backups are pruned meanwhile. Schemas are written to `_schemas`,
and records that need them. After the faults, one more backup must succeed.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from random import Random
from typing import ClassVar, cast

from msgspec.structs import replace

from ...actors.clients.commands import AlterCluster, SendRecords
from ...actors.clients.courier import Answers, Courier, Exchange
from ...actors.events.broker import LogCompacted
from ...actors.kernel import Actor
from ...actors.messages.consume import Consume
from ...actors.messages.envelope import Partition
from ...cluster.backup.copier import SCHEMAS, Copier, Plan
from ...cluster.backup.create import ChunkWriter
from ...cluster.backup.manifest import BackupError, Manifest
from ...cluster.backup.place import Place
from ...cluster.backup.source import Source
from ...storage.disk.interface import Buffer
from ...storage.records.batch import Record
from ..invariants.backups import NEEDS_SCHEMA, BackupsChecker, restored
from ..moves.processes import Stopped
from ..state_views import broker_of
from ..swarm import Settings, Shape
from ..transaction_history import INPUT, TABLE
from ..workload import Command, Run, Workload
from .transactions import ADMIN, PLAIN, TransactionsWorkload, WritePlain

ANSWER_MS, PATIENCE_MS = 400, 5_000
FIRST_US = 600_000  # by then transactions run
LOOK_MS, STALL_US = 40, 120_000  # a cleaner looks for work so often, and ends it within a stall
SLOW_CUTS = 2  # later cuts of a backup have no pauses, so that one succeeds
KEYS = range(1, 5)


class MemoryStore:
    """A `Store` without a lock."""

    name = "memory"

    def __init__(self) -> None:
        self.files: dict[str, bytes] = {}

    def put(self, name: str, data: Buffer, *, replace: bool = False) -> bool:
        if written := replace or name not in self.files:
            self.files[name] = bytes(data)
        return written

    def get(self, name: str) -> bytes | None:
        return self.files.get(name)

    def sizes(self, folder: str) -> dict[str, int]:
        return {name: len(data) for name, data in self.files.items() if name.startswith(f"{folder}/")}

    def delete(self, name: str) -> None:
        self.files.pop(name, None)

    def writing(self) -> AbstractContextManager[object]:
        return nullcontext()


class PruneBackups(Command, frozen=True):
    of: ClassVar[str] = "backups"
    keep: int

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, BackupsWorkload)
        if workload.place.numbers():
            workload.place.prune(self.keep)
            workload.checker.spared(workload.place)


class WriteSchema(Command, frozen=True):
    """Write a schema, and a record that needs all schemas that are committed by now."""

    of: ClassVar[str] = "backups"

    def perform(self, workload: Workload) -> None:
        run = workload.run
        for topic in (topic for topic, name in run.metadata.topics.items() if name == SCHEMAS):
            needed = Record(NEEDS_SCHEMA, b"%d" % max(0, run.copies.history(Partition(topic, 0)).true_hw))
            run.world.tell(PLAIN, "producer", SendRecords(INPUT, [needed], (), 0))
            run.world.tell(PLAIN, "producer", SendRecords(SCHEMAS, [Record(b"key", b"schema")], (), 0))


class BackupsWorkload(Workload):
    name = "backups"
    on_request = True

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings:
        return {
            "copiers": random.choice((1, 1, 2)),
            "chunk_bytes": random.choice((300, 2_000, 1 << 20)),
            "pause_us": random.choice((40_000, 80_000)),
            "stalls": random.choice((0.0, 0.5, 1.0)),  # the share of the first cuts
            "restarts": random.choice((0.0, 0.3)),  # the same
            "deaths": random.choice((0.0, 0.01, 0.03)),
            "cleans_coordinators": random.random() < 0.3,  # their cleaners spoil most slow cuts
            "one_by_one": random.random() < 0.5,  # the requests of one step reach their brokers at different times
        }

    @classmethod
    def lighten(cls, shape: Shape) -> Shape:
        return replace(shape, combined=True, partitions=1, consumers=0, produce_every_ms=2_000)

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        self.checker = next(each for each in run.oracle.checkers if isinstance(each, BackupsChecker))
        self.place = Place(MemoryStore())
        run.machines.cleaner_look_ms = LOOK_MS
        if not settings["cleans_coordinators"]:
            for prefix in ("offsets.topic", "transaction.state.log"):
                del run.machines.static_configs[f"{prefix}.segment.bytes"]
        self.succeeded = False  # a backup has finished that began after the faults and one more commit
        self.clients = [f"backup{number}" for number in range(1, int(settings["copiers"]) + 1)]
        for name in self.clients:
            self.mortal_host(name, "courier", partial(self._process, name), [])

    def _process(self, name: str) -> Actor:
        process = _Process(self, name)
        delay_us = max(0, FIRST_US - self.world.now)
        self.world.at(0, lambda: process.later(delay_us, process.begin))
        return Courier(process.answered)

    def begin(self) -> None:
        super().begin()
        shape = self.run.swarm.shape
        configs = {"min.insync.replicas": str(shape.min_insync), "retention.ms": "-1"}
        self.world.tell(ADMIN, "admin", AlterCluster.create_topic(None, SCHEMAS, 1, shape.replication, configs))
        self.every(lambda: self.chance.randrange(400_000), lambda: self.ask(PruneBackups(self.chance.choice((1, 2)))))
        self.every(lambda: self.chance.randrange(500_000), lambda: self.ask(WriteSchema()))
        self.every(lambda: self.chance.randrange(160_000), self._overwrite_a_key)

    def _overwrite_a_key(self) -> None:
        self.ask(WritePlain(TABLE, 0, self.chance.choice(KEYS)))

    def overwrite_all_keys(self) -> None:
        """The new values fill a segment."""
        size = int(self.transactions.settings["segment_bytes"]) // len(KEYS)
        records = [Record(b"%d" % key, b"%*d" % (size, self.world.now)) for key in KEYS]
        self.world.tell(PLAIN, "producer", SendRecords(TABLE, records, (), 0))

    def converged(self) -> str | None:
        return None if self.succeeded else "L8: no backup succeeds"

    @property
    def transactions(self) -> TransactionsWorkload:
        return cast("TransactionsWorkload", self.run.workloads["transactions"])

    def epochs(self) -> dict[Partition, int]:
        return {partition: state.leader_epoch for partition, state in self.run.metadata.partitions.items()}

    def cleanings(self) -> int:
        return self.run.oracle.events[LogCompacted.__name__]

    def starts(self) -> dict[tuple[str, int], int]:
        """Return the highest log start of each partition among the running brokers, or else its high watermark."""
        starts: dict[tuple[str, int], int] = {}
        for partition, state in self.run.metadata.partitions.items():
            brokers = (broker_of(self.world.hosts[name]) for name in self.run.machines.brokers)
            logs = [each.replicas[partition].log for each in brokers if each and partition in each.replicas]
            known = len(logs) == len(state.replicas)
            start = max(log.start for log in logs) if known else self.run.copies.history(partition).true_hw
            starts[self.run.metadata.topics[partition.topic], partition.index] = start
        return starts


class _Process:
    """One life of a host that makes backups. It does for a `Copier` what `cluster.backup.create` does."""

    def __init__(self, workload: BackupsWorkload, name: str) -> None:
        self._workload, self._world, self._name = workload, workload.world, name
        self._unsent: list[Exchange] = []
        self._answers: Answers = {}
        self._cuts = 0
        self._in_cut = False  # whether the present step asks for the ends of logs
        # A replay draws no commands, so the choices of a process need their own stream.
        self._chance = self._world.random(f"backups/{name}/{self._world.hosts[name].life}")

    def later(self, delay_us: int, action: Callable[[], None]) -> None:
        self._world.later(self._world.hosts[self._name], delay_us, action)

    def begin(self) -> None:
        workload, world = self._workload, self._world
        number, bases = workload.place.begin(full=self._chance.random() < 0.4)
        source = Source(workload.run.machines.brokers, self._chance, ANSWER_MS)
        plan = Plan(number, (), False, int(workload.settings["chunk_bytes"]), PATIENCE_MS)
        save = ChunkWriter(workload.place, number, self._chance, None).save
        self._copier = Copier(source, plan, bases, save, lambda: world.now // 1000, lambda: world.now // 1000)
        self._before, self._calm = workload.checker.committed(), workload.transactions.recovered
        self._epochs, self._cleanings = workload.epochs(), workload.cleanings()
        self._steps, self._cuts = self._copier.run(), 0
        self._send(next(self._steps))

    def _send(self, exchange: Exchange) -> None:
        workload, self._answers = self._workload, {}
        reads = (request for _, request in exchange.requests.values() if isinstance(request, Consume))
        self._in_cut = any(read.partitions[0].offset < 0 for read in reads)
        parts = [Exchange({number: each}, exchange.timeout_ms) for number, each in exchange.requests.items()]
        self._unsent = parts if parts and workload.settings["one_by_one"] else [exchange]
        self._chance.shuffle(self._unsent)
        self._proceed()

    def answered(self, answers: Answers) -> None:
        workload, chance = self._workload, self._chance
        self._answers |= answers
        if not workload.run.nemesis.healed and chance.random() < float(workload.settings["deaths"]):
            self._world.at(0, self._die)
        elif self._in_cut and self._copier.cuts < SLOW_CUTS:
            parts = len(workload.run.machines.brokers) if workload.settings["one_by_one"] else 1
            self.later(chance.randrange(int(workload.settings["pause_us"]) // parts), self._proceed)
        else:
            self.later(0, self._proceed)

    def _after_the_cut(self) -> int:
        """Change the cluster before the copy of a first cut. Return how long the backup stalls."""
        workload, chance = self._workload, self._chance
        stalls, restarts = (chance.random() < float(workload.settings[name]) for name in ("stalls", "restarts"))
        broker = chance.choice(workload.run.machines.brokers)
        for delay_us in (0, 20_000) if stalls else ():  # the second write ends the segment of the first
            self._world.at(delay_us, workload.overwrite_all_keys)
        if restarts and workload.run.has_faults and not workload.run.replays:  # a schedule has this fault
            workload.run.nemesis.later(1, Stopped(broker))
        return STALL_US if stalls or restarts else 0

    def _die(self) -> None:
        self._workload.checker.premise("backup dies")
        self._world.crash(self._name)
        self._world.at(10_000, self._start_again)

    def _start_again(self) -> None:
        if self._world.hosts[self._name].node is None:  # the end of the faults starts all clients too
            self._world.start(self._name)

    def _proceed(self) -> None:
        workload = self._workload
        if self._unsent:
            self._world.tell(self._name, "courier", self._unsent.pop())
            return
        try:
            try:
                exchange = self._steps.send(self._answers)
            except StopIteration as done:
                self._finish(done.value)
            else:
                if self._chance.random() < 0.1:
                    workload.place.note_progress(self._copier.progress())
                fresh, self._cuts = self._copier.cuts == 1 > self._cuts, self._copier.cuts
                self.later(self._after_the_cut() if fresh else 0, partial(self._send, exchange))
                return
        except BackupError:
            workload.failures["backup"] = workload.failures.get("backup", 0) + 1
        self.later(self._chance.randrange(50_000), self.begin)

    def _finish(self, manifest: Manifest) -> None:
        workload = self._workload
        workload.place.finish(manifest)
        workload.succeeded |= self._calm
        if self._copier.cuts > 1:
            workload.checker.premise("backup cuts again")
        if any(workload.epochs().get(partition) != epoch for partition, epoch in self._epochs.items()):
            workload.checker.premise("backup meets an election")
        if workload.cleanings() > self._cleanings:
            workload.checker.premise("backup meets a cleaner")
        if manifest.undone:
            workload.checker.premise("backup undoes")
        workload.checker.spared(workload.place)
        try:
            found = restored(workload.place, workload.place.manifest())
        except BackupError as error:
            workload.checker.violated("B1", str(error))
        compacted = "compact" in str(workload.transactions.settings["policy"])
        workload.checker.judge(self._before, found, compacted, workload.starts())
