"""Answers `FindCoordinator`: the leader of the partition that stores the state of a group or transactional id.

Every broker can answer, since all know the metadata. If the topic for the coordinators' state does not exist, the
broker asks the controller to create it. The client's request waits for the topic, but at most one second; then the
answer is COORDINATOR_NOT_AVAILABLE, and clients ask again. The broker repeats its request to the controller until the
topic is in the metadata. A repeated request has no further effect.
"""

from __future__ import annotations

import msgspec

from ..errors import ErrorCode
from ..kernel import Address, Context, Timer
from ..messages.coordinators import (
    CoordinatorKind,
    CoordinatorPlace,
    CoordinatorsFound,
    CreateInternalTopic,
    FindCoordinator,
    InternalTopicCreated,
)
from ..messages.envelope import Partition
from ..metadata.controller_channel import ControllerChannel
from ..metadata.follower import MetadataFollower
from ..metadata.internal_topics import partition_of, topic_of
from .lifecycle import BrokerLifecycle

MAX_WAIT_MS = 1_000  # for the creation of the internal topic; then the client asks again
MAX_WAITING = 1_000
"""How many requests may wait at one broker. Further ones are answered with COORDINATOR_NOT_AVAILABLE at once."""

MAX_KEYS = 100_000
"""The most keys in one request. An admin client names all groups that it wants to describe."""

RETRY_MS = 100


class LookupTimer(Timer, frozen=True):
    """A request has waited long enough for the creation of the topic."""

    number: int


class InternalTopicTimer(Timer, frozen=True):
    """The topic does not exist yet: ask the controller again."""

    name: str


class _Waiting(msgspec.Struct, frozen=True):
    sender: Address
    request: FindCoordinator


class CoordinatorLookup:
    """Answers the requests to one broker, and keeps those that wait for a new topic."""

    def __init__(
        self,
        broker: int,
        controllers: ControllerChannel,
        lifecycle: BrokerLifecycle,
        metadata: MetadataFollower,
    ) -> None:
        self._broker = broker
        self._controllers = controllers
        self._lifecycle = lifecycle
        self._metadata = metadata
        self._waiting: dict[int, _Waiting] = {}
        self._create_request_ids: dict[str, int] = {}  # by topic: the id of the newest request to create it
        self._last_id = 0

    def find(self, sender: Address, request: FindCoordinator, ctx: Context) -> None:
        """Answer a `FindCoordinator` request at once, or when the topic for the coordinator's state exists."""
        topic = topic_of(request.kind).name
        if self._metadata.image.topic(topic) is not None or len(self._waiting) >= MAX_WAITING:
            ctx.send(sender, self._answer(request))
            return
        self._last_id += 1
        self._waiting[self._last_id] = _Waiting(sender, request)
        ctx.set_timer(LookupTimer(self._last_id), MAX_WAIT_MS)
        if topic not in self._create_request_ids:
            self._ask(topic, ctx)

    def adopted(self, ctx: Context) -> None:
        """The metadata has changed: answer the waiting requests if their topic exists now."""
        if not self._create_request_ids:
            return
        for topic in [topic for topic in self._create_request_ids if self._metadata.image.topic(topic) is not None]:
            del self._create_request_ids[topic]
            ctx.cancel_timer(InternalTopicTimer(topic))
        for number, waiting in list(self._waiting.items()):
            if topic_of(waiting.request.kind).name not in self._create_request_ids:
                self._release(number, ctx)

    def created(self, answer: InternalTopicCreated, ctx: Context) -> None:
        """Handle the controller's answer. Only the metadata shows that the topic exists. If another controller is
        active, ask that one at once.
        """
        for topic, asked in self._create_request_ids.items():
            if asked != answer.id or answer.error is not ErrorCode.NOT_CONTROLLER:
                continue
            if answer.leader in self._controllers and answer.leader != self._controllers.active:
                self._controllers.active = answer.leader
                self._ask(topic, ctx)
                return

    def on_timer(self, timer: LookupTimer | InternalTopicTimer, ctx: Context) -> None:
        """Answer a request that has waited long enough, or ask the controller again."""
        match timer:
            case LookupTimer(number):
                self._release(number, ctx)
            case InternalTopicTimer(name):
                if name in self._create_request_ids:
                    self._ask(name, ctx)

    def _release(self, number: int, ctx: Context) -> None:
        waiting = self._waiting.pop(number, None)
        if waiting is not None:
            ctx.cancel_timer(LookupTimer(number))
            ctx.send(waiting.sender, self._answer(waiting.request))

    def _ask(self, topic: str, ctx: Context) -> None:
        self._last_id += 1
        self._create_request_ids[topic] = self._last_id
        request = CreateInternalTopic(self._last_id, self._broker, self._lifecycle.broker_epoch, topic)
        self._controllers.ask(request, ctx)
        ctx.set_timer(InternalTopicTimer(topic), RETRY_MS)

    def _answer(self, request: FindCoordinator) -> CoordinatorsFound:
        if len(request.keys) > MAX_KEYS:
            reason = f"A request names at most {MAX_KEYS} keys, this one has {len(request.keys)}."
            return refusal(request, ErrorCode.INVALID_REQUEST, reason)
        return CoordinatorsFound(request.id, [self._place(request.kind, key) for key in request.keys])

    def _place(self, kind: CoordinatorKind, key: str) -> CoordinatorPlace:
        image = self._metadata.image
        topic = image.topic(topic_of(kind).name)
        if topic is None:
            reason = f"{topic_of(kind).name} has not been created yet: try again."
            return CoordinatorPlace(key, ErrorCode.COORDINATOR_NOT_AVAILABLE, reason=reason)
        state = image.partitions[Partition(topic.id, partition_of(key, topic.partitions))]
        leader = image.brokers.get(state.leader)
        if leader is None:
            reason = f"{image.name(state.partition)} has no leader now: try again."
            return CoordinatorPlace(key, ErrorCode.COORDINATOR_NOT_AVAILABLE, reason=reason)
        return CoordinatorPlace(key, ErrorCode.NONE, leader.id, leader.endpoint, state.leader_epoch)


def refusal(request: FindCoordinator, error: ErrorCode, reason: str) -> CoordinatorsFound:
    """Return the same error for every key of the request."""
    return CoordinatorsFound(request.id, [CoordinatorPlace(key, error, reason=reason) for key in request.keys])
