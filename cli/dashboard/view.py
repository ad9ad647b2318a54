"""Draws the dashboard: a pure function of the cluster's state, the user's choices and the size of the screen.

From top to bottom: one line about the cluster, its nodes, the chosen view, the newest events, and the keys. The nodes
take the rows that they need; the view and the events share the rest.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, TypeVar

from ...cluster.directory.event_file import RecordedEvent
from ...cluster.event_summary import EventSummary
from .keys import VERBS, ViewState
from .model import ClusterModel, NodeView
from .number_format import grouped, span
from .screen import Line, Screen, Span, length
from .tables import (
    Column,
    GroupRow,
    client_columns,
    copy_columns,
    copy_rows,
    fitting,
    group_columns,
    group_rows,
    header,
    is_new,
    node_columns,
    partition_columns,
    partition_rows,
    row,
)

T = TypeVar("T")

LEAST_WIDTH, LEAST_HEIGHT = 60, 15
BAD_NEWS = (
    "BrokerFencedEvent",
    "LogDamaged",
    "LogQuarantined",
    "ControllerResigned",
    "MajorityLost",
    "BadRecords",
    "Truncated",
    "WorkloadAnomalies",
)
HEALTHY = ("serving", "active", "standing by", "running", "waiting", "finished")

KEYS = (
    ("1-9", "node"),
    ("k", "kill"),
    ("s", "stop"),
    ("c", "continue"),
    ("r", "restart"),
    ("tab", "view"),
    ("/", "filter"),
    ("space", "pause"),
    ("?", "help"),
    ("q", "quit"),
)

HELP = """
p, b, g, e      partitions, partitions by broker, groups, events; tab goes from one to the next
up, down        scroll a row; page up and page down scroll a screen, home goes back
/               type a part of a name (topic, partition, or a word of an event); escape forgets it
space           freeze the screen, and continue

1-9, n          choose a node, or the next one
k               kill -9 of the chosen node
s, c            stop it (SIGSTOP: it does nothing, but its connections stay open), and let it continue
r               restart it
q               quit; the cluster keeps running

*               the active controller
in sync         replicas that have every acknowledged record (acks=all)
eligible        replicas that may lead although they are not in sync
hw              high watermark: records below it are committed, and consumers see only those
end             where the leader's log ends
reads           how many partitions a group or a member reads; lag: how many records it has not read yet
behind          by how many records a replica is behind its leader

