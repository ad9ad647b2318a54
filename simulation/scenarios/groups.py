"""Directed scenarios for consumer groups: three members read three partitions, and a fault happens that triggers a
historic bug.

As in `replication`, a correct coordinator survives each of them without a violation. A `GroupStage` starts when its
group is stable. Its `partition` is the partition of `__consumer_offsets` with the group, and its `leader` is the
group's coordinator.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from ...actors.messages.envelope import Envelope, Partition
from ...actors.messages.offsets import CommitOffsets
from ...transport.codec import Codec
from ..invariants.groups import GroupsChecker
from ..network import NEVER
from ..run import Options
from ..state_views import coordinator_of
from ..swarm import Settings
from ..workloads.classic_members import ClassicMemberActor
from ..workloads.group_application import GROUP
from ..workloads.groups import ASKER, CLASSIC, GroupsWorkload
from ..world import NullObserver, World
from .replication import APART, ScenarioStage

SHAPE = replace(APART, topics=1, partitions=3, producers=1, unsafe_producers=0, consumers=1, produce_every_ms=40)

CALM: Settings = {
    "members": 3,
    "classic": 0,
    "weight": 0,
    "silent": 0.0,
    "churns": False,
    "assignor": "uniform",
    "static": 0.0,
    "churn_us": NEVER,
    "keep_us": 200_000,
    "session_ms": 2_000,
    "grace_ms": 1_000,
    "rebalance_ms": 3_000,
    "slow_us": 0,
    "releases": True,
    "spoils": 0.0,
    "empty_us": NEVER,
    "retention_ms": 0,
    "max_members": 1_000,
}
"""Settings for members that join once and then stay."""


class _Commits(NullObserver):
    """Stores all commit requests that clients have sent."""

    def __init__(self) -> None:
        self.seen: list[Envelope] = []

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        if type(envelope.body) is CommitOffsets:
            self.seen.append(envelope)


class GroupStage(ScenarioStage):
    """A healthy cluster with consumer groups. `figures` replaces settings of `CALM`."""

    def __init__(self, seed: int = 1, figures: Settings | None = None) -> None:
        settings = {**CALM, **(figures or {})}
        options = Options(shape=SHAPE, faults=False, workloads=("groups",), figures={"groups": settings}, converge_s=15)
        super().__init__(seed, options)
        groups = self.workloads["groups"]
        assert isinstance(groups, GroupsWorkload)
        self.groups = groups
        self.checker = next(checker for checker in self.oracle.checkers if isinstance(checker, GroupsChecker))
        self.commits = _Commits()
        self.world.observers.append(self.commits)
        self._partition: Partition | None = None

    def open(self) -> None:
        super().open()
        most = self.groups.figure("max_members")
        self.until(lambda: self.stable(GROUP, min(most, len(self.groups.members))))
        if self.groups.classic:
            self.until(lambda: self.stable(CLASSIC, len(self.groups.classic)))
        found = coordinator_of(self.world, GROUP)
        assert found is not None
        self._partition = found.shard.log.partition
        self.until(lambda: self.checker.acknowledged(GROUP) > 0)

    @property
    def partition(self) -> Partition:
        return self._partition or super().partition

    @property
    def members(self) -> list[str]:
        return self.groups.members

    def stable(self, group: str, members: int) -> bool:
        """Return whether the group is stable with this number of members."""
        found = coordinator_of(self.world, group)
        return found is not None and found.description(group) == ("Stable", members)

    def servers(self, *but: str) -> list[str]:
        """Return all brokers and controllers except these."""
        return [*self.others(*but), *self.controllers]

    def another_coordinator(self) -> str:
        """Wait until the controllers have elected another coordinator, and return its host."""
        old = self.leader
        self.until(lambda: self.leader not in (old, "b-1"))
        return self.leader

    def repeat(self, commit: Envelope) -> None:
        """Deliver an old copy of this request to the coordinator now."""
        frames = [bytes(frame) for frame in Codec().encode(commit)]
        source = commit.sender.partition("/")[0]
        self.world.receive(self.world.hosts[self.leader], frames, f"@{source}#0")


def stage(figures: Settings) -> Callable[[int], GroupStage]:
    """Return a function that creates a `GroupStage` with these settings from a seed."""
    return partial(GroupStage, figures=figures)


# --- The scenarios ---


def a_coordinator_alone_with_its_members(stage: GroupStage) -> None:
    """The coordinator gets no messages from other servers. Members commit to it until another coordinator has replaced
    it.
    """
    old = stage.leader
    stage.cut([old], stage.servers(old))
    stage.another_coordinator()
    stage.mend()
    stage.wait(3)


def a_coordinator_that_has_read_half(stage: GroupStage) -> None:
    """A coordinator dies right after it has acknowledged a commit. The next coordinator has the record, but gets no
    messages from the other follower. So it does not know yet that the record is committed.
    """
    old = stage.leader
    left, right = stage.others(old)

    def behind() -> bool:
        return max(stage.copy(left).hw, stage.copy(right).hw) < stage.checker.acknowledged(GROUP)

    stage.until(behind)
    stage.world.crash(old)
    stage.cut([left], [right])
    stage.another_coordinator()
    stage.wait(2)
    stage.mend()
    stage.world.start(old)
    stage.wait(1)


def an_old_coordinator_and_its_listener(stage: GroupStage) -> None:
    """A coordinator can only communicate with one client, and this client only with this coordinator. The coordinator
    must stop answering before its data becomes too old.
    """
    old = stage.leader
    stage.cut([old, ASKER], stage.members)
    stage.wait(0.2)  # their commits are acknowledged by now, so no request is pending
    stage.cut([old, ASKER], stage.servers(old))
    stage.wait(9)


def a_member_that_slept(stage: GroupStage) -> None:
    """A member is paused until its partitions are assigned to other members. Then it commits its old positions."""
    stage.silence("m1", stage.leader)  # so its next commit is new to the coordinator, and no repetition
    stage.wait(0.1)
    stage.world.pause("m1", 5_000_000)
    stage.until(lambda: stage.stable(GROUP, 2))
    stage.mend()
    stage.wait(7)


def a_member_that_lets_go_late(stage: GroupStage) -> None:
    """A member joins. The other members release the partitions for it only some time after they were asked to."""
    stage.groups.die("m3")
    stage.until(lambda: stage.stable(GROUP, 2))
    stage.groups.arrive("m3")
    stage.wait(3)


def a_group_that_commits_seldom(stage: GroupStage) -> None:
    """A group has members, but its committed offsets are older than the retention time."""
    stage.wait(5)


def a_member_too_many(stage: GroupStage) -> None:
    """One more member tries to join than the group may have."""
    stage.wait(2)


def a_leader_that_does_not_sync(stage: GroupStage) -> None:
    """In the classic protocol, the leader of a group never sends the assignment. But it is alive and sends
    heartbeats.
    """
    for name in stage.groups.classic[1:]:
        stage.groups.die(name)
    stage.until(lambda: stage.stable(CLASSIC, 1))
    node = stage.world.hosts[stage.groups.classic[0]].node
    assert node is not None
    leader = node.actors["classic"]
    assert isinstance(leader, ClassicMemberActor)
    leader.silent = True
    for name in stage.groups.classic[1:]:
        stage.groups.arrive(name)
    stage.wait(2)


def a_group_larger_than_a_read(stage: GroupStage) -> None:
    """The metadata of the members in a classic group is larger than one read of the coordinator's log. The coordinator
    dies, and the next one must load the group.
    """
    found = coordinator_of(stage.world, CLASSIC)
    assert found is not None
    stage.world.crash(found.host.name)
    stage.wait(3)
    stage.world.start(found.host.name)
    stage.wait(2)


def a_commit_that_comes_again(stage: GroupStage) -> None:
    """The network delivers a commit request a second time, after later commits of the same member."""
    first = stage.commits.seen[-1]
    acknowledged = stage.checker.acknowledged(GROUP)
    stage.until(lambda: stage.checker.acknowledged(GROUP) > acknowledged + 9)
    stage.repeat(first)
    stage.wait(0.05)
    stage.groups.ask_committed(GROUP)
    stage.wait(1)
