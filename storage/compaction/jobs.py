"""The jobs of log compaction that read segments. Compaction keeps the last record of each key; `compaction` drives
it.

The cleaner passes over the sealed segments twice, one slice at a time. The first pass maps each key to the offset of
its last record (`MapKeys`). The second pass reads the segments from the beginning and returns the records to keep
(`CleanSegment`). Offsets never change: a record keeps its offset, and a batch keeps its first and last offset. A batch
that is removed as a whole leaves a gap in the offsets. Records are copied byte for byte. Only a compressed batch is
compressed again, with its own codec.

The cleaner removes a record if the map has a later record with the same key. It keeps records without a key. It also
keeps a tombstone (a record without a value) until all consumers had time to read it. When the cleaner meets a tombstone
for the first time, it writes the *delete horizon* into the batch: now plus `delete.retention.ms`. The format is Kafka's
(KIP-534): a bit of the attributes says that the base timestamp is the delete horizon, and the timestamps of the records
are relative to it. The cleaner removes a tombstone when its delete horizon has passed and every live replica has the
tombstone (`purge_below`). Otherwise an older value of the key could come back from a replica that never got the
tombstone.

The cleaner keeps some batches without any records, as a header of 61 bytes, because other parts of the log depend on
them:

- The last batch of a cleaned segment: each segment still ends where the next one begins, so a missing segment is
  noticed.
- The first batch of each leader epoch: this replica and its followers can derive the epochs from the log.
- The batches that a producer may send again (`producer_state`), and the last batch of each producer: a replay of the
  log gives the same producer states. These headers also keep their newest timestamp, which is part of the producer
  state.

The records of aborted transactions replace nothing, and the cleaner removes them. It removes a transaction marker like
a tombstone, but only when nothing is left that opens its transaction in a replay: no batch, no header without records,
and no producer snapshot. It keeps the last marker of each producer. A marker always keeps its record, because clients
read it.

Clients may have written batches whose records cannot be parsed. The cleaner keeps such a batch, because it cannot know
what the batch contains. A wrong CRC is different: it proves damage, and the cleaning stops.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

import msgspec
from msgspec.structs import replace

from ..disk.interface import DiskReader
from ..limits import MAX_BATCH, MAX_DECOMPRESSED
from ..log.abort_index import Abort
from ..log.leader_epochs import EpochEntry, LeaderEpochCache
from ..log.producer_state import ProducerStates
from ..log.segment import BadBatch, batch_fault, read_marker, snapshot_path, walk
from ..records.batch import (
    DELETE_HORIZON,
    HEADER_SIZE,
    BatchHeader,
    InvalidBatch,
    check_crc,
    parse_header,
    rebuild,
    varint,
)
from ..records.compression import compress
from ..records.keys import Span, body_of, spans
from ..records.markers import in_transaction
from .offset_map import OffsetMap


class UnreadableSegment(Exception):
    """A segment is damaged: it contains bytes that the log did not write."""


class Slice(msgspec.Struct, frozen=True):
    """The part of a segment that a job reads, beginning with the batch at `position`, and the facts to check there."""

    path: str
    position: int
    size: int  # size of the segment in bytes
    offset: int  # no batch at `position` or later has a lower base offset
    end: int  # the offset at which the segment ends
    epochs: tuple[EpochEntry, ...]  # all leader epochs of the log
    most_bytes: int


class AbortedBatches:
    """Knows whether a batch belongs to one of these aborted transactions."""

    def __init__(self, aborts: Iterable[Abort] = ()) -> None:
        self._bounds: dict[int, list[int]] = {}  # by producer id: first offset, marker, first offset, marker, ...
        for abort in aborts:
            self._bounds.setdefault(abort.producer_id, []).extend((abort.first_offset, abort.marker_offset))

    def __contains__(self, header: BatchHeader) -> bool:
        bounds = self._bounds.get(header.producer_id)
        return bounds is not None and header.is_transactional and bisect_right(bounds, header.base_offset) % 2 == 1


class Mapped(msgspec.Struct, frozen=True):
    """The progress of `MapKeys`: `position` is the start of the next slice. If `damage` is set, the log cannot be
    used.
    """

    position: int
    offset: int  # every record below this offset is in the map
    full: bool = False
    damage: str | None = None


class MapKeys(msgspec.Struct, frozen=True):
    """A job that writes the last offset of each key in one slice into the map.

    Nothing else may use the map while the job runs. A slice may be added twice: the second time changes nothing.
    """

    slice: Slice
    dirty: int  # the segments below this offset were cleaned earlier
    map: OffsetMap
    aborted: AbortedBatches

    @property
    def name(self) -> str:
        return f"map keys of {self.slice.path} from {self.slice.position}"

    def run(self, reader: DiskReader) -> Mapped:
        position, offset = self.slice.position, self.slice.offset
        try:
            for at, header, data in _batches(reader, self.slice):
                counts = header.next_offset > self.dirty and header not in self.aborted
                if counts and not self.map.add(_last_offsets(header, data)):
                    return Mapped(position, offset, full=True)
                position, offset = at + header.size, header.next_offset
        except UnreadableSegment as damage:
            return Mapped(position, offset, damage=str(damage))
        return Mapped(position, offset)


class Replayed(msgspec.Struct, frozen=True):
    """The result of `ReplayProducers`: the batches that the log must keep for its producers."""

    repeatable: frozenset[int] = frozenset()  # base offsets of batches that a producer may send again
    # Producer id -> its epoch and last sequence number.
    last_sequences: Mapping[int, tuple[int, int]] = msgspec.field(default_factory=dict)
    last_markers: frozenset[int] = frozenset()  # the offset of each producer's last transaction marker
    open_at: tuple[tuple[int, int], ...] = ()  # (offset of a snapshot, a producer with an open transaction), sorted
    damage: str | None = None


class ReplayProducers(msgspec.Struct, frozen=True):
    """A job that computes the producer states as of `limit`, from the newest snapshot below `limit` and the batch
    headers after it.

    The producer states at the end of the log are not enough. The log may still be truncated to the last committed
    record. Then other batches are the last ones of their producers, and these batches must still exist.
    """

    directory: str
    limit: int  # the end offset of one of the segments
    snapshots: tuple[int, ...]  # offsets of the producer snapshots
    # Path, base offset, end offset and size of each, in the order of the log.
    segments: tuple[tuple[str, int, int, int], ...]
    known: frozenset[int]  # the producers whose state has not expired
    transactional: bool  # whether the log has had transactions

    @property
    def name(self) -> str:
        return f"replay producers of {self.directory} up to {self.limit}"

    def run(self, reader: DiskReader) -> Replayed:
        states, offset = ProducerStates(), 0
        open_at: list[tuple[int, int]] = []
        for number, (taken, snapshot) in enumerate(self._snapshots(reader)):
            if number == 0:
                offset, states = taken, snapshot
            if not self.transactional:
                break
            open_at += ((taken, pid) for pid in snapshot.open)
        try:
            for path, base, end, size in self.segments:
                if not offset < end <= self.limit:
                    continue
                batches = walk(reader, path, position=0, expected=base, stop=size, crc_from=offset, compacted=True)
                states.replay(
                    (header, read_marker(reader, path, at, header))
                    for at, header in batches
                    if header.base_offset >= offset
                )
        except BadBatch as bad:
            return Replayed(damage=f"{path}, byte {bad.position}: {bad.sentence}")
        known = {pid: state for pid, state in states.states.items() if pid in self.known}
        return Replayed(
            frozenset(batch.base_offset for state in known.values() for batch in state.batches),
            {pid: (state.epoch, state.last_sequence) for pid, state in known.items()},
            frozenset(state.marker_offset for state in known.values()),
            tuple(sorted(open_at)),
        )

    def _snapshots(self, reader: DiskReader) -> Iterator[tuple[int, ProducerStates]]:
        """Yield the readable snapshots up to `limit`, the newest first."""
        for taken in sorted((taken for taken in self.snapshots if taken <= self.limit), reverse=True):
            path = snapshot_path(self.directory, taken)
            size = reader.size(path)
            if size is None and taken == self.limit:
                continue  # jobs see it only after the next flush; no marker that is cleaned now comes after it
            with suppress(ValueError):
                yield ProducerStates.decode(reader.read(path, 0, size or 0))


class Rules(msgspec.Struct, frozen=True):
    """The rules for keeping records. They are the same for all slices of a cleaning."""

    map: OffsetMap  # the last offset of each key that was mapped
    mapped_to: int
    repeatable: frozenset[int]  # base offsets of batches that a producer may send again
    last_sequences: Mapping[int, tuple[int, int]]  # producer id -> its epoch and last sequence number
    now_ms: int
    delete_retention_ms: int
    purge_below: int  # keep the tombstones at this offset and above
    markers_below: int = 0  # keep the transaction markers at this offset and above
    aborted: AbortedBatches = AbortedBatches()
    last_markers: frozenset[int] = frozenset()  # as in `Replayed`
    open_at: tuple[tuple[int, int], ...] = ()  # as in `Replayed`


class Cleaned(msgspec.Struct, frozen=True):
    """The batches of a slice that the new segment gets, with their headers."""

    data: bytes
    headers: list[BatchHeader]
    position: int  # the position where the next slice begins
    offset: int  # the offset where the next slice begins
    epoch: int  # the leader epoch of the last batch in the slice
    records_before: int = 0
    records_after: int = 0
    purged: int = 0  # the offset after the last removed tombstone or marker, or 0
    changed: bool = False  # whether the cleaner removed or changed anything in the slice
    open: frozenset[int] = frozenset()  # for the next slice
    markers: tuple[int, ...] = ()  # the offsets of the removed transaction markers
    damage: str | None = None


class CleanSegment(msgspec.Struct, frozen=True):
    """A job that computes the cleaned content of one slice of a segment."""

    slice: Slice
    group_end: int  # the end offset of the group of segments that is being merged
    epoch: int  # the leader epoch of the previous batch
    rules: Rules
    unchanged: bool = False  # the first pass over this slice found that nothing in it changes
    open: frozenset[int] = frozenset()  # the producers whose next marker has something to end

    @property
    def name(self) -> str:
        return f"clean {self.slice.path} from {self.slice.position}"

    def run(self, reader: DiskReader) -> Cleaned:
        parts: list[bytes] = []
        headers: list[BatchHeader] = []
        position, offset, epoch = self.slice.position, self.slice.offset, self.epoch
        before, purged, changed = 0, 0, False
        opened, markers = set(self.open), []
        try:
            for at, header, data in _batches(reader, self.slice):
                needed = header.leader_epoch > epoch or header.next_offset == self.group_end
                opened.update(_open_between(self.rules.open_at, offset, header.next_offset))
                if header.is_control:
                    needed = needed or header.producer_id in opened
                    opened.discard(header.producer_id)
                elif in_transaction(header):
                    opened.add(header.producer_id)
                kept, gone = (bytes(data), 0) if self.unchanged else clean(data, header, self.rules, needed=needed)
                purged, changed = max(purged, gone), changed or kept != data
                before += header.count
                if kept:
                    parts.append(kept)
                    headers.append(parse_header(kept))
                elif header.is_control:
                    markers.append(header.base_offset)
                position, offset, epoch = at + header.size, header.next_offset, header.leader_epoch
        except UnreadableSegment as damage:
            return Cleaned(b"", [], position, offset, epoch, damage=str(damage))
        after = sum(header.count for header in headers)
        return Cleaned(
            b"".join(parts),
            headers,
            position,
            offset,
            epoch,
            before,
            after,
            purged,
            changed,
            frozenset(opened),
            tuple(markers),
        )


def _open_between(open_at: tuple[tuple[int, int], ...], offset: int, end: int) -> list[int]:
    """Return the producers with an open transaction in a snapshot at one of the offsets [offset, end)."""
    return [pid for _, pid in open_at[bisect_right(open_at, (offset, -1)) : bisect_right(open_at, (end, -1))]]


def clean(data: memoryview, header: BatchHeader, rules: Rules, *, needed: bool) -> tuple[bytes, int]:
    """Clean one batch. Returns (the new batch or nothing, the offset after the last removed tombstone or
    marker or 0).

    With `needed`, at least the header of the batch is kept, and the whole of a marker.
    """
    if header.is_control:
        return (bytes(data), 0) if needed else _clean_marker(data, header, rules)
    remembered = header.producer_id >= 0 and (
        header.base_offset in rules.repeatable
        or rules.last_sequences.get(header.producer_id) == (header.producer_epoch, header.last_sequence)
    )
    if not header.count:
        return bytes(data) if needed or remembered else b"", 0
    if header in rules.aborted:
        return rebuild(header, b"", 0) if needed or remembered else b"", 0
    try:
        body = body_of(data, header)
        found = spans(body, header.count)
    except InvalidBatch:
        return bytes(data), 0
    horizon = header.delete_horizon
    stay, purged = _stay(found, header, rules)
    if not stay:
        return rebuild(header, b"", 0) if needed or remembered else b"", purged
    if horizon is None and header.next_offset <= rules.mapped_to and any(span.tombstone for span in stay):
        horizon = rules.now_ms + rules.delete_retention_ms
    if len(stay) == len(found) and horizon == header.delete_horizon:
        return bytes(data), purged
    newest = header.max_timestamp
    if not remembered and not header.append_time:
        newest = header.base_timestamp + max(span.timestamp for span in stay)
    if horizon == header.delete_horizon:
        records = b"".join(body[span.start : span.end] for span in stay)
    else:
        assert horizon is not None, "a batch with a delete horizon keeps it"
        records = _moved(body, stay, header.base_timestamp - horizon)
        header = replace(header, base_timestamp=horizon, attributes=header.attributes | DELETE_HORIZON)
    readable = len(records) <= MAX_DECOMPRESSED
    if header.compression:
        records = compress(records, header.compression)
    if not readable or HEADER_SIZE + len(records) > MAX_BATCH:
        return bytes(data), 0  # longer timestamps or weaker compression have made the batch too large
    return rebuild(replace(header, max_timestamp=newest), records, len(stay)), purged


def _clean_marker(data: memoryview, header: BatchHeader, rules: Rules) -> tuple[bytes, int]:
    """Like `clean`, for a marker of whose transaction nothing is left."""
    if header.base_offset in rules.last_markers:
        return bytes(data), 0
    if header.delete_horizon is None:
        body, horizon = body_of(data, header), rules.now_ms + rules.delete_retention_ms
        record = _moved(body, spans(body, 1), header.base_timestamp - horizon)
        return rebuild(
            replace(header, base_timestamp=horizon, attributes=header.attributes | DELETE_HORIZON), record, 1
        ), 0
    if header.delete_horizon <= rules.now_ms and header.base_offset < rules.markers_below:
        return b"", header.next_offset
    return bytes(data), 0


def _stay(found: list[Span], header: BatchHeader, rules: Rules) -> tuple[list[Span], int]:
    """Return the records of a batch to keep, and the offset after the last tombstone to remove."""
    stay: list[Span] = []
    base, purged = header.base_offset, 0
    expired = header.delete_horizon is not None and header.delete_horizon <= rules.now_ms
    latest = iter(rules.map.latest([span.key for span in found if span.key is not None]))
    for span in found:
        if span.key is not None:
            offset = base + span.delta
            if next(latest) > offset:
                continue
            if expired and span.tombstone and offset < rules.purge_below:
                purged = offset + 1
                continue
        stay.append(span)
    return stay, purged


def _moved(body: bytes, stay: list[Span], by: int) -> bytes:
    """Encode the records again with other timestamp deltas, because the base timestamp of the batch has changed."""
    parts: list[bytes] = []
    for span in stay:
        timestamp, rest = varint(span.timestamp + by), body[span.rest : span.end]
        parts += (varint(1 + len(timestamp) + len(rest)), b"\0", timestamp, rest)
    return b"".join(parts)


def _last_offsets(header: BatchHeader, data: memoryview) -> dict[bytes, int]:
    """Map each key of a batch to the offset of its last record."""
    if header.is_control or not header.count:
        return {}
    try:
        found = spans(body_of(data, header), header.count)
    except InvalidBatch:
        return {}
    base = header.base_offset
    return {span.key: base + span.delta for span in found if span.key is not None}


def _batches(reader: DiskReader, part: Slice) -> Iterator[tuple[int, BatchHeader, memoryview]]:
    """Yield (position, header, bytes) of each whole batch in a slice, at least one. Raises UnreadableSegment.

    This checks every field of the header, also those outside of the CRC, because the cleaner writes these batches again
    with a new CRC.
    """
    epochs, expected, position, path = LeaderEpochCache(part.epochs), part.offset, part.position, part.path
    window = memoryview(reader.read(path, position, min(part.most_bytes, part.size - position)))
    at = 0
    while at < len(window) or position + at == part.position:
        if len(window) - at < HEADER_SIZE:
            if at and position + len(window) < part.size:
                return
            raise UnreadableSegment(
                f"{path}, byte {position + at}: {len(window) - at} bytes are left where a batch begins"
            )
        header = parse_header(window, at)
        if at + header.size > len(window):
            if at:
                return  # this batch is incomplete here: the next slice begins with it
            window = memoryview(reader.read(path, position, header.size if header.size <= MAX_BATCH else HEADER_SIZE))
        data = window[at : at + header.size]
        epoch = epochs.epoch_at(header.base_offset)
        fault = batch_fault(header, expected, -1, compacted=True)
        if fault is None and epoch not in (header.leader_epoch, -1):
            fault = f"leader epoch {header.leader_epoch}, the epoch checkpoint has {epoch}"
        if fault is None and (header.next_offset == part.end) != (position + at + header.size == part.size):
            fault = f"a batch ends at {header.next_offset}, its segment at {part.end}"
        if fault is None and not check_crc(data, header):
            fault = f"the CRC of the batch is not {header.crc:#010x}"
        if fault:
            raise UnreadableSegment(f"{path}, byte {position + at}: {fault}")
        yield position + at, header, data
        at += header.size
        expected = header.next_offset