Any key goes back.
"""


class Frame(NamedTuple):
    """A screen, the number of rows of its view, and its scroll position."""

    screen: Screen
    rows: int
    scroll: int


def render(
    room: ClusterModel, looking: ViewState, width: int, height: int, *, local: bool = True, clock: str = ""
) -> Frame:
    """Return the screen. `clock` is the time of day for the corner."""
    if width < LEAST_WIDTH or height < LEAST_HEIGHT:
        told = f"Too small: {LEAST_WIDTH} by {LEAST_HEIGHT} characters needed"
        return Frame(Screen(width, height, [((told, "warn"),)]), 1, 0)
    if looking.help:
        lines: list[Line] = [(("Keys and words", "title"),), *(((line, ""),) for line in HELP.splitlines())]
        return Frame(Screen(width, height, lines), 1, 0)
    above = [_head(room, looking, width, clock), *_nodes(room, looking, width, height)]
    left = height - len(above) - 1
    if looking.view == "events":
        main, rows, scroll = _events(room, looking, width, left)
        account: list[Line] = []
    else:
        main, rows, scroll = _view(room, looking, width, left - max(5, left * 2 // 5))
        account = _account(room, looking, width, left - len(main))
    lines = [*above, *main, *account, _foot(looking, width, local=local)]
    return Frame(Screen(width, height, lines), rows, scroll)


# --- The cluster in a line ---


def _head(room: ClusterModel, looking: ViewState, width: int, clock: str) -> Line:
    if room.stopped:
        told = " Not running: `barnabas up` starts the cluster; a node's number and then r starts one node. "
        return ((told.ljust(width), "banner"),)
    if room.silent_ms and room.description is not None:
        told = f" No node has answered for {span(room.silent_ms)}: this is the last known state. "
        return ((told.ljust(width), "banner"),)
    if lost_ms := room.no_majority_ms:
        told = f" No majority of the controllers for {span(lost_ms)}: no partition is served. "
        return ((told.ljust(width), "banner"),)
    alive = sum(node.state in (*HEALTHY, "stopping") for node in room.nodes.values())
    parts: list[tuple[str, str]] = [("Barnabas", "title"), (f" {room.cluster_id}", "dim")]
    if room.description is None:
        parts.append((f"  no node has answered for {span(room.silent_ms)}", "warn"))
    else:
        parts.append((f"  {alive} of {len(room.nodes)} nodes", "good" if alive == len(room.nodes) else "bad"))
        if room.controller < 0:
            parts.append(("  no active controller", "bad"))
        else:
            parts.append((f"  controller {room.controller} in epoch {room.controller_epoch}", ""))
        parts.append((f"  metadata {grouped(room.offset)}", ""))
    corner = "  held" if looking.paused else f"  {clock}"
    line = tuple(parts)
    if length(line) > width - len(corner):  # the cluster id is the least important part
        line = (parts[0], *parts[2:])
    return (*line, (corner.rjust(max(0, width - length(line))), "warn" if looking.paused else "dim"))


def _nodes(room: ClusterModel, looking: ViewState, width: int, height: int) -> list[Line]:
    servers = [node for node in room.nodes.values() if not node.seat.is_client]
    clients = [node for node in room.nodes.values() if node.seat.is_client]
    lines = _node_table(node_columns(room), servers, looking, width, max(3, height // (4 if clients else 3)))
    if clients:
        lines += _node_table(client_columns(room), clients, looking, width, (height - 12) // 3)
    return lines


def _node_table(
    columns: Sequence[Column[NodeView]], nodes: list[NodeView], looking: ViewState, width: int, most: int
) -> list[Line]:
    columns = fitting(columns, width)
    if len(nodes) > most:  # chosen nodes and nodes with problems come first
        nodes.sort(key=lambda node: (node.seat.id != looking.node, node.state in HEALTHY))
    lines = [header(columns)]
    lines += [_node(columns, node, looking, width) for node in nodes[:most]]
    if len(nodes) > most:
        lines.append(((f"... and {len(nodes) - most} more nodes", "dim"),))
    return lines


def _node(columns: Sequence[Column[NodeView]], node: NodeView, looking: ViewState, width: int) -> Line:
    line = row(columns, node)
    if node.seat.id != looking.node:
        return line
    return (("".join(text for text, _ in line).ljust(width), "chosen"),)


# --- The view ---


def _view(room: ClusterModel, looking: ViewState, width: int, height: int) -> tuple[list[Line], int, int]:
    if looking.view == "brokers":
        copies = copy_rows(room, looking.filter)
        columns = fitting(copy_columns(room), width)
        count = f"{grouped(len(copies))} replicas by broker"
        return _table(_title(count, room, looking, width), columns, copies, looking.scroll, height)
    if looking.view == "groups":
        groups = group_rows(room, looking.filter)
        many = sum(row.member is None for row in groups)
        count = "groups: waiting for an answer" if room.groups is None else f"{grouped(many)} group{'s' * (many != 1)}"
        title = _ruled(((count, "title"), *_filter(looking)), width)
        return _table(title, fitting(group_columns(room), width), groups, looking.scroll, height, _group_style)
    views = partition_rows(room, looking.filter)
    partitions = fitting(partition_columns(room), width)
    count = f"{grouped(len(views))} partition{'' if len(views) == 1 else 's'}"
    title = _title(count, room, looking, width)
    return _table(title, partitions, views, looking.scroll, height, lambda view: "title" if is_new(room, view) else "")


def _title(count: str, room: ClusterModel, looking: ViewState, width: int) -> Line:
    trouble = room.trouble
    parts = [
        (trouble.leaderless, "without a leader", "bad"),
        (trouble.below_minimum, "below min.insync", "bad"),
        (trouble.under_replicated, "not fully in sync", "warn"),
    ]
    told: list[Span] = []
    for number, what, style in parts:  # the most important problems first, as far as there is room
        part = (f"  {grouped(number)} {what}", style)
        if number and length(((count, ""), *told, part)) <= width - 4:
            told.append(part)
    if not told and room.partitions:
        told = [("  all in sync", "good")]
    return _ruled(((count, "title"), *told, *_filter(looking)), width)


def _group_style(row: GroupRow) -> str:
    return "title" if row.member is None else ""


def _filter(looking: ViewState) -> Line:
    if looking.typing:
        return (("  filter: ", "key"), (f"{looking.filter}_", "title"))
    return ((f"  filter: {looking.filter}", "key"),) if looking.filter else ()


def _ruled(line: Line, width: int) -> Line:
    """Return a title line that a rule fills up to the edge."""
    return (("── ", "dim"), *line, (" " + "─" * max(0, width - length(line) - 4), "dim"))


def _table(
    title: Line,
    columns: Sequence[Column[T]],
    things: Sequence[T],
    scroll: int,
    height: int,
    style: object = None,
) -> tuple[list[Line], int, int]:
    room = max(1, height - 2)
    scroll = max(0, min(scroll, len(things) - room))
    lines = [title, header(columns)]
    lines += [row(columns, thing, style(thing) if callable(style) else "") for thing in things[scroll : scroll + room]]
    return lines[:height], room, scroll


# --- What happened ---


def _account(room: ClusterModel, looking: ViewState, width: int, height: int) -> list[Line]:
    """Return the newest summarized events."""
    room_left = max(1, height - 1)
    passages = room.story[-room_left:]
    lines = [_passage(passage, width) for passage in passages]
    title = _ruled((("what happened, and why", "title"),), width)
    return [title, *lines, *[()] * (height - 1 - len(lines))]


def _events(room: ClusterModel, looking: ViewState, width: int, height: int) -> tuple[list[Line], int, int]:
    """Return the single events, the newest last."""
    needle = looking.filter
    shown = [event for event in room.events if needle in event.sentence or needle in event.cause]
    missed = ((f"  {grouped(room.missed)} older ones are not shown", "dim"),) if room.missed else ()
    title = _ruled(((f"{grouped(len(shown))} events", "title"), *missed, *_filter(looking)), width)
    rows = max(1, height - 1)
    scroll = max(0, min(looking.scroll, len(shown) - rows))
    last = len(shown) - scroll
    lines = [_event_line(event, event.sentence, event.cause, width) for event in shown[max(0, last - rows) : last]]
    return [title, *lines, *[()] * (height - 1 - len(lines))], rows, scroll


def _passage(passage: EventSummary, width: int) -> Line:
    """Return a summarized event, with the names of partitions if there is room for them beside the cause."""
    named = f"{passage.sentence} ({passage.which})" if passage.which else passage.sentence
    fits = len(named) + len(passage.cause) + 19 <= width
    return _event_line(passage.first, named if fits else passage.sentence, passage.cause, width)


def _event_line(event: RecordedEvent, sentence: str, cause: str, width: int) -> Line:
    style = "bad" if event.event in BAD_NEWS else "new" if event.event == "PartitionLeaderChanged" else ""
    when = event.time[11:23]
    node = f" {event.node} " if width >= 120 else " "
    if cause and len(when) + len(node) + len(sentence) + len(cause) + 2 > width:
        cause = cause[: max(0, width - len(when) - len(node) - len(sentence) - 3)] + "…"
    return ((when + node, "dim"), (sentence, style), (f": {cause}" if cause else "", "dim"))


def _foot(looking: ViewState, width: int, *, local: bool) -> Line:
    if looking.message:
        return ((f" {looking.message} ".ljust(width), "bar"),)
    keys = [(key, what) for key, what in KEYS if local or what not in ("node", *VERBS.values())]
    blank = "  " if sum(len(key) + len(what) + 3 for key, what in keys) <= width else " "
    spans: list[tuple[str, str]] = []
    for key, what in keys:
        spans += [(key, "key"), (f" {what}{blank}", "dim")]
    return tuple(spans)
