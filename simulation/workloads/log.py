"""The main workload: producers write to some topics, and consumers read them, while faults happen.

Each producer sends unique values to chosen partitions, several at a time. Some producers are *unsafe* (not idempotent),
and their records may be lost. Consumers read all partitions from the beginning, and never stop. Another client
regularly asks for the end offsets. The clients are the real client actors or models of Kafka's clients; this module
only plays the applications. When all faults are repaired, one more consumer reads everything from the beginning to the
end. It must get all acknowledged records.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import ClassVar, NamedTuple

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
from ...actors.clients.consumer_callbacks import Chunk, ConsumerSettings
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.clients.producer import ProducerActor
from ...actors.clients.producer_callbacks import ProducerSettings
from ...actors.errors import ErrorCode
from ...actors.kernel import Actor, Incarnation, Message, Millis
from ...actors.messages.admin import ElectLeaders
from ...actors.messages.consume import EARLIEST, LATEST
from ...actors.messages.leadership import TOPIC_LEADERSHIP
from ...storage.records.batch import Record
from ..history import Op, Outcome
from ..kafka_clients.client import Setup
from ..kafka_clients.consumer import KafkaConsumer
from ..kafka_clients.producer import KafkaProducer
from ..swarm import Settings, Shape
from ..workload import Command, Run, Workload
from ..world import Micros

MAX_OUTSTANDING = 60
LATEST_EVERY_US = 700_000
SCRIPT = "script"
"""The producer that the workload "kafka" controls."""

ELECTION = object()
"""The token of an unclean election."""


class Send(Command, frozen=True):
    """Let a producer send `count` records to a partition. Their numbers begin with `number`."""

    of: ClassVar[str] = "log"
    process: str
    topic: str
    index: int
    number: int
    count: int

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, LogWorkload)
        workload.send(self)


class AskEnds(Command, frozen=True):
    """Ask for the end offsets of all partitions."""

    of: ClassVar[str] = "log"

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, LogWorkload)
        workload.ask_ends()


class Sent(NamedTuple):
    """A producer's token for one record, with the data that the application needs later."""

    host: str
    process: str  # the host, and the number of its process
    key: str
    value: str
    called: Micros  # when the application called send
    safe: bool  # whether an acknowledgement promises that the record is never lost


class _ProducerOutlet:
    """Adds the outcomes of sends to the history."""

    def __init__(self, workload: LogWorkload) -> None:
        self._workload = workload

    def acknowledged(
        self,
        tokens: Sequence[object],
        topic: str,
        partition: int,
        base_offset: int,
        timestamp: Millis,
        append_time: int = -1,
    ) -> None:
        for place, token in enumerate(tokens):
            self._workload.over(token, "ok", base_offset + place if base_offset >= 0 else -1)

    def failed(self, tokens: Sequence[object], failure: Failure) -> None:
        rates = self._workload.run.swarm.network
        # Unlike TCP, such a network may deliver a copy of a refused request later, when the leader accepts it.
        copied = failure.error.retriable and bool(rates.duplicate or rates.old_duplicate)
        for token in tokens:
            self._workload.failures[failure.why.value] = self._workload.failures.get(failure.why.value, 0) + 1
            self._workload.over(token, "info" if failure.why is Why.UNKNOWN_OUTCOME or copied else "fail", -1)

    def flushed(self, token: object) -> None:
        pass

    def closed(self) -> None:
        pass


