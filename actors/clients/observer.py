"""A client that only observes the cluster, for dashboards.

It collects four kinds of information, each from its first source, and passes them on as *facts*:

- the leaders, from the broadcast of the controllers, as soon as they are committed;
- events and their causes, from the event log of every node, which holds a request until there is a new event;
- the progress of each replica, by asking every broker for its changed metrics a few times a second;
- a description of the whole cluster (in-sync replicas, epochs, brokers), from any broker, whenever another source shows
  that there is newer metadata: one request at a time, and at most twenty a second.

Nothing else depends on this client, so it may lose any message. It repeats every request until it is answered, and each
request says what the client already knows. It keeps asking silent nodes. Each fact names its source and its time, so a
reader can see how long a node has been silent.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Sequence
from typing import NamedTuple, Protocol

from ..errors import ErrorCode
from ..kernel import Actor, Address, Context, Incarnation, Message, Millis, Timer, address, node_of
from ..messages.describe_cluster import Describe, Described
from ..messages.envelope import Partition, PeerGone, Reborn
from ..messages.event_feed import EventsFetched, FetchEvents
from ..messages.leadership import Leadership, LeadershipUpdate
from ..messages.metrics import Measure, Measured
from .commands import Close
from .leadership_cache import Leader, LeadershipCache

LOOK_MS = 50  # the least time between two descriptions of the cluster
PATIENCE_MS = 1_000  # how long to wait for an answer that a node gives at once
LOOK_PATIENCE_MS = 250  # how long to wait for a description of the cluster: another broker has it too
WAIT_MS = 5_000  # how long a node may hold a request for events
AGAIN_MS = 250  # the pause between two requests to a failed node
KNOWN_LINES = 1_000  # how many events of a node's earlier starts are remembered, to recognise duplicates


class ClusterDescribed(NamedTuple):
    """The cluster's metadata as of `description.offset`."""

    at: Millis
    description: Described


class LeadersChanged(NamedTuple):
    """These partitions have a new leader or a new leader epoch."""

    at: Millis
    controller: int
    controller_epoch: int
    leaders: dict[Partition, Leader]


class MetricsReported(NamedTuple):
    """The metrics of a broker that have changed since its last answer."""

    at: Millis
    endpoint: str
    measured: Measured


class EventsReported(NamedTuple):
    """New events of a node, as lines of `events.jsonl`, each delivered once. Before them there were `missed` other
    events, which the node has already discarded.
    """

    at: Millis
    endpoint: str
    lines: list[bytes]
    missed: int


class NodeDied(NamedTuple):
    """No process listens at this endpoint any more."""

    at: Millis
    endpoint: str


class EndpointsKnown(NamedTuple):
    """The endpoints of the brokers and the controllers, by id."""

    at: Millis
    cluster_id: str
    brokers: dict[int, str]
    controllers: dict[int, str]


Fact = ClusterDescribed | LeadersChanged | MetricsReported | EventsReported | NodeDied | EndpointsKnown


class ObserverCallbacks(Protocol):
    """Receives the information that the observer collects. Neither method may raise."""

    def fact(self, fact: Fact) -> None:
        """The observer has learned something new."""
        ...

    def closed(self) -> None:
        """The observer has closed. No other callback follows."""
        ...


class MeasureTimer(Timer, frozen=True):
    """Time to ask every broker for its metrics."""


class EventsTimer(Timer, frozen=True):
    """Time to ask a node for its events (again)."""

    endpoint: str


class DescribeTimer(Timer, frozen=True):
    """Time to ask for a description of the cluster again: the pause is over, or the last request was not answered."""


class _Node:
    """The requests to one node, and the position up to which the observer has read its events and metrics."""

    def __init__(self) -> None:
        self.events_incarnation = Incarnation(0)
        self.events_after = -1  # the number of the last event that was read
        self.events_asked = -1  # the id of the request that the node holds; -1: none
        self.known: OrderedDict[bytes, None] = OrderedDict()  # its latest event lines, to skip repetitions
        self.measure_incarnation = Incarnation(0)
        self.moment = 0  # `Measured.moment` of its last answer
        self.gone = False  # the node has failed and has not answered since
        self.measure_asked: tuple[int, Millis] | None = None  # the id of the unanswered request, and when it was sent


