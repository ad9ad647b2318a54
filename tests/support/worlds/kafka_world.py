"""Simulated brokers with the real Kafka listener, and connections that send them bytes. No socket and no waiting.

    cluster = KafkaCluster().begin()
    client = cluster.connect(cluster.leader())
    response = client.ask(produce_request("orders", batch(b"x", timestamp=1)))

An exception in a handler fails the test. `cluster.listener(name).core.step` does one piece of the listener's work.
"""

from __future__ import annotations

from typing import Any

from barnabas.actors.kernel import Actor
from barnabas.actors.levels import HIGHEST_LEVEL
from barnabas.bench.kafka_connection import Closed
from barnabas.simulation.swarm import Shape
from barnabas.simulation.world.listeners import SimulatedListener
from barnabas.storage.disk.interface import Buffer
from barnabas.transport.kafka.limits import Limits
from support.kafka_client import KafkaClient
from support.worlds.cluster_world import Cluster

HOST = "kafka-client"


class KafkaCluster(Cluster):
    """A `Cluster` whose brokers serve Kafka clients. `limits` are fields of `Limits`."""

    def __init__(self, seed: int = 1, *, shape: Shape | None = None, level: int = HIGHEST_LEVEL, **limits: Any) -> None:
        super().__init__(seed, shape=shape)
        self.machines.first_level = level
        self.machines.serve_kafka(Limits(**limits))
        self.client(HOST, "nothing", _Idle())
        self.world.start(HOST)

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
