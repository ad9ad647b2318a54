"""The admin client: sends changes to the active controller, and requests to any broker.

A request keeps its id when it is repeated, and the controllers remember the ids. So a lost answer leads to a repeated
request, but never to a second topic.

The client sends a change to the active controller. A controller that is not active names the active one in its answer;
if it names none, the client tries the others in turn. If the answer names another controller, the client asks that one
at once: it was elected in a later epoch, so the number of such steps is limited by the number of elections. A
controller that names itself has been elected but is not active yet, perhaps for a long time, so the client pauses
before it asks again. Each time that the client asks a controller, it accepts one answer and ignores copies.

The client reports a topic as created, or as grown, once the leadership digest has a leader for each of its partitions.
So the application can produce to the topic immediately. Each answer names the metadata offset up to which it is true.
If a broker's metadata is older than what this client has already seen, the client asks again: an application always
reads its own changes, and never an older state than before.

Another client may have created a topic a moment ago. So if a broker does not know a topic, the client asks the active
controller too. If that one is silent, the broker's answer counts.

A controller of an earlier release would drop a request of a later cluster level without an answer. So before such a
request the client asks the controller something that every release answers, and reads its level from the envelope.

A broker that reaches no majority of the controllers may be the only one that is cut off. So the client then asks all
other brokers, and prefers the answer of one that has a majority.
"""

from __future__ import annotations

from operator import attrgetter
from typing import Protocol

from ..errors import ErrorCode
from ..kernel import Actor, Address, Context, Message, Millis, Timer, address, node_of
from ..messages.admin import (
    AdminAnswer,
    AdminDone,
    AdminRequest,
    ConfigsDescribed,
    MetadataAnswer,
    QueryAnswer,
)
from ..messages.consume import OffsetsFound
from ..messages.coordinators import CoordinatorsFound
from ..messages.delete_records import RecordsDeleted
from ..messages.describe_cluster import Describe, Described
from ..messages.envelope import Denied, PeerBack, PeerGone, TopicId
from ..messages.group_admin import GroupsListed
from ..messages.groups import GroupReply
from ..messages.leadership import Leadership, LeadershipUpdate
from ..messages.transactions import TransactionAnswer, TransactionsListed
from ..metadata.authorizer import NO_AUTHORIZER
from .commands import (
    AlterCluster,
    AskAllCoordinators,
    AskCoordinator,
    Close,
    DescribeCluster,
    Failure,
    LookUp,
    QueryBroker,
    RemoveRecords,
    Why,
)
from .coordinator_requests import CoordinatorRequests
from .delete_records import UNKNOWN_MS, DeletionRequests
from .leadership_cache import LeadershipCache, backoff_ms
from .offset_lookup import OffsetLookup, OffsetLookupResult
from .offset_queries import OffsetQueries

# How long to wait for an answer before asking again: the controller answers a creation after its commit.
ANSWER_MS = 2_000
AGAIN_MS = 100  # between two checks of a topic that has no leaders yet
CONFIRM_MS = 1_000  # how long other nodes may take to correct a broker that lacks a topic or a majority

_Answer = Described | QueryAnswer

# Retriable when a broker says so, but the controller knows all topics.
_NO_SUCH_TOPIC = (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID)


class AdminCallbacks(Protocol):
    """Receives the outcomes: one per token. None of these methods may raise."""

    def answered(self, token: object, answer: Message) -> None:
        """The answer to a command, without an error."""
        ...

    def failed(self, token: object, failure: Failure) -> None:
        """The command failed, or its outcome is unknown (`Why.UNKNOWN_OUTCOME`)."""
        ...

    def closed(self) -> None:
        """The client has closed. No other callback follows."""
        ...


class OffsetsLookedUp(Message, frozen=True):
    """Local message: the answer to `LookUp`, with (offset, timestamp) of each (topic, partition)."""

    found: dict[tuple[str, int], tuple[int, int]]


class RecordsRemoved(Message, frozen=True):
    """Local message: the answer to `RemoveRecords`, with the new log start offset of each partition."""

    starts: dict[int, int]


class _LocalAnswers:
    """Passes the outcomes of offset lookups and of deletions of records on to the admin's callbacks, as messages."""

    def __init__(self, callbacks: AdminCallbacks) -> None:
        self._callbacks = callbacks

    def offsets(self, token: object, found: dict[tuple[str, int], tuple[int, int]]) -> None:
        self._callbacks.answered(token, OffsetsLookedUp(found))

    def lookup_failed(self, token: object, failure: Failure) -> None:
        self._callbacks.failed(token, failure)

    def deleted(self, token: object, starts: dict[int, int]) -> None:
        self._callbacks.answered(token, RecordsRemoved(starts))

    failed = lookup_failed


