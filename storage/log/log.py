"""The log of one partition: a chain of segments in Kafka's format, with its leader epochs and producer states.

    <topic>-<partition>/
        partition.metadata          the topic id; it distinguishes a deleted topic from a new one with the same name
        leader-epoch-checkpoint     see `leader_epochs`
        log-start                   the log start offset, once it is not 0
        aborts                      see `abort_index`; it exists from the first aborted transaction on
        %020d.log .index .timeindex see `segment`; these files exist from the first record on
        %020d.producers             see `producer_state`; written at each roll and every 64 MiB ("os": 1 GiB)

A write reaches the operating system at once and is durable after a flush. Every change returns a generation, and
`synced` moves `durable_end`. With durability "os", an append requests no flush, except for the first one after a
producer snapshot. Writes may become durable in any order within one flush, so the log follows these rules:

- It writes the epoch checkpoint before the first record of an epoch, and recovery ignores entries above the recovery
  point.
- Recovery uses a producer snapshot only below the recovery point, where everything written before it is durable too.
- After a truncation and a power failure, old bytes may come back. So the caller lowers the recovery point durably
  *before* the truncation. Recovery then scans these bytes and finds either the old log or a torn tail.
- Old segments are deleted one by one (`trimming`), so the remaining segments are always a chain without gaps.

The log changes its state in memory after the disk has taken the bytes, so a refused write (`DiskFull`) changes nothing.
Indexes and snapshots can be rebuilt, so the log goes on without them if the disk has no space. Before the log returns
bytes from the disk, it checks the batch header against the neighbouring batches, the leader epoch against the
checkpoint, and the CRC.
"""

from __future__ import annotations

import weakref
from bisect import bisect_left
from collections import deque

import msgspec

from ..disk.interface import Buffer, Disk, DiskFull, Generation
from ..records.batch import CONTROL, BatchHeader, InvalidBatch, check_crc, iter_headers, parse_header, patch
from ..records.markers import Marker, decode_marker
from ..uuids import format_uuid
from .leader_epochs import LeaderEpochCache
from .producer_snapshots import ProducerSnapshots
from .producer_state import ProducerStates
from .reading import CorruptLog, LogReader, OffsetNotInLog
from .recovery import METADATA, Recovered
from .segment import (
    MAX_RELATIVE,
    BadBatch,
    Segment,
    chain_fault,
    index_path,
    log_path,
    snapshot_path,
    timeindex_path,
)
from .segment_chain import SegmentChain
from .segment_swap import SegmentSwapper
from .settings import LogSettings
from .stored_records import Locator
from .trimming import Trimmer

__all__ = ["Appended", "CorruptLog", "Log", "LogSettings", "OffsetNotInLog", "encode_metadata"]

FOLLOWER_CACHE_BYTES = 64 << 10  # a follower does not copy larger appends to its cache: it is seldom read
# With durability "os" a snapshot also flushes the log, which delays acknowledgements. So there a byte
# counts this many times less towards the next snapshot.
LAZY_SNAPSHOT_DIVISOR = 16
LAZY_ENTRIES = 64  # the number of index entries to write at a time


class Appended(msgspec.Struct, frozen=True):
    """The result of an append. The records are readable now, and durable when `generation` is flushed."""

    base_offset: int
    last_offset: int
    generation: Generation
    size: int


def encode_metadata(topic_id: bytes) -> bytes:
    """Return the content of `partition.metadata`."""
    return f"version: 0\ntopic_id: {format_uuid(topic_id)}".encode()


