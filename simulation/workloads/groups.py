"""A workload with consumer groups: members join, leave, die, pause and change their subscriptions while faults happen.

The members of the group `g` are real consumers. This module plays their applications: it notes the records that they
got (`delivered`), commits their positions, and releases revoked partitions at once or later. The members of the group
`c` use Kafka's classic protocol (`classic_members`). They commit offsets, but read no records. Another client, which is
in no group, reads, resets and deletes the committed offsets.

When all faults are repaired, all members join, and none leaves. Then both groups must become stable, and the owner of
each partition must read it to the end and commit this position.
"""

from __future__ import annotations

from functools import partial
from random import Random
from typing import ClassVar

from ...actors.clients.commands import AskCoordinator, Close, Failure, Start, Subscribe
from ...actors.clients.consumer_callbacks import ConsumerSettings
from ...actors.clients.consumer_coordinator import GroupConsumerSettings
from ...actors.clients.group_consumer import GroupConsumerActor
from ...actors.clients.group_member import MemberSettings
from ...actors.groups.settings import GroupCoordinatorSettings as CoordinatorSettings
from ...actors.kernel import Actor, Message
from ...actors.messages.consume import EARLIEST
from ...actors.messages.envelope import Partition
from ...actors.messages.group_admin import DeleteGroup
from ...actors.messages.groups import Plan
from ...actors.messages.leadership import TOPIC_LEADERSHIP
from ...actors.messages.offsets import CommitOffsets, DeleteOffsets, FetchOffsets, NewOffset, OffsetsFetched
from ...storage.disk.memory import MemoryDisk
from ..history import NEVER, Op, Outcome
from ..kafka_clients.client import Setup
from ..kafka_clients.member import Membership
from ..state_views import coordinator_of
from ..swarm import Settings, Shape
from ..workload import Command, Run, Workload
from ..world import Boot, Micros
from .classic_members import ClassicMemberActor
from .group_application import COMMIT_TIMEOUT_MS, GROUP, Application, Place
from .group_asker import GroupAsker

CLASSIC = "c"
ASKER = "gasker"
OURS = "t[0-9]+"
PATTERNS = (OURS, r"^(?:t)\d{1,2}$", "(?i)T(0|[^a-z0]*?)", r"t\b.|t.")
"""Patterns that match the topics of the first workload. The topics of other workloads are compacted or lose old
records, so other checks apply to them.
"""


class Arrive(Command, frozen=True):
    """Start a member that is not running."""

    of: ClassVar[str] = "groups"
    process: str

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, GroupsWorkload)
        workload.arrive(self.process)


class Depart(Command, frozen=True):
    """Close a member. Its process ends after it has left the group."""

    of: ClassVar[str] = "groups"
    process: str

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, GroupsWorkload)
        workload.depart(self.process)


class Die(Command, frozen=True):
    """Kill a member with kill -9."""

    of: ClassVar[str] = "groups"
    process: str

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, GroupsWorkload)
        workload.die(self.process)


class Sleep(Command, frozen=True):
    """Pause the process of a member."""

    of: ClassVar[str] = "groups"
    process: str
    for_us: Micros

    def perform(self, workload: Workload) -> None:
        if workload.world.hosts[self.process].node is not None:
            workload.world.pause(self.process, self.for_us)


class Read(Command, frozen=True):
    """Change the subscription of a member to these topics, and to those that match the pattern."""

    of: ClassVar[str] = "groups"
    process: str
    topics: list[str]
    pattern: str

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, GroupsWorkload)
        workload.read(self.process, self.topics, self.pattern)


class Keep(Command, frozen=True):
    """Let a member commit its positions."""

    of: ClassVar[str] = "groups"
    process: str
    number: int

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, GroupsWorkload)
        workload.commit(self.process, self.number)


class Leave(Command, frozen=True):
    """All members of a group leave or die, so that the group is empty for a while."""

    of: ClassVar[str] = "groups"
    group: str
    kill: bool

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, GroupsWorkload)
        for name in workload.members if self.group == GROUP else workload.classic:
            if self.kill:
                workload.die(name)
            else:
                workload.depart(name)


class BeginAgain(Command, frozen=True):
    """A client outside the group resets the group to the beginning. The coordinator refuses this while the group has
    members.
    """

    of: ClassVar[str] = "groups"
    number: int

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, GroupsWorkload)
        workload.reset(self.number)


