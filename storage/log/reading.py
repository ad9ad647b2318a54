"""The reading half of a log: finds batches by offset and by timestamp.

Sequential reads must not search the segment again each time. So new records come from memory (`tail_cache`), and the
log remembers the position at which each read ended (`cursors`). Any other read begins at an index entry, at most 4 KiB
and one batch before the requested offset.

Before bytes from the disk are returned, the header is checked against the neighbouring batches, the leader epoch
against the checkpoint, and the CRC. A replica with a damaged disk must report the damage and not send it to others.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator

from ..disk.interface import Buffer
from ..records.batch import HEADER_SIZE, BatchHeader, InvalidBatch, check_crc, parse_header
from ..records.keys import body_of
from ..records.markers import Marker
from ..records.search import first_record_from
from .leader_epochs import LeaderEpochCache
from .segment import BadBatch, Segment, batch_fault, read_marker, walk
from .segment_chain import SegmentChain

READ_AHEAD = 8 << 10


class OffsetNotInLog(ValueError):
    """The offset is below the log start or beyond the log end."""


class CorruptLog(Exception):
    """The disk returned other bytes than the log wrote. None of them were returned to a client. Quarantine this
    replica.
    """

    def __init__(self, offset: int, sentence: str) -> None:
        super().__init__(sentence)
        self.offset = offset


def stored_fault(
    header: BatchHeader, expected: int, epochs: LeaderEpochCache, start: int, compacted: bool
) -> str | None:
    """Return why this cannot be the header of the batch at offset `expected`, in a log with this start and these
    epochs. Returns None if it can.
    """
    fault = batch_fault(header, expected, -1, compacted)
    if fault is None and header.last_offset >= start:
        epoch = epochs.epoch_at(max(header.base_offset, start))
        if header.leader_epoch != epoch:
            fault = f"leader epoch {header.leader_epoch}, expected {epoch}"
    return fault


class LogReader:
    """Reads and checks the batches of one log."""

    def __init__(self, chain: SegmentChain) -> None:
        self._chain = chain
        self.read_to = chain.start  # the offset after the last batch that the last read returned

    def read(self, offset: int, max_bytes: int, *, limit: int, min_one: bool = True) -> Buffer:
        """Return whole batches from the one that contains `offset`, up to `max_bytes` and completely below the offset
        `limit`.

        The first batch is returned at any size, unless `min_one` is False. Returns nothing if no batch qualifies.
        Raises OffsetNotInLog. Raises CorruptLog, after which this replica must not be used.
        """
        chain = self._chain
        if not chain.start <= offset <= chain.end:
            raise OffsetNotInLog(f"{chain.directory} has offsets {chain.start} to {chain.end}, asked for {offset}")
        limit = min(limit, chain.end)
        if offset >= limit:
            return b""
        if chain.tail.covers(offset):
            data, self.read_to = chain.tail.read(offset, max_bytes, limit, min_one)
            return data
        segment = chain.segment_with(offset)
        found = self._read_segment(segment, offset, max_bytes, limit, min_one)
        if found is None and chain.compacted and segment.end < limit:
            return self.read(segment.end, max_bytes, limit=limit, min_one=min_one)
        return found or b""

    def _read_segment(
        self, segment: Segment, offset: int, max_bytes: int, limit: int, min_one: bool
    ) -> bytes | memoryview | None:
        """Read from one segment. Return None if its batches from `offset` on were all removed."""
        chain = self._chain
        position, expected = self._find(segment, offset)
        want = max(max_bytes, 0) + READ_AHEAD
        first: int | None = None  # the position in `window` of the first batch to return
        window, at = memoryview(chain.disk.read(segment.path, position, min(want, segment.size - position))), 0
        while position + at < segment.size:
            if len(window) - at < HEADER_SIZE:
                if first is not None:
                    break
                position, at = position + at, 0
                window = memoryview(chain.disk.read(segment.path, position, min(want, segment.size - position)))
            header = self._checked_header(segment, position + at, window, at, expected)
            if header.last_offset >= offset:
                if header.last_offset >= limit:
                    break
                if at + header.size - (at if first is None else first) > max_bytes and (
                    first is not None or not min_one
                ):
                    break
                if len(window) - at < header.size:
                    if first is not None:
                        break
                    position, at = position + at, 0
                    length = max(header.size, min(want, segment.size - position))
                    window = memoryview(chain.disk.read(segment.path, position, length))
                if chain.settings.verify_reads and not check_crc(window, header, at):
                    raise self.corrupt(header.base_offset, f"the CRC is not {header.crc:#010x}")
                if first is None:
                    first = at
            at += header.size
            if at > len(window):
                position, at = position + at, 0
                window = memoryview(b"")
            expected = header.next_offset
        if first is None:
            return b"" if position + at < segment.size else None
        self.read_until(segment, expected, position + at)
        return window[first:at]

    def read_until(self, segment: Segment, offset: int, position: int) -> None:
        """Remember where a read ended, because the reader will probably continue there."""
        chain = self._chain
        if position < segment.size:
            if len(chain.cursors) >= 64:
                chain.cursors.pop(next(iter(chain.cursors)))
            chain.cursors[offset] = (segment.base, position)
        self.read_to = offset

    def _checked_header(
        self, segment: Segment, position: int, window: memoryview, at: int, expected: int
    ) -> BatchHeader:
        chain = self._chain
        if len(window) - at < HEADER_SIZE:
            raise self.corrupt(expected, f"segment {segment.base} is shorter than the {segment.size} bytes it had")
        header = parse_header(window, at)
        fault = stored_fault(header, expected, chain.epochs, chain.start, chain.compacted)
        if fault is None and header.next_offset > segment.end:
            fault = f"the batch ends at {header.next_offset}, its segment at {segment.end}"
        if fault is None and position + header.size > segment.size:
            fault = f"a batch of {header.size} bytes is beyond the end of its segment"
        if fault:
            raise self.corrupt(expected, fault)
        return header

    def _find(self, segment: Segment, offset: int) -> tuple[int, int]:
        """Return (position, base offset) of a batch at or before `offset`, where the search begins."""
        chain = self._chain
        cursor = chain.cursors.pop(offset, None)
        if cursor is not None and cursor[0] == segment.base:
            return cursor[1], offset
        chain.load_index(segment)
        position, last = segment.lookup(offset)
        if last is not None:
            data = chain.disk.read(segment.path, position, HEADER_SIZE)
            header = parse_header(data) if len(data) == HEADER_SIZE else None
            if header is not None and header.last_offset == last and segment.base <= header.base_offset <= last:
                return position, header.base_offset
        if chain.compacted and segment.size >= HEADER_SIZE:
            return 0, max(segment.base, parse_header(chain.disk.read(segment.path, 0, HEADER_SIZE)).base_offset)
        return 0, segment.base

    def corrupt(self, offset: int, sentence: str) -> CorruptLog:
        return CorruptLog(offset, f"{self._chain.directory}, offset {offset}: {sentence}")

    def batches_from(self, offset: int) -> Iterator[BatchHeader]:
        """Yield the batch headers from the batch that contains `offset`. Raises CorruptLog."""
        for segment in self._chain.segments[max(0, bisect_right(self._chain.bases, offset) - 1) :]:
            if segment.end <= offset or not segment.size:
                continue
            for _, header in self.walk(segment, offset):
                if header.last_offset >= offset:
                    yield header

    def replay(self, offset: int, end: int) -> Iterator[tuple[BatchHeader, Marker | None]]:
        """Like `batches_from`, but only below `end`, with checked CRCs and the content of each transaction marker."""
        chain = self._chain
        for segment in chain.segments[max(0, bisect_right(chain.bases, offset) - 1) :]:
            if segment.end <= offset or not segment.size:
                continue
            for position, header in self.walk(segment, offset, crc_from=offset):
                if header.base_offset >= end:
                    return
                if header.last_offset < offset:
                    continue
                try:
                    marker = read_marker(chain.disk, segment.path, position, header)
                except BadBatch as bad:
                    raise self.corrupt(bad.offset, bad.sentence) from None
                yield header, marker

    def walk(self, segment: Segment, offset: int, crc_from: int | None = None) -> Iterator[tuple[int, BatchHeader]]:
        position, expected = self._find(segment, offset)
        compacted = self._chain.compacted
        try:
            yield from walk(
                self._chain.disk,
                segment.path,
                position=position,
                expected=expected,
                stop=segment.size,
                crc_from=crc_from,
                compacted=compacted,
            )
        except BadBatch as bad:
            raise self.corrupt(bad.offset, bad.sentence) from None

    def offset_for_time(self, timestamp: int, *, limit: int) -> tuple[int, int] | None:
        """Return (offset, timestamp) of the first record below `limit` that is at least as new as `timestamp`. Decodes
        one batch.
        """
        chain = self._chain
        for segment in chain.segments:
            if segment.max_timestamp < timestamp or not segment.size or segment.end <= chain.start:
                continue
            chain.load_index(segment)
            for position, header in self.walk(segment, max(segment.lookup_time(timestamp), chain.start)):
                if header.base_offset >= limit:
                    return None
                if header.max_timestamp < timestamp or header.last_offset < chain.start:
                    continue
                found = self._record_at(segment, position, header, timestamp)
                if found is not None:
                    return found if found[0] < limit else None
        return None

    def newest(self, *, limit: int) -> tuple[int, int] | None:
        """Return (offset, timestamp) of the first record with the largest timestamp below `limit`. Decodes one
        batch.
        """
        chain = self._chain
        largest = -1
        for segment in chain.segments:
            if segment.base >= limit or not segment.size or segment.end <= chain.start:
                continue
            if segment.max_timestamp <= largest or segment.max_timestamp_offset < limit:
                largest = max(largest, segment.max_timestamp)
                continue
            chain.load_index(segment)
            timestamp, offset = segment.newest_before(limit)
            largest = max(largest, timestamp)
            for _, header in self.walk(segment, max(offset, chain.start)):
                if header.last_offset >= limit:
                    break
                largest = max(largest, header.max_timestamp)
        return None if largest < 0 else self.offset_for_time(largest, limit=limit)

    def _record_at(
        self, segment: Segment, position: int, header: BatchHeader, timestamp: int
    ) -> tuple[int, int] | None:
        data = self._chain.disk.read(segment.path, position, header.size)
        if len(data) < header.size or not check_crc(data, header):
            raise self.corrupt(header.base_offset, f"the CRC is not {header.crc:#010x}")
        try:
            return first_record_from(body_of(data, header), header, timestamp, self._chain.start)
        except InvalidBatch:  # older releases did not check records, so a log may have such a batch
            return header.base_offset, header.max_timestamp