class Log(SegmentChain):
    """The log of one partition. Create it with `Log.open`. It belongs to a single actor.

    The log itself appends, truncates, and knows what is durable. Its parts do the rest, and see only its base class.
    """

    def __init__(
        self, disk: Disk, directory: str, topic_id: bytes, settings: LogSettings, recovered: Recovered
    ) -> None:
        super().__init__(disk, directory, settings, recovered)
        chain: SegmentChain = weakref.proxy(self)  # without a reference cycle, a deleted log is freed at once
        self._reader = LogReader(chain)
        self._snapshots = ProducerSnapshots(chain, self._reader, recovered)
        self._swapper = SegmentSwapper(chain)
        self._trimmer = Trimmer(chain, self._snapshots, self._swapper, clean=recovered.clean)

        # These methods are those of the parts, so that no call lies in between.
        self.read = self._reader.read
        self.batches_from = self._reader.batches_from
        self.offset_for_time = self._reader.offset_for_time
        self.newest = self._reader.newest
        self.locate = Locator(chain, self._reader).locate
        self.replace_group = self._swapper.replace_group
        self.advance_start = self._trimmer.advance_start
        self.date_segments = self._trimmer.date_segments
        self.expired_before = self._trimmer.expired_before

        self.cleaned = 0  # the cleaner has processed all records below this offset
        self.topic_id = topic_id
        self.lazy = settings.durability == "os"  # written records count as durable at once, and writes request no flush
        self.bytes_in = 0  # bytes written since the log was opened
        # Bytes since the last producer snapshot, plus `batch_cost` for each batch.
        self._since_snapshot = self._not_in_snapshot(recovered)
        # Request a flush with the next batch, because recovery uses a snapshot only below the recovery point.
        self._flush_next = False
        self._safe_end = recovered.end  # every record below this offset survives a power failure
        # (generation, the value of `_safe_end` after its flush).
        self._unsynced: deque[tuple[Generation, int]] = deque()
        self._reset_generation: Generation | None = None  # the generation of a reset that is not durable yet
        self._cut_generation: Generation | None = None  # until it is durable, a removed tail may come back
        self._purged_after_reset = -1  # the value of `purged` once that reset is durable

    @classmethod
    def open(
        cls, disk: Disk, directory: str, topic_id: bytes, settings: LogSettings, recovered: Recovered | None
    ) -> Log:
        """Open a log from the result of `RecoverLog`, or a new log (None). Raises ValueError if the log is corrupt or
        belongs to another topic.
        """
        assert len(topic_id) == 16, f"a topic id has 16 bytes, found {len(topic_id)}"
        if recovered is None:
            if any(name.endswith(".log") for name in disk.list(directory)):
                raise ValueError(f"{directory} has segments: it must be recovered")
            recovered = Recovered(directory=directory, start=0, end=0)
        if recovered.corrupt is not None:
            raise ValueError(recovered.corrupt)
        path, metadata = f"{directory}/{METADATA}", encode_metadata(topic_id)
        size = disk.size(path)
        # If recovery has read the id, later damage to the file matters only at the next start, as for an open log.
        if size is not None and recovered.topic_id != format_uuid(topic_id):
            found = disk.read(path, 0, size)
            if found.strip() != metadata:
                raise ValueError(f"{path}: expected topic id {format_uuid(topic_id)}, found {found[:80]!r}")
        log = cls(disk, directory, topic_id, settings, recovered)
        if size is None:
            named = disk.replace(path, metadata)
            # If a crash loses the topic id, no topic can use the log, so no record counts as durable before the id is.
            if log.lazy:
                log._reset_generation = named
        if settings.compacted:
            log.compact(0)
        log._repair(recovered)
        return log

    def _not_in_snapshot(self, recovered: Recovered) -> int:
        """Return an upper bound of the bytes that recovery had to read. They count towards the next snapshot: otherwise
        a process that crashes often would have more to read at each start.
        """
        known = max(recovered.snapshots, default=recovered.start)
        return min(max(0, recovered.end - known) * self.settings.batch_cost, self.settings.snapshot_interval)

    def _repair(self, recovered: Recovered) -> None:
        """Make the files match the result of recovery, and flush them: the previous process may have left any of them
        unflushed.

        Its last operation may have been a truncation, so a segment that ends at the recovery point is flushed too.
        """
        swapped = next((one for one in self.segments if one.path != log_path(self.directory, one.base)), None)
        replaced = list(recovered.replaced) if swapped else []
        for path in recovered.doomed:
            if path not in replaced:
                self.disk.delete(path)
        self._safe_end = min(recovered.durable, self.end)
        for number, segment in enumerate(self.segments):
            segment.created = Generation(0)
            if not recovered.clean and segment.end >= self._safe_end:
                segment.created = self.disk.truncate(segment.path, segment.size)
            self.cut_index(segment)
            if segment is swapped:
                self._swapper.resume(segment, replaced)
                continue
            if number < len(self.segments) - 1:
                self.save_index(segment, lazy=False)
                segment.unload()
            if segment.path != log_path(self.directory, segment.base):
                self._swapper.rename_later(segment)
        if recovered.clean or not (self.segments or self.start):
            return
        if recovered.missing:
            self.save_aborts()
        for offset, snapshot in recovered.missing:
            self.disk.replace(snapshot_path(self.directory, offset), snapshot)
            self._snapshots.offsets.append(offset)
        self.write_epochs(self.epochs)
        if self.start:
            self._trimmer.resume()
        self._cut_generation = self.disk.flush_lazy(self.directory)
        self._unsynced.append((self._cut_generation, self.end))

    def configure(self, settings: LogSettings) -> None:
        """Apply new settings after the topic's config has changed."""
        was_lazy = self.lazy
        self.settings = settings
        if settings.compacted:
            self.compact(0)
        self.lazy = self.settings.durability == "os"
        if was_lazy and not self.lazy:
            self._unsynced.append((self.disk.flush_lazy(self.directory), self.end))

    # State

    @property
    def producers(self) -> ProducerStates:
        return self._snapshots.producers

    @property
    def snapshots(self) -> list[int]:
        """The offsets of the producer snapshots."""
        return self._snapshots.offsets

    @property
    def read_to(self) -> int:
        """The offset after the last batch that the last read returned."""
        return self._reader.read_to

    @property
    def swapping(self) -> bool:
        return self._swapper.swapping

    @property
    def durable_start(self) -> int:
        return self._trimmer.durable_start

    @property
    def resetting(self) -> bool:
        """Whether a reset or the topic id is not durable yet. A crash may undo it, so the records do not count as
        durable.
        """
        return self._reset_generation is not None

    @property
    def name(self) -> str:
        return self.directory

    @property
    def settled(self) -> bool:
        """Whether the log waits for no flush. Then `synced` need not be called."""
        waits = self._unsynced or self._reset_generation is not None or self._swapper.swapping
        return not waits and self._cut_generation is None and self._trimmer.settled

    @property
    def durable_end(self) -> int:
        """The end of the records that count as durable. With durability "os" that is the log end.

        Nothing counts while a removed tail may come back. An election judges a log by its last record, so that tail
        would hide the committed records before it.
        """
        if self._reset_generation is not None or (self._cut_generation is not None and not self.lazy):
            return 0
        safe, end = self._safe_end, self.end
        return end if self.lazy or safe > end else safe

    @property
    def recovery_point(self) -> int:
        """The offset to checkpoint as recovery point: all records below it are really durable. It is 0 during a
        reset.
        """
        if self._reset_generation is not None:
            return 0
        return min(self._safe_end, self.end)

    @property
    def unflushed(self) -> bool:
        """Whether there are lazy writes for which no flush was requested."""
        return self.lazy and self.end > (self._unsynced[-1][1] if self._unsynced else self._safe_end)

    @property
    def last_epoch(self) -> int:
        """The newest leader epoch. Only a leader's log may be without a batch of this epoch."""
        return self.epochs.latest

    def last_stable(self, hw: int) -> int:
        """Return the last stable offset for a high watermark. Every transaction with a record below it has a marker
        below `hw`.
        """
        producers = self._snapshots.producers
        return min(hw, max(self.start, producers.last_stable(hw))) if producers.transactional else hw

    # Appending

    def append(self, batch: Buffer, epoch: int, now_ms: int) -> Appended:
        """Append a batch as leader. Sets its base offset and leader epoch. The log changes and keeps a writable
        batch, so do not change it later.

        Call `check_incoming` and `producers.check` first, unless the batch is a transaction marker.
        """
        data = bytearray(batch) if isinstance(batch, bytes) else batch
        patch(data, self.end, epoch)
        header = parse_header(data)
        assert header.size == len(data), f"a batch of {header.size} bytes expected, {len(data)} bytes found"
        assert len(data) <= self.settings.max_batch_bytes, f"a batch of {header.size} bytes is above the limit"
        if epoch != self.epochs.latest:
            self.assign_epoch(epoch)
        markers = {header.base_offset: decode_marker(data)} if header.attributes & CONTROL else None
        appended = self._write(data, [header], now_ms, markers)
        self.tail.add(appended.base_offset, appended.last_offset, data)
        return appended

    def append_replica(self, data: Buffer) -> Appended:
        """Append batches as follower, as the leader sent them. Checks all batches before it writes any. Raises
        InvalidBatch.

        An empty log may begin inside of a batch, if records were deleted up to an offset within this batch.
        """
        headers: list[BatchHeader] = []
        markers: dict[int, Marker] = {}
        expected, epoch, most = self.end, self.epochs.epoch_at(self.end - 1), self.settings.max_batch_bytes
        for position, header in iter_headers(data):
            if not headers and not self.segments and header.base_offset < self.start == expected < header.next_offset:
                expected = header.base_offset
            fault = chain_fault(header, expected, epoch, self.purged >= 0)
            if fault:
                raise InvalidBatch("malformed", f"{self.directory} cannot take what follows {expected - 1}: {fault}")
            if len(data) > most and header.size > most:
                raise InvalidBatch("too_large", f"a batch of {header.size} bytes, at most {most}")
            if not check_crc(data, header, position):
                raise InvalidBatch("bad_crc", f"the CRC of the batch at offset {expected} is not {header.crc:#010x}")
            if header.attributes & CONTROL:
                markers[header.base_offset] = decode_marker(data[position : position + header.size])
            headers.append(header)
            expected, epoch = header.next_offset, header.leader_epoch
        if not headers:
            raise InvalidBatch("too_short", "there is no batch to append")
        epochs = self.epochs
        if self.epochs_outdated or not headers[0].leader_epoch == headers[-1].leader_epoch == epochs.latest:
            epochs = self._epochs_with(headers)
            self.write_epochs(epochs)
            self.epochs_outdated = True  # it stays so if the disk has no room for the records
        appended = self._write(data, headers, headers[-1].max_timestamp, markers)
        if len(data) > FOLLOWER_CACHE_BYTES:
            self.tail.clear()
        else:
            content, position = bytes(data), 0
            for header in headers:
                end = position + 12 + header.length
                self.tail.add(header.base_offset, header.base_offset + header.last_offset_delta, content[position:end])
                position = end
        self.epochs, self.epochs_outdated = epochs, False
        return appended

    def _epochs_with(self, headers: list[BatchHeader]) -> LeaderEpochCache:
        """Return the epoch cache as it is after an append of these batches. They replace an epoch at the end that has
        no records.
        """
        epochs = LeaderEpochCache(self.epochs.entries)
        if epochs.latest != headers[0].leader_epoch:
            epochs.truncate_from_end(self.end)
        for header in headers:
            # A compacted log may begin with a gap, so the epoch may really begin later. A start that is too early is
            # safe: followers truncate more than necessary, and never less.
            epochs.assign(header.leader_epoch, header.base_offset if epochs.entries else self.start)
        return epochs

    def _write(
        self, data: Buffer, headers: list[BatchHeader], now_ms: int, markers: dict[int, Marker] | None
    ) -> Appended:
        """Write batches. `markers` has the content of the transaction markers among them, by offset."""
        size = len(data)
        segment = self._segment_for(headers, size, now_ms)
        generation = self.disk.append(segment.path, data, lazy=self.lazy)
        if segment.created is None:
            segment.created = generation
        for header in headers:
            segment.note(header)
            if not markers or header.base_offset not in markers:
                self._snapshots.producers.apply(header)
            elif abort := self._snapshots.producers.end(header, markers[header.base_offset]):
                self.aborts.add(abort)
        self.end = end = segment.end
        counted = size // LAZY_SNAPSHOT_DIVISOR if self.lazy else size
        self._since_snapshot += counted + self.settings.batch_cost * len(headers)
        self.bytes_in += size
        if not self.lazy:
            self._unsynced.append((generation, end))
        elif self._flush_next:
            self.flush()
        if segment.index is not None and len(segment.index.offsets) - segment.index_saved >= LAZY_ENTRIES:
            self.save_index(segment, lazy=True)
        return Appended(headers[0].base_offset, end - 1, generation, size)

    def assign_epoch(self, epoch: int) -> Generation | None:
        """Begin `epoch` at the end of the log, as leader. Returns None if the epoch has begun already."""
        epochs = LeaderEpochCache(self.epochs.entries)
        if not epochs.assign(epoch, self.end):
            return None
        generation = self.write_epochs(epochs)
        self.epochs = epochs
        return generation

    # Segments, indexes and producer snapshots

    def _segment_for(self, headers: list[BatchHeader], size: int, now_ms: int) -> Segment:
        """Return the segment for the next batches. Rolls the active segment if it is full, too old, or out of relative
        offsets.
        """
        if self.segments:
            active, last = self.segments[-1], headers[-1]
            # As in Kafka, the age is measured between records. By the clock, each old batch would get its own segment.
            newest = last.max_timestamp if last.max_timestamp >= 0 else now_ms
            age = newest - active.first_timestamp if active.first_timestamp >= 0 else 0
            due = active.size + size > self.settings.segment_bytes or age > self.settings.segment_ms
            if active.size and (
                (due and self._swapper.may_seal(active))
                or last.base_offset + last.last_offset_delta - active.base > MAX_RELATIVE
            ):
                self._seal(active)
            elif self._since_snapshot >= self.settings.snapshot_interval:
                self._snapshot(active)
            elif active.index is not None:
                return active
        if not self.segments or (self.segments[-1].size and self.segments[-1].index is None):
            base = min(self.end, headers[0].base_offset)
            if not self.segments and base < self.end and self._snapshots.offsets:
                # The log starts inside of this batch, but the segment begins with the whole batch.
                self._snapshots.write_first(base)
            self.add(base)
        return self.segments[-1]

    def roll(self) -> None:
        """Seal the active segment, so that retention can delete all of its records later."""
        if self.segments and self.segments[-1].size and self._swapper.may_seal(self.segments[-1]):
            self._seal(self.segments[-1])
            active = self.add(self.end)
            active.created = self.disk.append(active.path, b"")
            if not self.lazy:
                self._unsynced.append((active.created, self.end))

    def _seal(self, segment: Segment) -> None:
        segment.seal()
        self._snapshot(segment)
        if self.lazy:
            self._unsynced.append((self.disk.flush_lazy(segment.path), self.end))
        segment.unload()

    def _snapshot(self, segment: Segment) -> None:
        """Write a producer snapshot at the log end, and flush it together with the index entries below it."""
        self._since_snapshot = 0
        if not self.save_index(segment, lazy=False) or self.end == 0:
            return
        self.disk.flush_lazy(index_path(self.directory, segment.base))
        self.disk.flush_lazy(timeindex_path(self.directory, segment.base))
        try:
            self.save_aborts()
            self.disk.replace(snapshot_path(self.directory, self.end), self._snapshots.producers.encode(self.end))
        except DiskFull:
            return
        self._flush_next = self.lazy
        if self.end not in self._snapshots.offsets:
            self._snapshots.offsets.append(self.end)
        bases = {*self.bases, self.end}
        between = [offset for offset in self._snapshots.offsets if offset not in bases]
        for offset in between[:-2]:
            self._snapshots.drop(offset)

    def delete_segments_before(self, offset: int) -> int:
        """Delete the sealed, durable segments below `offset`; see `Trimmer.delete_segments_before`."""
        return self._trimmer.delete_segments_before(offset, self.recovery_point)

    # Truncation

    def truncation_end(self, offset: int) -> int:
        """Return the log end after a `truncate_to(offset)`: the end of the last batch that is completely below
        `offset`.
        """
        if offset >= self.end:
            return self.end
        if not self.compacted:
            return min(offset, next(self.batches_from(offset)).base_offset)
        segment = self.segments[max(0, bisect_left(self.bases, offset) - 1)]
        ends = [header.next_offset for _, header in self._reader.walk(segment, segment.base)]
        return max((end for end in ends if end <= offset), default=min(offset, segment.base))

    def truncate_to(self, offset: int) -> Generation:
        """Remove every batch that reaches `offset` or beyond. The log then ends at `truncation_end(offset)`.

        The caller must first lower the recovery point to that offset durably.
        """
        assert offset >= self.start, f"truncation to {offset} of a log that begins at {self.start}"
        epochs = LeaderEpochCache(self.epochs.entries)
        if cuts := offset < self.end:
            self._truncate(offset)
        if epochs.truncate_from_end(self.end):
            self.write_epochs(epochs)
            self.epochs = epochs
        generation = self.disk.flush_lazy(self.directory)
        if cuts:
            self._cut_generation = generation
        return generation

    def _truncate(self, offset: int) -> None:
        self._swapper.abandon_beyond(offset)
        # Lowered first, because an error may interrupt the truncation at any step.
        self._safe_end = min(self._safe_end, offset)
        while len(self.segments) > 1 and self.segments[-1].base >= offset:
            self.delete(len(self.segments) - 1)
        segment = self.segments[-1]
        size, self.end = segment.size, min(segment.end, offset)
        self.indexes.forget([segment])
        self._resume(segment, offset, size)
        if segment.created is not None and segment.size < size:
            self.disk.truncate(segment.path, segment.size)
        self.cut_index(segment)
        self.end = min(segment.end, self.end)
        self.cleaned = min(self.cleaned, self.end)
        self.cursors.clear()
        self.tail.truncate(self.end)
        self._safe_end = min(self._safe_end, self.end)
        self._unsynced = deque((generation, min(end, self.end)) for generation, end in self._unsynced)
        self._since_snapshot = 0
        for taken in [taken for taken in self._snapshots.offsets if taken > self.end]:
            self._snapshots.drop(taken)
        self._replay()

    def _resume(self, segment: Segment, offset: int, size: int) -> None:
        try:
            segment.resume(self.disk, offset, size, self.compacted)
        except BadBatch as bad:
            raise self._reader.corrupt(bad.offset, bad.sentence) from None

    def _replay(self) -> None:
        """Compute the producer states and the aborts from the newest readable snapshot and the batches after it."""
        start, self._snapshots.producers = self._snapshots.newest(self.end)
        self.aborts.truncate(start)
        for abort in self._snapshots.producers.replay(self._reader.replay(start, self.end)):
            self.aborts.add(abort)

    def reset_to(self, offset: int, purged: int = -1, producers: ProducerStates | None = None) -> Generation:
        """Delete all records. The next record gets `offset`. The caller must first set the recovery point to 0 durably.

        `producers` has the leader's states of the producers that wrote below `offset`, because they may send a batch
        again. `purged` is the offset below which the leader may have removed tombstones. The log takes over this offset
        when the reset is durable. From then on no old value can come back whose tombstone the leader has already
        removed.
        """
        self._swapper.abandon()
        self._purged_after_reset = max(purged, self.purged)
        self._safe_end = 0
        while self.segments:
            self.delete(len(self.segments) - 1)
        for taken in list(self._snapshots.offsets):
            self._snapshots.drop(taken)
        self.start = self.end = self._safe_end = offset
        self._trimmer.reset()
        self.aborts.clear()
        self.cleaned = 0
        self._unsynced.clear()
        self.cursors.clear()
        self.tail.clear()
        self._snapshots.producers, self.epochs = producers or ProducerStates(), LeaderEpochCache()
        self.write_epochs(self.epochs)
        if self._snapshots.producers.states:
            self._snapshots.write_first(offset)
        self._reset_generation = self._trimmer.write_start(offset)
        return self._reset_generation

    # Flushing

    def flush(self) -> Generation:
        """Request a flush of the lazy writes. After the returned generation, `recovery_point` is the present log
        end.
        """
        if not self.lazy:
            return self._unsynced[-1][0] if self._unsynced else self.disk.flush_lazy(self.directory)
        generation = self.disk.flush_lazy(self.directory)
        self.flushed_with(generation)
        return generation

    def flushed_with(self, generation: Generation) -> None:
        """Note that a flush with this generation covers all records up to the present log end."""
        self._unsynced.append((generation, self.end))
        self._flush_next = False

    def synced(self, generation: Generation) -> bool:
        """Note that every write up to `generation` is durable. Returns whether `durable_end` or `durable_start` has
        moved, or a reset has become durable.
        """
        before, reset = self.durable_end, self._reset_generation
        if self._reset_generation is not None and generation >= self._reset_generation:
            self._reset_generation = None
            if self._purged_after_reset > self.purged:
                self.compact(self._purged_after_reset)
        if self._cut_generation is not None and generation >= self._cut_generation:
            self._cut_generation = None
        while self._unsynced and self._unsynced[0][0] <= generation:
            self._safe_end = max(self._safe_end, self._unsynced.popleft()[1])
        self._swapper.synced(generation)
        began = self._trimmer.synced(generation)
        if self._trimmer.retire_to:
            self._trimmer.retire(self.recovery_point)
        return began or self.durable_end != before or self._reset_generation is not reset

    def close_clean(self) -> None:
        """Write the snapshot and the indexes that make the next start fast. Then request a flush of everything; see
        `flushed_with`.
        """
        if self.segments and self.segments[-1].index is not None:
            self._snapshot(self.segments[-1])
