"""The log of one partition: a chain of segments in Kafka's format, with its leader epochs and producer states.

    <topic>-<partition>/
        partition.metadata          the topic id; it distinguishes a deleted topic from a new one with the same name
        leader-epoch-checkpoint     see `leader_epochs`
        log-start                   the log start offset, once it is not 0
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

from bisect import bisect_left
from collections import deque
from typing import Final

import msgspec

from ..disk.interface import Buffer, Disk, DiskFull, Generation
from ..forwarding import forwarded
from ..records.batch import BatchHeader, InvalidBatch, check_crc, iter_headers, parse_header, patch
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


class Log:
    """The log of one partition. Create it with `Log.open`. It belongs to a single actor.

    The log itself appends, truncates, and knows what is durable. Its parts do the rest, and none of them knows the log.
    """

    settings: Final[LogSettings] = forwarded("chain.settings")
    start: Final[int] = forwarded("chain.start")
    end: Final[int] = forwarded("chain.end")
    epochs: Final[LeaderEpochCache] = forwarded("chain.epochs")
    segments: Final[list[Segment]] = forwarded("chain.segments")
    size_bytes: Final[int] = forwarded("chain.size_bytes")
    purged: Final[int] = forwarded("chain.purged")
    compacted: Final[bool] = forwarded("chain.compacted")
    producers: Final[ProducerStates] = forwarded("_snapshots.producers")
    snapshots: Final[list[int]] = forwarded("_snapshots.offsets")
    read_to: Final[int] = forwarded("_reader.read_to")
    swapping: Final[bool] = forwarded("_swapper.swapping")
    durable_start: Final[int] = forwarded("_trimmer.durable_start")

    def __init__(
        self, disk: Disk, directory: str, topic_id: bytes, settings: LogSettings, recovered: Recovered
    ) -> None:
        self.chain = chain = SegmentChain(disk, directory, settings, recovered)
        self._snapshots = ProducerSnapshots(disk, directory, recovered)
        self._reader = LogReader(chain)
        self._swapper = SegmentSwapper(chain)
        self._trimmer = Trimmer(chain, self._snapshots, self._swapper, clean=recovered.clean)

        # These methods are those of the parts, so that no call lies in between.
        self.read = self._reader.read
        self.batches_from = self._reader.batches_from
        self.offset_for_time = self._reader.offset_for_time
        self.newest = self._reader.newest
        self.locate = Locator(chain, self._reader).locate
        self.compact = chain.compact
        self.replace_group = self._swapper.replace_group
        self.advance_start = self._trimmer.advance_start
        self.date_segments = self._trimmer.date_segments
        self.expired_before = self._trimmer.expired_before

        self.disk = disk
        self.directory = directory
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
        return min(
            max(0, recovered.end - known) * self.chain.settings.batch_cost, self.chain.settings.snapshot_interval
        )

    def _repair(self, recovered: Recovered) -> None:
        """Make the files match the result of recovery, and flush them: the previous process may have left any of them
        unflushed.

        Its last operation may have been a truncation, so a segment that ends at the recovery point is flushed too.
        """
        chain = self.chain
        for path in recovered.doomed:
            self.disk.delete(path)
        self._safe_end = min(recovered.durable, chain.end)
        for number, segment in enumerate(chain.segments):
            segment.created = Generation(0)
            if not recovered.clean and segment.end >= self._safe_end:
                segment.created = self.disk.truncate(segment.path, segment.size)
            chain.cut_index(segment)
            if number < len(chain.segments) - 1:
                chain.save_index(segment, lazy=False)
                segment.unload()
            if segment.path != log_path(self.directory, segment.base):
                self._swapper.rename_later(segment)
        if recovered.clean or not (chain.segments or chain.start):
            return
        for offset, snapshot in recovered.missing:
            self.disk.replace(snapshot_path(self.directory, offset), snapshot)
            self._snapshots.offsets.append(offset)
        chain.write_epochs(chain.epochs)
        if chain.start:
            self._trimmer.resume()
        self._unsynced.append((self.disk.flush_lazy(self.directory), chain.end))

    def configure(self, settings: LogSettings) -> None:
        """Apply new settings after the topic's config has changed."""
        chain = self.chain
        was_lazy = self.lazy
        chain.settings = settings
        if settings.compacted:
            chain.compact(0)
        self.lazy = chain.settings.durability == "os"
        if was_lazy and not self.lazy:
            self._unsynced.append((self.disk.flush_lazy(self.directory), chain.end))

    # State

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
        return not waits and self._trimmer.settled

    @property
    def durable_end(self) -> int:
        """The end of the records that count as durable. With durability "os" that is the log end."""
        if self._reset_generation is not None:
            return 0
        safe, end = self._safe_end, self.chain.end
        return end if self.lazy or safe > end else safe

    @property
    def recovery_point(self) -> int:
        """The offset to checkpoint as recovery point: all records below it are really durable. It is 0 during a
        reset.
        """
        if self._reset_generation is not None:
            return 0
        return min(self._safe_end, self.chain.end)

    @property
    def unflushed(self) -> bool:
        """Whether there are lazy writes for which no flush was requested."""
        return self.lazy and self.chain.end > (self._unsynced[-1][1] if self._unsynced else self._safe_end)

    @property
    def last_epoch(self) -> int:
        """The newest leader epoch. Only a leader's log may be without a batch of this epoch."""
        return self.chain.epochs.latest

    # Appending

    def append(self, batch: Buffer, epoch: int, now_ms: int) -> Appended:
        """Append a batch as leader. Sets its base offset and leader epoch. The log changes and keeps a writable
        batch, so do not change it later.

        Call `check_incoming` and `producers.check` first.
        """
        chain = self.chain
        data = bytearray(batch) if isinstance(batch, bytes) else batch
        patch(data, chain.end, epoch)
        header = parse_header(data)
        assert header.size == len(data), f"a batch of {header.size} bytes expected, {len(data)} bytes found"
        assert len(data) <= chain.settings.max_batch_bytes, f"a batch of {header.size} bytes is above the limit"
        if epoch != chain.epochs.latest:
            self.assign_epoch(epoch)
        appended = self._write(data, [header], now_ms)
        chain.tail.add(appended.base_offset, appended.last_offset, data)
        return appended

    def append_replica(self, data: Buffer) -> Appended:
        """Append batches as follower, as the leader sent them. Checks all batches before it writes any. Raises
        InvalidBatch.

        An empty log may begin inside of a batch, if records were deleted up to an offset within this batch.
        """
        chain = self.chain
        headers: list[BatchHeader] = []
        expected, epoch, most = chain.end, chain.epochs.epoch_at(chain.end - 1), chain.settings.max_batch_bytes
        for position, header in iter_headers(data):
            if not headers and not chain.segments and header.base_offset < chain.start == expected < header.next_offset:
                expected = header.base_offset
            fault = chain_fault(header, expected, epoch, chain.purged >= 0)
            if fault:
                raise InvalidBatch("malformed", f"{self.directory} cannot take what follows {expected - 1}: {fault}")
            if len(data) > most and header.size > most:
                raise InvalidBatch("too_large", f"a batch of {header.size} bytes, at most {most}")
            if not check_crc(data, header, position):
                raise InvalidBatch("bad_crc", f"the CRC of the batch at offset {expected} is not {header.crc:#010x}")
            headers.append(header)
            expected, epoch = header.next_offset, header.leader_epoch
        if not headers:
            raise InvalidBatch("too_short", "there is no batch to append")
        epochs = chain.epochs
        if not headers[0].leader_epoch == headers[-1].leader_epoch == epochs.latest:
            epochs = self._epochs_with(headers)
            chain.write_epochs(epochs)
        appended = self._write(data, headers, headers[-1].max_timestamp)
        if len(data) > FOLLOWER_CACHE_BYTES:
            chain.tail.clear()
        else:
            content, position = bytes(data), 0
            for header in headers:
                end = position + 12 + header.length
                chain.tail.add(header.base_offset, header.base_offset + header.last_offset_delta, content[position:end])
                position = end
        chain.epochs = epochs
        return appended

    def _epochs_with(self, headers: list[BatchHeader]) -> LeaderEpochCache:
        """Return the epoch cache as it is after an append of these batches. They replace an epoch at the end that has
        no records.
        """
        chain = self.chain
        epochs = LeaderEpochCache(chain.epochs.entries)
        if epochs.latest != headers[0].leader_epoch:
            epochs.truncate_from_end(chain.end)
        for header in headers:
            # A compacted log may begin with a gap, so the epoch may really begin later. A start that is too early is
            # safe: followers truncate more than necessary, and never less.
            epochs.assign(header.leader_epoch, header.base_offset if epochs.entries else chain.start)
        return epochs

    def _write(self, data: Buffer, headers: list[BatchHeader], now_ms: int) -> Appended:
        chain = self.chain
        size = len(data)
        segment = self._segment_for(headers, size, now_ms)
        generation = self.disk.append(segment.path, data, lazy=self.lazy)
        if segment.created is None:
            segment.created = generation
        for header in headers:
            segment.note(header)
            self._snapshots.producers.apply(header)
        chain.end = end = segment.end
        counted = size // LAZY_SNAPSHOT_DIVISOR if self.lazy else size
        self._since_snapshot += counted + chain.settings.batch_cost * len(headers)
        self.bytes_in += size
        if not self.lazy:
            self._unsynced.append((generation, end))
        elif self._flush_next:
            self.flush()
        if segment.index is not None and len(segment.index.offsets) - segment.index_saved >= LAZY_ENTRIES:
            chain.save_index(segment, lazy=True)
        return Appended(headers[0].base_offset, end - 1, generation, size)

    def assign_epoch(self, epoch: int) -> Generation | None:
        """Begin `epoch` at the end of the log, as leader. Returns None if the epoch has begun already."""
        chain = self.chain
        epochs = LeaderEpochCache(chain.epochs.entries)
        if not epochs.assign(epoch, chain.end):
            return None
        generation = chain.write_epochs(epochs)
        chain.epochs = epochs
        return generation

    # Segments, indexes and producer snapshots

    def _segment_for(self, headers: list[BatchHeader], size: int, now_ms: int) -> Segment:
        """Return the segment for the next batches. Rolls the active segment if it is full, too old, or out of relative
        offsets.
        """
        chain = self.chain
        if chain.segments:
            active, last = chain.segments[-1], headers[-1]
            # As in Kafka, the age is measured between records. By the clock, each old batch would get its own segment.
            newest = last.max_timestamp if last.max_timestamp >= 0 else now_ms
            age = newest - active.first_timestamp if active.first_timestamp >= 0 else 0
            if active.size and (
                active.size + size > chain.settings.segment_bytes
                or age > chain.settings.segment_ms
                or last.base_offset + last.last_offset_delta - active.base > MAX_RELATIVE
            ):
                self._seal(active)
            elif self._since_snapshot >= chain.settings.snapshot_interval:
                self._snapshot(active)
            elif active.index is not None:
                return active
        if not chain.segments or (chain.segments[-1].size and chain.segments[-1].index is None):
            base = min(chain.end, headers[0].base_offset)
            if not chain.segments and base < chain.end and self._snapshots.offsets:
                # The log starts inside of this batch, but the segment begins with the whole batch.
                self._snapshots.write_first(base)
            chain.add(base)
        return chain.segments[-1]

    def roll(self) -> None:
        """Seal the active segment, so that retention can delete all of its records later."""
        chain = self.chain
        if chain.segments and chain.segments[-1].size:
            self._seal(chain.segments[-1])
            active = chain.add(chain.end)
            active.created = self.disk.append(active.path, b"")
            if not self.lazy:
                self._unsynced.append((active.created, chain.end))

    def _seal(self, segment: Segment) -> None:
        segment.seal()
        self._snapshot(segment)
        if self.lazy:
            self._unsynced.append((self.disk.flush_lazy(segment.path), self.chain.end))
        segment.unload()

    def _snapshot(self, segment: Segment) -> None:
        """Write a producer snapshot at the log end, and flush it together with the index entries below it."""
        chain = self.chain
        self._since_snapshot = 0
        if not chain.save_index(segment, lazy=False) or chain.end == 0:
            return
        self.disk.flush_lazy(index_path(self.directory, segment.base))
        self.disk.flush_lazy(timeindex_path(self.directory, segment.base))
        try:
            self.disk.replace(snapshot_path(self.directory, chain.end), self._snapshots.producers.encode(chain.end))
        except DiskFull:
            return
        self._flush_next = self.lazy
        if chain.end not in self._snapshots.offsets:
            self._snapshots.offsets.append(chain.end)
        bases = {*chain.bases, chain.end}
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
        chain = self.chain
        if offset >= chain.end:
            return chain.end
        if not chain.compacted:
            return min(offset, next(self.batches_from(offset)).base_offset)
        segment = chain.segments[max(0, bisect_left(chain.bases, offset) - 1)]
        ends = [header.next_offset for _, header in self._reader.walk(segment, segment.base)]
        return max((end for end in ends if end <= offset), default=min(offset, segment.base))

    def truncate_to(self, offset: int) -> Generation:
        """Remove every batch that reaches `offset` or beyond. The log then ends at `truncation_end(offset)`.

        The caller must first lower the recovery point to that offset durably.
        """
        chain = self.chain
        assert offset >= chain.start, f"truncation to {offset} of a log that begins at {chain.start}"
        epochs = LeaderEpochCache(chain.epochs.entries)
        if offset < chain.end:
            self._truncate(offset)
        if epochs.truncate_from_end(chain.end):
            chain.write_epochs(epochs)
            chain.epochs = epochs
        return self.disk.flush_lazy(self.directory)

    def _truncate(self, offset: int) -> None:
        chain = self.chain
        self._swapper.abandon_beyond(offset)
        # Lowered first, because an error may interrupt the truncation at any step.
        self._safe_end = min(self._safe_end, offset)
        while len(chain.segments) > 1 and chain.segments[-1].base >= offset:
            chain.delete(len(chain.segments) - 1)
        segment = chain.segments[-1]
        size, chain.end = segment.size, min(segment.end, offset)
        chain.indexes.forget([segment])
        self._resume(segment, offset, size)
        if segment.created is not None and segment.size < size:
            self.disk.truncate(segment.path, segment.size)
        chain.cut_index(segment)
        chain.end = min(segment.end, chain.end)
        self.cleaned = min(self.cleaned, chain.end)
        chain.cursors.clear()
        chain.tail.truncate(chain.end)
        self._safe_end = min(self._safe_end, chain.end)
        self._unsynced = deque((generation, min(end, chain.end)) for generation, end in self._unsynced)
        self._since_snapshot = 0
        for taken in [taken for taken in self._snapshots.offsets if taken > chain.end]:
            self._snapshots.drop(taken)
        self._replay()

    def _resume(self, segment: Segment, offset: int, size: int) -> None:
        try:
            segment.resume(self.disk, offset, size, self.chain.compacted)
        except BadBatch as bad:
            raise self._reader.corrupt(bad.offset, bad.sentence) from None

    def _replay(self) -> None:
        """Compute the producer states from the newest readable snapshot and the batch headers after it."""
        start = self._snapshots.restore(self.chain.start)
        for header in self.batches_from(start):
            self._snapshots.producers.apply(header)

    def reset_to(self, offset: int, purged: int = -1, producers: ProducerStates | None = None) -> Generation:
        """Delete all records. The next record gets `offset`. The caller must first set the recovery point to 0 durably.

        `producers` has the leader's states of the producers that wrote below `offset`, because they may send a batch
        again. `purged` is the offset below which the leader may have removed tombstones. The log takes over this offset
        when the reset is durable. From then on no old value can come back whose tombstone the leader has already
        removed.
        """
        chain = self.chain
        self._swapper.abandon()
        self._purged_after_reset = max(purged, chain.purged)
        self._safe_end = 0
        while chain.segments:
            chain.delete(len(chain.segments) - 1)
        for taken in list(self._snapshots.offsets):
            self._snapshots.drop(taken)
        chain.start = chain.end = self._safe_end = offset
        self._trimmer.reset()
        self.cleaned = 0
        self._unsynced.clear()
        chain.cursors.clear()
        chain.tail.clear()
        self._snapshots.producers, chain.epochs = producers or ProducerStates(), LeaderEpochCache()
        chain.write_epochs(chain.epochs)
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
        self._unsynced.append((generation, self.chain.end))
        self._flush_next = False

    def synced(self, generation: Generation) -> bool:
        """Note that every write up to `generation` is durable. Returns whether `durable_end` or `durable_start` has
        moved, or a reset has become durable.
        """
        before, reset = self.durable_end, self._reset_generation
        if self._reset_generation is not None and generation >= self._reset_generation:
            self._reset_generation = None
            if self._purged_after_reset > self.chain.purged:
                self.chain.compact(self._purged_after_reset)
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
        chain = self.chain
        if chain.segments and chain.segments[-1].index is not None:
            self._snapshot(chain.segments[-1])
