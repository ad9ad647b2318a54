"""The tables of the dashboard: their columns, and which columns fit on the screen.

A column has a width and a weight. Narrow screens leave out the columns with the largest weight first. A table is a
header and rows, as lines. The view decides which rows are visible.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Generic, NamedTuple, TypeVar

from .groups import GroupView, MemberView
from .keys import ViewState
from .model import ClusterModel, NodeView, PartitionView
from .number_format import amount, bars, fit, grouped, ids, share, size, span
from .screen import Line, Span

NEW_MS = 2_500  # changes are highlighted for this long
T = TypeVar("T")

STATE_STYLES = {
    "serving": "good",
    "active": "good",
    "standing by": "good",
    "running": "good",
    "dead": "bad",
    "gone": "bad",
    "paused": "bad",
    "silent": "bad",
    "fenced": "warn",
    "stopping": "warn",
    "recovering": "warn",
    "registering": "warn",
}


class Column(NamedTuple, Generic[T]):
    """A column of a table of `T`. Narrow screens leave out the columns with the highest `weight` first."""

    title: str
    width: int
    cell: Callable[[T], str | Span]
    right: bool = False  # aligned to the right
    weight: int = 0


def fitting(columns: Sequence[Column[T]], width: int) -> list[Column[T]]:
    """Return the columns that fit into this width, with a blank between two."""
    kept = list(columns)
    while kept and sum(column.width for column in kept) + len(kept) - 1 > width:
        heaviest = max(column.weight for column in kept)
        kept.remove(next(column for column in reversed(kept) if column.weight == heaviest))
    return kept


def header(columns: Sequence[Column[T]]) -> Line:
    return ((" ".join(fit(column.title, column.width, right=column.right) for column in columns), "head"),)


def row(columns: Sequence[Column[T]], thing: T, style: str = "") -> Line:
    """Return the cells of one row. A cell without a style gets the style of the row."""
    spans: list[Span] = []
    plain = ""  # consecutive cells without their own style
    for number, (_, width, cell, right, _) in enumerate(columns):
        told = cell(thing)
        text, own = (told, "") if isinstance(told, str) else told
        text = fit(text, width, right=right)
        if number:
            text = f" {text}"
        if not own:
            plain += text
            continue
        if plain:
            spans.append((plain, style))
            plain = ""
        spans.append((text, own))
    if plain:
        spans.append((plain, style))
    return tuple(spans)


# --- Nodes ---


def node_columns(room: ClusterModel) -> list[Column[NodeView]]:
    """The columns of the table of nodes."""

    def state(node: NodeView) -> Span:
        word = node.state or "unknown"
        if word == "silent":
            return f"silent {span(room.now - node.heard_at)}", "bad"
        return word, STATE_STYLES.get(word, "dim")

    def name(node: NodeView) -> str:
        return f"{node.seat.id} {'*' if node.seat.id == room.controller and not room.no_majority_ms else ' '}"

    def pid(node: NodeView) -> str:
        return "-" if node.figure is None or not node.figure.pid or node.state == "dead" else str(node.figure.pid)

    def logs(node: NodeView) -> str:
        if node.measured is None:
            return "-"
        return size(node.log_bytes)

    quiet = ("", "dim")
    return [
        Column("NODE", 5, name),
        Column("STATE", 13, state),
        Column("PID", 7, pid, right=True, weight=4),
        Column("CPU", 5, lambda node: share(node.figure.cpu) if node.figure else "-", right=True, weight=3),
        Column("MEM", 7, lambda node: size(node.figure.memory) if node.figure else "-", right=True, weight=3),
        Column("LOGS", 7, logs, right=True, weight=5),
        Column("FREE", 7, lambda node: size(node.measured.disk_free) if node.measured else "-", right=True, weight=6),
        Column("LEADS", 5, lambda node: str(room.leads(node.seat.id)), right=True, weight=2),
        Column("IN/s", 6, lambda node: amount(node.flow.rate.records_in), right=True, weight=1),
        Column("", 8, lambda node: (bars([rate.records_in for rate in node.flow.history], 8), "bars"), weight=1),
        Column("OUT/s", 6, lambda node: amount(node.flow.rate.records_out), right=True, weight=1),
        Column("", 8, lambda node: (bars([rate.records_out for rate in node.flow.history], 8), "bars"), weight=8),
        Column("B IN/s", 7, lambda node: size(int(node.flow.rate.bytes_in)), right=True, weight=9),
        Column("B OUT/s", 7, lambda node: size(int(node.flow.rate.bytes_out)), right=True, weight=9),
        Column("ACTORS", 17, lambda node: (",".join(node.seat.actors), "dim"), weight=10),
        Column("ADDRESS", 21, lambda node: (node.seat.endpoint.removeprefix("tcp://"), "dim"), weight=11),
        Column("RACK", 8, lambda node: (node.seat.rack, "dim") if node.seat.rack else quiet, weight=12),
    ]


def registry_columns(room: ClusterModel) -> list[Column[NodeView]]:
    """The columns of the schema registry."""
    return [
        *(column._replace(weight=column.weight and 9) for column in node_columns(room)[:5]),
        Column("REGISTRY", 22, lambda node: node.registry.url),
        Column("SUBJECTS", 8, lambda node: amount(node.registry.subjects), right=True, weight=2),
        Column("SCHEMAS", 7, lambda node: amount(node.registry.schemas), right=True, weight=1),
    ]


def client_columns(room: ClusterModel) -> list[Column[NodeView]]:
    """The columns of the table of producers and consumers."""

    def anomaly(title: str, actor: str, name: str, weight: int = 0) -> Column[NodeView]:
        def cell(node: NodeView) -> Span:
            count = node.workload.anomalies[name]
            return (amount(count), "bad" if count else "") if actor in node.seat.actors else ("-", "dim")

        return Column(title, max(5, len(title)), cell, right=True, weight=weight)

    def rate(node: NodeView) -> str:
        return amount(node.workload.rate) if node.state == "running" else "-"

    return [
        *(column._replace(weight=column.weight and 9) for column in node_columns(room)[:5]),
        Column("ACTOR", 8, lambda node: node.seat.actors[0]),
        Column("TOPIC", 12, lambda node: node.workload.topic, weight=4),
        Column("GROUP", 12, lambda node: node.workload.group or "-", weight=5),
        Column("RECORDS", 7, lambda node: amount(node.workload.records), right=True, weight=2),
        Column("PER s", 6, rate, right=True, weight=3),
        anomaly("FAILED", "producer", "failed", 1),
        anomaly("LOST", "consumer", "lost"),
        anomaly("TWICE", "consumer", "duplicates"),
        anomaly("REORDERED", "consumer", "out_of_order"),
    ]


# --- Partitions ---


def partition_columns(room: ClusterModel, name_width: int) -> list[Column[PartitionView]]:
    """The columns of the table of partitions: figures of the leader, and the lag of its followers."""

    def leader(view: PartitionView) -> Span:
        if view.leader < 0:
            return "none", "bad"
        return str(view.leader), "new" if is_new(room, view) else ""

    def isr(view: PartitionView) -> Span:
        style = "bad" if len(view.isr) < view.min_insync else "warn" if len(view.isr) < len(view.replicas) else ""
        return ids(view.isr), style

    def hw(view: PartitionView) -> str:
        return "-" if view.leading is None else grouped(view.leading.hw)

    def end(view: PartitionView) -> str:
        return "-" if view.leading is None else grouped(view.leading.end)

    def behind(view: PartitionView) -> Span:
        lags = {broker: view.lag(broker) for broker in view.replicas if broker != view.leader}
        told = [f"{broker}:{lag}" for broker, lag in lags.items() if lag]
        return " ".join(told), "warn"

    held = room.held

    def held_at(view: PartitionView) -> Span:
        return grouped(held[view.partition]) if view.partition in held else "", "warn"

    return [
        Column("PARTITION", name_width, lambda view: view.name),
        Column("LEADER", 6, leader, right=True),
        Column("EPOCH", 5, lambda view: str(view.leader_epoch), right=True, weight=3),
        Column("P.EP", 5, lambda view: (str(view.partition_epoch), "dim"), right=True, weight=7),
        Column("IN SYNC", 9, isr),
        Column("ELIGIBLE", 8, lambda view: (ids(view.elr), "warn" if view.elr else "dim"), weight=4),
        Column("HW", 11, hw, right=True),
        *([Column("HELD AT", 11, held_at, right=True, weight=1)] if held else []),
        Column("END", 11, end, right=True, weight=2),
        Column("IN/s", 6, lambda view: amount(view.flow.rate.records_in), right=True, weight=5),
        Column("", 16, lambda view: (bars([rate.records_in for rate in view.flow.history], 16), "bars"), weight=6),
        Column("START", 9, lambda view: grouped(view.leading.start) if view.leading else "-", right=True, weight=9),
        Column("SIZE", 7, lambda view: size(view.leading.size) if view.leading else "-", right=True, weight=8),
        Column("BEHIND", 20, behind, weight=7),
        Column("REPLICAS", 9, lambda view: (ids(view.replicas), "dim"), weight=10),
    ]


def is_new(room: ClusterModel, view: PartitionView) -> bool:
    """Return whether the leader or the ISR changed a moment ago."""
    return view.changed_at >= 0 and room.now - view.changed_at < NEW_MS


def partition_rows(room: ClusterModel, looking: ViewState) -> list[PartitionView]:
    """Return the partitions that the user wants to see: those with problems first, then by topic."""
    return _wanted(room.by_health, looking)


def _wanted(views: Iterable[PartitionView], looking: ViewState) -> list[PartitionView]:
    needle, internal = looking.filter, looking.shows_internal
    return [view for view in views if needle in view.name and (internal or not view.internal)]


# --- Partitions by broker ---


class ReplicaRow(NamedTuple):
    """A replica of a partition on one broker."""

    broker: int
    view: PartitionView


def copy_columns(room: ClusterModel, name_width: int) -> list[Column[ReplicaRow]]:
    """The columns of the table of replicas by broker."""

    def role(copy: ReplicaRow) -> Span:
        if copy.view.leader == copy.broker:
            return "leads", "new" if is_new(room, copy.view) else "good"
        if copy.broker in copy.view.isr:
            return "in sync", ""
        return ("eligible", "warn") if copy.broker in copy.view.elr else ("behind", "warn")

    def told(copy: ReplicaRow, field: str) -> str:
        measure = copy.view.copies.get(copy.broker)
        return "-" if measure is None else grouped(getattr(measure, field))

    def lag(copy: ReplicaRow) -> Span:
        behind = copy.view.lag(copy.broker)
        return ("-", "dim") if behind is None else (grouped(behind), "warn" if behind else "dim")

    return [
        Column("BROKER", 6, lambda copy: str(copy.broker), right=True),
        Column("PARTITION", name_width, lambda copy: copy.view.name),
        Column("ROLE", 8, role),
        Column("EPOCH", 5, lambda copy: str(copy.view.leader_epoch), right=True, weight=2),
        Column("END", 11, lambda copy: told(copy, "end"), right=True),
        Column("LAG", 8, lag, right=True),
        Column("HW", 11, lambda copy: told(copy, "hw"), right=True, weight=1),
        Column("DURABLE", 11, lambda copy: told(copy, "durable"), right=True, weight=3),
        Column("START", 11, lambda copy: told(copy, "start"), right=True, weight=5),
        Column("SIZE", 13, lambda copy: told(copy, "size"), right=True, weight=4),
    ]


def copy_rows(room: ClusterModel, looking: ViewState) -> list[ReplicaRow]:
    """Return the replicas that match the filter, by broker, those that the broker leads first."""
    found = [
        ReplicaRow(broker, view) for view in _wanted(room.partitions.values(), looking) for broker in view.replicas
    ]
    return sorted(found, key=lambda copy: (copy.broker, copy.view.leader != copy.broker))


# --- Groups ---

GROUP_STATES = {"Stable": "good", "Empty": "dim", "Dead": "bad"}


class GroupRow(NamedTuple):
    """A group, or one of its members in a row below it."""

    group: GroupView
    member: MemberView | None


def group_columns(room: ClusterModel) -> list[Column[GroupRow]]:
    """The columns of the table of groups and members."""

    def name(row: GroupRow) -> str | Span:
        return row.group.group if row.member is None else (f"  {row.member.client_id or row.member.member}", "dim")

    def state(row: GroupRow) -> Span:
        if row.member is not None:
            return row.member.state, "dim"
        return row.group.state, GROUP_STATES.get(row.group.state, "warn")

    def coordinator(row: GroupRow) -> str:
        leader = room.coordinator(row.group.group) if row.member is None else -1
        return "" if row.member is not None else str(leader) if leader >= 0 else "-"

    def members(row: GroupRow) -> str:
        return str(sum(bool(one.member) for one in row.group.members)) if row.member is None else ""

    def lag(row: GroupRow) -> Span:
        behind = row.group.lag if row.member is None else row.member.lag
        return ("-", "dim") if behind is None else (grouped(behind), "warn" if behind else "dim")

    return [
        Column("GROUP, MEMBERS", 32, name),
        Column("STATE", 16, state),
        Column("COORD", 5, coordinator, right=True, weight=2),
        Column("MEMBERS", 7, members, right=True, weight=1),
        Column("READS", 5, lambda row: str((row.member or row.group).partitions), right=True),
        Column("LAG", 10, lag, right=True),
        Column("EPOCH", 5, lambda row: str(row.group.epoch) if row.member is None else "", right=True, weight=3),
        Column("KIND", 9, lambda row: (row.group.kind, "dim") if row.member is None else "", weight=4),
        Column("HOST", 16, lambda row: (row.member.host, "dim") if row.member is not None else "", weight=5),
        Column("MEMBER ID", 36, lambda row: (row.member.member, "dim") if row.member is not None else "", weight=6),
    ]


def group_rows(room: ClusterModel, needle: str) -> list[GroupRow]:
    """Return the groups that match the filter, each followed by its members."""
    found: list[GroupRow] = []
    for group in room.groups or ():
        if needle in group.group:
            found.append(GroupRow(group, None))
            found += [GroupRow(group, member) for member in group.members]
    return found
