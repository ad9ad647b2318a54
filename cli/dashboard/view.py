"""Draws the dashboard: a pure function of the cluster's state, the user's choices and the size of the screen.

From top to bottom: one line about the cluster, its nodes, the chosen view, the newest events, and the keys. The nodes
take the rows that they need; the view and the events share the rest.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple, TypeVar

from ...cluster.directory.event_file import RecordedEvent
from ...cluster.event_summary import EventSummary
from .keys import VERBS, ViewState
from .model import ClusterModel, NodeView, PartitionView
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
    registry_columns,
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

KEYS = {
    "1-9": "node",
    "k": "kill",
    "s": "stop",
    "c": "continue",
    "r": "restart",
    "tab": "view",
    "/": "filter",
    "i": "internal",
    "space": "pause",
    "?": "help",
    "q": "quit",
}
SPARED_KEYS = ("space", "i", "/", "c", "s")
"""A narrow screen leaves these out of its last line, in this order."""

BESIDE_NAMES = 46
"""The width of the columns that every table of partitions has. The names may take the rest."""

HELP = """
p, b, g, e    partitions, replicas by broker, groups, events; tab: the next one
up, down      scroll a row; page up and page down scroll a screen
/             show only names with this text; escape shows all again
i             show internal topics, or hide them again
space         freeze the screen, and continue
1-9, n        choose a node, or the next one
k, r          kill the chosen node (kill -9), and restart it
s, c          stop it (SIGSTOP: its connections stay open), and let it continue
q             quit; the cluster keeps running

*             the active controller
broker 2      the broker of node 2; "controller 2" is its controller
in sync       replicas that have every acknowledged record (acks=all)
eligible      replicas that may lead although they are not in sync
hw            high watermark: consumers see only the records below it
held at       an open transaction stops readers of committed records here
end           where the leader's log ends
reads, lag    the partitions of a group or member, and its unread records
behind        by how many records a replica is behind its leader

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
    corner = "  held" if looking.paused else f"  {clock}"
    if failed := room.failed_nodes:
        told = " " + ", ".join(f"node {node.seat.id} is {node.state}" for node in failed).capitalize() + "."
        return ((told.ljust(width - len(corner)) + corner, "banner"),)
    if troubles := room.node_troubles:
        told = " " + " ".join(f"For {span(max(0, ms))}: {sentence}." for sentence, ms in troubles)
        return ((told[: width - len(corner)].ljust(width - len(corner)) + corner, "banner"),)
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
    line = tuple(parts)
    if length(line) > width - len(corner):  # the cluster id is the least important part
        line = (parts[0], *parts[2:])
    return (*line, (corner.rjust(max(0, width - length(line))), "warn" if looking.paused else "dim"))


def _nodes(room: ClusterModel, looking: ViewState, width: int, height: int) -> list[Line]:
    servers = [node for node in room.nodes.values() if not node.seat.is_client]
    registries = [node for node in room.nodes.values() if "registry" in node.seat.actors]
    clients = [node for node in room.nodes.values() if node.seat.is_client and node not in registries]
    lines = _node_table(node_columns(room), servers, looking, width, max(3, height // (4 if clients else 3)))
    if registries:
        lines += _node_table(registry_columns(room), registries, looking, width, 1)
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
        copies = copy_rows(room, looking)
        columns = fitting(copy_columns(room, _name_width((copy.view for copy in copies), width)), width)
        count = f"{grouped(len(copies))} replicas by broker"
        return _table(_title(count, room, looking, width), columns, copies, looking.scroll, height)
    if looking.view == "groups":
        groups = group_rows(room, looking.filter)
        many = sum(row.member is None for row in groups)
        count = "groups: waiting for an answer" if room.groups is None else f"{grouped(many)} group{'s' * (many != 1)}"
        title = _ruled(((count, "title"), *_filter(looking)), width)
        return _table(title, fitting(group_columns(room), width), groups, looking.scroll, height, _group_style)
    views = partition_rows(room, looking)
    partitions = fitting(partition_columns(room, _name_width(views, width)), width)
    count = f"{grouped(len(views))} partition{'' if len(views) == 1 else 's'}"
    title = _title(count, room, looking, width)
    return _table(title, partitions, views, looking.scroll, height, lambda view: "title" if is_new(room, view) else "")


def _name_width(views: Iterable[PartitionView], width: int) -> int:
    return max(20, min(max((len(view.name) for view in views), default=0), width - BESIDE_NAMES))


def _title(count: str, room: ClusterModel, looking: ViewState, width: int) -> Line:
    trouble, of_all = room.trouble(internal=looking.shows_internal), room.trouble(internal=True)
    parts = [
        (trouble.leaderless, "without a leader", "bad"),
        (of_all.leaderless - trouble.leaderless, "internal without a leader", "bad"),
        (trouble.below_minimum, "below min.insync", "bad"),
        (of_all.below_minimum - trouble.below_minimum, "internal below min.insync", "bad"),
        (trouble.under_replicated, "not fully in sync", "warn"),
        (len(room.held), "held by a transaction", "warn"),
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
    """Return the newest summarized events. While a node is down, they begin with its failure."""
    rows = max(1, height - 1)
    story = room.story(internal=looking.shows_internal)
    failures = [event for node in room.failed_nodes if (event := room.last_fencing(node.seat.id))][:rows]
    failures.sort(key=lambda event: event.ms)
    if failures:
        story = [passage for passage in story if passage.first.ms >= failures[0].ms and passage.first not in failures]
    causes = {event.cause for event in failures}
    lines = [_event_line(event, event.sentence, event.cause) for event in failures]
    lines += [_passage(passage, causes, width) for passage in story[max(0, len(story) - rows + len(lines)) :]]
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
    lines = [_event_line(event, event.sentence, event.cause) for event in shown[max(0, last - rows) : last]]
    return [title, *lines, *[()] * (height - 1 - len(lines))], rows, scroll


def _passage(passage: EventSummary, causes_above: set[str], width: int) -> Line:
    """Return a summarized event, with the names of partitions if there is room for them beside the cause."""
    cause = "" if passage.cause in causes_above else passage.cause
    named = f"{passage.sentence} ({passage.which})" if passage.which else passage.sentence
    fits = len(named) + len(cause) + 15 <= width
    return _event_line(passage.first, named if fits else passage.sentence, cause)


def _event_line(event: RecordedEvent, sentence: str, cause: str) -> Line:
    style = "bad" if event.event in BAD_NEWS else "new" if event.event == "PartitionLeaderChanged" else ""
    return ((f"{event.time[11:23]} ", "dim"), (sentence, style), (f": {cause}" if cause else "", "dim"))


def _foot(looking: ViewState, width: int, *, local: bool) -> Line:
    if looking.message:
        return ((f" {looking.message} ".ljust(width), "bar"),)
    keys = {key: what for key, what in KEYS.items() if local or what not in ("node", *VERBS.values())}
    for spared in SPARED_KEYS:
        if sum(len(key) + len(what) + 3 for key, what in keys.items()) - 2 > width:
            keys.pop(spared, None)
    return tuple(part for key, what in keys.items() for part in ((key, "key"), (f" {what}  ", "dim")))