class AdminDue(Timer, frozen=True):
    """Time to repeat a request, or its deadline has passed."""

    id: int


class LeadersWanted(Timer, frozen=True):
    """Time to ask for the leaders of the topics that were just created or extended, all in one request."""


class _PendingCommand:
    """An admin command that is not complete yet, and the state of its request."""

    __slots__ = (
        "attempt",
        "awaited_node",
        "changed_topic",
        "command",
        "deadline",
        "done",
        "majority_lost_at",
        "next_controller",
        "probing",
        "sent",
        "unconfirmed",
    )

    def __init__(self, command: AlterCluster | DescribeCluster | QueryBroker, deadline: Millis) -> None:
        self.command = command
        self.deadline = deadline
        self.attempt = 0
        self.sent = False  # whether a request was sent at least once
        self.probing = False  # the client has asked `awaited_node` only to learn its level
        self.changed_topic: TopicId | None = None  # the topic was created or has more partitions, and waits for leaders
        self.done: AdminDone | None = None  # the controller's answer, kept until the topic has leaders
        self.awaited_node: Address | None = None  # the node that was asked last and has not answered
        self.next_controller: Address | None = None  # the controller to ask next, if an answer named one
        self.unconfirmed: _Answer | None = None  # a broker's answer that is in doubt, while other nodes are asked
        self.majority_lost_at = -1  # from the last description, also from a broker that does not serve yet