class ObserverActor(Actor):
    """The observer client. It passes each fact to the callback object at once."""

    def __init__(self, bootstrap: Sequence[str], callbacks: ObserverCallbacks, measure_ms: int = 200) -> None:
        self.leadership = LeadershipCache(bootstrap, everything=True)
        self._callbacks = callbacks
        self._measure_ms = measure_ms
        self._nodes: dict[str, _Node] = {}  # by endpoint
        self._next_id = 0
        self._endpoints: EndpointsKnown | None = None  # as last reported
        self._offset = -1  # the metadata offset of the newest description
        self._target = 0  # the newest metadata offset that was seen
        self._describe_id = -1  # the id of the unanswered request for a description; -1: none
        self._describe_endpoint = ""  # the endpoint that was asked last
        self._describe_timer_set = False  # whether the timer is set: no request is sent before it fires
        self._describe_wanted = True

    def on_start(self, ctx: Context) -> None:
        self._next_id = ctx.random.getrandbits(40)
        self.leadership.start(ctx)
        ctx.set_timer(MeasureTimer(), 0)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case Measured():
                self._on_measured(node_of(sender), message, ctx)
            case EventsFetched():
                self._on_events(node_of(sender), message, ctx)
            case Described():
                self._on_description(message, ctx)
            case Leadership() | LeadershipUpdate():
                self._on_leadership(message, ctx)
            case Reborn():
                node = self._nodes.get(node_of(sender))
                if node is not None:
                    node.measure_asked = None
                    self._ask_for_events(node_of(sender), node, ctx)
            case PeerGone(node=endpoint):
                self.leadership.on_peer_gone(endpoint, ctx)
                self._on_gone(endpoint, ctx)
            case Close():
                self._callbacks.closed()
            case _:
                pass

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        if self.leadership.on_timer(timer, ctx):
            return
        match timer:
            case MeasureTimer():
                ctx.set_timer(timer, self._measure_ms)
                self._ask_brokers(ctx)
            case EventsTimer(endpoint=endpoint) if endpoint in self._nodes:
                self._ask_for_events(endpoint, self._nodes[endpoint], ctx)
            case DescribeTimer():
                self._describe_timer_set = False
                self._describe_wanted = self._describe_wanted or self._describe_id != -1
                self._describe_if_due(ctx)
            case _:
                pass

    def _id(self) -> int:
        self._next_id += 1
        return self._next_id

    # --- Leaders ---

    def _on_leadership(self, message: Leadership | LeadershipUpdate, ctx: Context) -> None:
        known = self.leadership
        moved = known.on_message(message, ctx)
        leaders = {partition: known.leaders[partition] for partition in moved if partition in known.leaders}
        if leaders:
            self._callbacks.fact(LeadersChanged(ctx.now, known.controller, known.controller_epoch, leaders))
        places = EndpointsKnown(ctx.now, known.cluster_id, dict(known.brokers), dict(known.controllers))
        if known.answered and (self._endpoints is None or places[1:] != self._endpoints[1:]):
            self._endpoints = places
            self._callbacks.fact(places)
        for endpoint in sorted({*known.brokers.values(), *known.controllers.values()} - self._nodes.keys()):
            self._nodes[endpoint] = _Node()
            self._ask_for_events(endpoint, self._nodes[endpoint], ctx)
        self._note_metadata_offset(known.offset, ctx)

    def _on_gone(self, endpoint: str, ctx: Context) -> None:
        node = self._nodes.get(endpoint)
        if node is None:
            return
        node.gone = True
        node.measure_asked = None
        node.events_asked = -1
        ctx.set_timer(EventsTimer(endpoint), AGAIN_MS)
        self._callbacks.fact(NodeDied(ctx.now, endpoint))
        if self._describe_id != -1 and self._describe_endpoint == endpoint:
            self._describe_id = -1
            self._describe_wanted = True
            self._describe_again_in(0, ctx)

    # --- Events ---

    def _ask_for_events(self, endpoint: str, node: _Node, ctx: Context) -> None:
        node.events_asked = self._id()
        request = FetchEvents(node.events_asked, node.events_incarnation, node.events_after, WAIT_MS)
        ctx.send(address(endpoint, "events"), request)
        ctx.set_timer(EventsTimer(endpoint), AGAIN_MS if node.gone else WAIT_MS + PATIENCE_MS)

    def _on_events(self, endpoint: str, answer: EventsFetched, ctx: Context) -> None:
        node = self._nodes.get(endpoint)
        if node is None or answer.id != node.events_asked:
            return
        node.gone = False
        missed, other = 0, answer.life != node.events_incarnation
        if not other:
            missed = answer.first - node.events_after - 1
        lines = [line for line in answer.lines if not (other and line in node.known)]
        for line in lines:
            node.known[line] = None
        while len(node.known) > KNOWN_LINES:
            node.known.popitem(last=False)
        node.events_incarnation, node.events_after = answer.life, answer.first + len(answer.lines) - 1
        if lines or missed:
            self._callbacks.fact(EventsReported(ctx.now, endpoint, lines, missed))
            self._describe_wanted = True
        self._ask_for_events(endpoint, node, ctx)
        self._describe_if_due(ctx)

    # --- Replica metrics ---

    def _ask_brokers(self, ctx: Context) -> None:
        for endpoint in sorted(self.leadership.brokers.values()):
            node = self._nodes.get(endpoint)
            if node is None:
                continue
            if node.measure_asked is not None and ctx.now - node.measure_asked[1] < PATIENCE_MS:
                continue
            node.measure_asked = (self._id(), ctx.now)
            ctx.send(address(endpoint, "broker"), Measure(self._next_id, node.measure_incarnation, node.moment))

    def _on_measured(self, endpoint: str, answer: Measured, ctx: Context) -> None:
        node = self._nodes.get(endpoint)
        if node is None or node.measure_asked is None or node.measure_asked[0] != answer.id:
            return
        node.gone = False
        node.measure_asked = None
        node.measure_incarnation, node.moment = answer.life, answer.moment
        self._callbacks.fact(MetricsReported(ctx.now, endpoint, answer))
        self._note_metadata_offset(answer.metadata_offset, ctx)

    # --- Description of the cluster ---

    def _note_metadata_offset(self, offset: int, ctx: Context) -> None:
        self._target = max(self._target, offset)
        self._describe_if_due(ctx)

    def _describe_if_due(self, ctx: Context) -> None:
        """Ask for a description if there is newer metadata and the pause after the last one is over."""
        if self._describe_timer_set or not (self._describe_wanted or self._offset < self._target):
            return
        self._describe_wanted = False
        self._describe_id = self._id()
        living = [place for place in self.leadership.brokers.values() if place in self._nodes]
        living = sorted(place for place in living if not self._nodes[place].gone and place != self._describe_endpoint)
        to = address(ctx.random.choice(living), "broker") if living else self.leadership.any_broker()
        self._describe_endpoint = node_of(to)
        ctx.send(to, Describe(self._describe_id))
        self._describe_again_in(LOOK_PATIENCE_MS, ctx)

    def _describe_again_in(self, delay_ms: int, ctx: Context) -> None:
        self._describe_timer_set = True
        ctx.set_timer(DescribeTimer(), delay_ms)

    def _on_description(self, description: Described, ctx: Context) -> None:
        if description.id != self._describe_id:
            return
        self._describe_id = -1
        self._describe_again_in(LOOK_MS, ctx)
        if description.error is ErrorCode.NONE and description.offset > self._offset:
            self._offset = description.offset
            self._callbacks.fact(ClusterDescribed(ctx.now, description))
