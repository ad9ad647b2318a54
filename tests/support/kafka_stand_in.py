"""A Kafka listener with a stand-in for the broker, whose answers a test controls."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from random import Random

from barnabas.actors.broker.refused_batches import OvertakingGuard
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Incarnation, Message, Payload
from barnabas.actors.messages.consume import Consume, Consumed, ConsumedPartition
from barnabas.actors.messages.envelope import Partition, TopicId
from barnabas.actors.messages.partial_reads import PartlyConsumed
from barnabas.actors.messages.produce import Produce, Produced, ProducedBatch
from barnabas.actors.metadata.image import MetadataImage
from barnabas.actors.metadata.records import (
    BrokerRegistered,
    BrokerUnfenced,
    LevelRaised,
    PartitionCreated,
    TopicCreated,
)
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.log.log import Log, LogSettings
from barnabas.transport.kafka.limits import MIB, Limits
from barnabas.transport.kafka.login.listener import LoginListener
from barnabas.transport.kafka.login.settings import LoginSettings
from barnabas.transport.kafka.messages import fetch
from barnabas.transport.kafka.metadata_view import MetadataView, uuid_of
from barnabas.transport.kafka.socket_listener import SocketListener
from barnabas.transport.node_loop import Ending
from support.kafka_client import KafkaClient, batch
from support.real_clusters import eventually
from support.shells import LIMIT, Mailbox, Running, start

TOPIC = TopicId("AAAAAAAAAAAAAAAAAAAAAw")


LISTENER = "PLAINTEXT"


class StandIn(Mailbox):
    """A broker that leads partition 0 of topic `t`, accepts records and returns them.

    Its records are `record_bytes` zeros in memory, or those of `log`, which it reads when it sends them.
    """

    serving = True

    def __init__(
        self, reply: Callable[[Message], Message | None] | None = None, record_bytes: int = 0, log: Log | None = None
    ) -> None:
        super().__init__(reply or self._usual)
        self.record_bytes = record_bytes
        self.log = log
        self.overtaking_guard = OvertakingGuard()
        self.image = MetadataImage()
        self.image.apply(
            [
                BrokerRegistered(1, Incarnation(1), "d", "tcp://127.0.0.1:1", "", 0, {LISTENER: "127.0.0.1:1"}),
                BrokerUnfenced(1, 0),
                TopicCreated(TOPIC, "t"),
                PartitionCreated(Partition(TOPIC, 0), [1], [1], 1),
                LevelRaised(2),
            ],
            0,
        )

    def _usual(self, message: Message) -> Message | None:
        match message:
            case Produce():
                return Produced(message.id, [ProducedBatch(b.partition, ErrorCode.NONE, 7, 0) for b in message.batches])
            case Consume() if self.log is not None:
                stored = self.log.locate(0, message.max_bytes, limit=self.log.end)
                parts = [
                    PartlyConsumed(p.partition, ErrorCode.NONE, 1, 0, None, 1, 0, 1, stored=stored)
                    for p in message.partitions
                ]
                return Consumed(message.id, parts)
            case Consume():
                records = Payload(bytes(self.record_bytes))
                parts = [
                    ConsumedPartition(p.partition, ErrorCode.NONE, 1, 0, records, 1, 0, 1) for p in message.partitions
                ]
                return Consumed(message.id, parts)
            case _:
                return None


def fetch_request() -> fetch.FetchRequest:
    partition = fetch.FetchPartition(0, partition_max_bytes=100 * MIB)
    return fetch.FetchRequest(topics=[fetch.FetchTopic(topic_id=uuid_of(TOPIC), partitions=[partition])])


def filled_log(size: int) -> Log:
    """Return a log in memory with about this many bytes, in batches of 100 KB that all differ."""
    log = Log.open(MemoryDisk(Random(1)), "t-0", bytes(16), LogSettings(), None)
    noise = Random(size).randbytes(200_000)
    while log.bytes_in < size:
        log.append(bytearray(batch(noise[log.end : log.end + 100_000])), 0, 0)
    return log


class _Timer:
    def __init__(self, due: float, callback: Callable[[], object]) -> None:
        self.due, self.callback = due, callback

    def cancel(self) -> None:
        self.callback = lambda: None


class ManualClock:
    """A scheduler whose time moves only on request, so that no delay of the machine counts against a time limit."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.call_soon = loop.call_soon
        self._now = 0.0
        self._timers: list[_Timer] = []

    def time(self) -> float:
        return self._now

    def call_later(self, delay: float, callback: Callable[[], object]) -> _Timer:
        self._timers.append(timer := _Timer(self._now + delay, callback))
        return timer

    def advance(self, ms: int) -> None:
        self._now += ms / 1000
        for timer in sorted(self._timers, key=lambda timer: timer.due):
            if timer.due <= self._now:
                self._timers.remove(timer)
                timer.callback()


class Opened:
    """A listener in its own node loop."""

    def __init__(self, listener: SocketListener, running: Running, log: list[str]) -> None:
        self.listener, self.running, self.log = listener, running, log

    def client(self) -> KafkaClient:
        return KafkaClient(self.listener.address)

    def turn(self) -> None:
        """Wait for the end of a turn of the node."""
        over = threading.Event()
        self.running.do(lambda ctx: self.listener.state.scheduler.call_soon(over.set))
        assert over.wait(LIMIT)

    def advance(self, ms: int) -> None:
        """Move the manual clock of the listener, and wait until its due timers have run."""
        clock = self.listener.state.scheduler
        assert isinstance(clock, ManualClock)
        self.running.look(lambda ctx: clock.call_soon(clock.advance, ms))
        self.turn()

    def serves(self) -> bool:
        """Return whether another client gets an answer."""
        with self.client() as other:
            return int(other.produce("t", batch(b"x")).base_offset) == 7

    def counts(self, name: str, least: int = 1) -> bool:
        """Wait until this number of connections is counted. Return whether that happened."""
        return eventually(lambda: getattr(self.listener.state.counters, name) >= least)


@contextmanager
def opened(
    broker: StandIn | None = None,
    ends: Ending = Ending.CLOSED,
    host: str = "127.0.0.1",
    login: LoginSettings | None = None,
    manual_clock: bool = False,
    **limits: int,
) -> Iterator[Opened]:
    broker = broker or StandIn()
    log: list[str] = []
    view = MetadataView(broker, 1, "cluster", LISTENER)
    make = SocketListener if login is None else partial(LoginListener, login)
    listener = make(f"{host}:0", view, Limits(**limits), log.append)
    if manual_clock:
        begin = listener.start
        listener.start = lambda loop, ready: begin(ManualClock(loop), ready)
    with start(broker, listener=listener, ends=ends, log=log.append) as running:
        place = Opened(listener, running, log)
        place.turn()  # it opens the port
        yield place
