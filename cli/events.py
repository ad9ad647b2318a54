"""`events`: print the events of all nodes in the order of time."""

import argparse
import time

import msgspec

from ..cluster.directory.discovery import existing
from ..cluster.directory.event_file import RecordedEvent, Tails
from ..cluster.directory.layout import known_node
from .common.arguments import data_of
from .common.polling import pause

AGAIN = 0.1  # seconds between two reads of the files; no portable call reports that a file has grown
LATE_MS = 50  # an event is printed when it is this old, so that events of slower nodes can be sorted before it


def run_events(arguments: argparse.Namespace) -> int:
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
        for event in events:
            print(msgspec.json.encode(event).decode())
    else:
        for event in events:
            print(f"{event.time}  node {event.node} {event.actor:<10}  {event.sentence}: {event.cause}")
    if events:
        print(end="", flush=True)
