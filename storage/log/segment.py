"""One segment of a log: a file of batches, named by its base offset, and its two indexes.

    %020d.log        whole record batches, one after the other
    %020d.index      (int32 relative offset, int32 position): the position of the batch that ends with this offset
    %020d.timeindex  (int64 timestamp, int32 relative offset): no record up to this offset has a later timestamp

The formats are Kafka's. As in Kafka, there is an index entry for about every 4,096 bytes, and a sealed segment has a
last time entry with its largest timestamp. An index only makes a search faster. Its entries are written late, in
groups, and without a flush of their own. So a reader checks each entry against the batch header at its position, and
finds batches without an entry by reading headers.
"""

from __future__ import annotations

import re
import struct
import sys
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator

from ..disk.interface import DiskReader, Generation
from ..records.batch import HEADER_SIZE, BatchHeader, InvalidBatch, check_crc, header_fault, parse_header
from ..records.markers import Marker, decode_marker

SEGMENT_NAME = re.compile(r"(\d{20})\.log")
SWAP_NAME = re.compile(r"(\d{20})-(\d{20})\.swap")
CLEANED_NAME = re.compile(r"\d{20}\.cleaned")
MAX_RELATIVE = 2**31 - 1  # an index entry has an int32 for the offset within its segment
WINDOW = 64 << 10  # the number of bytes to read at a time when headers are read

_TIME_ENTRY = struct.Struct(">qi")


class BadBatch(Exception):
    """The bytes at this position of a segment are not the next batch."""

    def __init__(self, position: int, offset: int, sentence: str) -> None:
        super().__init__(sentence)
        self.position = position  # the end of the valid batches
        self.offset = offset  # the expected offset of the next batch
        self.sentence = sentence


SNAPSHOT_SUFFIX = ".producers"  # not Kafka's name, because the content is not Kafka's
FORMAT_1_SNAPSHOT_SUFFIX = ".snapshot"


def log_path(directory: str, base: int) -> str:
    return f"{directory}/{base:020d}.log"


def index_path(directory: str, base: int) -> str:
    return f"{directory}/{base:020d}.index"


def timeindex_path(directory: str, base: int) -> str:
    return f"{directory}/{base:020d}.timeindex"


def snapshot_path(directory: str, offset: int) -> str:
    return f"{directory}/{offset:020d}{SNAPSHOT_SUFFIX}"


def cleaned_path(directory: str, base: int) -> str:
    """The path of a segment that is being written and may replace others (`segment_swap`)."""
    return f"{directory}/{base:020d}.cleaned"


def swap_path(directory: str, base: int, end: int) -> str:
    """The path of a segment that replaces all segments that begin within [base, end)."""
    return f"{directory}/{base:020d}-{end:020d}.swap"


def segments_in(directory: str, names: Iterable[str]) -> tuple[dict[int, str], list[str]]:
    """Return (the path of each segment by its base offset, in order; the paths of remains of replaced segments)."""
    logs: dict[int, str] = {}
    swaps: list[tuple[int, int, str]] = []
    left: list[str] = []
    for name in sorted(names):
        path = f"{directory}/{name}"
        if match := SEGMENT_NAME.fullmatch(name):
            logs[int(match[1])] = path
        elif match := SWAP_NAME.fullmatch(name):
            swaps.append((int(match[1]), int(match[2]), path))
        elif CLEANED_NAME.fullmatch(name):
            left.append(path)
    for base, end, path in swaps:
        left += [logs.pop(known) for known in sorted(logs) if base <= known < end]
        logs[base] = path
    return dict(sorted(logs.items())), left


def batch_fault(header: BatchHeader, expected: int, epoch: int, compacted: bool) -> str | None:
    """Return why this header cannot be the next one, or None if it can. The last batch had this `epoch` and ended
    before `expected`.
    """
    return header_fault(header) or chain_fault(header, expected, epoch, compacted)


def chain_fault(header: BatchHeader, expected: int, epoch: int, compacted: bool) -> str | None:
    """Do the same checks as `batch_fault`, for a header that has passed `header_fault`."""
    if header.base_offset != expected and not (compacted and header.base_offset > expected):
        return f"expected a batch at offset {expected}, found {header.base_offset}"
    if header.count != header.last_offset_delta + 1 and not compacted:
        return f"{header.count} records do not fill {header.last_offset_delta + 1} offsets"
    if header.leader_epoch < max(epoch, 0):
        return f"leader epoch {header.leader_epoch} comes after {epoch}"
    return None


