"""Gives the brokers Kafka listeners, and lets models of Kafka's clients replace native clients of the other workloads.

It adds one client: a script that writes a few records with acks=0, one a request, and closes its connections at once.
Its commands also let clients stop reading for a while.
"""

from __future__ import annotations

from random import Random
from typing import ClassVar

from ...actors.clients.commands import Close
from ...transport.kafka.limits import Limits
from ..kafka_clients.client import KafkaClient
from ..swarm import Settings, Shape
from ..workload import Command, Run, Workload
from ..world import Micros
from ..world.streams import StreamRates
from .log import SCRIPT, Send


class RunScript(Command, frozen=True):
    """Let the script write `count` records to a partition and close. Their numbers begin with `number`."""

    of: ClassVar[str] = "kafka"
    topic: str
    index: int
    number: int
    count: int

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, KafkaWorkload)
        workload.run_script(self)


class StopReading(Command, frozen=True):
    """A Kafka client reads no responses for a while."""

    of: ClassVar[str] = "kafka"
    process: str
    for_us: Micros

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, KafkaWorkload)
        client = workload.models().get(self.process)
        if client is not None:
            client.stall(self.for_us)


class KafkaWorkload(Workload):
    """`kafka_clients.selection` reads the settings `share`, `protocol` and `timeout_ms`."""

    name = "kafka"

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings | None:
        if random.random() < 0.45:  # seeds beyond the fault budget have none either
            return None
        return {
            "share": random.choice((0.5, 0.8, 1.0)),
            "protocol": random.choice(("classic", "consumer", "both", "both")),
            "timeout_ms": random.choice((1_500, 5_000)),
            "split": random.choice((0.0, 0.1, 0.4)),
            "stall": random.choice((0.0, 0.0, 0.005)),
            "window": random.choice((200, 1 << 20)),
            "every_us": random.choice((500_000, 2_000_000)),
        }

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        run.machines.serve_kafka(Limits())
        split, stall, window = float(settings["split"]), float(settings["stall"]), int(settings["window"])
        self.world.streams.rates = StreamRates(split, stall, window=window)
        self._number = 0

    def begin(self) -> None:
        every = int(self.settings["every_us"])
        self.every(lambda: self.chance.randint(every // 2, every * 3 // 2), self._draw)

    def heal(self) -> None:
        super().heal()
        self.world.streams.rates = StreamRates()

    def models(self) -> dict[str, KafkaClient]:
        """Return the running Kafka clients by their hosts."""
        return {
            name: actor
            for name, host in self.world.hosts.items()
            for actor in (() if host.node is None else host.node.actors.values())
            if isinstance(actor, KafkaClient)
        }

    def run_script(self, command: RunScript) -> None:
        self._number = max(self._number, command.number + command.count)
        for number in range(command.number, command.number + command.count):
            Send(SCRIPT, command.topic, command.index, number, 1).perform(self.run.workloads[Send.of])
        self.world.tell(SCRIPT, "producer", Close())

    def _draw(self) -> None:
        if places := self.run.workload.places():
            self.ask(RunScript(*self.chance.choice(places), self._number, self.chance.randint(1, 8)))
        if not self.run.nemesis.healed and self.chance.random() < 0.3:
            self.ask(StopReading(self.chance.choice(sorted(self.models())), self.chance.randrange(2_000_000)))
