"""A workload with transactions: writers, a pipeline that reads, computes and writes, and a reader.

Writers commit, abort, die and outlast their timeout. Each of their transactional ids has two hosts, so that a new
process can start while the old one goes on as a zombie. Some requests take a detour: the client repeats them on a new
connection, and they arrive when it has gone on. A plain producer writes between the transactions.

The two members of the pipeline are in a group, and commit its offsets in their transactions. The reader jumps to random
offsets now and then. All logs have small segments, also those of the coordinators, and the workload `changes` moves
them. In some runs a producer id has only a few epochs.

After all faults, each transactional id must commit again, the pipeline must process all inputs, and the reader must
reach the end of each partition.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from random import Random
from typing import ClassVar, get_args

from msgspec.structs import replace

from ...actors.clients.admin import AdminActor
from ...actors.clients.commands import AlterCluster, AskCoordinator, Failure, RemoveRecords, SendRecords
from ...actors.clients.consumer import ConsumerActor
from ...actors.clients.consumer_callbacks import ConsumerSettings, OffsetReset
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.errors import ErrorCode
from ...actors.groups.settings import GroupCoordinatorSettings
from ...actors.kernel import Actor, Message
from ...actors.messages.consume import EARLIEST, LATEST
from ...actors.messages.leadership import TOPIC_LEADERSHIP
from ...actors.messages.transactions import AbortTransaction
from ...actors.metadata.internal_topics import GROUP_OFFSETS, TRANSACTIONS
from ...actors.transactions.decisions import LAST_EPOCH
from ...storage.disk.memory import MemoryDisk
from ...storage.records.batch import Record
from ...transport.kafka.limits import Limits
from ..convergence import Convergence
from ..invariants.committed_reads import CommittedReadsChecker
from ..invariants.transactions import TransactionsChecker
from ..kafka_clients.client import Setup
from ..kafka_clients.consumer import KafkaConsumer
from ..kafka_clients.libraries import JAVA_V2, LIBRARIES
from ..kafka_clients.member import Membership
from ..kafka_clients.producer import KafkaProducer
from ..kafka_clients.selection import PROTOCOLS
from ..kafka_clients.transactional_producer import TransactionalProducer
from ..swarm import Settings, Shape
from ..transaction_history import INPUT, OUTPUT, PIPELINE, TABLE, Place, Transaction
from ..workload import Command, Run, Workload
from ..world import Boot
from .native_transactions import NativeClient
from .transaction_applications import Ending, Plan, Reader, Stage, Writer

ADMIN, READER, PLAIN = "txadmin", "txreader", "txplain"
NATIVE = "native"
TOPICS = (INPUT, TABLE, OUTPUT)
COORDINATOR_PARTITIONS = 2
SESSION_MS = 1_000
TICK_US = 250_000

_DETOURS = ("EndTxn", "EndTxn", "Produce", "Produce", "AddPartitionsToTxn", "InitProducerId")
_PIPELINE_DETOURS = ("EndTxn", "Produce", "AddOffsetsToTxn", "TxnOffsetCommit")


class TransactionsCommand(Command, frozen=True):
    """The commands of this workload."""

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, TransactionsWorkload)
        self.act(workload)

    def act(self, workload: TransactionsWorkload) -> None:
        raise NotImplementedError


class Transact(TransactionsCommand, frozen=True):
    """Let a process run a transaction, unless it is dead or busy."""

    of: ClassVar[str] = "transactions"
    process: str
    plan: Plan

    def act(self, workload: TransactionsWorkload) -> None:
        if (writer := workload.running().get(self.process)) is not None:
            workload.world.later(writer.host, 0, partial(writer.transact, self.plan))


class StartTwin(TransactionsCommand, frozen=True):
    """Start a process, unless it runs. Another one with its transactional id goes on."""

    of: ClassVar[str] = "transactions"
    process: str

    def act(self, workload: TransactionsWorkload) -> None:
        if workload.world.hosts[self.process].node is None:
            workload.world.start(self.process)


class AbortFromOutside(TransactionsCommand, frozen=True):
    """An administrator aborts the open transaction of an id."""

    of: ClassVar[str] = "transactions"
    transactional_id: str

    def act(self, workload: TransactionsWorkload) -> None:
        workload.world.tell(ADMIN, "admin", AskCoordinator(None, AbortTransaction(0, self.transactional_id), 1_000))


class WritePlain(TransactionsCommand, frozen=True):
    """Write one record outside of transactions."""

    of: ClassVar[str] = "transactions"
    topic: str
    index: int
    key: int

    def act(self, workload: TransactionsWorkload) -> None:
        record = Record(b"%d" % self.key, b"%d" % workload.world.now)
        workload.world.tell(PLAIN, "producer", SendRecords(self.topic, [record], (), self.index))


class Seek(TransactionsCommand, frozen=True):
    """Let the reader go to these offsets."""

    of: ClassVar[str] = "transactions"
    starts: list[tuple[str, int, int]]

    def act(self, workload: TransactionsWorkload) -> None:
        workload.reader.seek(self.starts)


class CutTable(TransactionsCommand, frozen=True):
    """Delete the records of a partition of `TABLE` below an offset, which may be inside a transaction."""

    of: ClassVar[str] = "transactions"
    index: int
    offset: int

    def act(self, workload: TransactionsWorkload) -> None:
        workload.world.tell(ADMIN, "admin", RemoveRecords(None, TABLE, {self.index: self.offset}, timeout_ms=3_000))


class TransactionsWorkload(Workload):
    """Runs transactions. The module's docstring explains the workload."""

    name = "transactions"
    least_level = 2
    reader: Reader

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings | None:
        if random.random() < 0.63:  # seeds beyond the fault budget have none either
            return None
        return {
            "clients": random.choice(("librdkafka", "java-v2", NATIVE, *["librdkafka java java-v2 native"] * 2)),
            "protocol": random.choice(sorted(PROTOCOLS)),
            "writers": random.choice((1, 2, 2)),
            "partitions": random.choice((1, 2, 2)),
            "every_us": random.choice((150_000, 400_000)),
            "timeout_ms": random.choice((700, 2_000, 4_000)),
            "trouble": random.choice((0.03, 0.1, 0.3)),
            "detours": random.choice((0.0, 0.1, 0.4)),
            "policy": random.choice(("compact", "compact", "delete", "compact,delete")),
            "segment_bytes": random.choice((400, 1_500)),
            "retention_bytes": random.choice((-1, 0, 3_000)),
            "delete_retention_ms": random.choice((0, 1_000)),
            "last_epoch": random.choice((3, 20, LAST_EPOCH)),
            "keys": random.choice((2, 8)),
            "abandons": random.random() < 0.5,  # after the faults, a writer dies in a transaction
        }

    @classmethod
    def lighten(cls, shape: Shape) -> Shape:
        return replace(
            shape, topics=1, producers=1, unsafe_producers=0, consumers=1, produce_every_ms=150, batch_records=6
        )

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        checkers = run.oracle.checkers
        self.checker = next(each for each in checkers if isinstance(each, TransactionsChecker))
        self.reads = next(each for each in checkers if isinstance(each, CommittedReadsChecker))
        self.partitions = int(settings["partitions"])
        self.places: list[Place] = [(topic, index) for topic in TOPICS for index in range(self.partitions)]
        self.trimmed = set() if settings["policy"] == "compact" else {TABLE}  # the topics that lose old records
        self.newest: dict[str, Writer] = {}  # the last process that was started with each transactional id
        self._writers: dict[str, Writer] = {}  # the last process of each host
        self._missing = set(TOPICS)
        self._ids = {f"w{n}{twin}": f"w{n}" for n in range(1, int(settings["writers"]) + 1) for twin in "ab"}
        self._owing = set(self._ids.values())  # the ids of writers that have not committed since the last fault
        self.recovered = False  # whether any transaction has committed since the last fault
        self._stages = ["s1", "s2"]
        self._ids |= {name: name for name in self._stages}
        self._abandons = bool(settings.get("abandons"))  # this is still to come
        self._ends: dict[Place, int] = {}  # how far the reader must get at last
        self._configure_servers()
        for name in self._ids:
            self._add(name, self._writer, "producer")
        self._add(READER, self._reader, "consumer")
        self.mortal_host(PLAIN, "producer", partial(KafkaProducer, self._setup(PLAIN), None, -1), [])
        self.host(ADMIN, "admin", AdminActor(LeadershipCache(run.machines.brokers), self), [TOPIC_LEADERSHIP])
        self.mortal = list(self._ids)
        self.clients = [ADMIN, READER, PLAIN, *self._ids]

    def _configure_servers(self) -> None:
        machines = self.run.machines
        machines.last_epoch = int(self.settings["last_epoch"])
        machines.serve_kafka(Limits())
        if "groups" not in self.run.swarm.workloads:
            machines.group_settings = GroupCoordinatorSettings(session_ms=SESSION_MS)
        for prefix in ("offsets.topic", "transaction.state.log"):
            machines.static_configs[f"{prefix}.num.partitions"] = str(COORDINATOR_PARTITIONS)
            machines.static_configs[f"{prefix}.segment.bytes"] = str(4 * int(self.settings["segment_bytes"]))

    # --- Hosts ---

    def _add(self, name: str, actors: Callable[[Boot], dict[str, Actor]], subscriber: str) -> None:
        topics = [TOPIC_LEADERSHIP] if self._client(name) == NATIVE else []
        self.world.add(name, actors, MemoryDisk(self.world.random(f"disk/{name}")), topics, subscriber)

    def _client(self, name: str) -> str:
        """Return the name of a host's client: one of `LIBRARIES`, "java-v2" or `NATIVE`."""
        return self.world.random(f"transactions/client/{name}").choice(str(self.settings["clients"]).split())

    def _setup(self, name: str) -> Setup:
        library = LIBRARIES.get(self._client(name), JAVA_V2)
        return Setup(self.world, name, self.run.machines.brokers, library, 1_500, self.run.kafka.account)

    def _writer(self, boot: Boot) -> dict[str, Actor]:
        name, transactional_id, setup = boot.name, self._ids[boot.name], self._setup(boot.name)
        kind, timeout_ms = Stage if name in self._stages else Writer, int(self.settings["timeout_ms"])
        writer = kind(self, name, transactional_id, setup.library.raises_epochs)
        self._writers[name] = self.newest[transactional_id] = writer
        actors: dict[str, Actor] = {}
        if self._client(name) == NATIVE:
            writer.client = native = NativeClient(writer, timeout_ms)
            actors["producer"] = native.actor
        else:
            model = TransactionalProducer(setup, transactional_id, timeout_ms, self.checker)
            actors["producer"], writer.client, writer.detours = model, model, model.detours
        if isinstance(writer, Stage):
            members = PROTOCOLS[str(self.settings["protocol"])]
            membership = Membership(PIPELINE, None, SESSION_MS, 2 * SESSION_MS, [INPUT])
            writer.consumer = members[self._stages.index(name) % len(members)](setup, writer, membership)
            writer.consumer.read_committed = self.reads.responded
            actors["consumer"] = writer.consumer
        return actors

    def _reader(self, boot: Boot) -> dict[str, Actor]:
        self.reader = Reader(self, READER)
        if self._client(READER) == NATIVE:
            settings = ConsumerSettings(reset=OffsetReset.EARLIEST, max_wait_ms=300, read_committed=True)
            return {"consumer": ConsumerActor(self.run.machines.brokers, self.reader, settings)}
        consumer = KafkaConsumer(self._setup(READER), self.reader)
        consumer.read_committed, consumer.trimmed = self.reads.responded, self.trimmed
        return {"consumer": consumer}

    def running(self) -> dict[str, Writer]:
        """Return the running processes by their hosts."""
        return {name: writer for name, writer in self._writers.items() if writer.host.node is not None}

    # --- Phases ---

    def begin(self) -> None:
        for name in self.clients:
            if not name.endswith("b"):
                self.world.start(name)
        for topic in TOPICS:
            self._create(topic)
        every = int(self.settings["every_us"])
        for name in self._ids:
            self.every(lambda: self.chance.randint(every // 2, every * 3 // 2), partial(self._draw_transaction, name))
        self.every(lambda: self.chance.randint(100_000, 900_000), self._draw_other)

    def heal(self) -> None:
        """Keep one process for each transactional id."""
        super().heal()
        for name, writer in self.running().items():
            if self.newest[writer.transactional_id] is not writer:
                self.world.crash(name)
        self._tick()

    def _tick(self) -> None:
        """Restart dead applications, and run the transactions that the end of the run still needs."""
        self.checker.watch(int(self.settings["timeout_ms"]), healthy=self._healthy())
        for writer in list(self.newest.values()):
            if not self._waits_for_timeout(writer):
                StartTwin(writer.name).act(self)
            if self.finished and (isinstance(writer, Stage) or writer.transactional_id in self._owing):
                Transact(writer.name, Plan([(INPUT, 0, [1])])).act(self)
        self.world.at(TICK_US, self._tick)

    def _waits_for_timeout(self, writer: Writer) -> bool:
        """A new process would abort the open transaction of a dead one, and so hide a coordinator that never does."""
        return bool(self.settings.get("abandons")) and self.checker.has_open(writer.transactional_id)

    def _healthy(self) -> bool:
        """Beside a lasting fault the metadata looks healthy until the broker gives way, for which L11 has the limit."""
        states = self.run.metadata.partitions.values()
        in_sync = all(state.leader >= 0 and set(state.isr) == set(state.replicas) for state in states)
        return in_sync and not self.run.nemesis.lasting and Convergence(self.run).brokers_unfenced()

    def told(self, transaction: Transaction, commit: bool) -> None:
        """A producer has reported the outcome of a transaction."""
        self.checker.told(transaction, commit)
        if commit and self.run.nemesis.healed:
            self._owing.discard(transaction.session.transactional_id)
            self.recovered = True

    @property
    def ready(self) -> bool:
        return not self._missing and {GROUP_OFFSETS, TRANSACTIONS} <= {*self.run.metadata.topics.values()}

    def movable(self) -> list[Place]:
        internal = [
            (topic, index) for topic in (GROUP_OFFSETS, TRANSACTIONS) for index in range(COORDINATOR_PARTITIONS)
        ]
        return [*self.places, *internal] if self.ready else []

    def converged(self) -> str | None:
        if self._owing:
            return f"T8: {min(self._owing)} commits no transaction"
        busy = [name for name, writer in self.running().items() if writer.busy]
        return self.checker.unfinished() or (f"T8: {busy[0]} gets no outcome" if busy else None)

    def conclude(self) -> None:
        self._ends = {place: self.checker.log(place).end for place in self.places}
        self.reader.seek([(*place, EARLIEST) for place in self.places])

    def concluded(self) -> bool:
        read = all(self.reader.positions.get(place, 0) >= end for place, end in self._ends.items())
        return read and self.converged() is None

    # --- Random choices ---

    def _draw_transaction(self, name: str) -> None:
        writer, chance = self.running().get(name), self.chance
        calm = self.run.nemesis.healed
        trouble = 0.0 if calm else float(self.settings["trouble"])
        if writer is None:
            alone = self.newest[self._ids[name]].host.node is None
            if not calm and chance.random() < (0.5 if alone else trouble / 3):
                self.ask(StartTwin(name))
            return
        if writer.busy or self._missing:
            return
        plan = self._draw_plan(trouble, of_pipeline=name in self._stages)
        if calm and self._abandons and name not in self._stages:
            self._abandons, plan = False, replace(plan, pause_us=200_000, ending="die")
        self.ask(Transact(name, plan))

    def _draw_plan(self, trouble: float, *, of_pipeline: bool) -> Plan:
        chance = self.chance
        ending: Ending = chance.choice(("commit", "commit", "commit", "abort"))
        pause_us, frozen = chance.randrange(50_000), False
        if chance.random() < trouble / 2:
            pause_us, frozen = chance.randrange(1_300 * int(self.settings["timeout_ms"])), chance.random() < 0.7
        elif chance.random() < trouble:
            ending, pause_us = chance.choice(get_args(Ending)), 0
        late = {"commit_once": "EndTxn", "abort_at_once": "Produce"}.get(ending, "")
        if not late and trouble and chance.random() < float(self.settings["detours"]):
            late = chance.choice(_PIPELINE_DETOURS if of_pipeline else _DETOURS)
        late_us = chance.randrange(chance.choice((3_000, 300_000, 1_000_000, 3_000_000))) if late else 0
        batches = [] if of_pipeline else [self._draw_batch() for _ in range(chance.randint(1, 4))]
        return Plan(batches, chance.choice((0, 30_000)), pause_us, frozen, ending, late, late_us)

    def _draw_batch(self) -> tuple[str, int, list[int]]:
        chance = self.chance
        keys = [chance.randint(1, int(self.settings["keys"])) for _ in range(chance.randint(1, 3))]
        signed = [-key if chance.random() < 0.2 else key for key in keys]
        return chance.choice((INPUT, TABLE)), chance.randrange(self.partitions), signed

    def _draw_other(self) -> None:
        if self._missing:
            return
        chance, kind = self.chance, self.chance.random()
        topic, index, keys = self._draw_batch()
        if kind < 0.4:
            self.ask(WritePlain(topic, index, abs(keys[0])))
        elif kind < 0.75:
            ends = [(place, self.checker.log(place).end) for place in self.places]
            self.ask(Seek([(*at, chance.choice((EARLIEST, LATEST, chance.randint(0, end)))) for at, end in ends]))
        elif kind < 0.9 and self.settings["policy"] == "delete":
            end = self.checker.log((TABLE, index)).end
            self.ask(CutTable(index, chance.randint(max(0, end - 8), end)))
        elif chance.random() < float(self.settings["trouble"]) and not self.run.nemesis.healed:
            self.ask(AbortFromOutside(chance.choice(sorted(self.newest))))

    # --- Topics ---

    def _create(self, topic: str) -> None:
        shape, settings = self.run.swarm.shape, self.settings
        configs = {
            "min.insync.replicas": str(shape.min_insync),
            "durability": shape.durability,
            "retention.ms": "-1",
            "segment.bytes": str(int(settings["segment_bytes"]) * (1 if topic == TABLE else 4)),
        }
        if topic == TABLE:
            configs |= {
                "cleanup.policy": str(settings["policy"]),
                "retention.bytes": str(settings["retention_bytes"]),
                "delete.retention.ms": str(settings["delete_retention_ms"]),
                "min.cleanable.dirty.ratio": "0.0",
            }
        command = AlterCluster.create_topic(
            topic, topic, self.partitions, shape.replication, configs, timeout_ms=20_000
        )
        self.world.tell(ADMIN, "admin", command)

    # --- Callbacks of the admin client ---

    def answered(self, token: object, answer: Message) -> None:
        self._missing -= {token}

    def failed(self, token: object, failure: Failure) -> None:
        if failure.error is ErrorCode.TOPIC_ALREADY_EXISTS:  # the response to an earlier request was lost
            self._missing -= {token}
        elif isinstance(token, str):
            self.world.at(100_000, partial(self._create, token))

    def closed(self) -> None:
        """Never called: this workload does not need this response."""
