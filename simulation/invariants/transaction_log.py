"""The checkers' own account of the transactions in one partition, from its committed batches. It forgets nothing."""

from __future__ import annotations

import msgspec

from ...storage.records.batch import BatchHeader, Record
from ...storage.records.markers import Marker
from ..world import Micros


class Span(msgspec.Struct, eq=False):
    """The records of a producer id up to its next marker."""

    producer_id: int
    first: int
    opened: Micros
    records: list[Record] = []
    epoch: int = -1  # of its last batch
    marker: Marker | None = None  # None: the transaction is open
    marker_offset: int = -1


class TransactionLog:
    """Takes the committed batches of a partition in their order."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.end = 0
        self.records: dict[int, Record] = {}  # all but markers, by offset
        self.visible: dict[int, Record] = {}  # plain records, and those of committed transactions
        self.newest: dict[bytes | None, int] = {}  # the offset of the last visible record of each key
        self.open: dict[int, Span] = {}  # by producer id, oldest first
        self.ended: list[Span] = []  # in the order of their markers
        self.aborted: dict[int, list[Span]] = {}  # by producer id
        self.markers: dict[int, Marker] = {}  # the last one of each producer id

    def add(self, header: BatchHeader, records: list[Record], now: Micros) -> None:
        """Take a batch with data."""
        self.records.update((record.offset, record) for record in records)
        if not header.is_transactional:
            self._show(records)
            return
        span = self.open.setdefault(header.producer_id, Span(header.producer_id, header.base_offset, now))
        span.records += records
        span.epoch = header.producer_epoch

    def mark(self, marker: Marker, offset: int) -> Span | None:
        """Take a marker. Return the transaction that it ends; None if that has no records here."""
        self.markers[marker.producer_id] = marker
        span = self.open.pop(marker.producer_id, None)
        if span is not None:
            span.marker, span.marker_offset = marker, offset
            self.ended.append(span)
            if marker.commit:
                self._show(span.records)
            else:
                self.aborted.setdefault(marker.producer_id, []).append(span)
        return span

    def last_stable(self, hw: int) -> int:
        """Return the last stable offset of a complete log with this high watermark."""
        firsts = [span.first for span in self.open.values()]
        for span in reversed(self.ended):
            if span.marker_offset < hw:
                break
            firsts.append(span.first)
        return min([hw, *firsts])

    def _show(self, records: list[Record]) -> None:
        for record in records:
            self.visible[record.offset] = record
            self.newest[record.key] = max(record.offset, self.newest.get(record.key, -1))
