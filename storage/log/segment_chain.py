"""The segments of one log, in the order of their offsets, with their indexes and leader epochs.

It is the base class of `Log`, whose parts work on it. The chain knows none of them, and does not know what is durable.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence

from ..disk.interface import Disk, DiskFull, Generation
from .index_cache import IndexCache
from .leader_epochs import LeaderEpochCache
from .recovery import COMPACTION, EPOCH_CHECKPOINT, Recovered, encode_start
from .segment import Segment, index_path, timeindex_path
from .settings import LogSettings
from .tail_cache import TailCache


class SegmentChain:
    """The segments that hold the offsets from `start` to `end`, and what is cached of them."""

    def __init__(self, disk: Disk, directory: str, settings: LogSettings, recovered: Recovered) -> None:
        self.disk = disk
        self.directory = directory
        self.settings = settings
        self.start = recovered.start
        self.end = recovered.end
        self.purged = recovered.purged  # tombstones below this offset may have been removed; -1: the log has no gaps
        self.purges = 0  # how often tombstones or markers were removed since the log was opened
        self.epochs = LeaderEpochCache(recovered.epochs)
        # The checkpoint still names an epoch without records. It must go before records of an older epoch take its
        # offsets: they would look damaged at the next recovery.
        self.epochs_outdated = recovered.dropped_epoch
        self.aborts = recovered.aborts
        self.segments: list[Segment] = list(recovered.segments)
        self.bases = [segment.base for segment in self.segments]
        self.tail = TailCache(settings.tail_cache_bytes)
        # The positions where reads ended: offset -> (base offset of the segment, position).
        self.cursors: dict[int, tuple[int, int]] = {}
        self.indexes = IndexCache()

    @property
    def compacted(self) -> bool:
        """Whether offsets may be missing between batches."""
        return self.purged >= 0

    def compact(self, purged: int) -> None:
        """Allow gaps in the log from now on. Tombstones below `purged` may be missing."""
        if purged > self.purged:
            self.disk.replace(f"{self.directory}/{COMPACTION}", encode_start(purged))
            self.purged = purged

    def write_epochs(self, epochs: LeaderEpochCache) -> Generation:
        generation = self.disk.replace(f"{self.directory}/{EPOCH_CHECKPOINT}", epochs.encode())
        self.epochs_outdated = False
        return generation

    def save_aborts(self) -> None:
        """Write the index of aborts, as each new producer snapshot requires. May raise DiskFull."""
        if self.segments:
            self.aborts.trim(min(self.bases[0], self.start))
        self.aborts.save(self.disk, self.directory, self.end)

    # Segments

    @property
    def size_bytes(self) -> int:
        return sum(segment.size for segment in self.segments)

    def segment_with(self, offset: int) -> Segment:
        """Return the segment that contains an offset below the log end."""
        number = max(0, bisect_right(self.bases, offset) - 1)
        while self.segments[number].end <= offset or not self.segments[number].size:
            number += 1
        return self.segments[number]

    def has(self, segment: Segment) -> bool:
        """Whether this segment object is still part of the log."""
        place = bisect_left(self.bases, segment.base)
        return place < len(self.segments) and self.segments[place] is segment

    def has_sealed(self, group: Sequence[Segment]) -> bool:
        """Whether these are still neighbouring sealed segments of this log."""
        if not self.has(group[0]):
            return False
        place = bisect_left(self.bases, group[0].base)
        return self.segments[place : min(place + len(group), len(self.segments) - 1)] == list(group)

    def add(self, base: int) -> Segment:
        segment = Segment(self.directory, base, self.settings.index_interval)
        self.segments.append(segment)
        self.bases.append(base)
        return segment

    def delete(self, number: int) -> None:
        segment = self.segments.pop(number)
        del self.bases[number]
        for path in (
            segment.path,
            index_path(self.directory, segment.base),
            timeindex_path(self.directory, segment.base),
        ):
            self.disk.delete(path)
        self.cursors.clear()

    # Indexes

    def load_index(self, segment: Segment) -> None:
        """Load the indexes of a sealed segment. If too many are loaded, the oldest ones are dropped from memory."""
        if segment.index is None:
            segment.load(self.disk)
            if segment is not self.segments[-1]:
                self.indexes.add(segment)

    def save_index(self, segment: Segment, *, lazy: bool) -> bool:
        """Write the index entries that the files lack. Returns False if the disk has no space, which only makes later
        reads slower.
        """
        assert segment.index is not None
        assert segment.times is not None
        try:
            path = index_path(self.directory, segment.base)
            # Kafka's tools expect an index file, even an empty one.
            missing = not lazy and not segment.index_saved and self.disk.size(path) is None
            if len(segment.index) > segment.index_saved or missing:
                data = segment.index.encode(segment.index_saved)
                self.disk.append(path, data, lazy=lazy)
                segment.index_saved = len(segment.index)
            if len(segment.times) > segment.times_saved:
                data = segment.times.encode(segment.times_saved)
                self.disk.append(timeindex_path(self.directory, segment.base), data, lazy=lazy)
                segment.times_saved = len(segment.times)
        except DiskFull:
            return False
        return True

    def cut_index(self, segment: Segment) -> None:
        """Cut the index files to the entries that are known to be saved."""
        for path, size in (
            (index_path(self.directory, segment.base), 8 * segment.index_saved),
            (timeindex_path(self.directory, segment.base), 12 * segment.times_saved),
        ):
            if (self.disk.size(path) or 0) > size:
                self.disk.truncate(path, size)
