"""Three nodes with real actors, a producer and a consumer, in a simulation without random faults.

`Cluster.acked` has the acknowledged records, and `Cluster.read_all` returns what a new consumer reads. Every
acknowledged record must be there, at its offset (`lost`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Self

from barnabas.actors.broker.broker import Broker
from barnabas.actors.clients.admin import AdminActor
from barnabas.actors.clients.commands import (
    AlterCluster,
    Assign,
    Assignment,
    ChunksConsumed,
    Failure,
    SendRecords,
    Start,
)
from barnabas.actors.clients.consumer import ConsumerActor
from barnabas.actors.clients.consumer_callbacks import Chunk
from barnabas.actors.clients.leadership_cache import LeadershipCache
from barnabas.actors.clients.producer import ProducerActor
from barnabas.actors.controller.controller import Controller
from barnabas.actors.kernel import Actor, Address, Event, Message, Millis
from barnabas.actors.messages.consume import EARLIEST
from barnabas.actors.messages.leadership import TOPIC_LEADERSHIP
from barnabas.actors.replication.replica import Replica
from barnabas.simulation.machines import Machines
from barnabas.simulation.swarm import Shape
from barnabas.simulation.world import Host, NullObserver, World
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.records.batch import Record

MS = 1000
NODES = ["b1", "b2", "b3"]


class Cluster(NullObserver):
    """Three combined nodes and clients. It also receives the callbacks of the admin and the producer, and records
    events.
    """

    def __init__(
        self, seed: int = 1, *, durability: str = "fsync", shape: Shape | None = None, min_insync: int = 2
    ) -> None:
        self.world = World(seed, observers=[self])
        self.machines = Machines(self.world, shape or Shape(durability=durability))
        self.durability = durability
        self.min_insync = min_insync
        self.acked: dict[str, int] = {}  # offsets by value
        self.acked_at: dict[str, int] = {}  # times of the acknowledgements in µs by value
        self.append_times: dict[str, int] = {}  # by value
        self.failures: list[Failure] = []
        self.events: list[Event] = []
        self.readers = 0
        self.number = 0
        self.made = False
        for name, role, actor in (
            ("admin", "admin", AdminActor(LeadershipCache(NODES), self)),
            ("p", "producer", ProducerActor(NODES, self)),
        ):
            self.client(name, role, actor)

    def client(self, name: str, role: str, actor: Actor) -> None:
        disk = MemoryDisk(self.world.random(f"disk/{name}"))
        self.world.add(name, lambda boot: {role: actor}, disk, [TOPIC_LEADERSHIP], role)

    def begin(self, configs: dict[str, str] | None = None) -> Self:
        """Start all nodes, and create a topic with one partition on all three. Wait until all replicas are in sync."""
        self.machines.start()
        return self.create_topic(configs)

    def create_topic(self, configs: dict[str, str] | None = None) -> Self:
        """The rest of `begin`, for a test that has started the nodes."""
        for name in ("admin", "p"):
            self.world.start(name)
        configs = {"min.insync.replicas": str(self.min_insync), "durability": self.durability} | (configs or {})
        self.world.tell("admin", "admin", AlterCluster.create_topic("t", "orders", 1, 3, configs))
        self.until(lambda: self.made and self.whole(), 10_000)
        return self

    def until(self, condition: Callable[[], bool], limit_ms: int = 5_000) -> int:
        """Run until the condition holds. Return the milliseconds that it took."""
        began = self.world.now
        held = self.world.run_while(lambda: not condition(), limit_ms * MS)
        assert held, f"not within {limit_ms} ms"
        return (self.world.now - began) // MS

    def run(self, ms: int) -> None:
        self.world.run_until(self.world.now + ms * MS)

    def produce(self, count: int = 1, timestamp: int = -1) -> list[str]:
        """Send records without waiting."""
        values = [f"v{self.number + number}" for number in range(count)]
        self.number += count
        records = [Record(None, value.encode(), (), timestamp) for value in values]
        self.world.tell("p", "producer", SendRecords("orders", records, values, 0))
        return values

    def produced(self, count: int = 1, limit_ms: int = 5_000, timestamp: int = -1) -> int:
        """Send records one by one until all are acknowledged. Return the milliseconds that it took."""
        began = self.world.now
        for _ in range(count):
            [value] = self.produce(1, timestamp)
            self.until(lambda value=value: value in self.acked, limit_ms)  # type: ignore[misc]
        return (self.world.now - began) // MS

    # --- What is so ---

    def broker(self, name: str) -> Broker | None:
        node = self.world.hosts[name].node
        broker = None if node is None else node.actors["broker"]
        assert broker is None or isinstance(broker, Broker)
        return broker

    def replica(self, name: str) -> Replica | None:
        broker = self.broker(name)
        found = [] if broker is None else list(broker.replicas.values())
        return found[0] if found else None

    def leader(self) -> str:
        """Return the leader in the newest epoch that a running broker knows."""
        living = [replica for replica in map(self.replica, self.machines.brokers) if replica is not None]
        newest = max(living, key=lambda replica: replica.leader_epoch)
        return f"b{newest.leader}" if newest.leader > 0 else "nobody"

    def active(self) -> str:
        """Return the node with the active controller."""
        for name in NODES:
            node = self.world.hosts[name].node
            controller = None if node is None else node.actors["controller"]
            if isinstance(controller, Controller) and controller.active:
                return name
        return "nowhere"

    def lead_from(self, name: str) -> None:
        """Make `name` the leader: the third node leaves the ISR, and then the current leader dies."""
        leader = self.leader()
        if leader == name:
            return
        [third] = [other for other in NODES if other not in (leader, name)]
        self.world.crash(third)
        self.until(lambda: int(third[1:]) not in self.isr(leader), 10_000)
        self.world.start(third)
        self.world.crash(leader)
        self.until(lambda: self.leader() == name, 10_000)
        self.world.start(leader)
        self.until(self.whole, 20_000)

    def isr(self, leader: str) -> tuple[int, ...]:
        """Return the ISR as its leader knows it."""
        replica = self.replica(leader)
        return () if replica is None or replica.leading is None else replica.leading.isr

    def followers(self) -> list[str]:
        return [name for name in NODES if name != self.leader()]

    def whole(self) -> bool:
        """Return whether all nodes run and all replicas are in sync."""
        for name in NODES:
            replica = self.replica(name)
            if replica is not None and replica.leading is not None and sorted(replica.leading.isr) == [1, 2, 3]:
                return all(self.replica(other) is not None for other in NODES)
        return False

    def disk(self, name: str) -> MemoryDisk:
        disk = self.world.hosts[name].disk
        assert isinstance(disk, MemoryDisk)
        return disk

    def logs(self) -> set[bytes]:
        """Return the distinct contents of the three logs."""
        path = f"orders-0/{0:020d}.log"
        return {self.disk(name).read(path, 0, self.disk(name).size(path) or 0) for name in NODES}

    def read_all(self, limit_ms: int = 10_000) -> dict[str, int]:
        """Return the offsets by value that a new consumer reads from the beginning to the high watermark."""
        self.readers += 1
        reader = Reader(self, f"r{self.readers}")
        self.until(lambda: reader.done, limit_ms)
        return reader.read

    # --- Outlets ---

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
            self.acked[str(token)] = base_offset + place
            self.append_times[str(token)] = append_time
            self.acked_at[str(token)] = self.world.now

    def failed(self, tokens: object, failure: Failure) -> None:
        self.failures.append(failure)

    def flushed(self, token: object) -> None:
        """The tests do not use this."""

    def closed(self) -> None:
        """The tests do not use this."""

    def answered(self, token: object, answer: Message) -> None:
        self.made = True

    # --- Observer ---

    def told(self, kind: type[Event]) -> list[Event]:
        return [event for event in self.events if isinstance(event, kind)]

    def happened(self, world: World, host: Host, actor: Address, event: Event) -> None:
        self.events.append(event)


class Reader:
    """A consumer on its own host."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.name = cluster, name
        self.read: dict[str, int] = {}
        self.done = False
        cluster.client(name, "consumer", ConsumerActor(NODES, self))
        cluster.world.start(name)
        cluster.world.tell(name, "consumer", Assign([Assignment("orders", 0, Start(EARLIEST))]))

    def fetched(self, chunk: Chunk) -> None:
        for record in chunk.records():
            self.read[(record.value or b"").decode()] = record.offset
        self.done = chunk.next >= chunk.hw
        self.cluster.world.at(0, lambda: self.cluster.world.tell(self.name, "consumer", ChunksConsumed(chunk.size)))

    def progressed(self, topic: str, partition: int, generation: int, position: int, hw: int) -> None:
        self.done = position >= hw >= 0

    def failed(self, topic: str, partition: int, generation: int, failure: Failure) -> None:
        raise AssertionError(failure.sentence)

    def offsets(self, token: object, found: dict[tuple[str, int], tuple[int, int]]) -> None:
        """The tests do not use this."""

    def lookup_failed(self, token: object, failure: Failure) -> None:
        """The tests do not use this."""

    def closed(self) -> None:
        """The tests do not use this."""


def lost(cluster: Cluster) -> list[str]:
    """Return the acknowledged records that are missing, or that are at another offset."""
    read = cluster.read_all()
    return [value for value, offset in cluster.acked.items() if read.get(value) != offset]
