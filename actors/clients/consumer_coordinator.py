"""Connects a consumer with its group: reads the partitions that the group assigns, and commits their positions.

The consumer reads an assigned partition from the group's committed offset, or from the configured start if nothing is
committed. When the group revokes a partition, the consumer stops fetching it at once and tells the application. The
application stops processing the partition and answers with `Release`. The consumer then commits the last position, and
gives the partition up only after that commit. So the next owner continues exactly there. A lost partition may already
have another owner, so its position cannot be committed.

An application that does not poll for too long leaves its group (Kafka's max.poll.interval.ms): the application may hang
while this actor's thread still sends heartbeats. When the application polls again, the member joins again.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from typing import NamedTuple, Protocol

import msgspec

from ..errors import NOT_AUTHORIZED, ErrorCode
from ..kernel import Context, Message, Timer, node_of
from ..messages.coordinators import CoordinatorsFound
from ..messages.envelope import Partition
from ..messages.groups import GroupHeartbeatDone, GroupReply, Plan, PlanTask
from ..messages.offsets import FetchOffsets, OffsetsCommitted, OffsetsFetched
from .commands import (
    AskCoordinator,
    Assignment,
    CommitPositions,
    Failure,
    LookUpCommitted,
    Membership,
    Release,
    Start,
    Subscribe,
    Why,
)
from .coordinator_discovery import CoordinatorDiscovery
from .coordinator_requests import CoordinatorRequests
from .group_member import GroupMember, MemberSettings
from .leadership_cache import LeadershipCache
from .offset_commits import CommitDue, OffsetCommitQueue, Positions
from .read_epochs import ReadEpochs

RELEASE_MS = 10_000
"""How long the last commit of a revoked partition may take. After that the member gives the partition up without it."""


LEAVE_MS = 2_000
"""How long the member tries to tell the coordinator that it leaves because the application does not poll."""


class GroupConsumerSettings(msgspec.Struct, frozen=True):
    """How a consumer takes part in its group. `start` is where to begin when nothing is committed."""

    member: MemberSettings
    start: Start
    max_poll_ms: int = 300_000


class AssignedPartition(NamedTuple):
    """An assigned partition and its start offset. Chunks of records carry the same generation."""

    topic: str
    partition: int
    start: Start
    generation: int  # tells chunks from before a seek or a new assignment from current ones


class ConsumerCoordinatorCallbacks(Protocol):
    """Tells an application about changes in its group."""

    def assigned(self, given: Sequence[AssignedPartition]) -> None:
        """The consumer reads these partitions from now on."""
        ...

    def alive_for(self, lease_ms: int) -> None:
        """The membership is certain for this many milliseconds. After that the application gets no records until the
        next call.
        """
        ...

    def revoking(self, places: Sequence[tuple[str, int]]) -> None:
        """The group takes these partitions back. Stop processing them, then send `Release`."""
        ...

    def lost(self, places: Sequence[tuple[str, int]], reason: str) -> None:
        """The group has taken these partitions away, and they may have other owners. Their positions cannot be
        committed any more.
        """
        ...

    def committed(self, token: object, failure: Failure | None) -> None:
        """The result of `CommitPositions`. None: every in-sync replica has the offsets. Otherwise the commit failed, or
        its outcome is unknown.
        """
        ...

    def offsets_committed(self, token: object, found: dict[tuple[str, int], tuple[int, str]]) -> None:
        """The answer to `LookUpCommitted`: (offset, metadata) per partition; offset -1 if nothing is committed."""
        ...

    def lookup_failed(self, token: object, failure: Failure) -> None:
        """`LookUpCommitted` was refused, or not answered in time."""
        ...

    def group_failed(self, failure: Failure) -> None:
        """The group refuses this consumer."""
        ...


class PollDue(Timer, frozen=True):
    """The application has not polled for too long."""


class LeaveDue(Timer, frozen=True):
    """The time for the last commits before leaving is over."""


class _StartOffsetsToken(NamedTuple):
    """The token of a request for the committed offsets at which assigned partitions start."""

    partitions: tuple[Partition, ...]


class _CommittedOffsetsToken(NamedTuple):
    """The token of an application's request for committed offsets."""

    token: object
    places: dict[Partition, tuple[str, int]]


