"""Summarizes events: the same change of many partitions becomes one sentence.

When a broker crashes, each of its partitions gets a new leader and a smaller ISR, and each of these changes is an
event. A reader needs only one sentence: "broker 3 leads 41 partitions after broker 2". So events of one kind are
grouped if they describe the same change, have the same cause, and happen within a second. Other events may stand
between them. Every other event gets a sentence of its own. A summary keeps all its events, so nothing is lost.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from .directory.event_file import RecordedEvent

TOGETHER_MS = 1_000
NAMED = 6  # a summary names so many partitions, and counts the others


class EventSummary(NamedTuple):
    """One sentence about one or more events. `events` has these events, the oldest first."""

    events: list[RecordedEvent]
    sentence: str
    cause: str
    which: str = ""  # the partitions, if there are several
    epochs: str = ""  # the epochs, if the sentence does not name them

    @property
    def first(self) -> RecordedEvent:
        return self.events[0]

    @property
    def kind(self) -> str:
        """The name of the event class."""
        return self.events[0].event

    def lines(self) -> list[str]:
        """Return a line with the time and the sentence, and one with the cause if there is one."""
        about = ", ".join(filter(None, (self.which, self.epochs)))
        line = f"{self.first.time[:10]} {self.first.time[11:23]}  {self.sentence}{f' ({about})' if about else ''}"
        return [line, f"{'':25}because {self.cause}"] if self.cause else [line]


def summarize(events: Iterable[RecordedEvent]) -> list[EventSummary]:
    """Summarize these events, which must be sorted by time."""
    groups: list[list[RecordedEvent]] = []
    open_groups: dict[tuple[object, ...], list[RecordedEvent]] = {}
    for event in events:
        key = _key(event)
        group = open_groups.get(key) if key is not None else None
        if group is not None and event.ms - group[0].ms <= TOGETHER_MS:
            group.append(event)
            continue
        groups.append([event])
        if key is not None:
            open_groups[key] = groups[-1]
    return [_passage(group) for group in groups]


def _key(event: RecordedEvent) -> tuple[object, ...] | None:
    """Return a key that is equal for events that differ only in their partition, or None for other events."""
    fields = event.fields
    match event.event:
        case "PartitionLeaderChanged":
            return event.event, fields.get("before"), fields.get("leader"), event.cause
        case "BecameLeader":
            return event.event, fields.get("broker"), event.cause
        case "TransactionHoldsReaders":
            return event.event, fields.get("transactional_id")
        case "IsrChanged":
            left, joined = _moves(event)
            return (
                event.event,
                tuple(left),
                tuple(joined),
                bool(fields.get("elr")),
                _cause(event),
            )
        case _:
            return None


def _passage(group: list[RecordedEvent]) -> EventSummary:
    first = group[0]
    if len(group) == 1:
        return EventSummary(group, first.sentence, first.cause, epochs=_epochs(group, sentence_so_far=first.sentence))
    partitions = sorted({str(event.fields.get("partition")) for event in group}, key=_by_number)
    many = f"{len(partitions)} partitions"
    fields = first.fields
    match first.event:
        case "PartitionLeaderChanged" if fields.get("leader") == -1:
            sentence = f"{many} have no leader: broker {fields.get('before')} led them, and no eligible replicas are up"
        case "PartitionLeaderChanged":
            before = fields.get("before")
            sentence = f"broker {fields.get('leader')} leads {many}{'' if before == -1 else f' after broker {before}'}"
        case "BecameLeader":
            sentence = f"broker {fields.get('broker')} leads {many}"
        case "TransactionHoldsReaders":
            sentence = f"the transaction of {fields.get('transactional_id')!r} holds back the readers of {many}"
        case _:
            left, joined = _moves(first)
            moves = [f"{_brokers(joined)} joined the ISR"] if joined else []
            moves += [f"{_brokers(left)} left the ISR"] if left else []
            kept = ", but may still lead" if left and fields.get("elr") else ""
            sentence = f"{' and '.join(moves) or 'the eligible leader replicas changed'} of {many}{kept}"
    return EventSummary(group, sentence, _cause(first), names(partitions), _epochs(group))


EPOCHS = {"leader_epoch": "leader epoch", "epoch": "epoch", "broker_epoch": "broker epoch"}


def _epochs(group: list[RecordedEvent], sentence_so_far: str = "") -> str:
    """Return the epochs of these events in words, or an empty string if `sentence_so_far` already contains them."""
    for field, word in EPOCHS.items():
        found = sorted({epoch for event in group if isinstance(epoch := event.fields.get(field), int)})
        if found and f"epoch {found[0]}" not in sentence_so_far:
            return f"{word} {found[0]}" if len(found) == 1 else f"{word}s {found[0]} to {found[-1]}"
    return ""


def concerning(events: Sequence[RecordedEvent], partition: str | None, node: int | None) -> list[RecordedEvent]:
    """Return the events about this partition and the brokers that they name, and about this node (None: any)."""
    kept = list(events)
    if partition is not None:
        own = [event for event in kept if event.fields.get("partition") == partition]
        brokers = {broker for event in own for broker in _involved(event)}
        topic = partition.rpartition("-")[0]
        kept = [
            event
            for event in kept
            if event.fields.get("partition") == partition
            or event.fields.get("name") == topic
            or (event.event in COMINGS_AND_GOINGS and event.fields.get("broker") in brokers)
        ]
    if node is not None:
        kept = [event for event in kept if node in _involved(event) or event.fields.get("node") == node]
    return kept


COMINGS_AND_GOINGS = ("BrokerRegisteredEvent", "BrokerFencedEvent", "BrokerUnfencedEvent", "BrokerStoppingEvent")


def _involved(event: RecordedEvent) -> set[int]:
    """Return the nodes that an event names."""
    fields = event.fields
    one = [fields.get(name) for name in ("broker", "leader", "controller", "before")]
    left, joined = _moves(event)
    return {number for number in (*one, *left, *joined) if isinstance(number, int)}


def _by_number(partition: str) -> tuple[str, int]:
    topic, _, index = partition.rpartition("-")
    return topic, int(index) if index.isdecimal() else 0


def _cause(event: RecordedEvent) -> str:
    """Return the cause without the name of the leader, because partitions have different leaders."""
    return re.sub(r"^(leader b\d+|broker \d+, the leader,) proposed it$", "the leader proposed it", event.cause)


def _moves(event: RecordedEvent) -> tuple[list[int], list[int]]:
    """Return the brokers that left the ISR, and those that joined it."""
    before, after = _ids(event.fields.get("before")), _ids(event.fields.get("isr"))
    return [b for b in before if b not in after], [b for b in after if b not in before]


def _ids(value: object) -> list[int]:
    return [broker for broker in value if isinstance(broker, int)] if isinstance(value, list) else []


def _brokers(brokers: Sequence[int]) -> str:
    return " and ".join(f"broker {broker}" for broker in brokers)


def names(partitions: Sequence[str]) -> str:
    """Write several partitions in a short form: orders-0,3,4 payments-1 and 7 more."""
    by_topic: dict[str, list[str]] = {}
    for partition in partitions[:NAMED] if len(partitions) > NAMED + 1 else partitions:
        topic, _, index = partition.rpartition("-")
        by_topic.setdefault(topic, []).append(index)
    told = " ".join(f"{topic}-{','.join(indexes)}" for topic, indexes in by_topic.items())
    rest = len(partitions) - sum(map(len, by_topic.values()))
    return f"{told} and {rest} more" if rest else told
