"""Requests of a client to the coordinators of groups and of transactional ids.

The client sends a request about one group to its coordinator until a coordinator answers, also when the coordinator
changes meanwhile. Every such request may be repeated: a description changes nothing, and setting an offset twice has
the same effect as once. If a repeated deletion finds no group, the first request has deleted it.

To list all groups, the client asks all brokers, since each coordinator knows only its own groups. The list is complete
when every leader of a partition of the group topic has answered. If one of these partitions gets a new leader, the
client starts again: a group may have moved from a broker that was not asked yet to one that has already answered.
While the topic does not exist there are no groups, so the client does not wait for a broker that may be dead.
Transactional ids are listed in the same way.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

import msgspec

from ..errors import ErrorCode
from ..kernel import Address, Context, Message, Millis, Timer, address, node_of
from ..messages.coordinators import CoordinatorKind, CoordinatorsFound
from ..messages.envelope import Denied, Partition
from ..messages.group_admin import DeleteGroup, GroupsListed, ListGroups
from ..messages.groups import GroupReply, GroupRequest
from ..messages.offsets import OffsetsFetched
from ..messages.transactions import (
    AbortTransaction,
    EndTransaction,
    ListTransactions,
    TransactionAnswer,
    TransactionRequest,
    TransactionsListed,
)
from ..metadata.internal_topics import GROUP_OFFSETS, TRANSACTIONS, internal_topic
from .commands import AskAllCoordinators, AskCoordinator, Failure, Why
from .coordinator_discovery import CoordinatorDiscovery
from .leadership_cache import LeadershipCache, backoff_ms

ANSWER_MS = 2_000
"""How long to wait for an answer before asking again: a coordinator answers a change after its commit."""

_LATER = {
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.FENCED_LEADER_EPOCH,
    ErrorCode.UNKNOWN_LEADER_EPOCH,
    ErrorCode.NOT_ENOUGH_REPLICAS,
    ErrorCode.REQUEST_TIMED_OUT,
    ErrorCode.UNSTABLE_OFFSET_COMMIT,
    ErrorCode.CONCURRENT_TRANSACTIONS,
}
_SAME_COORDINATOR = {
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.UNSTABLE_OFFSET_COMMIT,
    ErrorCode.CONCURRENT_TRANSACTIONS,
}


class CoordinatorRequestCallbacks(Protocol):
    """Receives the answers and failures of requests to group coordinators."""

    def answered(self, token: object, answer: Message) -> None:
        """The coordinator's answer, without an error; or the list of all groups."""
        ...

    def failed(self, token: object, failure: Failure) -> None:
        """The request was refused, or not answered in time."""
        ...


class CoordinatorRequestDue(Timer, frozen=True):
    """Time to send a request (again), or its deadline has passed."""

    id: int


class _PendingRequest:
    """A request to the coordinator of one group."""

    def __init__(self, command: AskCoordinator, leadership: LeadershipCache, now: Millis) -> None:
        self.command = command
        self.deadline = Millis(now + command.timeout_ms)
        request = command.request
        if isinstance(request, TransactionRequest):
            self.discovery = CoordinatorDiscovery(request.transactional_id, leadership, CoordinatorKind.TRANSACTION)
            self.subject = f"transactional id {request.transactional_id}"
        else:
            self.discovery = CoordinatorDiscovery(request.group, leadership)
            self.subject = f"group {request.group}"
        self.attempt = 0
        self.awaited_node: Address | None = None  # the node that was asked and has not answered
        self.outcome_unknown = False  # a request was sent and never answered: it may have been done
        self.unstable = False  # the last answer was that an open transaction may change the offsets

    def refusal(self, error: ErrorCode, reason: str) -> Failure:
        """Return the failure after a final refusal of the last attempt."""
        request, sentence = self.command.request, reason or f"{self.subject}: {error.name}"
        # An earlier attempt may have ended the transaction before its producer lost its epoch, its id or its rights.
        if isinstance(request, EndTransaction) and error is not ErrorCode.INVALID_TXN_STATE and self.attempt > 1:
            return Failure(Why.UNKNOWN_OUTCOME, sentence, error)
        if isinstance(request, AbortTransaction) and self.outcome_unknown:
            return Failure(Why.UNKNOWN_OUTCOME, f"{sentence} An unanswered attempt may have aborted it.", error)
        return Failure(Why.REFUSED, sentence, error)