def walk(
    reader: DiskReader,
    path: str,
    *,
    position: int,
    expected: int,
    stop: int,
    epoch: int = -1,
    crc_from: int | None = None,
    compacted: bool = False,
) -> Iterator[tuple[int, BatchHeader]]:
    """Yield (position, header) of every batch from `position` to exactly `stop`. Raises BadBatch if the next batch is
    not valid.

    The CRC is checked for batches that end above the offset `crc_from`. None means no CRC checks.
    """
    window, window_at = b"", position
    while position < stop:
        at = position - window_at
        if at + HEADER_SIZE > len(window):
            window, window_at, at = reader.read(path, position, min(WINDOW, stop - position)), position, 0
            if len(window) < HEADER_SIZE:
                raise BadBatch(position, expected, f"{len(window)} bytes are left where a batch should begin")
        header = parse_header(window, at)
        base, length, leader_epoch, count = header.base_offset, header.length, header.leader_epoch, header.count
        delta, magic = header.last_offset_delta, header.magic
        usual = base == expected and magic == 2 and count == delta + 1 > 0 and HEADER_SIZE - 12 <= length < WINDOW
        if not usual or leader_epoch < epoch or leader_epoch < 0:
            fault = batch_fault(header, expected, epoch, compacted)
            if fault:
                raise BadBatch(position, expected, fault)
        size, following = length + 12, base + delta + 1
        if position + size > stop:
            raise BadBatch(position, expected, f"a batch of {size} bytes is cut off after {stop - position}")
        if crc_from is not None and following > crc_from:
            if at + size > len(window):
                length = min(max(size, 16 * WINDOW), stop - position)
                window, window_at, at = reader.read(path, position, length), position, 0
            if len(window) - at < size:
                raise BadBatch(position, expected, f"a batch of {size} bytes is cut off after {len(window) - at}")
            if not check_crc(window, header, at):
                raise BadBatch(position, expected, f"the CRC of the batch is not {header.crc:#010x}")
        yield position, header
        position += size
        expected, epoch = following, leader_epoch


def read_marker(reader: DiskReader, path: str, position: int, header: BatchHeader) -> Marker | None:
    """Read the content of a batch that `walk` has found, if it is a transaction marker. Raises BadBatch."""
    if not header.is_control:
        return None
    try:
        return decode_marker(reader.read(path, position, header.size))
    except InvalidBatch as invalid:
        raise BadBatch(position, header.base_offset, str(invalid)) from None


class OffsetIndex:
    """The entries of an `.index` file."""

    def __init__(self) -> None:
        self.offsets = array("i")
        self.positions = array("i")

    def __len__(self) -> int:
        return len(self.offsets)

    def add(self, relative: int, position: int) -> None:
        self.offsets.append(relative)
        self.positions.append(position)

    def cut(self, count: int) -> None:
        del self.offsets[count:], self.positions[count:]

    def encode(self, start: int = 0) -> bytes:
        both = array("i", bytes(8 * (len(self) - start)))
        both[0::2], both[1::2] = self.offsets[start:], self.positions[start:]
        if sys.byteorder == "little":
            both.byteswap()
        return both.tobytes()

    @classmethod
    def decode(cls, data: bytes, span: int, size: int) -> OffsetIndex:
        """Return the entries up to the first invalid one. Offsets and positions must strictly increase and be within
        the segment.
        """
        index = cls()
        both = array("i", data[: len(data) & ~7])
        if sys.byteorder == "little":
            both.byteswap()
        offset, position = -1, 0
        for next_offset, next_position in zip(both[0::2], both[1::2], strict=True):
            if not (offset < next_offset < span and position < next_position < size):
                break
            index.add(next_offset, next_position)
            offset, position = next_offset, next_position
        return index


