"""A small simulated cluster without faults, for tests that forge a violation."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from barnabas.actors.kernel import Incarnation, Message
from barnabas.actors.messages.envelope import Envelope, Partition
from barnabas.simulation.run import Options, Simulation
from barnabas.simulation.state_views import raft_of, replicas_of
from barnabas.simulation.swarm import Shape
from barnabas.simulation.world import Host
from barnabas.storage.records.batch import Record, encode_batch, patch

SHAPE = Shape(partitions=1, producers=1, unsafe_producers=0, consumers=1, produce_every_ms=30)


class Calm:
    """A running cluster without faults, and short names for its parts."""

    def __init__(self, seed: int = 1, workloads: Collection[str] = (), shape: Shape = SHAPE, **figures: Any) -> None:
        self.sim = Simulation(seed, Options(shape=shape, faults=False, workloads=workloads, figures=figures))
        self.sim.network.calm = True
        self.world = self.sim.world
        self.sim.start()
        assert self.world.run_while(lambda: self.sim.judge.acknowledged < 20, 20_000_000)
        self.partition: Partition = next(iter(self.sim.metadata.partitions))
        self.state: Any = self.sim.metadata.partitions[self.partition]
        self.leader = self.host(self.state.leader)
        self.follower = self.host(next((m for m in self.state.isr if m != self.state.leader), self.state.leader))
        self.active = next(h for h in self.world.hosts.values() if (raft := raft_of(h)) is not None and raft.leading)
        self.standby = next(h for h in self.world.hosts.values() if (r := raft_of(h)) is not None and not r.leading)

    def host(self, number: int) -> Host:
        return self.world.hosts[f"b{number}"]

    def replica(self, host: Host) -> Any:
        return replicas_of(host)[self.partition]

    def copy(self, host: Host) -> Any:
        return self.sim.copies.copies[host.name, self.partition]

    def look(self, host: Host) -> None:
        self.sim.oracle.look(self.world, host)

    def run(self) -> None:
        self.world.run_until(self.world.now + 2_000_000)

    def say(self, source: Host, to: str, body: Message, actor: str = "broker") -> None:
        self.sim.oracle.sent(self.world, source.name, to, self.envelope(source, body, actor))

    def envelope(self, source: Host, body: Message, actor: str = "broker") -> Envelope:
        return Envelope(1, f"{source.name}/{actor}", Incarnation(1), "producer", Incarnation(1), body)

    def committed_elsewhere(self) -> None:
        """Let the checker believe that far more is committed than any replica has."""
        self.sim.copies.history(self.partition).ends[10**6] = 77

    def batch(self, value: bytes, base: int, epoch: int) -> bytearray:
        data = bytearray(encode_batch([Record(None, value, (), 0)]))
        patch(data, base, epoch)
        return data
