"""A minimal client of Kafka's classic group protocol: it joins, syncs, sends heartbeats, commits offsets, and joins
again after errors.

This client reads no records. It owns the partitions that the leader of its group assigned, and commits increasing
numbers as their offsets. So the checkers notice if a coordinator loses a commit, or accepts one from a removed member.
A member that dies does not leave its group. A *silent* member joins but never syncs, which is the case of KAFKA-12890.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from ...actors.clients.coordinator_discovery import CoordinatorDiscovery
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.errors import ErrorCode
from ...actors.kernel import Actor, Address, Context, Message, Timer
from ...actors.messages.classic_groups import (
    ClassicHeartbeat,
    ClassicHeartbeatDone,
    GroupJoined,
    GroupSynced,
    JoinGroup,
    JoinProtocol,
    SyncAssignment,
    SyncGroup,
)
from ...actors.messages.coordinators import CoordinatorsFound
from ...actors.messages.envelope import Partition
from ...actors.messages.groups import COORDINATORS_GRACE, GroupReply
from ...actors.messages.leadership import Leadership, LeadershipUpdate
from ...actors.messages.offsets import CommitOffsets, NewOffset, OffsetsCommitted

PROTOCOL = "dealt"
BEAT_MS = 300
COMMIT_MS = 400
AGAIN_MS = 100

_AGAIN = {
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_COORDINATOR,
}


class StepDue(Timer, frozen=True):
    """The time to send the next request, or to repeat the last one."""


class ClassicCommitDue(Timer, frozen=True):
    """The time for the next commit of offsets."""


class ClassicMemberActor(Actor):
    """A member of a classic group. `state` is "joining", "syncing" or "beating" (sending heartbeats)."""

    protocol_type = "dealing"

    def __init__(
        self,
        bootstrap: Sequence[str],
        group: str,
        name: str,
        topics: Sequence[str],
        *,
        session_ms: int,
        rebalance_ms: int,
        instance: str = "",
        weight: int = 0,
    ) -> None:
        """`weight` is the number of additional bytes in the member's metadata."""
        self.leadership = LeadershipCache(bootstrap)
        self.link = CoordinatorDiscovery(group, self.leadership)
        self.group = group
        self.name = name
        self.topics = list(topics)
        self.instance = instance
        self.session_ms = session_ms
        self.rebalance_ms = rebalance_ms
        self.weight = weight  # additional bytes in its metadata
        self.silent = False  # the member joins but does not sync, until the coordinator removes it
        self.state = "joining"
        self.member = ""
        self.generation = -1
        self.owned: list[Partition] = []
        self._joined: GroupJoined | None = None
        self._request = 0
        self._sequence = 0
        self._count = 0

    # --- The data that members exchange ---

    def subscription(self) -> bytes:
        """Return the member's metadata for the leader."""
        return msgspec.json.encode(self.topics) + b" " * self.weight

    def encode(self, partitions: list[Partition]) -> bytes:
        """Return the assignment with these partitions."""
        return msgspec.json.encode(partitions)

    def decode(self, assignment: bytes) -> list[Partition]:
        """Return the partitions of an assignment."""
        return msgspec.json.decode(assignment or b"[]", type=list[Partition])

    # --- Inputs ---

    def on_start(self, ctx: Context) -> None:
        self._request = ctx.random.getrandbits(40)
        self._count = ctx.random.getrandbits(20)
        self.leadership.start(ctx)
        self.link.start(ctx)
        for topic in self.topics:
            self.leadership.want(topic, ctx)
        ctx.set_timer(StepDue(), AGAIN_MS)
        ctx.set_timer(ClassicCommitDue(), COMMIT_MS)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case Leadership() | LeadershipUpdate():
                if self.link.may_have_moved(self.leadership.on_message(message, ctx)):
                    self._step(ctx)
            case CoordinatorsFound():
                self.link.on_found(message, ctx)
            case GroupJoined() | GroupSynced() | ClassicHeartbeatDone():
                if message.id == self._request:
                    self._answered(message, ctx)
            case OffsetsCommitted():
                pass  # the oracle checks the result
            case _:
                pass

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        if self.leadership.on_timer(timer, ctx):
            return
        match timer:
            case StepDue():
                self._step(ctx)
            case ClassicCommitDue():
                self._commit(ctx)
                ctx.set_timer(ClassicCommitDue(), COMMIT_MS)
            case _:
                pass

    # --- Requests ---

    def _step(self, ctx: Context) -> None:
        route = self.link.route()
        if route is None:
            self.link.mark_unknown(ctx)
            ctx.set_timer(StepDue(), AGAIN_MS)
            return
        self._request += 1
        match self.state:
            case "joining":
                ctx.send(
                    route.to,
                    JoinGroup(
                        self._request,
                        self.group,
                        route.epoch,
                        self.member,
                        self.session_ms,
                        self.rebalance_ms,
                        self.protocol_type,
                        [JoinProtocol(PROTOCOL, self.subscription())],
                        self.instance,
                        self.name,
                        needs_id=True,
                        skips=True,
                        grace_ms=COORDINATORS_GRACE,
                    ),
                )
                ctx.set_timer(StepDue(), self.rebalance_ms + 1_000)
            case "syncing":
                ctx.send(
                    route.to,
                    SyncGroup(
                        self._request,
                        self.group,
                        route.epoch,
                        self.member,
                        self.generation,
                        self.instance,
                        assignments=self._deal(),
                    ),
                )
                ctx.set_timer(StepDue(), self.rebalance_ms + 1_000)
            case _:
                beat = ClassicHeartbeat(
                    self._request, self.group, route.epoch, self.member, self.generation, self.instance
                )
                ctx.send(route.to, beat)
                ctx.set_timer(StepDue(), 2 * BEAT_MS)

    def _deal(self) -> list[SyncAssignment]:
        """As the leader of the group, assign the partitions to the members in turn."""
        joined = self._joined
        if joined is None or joined.leader != self.member or joined.skip_assignment:
            return []
        names = [member.member for member in joined.members]
        hands: dict[str, list[Partition]] = {name: [] for name in names}
        known = [self.leadership.topics[topic] for topic in self.topics if topic in self.leadership.topics]
        places = [Partition(topic.id, index) for topic in known for index in range(topic.partitions)]
        for number, place in enumerate(places):
            hands[names[number % len(names)]].append(place)
        return [SyncAssignment(name, self.encode(hand)) for name, hand in hands.items()]

    def _commit(self, ctx: Context) -> None:
        route = self.link.route()
        if route is None or not self.owned:
            return
        self._sequence += 1
        self._count += 1
        offsets = [
            NewOffset(partition, self._count, -1, f"{self.name}-{self._sequence}-{self._count}")
            for partition in self.owned
        ]
        number = self._sequence
        request = CommitOffsets(
            number, self.group, route.epoch, self.member, self.generation, offsets, self.instance, number
        )
        ctx.send(route.to, request)

    # --- Responses ---

    def _answered(self, answer: GroupReply, ctx: Context) -> None:
        error = answer.error
        if error in _AGAIN:
            self.link.mark_unknown(ctx)
            ctx.set_timer(StepDue(), AGAIN_MS)
            return
        match answer:
            case GroupJoined(error=ErrorCode.MEMBER_ID_REQUIRED):
                self.member = answer.member
            case GroupJoined(error=ErrorCode.NONE):
                self.member, self.generation, self._joined = answer.member, answer.generation, answer
                self.state = "beating" if self.silent else "syncing"
            case GroupSynced(error=ErrorCode.NONE):
                self.owned = self.decode(answer.assignment)
                self.state = "beating"
            case ClassicHeartbeatDone(error=ErrorCode.NONE):
                ctx.set_timer(StepDue(), BEAT_MS)
                return
            case _:
                self._again(error)
        delay = 1_000 if error is ErrorCode.GROUP_MAX_SIZE_REACHED else 0
        if delay:
            ctx.set_timer(StepDue(), delay)
        else:
            self._step(ctx)

    def _again(self, error: ErrorCode) -> None:
        """Join the group again, with the same member id if the coordinator still knows it."""
        self.state = "joining"
        self.owned = []
        if error in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_INSTANCE_ID):
            self.member = ""
            self.silent = False
