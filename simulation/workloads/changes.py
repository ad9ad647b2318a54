"""A workload that changes the cluster while faults happen: it moves and adds partitions, changes configs, elects
leaders, and decommissions brokers.

The requests come from a real admin client on its own host, the operator. This module chooses the requests at random.
Most of them are possible, but some must be refused. Each partition gets at least two replicas, so that the later faults
are still allowed.

When all faults are repaired, the operator sends no more requests. All changes that have started must then finish by
themselves.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from random import Random
from typing import ClassVar, NamedTuple, cast

from ...actors.clients.admin import AdminActor
from ...actors.clients.commands import AlterCluster, Failure, Why
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.controller.placement import Candidate
from ...actors.controller.replica_balancer import extended, rebalanced
from ...actors.errors import ErrorCode
from ...actors.kernel import Incarnation, Message
from ...actors.messages.admin import (
    AdminRequest,
    AlterConfigs,
    ConfigChange,
    ConfigOperation,
    CreatePartitions,
    DrainBroker,
    ElectLeaders,
    PartitionsDone,
    PartitionTarget,
    Reassign,
)
from ...actors.messages.envelope import Partition
from ...actors.messages.leadership import TOPIC_LEADERSHIP
from ...actors.metadata.broker_configs import LEADER_BALANCE_EVERY, LEADER_IMBALANCE
from ...actors.metadata.image import MetadataImage
from ..state_views import images_of
from ..swarm import Settings, Shape
from ..workload import Command, Run, Workload
from ..world import Micros

Place = tuple[str, int]

HOST = "operator"
MOST_PARTITIONS = 6
TIMEOUT_MS = 15_000


class MovePartitions(Command, frozen=True):
    """Move partitions to these replicas. An empty list cancels the move."""

    of: ClassVar[str] = "changes"
    targets: list[tuple[str, int, list[int]]]

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, ChangesWorkload)
        targets = [PartitionTarget(topic, index, replicas or None) for topic, index, replicas in self.targets]
        workload.change("move", lambda n, me: Reassign(n, me, targets), targets=targets)


class Elect(Command, frozen=True):
    """Elect the preferred leaders of these partitions. None: of all partitions where this is possible."""

    of: ClassVar[str] = "changes"
    partitions: list[tuple[str, int]] | None

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, ChangesWorkload)
        workload.change("elect", lambda n, me: ElectLeaders(n, me, self.partitions))


class Alter(Command, frozen=True):
    """Change one config of a topic."""

    of: ClassVar[str] = "changes"
    topic: str
    config: str
    operation: ConfigOperation
    value: str

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, ChangesWorkload)
        change = ConfigChange(self.config, self.operation, self.value)
        workload.change("alter", lambda n, me: AlterConfigs(n, me, "topic", self.topic, [change]))


class AlterBrokers(Command, frozen=True):
    """Change one config of all brokers."""

    of: ClassVar[str] = "changes"
    config: str
    value: str

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, ChangesWorkload)
        change = ConfigChange(self.config, "set", self.value)
        workload.change("alter brokers", lambda n, me: AlterConfigs(n, me, "broker", "", [change]))


class Drain(Command, frozen=True):
    """Decommission a broker, or cancel this."""

    of: ClassVar[str] = "changes"
    broker: int
    cancel: bool

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, ChangesWorkload)
        workload.change("drain", lambda n, me: DrainBroker(n, me, self.broker, self.cancel))


class Grow(Command, frozen=True):
    """Increase the number of a topic's partitions."""

    of: ClassVar[str] = "changes"
    topic: str
    total: int

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, ChangesWorkload)
        if not workload.run.nemesis.budget.may_grow():
            return
        workload.change("grow", lambda n, me: CreatePartitions(n, me, self.topic, self.total), self.topic, self.total)


class ReassignmentRequest(NamedTuple):
    """Identifies a request, and contains its arguments."""

    kind: str
    number: int
    topic: str
    partitions: int
    targets: tuple[PartitionTarget, ...]