class _PendingListing:
    """A request to all brokers for their groups, or for their transactional ids."""

    def __init__(self, command: AskAllCoordinators, leadership: LeadershipCache, now: Millis) -> None:
        self.command = command
        self.topic = TRANSACTIONS if command.transactions else GROUP_OFFSETS
        self.earlier_request = leadership.last_request  # its answer may be older than the first group
        self.deadline = Millis(now + command.timeout_ms)
        self.attempt = 0
        self.listings: dict[str, list[GroupsListed | TransactionsListed]] = {}  # the complete answers by node
        self.parts: dict[str, list[GroupsListed | TransactionsListed]] = {}  # the incomplete ones

    def next_start(self, node: str) -> int:
        return self.parts[node][-1].rest if node in self.parts else 0


class CoordinatorRequests:
    """All group requests of one admin client."""

    def __init__(self, leadership: LeadershipCache, callbacks: CoordinatorRequestCallbacks) -> None:
        self._leadership = leadership
        self._callbacks = callbacks
        self._pending: dict[int, _PendingRequest | _PendingListing] = {}
        self._next_id = 0

    def start(self, ctx: Context) -> None:
        """Choose the first request id. The owner calls this from its `on_start`."""
        self._next_id = ctx.random.getrandbits(40)

    def ask(self, command: AskCoordinator | AskAllCoordinators, ctx: Context) -> None:
        """Add a request and send it."""
        self._next_id += 1
        pending: _PendingRequest | _PendingListing
        if isinstance(command, AskCoordinator):
            pending = _PendingRequest(command, self._leadership, ctx.now)
            pending.discovery.start(ctx)
        else:
            pending = _PendingListing(command, self._leadership, ctx.now)
            self._leadership.want(pending.topic, ctx)
        self._pending[self._next_id] = pending
        self._attempt(self._next_id, ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> bool:
        """Handle a timer; return False if it belongs to another object."""
        if not isinstance(timer, CoordinatorRequestDue):
            return False
        if timer.id in self._pending:
            self._attempt(timer.id, ctx)
        return True

    def on_leadership_change(self, partitions: Sequence[Partition], ctx: Context) -> None:
        """Partitions have new leaders: send requests that wait for a replaced coordinator to the new one."""
        for number, pending in [*self._pending.items()]:
            if isinstance(pending, _PendingRequest):
                route = pending.discovery.route()
                if pending.awaited_node is None or (route is not None and route.to != pending.awaited_node):
                    self._attempt(number, ctx)
                continue
            known = self._leadership.topics.get(pending.topic)
            if known is not None and any(moved.topic == known.id for moved in partitions):
                pending.listings.clear()
                pending.parts.clear()
            if not pending.listings:
                self._attempt(number, ctx)

    def on_peer_gone(self, node: str, ctx: Context) -> None:
        """This node will not answer any more: ask again soon."""
        for number, pending in [*self._pending.items()]:
            if (
                isinstance(pending, _PendingRequest)
                and pending.awaited_node is not None
                and node_of(pending.awaited_node) == node
            ):
                pending.awaited_node = None
                pending.outcome_unknown = True
                self._retry_in(number, backoff_ms(pending.attempt, ctx), ctx)

    def close(self, failure: Failure) -> None:
        """Fail all outstanding requests."""
        for pending in self._pending.values():
            self._callbacks.failed(pending.command.token, failure)
        self._pending.clear()

    # --- Answers ---

    def on_found(self, message: CoordinatorsFound, ctx: Context) -> None:
        """Handle the answer to `FindCoordinator`: send the waiting requests to the coordinator."""
        for number, pending in [*self._pending.items()]:
            if (
                isinstance(pending, _PendingRequest)
                and pending.discovery.on_found(message, ctx)
                and pending.awaited_node is None
            ):
                self._attempt(number, ctx)

    def on_reply(self, reply: GroupReply | TransactionAnswer | TransactionsListed, ctx: Context) -> None:
        """Handle the answer of a coordinator."""
        pending = self._pending.get(reply.id)
        if not isinstance(pending, _PendingRequest):
            return
        pending.unstable = _is_unstable(reply)
        error = ErrorCode.UNSTABLE_OFFSET_COMMIT if pending.unstable else reply.error
        if error in _LATER:
            pending.awaited_node = None
            pending.outcome_unknown = pending.outcome_unknown or reply.error is ErrorCode.REQUEST_TIMED_OUT
            if error not in _SAME_COORDINATOR:
                pending.discovery.mark_unknown(ctx)
            self._retry_in(reply.id, backoff_ms(pending.attempt, ctx), ctx)
            return
        again = pending.outcome_unknown and isinstance(pending.command.request, DeleteGroup)
        if reply.error is ErrorCode.NONE or (again and reply.error is ErrorCode.GROUP_ID_NOT_FOUND):
            self._remove_pending(reply.id, ctx)
            self._callbacks.answered(pending.command.token, reply)
        else:
            self._fail(reply.id, pending.refusal(reply.error, reply.reason), ctx)

    def on_denied(self, denial: Denied, ctx: Context) -> None:
        """A node refuses a request, because the user of this client lacks the right or was deleted."""
        pending = self._pending.get(denial.id)
        if isinstance(pending, _PendingRequest):
            self._fail(denial.id, pending.refusal(denial.error, denial.reason), ctx)
        elif pending is not None:
            self._fail(denial.id, Failure(Why.REFUSED, denial.reason, denial.error), ctx)

    def on_listed(self, sender: Address, reply: GroupsListed | TransactionsListed, ctx: Context) -> None:
        """Handle the list of one broker, or the description of a transactional id."""
        pending = self._pending.get(reply.id)
        if not isinstance(pending, _PendingListing):
            if isinstance(reply, TransactionsListed):
                self.on_reply(reply, ctx)
            return
        if reply.error is not ErrorCode.NONE:
            self._retry_in(reply.id, backoff_ms(pending.attempt, ctx), ctx)
            return
        node = node_of(sender)
        if reply.start < 0:
            pending.parts.pop(node, None)
        elif node in pending.listings or reply.start != pending.next_start(node):
            return  # the answer to a repeated request
        pending.parts.setdefault(node, []).append(reply)
        if reply.rest >= 0:
            self._request_part(reply.id, pending, node, ctx)
            return
        pending.listings[node] = pending.parts.pop(node)
        if self._has_all_listings(pending):
            self._finish_listing(reply.id, pending, ctx)

    def _has_all_listings(self, gathering: _PendingListing) -> bool:
        known = self._leadership.topics.get(gathering.topic)
        if known is None:
            return gathering.listings.keys() >= {*self._leadership.brokers.values()}
        routes = [self._leadership.route(Partition(known.id, index)) for index in range(known.partitions)]
        return all(route is not None and node_of(route.to) in gathering.listings for route in routes)

    # --- Requests ---

    def _attempt(self, number: int, ctx: Context) -> None:
        pending = self._pending[number]
        if ctx.now >= pending.deadline:
            self._fail(number, self._timeout_failure(pending), ctx)
        elif isinstance(pending, _PendingRequest):
            self._send_to_coordinator(number, pending, ctx)
        elif pending.listings and self._leadership.missing_after(pending.earlier_request, pending.topic):
            self._finish_listing(number, pending, ctx)
        else:
            self._request_listings(number, pending, ctx)

    def _send_to_coordinator(self, number: int, pending: _PendingRequest, ctx: Context) -> None:
        route = pending.discovery.route()
        if route is None:
            if self._leadership.answered:
                pending.discovery.mark_unknown(ctx)
            self._retry_in(number, backoff_ms(pending.attempt, ctx), ctx)
            return
        pending.attempt += 1
        pending.outcome_unknown = pending.outcome_unknown or pending.awaited_node is not None
        pending.awaited_node = route.to
        request = msgspec.structs.replace(pending.command.request, id=number)
        if isinstance(request, GroupRequest):
            request = msgspec.structs.replace(request, leader_epoch=route.epoch)
        ctx.send(route.to, request)
        self._retry_in(number, ANSWER_MS, ctx)

    def _request_listings(self, number: int, gathering: _PendingListing, ctx: Context) -> None:
        brokers = self._leadership.brokers
        for broker in sorted(brokers):
            if brokers[broker] not in gathering.listings:
                self._request_part(number, gathering, brokers[broker], ctx)
        gathering.attempt += 1
        self._retry_in(number, backoff_ms(gathering.attempt + 2, ctx), ctx)

    def _request_part(self, number: int, gathering: _PendingListing, node: str, ctx: Context) -> None:
        """One answer with all ids would stall the other clients of the broker."""
        topic = internal_topic(gathering.topic)
        assert topic is not None, "the name belongs to an internal topic"
        command, start = gathering.command, gathering.next_start(node)
        request = (
            ListTransactions(number, command.states, start)
            if command.transactions
            else ListGroups(number, command.states, command.kinds, start)
        )
        ctx.send(address(node, topic.actor), request)

    def _retry_in(self, number: int, delay_ms: int, ctx: Context) -> None:
        left = max(0, self._pending[number].deadline - ctx.now)
        ctx.set_timer(CoordinatorRequestDue(number), min(delay_ms, left))

    # --- Outcomes ---

    def _finish_listing(self, number: int, pending: _PendingListing, ctx: Context) -> None:
        self._remove_pending(number, ctx)
        answers = [part for node in sorted(pending.listings) for part in pending.listings[node]]
        token = pending.command.token
        if pending.command.transactions:
            ids = [one for answer in answers if isinstance(answer, TransactionsListed) for one in answer.transactions]
            ids.sort(key=lambda one: one.transactional_id)
            self._callbacks.answered(token, TransactionsListed(number, ErrorCode.NONE, ids))
        else:
            groups = [group for answer in answers if isinstance(answer, GroupsListed) for group in answer.groups]
            groups.sort(key=lambda group: group.group)
            self._callbacks.answered(token, GroupsListed(number, ErrorCode.NONE, groups))

    def _remove_pending(self, number: int, ctx: Context) -> None:
        del self._pending[number]
        ctx.cancel_timer(CoordinatorRequestDue(number))

    def _fail(self, number: int, failure: Failure, ctx: Context) -> None:
        token = self._pending[number].command.token
        self._remove_pending(number, ctx)
        self._callbacks.failed(token, failure)

    def _timeout_failure(self, pending: _PendingRequest | _PendingListing) -> Failure:
        if not self._leadership.answered:
            return self._leadership.unreachable()
        if isinstance(pending, _PendingListing):
            what = "transactions" if pending.command.transactions else "groups"
            return Failure(Why.TIMED_OUT, f"not every broker listed its {what} in time: try again")
        if pending.unstable:
            sentence = f"an open transaction may still change the offsets of {pending.subject}"
            return Failure(Why.TIMED_OUT, f"{sentence}: `barnabas transaction describe` shows it")
        return Failure(
            Why.TIMED_OUT, f"the coordinator of {pending.subject} did not answer in time: are enough brokers up?"
        )


def _is_unstable(reply: Message) -> bool:
    """Whether an open transaction may still change one of the requested offsets."""
    return isinstance(reply, OffsetsFetched) and any(
        each.error is ErrorCode.UNSTABLE_OFFSET_COMMIT for each in reply.offsets
    )
