"""Says on standard error when the output of `consume` may not be what the user wants, and names the option."""

from __future__ import annotations

import argparse
from contextlib import suppress
from typing import TYPE_CHECKING

from ..client.errors import BarnabasError
from .common.output import say

if TYPE_CHECKING:
    from ..client import Consumer, ConsumerRecord

SAMPLE = 10_000  # records that are examined for frames; more would slow down a long output
PATIENCE = 1.0  # seconds; a hint must not delay the end


class Hints:
    """Each hint comes once."""

    def __init__(self, arguments: argparse.Namespace, consumer: Consumer) -> None:
        self._arguments, self._consumer = arguments, consumer
        self._read = 0
        self._parts = [] if arguments.decode else ["value"] if arguments.key is None else ["value", "key"]
        self._about_aborts = arguments.json and arguments.isolation == "uncommitted"

    def see(self, records: list[ConsumerRecord]) -> None:
        for part in self._parts if self._read < SAMPLE else ():
            if any(_looks_framed(record, part) for record in records):
                self._parts = []
                say(f"{part}s seem to have a schema id; --decode shows and searches them as JSON")
                break
        if self._about_aborts and self._consumer.saw_transactions:
            self._about_aborts = False
            say(
                "the topic has transactions, and a copy of this output would turn aborted records into real ones; "
                "--isolation committed leaves them out"
            )
        self._read += len(records)

    def end(self) -> None:
        given = self._arguments
        if self._read or given.from_beginning or (given.offset, given.since, given.group) != (None, None, None):
            return
        with suppress(BarnabasError):
            places = self._consumer.assignment()
            if self._consumer.beginning_offsets(places, PATIENCE) != self._consumer.end_offsets(places, PATIENCE):
                say(f"no new record has arrived; --from-beginning also reads those that {given.topic} has already")


def _looks_framed(record: ConsumerRecord, part: str) -> bool:
    """A guess without `registry/framing.py`, whose import is slow. Real ids are small, unlike most binary numbers."""
    data = getattr(record, part) or b""
    has_prefix = len(data) >= 5 and data[:2] == b"\0\0" and any(data[2:5])
    return has_prefix or any(name == f"__{part}_schema_id" for name, _ in record.headers)
