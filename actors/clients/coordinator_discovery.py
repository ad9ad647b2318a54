"""Finds the coordinator of a group or of a transactional id, as a client sees it.

The coordinator of a group is the leader of the partition that stores the group's state. A client follows the leadership
digest, so it knows a new coordinator as soon as its election is committed. It needs `FindCoordinator` only while the
topic for group state does not exist: a broker that receives this request creates the topic.

The owner calls `route` before each request. It calls `mark_unknown` when there is no route or the answer was
NOT_COORDINATOR. It passes `CoordinatorsFound` on, and checks `may_have_moved` when partitions have new leaders.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..errors import NOT_AUTHORIZED, ErrorCode
from ..kernel import Address, Context, Millis, address, node_of
from ..messages.coordinators import CoordinatorKind, CoordinatorsFound, FindCoordinator
from ..messages.envelope import Partition
from ..metadata.internal_topics import partition_of, topic_of
from .leadership_cache import LeadershipCache, Route

FIND_AGAIN_MS = 1_500
"""When to ask another broker: a broker may hold the request for up to one second."""


class CoordinatorDiscovery:
    """The coordinator of one group, or with that `kind` of one transactional id. The owner starts the `leadership`
    cache and passes messages to it.
    """

    def __init__(self, group: str, leadership: LeadershipCache, kind: CoordinatorKind = CoordinatorKind.GROUP) -> None:
        self._kind = kind
        self._topic = topic_of(kind)
        self.group = group
        self._leadership = leadership
        # From the answer of a broker, used while the topic is not known; None: no answer yet.
        self._route: Route | None = None
        self._request_id = 0  # the id of the request that is not answered; 0: none
        self._asked_at = Millis(0)

    def start(self, ctx: Context) -> None:
        """Start following the topic that stores the state of its coordinator."""
        self._leadership.want(self._topic.name, ctx)

    @property
    def partition(self) -> Partition | None:
        """The partition that stores the group's state; None while it is not known."""
        known = self._leadership.topics.get(self._topic.name)
        return None if known is None else Partition(known.id, partition_of(self.group, known.partitions))

    def route(self) -> Route | None:
        """The address of the coordinator and its leader epoch; None while it is not known."""
        partition = self.partition
        if partition is None:
            return self._route
        leader = self._leadership.route(partition)
        return None if leader is None else Route(self._at(node_of(leader.to)), leader.epoch)

    def may_have_moved(self, moved: Sequence[Partition]) -> bool:
        """Whether the group may have a new coordinator."""
        return self.partition in moved

    def mark_unknown(self, ctx: Context) -> None:
        """The coordinator is unknown or has changed: find the new one. Call `route` again soon."""
        if self.partition is not None:
            self._leadership.refresh(ctx)
            return
        self._route = None
        if self._request_id and ctx.now - self._asked_at < FIND_AGAIN_MS:
            return
        self._request_id, self._asked_at = ctx.random.getrandbits(40) | 1, ctx.now
        ctx.send(self._leadership.any_broker(), FindCoordinator(self._request_id, self._kind, [self.group]))

    def on_found(self, message: CoordinatorsFound, ctx: Context) -> bool:
        """Handle an answer; return True if `route` has a new result."""
        if message.id != self._request_id:
            return False
        self._request_id = 0
        self._leadership.want(self._topic.name, ctx)  # the topic exists now: follow its leaders
        place = message.places[0] if message.places else None
        if place is not None and place.error in NOT_AUTHORIZED:
            # Any broker refuses the group's requests too, and the owner then handles that answer.
            self._route = Route(self._at(node_of(self._leadership.any_broker())), -1)
            return True
        if place is None or place.error is not ErrorCode.NONE:
            return False
        self._route = Route(self._at(place.endpoint), place.leader_epoch)
        return True

    def _at(self, node: str) -> Address:
        return address(node, self._topic.actor)
