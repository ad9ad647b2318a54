"""`explain`: summarize events. Events that belong together become one sentence with its cause."""

import argparse
import time
from collections.abc import Callable, Sequence

import msgspec

from ..actors.clients.observer import EndpointsKnown, EventsReported, NodeDied
from ..client.access import Access
from ..cluster.directory.discovery import existing
from ..cluster.directory.event_file import RecordedEvent, Tails, decoded
from ..cluster.event_summary import EventSummary, concerning, summarize
from .common.arguments import data_of, elsewhere, watching_access_of
from .common.partition_arguments import name, place
from .common.polling import pause

QUIET_MS = 250  # print a sentence when no related event came for this long
LONGEST_MS = 1_500  # or when the first of its events has waited for this long
HISTORY_S = 5.0  # limit for the answers of all nodes on other machines


def run_explain(arguments: argparse.Namespace) -> int:
    partition = None if arguments.partition is None else name(place(arguments.partition))
    earliest: int = arguments.since or 0
    with _source(arguments) as source:

        def wanted(events: "Sequence[RecordedEvent]") -> "list[RecordedEvent]":
            recent = [event for event in events if event.ms >= earliest]
            return concerning(recent, partition, arguments.node)

        held = wanted(source.first())
        if not arguments.follow:
            _show(summarize(held), as_json=arguments.json)
            if not held and not arguments.json:
                print("no events" + (" since then" if earliest else ""))
            return 0
        _show(summarize(held), as_json=arguments.json)
        _follow(source.next, wanted, as_json=arguments.json)
    return 0


def _follow(
    following: "Callable[[], Sequence[RecordedEvent]]",
    wanted: "Callable[[Sequence[RecordedEvent]], list[RecordedEvent]]",
    *,
    as_json: bool,
) -> None:
    """Print new events. Related events arrive within moments, so a sentence waits until no more come."""
    held: list[RecordedEvent] = []
    while True:
        held = sorted(held + wanted(following()), key=lambda event: event.ms)
        now = time.time_ns() // 1_000_000
        if held and (now - held[-1].ms > QUIET_MS or now - held[0].ms > LONGEST_MS):
            _show(summarize(held), as_json=as_json)
            held = []


def _show(story: "Sequence[EventSummary]", *, as_json: bool) -> None:
    if as_json:
        for passage in story:
            told = {
                "time": passage.first.time,
                "sentence": passage.sentence,
                "cause": passage.cause,
                "partitions": passage.which,
                "epochs": passage.epochs,
                "events": len(passage.events),
            }
            print(msgspec.json.encode(told).decode(), flush=True)
        return
    for passage in story:
        print(*passage.lines(), sep="\n")
    if story:
        print(end="", flush=True)


# --- Where events come from ---


class _Files:
    """Reads the event files of nodes on this machine."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        config = existing(data_of(arguments)).config
        self._tails = Tails({node.id: config.data_of(node) for node in config.nodes})

    def first(self) -> "list[RecordedEvent]":
        return self._tails.poll()

    def next(self) -> "list[RecordedEvent]":
        pause(0.1)  # no portable call reports that a file has grown
        return self._tails.poll()

    def __enter__(self) -> "_Files":
        return self

    def __exit__(self, *_: object) -> None:
        """There is nothing to close."""


class _Wire:
    """Asks the nodes of a cluster on another machine for their events."""

    def __init__(self, bootstrap: "Access") -> None:
        from ..client.observer import Observer

        self._observer = Observer(bootstrap, measure_ms=10_000)
        self._nodes: set[str] = set()  # addresses of known nodes
        self._heard: set[str] = set()  # nodes that have answered or are dead

    def first(self) -> "list[RecordedEvent]":
        """Return the stored events of all nodes that answer."""
        deadline = time.monotonic() + HISTORY_S
        found: list[RecordedEvent] = []
        while time.monotonic() < deadline and not (self._nodes and self._nodes <= self._heard):
            found += self.next()
        return sorted(found, key=lambda event: event.ms)

    def next(self) -> "list[RecordedEvent]":
        found: list[RecordedEvent] = []
        for fact in self._observer.facts(0.1):
            match fact:
                case EndpointsKnown():
                    self._nodes = {*fact.brokers.values(), *fact.controllers.values()}
                case NodeDied():
                    self._heard.add(fact.endpoint)
                case EventsReported():
                    self._heard.add(fact.endpoint)
                    found += [event for line in fact.lines if (event := decoded(line)) is not None]
                case _:
                    pass
        return found

    def __enter__(self) -> "_Wire":
        return self

    def __exit__(self, *_: object) -> None:
        self._observer.close()


def _source(arguments: argparse.Namespace) -> "_Files | _Wire":
    return _Wire(watching_access_of(arguments)) if elsewhere(arguments) else _Files(arguments)