class Forget(Command, frozen=True):
    """A client outside the group deletes it, or only its offsets. The coordinator refuses this while they are used."""

    of: ClassVar[str] = "groups"
    group: str
    only_offsets: bool

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, GroupsWorkload)
        partitions = list(workload.partitions().values())
        request = DeleteOffsets(0, self.group, -1, partitions) if self.only_offsets else DeleteGroup(0, self.group, -1)
        workload.world.tell(ASKER, "asker", AskCoordinator(None, request, COMMIT_TIMEOUT_MS))


class AskCommitted(Command, frozen=True):
    """Read the committed offsets of a group."""

    of: ClassVar[str] = "groups"
    group: str

    def perform(self, workload: Workload) -> None:
        assert isinstance(workload, GroupsWorkload)
        workload.ask_committed(self.group)


class GroupsWorkload(Workload):
    """Runs consumer groups. The module's docstring explains the workload."""

    name = "groups"

    @classmethod
    def draw(cls, random: Random, shape: Shape) -> Settings | None:
        if random.random() < 0.4:
            return None
        members = random.randint(2, 5)
        return {
            "members": members,
            "classic": random.choice((0, 0, 2, 3)),
            "weight": random.choice((0, 40_000)),
            "silent": random.choice((0.0, 0.3, 0.6)),
            "churns": True,
            "assignor": random.choice(("uniform", "uniform", "range", "leader")),
            "static": random.choice((0.0, 0.0, 0.5)),
            "churn_us": random.choice((700_000, 2_000_000, 6_000_000)),
            "keep_us": random.choice((150_000, 500_000, 1_500_000)),
            "session_ms": random.choice((2_000, 4_000, 8_000)),
            "grace_ms": random.choice((100, 1_000)),
            "rebalance_ms": random.choice((3_000, 8_000)),
            "slow_us": random.choice((0, 0, 300_000, 2_000_000)),
            "releases": random.random() < 0.7,
            "spoils": random.choice((0.0, 0.3)),
            "empty_us": random.choice((5_000_000, 15_000_000)),
            "retention_ms": random.choice((0, 0, 1_500)),
            "max_members": random.choice((1_000, 1_000, max(2, members - 1))),
            "forgets": random.choice((0.0, 0.5, 1.0)),
            "modest": random.choice(("", "m2")),  # this member begins with only one topic
        }

    def __init__(self, run: Run, settings: Settings) -> None:
        super().__init__(run, settings)
        # offsets that members of `g` got; disjoint ranges in increasing order
        self.delivered: dict[Place, list[tuple[int, int]]] = {}
        self.kept = 0  # successful commits
        self.applications: dict[str, Application] = {}  # the applications of the current processes of `g`
        self._topics = [f"t{number}" for number in range(run.swarm.shape.topics)]
        self._wants: dict[str, tuple[list[str], str]] = {}
        self._lives: dict[str, int] = {}
        self._asked: dict[object, tuple[Micros, str]] = {}
        self._resets: dict[object, tuple[Micros, list[Place]]] = {}
        self._number = 0
        self._last_request = 0
        self._last = 0  # when all members last committed their positions
        self._churning = bool(settings["churns"])
        retention = self.figure("retention_ms")
        run.machines.group_settings = CoordinatorSettings(
            session_ms=self.figure("session_ms"),
            grace_ms=self.figure("grace_ms"),
            max_members=self.figure("max_members"),
            small_group=int(str(settings.get("small_group", CoordinatorSettings().small_group))),
            interval_per_member_ms=int(str(settings.get("interval_per_member_ms", 1))),
            **({"retention_ms": retention, "observed_ms": retention // 2} if retention else {}),
        )
        self._hints()
        self.members = [f"m{number}" for number in range(1, self.figure("members") + 1)]
        self.classic = [f"k{number}c" for number in range(1, self.figure("classic") + 1)]
        self._chance = self.world.random("workload/groups/members")
        self.static = {name for name in self.members if self._chance.random() < self.figure("static")}
        for name in self.members:
            self._wants[name] = (self._topics[: 1 if name == settings.get("modest") else None], "")
            if kafka := run.kafka.replacing(name):
                self.world.add(name, partial(self._kafka, kafka), self._disk(name))
            else:
                self.world.add(name, partial(self._native, name), self._disk(name), [TOPIC_LEADERSHIP], "consumer")
        for name in self.classic:
            self.world.add(name, partial(self._classic, name), self._disk(name), [TOPIC_LEADERSHIP], "classic")
        self.host(ASKER, "asker", GroupAsker(run.machines.brokers, self), [TOPIC_LEADERSHIP])
        self.clients = [ASKER, *self.members, *self.classic]

    def figure(self, name: str) -> int:
        """Return a numeric setting."""
        value = self.settings[name]
        assert isinstance(value, int | float), f"{name} is {value}"
        return value  # type: ignore[return-value]

    def _disk(self, name: str) -> MemoryDisk:
        return MemoryDisk(self.world.random(f"disk/{name}"))

    def _hints(self) -> None:
        """Let brokers notice closed connections late, or never."""
        random, times = self.world.random("gone/routes"), self.run.swarm.times

        def gone(target: str, source: str) -> Micros | None:
            lost = random.random() < times.gone_lost
            return None if lost else int(random.expovariate(1 / times.gone_us))

        self.world.route_gone_time = gone

    # --- Hosts ---

    def _application(self, name: str) -> Application:
        self._lives[name] = self._lives.get(name, 0) + 1
        application = self.applications[name] = Application(self, name, self._lives[name])
        self.world.at(0, partial(self.subscribe, application))
        return application

    def _kafka(self, setup: Setup, boot: Boot) -> dict[str, Actor]:
        name = setup.host
        instance = f"static-{name}" if name in self.static else None
        membership = Membership(GROUP, instance, self.figure("session_ms"), self.figure("rebalance_ms"), self._topics)
        return {"consumer": self.run.kafka.member(name)(setup, self._application(name), membership)}

    def _native(self, name: str, boot: Boot) -> dict[str, Actor]:
        application = self._application(name)
        assignor = str(self.settings["assignor"])
        member = MemberSettings(
            GROUP,
            instance=f"static-{name}" if name in self.static else "",
            client_id=name,
            assignor=assignor,
            rebalance_timeout_ms=self.figure("rebalance_ms"),
        )
        settings = GroupConsumerSettings(member, Start(EARLIEST))
        consumer = ConsumerSettings(max_wait_ms=300)
        application.actor = GroupConsumerActor(
            self.run.machines.brokers, application, consumer, settings, application.plan
        )
        return {"consumer": application.actor}

    def _classic(self, name: str, boot: Boot) -> dict[str, Actor]:
        self._lives[name] = self._lives.get(name, 0) + 1
        session = max(1_000, self.figure("session_ms") // 2)
        actor = ClassicMemberActor(
            self.run.machines.brokers,
            CLASSIC,
            f"{name}-{self._lives[name]}",
            self._topics,
            session_ms=session,
            rebalance_ms=self.figure("rebalance_ms"),
            instance=f"static-{name}" if name == "k1c" and self.static else "",
            weight=self.figure("weight"),
        )
        actor.silent = not self.run.nemesis.healed and self._chance.random() < self.figure("silent")
        return {"classic": actor}

    def tell(self, application: Application, message: Message) -> None:
        """Send a command to a member, unless its process has ended in the meantime."""
        if self.applications.get(application.process) is application:
            self.world.tell(application.process, "consumer", message)

    # --- Phases ---

    def begin(self) -> None:
        super().begin()
        self.every(partial(self._span, "churn_us"), self._draw_churn)
        for name in self.members:
            self.every(partial(self._span, "keep_us"), partial(self._draw_keep, name))
        self.every(lambda: 400_000, lambda: self.ask(AskCommitted(self.chance.choice((GROUP, CLASSIC)))))
        self.every(lambda: 1_500_000, self._draw_reset)
        self.every(partial(self._span, "empty_us"), self._draw_leave)

    def heal(self) -> None:
        """Start all members, and let none leave. If the group has a maximum size, the members above this limit stay
        stopped. The checks expect an owner for every partition, so at least one member must subscribe to each topic.
        """
        super().heal()
        most = self.figure("max_members")
        for name in [*self.members[:most], *self.classic[:most]]:
            self.world.resume(name)
            if name in self.applications and self.applications[name].leaving:
                self.die(name)
            self.arrive(name)
        for name in [*self.members[most:], *self.classic[most:]]:
            self.die(name)
        wants = [self._wants[name] for name in self.members[:most]]
        if not all(any(pattern or topic in topics for topics, pattern in wants) for topic in self._topics):
            self.read(self.members[0], list(self._topics), "")
        self._churning = False

    def settled(self) -> bool:
        return not any(application.waits for application in self._living())

    def give_up(self) -> None:
        for application in self.applications.values():
            application.forget()
        for token in [*self._resets]:
            self._reset_over(token, "info")

    def converged(self) -> str | None:
        """GL1: Check that the groups are stable, and that all running members are in them."""
        if not self.run.nemesis.healed:
            return None
        owned: dict[Place, list[str]] = {}
        for application in self._living():
            for place in application.owned:
                owned.setdefault(place, []).append(application.process)
        for group, names in ((GROUP, self.members), (CLASSIC, self.classic)):
            alive = [name for name in names if self.world.hosts[name].node is not None]
            found = coordinator_of(self.world, group)
            if found is None:
                return f"GL2: group {group} has no coordinator" if alive else None
            state, members = found.description(group)
            if state != ("Stable" if alive else "Empty") or members != len(alive):
                return f"GL1: group {group} is {state} with {members} members, {len(alive)} live"
        wrong = [place for place in self.run.workload.places() if len(owned.get(place, ())) != 1]
        return f"GL1: {wrong[0]} is owned by {owned.get(wrong[0])}" if wrong and self._living() else None

    def conclude(self) -> None:
        """Let all members commit their positions after reading everything."""
        self._last = 0
        self._commit_all()

    def concluded(self) -> bool:
        """Return whether the committed offsets have reached the ends of all partitions. The ends do not change any
        more.
        """
        found = coordinator_of(self.world, GROUP)
        if found is None or not self._living():
            return found is None or not self.members
        image = found.topics
        ends = {
            (topic, index): self.run.copies.history(Partition(image.by_name[topic].id, index)).true_hw
            for topic, index in self.run.workload.places()
        }
        behind = [place for place, end in ends.items() if found.committed(GROUP, place) < end]
        if behind and self.world.now - self._last > 1_000_000:
            self._commit_all()
        return not behind

    def _commit_all(self) -> None:
        self._last = self.world.now
        for application in self._living():
            self._number += 1
            application.keep(self._number)

    def _living(self) -> list[Application]:
        return [a for name, a in self.applications.items() if self.world.hosts[name].node is not None]

    # --- Requests ---

    def arrive(self, name: str) -> None:
        """Start a member, unless it is running."""
        if self.world.hosts[name].node is None:
            self.world.start(name)

    def depart(self, name: str) -> None:
        """Close a member, so that it leaves the group."""
        application = self.applications.get(name)
        if application is None or self.world.hosts[name].node is None:
            self.die(name)
            return
        application.leaving = True
        self.tell(application, Close(timeout_ms=2_000))

    def gone(self, application: Application) -> None:
        """Stop the process of a member that has closed."""
        if self.applications.get(application.process) is application:
            self.die(application.process)

    def die(self, name: str) -> None:
        """Kill a member with kill -9."""
        self.world.crash(name)
        if name in self.applications:
            self.applications[name].forget()

    def read(self, name: str, topics: list[str], pattern: str) -> None:
        """Change the subscription of a member."""
        self._wants[name] = (topics, pattern)
        if name in self.applications:
            self.subscribe(self.applications[name])

    def subscribe(self, application: Application) -> None:
        """Send the current subscription to a member."""
        topics, pattern = self._wants[application.process]
        if not application.leaving:
            self.tell(application, Subscribe(topics, pattern))

    def commit(self, name: str, number: int) -> None:
        """Let a member commit its positions."""
        application = self.applications.get(name)
        if application is not None and self.world.hosts[name].node is not None:
            application.keep(number)

    def ask_committed(self, group: str) -> None:
        """Read the committed offsets of a group with the client that is in no group."""
        self._last_request += 1
        token = f"request {self._last_request}"  # a string, because the tokens of resets are numbers
        self._asked[token] = (self.world.now, group)
        command = AskCoordinator(token, FetchOffsets(0, group, -1, None), 5_000)
        self.world.tell(ASKER, "asker", command)

    def partitions(self) -> dict[Place, Partition]:
        """Return the partitions that the groups read."""
        topics = {name: topic for topic, name in self.run.metadata.topics.items()}
        return {(name, at): Partition(topics[name], at) for name, at in self.run.workload.places() if name in topics}

    def reset(self, number: int) -> None:
        """Try to reset the group to the beginning of all partitions."""
        partitions = self.partitions()
        if not partitions:
            return
        self._resets[number] = (self.world.now, list(partitions))
        offsets = [NewOffset(partition, 0, -1, f"reset-{number}") for partition in partitions.values()]
        command = AskCoordinator(number, CommitOffsets(0, GROUP, -1, "", -1, offsets), COMMIT_TIMEOUT_MS)
        self.world.tell(ASKER, "asker", command)

    # --- Random choices ---

    def _span(self, name: str) -> Micros:
        every = self.figure(name)
        return self.chance.randint(every // 2, every * 3 // 2)

    def _draw_keep(self, name: str) -> None:
        self._number += 1
        self.ask(Keep(name, self._number))

    def _draw_churn(self) -> None:
        if not self._churning:
            return
        name = self.chance.choice([*self.members, *self.classic])
        if self.world.hosts[name].node is None:
            self.ask(Arrive(name))
            return
        kind = self.chance.randrange(10)
        if kind < 3:
            self.ask(Depart(name))
        elif kind < 6:
            self.ask(Die(name))
        elif kind < 8 or name in self.classic:
            session = self.figure("session_ms") * 1000
            self.ask(Sleep(name, self.chance.choice((session // 2, session * 3 // 2, session * 3))))
        else:
            few = self.chance.sample(self._topics, self.chance.randint(1, len(self._topics)))
            wanted = self.chance.choice(
                (([], self.chance.choice(PATTERNS)), (sorted(few), ""), (list(self._topics), ""))
            )
            self.ask(Read(name, *wanted))

    def _draw_reset(self) -> None:
        if self._churning and self.chance.random() < 0.3:
            self._number += 1
            self.ask(BeginAgain(self._number))
        elif self._churning and self.chance.random() < float(self.settings.get("forgets", 0)):
            self.ask(Forget(self.chance.choice((GROUP, GROUP, CLASSIC)), self.chance.random() < 0.4))

    def _draw_leave(self) -> None:
        if self._churning:
            self.ask(Leave(self.chance.choice((GROUP, GROUP, CLASSIC)), self.chance.random() < 0.5))

    def spoilt(self, name: str, plan: Plan) -> Plan:
        """Return the assignment of a group leader. Sometimes remove a member from it, so that it is invalid."""
        spoils = not self.run.nemesis.healed and (plan.group_epoch * 7 + len(name)) % 10 < 10 * self.figure("spoils")
        return Plan(plan.group_epoch, plan.shares[:-1]) if spoils and len(plan.shares) > 1 else plan

    # --- Results ---

    def deliver(self, place: Place, first: int, end: int) -> None:
        """Note that members got all records from `first` up to `end`."""
        ranges = self.delivered.setdefault(place, [])
        ranges.append((first, end))
        ranges.sort()
        merged: list[tuple[int, int]] = []
        for low, high in ranges:
            if merged and low <= merged[-1][1]:
                merged[-1] = (merged[-1][0], max(merged[-1][1], high))
            else:
                merged.append((low, high))
        self.delivered[place] = merged

    def note(self, op: Op) -> None:
        """Add an operation to the history, unless committed offsets expire in this run. Then the history could not be
        checked.
        """
        if not self.settings["retention_ms"]:
            self.history.append(op)

    # --- Callbacks of the client outside the groups ---

    def answered(self, token: object, answer: Message) -> None:
        """Add the committed offsets to the history. The oracle has already checked the response."""
        if token in self._resets:
            self._reset_over(token, "ok")
        if token not in self._asked:
            return
        called, group = self._asked.pop(token)
        assert isinstance(answer, OffsetsFetched), f"nobody asked for {answer!r}"
        if group != GROUP:
            return
        topics = self.run.metadata.topics  # not from the host that answered, because it may be dead by now
        for kept in answer.offsets:
            key = f"{topics[kept.partition[0]]}-{kept.partition[1]}"
            self.note(Op(ASKER, "committed", key, called, self.world.now, offset=kept.offset, group=GROUP))

    def failed(self, token: object, failure: Failure) -> None:
        if token in self._resets:
            self._reset_over(token, "info")
        self._asked.pop(token, None)

    def _reset_over(self, token: object, outcome: Outcome) -> None:
        called, places = self._resets.pop(token)
        done = NEVER if outcome == "info" else self.world.now
        for topic, index in places:
            self.note(Op(ASKER, "commit", f"{topic}-{index}", called, done, outcome, offset=0, group=GROUP))
