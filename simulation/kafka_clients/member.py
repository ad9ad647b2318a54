"""The shared parts of members of both group protocols: the coordinator, taking and giving up partitions, and commits.

A subclass runs its protocol in `take_part`, and calls `reconcile` with the partitions that the member shall own. Its
heartbeats continue while the application releases partitions. A commit is sent once, as by `commitAsync`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

from ...actors.clients.commands import Close, CommitPositions, Failure, Release, Start, Subscribe, Why
from ...actors.clients.consumer_coordinator import AssignedPartition
from ...actors.clients.group_consumer import GroupConsumerCallbacks
from ...actors.errors import ErrorCode
from ...actors.kernel import Address, Context, Message
from ...actors.messages.consume import EARLIEST
from ...transport.kafka.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from ...transport.kafka.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
)
from ...transport.kafka.wire import Schema
from .client import BACKOFF_MS, NO_COORDINATOR, Future, Place, Setup, by_topic, spawn
from .consumer import KafkaConsumer

METADATA_AGE_MS = 2_000
RESTART_MS = 1_000
"""After this time the application tries again if the group has no place for it."""

FOR_EVER_MS = 1 << 40

_COMMIT_REFUSALS = (
    *NO_COORDINATOR,
    ErrorCode.UNKNOWN_MEMBER_ID,
    ErrorCode.ILLEGAL_GENERATION,
    ErrorCode.REBALANCE_IN_PROGRESS,
    ErrorCode.STALE_MEMBER_EPOCH,
    ErrorCode.FENCED_INSTANCE_ID,
    ErrorCode.GROUP_ID_NOT_FOUND,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.REQUEST_TIMED_OUT,
)


class Membership(NamedTuple):
    """The configuration of a member."""

    group: str
    instance: str | None  # None: the member is not static
    session_ms: int
    rebalance_ms: int
    topics: Sequence[str]  # all topics to which a member of the group may subscribe


class OwnershipChanged(Message, frozen=True):
    """An input without an effect, after which the checkers look at the member."""


class KafkaMember(KafkaConsumer):
    """Takes `Subscribe`, `CommitPositions`, `Release` and `Close`."""

    def __init__(self, setup: Setup, callbacks: GroupConsumerCallbacks, membership: Membership) -> None:
        super().__init__(setup, callbacks)
        self.application = callbacks
        self.membership = membership
        self.subscription: tuple[Sequence[str], str] | None = None  # topics and pattern
        self.member = ""
        self.epoch = 0  # the member epoch or the generation; 0 outside the group
        self.owned: set[Place] = set()
        self.closing = False
        self.nap = Future()  # the wait until the next heartbeat
        self._target: set[Place] = set()
        self._coordinator: str | None = None
        self._released: dict[tuple[Place, ...], Future] = {}
        self._revoking = False
        self._losses = 0  # a coroutine that began before a loss must not change the ownership any more
        self._generation = 0

    async def take_part(self) -> None:
        """Be a member until `closing` is set and all partitions are given up."""
        raise NotImplementedError

    def farewell(self) -> Schema | None:
        """Return the request with which the member leaves, or None."""
        raise NotImplementedError

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case Subscribe(topics, pattern):
                first, self.subscription = self.subscription is None, (topics, pattern)
                if first:
                    spawn(self._live())
            case CommitPositions(token, offsets):
                spawn(self._commit_for(token, offsets or {}))
            case Release(places, offsets):
                self._released.pop(tuple(places), Future()).resolve(offsets)
            case Close():
                self.closing = True
                self.reconcile(set())
                self.nap.resolve()

    async def _live(self) -> None:
        self.application.alive_for(FOR_EVER_MS)  # Kafka's consumers have no lease
        self.wanted = dict.fromkeys(self.membership.topics)
        spawn(self._watch_metadata())
        await self.take_part()
        request = self.farewell()
        if request is not None and self._coordinator is not None:
            connection = self.connection(self._coordinator, "group")
            if self.library.awaits_leave:
                await connection.ask(request)
            else:
                connection.tell(request)
        self.disconnect()
        self.application.closed()

    async def _watch_metadata(self) -> None:
        while True:
            self.refresh()
            await self.sleep(METADATA_AGE_MS if len(self.topics) == len(self.wanted) else 3 * BACKOFF_MS)

    async def rest(self, ms: int) -> None:
        """Wait until the next heartbeat is due, or until the member has given up partitions."""
        self.nap = self.sleep(ms)
        await self.nap

    # --- The coordinator ---

    async def ask_coordinator(self, request: Schema, wait_ms: int = 0) -> Any:  # noqa: ANN401
        """Return the response, or None after a pause if the request must be made again. It is not sent if the
        coordinator was unknown, because it may be outdated when the coordinator is found.
        """
        coordinator = self._coordinator
        if coordinator is None:
            self._coordinator = await self.find_coordinator(self.membership.group)
            return None
        response = await self.connection(coordinator, "group").ask(request, wait_ms)
        error = ErrorCode.NOT_COORDINATOR if response is None else _group_error(response)
        if error not in NO_COORDINATOR:
            return response
        if error != ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
            self._coordinator = None
        await self.sleep(BACKOFF_MS)
        return None

    # --- Partitions ---

    def reconcile(self, target: set[Place]) -> None:
        """Give up the partitions that are not in `target`, and then take the new ones."""
        self._target = set() if self.closing else target
        if self._revoking:
            return
        if self.owned - self._target:
            spawn(self._revoke(sorted(self.owned - self._target)))
        elif new := sorted(self._target - self.owned):
            self.owned.update(new)
            self.world.later(self.host, 0, partial(self.world.tell, self.host.name, "consumer", OwnershipChanged()))
            spawn(self._start_reading(new))

    def lose(self) -> None:
        """Drop all partitions without a commit, because the coordinator has removed this member."""
        self.application.lost(sorted(self.owned), "the coordinator has removed this member")
        self.positions.clear()
        self.owned, self._target, self._revoking, self.epoch = set(), set(), False, 0
        self._losses += 1

    async def _revoke(self, places: list[Place]) -> None:
        losses, self._revoking = self._losses, True
        for place in places:
            self.positions.pop(place, None)
        released = self._released[tuple(places)] = Future()
        self.application.revoking(places)
        last = await released
        if last and losses == self._losses:
            await self._commit({place: (offset, "") for place, offset in last.items()})
        if losses == self._losses:
            self.owned.difference_update(places)
            self._revoking = False
            self.reconcile(self._target)
            self.nap.resolve()

    def rewind(self) -> None:
        """Read again from the committed offsets, as an application does after an abort."""
        spawn(self._start_reading(sorted(self.positions)))

    async def _start_reading(self, places: list[Place]) -> None:
        """Ask for the committed offsets of new partitions, and read from there."""
        self._generation += 1
        generation = self._generation
        for place in places:
            self.read(place, generation, EARLIEST, paused=True)
        while waiting := [at for at in places if at in self.positions and self.positions[at].generation == generation]:
            topics = [OffsetFetchRequestTopics(*each) for each in by_topic(waiting)]
            group = OffsetFetchRequestGroup(self.membership.group, topics=topics)
            response = await self.ask_coordinator(OffsetFetchRequest(groups=[group], require_stable=True))
            if response is None:
                continue
            [found] = response.groups
            if found.error_code:
                self.give_up("OffsetFetch", found.error_code)
            errors = [each.error_code for topic in found.topics for each in topic.partitions]
            if ErrorCode.UNSTABLE_OFFSET_COMMIT in errors:
                await self.sleep(BACKOFF_MS)
                continue
            for topic in found.topics:
                for each in topic.partitions:
                    place = (topic.name, each.partition_index)
                    if place in self.positions and self.positions[place].generation == generation:
                        offset = each.committed_offset if each.committed_offset >= 0 else EARLIEST
                        self.application.assigned([AssignedPartition(*place, Start(offset), generation)])
                        self.read(place, generation, offset)
                        if each.committed_leader_epoch > self.leader_epoch(place):
                            self.learn(place, -1, each.committed_leader_epoch)  # its metadata is too old (KIP-320)
            self.proceed()
            return

    # --- Commits ---

    async def _commit_for(self, token: object, offsets: Mapping[Place, tuple[int, str]]) -> None:
        done = await self._commit(offsets)
        self.application.committed(token, None if done else Failure(Why.UNKNOWN_OUTCOME, "the commit has failed"))

    async def _commit(self, offsets: Mapping[Place, tuple[int, str]]) -> bool:
        if self._coordinator is None:
            return False
        parts = (
            (at[0], OffsetCommitRequestPartition(at[1], offset, -1, text)) for at, (offset, text) in offsets.items()
        )
        topics = [OffsetCommitRequestTopic(*each) for each in by_topic(parts)]
        group, instance = self.membership.group, self.membership.instance
        response = await self.ask_coordinator(OffsetCommitRequest(group, self.epoch, self.member, -1, instance, topics))
        if response is None:
            return False
        errors = [each.error_code for topic in response.topics for each in topic.partitions if each.error_code]
        for error in errors:
            if error not in _COMMIT_REFUSALS:
                self.give_up("OffsetCommit", error)
        return not errors


def _group_error(response: Any) -> int:  # noqa: ANN401
    """Return the error of a response that concerns the whole group."""
    if hasattr(response, "groups"):
        return int(response.groups[0].error_code)
    return int(response.topics[0].partitions[0].error_code if hasattr(response, "topics") else response.error_code)