class TimeIndex:
    """The entries of a `.timeindex` file."""

    def __init__(self) -> None:
        self.timestamps = array("q")
        self.offsets = array("i")

    def __len__(self) -> int:
        return len(self.offsets)

    def maybe_add(self, timestamp: int, relative: int) -> None:
        """Add an entry if the timestamp is larger than the last one."""
        if timestamp > (self.timestamps[-1] if self.timestamps else -1):
            self.timestamps.append(timestamp)
            self.offsets.append(relative)

    def cut(self, count: int) -> None:
        del self.timestamps[count:], self.offsets[count:]

    def encode(self, start: int = 0) -> bytes:
        return b"".join(
            _TIME_ENTRY.pack(*entry) for entry in zip(self.timestamps[start:], self.offsets[start:], strict=True)
        )

    @classmethod
    def decode(cls, data: bytes, span: int) -> TimeIndex:
        """Return the entries up to the first invalid one. Timestamps must strictly increase, and offsets must increase
        within the segment.
        """
        index = cls()
        newest, last = -1, -1
        for timestamp, offset in _TIME_ENTRY.iter_unpack(data[: len(data) // 12 * 12]):
            if not (timestamp > newest and last <= offset < span and offset >= 0):
                break
            index.timestamps.append(timestamp)
            index.offsets.append(offset)
            newest, last = timestamp, offset
        return index


class Segment:
    """The state of one segment in memory. The log writes the file and reports each batch with `note`.

    The indexes of a sealed segment are loaded on demand. Until then `index` is None.
    """

    __slots__ = (
        "base", "created", "directory", "end", "first_timestamp", "index", "index_saved", "interval", "max_timestamp",
        "max_timestamp_offset", "path", "seen_ms", "since_index", "size", "times", "times_saved", "written_at",
    )  # fmt: skip

    def __init__(self, directory: str, base: int, interval: int) -> None:
        self.directory = directory
        self.base = base
        # A replacement of other segments has another name until it is finished (`segment_swap`).
        self.path = log_path(directory, base)
        self.interval = interval  # the bytes between two index entries: `index.interval.bytes`
        self.created: Generation | None = None  # None until the file exists
        self.size = 0
        self.end = base
        self.first_timestamp = -1
        self.max_timestamp = -1
        self.max_timestamp_offset = base
        self.seen_ms: int | None = None  # when retention first found that the largest timestamp is not plausible
        self.written_at: int | None = None  # the last write, by the monotonic clock; None until `date_segments`
        self.since_index = 0  # the bytes appended since the last index entry
        self.index: OffsetIndex | None = OffsetIndex()
        self.times: TimeIndex | None = TimeIndex()
        self.index_saved = 0  # the number of entries in the file
        self.times_saved = 0  # how many entries of the time index are in its file

    def note(self, header: BatchHeader) -> None:
        """Update the state after a batch was written at the end."""
        newest, size, last = header.max_timestamp, 12 + header.length, header.base_offset + header.last_offset_delta
        if self.size == 0:
            self.first_timestamp = newest
        if newest > self.max_timestamp:
            self.max_timestamp, self.max_timestamp_offset = newest, last
        self.seen_ms = self.written_at = None
        if self.since_index > self.interval and self.index is not None and self.times is not None:
            self.index.add(last - self.base, self.size)
            self.times.maybe_add(self.max_timestamp, self.max_timestamp_offset - self.base)
            self.since_index = 0
        self.since_index += size
        self.size += size
        self.end = last + 1

    def newest_ms(self, now_ms: int) -> int:
        """Return the time of the newest record for retention. If its timestamp is missing or in the future, this is the
        time of the first such call.
        """
        if 0 <= self.max_timestamp <= now_ms:
            return self.max_timestamp
        if self.seen_ms is None:
            self.seen_ms = now_ms
        return self.seen_ms

    def unload(self) -> None:
        """Drop the indexes from memory. The files have them."""
        self.index = self.times = None

    def seal(self) -> None:
        """Add the last time entry, with the largest timestamp. No batch may follow."""
        assert self.times is not None
        self.times.maybe_add(self.max_timestamp, self.max_timestamp_offset - self.base)

    def load(self, reader: DiskReader) -> None:
        """Read the index files of this segment. Its size and end must be known. Missing entries only make searches
        slower.
        """
        span = self.end - self.base
        index, times = self._stored(reader, span, self.size)
        self.index, self.times = index, times
        self.index_saved, self.times_saved = len(index), len(times)

    def _stored(self, reader: DiskReader, span: int, size: int) -> tuple[OffsetIndex, TimeIndex]:
        """Return the valid entries of the index files."""
        path, time_path = index_path(self.directory, self.base), timeindex_path(self.directory, self.base)
        length, time_length = reader.size(path), reader.size(time_path)
        index = OffsetIndex.decode(reader.read(path, 0, length), span, size) if length else OffsetIndex()
        times = TimeIndex.decode(reader.read(time_path, 0, time_length), span) if time_length else TimeIndex()
        return index, times

    def lookup(self, offset: int) -> tuple[int, int | None]:
        """Return (position, last offset of the batch there), where a search for `offset` begins. (0, None) is the start
        of the segment.
        """
        assert self.index is not None
        entry = bisect_right(self.index.offsets, offset - self.base) - 1
        if entry < 0:
            return 0, None
        return self.index.positions[entry], self.base + self.index.offsets[entry]

    def offset_near(self, position: int) -> int:
        """Return the last offset of an indexed batch that begins at `position` or shortly before. Returns the base
        offset if there is no such entry.
        """
        assert self.index is not None
        entry = bisect_right(self.index.positions, position) - 1
        return self.base if entry < 0 else self.base + self.index.offsets[entry]

    def lookup_time(self, timestamp: int) -> int:
        """Return an offset up to which every timestamp is smaller than `timestamp`. A search begins there."""
        assert self.times is not None
        entry = bisect_left(self.times.timestamps, timestamp) - 1
        return self.base if entry < 0 else self.base + self.times.offsets[entry]

    def newest_before(self, offset: int) -> tuple[int, int]:
        """Return (timestamp, start) with `start` below `offset`: no record up to `start` has a larger timestamp. A
        search begins at `start`.
        """
        assert self.times is not None
        entry = bisect_left(self.times.offsets, offset - self.base) - 1
        return (-1, self.base) if entry < 0 else (self.times.timestamps[entry], self.base + self.times.offsets[entry])

    def resume(self, reader: DiskReader, offset: int, limit: int, compacted: bool = False) -> int:
        """Set size, end, timestamps and indexes to the content of the file below `offset`. Returns the position of the
        batch that contains `offset`.

        Index entries below `offset` are used if the newest of them points at the right batch. The batches between this
        one and `offset` are read again. `limit` is the size of the file. Raises BadBatch if the headers below `offset`
        are not a chain.
        """
        if self.index is not None and self.times is not None:
            index, times = self.index, self.times
        else:
            index, times = self._stored(reader, MAX_RELATIVE, limit)
            self.index_saved, self.times_saved = len(index), len(times)
        span = max(0, offset - self.base)
        entry = bisect_left(index.offsets, span)
        anchor: BatchHeader | None = None
        if entry:
            anchor = self._anchor(reader, index.positions[entry - 1], index.offsets[entry - 1], limit)
            if anchor is None:
                entry = 0
        index.cut(entry)
        position, expected, epoch = 0, self.base, -1
        if anchor is not None:
            position, expected, epoch = index.positions[entry - 1], anchor.base_offset, anchor.leader_epoch
            times.cut(bisect_right(times.offsets, index.offsets[entry - 1]))
        else:
            times.cut(0)
        self.index, self.times = index, times
        self.index_saved, self.times_saved = min(self.index_saved, len(index)), min(self.times_saved, len(times))
        self.size, self.end, self.since_index = position, expected, 0
        self.first_timestamp = self._first_timestamp(reader) if position else -1
        self.max_timestamp, self.max_timestamp_offset = -1, self.base
        if len(times):
            self.max_timestamp, self.max_timestamp_offset = times.timestamps[-1], self.base + times.offsets[-1]
        if span == 0:
            return 0
        for at, header in walk(
            reader, self.path, position=position, expected=expected, stop=limit, epoch=epoch, compacted=compacted
        ):
            if header.next_offset > offset:
                return at
            self.note(header)
        return self.size

    def _anchor(self, reader: DiskReader, position: int, relative: int, limit: int) -> BatchHeader | None:
        """Return the header at the position of an index entry, or None if another batch is there."""
        data = reader.read(self.path, position, HEADER_SIZE) if position < limit else b""
        if len(data) < HEADER_SIZE:
            return None
        header = parse_header(data)
        if header_fault(header) or header.last_offset != self.base + relative or header.base_offset < self.base:
            return None
        return header

    def _first_timestamp(self, reader: DiskReader) -> int:
        data = reader.read(self.path, 0, HEADER_SIZE)
        return parse_header(data).max_timestamp if len(data) == HEADER_SIZE else -1
