"""Simulated brokers with the real Kafka listener, and connections that send them bytes. No socket and no waiting.

    cluster = KafkaCluster().begin()
    client = cluster.connect(cluster.leader())
    response = client.ask(produce_request("orders", batch(b"x")))

An exception in a handler fails the test. `cluster.listener(name).core.step` does one piece of the listener's work.
"""

from __future__ import annotations

from functools import partial
from typing import Any, Self

from barnabas.actors.kernel import Actor
from barnabas.actors.levels import HIGHEST_LEVEL
from barnabas.bench.kafka_connection import Closed
from barnabas.simulation.swarm import Shape
from barnabas.simulation.world.host import EPOCH_WALL_MS
from barnabas.simulation.world.listeners import SimulatedListener
from barnabas.storage.disk.interface import Buffer
from barnabas.transport.kafka.limits import Limits
from barnabas.transport.kafka.messages.create_topics import CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from support import kafka_client
from support.kafka_client import KafkaClient
from support.worlds.cluster_world import Cluster

HOST = "kafka-client"
ONE_NODE = Shape(controllers=1, brokers=1, replication=1, min_insync=1)

batch = partial(kafka_client.batch, timestamp=EPOCH_WALL_MS)
"""Makes a batch for a simulated broker, whose clock is not that of this machine."""


class KafkaCluster(Cluster):
    """A `Cluster` whose brokers serve Kafka clients. `limits` are fields of `Limits`."""

    def __init__(self, seed: int = 1, *, shape: Shape | None = None, level: int = HIGHEST_LEVEL, **limits: Any) -> None:
        super().__init__(seed, shape=shape)
        self.machines.first_level = level
        self.machines.serve_kafka(Limits(**limits))
        self.client(HOST, "nothing", _Idle())
        self.world.start(HOST)

    def started(self) -> Self:
        """Start all nodes, and wait until each broker lets clients in. Unlike `begin`, this creates no topic."""
        self.machines.start()
        self.until(lambda: all(self.listener(broker).serving for broker in self.machines.brokers))
        return self

    def add_topic(self, name: str, partitions: int = 1, configs: dict[str, str] | None = None) -> None:
        """Create a topic, and wait until all brokers have taken their roles."""
        listed = [CreatableTopicConfig(*config) for config in (configs or {}).items()]
        request = CreateTopicsRequest([CreatableTopic(name, partitions, -1, configs=listed)], timeout_ms=5_000)
        with self.connect("b1") as client:
            [made] = client.ask(request).topics
        assert not made.error_code, made
        self.run(100)

    def listener(self, broker: str) -> SimulatedListener:
        listener = self.world.hosts[broker].listener
        assert isinstance(listener, SimulatedListener), f"{broker} runs"
        return listener

    def connect(self, broker: str) -> SimulatedKafkaClient:
        return SimulatedKafkaClient(self, broker)


class _Idle(Actor):
    def on_message(self, sender: object, message: object, ctx: object) -> None:
        pass


class SimulatedKafkaClient(KafkaClient):
    """A `KafkaClient` on a simulated stream. The world runs while the client waits for a response."""

    def __init__(self, cluster: KafkaCluster, broker: str) -> None:
        self.cluster = cluster
        self.correlation = 0
        self.received = bytearray()
        self.lost = False
        self.stream = cluster.world.streams.connect(HOST, broker, self)

    def __exit__(self, *_: object) -> None:
        self.stream.close()

    def send(self, data: Buffer) -> None:
        self.stream.write(data)

    def is_closed(self) -> bool:
        self.cluster.until(lambda: self.lost or bool(self.received))
        return not self.received

    def _exactly(self, size: int) -> bytes:
        self.cluster.until(lambda: self.lost or len(self.received) >= size, 120_000)
        if len(self.received) < size:
            raise Closed(f"after {len(self.received)} of {size} bytes")
        data = bytes(self.received[:size])
        del self.received[:size]
        return data

    # --- Callbacks of the stream

    def data_received(self, data: bytes) -> None:
        self.received += data

    def connection_lost(self) -> None:
        self.lost = True

    def pause_writing(self) -> None:
        pass

    def resume_writing(self) -> None:
        pass
