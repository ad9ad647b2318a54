"""The state of the dashboard, computed from all facts. It uses no terminal and no clock.

    room = Room()
    room.apply(fact)                # a fact from an observer
    room.see(figures, at)           # figures of the operating system about local nodes
    room.tick(at)                   # about once per second, for the rates

All times are milliseconds of one monotonic clock, as in the facts. `version` rises when something changes that a screen
may show.

Sources may contradict each other for a moment, because a broadcast reports a new leader before any broker's description
has it. The higher leader epoch is then right.
"""

from __future__ import annotations

from bisect import insort
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from ...actors.clients.observer import (
    ClusterDescribed,
    EndpointsKnown,
    EventsReported,
    Fact,
    LeadersChanged,
    MetricsReported,
    NodeDied,
)
from ...actors.messages.describe_cluster import BrokerDescription, Described, PartitionDescription
from ...actors.messages.envelope import Partition
from ...actors.messages.metrics import Measured, ReplicaMeasure
from ...actors.metadata.internal_topics import GROUP_OFFSETS, INTERNAL_TOPICS, partition_of
from ...cluster.directory.event_file import RecordedEvent, decoded
from ...cluster.directory.process_usage import DEAD, ProcessUsage
from ...cluster.directory.registry_status import RegistryStatus
from ...cluster.event_summary import EventSummary, summarize
from ...cluster.workloads.status import WorkloadStatus
from .groups import GroupView
from .rates import RateHistory

EVENTS_KEPT = 2_000
HELD_MS = 1_000  # a transaction that stays open for this long is shown
STORY_EVENTS = 400  # events that the summary uses
SILENT_MS = 1_500  # a broker that gets five requests per second has not answered for this long
FAILED = (DEAD, "paused", "gone", "silent")  # states of a node
HIDDEN_TOPICS = INTERNAL_TOPICS | {"_schemas"}  # for brokers, the topic of the schema registry is an ordinary one


class NodeAddress(NamedTuple):
    """A node, as the configuration or the cluster describes it."""

    id: int
    endpoint: str
    actors: tuple[str, ...]
    rack: str = ""
    is_client: bool = False  # a producer, consumer or schema registry of the cluster file


class NodeView:
    """The state of a node."""

    def __init__(self, seat: NodeAddress) -> None:
        self.seat = seat
        self.measured: Measured | None = None  # None: it has never answered, or is not a broker
        self.heard_at = -1  # time of its last message; -1: none yet
        self.gone_at = -1  # time when it refused a connection, if no message came since
        self.figure: ProcessUsage | None = None  # None: it runs on another machine
        self.changed_at = -1  # time of the last change of its state
        self.state = ""
        self.flow = RateHistory()
        self.log_bytes = 0
        self.workload = WorkloadStatus("", "")  # only of a producer or consumer
        self.registry = RegistryStatus("")  # only of a schema registry


class PartitionView:
    """The state of a partition. `copies` has what each broker reports about its replica."""

    def __init__(self, partition: Partition, topic: str) -> None:
        self.partition = partition
        self.topic = topic
        self.name = f"{topic}-{partition.index}"
        self.internal = topic in HIDDEN_TOPICS
        self.replicas: Sequence[int] = ()
        self.isr: Sequence[int] = ()
        self.elr: Sequence[int] = ()
        self.leader = -1
        self.leader_epoch = -1
        self.partition_epoch = -1
        self.min_insync = 1
        self.copies: dict[int, ReplicaMeasure] = {}
        self.changed_at = -1  # time of the last change of its leader or ISR
        self.flow = RateHistory()

    @property
    def leading(self) -> ReplicaMeasure | None:
        """The leader's figures, or None if it has not answered yet."""
        return self.copies.get(self.leader)

    @property
    def health(self) -> int:
        """0: no leader; 1: fewer replicas are in sync than acks=all needs; 2: not all are in sync; 3: all are in
        sync.
        """
        if self.leader < 0:
            return 0
        return 1 if len(self.isr) < self.min_insync else 2 if len(self.isr) < len(self.replicas) else 3

    def lag(self, broker: int) -> int | None:
        """Return how many offsets this replica is behind its leader, or None if that is unknown."""
        leading, copy = self.leading, self.copies.get(broker)
        return None if leading is None or copy is None else max(0, leading.end - copy.end)


class Trouble(NamedTuple):
    """The numbers of partitions with each kind of problem."""

    leaderless: int
    below_minimum: int  # fewer in-sync replicas than acks=all needs
    under_replicated: int

    @classmethod
    def of(cls, views: Sequence[PartitionView]) -> Trouble:
        return cls(
            sum(view.leader < 0 for view in views),
            sum(len(view.isr) < view.min_insync for view in views),
            sum(len(view.isr) < len(view.replicas) for view in views),
        )


