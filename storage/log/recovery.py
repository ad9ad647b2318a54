"""Recovers the log of a partition after a start: reads its files and finds out which records are valid.

Below the recovery point all records were once durable. So the meaning of an invalid batch depends on its offset:

- At or above the recovery point it is a torn tail, which the broker never acknowledged as durable. Recovery truncates
  the log there, also at zeros and gaps.
- Below the recovery point it is corruption: the disk has lost or changed durable data. Recovery truncates nothing, and
  the broker serves nothing from this log. It quarantines the replica and copies the log again from the leader.
  `Recovered.corrupt` has the reason.

Recovery reads whole batches and checks their CRC from the newest usable producer snapshot on: a damaged header would
give a producer a wrong epoch or sequence. A snapshot is usable if it is *below* the recovery point (or at it after a
clean shutdown), because then the records before it are durable too. Of the sealed segments before that snapshot, only
the first and the last batches are checked. Snapshots, epoch entries and index entries from above the recovery point may
belong to records that a truncation has removed, so they are ignored. A snapshot is also unusable if the index of
aborts lacks an abort below it (`abort_index`).

There is one exception: the snapshot at the start of the first segment, if the log start is there or later. Only this
snapshot has the states of the producers whose records were deleted. Without it a repeated batch would count as a new
one. This snapshot may be above the checkpointed recovery point and is still safe. Segments are deleted below the real
recovery point, which is ahead of the checkpoint, and only after the next segment and its snapshot are durable
(`trimming`). A reset also writes its snapshot before it writes the log start.

The file `log-start` has the log start offset. It is durable before any old segment is deleted. If the first segment
above the recovery point begins later than the log start, a power failure has lost the segments before it, and recovery
drops the rest. It also drops the segments after a gap, which a partly durable deletion or reset can leave. It keeps
segments before the log start, and `Log` continues to delete them in order.

Recovery only reads. `Log.open` makes the changes that `Recovered` lists.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress

import msgspec
from crc32c import crc32c

from ..disk.interface import DiskReader
from ..records.batch import HEADER_SIZE, BatchHeader, parse_header
from .abort_index import ABORTS, AbortIndex
from .leader_epochs import EpochEntry, LeaderEpochCache
from .producer_state import ProducerStates
from .segment import (
    SNAPSHOT_SUFFIX,
    BadBatch,
    Segment,
    batch_fault,
    read_marker,
    segments_in,
    snapshot_path,
    timeindex_path,
    walk,
)
from .settings import LogSettings

EPOCH_CHECKPOINT = "leader-epoch-checkpoint"
METADATA = "partition.metadata"
NAMED = re.compile(rb"version: 0\ntopic_id: ([A-Za-z0-9_-]{22})\s*")
"""The complete content of `partition.metadata`. A file with any other content is damaged, and its topic id is not used
even if it looks valid.
"""
LOG_START = "log-start"
COMPACTION = "compaction"
_SUFFIXES = (".log", ".index", ".timeindex", SNAPSHOT_SUFFIX)


def encode_start(offset: int) -> bytes:
    """Return the content of `log-start`: the offset and its checksum."""
    return f"{offset} {crc32c(str(offset).encode()):08x}\n".encode()


def read_start(reader: DiskReader, directory: str) -> int | None:
    """Return the stored log start offset, 0 without a file, or None if the file is damaged."""
    return _read_offset(reader, f"{directory}/{LOG_START}", 0)


def read_purged(reader: DiskReader, directory: str) -> int | None:
    """Return the offset below which tombstones may have been removed, -1 if the log was never compacted, or None if the
    file is damaged.
    """
    return _read_offset(reader, f"{directory}/{COMPACTION}", -1)


def topic_id_in(reader: DiskReader, directory: str) -> str | None:
    """Return the topic id in a directory's `partition.metadata`, or None if the file is missing or damaged."""
    path = f"{directory}/{METADATA}"
    size = reader.size(path)
    if size is None:
        return None
    named = NAMED.fullmatch(reader.read(path, 0, size))
    return None if named is None else named[1].decode()


def _read_offset(reader: DiskReader, path: str, otherwise: int) -> int | None:
    size = reader.size(path)
    if size is None:
        return otherwise
    data = reader.read(path, 0, size)
    digits = data.partition(b" ")[0]
    return int(digits) if digits.isdigit() and len(digits) < 20 and encode_start(int(digits)) == data else None


