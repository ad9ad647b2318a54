"""Measures how operations of a group coordinator slow down as a consumer group grows. `bench growth` runs them.

To measure mainly the coordinator, all members run in one process, with many members on each connection. Each member
uses the same protocol code as a `Consumer`, but reads no records.
"""

import statistics
import time
from collections.abc import Sequence
from functools import partial
from typing import cast

from ..actors.clients.coordinator_discovery import CoordinatorDiscovery
from ..actors.clients.group_member import GroupMember, MemberSettings
from ..actors.clients.leadership_cache import LeadershipCache
from ..actors.kernel import Actor, Address, Context, Message, Timer
from ..actors.messages.coordinators import CoordinatorsFound
from ..actors.messages.envelope import Partition
from ..actors.messages.groups import GroupHeartbeatDone
from ..actors.messages.leadership import Leadership, LeadershipUpdate
from ..client import Admin
from ..client.runtime import endpoints
from ..client.zeromq_runtime import ZeroMqRuntime
from ..cluster import Cluster

GROUP = "growth"
PER_TOPIC = 1_000  # partitions
PER_CONNECTION = 100
"""The number of members on one connection. With more, messages could be dropped at the connection's limit."""

PATIENCE = 300.0  # seconds


def describe_group(partitions: int) -> float:
    """Return the seconds that it takes to describe a group with committed offsets of this many partitions, including
    its lag.
    """
    with Cluster(brokers=1) as cluster, cluster.admin() as admin:
        places = _topics(admin, partitions)
        admin.set_group_offsets(GROUP, dict.fromkeys(places, 0))
        rows = admin.group_lags(GROUP, timeout=PATIENCE)  # not timed: it waits until the broker has created all logs
        assert len(rows) == partitions, f"{len(rows)} partitions of {partitions} were described"
        return statistics.median(_time_description(cluster) for _ in range(9))


def _time_description(cluster: Cluster) -> float:
    with cluster.admin() as admin:  # a new client, as in the command
        began = time.perf_counter()
        admin.describe_group(GROUP)
        admin.group_lags(GROUP)
        return time.perf_counter() - began


def join_group(members: int) -> float:
    """Return the seconds from the join of all members until each has its final partition. There are as many partitions
    as members.
    """
    with Cluster(brokers=1) as cluster, cluster.admin() as admin:
        topics = list(dict.fromkeys(topic for topic, _ in _topics(admin, members)))
        # This creates the topic for group offsets, so that the cluster has coordinators.
        admin.set_group_offsets("another", {(topics[0], 0): 0})
        runtimes: list[ZeroMqRuntime] = []
        joining: list[GroupMember] = []
        try:
            for first in range(0, members, PER_CONNECTION):
                actor = _Members(endpoints(cluster.bootstrap), topics, min(PER_CONNECTION, members - first))
                joining += actor.members
                runtimes.append(ZeroMqRuntime())
                runtimes[-1].start(partial(_same, actor))
            began = time.perf_counter()
            for runtime in runtimes:
                runtime.tell(_Join())
            while not _settled(joining):
                assert time.perf_counter() - began < PATIENCE, f"{members} members have not settled in {PATIENCE:.0f} s"
                time.sleep(0.01)
            return time.perf_counter() - began
        finally:
            for runtime in runtimes:
                runtime.close()


def _settled(members: Sequence[GroupMember]) -> bool:
    """Whether each member has one partition, in the same epoch."""
    epoch = members[0].epoch
    return all(member.epoch == epoch and len(member.owned) == 1 for member in members)


def _same(actor: Actor) -> Actor:
    return actor


def _topics(admin: Admin, partitions: int) -> list[tuple[str, int]]:
    """Create topics with this many partitions in total, and return the partitions."""
    places: list[tuple[str, int]] = []
    while len(places) < partitions:
        count = min(PER_TOPIC, partitions - len(places))
        name = f"growth-{len(places) // PER_TOPIC}"
        admin.create_topic(name, partitions=count, timeout=PATIENCE)
        places += [(name, index) for index in range(count)]
    return places


class _Join(Message, frozen=True):
    """A request to all members to join now."""


class _MemberTimer(Timer, frozen=True):
    """A timer that belongs to one member."""

    number: int
    timer: Timer


class _MemberContext:
    """The node's context, as one member sees it. Each member has its own timers."""

    def __init__(self, number: int) -> None:
        self._number = number
        self.node: Context | None = None

    def __getattr__(self, name: str) -> object:
        return getattr(self.node, name)

    def set_timer(self, timer: Timer, delay_ms: int) -> None:
        assert self.node is not None, "the node is set while a handler runs"
        self.node.set_timer(_MemberTimer(self._number, timer), delay_ms)

    def cancel_timer(self, timer: Timer) -> None:
        assert self.node is not None, "the node is set while a handler runs"
        self.node.cancel_timer(_MemberTimer(self._number, timer))


class _Application:
    """The callbacks of one member. It gives up revoked partitions at once."""

    def __init__(self) -> None:
        self.revoked: list[Partition] = []

    def assigned(self, partitions: Sequence[Partition], ctx: Context) -> None:
        """Does nothing: `GroupMember.owned` has the partitions."""

    def session_renewed(self, lease_ms: int, ctx: Context) -> None:
        """Does nothing: the member reads no records, so it need not stop at the end of its session."""

    def revoke(self, partitions: Sequence[Partition], ctx: Context) -> None:
        self.revoked += partitions

    def lost(self, partitions: Sequence[Partition], reason: str, ctx: Context) -> None:
        """Does nothing: the member joins again without help."""

    def refused(self, failure: object, ctx: Context) -> None:
        raise AssertionError(f"a member was refused: {failure}")

    def left(self, ctx: Context) -> None:
        """Does nothing: no member leaves."""


class _Members(Actor):
    """Many group members in one actor, with a shared cache of the partition leaders."""

    def __init__(self, bootstrap: Sequence[str], topics: Sequence[str], count: int) -> None:
        self.leadership = LeadershipCache(bootstrap)
        self._topics = topics
        self._applications = [_Application() for _ in range(count)]
        self._contexts = [_MemberContext(number) for number in range(count)]
        settings = MemberSettings(GROUP)
        self.members = [
            GroupMember(settings, CoordinatorDiscovery(GROUP, self.leadership), application)
            for application in self._applications
        ]
        self._numbers: dict[str, int] = {}  # member id -> index of the member

    def on_start(self, ctx: Context) -> None:
        self.leadership.start(ctx)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case _Join():
                for number, member in enumerate(self.members):
                    member.subscribe(self._topics, "", self._context(number, ctx))
                    self._numbers[member.member] = number
            case GroupHeartbeatDone():
                number = self._numbers[message.member]
                self.members[number].on_answer(message, self._context(number, ctx))
                self._release(number, ctx)
            case CoordinatorsFound():
                for member in self.members:
                    member.link.on_found(message, ctx)
            case Leadership() | LeadershipUpdate():
                self.leadership.on_message(message, ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        if isinstance(timer, _MemberTimer):
            self.members[timer.number].on_timer(timer.timer, self._context(timer.number, ctx))
        else:
            self.leadership.on_timer(timer, ctx)

    def _context(self, number: int, ctx: Context) -> Context:
        context = self._contexts[number]
        context.node = ctx
        return cast(Context, context)

    def _release(self, number: int, ctx: Context) -> None:
        application = self._applications[number]
        revoked, application.revoked = application.revoked, []
        if revoked:
            self.members[number].released(revoked, self._context(number, ctx))