class ClusterModel:
    """The state of the cluster; see the description of this module."""

    def __init__(self, seats: Sequence[NodeAddress] = ()) -> None:
        self.now = 0
        self._began = -1  # time of the first input
        self.version = 0
        self.cluster_id = ""
        self.controller = -1
        self.controller_epoch = -1
        self.offset = -1  # the highest metadata offset seen
        self.description: Described | None = None
        self.brokers: dict[int, BrokerDescription] = {}
        self.nodes = {seat.id: NodeView(seat) for seat in seats}
        self.partitions: dict[Partition, PartitionView] = {}
        self.groups: list[GroupView] | None = None  # None: the screen has not shown groups yet
        self.events: list[RecordedEvent] = []
        self.missed = 0  # events that the nodes have already deleted
        self.answered_at = -1  # time of the last message of any node; -1: none yet
        self._fixed = bool(seats)  # the configuration is known, so no other node can join
        # figures of partitions that no description has listed yet
        self._early: dict[Partition, dict[int, ReplicaMeasure]] = {}
        self._active: dict[Partition, None] = {}  # partitions with traffic in the stored history
        # A last stable offset below the high watermark, and since when.
        self._held: dict[Partition, tuple[int, int]] = {}
        self._order: list[PartitionView] | None = []  # None: must be sorted again
        self._troubles = dict.fromkeys((False, True), Trouble(0, 0, 0))  # without and with internal topics
        self._leaders: Counter[int] = Counter()
        self._ticked = -1  # the time of the last tick
        self._stories: dict[bool, list[EventSummary]] = {}  # without and with internal topics, once summarized

    # --- Inputs ---

    def apply(self, fact: Fact) -> None:
        """Update the state with a fact."""
        self._at_least(fact.at)
        match fact:
            case MetricsReported():
                self._counted(fact)
            case EventsReported():
                self._on_events_reported(fact)
            case LeadersChanged():
                self._led(fact)
            case ClusterDescribed():
                self._on_description(fact.description, fact.at)
            case EndpointsKnown():
                self._known(fact)
            case NodeDied():
                node = self._at(fact.endpoint)
                if node is not None:
                    node.gone_at = fact.at
                    self._judge(node)

    def see(self, figures: Mapping[int, ProcessUsage], at: int) -> None:
        """Update the state with figures of the operating system about local nodes."""
        self._at_least(at)
        for node in self.nodes.values():
            figure = figures.get(node.seat.id)
            if figure is None:  # the node was never started, or `down` ended it and removed its record
                figure = ProcessUsage(node.seat.id, 0, DEAD)
            if figure != node.figure:
                self.version += 1
                node.figure = figure
                self._judge(node)

    def worked(self, statuses: Mapping[int, WorkloadStatus], events: Sequence[RecordedEvent]) -> None:
        """Update the state with the counts and new events of local producers and consumers."""
        for number, status in statuses.items():
            node = self.nodes[number]
            if status != node.workload:
                self.version += 1
                node.workload = status
                self._judge(node)
        if events:
            self._add_events(events)

    def see_registry(self, status: RegistryStatus) -> None:
        """Update the state of the local schema registry."""
        for node in self.nodes.values():
            if "registry" in node.seat.actors and status != node.registry:
                self.version += 1
                node.registry = status
                self._judge(node)

    def grouped(self, groups: list[GroupView]) -> None:
        """Update the state of groups."""
        if groups != self.groups:
            self.groups = groups
            self.version += 1

    def tick(self, at: int) -> None:
        """A second is over: compute the rates, and notice silent nodes."""
        self._at_least(at)
        self._ticked = at
        self.version += 1
        for node in self.nodes.values():
            node.flow.tick(at)
            self._judge(node)
        for partition in [*self._active]:
            view = self.partitions.get(partition)
            if view is None:
                del self._active[partition]
            else:
                view.flow.tick(at)

    def _at_least(self, at: int) -> None:
        self.now = max(self.now, at)
        if self._began < 0:
            self._began = at

    # --- What is so ---

    @property
    def silent_ms(self) -> int:
        """How long no node has answered; 0 if one answers."""
        if self.answered_at < 0:
            return self.now - self._began
        return self.now - self.answered_at if self.now - self.answered_at > SILENT_MS else 0

    @property
    def no_majority_ms(self) -> int:
        """How long the cluster has had no majority of its controllers, if every broker that answers says so. Else 0."""
        reports = [node.measured for node in self.nodes.values() if node.measured and node.state not in FAILED]
        return min((0 if one.majority_lost_at < 0 else one.wall - one.majority_lost_at for one in reports), default=0)

    @property
    def node_troubles(self) -> list[tuple[str, int]]:
        """A sentence about each node that runs but cannot work, and for how many milliseconds that has been so."""
        reports = [node.measured for node in self.nodes.values() if node.measured and node.state not in FAILED]
        newest = max(reports, key=lambda one: (one.controller_epoch, one.wall), default=None)
        return [] if newest is None else [(each.sentence(), newest.wall - each.since) for each in newest.troubles]

    @property
    def stopped(self) -> bool:
        """Whether all nodes are on this machine and none of them runs."""
        return bool(self.nodes) and all(node.state == DEAD for node in self.nodes.values())

    def trouble(self, *, internal: bool) -> Trouble:
        """Count the partitions with problems, with or without those of internal topics."""
        self._arrange()
        return self._troubles[internal]

    @property
    def by_health(self) -> list[PartitionView]:
        """Return all partitions: those with problems first, then by topic."""
        return self._arrange()

    @property
    def held(self) -> dict[Partition, int]:
        """Return the last stable offset of each partition in which a transaction holds readers back for long."""
        return {
            partition: offset
            for partition, (offset, since) in self._held.items()
            if self.now - since >= HELD_MS and partition in self.partitions
        }

    def leads(self, broker: int) -> int:
        """Return how many partitions this broker leads."""
        self._arrange()
        return self._leaders[broker]

    def coordinator(self, group: str) -> int:
        """Return the broker that coordinates a group, or -1 if the coordinator is unknown."""
        logs = [view for view in self.partitions.values() if view.topic == GROUP_OFFSETS]
        if not logs:
            return -1
        index = partition_of(group, len(logs))
        return next(view.leader for view in logs if view.partition.index == index)

    def story(self, *, internal: bool) -> list[EventSummary]:
        """Return the newest events as sentences, with or without those about internal topics."""
        if internal not in self._stories:
            told = [event for event in self.events if _is_news(event) and (internal or not _is_internal(event))]
            self._stories[internal] = summarize(told[-STORY_EVENTS:])
        return self._stories[internal]

    @property
    def failed_nodes(self) -> list[NodeView]:
        """The brokers and controllers that are dead or do not answer."""
        return [node for node in self.nodes.values() if node.state in FAILED and not node.seat.is_client]

    def last_fencing(self, broker: int) -> RecordedEvent | None:
        """Return the newest event that says why this broker is fenced, or None if it is not."""
        if broker not in self.brokers or not self.brokers[broker].fenced:
            return None
        fencings = (event for event in reversed(self.events) if event.event == "BrokerFencedEvent")
        return next((event for event in fencings if event.fields.get("broker") == broker), None)

    def _arrange(self) -> list[PartitionView]:
        if self._order is None:
            views = list(self.partitions.values())
            self._troubles = {False: Trouble.of([view for view in views if not view.internal]), True: Trouble.of(views)}
            self._order = sorted(views, key=lambda view: view.health)
            self._leaders = Counter(view.leader for view in views)
        return self._order

    # --- Facts ---

    def _at(self, endpoint: str) -> NodeView | None:
        return next((node for node in self.nodes.values() if node.seat.endpoint == endpoint), None)

    def _heard(self, node: NodeView, at: int) -> None:
        node.heard_at = self.answered_at = at
        node.gone_at = -1
        self._judge(node)

    def _known(self, fact: EndpointsKnown) -> None:
        self.cluster_id = fact.cluster_id
        for places, actor in ((fact.controllers, "controller"), (fact.brokers, "broker")):
            for number, endpoint in places.items():
                if self._fixed and number in self.nodes:
                    continue
                known = self.nodes.get(number)
                actors = dict.fromkeys((*(known.seat.actors if known is not None else ()), actor))
                seat = NodeAddress(number, endpoint, tuple(actors))
                if known is None:
                    self.nodes[number] = NodeView(seat)
                else:
                    known.seat = seat
        self.nodes = dict(sorted(self.nodes.items()))
        self.version += 1

    def _led(self, fact: LeadersChanged) -> None:
        self._controlled(fact.controller, fact.controller_epoch)
        for partition, (leader, epoch) in fact.leaders.items():
            view = self.partitions.get(partition)
            if view is not None and epoch > view.leader_epoch:
                view.leader, view.leader_epoch, view.changed_at = leader, epoch, fact.at
                self._order = None
                self.version += 1

    def _controlled(self, controller: int, epoch: int) -> None:
        if epoch > self.controller_epoch or (
            epoch == self.controller_epoch and controller not in (self.controller, -1)
        ):
            self.controller, self.controller_epoch = controller, epoch
            self.version += 1

    def _on_description(self, description: Described, at: int) -> None:
        first = self.description is None
        self.description = description
        self.cluster_id = description.cluster_id
        self.offset = max(self.offset, description.offset)
        self._controlled(description.controller, description.controller_epoch)
        self.brokers = {broker.broker: broker for broker in description.brokers}
        before, self.partitions = self.partitions, {}
        for topic in sorted(description.topics, key=lambda topic: (topic.name in HIDDEN_TOPICS, topic.name)):
            minimum = int(topic.configs.get("min.insync.replicas", "1"))
            for told in topic.partitions:
                partition = Partition(topic.id, told.index)
                view = before.get(partition) or PartitionView(partition, topic.name)
                view.copies.update(self._early.pop(partition, {}))
                view.min_insync = min(minimum, len(told.replicas))
                _take(view, told, -1 if first else at)
                self.partitions[partition] = view
        for node in self.nodes.values():
            copies = [view.copies[node.seat.id] for view in self.partitions.values() if node.seat.id in view.copies]
            node.log_bytes = sum(copy.size for copy in copies)
            self._judge(node)
        self._order = None
        self.version += 1

    def _on_events_reported(self, fact: EventsReported) -> None:
        node = self._at(fact.endpoint)
        if node is not None:
            self._heard(node, fact.at)
        self.missed += fact.missed
        self._add_events([event for line in fact.lines if (event := decoded(line)) is not None])

    def _add_events(self, events: Sequence[RecordedEvent]) -> None:
        for event in events:
            if not self.events or self.events[-1].ms <= event.ms:
                self.events.append(event)
            else:
                insort(self.events, event, key=lambda known: known.ms)
        del self.events[:-EVENTS_KEPT]
        self._stories = {}
        self.version += 1

    def _counted(self, fact: MetricsReported) -> None:
        measured = fact.measured
        node = self.nodes.get(measured.broker)
        if node is None:
            return
        before, node.measured = node.measured, measured
        self._heard(node, fact.at)
        self._controlled(measured.controller, measured.controller_epoch)
        if measured.metadata_offset > self.offset:
            self.offset = measured.metadata_offset
            self.version += 1
        same_life = before is not None and before.life == measured.life
        for now in measured.replicas:
            self.version += 1
            if now.leading and now.held_at < 0:
                self._held.pop(now.partition, None)
            elif now.leading and self._held.get(now.partition, (-1, 0))[0] != now.held_at:
                self._held[now.partition] = (now.held_at, self.now)
            view = self.partitions.get(now.partition)
            if view is None:
                self._early.setdefault(now.partition, {})[measured.broker] = now
                continue
            then = view.copies.get(measured.broker)
            view.copies[measured.broker] = now
            node.log_bytes += now.size - (then.size if then is not None else 0)
            if same_life and then is not None and then.leading and now.leading:
                records, size = now.end - then.end, now.bytes_in - then.bytes_in
                out, given = now.records_out - then.records_out, now.bytes_out - then.bytes_out
                view.flow.add(records, size, out, given)
                node.flow.add(records, size, out, given)
                view.flow.begin(self._ticked)
                self._active[now.partition] = None

    # --- The state of a node in a word ---

    def _judge(self, node: NodeView) -> None:
        state = self._state(node)
        if state != node.state:
            if node.state:
                node.changed_at = self.now
            node.state = state
            self.version += 1

    def _state(self, node: NodeView) -> str:
        if node.figure is not None and node.figure.state != "running":
            return node.figure.state
        if node.seat.is_client:
            return node.registry.state if "registry" in node.seat.actors else node.workload.state
        if node.gone_at >= 0:
            return "gone"
        if node.heard_at < 0:
            return "unknown"
        silent = self.now - node.heard_at > SILENT_MS
        if silent and "broker" in node.seat.actors:
            return "silent"
        if "broker" not in node.seat.actors:
            return "active" if node.seat.id == self.controller and not self.no_majority_ms else "standing by"
        broker, measured = self.brokers.get(node.seat.id), node.measured
        if measured is not None and measured.majority_lost_at >= 0:
            return "no majority"
        if measured is not None and measured.state != "running":
            return measured.state
        if broker is None:
            return "unknown"
        return "stopping" if broker.stopping else "fenced" if broker.fenced else "serving"


def _is_news(event: RecordedEvent) -> bool:
    """A broker that becomes a leader only follows the controller's decision, which has an event of its own."""
    return event.event != "BecameLeader"


def _is_internal(event: RecordedEvent) -> bool:
    partition, name = str(event.fields.get("partition", "")), str(event.fields.get("name", ""))
    return (partition.rpartition("-")[0] or name) in HIDDEN_TOPICS


def _take(view: PartitionView, told: PartitionDescription, at: int) -> None:
    """Update the state with a description of the cluster, unless a broadcast was newer."""
    before = (view.leader, tuple(view.isr))
    view.replicas, view.isr, view.elr = tuple(told.replicas), tuple(told.isr), tuple(told.elr)
    view.partition_epoch = told.partition_epoch
    if told.leader_epoch >= view.leader_epoch:
        view.leader, view.leader_epoch = told.leader, told.leader_epoch
    if before != (view.leader, tuple(view.isr)):
        view.changed_at = at
