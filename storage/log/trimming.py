"""Deletes the oldest part of a log: moves the log start offset, and deletes the segments before it.

The log start offset is in its own file (`log-start`). It is durable before the first old segment is deleted. Otherwise
a power failure could lose older segments and keep newer ones, and this would look like damage. Old segments are deleted
one by one. Each deletion waits until the deletion before it and the creation of the next segment are durable. So the
remaining segments are a chain without gaps, whatever a power failure loses. `delete_segments_before` only begins this
work, and `retire` continues it after every flush.

Retention by time and by size works as in Kafka. A segment is too old when its newest record is too old. The oldest
segments are deleted while the log without them still has the allowed size. A record without a timestamp, or with one in
the future, must not keep its segment forever. Such a record counts as written when retention first looked at it. This
time is only in memory, so it begins again after a restart.
"""

from __future__ import annotations

from math import inf

from ..disk.interface import Generation
from .leader_epochs import LeaderEpochCache
from .producer_snapshots import ProducerSnapshots
from .recovery import LOG_START, encode_start
from .segment import Segment
from .segment_chain import SegmentChain
from .segment_swap import SegmentSwapper


class Trimmer:
    """Deletes the oldest records of one log. Below a `recovery_point`, all of its records are really durable."""

    def __init__(
        self, chain: SegmentChain, snapshots: ProducerSnapshots, swapper: SegmentSwapper, *, clean: bool
    ) -> None:
        self._chain = chain
        self._snapshots = snapshots
        self._swapper = swapper
        self.retire_to = 0  # segments that end at or below this offset are to be deleted
        self._start_written = Generation(0)  # the generation in which `start` was written
        self._durable_start = chain.start if clean else 0
        self._retired = Generation(0)  # the generation of the last deletion of a segment

    @property
    def durable_start(self) -> int:
        """The log start offset that survives a power failure. Records below it cannot come back."""
        return min(self._durable_start, self._chain.start)

    def advance_start(self, offset: int) -> Generation:
        """Stop serving the records below `offset`. This is final when the returned generation is durable. May raise
        DiskFull.
        """
        chain = self._chain
        if offset <= chain.start:
            return self._start_written
        assert offset <= chain.end, f"the start {offset} would be beyond the end {chain.end}"
        self.write_start(offset)
        epochs = LeaderEpochCache(chain.epochs.entries)
        if epochs.truncate_from_start(offset):
            chain.write_epochs(epochs)
            chain.epochs = epochs
        chain.start = offset
        return self._start_written

    def date_segments(self, monotonic_ms: int) -> None:
        """Note this time in the segments that were written or recovered since the last call."""
        for segment in self._chain.segments:
            if segment.written_at is None:
                segment.written_at = monotonic_ms

    def expired_before(self, now_ms: int, retention_ms: int, retention_bytes: int, written_by: float = inf) -> int:
        """Return the offset up to which whole segments are too old, or exceed the size limit. -1 means no limit.

        A segment that was written after the monotonic time `written_by` is not too old, whatever its timestamps say.
        If even the active segment is too old, this is the log end: call `roll` before the deletion.
        """
        chain = self._chain
        offset, excess = chain.start, chain.size_bytes - retention_bytes if retention_bytes >= 0 else 0
        for segment in chain.segments:
            old = retention_ms >= 0 and segment.size > 0 and now_ms - segment.newest_ms(now_ms) > retention_ms
            old = old and (inf if segment.written_at is None else segment.written_at) <= written_by
            many = excess >= segment.size > 0 and segment is not chain.segments[-1]
            if not old and not many:
                break
            excess -= segment.size
            offset = segment.end
        return offset

    def delete_segments_before(self, offset: int, recovery_point: int) -> int:
        """Move the log start to the end of the last sealed segment at or below `offset`, and delete the segments before
        it. Returns the number of bytes that were freed at once.

        The caller must pass at most the high watermark as `offset`. Segments that cannot be deleted yet follow one by
        one in `retire`. May raise DiskFull, before anything has changed.
        """
        ends = [segment.end for segment in self._chain.segments[:-1] if segment.end <= min(offset, recovery_point)]
        if ends:
            for end in ends:
                self._snapshots.write_if_missing(end)
            self.advance_start(ends[-1])
            self.retire_to = max(self.retire_to, ends[-1])
        self.retire_to = max(self.retire_to, min(self._chain.start, offset))
        return self.retire(recovery_point)

    @property
    def _retiring(self) -> bool:
        """Whether the first segment is to be deleted."""
        chain = self._chain
        due = len(chain.segments) > 1 and chain.segments[0].end <= min(self.retire_to, chain.start)
        return due and self._swapper.may_delete(chain.segments[0])

    @property
    def settled(self) -> bool:
        """Whether the log start is durable, and no segment is to be deleted."""
        return not self._retiring and self._durable_start >= self._chain.start

    def resume(self) -> None:
        """Continue after a crash, which may have left the log start unflushed and old segments in place."""
        self.write_start(self._chain.start)
        self.retire_to = self._chain.start

    def reset(self) -> None:
        """Note that the log has lost all segments, and has a new start."""
        self._durable_start = min(self._durable_start, self._chain.start)
        self.retire_to = 0

    def synced(self, generation: Generation) -> bool:
        """Note that every write up to `generation` is durable. Returns whether `durable_start` has moved."""
        if self._durable_start >= self._chain.start or generation < self._start_written:
            return False
        self._durable_start = self._chain.start
        return True

    def retire(self, recovery_point: int) -> int:
        """Delete the old segments whose turn has come. Returns the number of bytes that were freed."""
        chain = self._chain
        freed = 0
        while self._retiring:
            survives = self._survives(chain.segments[1], recovery_point)
            if not survives or max(self._retired, self._start_written) > chain.disk.synced:
                break
            base = chain.bases[0]  # the snapshot of this segment stays, because a power failure may undo the deletion
            freed += chain.segments[0].size
            chain.delete(0)
            self._retired = chain.disk.written
            for taken in [taken for taken in self._snapshots.offsets if taken < base]:
                self._snapshots.drop(taken)
        return freed

    def _survives(self, segment: Segment, recovery_point: int) -> bool:
        """Whether the segment's file survives a power failure. For a lazy write, its generation alone does not prove
        that.
        """
        if segment.created is None or segment.created > self._chain.disk.synced:
            return False
        return not (self._chain.settings.durability == "os" and segment.size) or recovery_point > segment.base

    def write_start(self, offset: int) -> Generation:
        """Write the file with the log start offset."""
        self._start_written = self._chain.disk.replace(f"{self._chain.directory}/{LOG_START}", encode_start(offset))
        return self._start_written