class _ConsumerOutlet:
    """Adds the records that a consumer got to the history."""

    def __init__(self, workload: LogWorkload, process: str, *, final: bool) -> None:
        self._workload = workload
        self._process = process
        self._final = final
        self.positions: dict[tuple[str, int], int] = {}
        self._asked: dict[object, Micros] = {}
        self._beginning_again = False
        self.ends: dict[tuple[str, int], int] = {}  # the end offsets that the last lookup found

    @property
    def asking(self) -> bool:
        """Whether a request for end offsets has no response yet."""
        return bool(self._asked)

    def ask(self, token: object) -> None:
        """Note the time of a request for end offsets."""
        self._asked[token] = self._workload.world.now

    def fetched(self, chunk: Chunk) -> None:
        workload = self._workload
        read = [(record.offset, (record.value or b"").decode()) for record in chunk.records()]
        now = workload.world.now
        workload.history.append(
            Op(self._process, "poll", f"{chunk.topic}-{chunk.partition}", now, now, read=read, final=self._final)
        )
        self.positions[chunk.topic, chunk.partition] = chunk.next
        workload.world.at(0, lambda: workload.world.tell(self._process, "consumer", ChunksConsumed(chunk.size)))

    def progressed(self, topic: str, partition: int, generation: int, position: int, hw: int) -> None:
        self.positions[topic, partition] = max(position, self.positions.get((topic, partition), 0))

    def failed(self, topic: str, partition: int, generation: int, failure: Failure) -> None:
        """Handle an error of the consumer, and read everything again.

        This workload deletes no records and no topics. So only two errors are allowed: no broker was reachable at the
        beginning, or the topic (partition -1) or partition is so new that the client does not know it yet.
        """
        workload = self._workload
        new = failure.why is Why.UNKNOWN_TOPIC and not 0 <= partition < workload.shape.partitions
        if failure.why is not Why.NO_BROKERS and not new:
            workload.complaints.append(f"{self._process} cannot read {topic}-{partition}: {failure.sentence}")
        # Assign the partitions once for several errors, because each new assignment may cause more of them.
        if not self._beginning_again:
            self._beginning_again = True
            workload.world.at(500_000, self._begin_again)

    def _begin_again(self) -> None:
        self._beginning_again = False
        self._workload.assign(self._process)

    def offsets(self, token: object, found: dict[tuple[str, int], tuple[int, int]]) -> None:
        called = self._asked.pop(token, self._workload.world.now)
        for (topic, partition), (offset, _) in sorted(found.items()):
            self.ends[topic, partition] = offset
            now = self._workload.world.now
            self._workload.history.append(
                Op(self._process, "latest", f"{topic}-{partition}", called, now, offset=offset)
            )

    def lookup_failed(self, token: object, failure: Failure) -> None:
        self._asked.pop(token, None)

    def closed(self) -> None:
        pass


class _AdminOutlet:
    """Handles the responses to the admin client, which creates the topics."""

    def __init__(self, workload: LogWorkload) -> None:
        self._workload = workload

    def answered(self, token: object, answer: Message) -> None:
        if token != ELECTION:
            self._workload.made(str(token))

    def failed(self, token: object, failure: Failure) -> None:
        # An earlier request has created the topic, but its response was lost.
        if failure.error is ErrorCode.TOPIC_ALREADY_EXISTS:
            self._workload.made(str(token))
            return
        self._workload.failures[f"admin {failure.why.value}"] = 1
        if token == ELECTION:
            return
        self._workload.world.at(100_000, lambda: self._workload.make(str(token)))

    def closed(self) -> None:
        pass