class ChangesWorkload(Workload):
    """Changes the cluster at random. The module's docstring explains the rules."""

    name = "changes"

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings | None:
        if random.random() < 0.5:
            return None
        return {"every_us": random.randint(300_000, 3_000_000), "drains": random.random() < 0.4}

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        self.brokers = [int(name[1:]) for name in run.machines.brokers]
        self.outcomes: Counter[str] = Counter()  # the outcomes of requests
        self.parts: Counter[str] = Counter()  # the outcomes for single partitions
        self._number = 0
        self._asked: dict[int, ReassignmentRequest] = {}  # requests without an outcome
        # requests that were pending at the same time as another request for the same partition
        self._crossed: set[int] = set()
        # partitions with a request of unknown outcome, which may still be executed at any time
        self._unsure: set[Place] = set()
        # the last requested replicas of each partition; None: unknown
        self._intended: dict[Place, list[int] | None] = {}
        self.host(HOST, "admin", AdminActor(LeadershipCache(run.machines.brokers), self), [TOPIC_LEADERSHIP])
        self.clients = [HOST]

    # --- Phases ---

    def begin(self) -> None:
        super().begin()
        self.every(self._pause, self._draw_change)

    def heal(self) -> None:
        """Send no more requests: all changes that have started must finish by themselves."""
        super().heal()
        self.finished = True

    @property
    def growing(self) -> bool:
        return any(asked.kind == "grow" for asked in self._asked.values())

    def settled(self) -> bool:
        return not self._asked

    def give_up(self) -> None:
        self._asked = {}

    def converged(self) -> str | None:
        states = self.run.metadata.partitions.values()
        moving = [state for state in states if state.target]
        if moving:
            return f"{len(moving)} partitions move, {moving[0]}"
        brokers = self.run.metadata.brokers.items()
        going = {number for number, broker in brokers if broker.draining}
        most = len(self.brokers) - len(going)
        kept = [state for state in states if not going.isdisjoint(state.replicas) and len(state.replicas) <= most]
        return f"{sorted(going)} are to go, and keep {kept[0]}" if kept else None

    def conclude(self) -> None:
        """L7: Check that each partition has the last requested replicas, if these are known."""
        if self.settings["drains"]:
            return
        image = self._newest_image()
        for (topic, index), replicas in sorted(self._intended.items()):
            state = image.partitions[Partition(image.topic_ids[topic], index)]
            if replicas is not None and state.replicas != tuple(replicas):
                self.complaints.append(f"L7: {topic}-{index} was sent to {replicas}, and is {state}")

    # --- Requests ---

    def change(
        self,
        kind: str,
        request: Callable[[int, Incarnation], AdminRequest],
        topic: str = "",
        partitions: int = 0,
        targets: Sequence[PartitionTarget] = (),
    ) -> None:
        """Send a request to the controller."""
        self._number += 1
        asked = ReassignmentRequest(kind, self._number, topic, partitions, tuple(targets))
        for other in self._asked.values():
            if not {(t.topic, t.index) for t in asked.targets}.isdisjoint((t.topic, t.index) for t in other.targets):
                self._crossed |= {asked.number, other.number}
        self._asked[asked.number] = asked
        self.world.tell(HOST, "admin", AlterCluster(asked, topic or kind, request, TIMEOUT_MS, partitions))

    def _pause(self) -> Micros:
        every = self.settings["every_us"]
        assert isinstance(every, int)
        return int(self.chance.expovariate(1 / every)) + 50_000

    def _draw_change(self) -> None:
        if self.run.workload.topics:
            moves = (self._move, self._move, self._move, self._plan, self._cancel)
            drains = (self._drain,) if self.settings["drains"] else ()
            self.ask(self.chance.choice((*moves, *drains, self._elect, self._balance, self._alter, self._grow))())

    def _place(self) -> tuple[str, int]:
        others = [place for workload in self.run.workloads.values() for place in workload.movable()]
        return self.chance.choice([*self.run.workload.places(), *others])

    def _move(self) -> Command:
        """Move one or more partitions to random brokers. Sometimes one of the brokers does not exist, so the request
        must be refused.
        """
        places = sorted({self._place() for _ in range(self.chance.choice((1, 1, 2, 4)))})
        targets = []
        for topic, index in places:
            count = self.chance.randint(min(2, len(self.brokers)), len(self.brokers))
            replicas = self.chance.sample(self.brokers, count)
            if self.chance.random() < 0.05:
                replicas[0] = 99
            targets.append((topic, index, replicas))
        return MovePartitions(targets)

    def _plan(self) -> Command:
        """Execute the plan of `barnabas reassign` for some brokers. Sometimes it gives all partitions more replicas."""
        image = self._newest_image()
        chosen = self.chance.sample(self.brokers, self.chance.randint(min(2, len(self.brokers)), len(self.brokers)))
        candidates = [Candidate(state.id, state.rack) for state in image.brokers.values() if state.id in chosen]
        states = {(image.topics[topic].name, index): state for (topic, index), state in image.partitions.items()}
        ours = [place for place in self.run.workload.places() if place in states]
        placed = {place: states[place].target or states[place].replicas for place in ours}
        if len(candidates) < max(map(len, placed.values()), default=len(self.brokers) + 1):
            return self._move()
        short = [place for place, replicas in placed.items() if len(replicas) < len(candidates)]
        more = self.chance.random() < 0.3
        plan = extended(placed, short, len(candidates), candidates) if more else rebalanced(placed, candidates)
        targets = [(topic, index, list(replicas)) for (topic, index), replicas in sorted(plan.items())]
        return MovePartitions(targets) if targets else self._move()

    def _newest_image(self) -> MetadataImage:
        """A controller that is down, or has lost its disk permanently, has no metadata."""
        hosts = self.world.hosts.values()
        images = [image for host in hosts for actor, image in images_of(host) if actor == "controller"]
        return cast("MetadataImage", max(images, key=lambda image: image.end, default=None) or MetadataImage())

    def _cancel(self) -> Command:
        topic, index = self._place()
        return MovePartitions([(topic, index, [])])

    def _elect(self) -> Command:
        return Elect(None if self.chance.random() < 0.5 else [self._place()])

    def _drain(self) -> Command:
        """Decommission a broker, or cancel this. The controller refuses if the remaining brokers are too few for the
        replicas of a partition.
        """
        return Drain(self.chance.choice(self.brokers), self.chance.random() < 0.5)

    def _balance(self) -> Command:
        """Change how often the controller moves leadership back to the preferred leaders, or how much imbalance it
        allows.
        """
        if self.chance.random() < 0.3:
            return AlterBrokers(LEADER_IMBALANCE, str(self.chance.choice((0, 10, 50))))
        return AlterBrokers(LEADER_BALANCE_EVERY, str(self.chance.choice((1, 1, 3, 300))))

    def _alter(self) -> Command:
        """Change a config that the other workloads do not depend on. `min.insync.replicas` is never lower than the
        value of the seed.
        """
        topic = self.chance.choice(sorted(self.run.workload.topics))
        shape = self.run.swarm.shape
        match self.chance.randrange(4):
            case 0:
                value = self.chance.randint(shape.min_insync, shape.replication)
                return Alter(topic, "min.insync.replicas", "set", str(value))
            case 1:
                return Alter(topic, "segment.bytes", "set", str(self.chance.choice((4096, 16384, 65536))))
            case 2:
                return Alter(topic, "max.message.bytes", "set", str(self.chance.choice((65536, 1 << 20))))
            case _:
                return Alter(topic, "min.insync.replicas", "append", "2")

    def _grow(self) -> Command:
        topic = self.chance.choice(sorted(self.run.workload.topics))
        return Grow(topic, min(MOST_PARTITIONS, self.run.workload.partitions_of(topic) + 1))

    # --- Callbacks of the admin client ---

    def answered(self, token: object, answer: Message) -> None:
        assert isinstance(token, ReassignmentRequest)
        granted: set[Place] = set()
        if isinstance(answer, PartitionsDone):
            for outcome in answer.outcomes:
                self.parts[f"{token.kind}: {outcome.error.name}"] += 1
                if outcome.error is ErrorCode.NONE:
                    granted.add((outcome.topic, outcome.index))
        self._over(token, "done")
        for target in token.targets:
            if (target.topic, target.index) in granted:
                self._sent(token, target, target.replicas)

    def failed(self, token: object, failure: Failure) -> None:
        assert isinstance(token, ReassignmentRequest)
        self._over(token, "unknown" if failure.why is Why.UNKNOWN_OUTCOME else failure.error.name)
        for target in token.targets:
            if failure.why is Why.UNKNOWN_OUTCOME:
                self._unsure.add((target.topic, target.index))
            self._sent(token, target, None)

    def _sent(self, asked: ReassignmentRequest, target: PartitionTarget, replicas: list[int] | None) -> None:
        """Note the requested replicas of a partition. They are unknown if another request for this partition was
        pending at the same time, because the order of execution is unknown. A request with a lost response may even be
        executed again, after the others.
        """
        place = (target.topic, target.index)
        sure = asked.number not in self._crossed and place not in self._unsure
        self._intended[place] = replicas if sure else None

    def _over(self, asked: ReassignmentRequest, outcome: str) -> None:
        self._asked.pop(asked.number, None)
        self.outcomes[f"{asked.kind}: {outcome}"] += 1
        # INVALID_PARTITIONS: an earlier request has already added the partitions
        if asked.kind == "grow" and outcome in ("done", "INVALID_PARTITIONS"):
            self.run.workload.grown(asked.topic, asked.partitions)

    def closed(self) -> None:
        """Never called: this workload does not need this response."""
