"""Lists what a set of runs has never reached. These runs say nothing about it, however many of them have passed."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ..actors.messages.catalogue import wire_messages
from ..cluster.catalogue import events
from .report import Report

PREMISES = (
    "R1", "R2", "R3", "R4", "R5", "R6", "R7", "R8", "R9", "R10", "R11", "R13", "R15", "Q1", "Q2", "Q3", "Q4",
    "P1", "P2", "P3", "P4", "P5", "P6", "P7", "P8", "P9", "P10", "P11", "P12", "P13", "P14", "P15", "P16", "P17", "P18",
    "P19", "P20", "P21", "P22", "P24", "P25", "P25 log", "P25 marker", "P25 tombstone",
    "COUNTED", "DELETED", "DURABLE", "EXPIRY", "KEYS", "PRISTINE", "REOPENED", "START", "TIME", "TRIAL",
    "FRESH", "GROW", "PLAN", "ROOM", "L7", "L11", "G1", "G2", "G3", "G4", "G5", "G6", "G7", "G8", "G9", "GL2",
    "T1", "T1 offsets", "T1 partitions", "T1 whole", "T2", "T3", "T4", "T4 zombie", "T5", "T6", "T6 fenced", "T7", "T9",
    "T10", "V1 late EndTxn", "V1 late TxnOffsetCommit", "ABORTED", "LSO", "LSO behind", "READ", "READ compacted",
    "EXPLAINED", "K1", "LEVEL", "LOST", "REBORN", "REFUSED", "REPORTED",
    "B1", "B2", "B3", "B3 offsets", "B4", "B4 schema", "B5", "backup cuts again", "backup dies", "backup undoes",
    "backup meets a cleaner", "backup meets an election",
)  # fmt: skip
"""Every name that a checker gives to `premise`. A test compares this list with the source."""

SHOWN = 8
"""The most events or messages that the text for people names."""


class NeverHappened(NamedTuple):
    """The names with a count of zero."""

    premises: list[str]
    events: list[str]
    messages: list[str]  # of the native protocol, between processes

    def text(self) -> str:
        """Describe it for people, in a few lines."""
        lines = ["never happened in these runs (--json has the whole lists)"]
        for kind, names in self._asdict().items():
            shown = names if kind == "premises" else names[:SHOWN]
            words = ", ".join(name.replace(" ", "\0") for name in shown)  # a name stays on one line
            more = f" and {len(names) - len(shown)} more" if shown != names else ""
            wrapped = textwrap.wrap(
                words + more or "none", 100, initial_indent=f"  {kind:10}", subsequent_indent=" " * 12
            )
            lines += [line.replace("\0", " ") for line in wrapped]
        return "\n".join(lines)


def never_happened(reports: Sequence[Report]) -> NeverHappened:
    """Return the premises, events and messages that none of the runs has had."""
    return NeverHappened(
        _absent(PREMISES, [report.premises for report in reports]),
        _absent((kind.__name__ for kind in events()), [report.happened for report in reports]),
        _absent((kind.__name__ for kind in wire_messages()), [report.message_kinds for report in reports]),
    )


def _absent(names: Iterable[str], seen: Sequence[dict[str, int] | list[str]]) -> list[str]:
    return [name for name in names if not any(name in each for each in seen)]
