"""A view of a compacted log that shows the batches as they were before compaction. With this view, log mirrors need no
code for compaction.

Each replica compacts its own log, and a follower may copy batches that its leader has already compacted. So the logs of
two replicas differ in their bytes, although both are correct: some batches have fewer records, and some are missing.
For each compacted batch, this view returns the originally committed batch with the same offsets and leader epoch. It
also fills gaps with the committed batches that were there. A batch that was never committed is returned unchanged, and
a gap without a committed batch remains, so the checkers find such errors. `invariants/log_contents` checks whether
compaction has removed the right records.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator

from ..storage.records.batch import BatchHeader
from .log_mirror import Line, LogView


class UncompactedLog:
    """A `LogView` of a compacted log. `committed` has the committed batches of the partition, in the order of their
    offsets.
    """

    def __init__(self, log: LogView, committed: list[Line]) -> None:
        self._log = log
        self._committed = committed

    @property
    def start(self) -> int:
        return self._log.start

    @property
    def end(self) -> int:
        return self._log.end

    def batches_from(self, offset: int) -> Iterator[BatchHeader]:
        """Like `Log.batches_from`, but with filled gaps."""
        committed = self._committed
        place = max(0, bisect_right(committed, offset, key=_base) - 1)
        if place < len(committed) and committed[place].end <= offset:
            place += 1
        at = -1
        for header in self._log.batches_from(offset):
            while place < len(committed) and committed[place].end <= header.base_offset:
                if committed[place].base >= at:  # otherwise there is no gap, but a batch that was never committed
                    yield _header(committed[place])
                place += 1
            at = header.next_offset
            line = committed[place] if place < len(committed) else None
            if line is not None and line[:3] == (header.base_offset, header.next_offset, header.leader_epoch):
                yield _header(line)
                place += 1
            else:
                yield header


def _header(line: Line) -> BatchHeader:
    """Create a header with the fields that a mirror reads."""
    last, (producer, epoch) = line.end - line.base - 1, line.producer
    return BatchHeader(line.base, 0, line.epoch, 2, line.crc, 0, last, -1, -1, producer, epoch, line.sequence, last + 1)


def _base(line: Line) -> int:
    return line.base
