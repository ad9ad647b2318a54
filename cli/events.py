"""`events`: print the events of all nodes in the order of time."""

import argparse
import time
from typing import TYPE_CHECKING

from .common.arguments import Commands, add_data, data_of, whole
from .common.polling import pause
from .common.time_arguments import moment

if TYPE_CHECKING:
    from ..cluster.directory.event_file import RecordedEvent

AGAIN = 0.1  # seconds between two reads of the files; no portable call reports that a file has grown
LATE_MS = 50  # an event is printed when it is this old, so that events of slower nodes can be sorted before it


def register(commands: Commands) -> None:
    events = commands.add_parser(
        "events",
        help="show what the cluster decided, and why",
        examples="""
            barnabas events                         all stored events
            barnabas events --follow --since 10m    the last ten minutes, and new events
            barnabas events --node 2 --json         one node, one JSON object per line
        """,
        notes="docs/reference/events.md describes every event with its fields.",
    )
    events.add_argument("--follow", "-f", action="store_true", help="continue with new events, until Ctrl-C")
    events.add_argument("--json", action="store_true", help="print one JSON object per line")
    events.add_argument("--node", type=whole, metavar="N", help="only events that this node wrote")
    events.add_argument(
        "--since",
        type=moment,
        metavar="WHEN",
        help="only events since then: 30s, 10m, 2h or 1d ago, or 2026-03-01T12:00:00Z",
    )
    add_data(events)
    events.set_defaults(run=run_events)


def run_events(arguments: argparse.Namespace) -> int:
    from ..cluster.directory.discovery import existing
    from ..cluster.directory.event_file import Tails
    from ..cluster.directory.layout import known_node

    formatted = existing(data_of(arguments))
    config = formatted.config
    nodes = config.nodes if arguments.node is None else (known_node(formatted, arguments.node),)
    tails = Tails({node.id: config.data_of(node) for node in nodes})
    earliest: int = arguments.since or 0
    if not arguments.follow:
        _show([event for event in tails.poll() if event.ms >= earliest], as_json=arguments.json)
        return 0
    held: list[RecordedEvent] = []
    while True:
        held = sorted(held + tails.poll(), key=lambda event: event.ms)
        settled = time.time_ns() // 1_000_000 - LATE_MS
        _show([event for event in held if earliest <= event.ms <= settled], as_json=arguments.json)
        held = [event for event in held if event.ms > settled]
        pause(AGAIN)


def _show(events: "list[RecordedEvent]", *, as_json: bool) -> None:
    if as_json:
        import msgspec

        for event in events:
            print(msgspec.json.encode(event).decode())
    else:
        for event in events:
            print(f"{event.time}  node {event.node} {event.actor:<10}  {event.sentence}: {event.cause}")
    if events:
        print(end="", flush=True)