class LogWorkload(Workload):
    """Runs producers, consumers, and a client that asks for end offsets."""

    name = "log"

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        shape = self.shape = run.swarm.shape
        self.bootstrap = run.machines.brokers
        self.topics: list[str] = []  # topics that exist
        self._grown: dict[str, int] = {}  # topics to which partitions were added
        self.acknowledged = 0  # acknowledged sends with acks=all
        self._number = 0
        self._resting: set[tuple[str, int]] = set()  # partitions that get no writes now
        self._last_lookup = 0
        self._generation = 0
        self._waiting: dict[str, dict[str, Sent]] = {}  # process -> value -> token
        self._outlets: dict[str, _ConsumerOutlet] = {}
        self.producers = [f"p{number}" for number in range(1, shape.producers + shape.unsafe_producers + 1)]
        self.consumers = [f"r{number}" for number in range(1, shape.consumers + 1)]
        self._lives: Counter[str] = Counter()  # how often each client has died
        # the last acknowledged offset of each partition, in the first `_counted` operations of the history
        self._acknowledged: dict[str, int] = {}
        self._counted = 0
        self.host("admin", "admin", AdminActor(LeadershipCache(self.bootstrap), _AdminOutlet(self)), [TOPIC_LEADERSHIP])
        for place, name in enumerate(self.producers):
            safe = place < shape.producers
            acks = -1 if safe else (place + 1) % 2
            kafka = run.kafka.replacing(name)
            self._producer(name, shape.unsafe_acks if acks == 1 and kafka is None else acks, kafka, idempotent=safe)
        for name in [*self.consumers, "asker"]:
            self._consumer(name, final=False)
        self.mortal = [*self.producers, *self.consumers]  # the clients whose process the nemesis may kill
        self.clients = ["admin", "asker", *self.mortal]
        if "kafka" in run.swarm.workloads:
            self._producer(SCRIPT, 0, run.kafka.setup(SCRIPT))
            self.clients.append(SCRIPT)

    # --- Phases ---

    def begin(self) -> None:
        """Start the clients, and create the topics."""
        super().begin()
        for number in range(self.shape.topics):
            self.make(f"t{number}")
        for producer in self.producers:
            self.every(self._pause, partial(self._draw_send, producer))
        self.every(lambda: LATEST_EVERY_US, lambda: self.ask(AskEnds()))
        if self.shape.rests_ms:
            self.every(lambda: self.shape.rests_ms * 1000, self._draw_rest)

    def heal(self) -> None:
        super().heal()
        self._resting.clear()

    def died(self, host: str) -> None:
        self._lives[host] += 1
        if host in self._waiting:
            for token in list(self._waiting[host].values()):
                self.over(token, "info", -1)
        else:
            self.history.append(Op(host, "crash", "", self.world.now, self.world.now))

    def settled(self) -> bool:
        return not any(self._waiting.values())

    def give_up(self) -> None:
        for waiting in self._waiting.values():
            for token in list(waiting.values()):
                self.over(token, "info", -1)

    def conclude(self) -> None:
        """Start one more consumer, which reads everything."""
        self._consumer("final", final=True)
        self.world.start("final")
        self.assign("final")
        self._outlets["asker"].ends.clear()
        self.ask_ends()

    def concluded(self) -> bool:
        """Return whether the last consumer has reached the end of every partition. The end is the higher one of the
        reported end offset and the last acknowledged record.
        """
        ends, positions = self._outlets["asker"].ends, self._outlets["final"].positions
        if any(place not in ends for place in self.places()):
            if not self._outlets["asker"].asking:
                self.ask_ends()
            return False
        known = self._acknowledged
        # Read only the new part of the history, because this method is called often and the history may be long.
        for op in self.history[self._counted :]:
            if op.kind == "send" and op.safe:
                known[op.key] = max(known.get(op.key, -1), op.offset)
        self._counted = len(self.history)
        return all(
            positions.get((topic, index), 0) >= max(ends[topic, index], known.get(f"{topic}-{index}", -1) + 1)
            for topic, index in self.places()
        )

    def places(self) -> list[tuple[str, int]]:
        """Return all partitions of the topics that exist."""
        return [(topic, index) for topic in sorted(self.topics) for index in range(self.partitions_of(topic))]

    def partitions_of(self, topic: str) -> int:
        """Return the number of partitions of a topic that the workload uses."""
        return self._grown.get(topic, self.shape.partitions)

    def grown(self, topic: str, partitions: int) -> None:
        """Use the additional partitions of a topic."""
        if partitions > self.partitions_of(topic):
            self._grown[topic] = partitions
            self.world.at(0, self._assign_all)

    # --- Called by the callback objects ---

    def make(self, name: str) -> None:
        """Create a topic. Repeat this until the topic exists."""
        shape = self.shape
        configs = {
            "min.insync.replicas": str(shape.min_insync),
            "durability": shape.durability,
            "segment.bytes": str(shape.segment_bytes),
            "retention.ms": "-1",  # do not delete old records, because clocks jump by years
        }
        command = AlterCluster.create_topic(name, name, shape.partitions, shape.replication, configs, timeout_ms=20_000)
        self.world.tell("admin", "admin", command)

    def let_lead(self, partitions: list[tuple[str, int]]) -> None:
        """Request unclean elections for partitions without a leader. The records that the new leaders lack are lost."""

        def request(number: int, me: Incarnation) -> ElectLeaders:
            return ElectLeaders(number, me, partitions, unclean=True)

        self.world.tell("admin", "admin", AlterCluster(ELECTION, "partitions", request, timeout_ms=10_000))

    def made(self, name: str) -> None:
        """A topic exists now: all clients may use it."""
        if name not in self.topics:
            self.topics.append(name)
            self.world.at(0, self._assign_all)

    def over(self, token: object, outcome: Outcome, offset: int) -> None:
        """Note the outcome of a send."""
        assert isinstance(token, Sent)
        if self._waiting[token.host].pop(token.value, None) is None:
            return
        self.acknowledged += outcome == "ok" and token.safe
        self.history.append(
            Op(
                token.process,
                "send",
                token.key,
                token.called,
                self.world.now,
                outcome,
                token.value,
                offset,
                safe=token.safe,
            )
        )

    def assign(self, name: str) -> None:
        """Let a consumer read all partitions from the beginning."""
        self._generation += 1
        for topic, index in self.places():
            self.history.append(Op(name, "assign", f"{topic}-{index}", self.world.now, self.world.now))
        start = Start(EARLIEST)
        wanted = [Assignment(topic, index, start, self._generation) for topic, index in self.places()]
        self.world.tell(name, "consumer", Assign(wanted))

    # --- Requests ---

    def send(self, command: Send) -> None:
        """Send records. Do nothing if the topic does not exist, the producer is not running, or too many of its records
        have no outcome yet.
        """
        name = command.process
        waiting = self._waiting.get(name)
        if waiting is None or command.index >= self.shape.partitions or self.world.hosts[name].node is None:
            return
        if command.topic not in self.topics or len(waiting) > MAX_OUTSTANDING:
            return
        safe = name in self.producers[: self.shape.producers]
        process = f"{name}/{self._lives[name]}" if self._lives[name] else name
        tokens: list[object] = []
        records = []
        for number in range(command.number, command.number + command.count):
            value = f"{name}-{number}".ljust(self.shape.value_bytes, ".")
            token = Sent(name, process, f"{command.topic}-{command.index}", value, self.world.now, safe)
            waiting[value] = token
            tokens.append(token)
            records.append(Record(None, value.encode()))
        self._number = max(self._number, command.number + command.count)
        self.world.tell(name, "producer", SendRecords(command.topic, records, tokens, command.index))

    def ask_ends(self) -> None:
        """Ask for the end offsets of all partitions."""
        if self.topics:
            self._last_lookup += 1
            self._outlets["asker"].ask(self._last_lookup)
            queries = [(topic, index, LATEST) for topic, index in self.places()]
            self.world.tell("asker", "consumer", LookUp(self._last_lookup, queries, timeout_ms=5_000))

    def _draw_send(self, name: str) -> None:
        if self.topics and len(self._waiting[name]) <= MAX_OUTSTANDING:
            topic, index = self.chance.choice(self.places())
            count = self.chance.randint(1, self.shape.batch_records)
            if (topic, index) not in self._resting:
                self.ask(Send(name, topic, index, self._number, count))

    def _draw_rest(self) -> None:
        """Stop the writes to half of the partitions for a while, because leaders must also change where nothing is
        written.
        """
        healed = self.run.nemesis.healed
        self._resting = set() if healed else {place for place in self.places() if self.chance.random() < 0.5}

    def _pause(self) -> Micros:
        every = self.shape.produce_every_ms * 1000
        return self.chance.randint(every // 2, every * 3 // 2)

    def _assign_all(self) -> None:
        for consumer in self.consumers:
            self.assign(consumer)

    def _producer(self, name: str, acks: int, kafka: Setup | None, *, idempotent: bool = False) -> None:
        self._waiting[name] = {}
        codec, timeout_ms = self.shape.compression, self.shape.delivery_timeout_ms
        if kafka is not None:
            self.mortal_host(name, "producer", partial(KafkaProducer, kafka, _ProducerOutlet(self), acks, codec), [])
            return
        settings = ProducerSettings(acks, idempotent, delivery_timeout_ms=timeout_ms, compression=codec)
        make = partial(ProducerActor, self.bootstrap, _ProducerOutlet(self), settings)
        self.mortal_host(name, "producer", make, [TOPIC_LEADERSHIP])

    def _consumer(self, name: str, *, final: bool) -> None:
        """Add a consumer. At each start of its process, it reads everything from the beginning."""
        kafka = None if final else self.run.kafka.replacing(name)

        def make() -> Actor:
            callbacks = self._outlets[name] = _ConsumerOutlet(self, name, final=final)
            if name in self.consumers:
                self.world.at(0, lambda: self.assign(name))
            if kafka is not None:
                return KafkaConsumer(kafka, callbacks)
            limit = Shape().fetch_bytes if final else self.shape.fetch_bytes
            return ConsumerActor(self.bootstrap, callbacks, ConsumerSettings(max_wait_ms=300, fetch_max_bytes=limit))

        self.mortal_host(name, "consumer", make, [] if kafka else [TOPIC_LEADERSHIP])
