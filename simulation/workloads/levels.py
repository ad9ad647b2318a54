"""A workload that upgrades the cluster while faults happen.

Some servers begin with a release that knows only level 1. An operator gives them the present release one by one, and
asks for the newest level at random times, also too early.
"""

from __future__ import annotations

from random import Random
from typing import ClassVar

from ...actors.clients.admin import AdminActor
from ...actors.clients.commands import AlterCluster, Failure
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.kernel import Message
from ...actors.levels import HIGHEST_LEVEL
from ...actors.messages.admin import RaiseLevel
from ...actors.messages.leadership import TOPIC_LEADERSHIP
from ..swarm import Settings, Shape
from ..workload import Command, Run, Workload

HOST = "upgrader"
TIMEOUT_MS = 5_000


class Install(Command, frozen=True):
    """Give a server a release with this highest level, and restart its process if it runs."""

    of: ClassVar[str] = "levels"
    server: str
    highest_level: int

    def perform(self, workload: Workload) -> None:
        world = workload.world
        world.hosts[self.server].highest_level = self.highest_level
        if world.hosts[self.server].node is not None:
            world.crash(self.server)
            world.start(self.server)


class Upgrade(Command, frozen=True):
    """Ask for the newest cluster level."""

    of: ClassVar[str] = "levels"

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, LevelsWorkload)
        workload.pending += 1
        command = AlterCluster(None, "the level", lambda n, me: RaiseLevel(n, me, HIGHEST_LEVEL), TIMEOUT_MS)
        workload.world.tell(HOST, "admin", command)


class LevelsWorkload(Workload):
    """The operator who upgrades the cluster."""

    name = "levels"
    on_request = True  # or if the seed has drawn an earlier level

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings | None:
        return {"every_us": random.randint(300_000, 2_000_000), "old_share": random.choice((0.3, 0.6, 1.0))}

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        self.pending = 0  # requests without an outcome
        self.raised = False
        run.machines.first_level = 1
        for name in run.machines.names:
            if self.chance.random() < float(settings["old_share"]):
                self.world.hosts[name].highest_level = 1
        # A broker that the operator forgets: it keeps the earlier release, so the level must never rise.
        self._forgotten = run.machines.brokers[-1:] if settings.get("forgets") else []
        for name in self._forgotten:
            self.world.hosts[name].highest_level = 1
        self.host(HOST, "admin", AdminActor(LeadershipCache(run.machines.brokers), self), [TOPIC_LEADERSHIP])
        self.clients = [HOST]

    def begin(self) -> None:
        super().begin()
        every_us = int(self.settings["every_us"])
        self.every(lambda: self.chance.randint(every_us // 2, every_us * 3 // 2), self._draw_step)

    def _draw_step(self) -> None:
        old = [name for name in self.run.machines.names if self.world.hosts[name].highest_level < HIGHEST_LEVEL]
        old = [name for name in old if name not in self._forgotten]
        if old and self.chance.random() < 0.5:
            self.ask(Install(self.chance.choice(old), HIGHEST_LEVEL))
        elif not self.raised:
            self.ask(Upgrade())

    def heal(self) -> None:
        """Make no more requests: the checks of the recovery do not expect restarts."""
        super().heal()
        self.finished = True

    def settled(self) -> bool:
        return not self.pending

    def give_up(self) -> None:
        self.pending = 0

    # --- Callbacks of the admin client ---

    def answered(self, token: object, answer: Message) -> None:
        self.pending -= 1
        self.raised = True

    def failed(self, token: object, failure: Failure) -> None:
        self.pending -= 1
        self.failures[failure.error.name] = self.failures.get(failure.error.name, 0) + 1

    def closed(self) -> None:
        """Never called: this workload does not need this response."""