class Recovered(msgspec.Struct, frozen=True):
    """The result of `RecoverLog`. If `corrupt` is set, the other fields describe only the part before the damage."""

    directory: str
    start: int
    end: int
    epochs: tuple[EpochEntry, ...] = ()
    corrupt: str | None = None
    truncated_bytes: int = 0  # the size of the torn tail, which `Log.open` will cut
    segments: tuple[Segment, ...] = ()
    producers: ProducerStates = msgspec.field(default_factory=ProducerStates)
    aborts: AbortIndex = msgspec.field(default_factory=AbortIndex)
    snapshots: tuple[int, ...] = ()  # offsets of the usable producer snapshots
    doomed: tuple[str, ...] = ()  # files to delete
    durable: int = 0  # everything below this offset needs no new flush
    clean: bool = False  # after a clean shutdown: the files match this result and are durable
    missing: tuple[tuple[int, bytes], ...] = ()  # producer snapshots to write, for segments without a usable one
    # Tombstones below this offset may have been removed; -1: the log was never compacted and has no gaps.
    purged: int = -1
    topic_id: str | None = None  # from `partition.metadata`; None if the file is missing or damaged
    last_epoch: int = -1  # the leader epoch at the log end, also if all records were deleted; -1: unknown
    dropped_epoch: bool = False  # the epoch checkpoint has a newer epoch than `epochs`
    replaced: tuple[str, ...] = ()  # those of `doomed` that are old segments in the range of a swap file


class RecoverLog(msgspec.Struct, frozen=True):
    """A job that reads the files of a log. Give its result to `Log.open`."""

    directory: str
    # None: unknown. Then all batches are read, and any damage is cut like a torn tail.
    recovery_point: int | None = None
    clean: bool = False  # the node had a clean shutdown; used only if the log ends at the recovery point
    log_start: int = 0  # from `log-start-offset-checkpoint`; used only if `log-start` is damaged
    settings: LogSettings = LogSettings()
    thorough: bool = False  # also read all batches below the recovery point

    @property
    def name(self) -> str:
        return f"recover {self.directory}"

    def run(self, reader: DiskReader) -> Recovered:
        if self.clean and self.recovery_point is not None and not self.thorough:
            with suppress(_NotClean):
                recovered = _Recovery(self, reader, clean=True).run()
                if recovered.corrupt is None and recovered.end == self.recovery_point and not recovered.truncated_bytes:
                    return recovered
        return _Recovery(self, reader, clean=False).run()


class _Corrupt(Exception):
    pass


class _NotClean(Exception):
    """The log has records after its recovery point, so it was not closed cleanly. Recovery runs again without that
    assumption.
    """


