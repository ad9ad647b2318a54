"""Responses whose records are read from the log piece by piece, as fast as the client takes them.

Otherwise the broker would keep the whole response for a slow client in memory. `Locator.locate` decides which batches
belong to the response. It reads only a few headers for that. `StoredRecords` reads the bytes later.

The log may change in between. The file is held (`HeldFile`), so it stays readable after retention, the cleaner or the
deletion of the topic has removed it. A response has only committed records, and these are never truncated. If the log
loses them all the same, the records that a new leader writes at these offsets have another leader epoch, and the check
of the epoch finds that.

Every batch gets the same checks as in other reads. But the first part of a batch may already be sent when its last part
turns out to be damaged. So after a `CorruptLog` the caller must close the connection before the response is complete.
Then no client uses any part of it.
"""

from __future__ import annotations

from crc32c import crc32c

from ..disk.interface import Buffer, HeldFile
from ..records.batch import CRC_FROM, HEADER_SIZE, BatchHeader, parse_header
from .leader_epochs import LeaderEpochCache
from .reading import CorruptLog, LogReader, stored_fault
from .segment_chain import SegmentChain


class StoredRecords:
    """Whole batches that follow each other in one file. `len` is the number of bytes that are still to be read."""

    __slots__ = (
        "_before", "_compacted", "_crc", "_end", "_epochs", "_expected", "_file", "_position", "_start", "_unread",
        "_wanted_crc", "log", "offset",
    )  # fmt: skip

    def __init__(
        self,
        log: str,
        file: HeldFile,
        span: tuple[int, int],
        offset: int,
        epochs: LeaderEpochCache,
        start: int,
        *,
        compacted: bool,
        before: Buffer = b"",
    ) -> None:
        self.log = log  # the name of the log
        self.offset = offset  # the base offset of the batch that is being read
        self._expected = offset  # the base offset of the next batch
        self._file = file
        self._position, self._end = span
        self._epochs = epochs
        self._start = start  # the log start offset
        self._compacted = compacted
        self._before = before  # batches that were read at the time of the request; they come first
        self._unread = 0  # the remaining bytes of a batch that is partly read
        self._crc = 0  # the CRC of the part that was read
        self._wanted_crc = 0

    def __len__(self) -> int:
        return len(self._before) + self._end - self._position

    @property
    def in_memory(self) -> int:
        """The number of bytes that are already in memory."""
        return len(self._before)

    def read(self, most: int) -> Buffer:
        """Read the next bytes, at most `most`. Bytes that are already in memory come first, all at once. Raises
        CorruptLog, StorageError.
        """
        assert most >= HEADER_SIZE, f"a piece has at least a header, {most} bytes were asked for"
        if self._before:
            before, self._before = self._before, b""
            return before
        length = min(most, self._end - self._position)
        data = memoryview(self._file.read(self._position, length))
        if len(data) < length:
            raise self._corrupt(f"{length - len(data)} bytes are missing at the end of its file")
        at = min(self._unread, length)
        if at:
            self._check(crc32c(data[:at], self._crc), self._unread - at)
        while at < length:
            if length - at < HEADER_SIZE and self._position + length < self._end:
                break  # the next piece begins with this header
            self.offset = self._expected
            header = self._header(data, at)
            inside = min(header.size, length - at)
            self._wanted_crc, self._expected = header.crc, header.next_offset
            self._check(crc32c(data[at + CRC_FROM : at + inside]), header.size - inside)
            at += inside
        self._position += at
        return data[:at]

    def _check(self, crc: int, unread: int) -> None:
        self._crc, self._unread = crc, unread
        if not unread and crc != self._wanted_crc:
            raise self._corrupt(f"the CRC is not {self._wanted_crc:#010x}")

    def _header(self, data: memoryview, at: int) -> BatchHeader:
        if len(data) - at < HEADER_SIZE:
            raise self._corrupt(f"{len(data) - at} bytes are left where a batch should begin")
        header = parse_header(data, at)
        fault = stored_fault(header, self.offset, self._epochs, self._start, self._compacted)
        if fault is None and self._position + at + header.size > self._end:
            fault = f"a batch of {header.size} bytes ends behind the last one that was asked for"
        if fault:
            raise self._corrupt(fault)
        return header

    def _corrupt(self, sentence: str) -> CorruptLog:
        return CorruptLog(self.offset, f"{self.log}, offset {self.offset}: {sentence}")


class Locator:
    """Finds the records of one log without reading them."""

    def __init__(self, chain: SegmentChain, reader: LogReader) -> None:
        self._chain = chain
        self._reader = reader

    def locate(
        self, offset: int, max_bytes: int, *, limit: int, min_one: bool = True, before: Buffer = b""
    ) -> StoredRecords | None:
        """Find the batches that `read` would return, for reading them later. Returns None if there are none. `before`
        has bytes that come first in the response.

        Raises CorruptLog if one of the headers on the way is damaged.
        """
        chain = self._chain
        limit = min(limit, chain.end)
        if offset >= limit:
            return None
        segment = chain.segment_with(offset)
        found = next(
            ((at, first) for at, first in self._reader.walk(segment, offset) if first.last_offset >= offset), None
        )
        if found is None:  # the last batches of a compacted segment were removed
            return self.locate(segment.end, max_bytes, limit=limit, min_one=min_one, before=before)
        start, first = found
        if first.last_offset >= limit or (first.size > max_bytes and not min_one):
            return None
        room = max(max_bytes, first.size)
        end, reached = start + first.size, first.next_offset
        chain.load_index(segment)
        for at, header in self._reader.walk(segment, max(reached, min(segment.offset_near(start + room), limit - 1))):
            if at < end:
                continue
            # The search began at this index entry, and all batches before it belong to the response.
            end, reached = at, header.base_offset
            if header.last_offset >= limit or at + header.size - start > room:
                break
            end, reached = at + header.size, header.next_offset
        self._reader.read_until(segment, reached, end)
        return StoredRecords(
            chain.directory,
            chain.disk.hold(segment.path),
            (start, end),
            first.base_offset,
            chain.epochs,
            chain.start,
            compacted=chain.compacted,
            before=before,
        )
