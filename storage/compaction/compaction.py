"""Compacts one log: keeps the last record of each key.

The caller drives a cleaning. It asks for the next `job`, runs it in any thread at any time, and returns the result with
`on_result`. Meanwhile appends, reads and retention continue. The caller decides how fast the cleaning proceeds, one
slice of a segment at a time. The cleaning needs memory for one slice and for a map of keys with a fixed budget. It has
these stages:

    replaying  compute the producer states at the offset where the cleaning ends
    mapping    map the keys of the dirty segments, from the end of the last cleaning, until all are mapped or the map
               is full
    cleaning   copy the records to keep into new segments, from the first segment on. Small neighbouring segments form
               a group and become one. A single segment is only written again if something in it changes
    swapping   replace the group by the new segment (`segment_swap`), then clean the next group

The cleaner only touches sealed segments below `limit`. Their records are committed on all replicas and durable on this
one, so a truncation never reaches them (KAFKA-13194, invariant P25 of the simulator). The markers of their
transactions are committed too. Groups are replaced in order, so a tombstone gets its delete horizon only after the
removal of all older values is durable. If the log loses one of the segments during a cleaning, the cleaning fails. Only
its work is lost.
"""

from __future__ import annotations

from collections import deque
from enum import Enum

import msgspec
from msgspec.structs import replace

from ..disk.interface import DiskFull
from ..limits import DEFAULT_MAP_BYTES
from ..log.log import Log
from ..log.segment import MAX_RELATIVE, Segment, cleaned_path
from .jobs import AbortedBatches, Cleaned, CleanSegment, MapKeys, Mapped, Replayed, ReplayProducers, Rules, Slice
from .offset_map import OffsetMap

CleaningJob = ReplayProducers | MapKeys | CleanSegment
Found = Replayed | Mapped | Cleaned

OVERTAKEN = "the log has lost some of what was being cleaned"
"""The failure of a cleaning after retention or a truncation. Nothing is wrong then."""


class CompactionPlan(msgspec.Struct, frozen=True):
    """The range and the rules of a cleaning."""

    dirty: int  # all records below this offset were cleaned earlier
    limit: int  # segments that end above this offset are not cleaned
    now_ms: int
    delete_retention_ms: int
    purge_below: int  # tombstones at this offset and above are kept, at any age
    slice_bytes: int = 256 << 10
    map_bytes: int = DEFAULT_MAP_BYTES
    leading: bool = False  # a leader removes transaction markers only if it can raise `purged` (`broker/tombstones`)


class CompactionStage(Enum):
    REPLAYING = "replaying"
    MAPPING = "mapping"
    CLEANING = "cleaning"
    SWAPPING = "swapping"
    DONE = "done"
    FAILED = "failed"