class _Recovery:
    def __init__(self, job: RecoverLog, reader: DiskReader, *, clean: bool) -> None:
        self.job, self.reader, self.clean = job, reader, clean
        self.directory = job.directory
        self.purged = -1  # tombstones below this offset may have been removed; -1: never compacted
        self.paths: dict[int, str] = {}  # the path of each segment, by base offset
        self.known = job.recovery_point or 0  # the recovery point, or 0 if unknown
        self.segments: list[Segment] = []
        self.to_delete: list[str] = []
        self.truncated = 0
        self.log_start = 0
        self.deleted = 0  # all records below this offset were deleted on purpose
        self.epochs = LeaderEpochCache()
        self.stored: tuple[EpochEntry, ...] = ()  # the epochs as in the checkpoint file
        self.missing: dict[int, bytes] = {}  # producer snapshots to write, by base offset of the segment
        self.usable: list[int] = []  # offsets of the usable producer snapshots
        self.checkpointed = False  # whether the epochs below the recovery point come from the checkpoint
        self.producers = ProducerStates()
        self.aborts = AbortIndex()
        self.replayed = 0  # the offset up to which `producers` is complete

    def run(self) -> Recovered:
        names = self.reader.list(self.directory)
        self.paths, left = segments_in(self.directory, names)
        self.to_delete += left
        bases = list(self.paths)
        corrupt: str | None = None
        purged = read_purged(self.reader, self.directory)
        self.purged = 0 if purged is None else purged
        stored = read_start(self.reader, self.directory)
        self.deleted = stored or 0
        self.log_start = max(self.job.log_start, bases[0] if bases else 0) if stored is None else stored
        if bases and bases[0] > max(self.log_start, self.known):
            self._drop(bases)
            bases = []
        if ABORTS in names:
            self.aborts = AbortIndex.read(self.reader, self.directory, self.log_start)
        walk_from = self._begin(names, bases)
        self.aborts.truncate(self.replayed)
        self.end = bases[0] if bases else self.log_start
        try:
            if bases and bases[0] > self.log_start:
                raise _Corrupt(f"the first segment begins at {bases[0]}, but the log starts at {self.log_start}")
            if purged is None:
                raise _Corrupt(f"{COMPACTION} is damaged, so nobody knows what is missing on purpose")
            self._segments(bases, walk_from)
            if self.end < self.known:
                raise _Corrupt(f"the log ends at {self.end}, but was durable up to {self.known}")
        except _Corrupt as damage:
            corrupt = f"{self.directory}: {damage}"
        if corrupt is None and self.end < self.log_start:  # all existing records were deleted
            self._drop([segment.base for segment in self.segments])
            self.segments, self.producers, self.epochs = [], ProducerStates(), LeaderEpochCache()
            self.usable, self.end = [], self.log_start
            self.aborts.clear()
        start = min(self.log_start, self.end)
        self.epochs.truncate_from_end(self.end)
        self.epochs.truncate_from_start(start)
        kept = {segment.base for segment in self.segments}
        self.to_delete += self._strays(names, kept)
        return Recovered(
            directory=self.directory,
            start=start,
            end=self.end,
            epochs=tuple(self.epochs.entries),
            corrupt=corrupt,
            truncated_bytes=self.truncated,
            segments=tuple(self.segments),
            producers=self.producers,
            aborts=self.aborts,
            snapshots=tuple(offset for offset in self.usable if offset <= self.end),
            doomed=tuple(self.to_delete),
            replaced=tuple(path for path in left if path.endswith(".log")),
            durable=min(self.known, self.end),
            clean=self.clean,
            missing=tuple((base, snapshot) for base, snapshot in self.missing.items() if base in kept),
            purged=self.purged,
            topic_id=topic_id_in(self.reader, self.directory),
            last_epoch=self._emptied_in() if start == self.end else self.epochs.latest,
            dropped_epoch=bool(self.stored) and self.stored[-1].epoch > self.epochs.latest,
        )

    def _emptied_in(self) -> int:
        """Return the leader epoch at the end of a log without records. Only the epoch checkpoint still has it."""
        return max((entry.epoch for entry in self.stored if entry.start <= self.end), default=-1)

    @property
    def compacted(self) -> bool:
        """Whether offsets may be missing between batches."""
        return self.purged >= 0

    # Checkpoints and snapshots

    def _begin(self, names: Iterable[str], bases: list[int]) -> int:
        """Load the newest usable snapshot and the usable epochs. Returns the offset from which the headers must be
        read.
        """
        names = set(names)
        first = bases[0] if bases else self.log_start
        limit = self.known + 1 if self.clean else self.known
        if not self.job.thorough:
            offsets = sorted(
                int(name[:20]) for name in names if name.endswith(SNAPSHOT_SUFFIX) and name[:20].isdecimal()
            )
            known = max(self.known, self.deleted)
            self.usable = [offset for offset in offsets if first <= offset < limit or offset == first <= known]
        walk_from = first
        for offset in reversed(self.usable):
            states = self._snapshot(offset)
            if states is not None:
                self.producers, self.replayed = states, offset
                walk_from = offset
                break
            self.usable.remove(offset)
        path = f"{self.directory}/{EPOCH_CHECKPOINT}"
        size = self.reader.size(path)
        try:
            cache = LeaderEpochCache.decode(self.reader.read(path, 0, size) if size else b"")
        except ValueError:
            return first
        self.stored = tuple(cache.entries)
        cache.truncate_from_end(self.known)
        if self.known > first and cache.epoch_at(max(first, self.log_start)) < 0:
            return first  # old segments came back or the checkpoint is damaged, so the epochs are read from the log
        self.epochs, self.checkpointed = cache, self.known > first
        return walk_from

    def _snapshot(self, offset: int) -> ProducerStates | None:
        path = snapshot_path(self.directory, offset)
        try:
            at, states = ProducerStates.decode(self.reader.read(path, 0, self.reader.size(path) or 0))
        except ValueError:
            return None
        complete = states.last_abort < max(self.aborts.saved_to, self.log_start)
        return states if at == offset and complete else None

    # Segments

    def _segments(self, bases: list[int], walk_from: int) -> None:
        for number, base in enumerate(bases):
            if base != self.end:
                if self.end < self.known:
                    raise _Corrupt(f"a segment ends at {self.end}, the next one begins at {base}")
                self._drop(bases[number:])
                return
            self.end = base
            segment = Segment(self.directory, base, self.job.settings.index_interval)
            if segment.path == self.paths[base]:
                segment.unload()
            # Beside a swap file, the index files may belong to the segments that it replaces.
            segment.path = self.paths[base]
            next_base = bases[number + 1] if number + 1 < len(bases) else None
            size = self.reader.size(segment.path) or 0
            self.segments.append(segment)
            if next_base is not None and next_base <= walk_from:
                self._check_sealed(segment, size, next_base)
                segment.seal()
                continue
            if base > bases[0] and base not in self.usable and base >= self.replayed:
                self.missing[base] = self.producers.encode(base)
            if not self._walk(segment, size, walk_from):
                self._drop(bases[number + 1 :])
                return
            if next_base is not None:
                segment.seal()

    def _check_sealed(self, segment: Segment, size: int, next_base: int) -> None:
        """Check the first and the last batches of a sealed segment that is not read completely."""
        data = self.reader.read(segment.path, 0, HEADER_SIZE)
        if len(data) < HEADER_SIZE:
            raise _Corrupt(f"segment {segment.base} has {size} bytes, but was durable up to {next_base}")
        header = parse_header(data)
        fault = batch_fault(header, segment.base, -1, self.compacted)
        expected = self.epochs.epoch_at(max(header.base_offset, self.log_start))
        if fault is None and header.next_offset > self.log_start and header.leader_epoch != expected:
            fault = f"leader epoch {header.leader_epoch} where the epoch checkpoint has {expected}"
        if fault:
            raise _Corrupt(f"segment {segment.base}: {fault}")
        time_size = self.reader.size(timeindex_path(self.directory, segment.base)) or 0
        if time_size == 0 or time_size % 12:
            fresh = Segment(self.directory, segment.base, segment.interval)
            segment.index, segment.times = fresh.index, fresh.times
        try:
            segment.resume(self.reader, next_base, size, self.compacted)
        except BadBatch as bad:
            raise _Corrupt(f"segment {segment.base}, byte {bad.position}: {bad.sentence}") from None
        if segment.size != size or segment.end != next_base:
            raise _Corrupt(f"segment {segment.base} ends at {segment.end}, the next one begins at {next_base}")
        self.end = next_base

    def _walk(self, segment: Segment, size: int, walk_from: int) -> bool:
        """Read the batches of a segment from `walk_from` on. Returns False if the segment ends with a torn tail."""
        crc_from = min(self.replayed, self.known)
        position, expected = 0, segment.base
        try:
            if walk_from > segment.base:
                position = segment.resume(self.reader, walk_from, size, self.compacted)
                expected = segment.end
                if expected != walk_from and not self.compacted:
                    raise BadBatch(position, expected, f"no batch begins at {walk_from}")
            else:
                segment.resume(self.reader, segment.base, size, self.compacted)
            self.end = expected
            for at, header in walk(
                self.reader, segment.path, position=position, expected=expected, stop=size,
                epoch=self.epochs.epoch_at(expected - 1), crc_from=crc_from, compacted=self.compacted,
            ):  # fmt: skip
                self._take(segment, at, header)
        except BadBatch as bad:
            if bad.offset < self.known:
                raise _Corrupt(f"segment {segment.base}, byte {bad.position}: {bad.sentence}") from None
            self.truncated += size - bad.position
            return False
        return True

    def _take(self, segment: Segment, position: int, header: BatchHeader) -> None:
        base, end, epoch = header.base_offset, header.next_offset, header.leader_epoch
        if self.clean and end > self.known:
            raise _NotClean
        if self.checkpointed and base < self.known and end > self.log_start:
            expected = self.epochs.epoch_at(max(base, self.log_start))
            if epoch != expected:
                raise _Corrupt(f"offset {base}: leader epoch {epoch}, the epoch checkpoint has {expected}")
        if header.producer_id >= 0 and base >= self.replayed:
            marker = read_marker(self.reader, segment.path, position, header)
            if marker is None:
                self.producers.apply(header)
            elif abort := self.producers.end(header, marker):
                self.aborts.add(abort)
        if epoch > self.epochs.latest:
            self.epochs.assign(epoch, self._began(base))
        segment.note(header)
        self.end = end

    def _began(self, offset: int) -> int:
        """Return the start offset of the epoch of a batch at `offset`. The first epoch begins at the log start, even if
        a gap follows.
        """
        return offset if self.epochs.entries else min(offset, self.log_start)

    # Files to delete

    def _drop(self, bases: list[int]) -> None:
        for base in bases:
            self.truncated += self.reader.size(self.paths[base]) or 0
            self._doom(base)

    def _doom(self, base: int) -> None:
        self.to_delete.append(self.paths[base])

    def _strays(self, names: Iterable[str], kept: set[int]) -> list[str]:
        """Return the paths of indexes without a segment, of unusable snapshots, and of files that a crash left during a
        replacement.
        """
        strays: list[str] = []
        for name in names:
            stem, dot, suffix = name.partition(".")
            if len(stem) != 20 or not stem.isdecimal() or dot + suffix not in _SUFFIXES or suffix == "log":
                continue
            offset = int(stem)
            if offset not in (self.usable if dot + suffix == SNAPSHOT_SUFFIX else kept):
                strays.append(f"{self.directory}/{name}")
        return strays