class ConsumerCoordinator:
    """The membership of one consumer in one group. It calls `read` with the partitions that the consumer shall read."""

    def __init__(
        self,
        settings: GroupConsumerSettings,
        leadership: LeadershipCache,
        callbacks: ConsumerCoordinatorCallbacks,
        read: Callable[[Sequence[Assignment], Context], None],
        planner: Callable[[PlanTask], Plan] | None = None,
    ) -> None:
        self.settings = settings
        link = CoordinatorDiscovery(settings.member.group, leadership)
        self.member = GroupMember(settings.member, link, self, planner)
        self._leadership = leadership
        self._discovery = link
        self._coordinator_requests = CoordinatorRequests(leadership, self)
        self._callbacks = callbacks
        self._read = read
        self._subscription: Subscribe | None = None  # None: the application has not subscribed yet
        # The owned partitions; None: the start offset is not known yet.
        self._assignments: dict[Partition, Assignment | None] = {}
        self._reported_partitions: dict[
            tuple[str, int], Partition
        ] = {}  # the partitions that the application regards as its own
        self._epochs: defaultdict[Partition, ReadEpochs] = defaultdict(ReadEpochs)  # of the reported partitions
        self._commits = OffsetCommitQueue(self.member, link, self._name, callbacks.committed)
        self._generation = 0
        self._idle = False  # the member left because the application did not poll
        # The timeout for leaving, which starts after the last commit is settled; None: the member stays.
        self._leaving: int | None = None
        self._leave_sent = False
        # Answers with committed offsets; None: no answer.
        self._starts: deque[tuple[tuple[Partition, ...], OffsetsFetched | None]] = deque()
        self.has_left = False  # the member has left at the request of the application

    def start(self, ctx: Context) -> None:
        """Choose the first request ids. The owner calls this from its `on_start`."""
        self._commits.start(ctx)
        self._coordinator_requests.start(ctx)

    # --- Commands of the application ---

    def subscribe(self, command: Subscribe, ctx: Context) -> None:
        """Set the subscription; join the group if this consumer is not a member."""
        self._subscription = command
        self.polled(ctx)
        if not self._idle:
            self.member.subscribe(command.topics, command.pattern, ctx)

    def polled(self, ctx: Context) -> None:
        """The application has polled: restart the timeout of max.poll.interval.ms, and join again if it had expired."""
        ctx.set_timer(PollDue(), self.settings.max_poll_ms)
        if self._idle and self._subscription is not None:
            self._idle = False
            self.member.subscribe(self._subscription.topics, self._subscription.pattern, ctx)

    def release(self, command: Release, ctx: Context) -> None:
        """The application has stopped processing these partitions: commit their positions, then give them up."""
        partitions = [
            self._reported_partitions.pop(place) for place in command.places if place in self._reported_partitions
        ]
        named = {partition: self._name(partition) for partition in partitions}
        offsets = {partition: (command.offsets[at], "") for partition, at in named.items() if at in command.offsets}
        epochs = self._leader_epochs(offsets)
        for partition in partitions:
            self._epochs.pop(partition, None)
        if offsets:
            self._commits.add(None, offsets, RELEASE_MS, ctx, partitions, epochs)
        else:
            self._commits.release(partitions, ctx)

    def commit(self, command: CommitPositions, ctx: Context) -> None:
        """Commit the positions up to which the application has read."""
        offsets: Positions = {}
        for place, position in command.offsets.items():
            partition = self._reported_partitions.get(place)
            if partition is None:
                sentence = f"{place[0]}-{place[1]} is not assigned to this consumer: it cannot commit an offset there"
                self._on_commit_result(command.token, Failure(Why.REFUSED, sentence, ErrorCode.STALE_MEMBER_EPOCH))
                return
            offsets[partition] = position
        if offsets:
            self._commits.add(command.token, offsets, command.timeout_ms, ctx, (), self._leader_epochs(offsets))
        else:
            self._on_commit_result(command.token, None)

    def _leader_epochs(self, offsets: Positions) -> dict[Partition, int]:
        return {partition: self._epochs[partition].at(offset) for partition, (offset, _) in offsets.items()}

    def membership(self) -> Membership:
        member = self.member
        partitions = dict(self._reported_partitions)
        epochs = {place: self._epochs[partition] for place, partition in partitions.items()}
        group, instance = self._discovery.group, member.settings.instance
        return Membership(group, member.member, member.epoch, instance, partitions, epochs)

    def _on_commit_result(self, token: object, failure: Failure | None) -> None:
        if token is not None:
            self._callbacks.committed(token, failure)

    def on_seek(self, topic: str, index: int, start: Start, generation: int) -> None:
        """The application continues one of its partitions at another offset."""
        partition = self._reported_partitions.get((topic, index))
        if partition is not None and partition in self._assignments:
            self._assignments[partition] = Assignment(topic, index, start, generation, self._epochs[partition])

    def look_up(self, command: LookUpCommitted, ctx: Context) -> None:
        """Ask the coordinator for the committed offsets of the group."""
        asked: dict[Partition, tuple[str, int]] = {}
        for topic, index in command.places:
            known = self._leadership.topics.get(topic)
            if known is None or index >= known.partitions:
                sentence = f"this consumer does not know the partition {topic}-{index}: check its name"
                self._callbacks.lookup_failed(command.token, Failure(Why.UNKNOWN_TOPIC, sentence))
                return
            asked[Partition(known.id, index)] = (topic, index)
        query = FetchOffsets(0, self._discovery.group, -1, [*asked], require_stable=True)
        self._coordinator_requests.ask(
            AskCoordinator(_CommittedOffsetsToken(command.token, asked), query, command.timeout_ms), ctx
        )

    def leave(self, timeout_ms: int, ctx: Context) -> None:
        """Leave the group after the outstanding commits. `has_left` is true when this is done."""
        self._assignments.clear()
        self._read([], ctx)
        self._leaving = timeout_ms
        ctx.set_timer(LeaveDue(), timeout_ms)

    def settle(self, ctx: Context) -> None:
        """Finish the handling of an input: start the partitions whose offsets have arrived, and leave when no commit is
        outstanding. The owner calls this after every message and timer.
        """
        while self._starts:
            self._start_reading(*self._starts.popleft(), ctx)
        if self._leaving is not None and not self._commits and not self._leave_sent:
            self._leave_sent = True
            self.member.leave(self._leaving, ctx)

    # --- Messages and timers ---

    def on_message(self, message: Message, ctx: Context) -> bool:
        """Handle a message; return False if it does not belong to the group."""
        match message:
            case GroupHeartbeatDone():
                self.member.on_answer(message, ctx)
                self._commits.poll(ctx)
            case OffsetsCommitted():
                self._commits.on_answer(message, ctx)
            case GroupReply():
                self._coordinator_requests.on_reply(message, ctx)
            case _:
                return False
        return True

    def on_leadership_change(self, partitions: Sequence[Partition], ctx: Context) -> None:
        """Partitions have new leaders, so the group may have a new coordinator."""
        self._coordinator_requests.on_leadership_change(partitions, ctx)
        if self._discovery.may_have_moved(partitions):
            self._contact_coordinator(ctx)

    def found(self, message: CoordinatorsFound, ctx: Context) -> None:
        """Handle the answer to `FindCoordinator`: contact the coordinator."""
        self._coordinator_requests.on_found(message, ctx)
        if self._discovery.on_found(message, ctx):
            self._contact_coordinator(ctx)

    def on_peer_gone(self, node: str, ctx: Context) -> None:
        """This node will not answer any more: send its outstanding requests again."""
        self._coordinator_requests.on_peer_gone(node, ctx)
        route = self._discovery.route()
        if route is not None and node_of(route.to) == node:
            self._contact_coordinator(
                ctx
            )  # a restarted process receives it; if the node has failed, the leadership will move

    def _contact_coordinator(self, ctx: Context) -> None:
        self.member.heartbeat_now(ctx)
        self._commits.on_leadership_change(ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> bool:
        """Handle a timer; return False if it belongs to another object."""
        match timer:
            case CommitDue():
                self._commits.poll(ctx)
            case PollDue():
                self._stalled(ctx)
            case LeaveDue():
                self._commits.drop(Failure(Why.CLOSED, "the consumer was closed before the commit was answered"))
            case _:
                return self.member.on_timer(timer, ctx) or self._coordinator_requests.on_timer(timer, ctx)
        return True

    def _stalled(self, ctx: Context) -> None:
        if not self._reported_partitions and not self._assignments:
            return  # it owns no partition that another member could need
        self._idle = True
        seconds = self.settings.max_poll_ms // 1000
        self.lost(
            [*{**dict.fromkeys(self._reported_partitions.values()), **self._assignments}],
            f"the application did not poll for {seconds} s",
            ctx,
        )
        self.member.leave(LEAVE_MS, ctx)

    # --- Callbacks of the member ---

    def assigned(self, partitions: Sequence[Partition], ctx: Context) -> None:
        """The group has assigned these partitions: ask for their committed offsets."""
        self._assignments.update(dict.fromkeys(partitions))
        self._fetch_start_offsets(partitions, ctx)

    def session_renewed(self, lease_ms: int, ctx: Context) -> None:
        """The coordinator has confirmed the membership."""
        self._callbacks.alive_for(lease_ms)

    def revoke(self, partitions: Sequence[Partition], ctx: Context) -> None:
        """Stop fetching these partitions, and ask the application to release them."""
        self._stop_reading(partitions, ctx)
        for partition in partitions:
            self._reported_partitions[self._name(partition)] = partition
        self._callbacks.revoking([self._name(partition) for partition in partitions])

    def lost(self, partitions: Sequence[Partition], reason: str, ctx: Context) -> None:
        """The member has lost these partitions: drop them and their commits, and tell the application."""
        self._stop_reading(partitions, ctx)
        places = [place for place, partition in self._reported_partitions.items() if partition in set(partitions)]
        for place in places:
            self._epochs.pop(self._reported_partitions.pop(place), None)
        sentence = f"the group assigned these partitions to other members: {reason}"
        failure = Failure(Why.REFUSED, sentence, ErrorCode.STALE_MEMBER_EPOCH)
        self._commits.drop(failure)
        self._callbacks.lost([self._name(partition) for partition in partitions], reason)

    def refused(self, failure: Failure, ctx: Context) -> None:
        """The group refuses this member: tell the application."""
        self._callbacks.group_failed(failure)

    def left(self, ctx: Context) -> None:
        """The coordinator knows that the member has left."""
        if self._leaving is not None:
            self.has_left = True

    # --- Start offsets ---

    def _fetch_start_offsets(self, partitions: Sequence[Partition], ctx: Context) -> None:
        query = FetchOffsets(0, self._discovery.group, -1, list(partitions), require_stable=True)
        self._coordinator_requests.ask(AskCoordinator(_StartOffsetsToken(tuple(partitions)), query), ctx)

    def answered(self, token: object, answer: Message) -> None:
        """The coordinator has answered a request of this object or of the application."""
        assert isinstance(answer, OffsetsFetched), "the only request to the coordinator is FetchOffsets"
        if isinstance(token, _StartOffsetsToken):
            self._starts.append((token.partitions, answer))
        elif isinstance(token, _CommittedOffsetsToken):
            found = {token.places[kept.partition]: (kept.offset, kept.metadata) for kept in answer.offsets}
            self._callbacks.offsets_committed(token.token, found)

    def failed(self, token: object, failure: Failure) -> None:
        """A request failed. This object repeats its own requests as long as the partitions are assigned."""
        if isinstance(token, _StartOffsetsToken) and failure.error in NOT_AUTHORIZED:
            self._callbacks.group_failed(failure)
        elif isinstance(token, _StartOffsetsToken):
            self._starts.append((token.partitions, None))
        elif isinstance(token, _CommittedOffsetsToken):
            self._callbacks.lookup_failed(token.token, failure)

    def _start_reading(self, partitions: Sequence[Partition], answer: OffsetsFetched | None, ctx: Context) -> None:
        kept = [] if answer is None else [part for part in answer.offsets if part.error is ErrorCode.NONE]
        committed = {part.partition: part for part in kept}
        unknown = [partition for partition in partitions if self._waits(partition) and partition not in committed]
        given: list[AssignedPartition] = []
        for partition in partitions:
            if not self._waits(partition) or partition not in committed:
                continue
            offset = committed[partition].offset
            epochs = self._epochs[partition] = ReadEpochs(offset, committed[partition].leader_epoch)
            start = Start(offset) if offset >= 0 else self.settings.start
            self._generation -= 1  # negative, because the application counts its own generations upwards
            topic, index = self._name(partition)
            self._assignments[partition] = Assignment(topic, index, start, self._generation, epochs)
            self._reported_partitions[topic, index] = partition
            given.append(AssignedPartition(topic, index, start, self._generation))
        if given:
            self._callbacks.assigned(given)
            self._read([place for place in self._assignments.values() if place is not None], ctx)
        if unknown:
            self._fetch_start_offsets(unknown, ctx)

    def _waits(self, partition: Partition) -> bool:
        return partition in self._assignments and self._assignments[partition] is None

    def _stop_reading(self, partitions: Sequence[Partition], ctx: Context) -> None:
        for partition in partitions:
            self._assignments.pop(partition, None)
        self._read([place for place in self._assignments.values() if place is not None], ctx)

    # --- Names ---

    def _name(self, partition: Partition) -> tuple[str, int]:
        return self.member.names[partition.topic], partition.index