class LogCompaction:
    """One cleaning of one log. Call `job()` for the next job. None means that the cleaning waits for a flush (`synced`)
    or has ended (`stage`).
    """

    def __init__(self, log: Log, plan: CompactionPlan) -> None:
        self.log = log
        self.plan = plan
        self.stage = CompactionStage.REPLAYING
        self.failure = ""  # why the cleaning failed
        self.corruption = ""  # why the log is corrupt and must not be used any more
        self.records_before = self.records_after = self.bytes_before = self.bytes_after = 0
        self._segments = [segment for segment in log.segments[:-1] if segment.end <= plan.limit]
        # A truncation that changes one of these segments, or lets the last one grow again, deletes the one after them.
        self._following = log.segments[len(self._segments) : len(self._segments) + 1]
        self._producers = Replayed()  # at the end of the segments to clean
        self._aborted = AbortedBatches(log.aborts.overlapping(0, plan.limit))
        self._markers_below = 0 if plan.leading and plan.purge_below <= log.purged else plan.purge_below
        self._raised_purged = min(log.purged + 1, plan.purge_below)  # the least `purged` after the removal of a marker
        self._open: frozenset[int] = frozenset()  # see `CleanSegment`
        self._markers: set[int] = set()  # the offsets of the markers that were removed from the current group
        self._mapped_to = plan.dirty
        self._to_map = deque(segment for segment in self._segments if segment.end > plan.dirty)
        dirty = self._to_map[-1].end - max(plan.dirty, self._to_map[0].base) if self._to_map else 0
        self._map = OffsetMap(plan.map_bytes, dirty)
        self._position = self._offset = 0  # in the current segment
        self._rules: Rules | None = None  # None until all keys are mapped
        self._groups: deque[list[Segment]] = deque()
        self._to_clean: deque[Segment] = deque()  # the remaining segments of the current group
        self._new: Segment | None = None
        # Whether a record of the group was removed or changed; only then a new segment is written.
        self._changed = False
        self._unchanged_to = 0  # the position in the group's first segment up to which nothing changes
        self._epoch = -1
        self._purged = 0  # the offset after the last removed tombstone or marker, or 0
        self._before_group = (self._epoch, self._open, 0, 0)  # at the start of the group; the numbers count records
        self._running_job: CleaningJob | None = None
        if not self._to_map:
            self._fail("there is nothing to clean")

    @property
    def over(self) -> bool:
        return self.stage in (CompactionStage.DONE, CompactionStage.FAILED)

    @property
    def cleaned_to(self) -> int:
        """The offset at which the next cleaning begins. Valid when this one is done."""
        return self._mapped_to

    def job(self) -> CleaningJob | None:
        """Return the next job, or None while a job runs or the cleaning waits for a flush."""
        if self._running_job is None and self.stage is CompactionStage.REPLAYING:
            segments = tuple((one.path, one.base, one.end, one.size) for one in self._segments)
            limit, snapshots = self._segments[-1].end, tuple(self.log.snapshots)
            known, transactional = frozenset(self.log.producers.states), self.log.producers.transactional
            self._running_job = ReplayProducers(self.log.directory, limit, snapshots, segments, known, transactional)
        elif self._running_job is None and self.stage is CompactionStage.MAPPING:
            self._running_job = MapKeys(self._slice(self._to_map[0]), self.plan.dirty, self._map, self._aborted)
        elif self._running_job is None and self.stage is CompactionStage.CLEANING:
            assert self._rules is not None, "the rules are set when the offset map is complete"
            part, unchanged = self._slice(self._to_clean[0]), self._position < self._unchanged_to
            if unchanged:
                part = replace(part, most_bytes=min(part.most_bytes, self._unchanged_to - self._position))
            self._running_job = CleanSegment(
                part, self._groups[0][-1].end, self._epoch, self._rules, unchanged, self._open
            )
        else:
            return None
        return self._running_job

    def on_result(self, job: CleaningJob, result: Found | None, error: str | None = None) -> None:
        """Take the result of a job. If the log has lost one of the segments meanwhile, the cleaning fails."""
        if job is not self._running_job:
            return
        self._running_job = None
        if not self._intact():
            self._fail(OVERTAKEN)
        elif result is None and isinstance(job, ReplayProducers) and not {*job.snapshots} <= {*self.log.snapshots}:
            self._fail(OVERTAKEN)  # the log drops old snapshots when it writes a new one
        elif result is None:
            self._fail(error or "a segment could not be read")
        elif result.damage is not None:
            self.corruption = result.damage
            self._fail(result.damage)
        elif isinstance(result, Replayed):
            self._producers = result
            self.stage = CompactionStage.MAPPING
        elif isinstance(result, Mapped):
            self._mapped(result)
        else:
            try:
                self._cleaned(result)
            except DiskFull as full:
                self._fail(str(full))

    def synced(self) -> bool:
        """Continue after a flush. Returns True if the replacement of a group has ended, with or without success."""
        if self.stage is not CompactionStage.SWAPPING or self.log.swapping:
            return False
        if self._new in self.log.segments:
            self._next_group()
        else:
            self._fail(OVERTAKEN)
        return True

    def abandon(self, why: str) -> None:
        """Stop the cleaning. If a replacement of segments has begun, the log completes it."""
        self._fail(why)

    def _slice(self, segment: Segment) -> Slice:
        offset = segment.base if self._position == 0 else self._offset
        epochs, most = tuple(self.log.epochs.entries), self.plan.slice_bytes
        return Slice(segment.path, self._position, segment.size, offset, segment.end, epochs, most)

    # --- Mapping ---

    def _mapped(self, found: Mapped) -> None:
        self._position, self._offset = found.position, found.offset
        self._mapped_to = max(self._mapped_to, found.offset)
        if self._position >= self._to_map[0].size:
            self._mapped_to = max(self._mapped_to, self._to_map.popleft().end)
            self._position = 0
        if self._to_map and not found.full:
            return
        self._rules = Rules(
            map=self._map,
            mapped_to=self._mapped_to,
            repeatable=self._producers.repeatable,
            last_sequences=self._producers.last_sequences,
            now_ms=self.plan.now_ms,
            delete_retention_ms=self.plan.delete_retention_ms,
            purge_below=self.plan.purge_below,
            markers_below=self._markers_below,
            aborted=self._aborted,
            last_markers=self._producers.last_markers,
            open_at=self._producers.open_at,
        )
        self._groups = deque(self._grouped([one for one in self._segments if one.base < self._mapped_to]))
        self.bytes_before = sum(segment.size for group in self._groups for segment in group)
        self._begin_group()

    def _grouped(self, segments: list[Segment]) -> list[list[Segment]]:
        """Group neighbouring segments that fit into one segment."""
        groups: list[list[Segment]] = []
        size = 0
        for segment in segments:
            fits = (
                groups
                and size + segment.size <= self.log.settings.segment_bytes
                and segment.end - groups[-1][0].base <= MAX_RELATIVE
            )
            if fits:
                groups[-1].append(segment)
                size += segment.size
            else:
                groups.append([segment])
                size = segment.size
        return groups

    # --- Cleaning ---

    def _begin_group(self) -> None:
        group = self._groups[0]
        self.stage, self._position, self._to_clean = CompactionStage.CLEANING, 0, deque(group)
        self._changed, self._unchanged_to = len(group) > 1, 0
        self._markers = set()
        self._before_group = self._epoch, self._open, self.records_before, self.records_after
        self._new = Segment(self.log.directory, group[0].base, self.log.settings.index_interval)
        self._new.path = cleaned_path(self.log.directory, group[0].base)

    def _cleaned(self, found: Cleaned) -> None:
        new = self._new
        assert new is not None, "a group of segments is being cleaned"
        if found.changed and not self._changed:
            self._changed, self._unchanged_to, self._position = True, self._position, 0
            self._epoch, self._open, self.records_before, self.records_after = self._before_group
            return
        if found.data and self._changed:
            generation = self.log.disk.append(new.path, found.data)
            new.created = new.created or generation
            for header in found.headers:
                new.note(header)
        self._position, self._offset, self._epoch = found.position, found.offset, found.epoch
        self._purged = max(self._purged, found.purged, self._raised_purged if found.markers else 0)
        self._open = found.open
        self._markers.update(found.markers)
        self.records_before += found.records_before
        self.records_after += found.records_after
        if self._position >= self._to_clean[0].size:
            self._to_clean.popleft()
            self._position = 0
        if self._to_clean:
            return
        group = self._groups[0]
        if not self._changed:
            self.bytes_after += group[0].size
            self._next_group()
            return
        self.bytes_after += new.size
        # Compaction is no write: otherwise a segment that is compacted often would never expire.
        new.written_at = group[-1].written_at
        new.seal()
        self.log.replace_group(group, new, self._purged, self._markers)
        self.stage = CompactionStage.SWAPPING

    def _next_group(self) -> None:
        self._new = None
        self._groups.popleft()
        if self._groups:
            self._begin_group()
        else:
            self.stage = CompactionStage.DONE

    # --- The end ---

    def _intact(self) -> bool:
        """Whether the log still has every segment that remains to be cleaned, as it was at the start."""
        first = self._groups[0][0] if self._groups else self._segments[0]
        return all(map(self.log.has, (first, *self._following)))  # a log loses segments only at its two ends

    def _fail(self, why: str) -> None:
        if self.over:
            return
        if self._new is not None and self._new.size and self.stage is CompactionStage.CLEANING:
            self.log.disk.delete(self._new.path)
        self.stage, self.failure, self._running_job = CompactionStage.FAILED, why, None
