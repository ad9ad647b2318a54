"""Workloads: the clients and applications of a simulated cluster.

A workload creates real client actors, and plays the application that uses them. Several workloads may run at once. The
seed chooses the workloads and their settings, with separate random numbers for each workload. The first one in
`registry.WORKLOADS` always runs.

A run calls these methods in this order. Subclasses override them as needed:

    begin       start the clients, and begin to make random requests
    heal        all faults are repaired; continue with random requests
    finish      make no more requests
    settled     return whether all requests have an outcome; if this takes too long, `give_up` is called
    converged   return None if the workload has recovered, or else a sentence that describes the problem
    conclude    begin the final check: all acknowledged data must be there
    concluded   return whether the final check has ended

Each random request of an application is a `Command`, which contains all its random choices. `ask` executes the command,
and records it as a step of the run's schedule. When a schedule is replayed, the workload makes no random requests until
all faults are repaired; the run executes the commands of the schedule instead. So make random choices only in the
function that you pass to `every`, and call `ask` there. Reactions to responses, such as a retry, need no random
choices. They happen again by themselves.

    class Send(Command, frozen=True):
        of: ClassVar[str] = "log"
        process: str
        number: int

        def perform(self, workload: Workload) -> None: ...

A workload adds its operations to `history` (`history.Op`), which is checked after the run. If it notices an error
itself, it adds a sentence to `complaints`. To add a workload, write a module in `workloads/`, and add a line to
`registry.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from random import Random
from typing import ClassVar, Protocol

import msgspec

from ..actors.kernel import Actor
from ..storage.disk.memory import MemoryDisk
from .fault import Fault, snake_case
from .history import Op
from .invariants.run_view import RunView
from .kafka_clients.selection import Selection
from .nemesis import Nemesis
from .swarm import Settings, Shape
from .world import Boot, Micros, World


class Command(msgspec.Struct, frozen=True, tag_field="do", tag=snake_case):
    """A request that an application makes with its client."""

    of: ClassVar[str]  # the name of the workload that carries it out
    """The name of the workload that executes the command."""

    def perform(self, workload: Workload) -> None:
        """Make the request now."""
        raise NotImplementedError


class FirstWorkload(Protocol):
    """The workload of every run. The others read its topics, and write to them."""

    topics: list[str]
    acknowledged: int

    def places(self) -> list[tuple[str, int]]: ...
    def partitions_of(self, topic: str) -> int: ...
    def grown(self, topic: str, partitions: int) -> None: ...
    def let_lead(self, partitions: list[tuple[str, int]]) -> None: ...
    def conclude(self) -> None: ...


class Run(RunView, Protocol):
    """The parts of a run that its workloads may use."""

    history: list[Op]
    kafka: Selection
    nemesis: Nemesis
    replays: bool  # a schedule makes the choices
    has_faults: bool
    intense: bool

    @property
    def workload(self) -> FirstWorkload: ...

    @property
    def workloads(self) -> Mapping[str, Workload]: ...

    def perform(self, command: Command) -> None: ...
    def actions(self) -> list[Fault | Command]: ...


class Workload:
    """The base class of all workloads; the module's docstring explains it. `settings` is the result of `draw` for this
    seed.
    """

    name: ClassVar[str]
    on_request: ClassVar[bool] = False  # the workload runs only if the options name it
    least_level: ClassVar[int] = 1  # the new cluster gets at least this level

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings | None:
        """Return random settings, or None if the workload does not run with this seed. This is not called for the first
        workload.
        """
        return None

    @classmethod
    def lighten(cls, shape: Shape) -> Shape:
        """Return a random shape as it shall be in a run with this workload. An expensive workload lowers the load."""
        return shape

    def __init__(self, run: Run, settings: Settings) -> None:
        self.run = run
        self.settings = settings
        self.world: World = run.world
        self.history: list[Op] = run.history
        run.machines.first_level = max(run.machines.first_level, self.least_level)
        self.complaints: list[str] = []
        self.failures: dict[str, int] = {}  # the number of failed requests, by reason
        self.clients: list[str] = []  # the hosts of the clients; the nemesis may disconnect them
        self.mortal: list[str] = []  # the clients whose process the nemesis may kill
        self.finished = False
        self.chance = run.world.random(f"workload/{self.name}")
        # Whether commands are drawn at random, rather than replayed from a schedule.
        self._drawing = not run.replays

    # --- Phases ---

    def begin(self) -> None:
        """Start all clients of this workload."""
        for name in self.clients:
            self.world.start(name)

    def heal(self) -> None:
        """Make random requests again. The new random numbers do not depend on earlier choices."""
        self._drawing = True
        self.chance = self.world.random(f"workload/{self.name}/healed")

    def died(self, host: str) -> None:
        """Called when the process of a client in `mortal` was killed. Its pending requests will never have
        an outcome.
        """

    def finish(self) -> None:
        self.finished = True

    @property
    def growing(self) -> bool:
        """Whether partitions may be added at any moment, because of a pending request."""
        return False

    @property
    def ready(self) -> bool:
        """Whether all topics of this workload exist. Before that, no disk is damaged: a topic that is created while
        other brokers are down may exist on only one broker at first.
        """
        return True

    def movable(self) -> list[tuple[str, int]]:
        """Return partitions that the workload `changes` may move, besides those of the first workload."""
        return []

    def settled(self) -> bool:
        return True

    def give_up(self) -> None:
        """Treat the outcome of all pending requests as unknown."""

    def converged(self) -> str | None:
        return None

    def conclude(self) -> None:
        """Begin the final check."""

    def concluded(self) -> bool:
        return True

    # --- For subclasses ---

    def ask(self, command: Command) -> None:
        """Execute a command now, and record it in the schedule."""
        self.run.perform(command)

    def every(self, span: Callable[[], Micros], draw: Callable[[], None]) -> None:
        """Call `draw` repeatedly, each time after a delay from `span`, until the workload is finished."""

        def tick() -> None:
            if self.finished:
                return
            if self._drawing:
                draw()
            self.world.at(span(), tick, first=True)

        self.world.at(span(), tick, first=True)

    def host(self, name: str, role: str, actor: Actor, topics: list[str]) -> None:
        """Add a host with one client, which gets the broadcasts of these topics. `begin` starts the hosts
        in `clients`.
        """
        self.mortal_host(name, role, lambda: actor, topics)

    def mortal_host(self, name: str, role: str, make: Callable[[], Actor], topics: list[str]) -> None:
        """Add a host with a client that may be killed. `make` creates the client's actor at each start. Also add the
        name to `mortal`.
        """

        def factory(boot: Boot) -> dict[str, Actor]:
            return {role: make()}

        self.world.add(name, factory, MemoryDisk(self.world.random(f"disk/{name}")), topics, role)