class AdminActor(Actor):
    """An admin client: creates, changes, deletes and describes the resources of a cluster."""

    def __init__(self, leadership: LeadershipCache, callbacks: AdminCallbacks) -> None:
        self.leadership = leadership
        self._callbacks = callbacks
        self._lookup = OffsetLookup(self.leadership, ANSWER_MS)
        self._lookups = OffsetQueries(self._lookup, _LocalAnswers(callbacks), UNKNOWN_MS)
        self._deletions = DeletionRequests(self.leadership, self._lookup, _LocalAnswers(callbacks))
        self._groups = CoordinatorRequests(self.leadership, callbacks)
        self._pending: dict[int, _PendingCommand] = {}
        self._awaiting_leaders: list[int] = []  # the ids of requests for whose leaders the client has not asked yet
        self._next_id = 0
        self._newest_metadata_offset = -1  # the metadata offset of the newest answer

    def on_start(self, ctx: Context) -> None:
        self._next_id = ctx.random.getrandbits(40)
        self._lookup.start(ctx)
        self._deletions.start(ctx)
        self._groups.start(ctx)
        self.leadership.start(ctx)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case AlterCluster() | DescribeCluster() | QueryBroker():
                self._next_id += 1
                self._pending[self._next_id] = _PendingCommand(message, Millis(ctx.now + message.timeout_ms))
                self._attempt(self._next_id, ctx)
            case RemoveRecords():
                self._deletions.delete(message, ctx)
            case RecordsDeleted():
                self._deletions.on_deleted(message, ctx)
            case OffsetsFound():
                self._on_offsets(self._lookup.on_found(message, ctx), ctx)
            case LookUp():
                self._lookups.ask(message, ctx)
            case AskCoordinator() | AskAllCoordinators():
                self._groups.ask(message, ctx)
            case GroupReply() | TransactionAnswer():
                self._groups.on_reply(message, ctx)
            case GroupsListed() | TransactionsListed():
                self._groups.on_listed(sender, message, ctx)
            case CoordinatorsFound():
                self._groups.on_found(message, ctx)
            case _ if isinstance(message, AdminAnswer):
                self._on_done(sender, message, ctx)
            case Described() | QueryAnswer():
                self._on_answer(sender, message, ctx)
            case Denied() if message.id in self._pending:
                self._fail(message.id, Failure(Why.REFUSED, message.reason, message.error), ctx)
            case Denied():
                self._groups.on_denied(message, ctx)
            case Leadership() | LeadershipUpdate():
                moved = self.leadership.on_message(message, ctx)
                self._lookup.on_leadership_change(moved)
                self._deletions.on_leadership_change(moved)
                self._groups.on_leadership_change(moved, ctx)
                self._complete_topics_with_leaders(ctx)
                if isinstance(message, Leadership):
                    self._send_unsent(ctx)
            case PeerGone(node=node):
                self.leadership.on_peer_gone(node, ctx)
                self._retry_requests_to(node, ctx)
                self._groups.on_peer_gone(node, ctx)
            case PeerBack(node=node):
                self._retry_requests_to(node, ctx)
                self._groups.on_peer_gone(node, ctx)
            case Close():
                closed = Failure(Why.CLOSED, "the admin client was closed")
                self._deletions.close(closed)
                self._lookups.close(closed)
                self._groups.close(closed)
                for request_id in [*self._pending]:
                    self._fail(request_id, closed, ctx)
                self._callbacks.closed()
        self._on_offsets(self._lookup.poll(ctx), ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        subs = (self.leadership, self._deletions, self._groups)
        if isinstance(timer, LeadersWanted):
            self._request_leaders(ctx)
        elif (
            not any(sub.on_timer(timer, ctx) for sub in subs)
            and isinstance(timer, AdminDue)
            and timer.id in self._pending
        ):
            self._attempt(timer.id, ctx)
        self._on_offsets(self._lookup.poll(ctx), ctx)

    def _on_offsets(self, answers: list[OffsetLookupResult], ctx: Context) -> None:
        for answer in answers:
            if not self._lookups.drain(answer):
                self._deletions.drain(answer)
        self._deletions.poll(ctx)

    # --- Requests ---

    def _attempt(self, request_id: int, ctx: Context) -> None:
        pending = self._pending[request_id]
        if pending.unconfirmed is not None:  # no other node has answered
            self._deliver(pending.unconfirmed, ctx)
            return
        if ctx.now >= pending.deadline:
            self._fail(request_id, self._timeout_failure(pending, ctx), ctx)
            return
        if pending.changed_topic is not None:
            self.leadership.refresh(ctx)
            self._retry_in(request_id, AGAIN_MS, ctx)
            return
        command = pending.command
        if isinstance(command, DescribeCluster | QueryBroker):
            self._send_query(request_id, pending, command, ctx)
            return
        to = pending.next_controller or self.leadership.any_controller(pending.attempt)
        pending.next_controller = None
        if to is None:
            self.leadership.refresh(ctx)
            self._retry_in(request_id, backoff_ms(pending.attempt, ctx), ctx)
            return
        pending.attempt += 1
        pending.sent = True
        pending.awaited_node = to
        request = command.request(request_id, ctx.incarnation)
        pending.probing = request.since_level > ctx.levels.of(node_of(to))
        ctx.send(to, Describe(request_id, []) if pending.probing else request)
        self._retry_in(request_id, ANSWER_MS, ctx)

    def _send_query(
        self, request_id: int, pending: _PendingCommand, command: DescribeCluster | QueryBroker, ctx: Context
    ) -> None:
        broker = command.broker if isinstance(command, QueryBroker) else -1
        endpoint = self.leadership.brokers.get(broker)
        if broker != -1 and endpoint is None:
            waited_ms = ctx.now - (pending.deadline - command.timeout_ms)
            if self.leadership.answered and (broker < 0 or waited_ms >= UNKNOWN_MS):  # it may just have registered
                there_are = ", ".join(map(str, sorted(self.leadership.brokers)))
                sentence = f"there is no broker {broker} in the cluster: there are {there_are}"
                self._fail(request_id, Failure(Why.REFUSED, sentence), ctx)
                return
            self.leadership.refresh(ctx)
            self._retry_in(request_id, backoff_ms(pending.attempt, ctx), ctx)
            return
        pending.sent = True
        pending.awaited_node = self.leadership.any_broker() if endpoint is None else address(endpoint, "broker")
        ctx.send(pending.awaited_node, _request_for(command, request_id))
        # Brokers answer these requests at once, so a broker that is silent for this time has probably failed.
        self._retry_in(request_id, backoff_ms(pending.attempt + 3, ctx), ctx)
        pending.attempt += 1

    def _retry_requests_to(self, node: str, ctx: Context) -> None:
        """This node will not answer any more. Ask again soon, after another node has taken over."""
        for request_id, pending in self._pending.items():
            if (
                pending.changed_topic is None
                and pending.awaited_node is not None
                and node_of(pending.awaited_node) == node
            ):
                pending.awaited_node = None
                self._retry_in(request_id, AGAIN_MS, ctx)

    def _retry_in(self, request_id: int, delay_ms: int, ctx: Context) -> None:
        left = max(0, self._pending[request_id].deadline - ctx.now)
        ctx.set_timer(AdminDue(request_id), min(delay_ms, left))

    def _send_unsent(self, ctx: Context) -> None:
        """Send the commands that waited for the first digest: it names the controllers."""
        for request_id in [*self._pending]:
            if not self._pending[request_id].sent:
                self._attempt(request_id, ctx)

    # --- Answers ---

    def _on_answer(self, sender: Address, answer: _Answer, ctx: Context) -> None:
        pending = self._pending.get(answer.id)
        if pending is None:
            return
        if not isinstance(pending.command, DescribeCluster | QueryBroker):
            if pending.probing and sender == pending.awaited_node:
                self._on_probed(sender, pending.command.request(answer.id, ctx.incarnation), ctx)
            return
        if isinstance(answer, Described) and pending.unconfirmed is None:
            pending.majority_lost_at = answer.majority_lost_at
        if pending.unconfirmed is not None:
            if sender == pending.awaited_node or (pending.majority_lost_at >= 0 and _has_majority(answer)):
                self._deliver(max(answer, pending.unconfirmed, key=attrgetter("offset")), ctx)
        elif isinstance(answer, Described | MetadataAnswer) and answer.offset < max(
            self.leadership.offset, self._newest_metadata_offset
        ):
            # This broker's metadata is older than what this client has already seen.
            self._retry_in(answer.id, AGAIN_MS, ctx)
        elif answer.error is ErrorCode.SECURITY_DISABLED:
            self._fail(answer.id, Failure(Why.REFUSED, NO_AUTHORIZER, answer.error), ctx)
        elif answer.error is not ErrorCode.NONE:
            return
        elif isinstance(answer, Described) and answer.majority_lost_at >= 0:
            pending.unconfirmed, pending.awaited_node = answer, None
            for broker in answer.brokers:
                ctx.send(address(broker.endpoint, "broker"), _request_for(pending.command, answer.id))
            self._retry_in(answer.id, CONFIRM_MS, ctx)
        elif not _lacks_topic(pending.command, answer):
            self._deliver(answer, ctx)
        elif (controller := self.leadership.any_controller(0)) is not None:
            pending.unconfirmed, pending.awaited_node = answer, controller
            ctx.send(controller, _request_for(pending.command, answer.id))
            self._retry_in(answer.id, CONFIRM_MS, ctx)
        else:
            pending.sent = False  # ask again when the first digest has named the controllers

    def _on_probed(self, controller: Address, request: AdminRequest, ctx: Context) -> None:
        """The controller has shown its level: send it the request, or fail."""
        known = ctx.levels.of(node_of(controller))
        if known >= request.since_level:
            self._pending[request.id].next_controller = controller
            self._attempt(request.id, ctx)
            return
        sentence = f"the controller at {node_of(controller)} runs a release that knows only the levels up to {known}"
        self._fail(request.id, Failure(Why.REFUSED, sentence, ErrorCode.UNSUPPORTED_VERSION), ctx)

    def _deliver(self, answer: _Answer, ctx: Context) -> None:
        pending = self._pending[answer.id]
        if isinstance(answer, Described | MetadataAnswer):
            self._newest_metadata_offset = max(self._newest_metadata_offset, answer.offset)
        self._remove_pending(answer.id, ctx)
        self._callbacks.answered(pending.command.token, answer)

    def _on_done(self, sender: Address, message: AdminAnswer, ctx: Context) -> None:
        pending = self._pending.get(message.id)
        if (
            pending is None
            or pending.changed_topic is not None
            or isinstance(pending.command, DescribeCluster | QueryBroker)
        ):
            return
        if message.error is ErrorCode.NONE:
            self._newest_metadata_offset = max(self._newest_metadata_offset, message.offset)
            self._on_accepted(message, pending, pending.command, ctx)
        elif message.error.retriable and message.error not in _NO_SUCH_TOPIC:
            if sender == pending.awaited_node:
                pending.awaited_node = None
                self._on_retriable_error(message, sender, pending, ctx)
        else:
            sentence = message.reason or f"{pending.command.of}: {message.error.name}"
            why = Why.UNKNOWN_TOPIC if message.error in _NO_SUCH_TOPIC else Why.REFUSED
            self._fail(message.id, Failure(why, sentence, message.error), ctx)

    def _on_retriable_error(
        self, message: AdminAnswer, sender: Address, pending: _PendingCommand, ctx: Context
    ) -> None:
        """The controller could not do it now, or is not the active one: ask again."""
        delay_ms = backoff_ms(pending.attempt, ctx)
        if message.error is ErrorCode.NOT_CONTROLLER:
            endpoint = self.leadership.controllers.get(message.leader)
            pending.next_controller = None if endpoint is None else address(endpoint, "controller")
            self.leadership.refresh(ctx)
            if pending.next_controller not in (None, sender):
                delay_ms = 0
        self._retry_in(message.id, delay_ms, ctx)

    def _on_accepted(
        self,
        message: AdminAnswer,
        pending: _PendingCommand,
        command: AlterCluster,
        ctx: Context,
    ) -> None:
        if command.partitions > 0 and isinstance(message, AdminDone):
            pending.changed_topic, pending.done = message.topic_id, message
            self._retry_in(message.id, AGAIN_MS, ctx)
            if not self._awaiting_leaders:
                ctx.set_timer(LeadersWanted(), 0)
            self._awaiting_leaders.append(message.id)
            return
        self._remove_pending(message.id, ctx)
        self._callbacks.answered(command.token, message)

    def _request_leaders(self, ctx: Context) -> None:
        granted, self._awaiting_leaders = self._awaiting_leaders, []
        commands = [self._pending[request_id].command for request_id in granted if request_id in self._pending]
        self.leadership.want_all([one.of for one in commands if isinstance(one, AlterCluster)], ctx)
        self._complete_topics_with_leaders(ctx)

    def _complete_topics_with_leaders(self, ctx: Context) -> None:
        for request_id, pending in [*self._pending.items()]:
            command = pending.command
            if (
                pending.done is None
                or isinstance(command, DescribeCluster | QueryBroker)
                or not self.leadership.has_all_leaders(command.of)
            ):
                continue
            topic = self.leadership.topics[command.of]
            if topic.id == pending.changed_topic and topic.partitions >= command.partitions:
                self._remove_pending(request_id, ctx)
                self._callbacks.answered(command.token, pending.done)

    # --- Outcomes ---

    def _remove_pending(self, request_id: int, ctx: Context) -> None:
        pending = self._pending.pop(request_id)
        ctx.cancel_timer(AdminDue(request_id))
        if pending.changed_topic is not None and not isinstance(pending.command, DescribeCluster | QueryBroker):
            self.leadership.release(pending.command.of)

    def _fail(self, request_id: int, failure: Failure, ctx: Context) -> None:
        token = self._pending[request_id].command.token
        self._remove_pending(request_id, ctx)
        self._callbacks.failed(token, failure)

    def _timeout_failure(self, pending: _PendingCommand, ctx: Context) -> Failure:
        if pending.majority_lost_at >= 0:
            return Failure(Why.TIMED_OUT, no_majority(f"for {max(0, ctx.wall - pending.majority_lost_at) // 1000} s"))
        if not self.leadership.answered:
            return self.leadership.unreachable()
        command = pending.command
        if isinstance(command, DescribeCluster | QueryBroker) or not pending.sent:
            return Failure(Why.TIMED_OUT, "the cluster did not answer in time: try again")
        if pending.changed_topic is not None:
            sentence = f"{command.of} was created, but not every partition has a leader yet: are enough brokers up?"
            return Failure(Why.TIMED_OUT, sentence)
        sentence = f"no controller answered in time, so {command.of} may have changed or not: check it first"
        if self.leadership.last_answer_stale:
            sentence += ". A broker has no contact with an active controller either: does a majority of them run?"
        return Failure(Why.UNKNOWN_OUTCOME, sentence)


def no_majority(when: str) -> str:
    """Return the sentence for a cluster without a majority. `when` says since when."""
    return (
        f"the cluster has had no majority of its controllers {when}, so no partition is served: start the "
        "controllers that are down, or repair the network between the nodes"
    )


def _has_majority(answer: _Answer) -> bool:
    return isinstance(answer, Described) and answer.error is ErrorCode.NONE and answer.majority_lost_at < 0


def _request_for(command: DescribeCluster | QueryBroker, request_id: int) -> Message:
    return (
        Describe(request_id, command.names)
        if isinstance(command, DescribeCluster)
        else command.make_request(request_id)
    )


def _lacks_topic(command: DescribeCluster | QueryBroker, answer: _Answer) -> bool:
    """Whether the command names a topic that the sender of the answer does not know."""
    if isinstance(command, DescribeCluster) and isinstance(answer, Described):
        return not {topic.name for topic in answer.topics}.issuperset(command.names or ())
    return isinstance(answer, ConfigsDescribed) and any(found.error in _NO_SUCH_TOPIC for found in answer.resources)
