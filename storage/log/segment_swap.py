"""Replaces old segments by a cleaned one, so that the log is complete after a crash at any step.

A cleaned segment replaces a *group* of neighbouring sealed segments. It covers their offsets from the base of the first
to the end of the last. Each step begins when the step before is durable. The names of the files alone show how far a
replacement came:

    written   `<base>.cleaned` has all records that remain of the group. The next start deletes this file.
    decided   The file has the name `<base>-<end>.swap`. From here on the replacement is certain. After a crash the next
              start finds this name, and takes every segment that begins within its range for an old one.
    emptied   The old segments are deleted. The log reads the swap file.
    named     The swap file gets the normal name of a segment. The deletion of the old file with this name is already
              durable, so that file cannot come back.

The file `compaction` says that the log may have gaps, and below which offset tombstones may have been removed. It is
durable before the first gap, so a gap in a log without this file is damage. Its offset is durable before the first of
these tombstones is removed, and never decreases. Followers that copy from this log must know it (`purged`, see
`actors/broker/tombstones`).

Only one replacement runs at a time. Between "decided" and "emptied" the log deletes no segments at its start. It
deletes the new segment only after "named".
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence, Set

import msgspec

from ..disk.interface import Generation
from .segment import Segment, index_path, log_path, swap_path, timeindex_path
from .segment_chain import SegmentChain


class _Swap(msgspec.Struct):
    """A replacement that is in the step "written" or "decided"."""

    group: list[Segment]  # empty after a start: the log then has the new segment already
    old_paths: list[str]
    segment: Segment
    generation: Generation  # this step is durable when this generation is flushed
    decided: bool = False
    purges: bool = False  # the new segment may lack tombstones or markers


class SegmentSwapper:
    """Replaces the segments of one log."""

    def __init__(self, chain: SegmentChain) -> None:
        self._chain = chain
        self._swap: _Swap | None = None
        # Segments that a crash would leave as swap files. Each waits for the old segments' deletion, then its rename.
        self._unnamed: list[tuple[Segment, Generation]] = []

    @property
    def swapping(self) -> bool:
        """Whether a replacement is in progress. `synced` continues it."""
        return self._swap is not None or bool(self._unnamed)

    def may_seal(self, active: Segment) -> bool:
        """False for a swap file that a truncation has made active: a start would delete a new segment in its range."""
        return not self._is_swap_file(active)

    def may_delete(self, first: Segment) -> bool:
        """False while a crash could bring back some of the old segments: without the swap file, they have gaps."""
        return not self.decided and not self._is_swap_file(first)

    def _is_swap_file(self, segment: Segment) -> bool:
        resumed = self._swap is not None and self._swap.segment is segment
        return resumed or any(segment is unnamed for unnamed, _ in self._unnamed)

    def replace_group(
        self, group: Sequence[Segment], cleaned: Segment, purged: int, markers: Set[int] = frozenset()
    ) -> None:
        """Begin to replace a group by a completely written segment, whose path ends with `.cleaned`.

        If the log loses a segment of the group before the step "decided", the replacement is cancelled.
        `markers` has the offsets of the transaction markers that the new segment lacks.
        """
        chain = self._chain
        assert not self.swapping, "one replacement at a time"
        assert (cleaned.base, cleaned.end) == (group[0].base, group[-1].end), (
            "the cleaned segment covers the offsets of the segments that it replaces"
        )
        if markers:  # an abort without its marker would hide the later records of its producer
            chain.aborts.remove(markers)
            chain.save_aborts()
        chain.compact(max(purged, chain.purged, 0))
        self._swap = _Swap(list(group), [old.path for old in group], cleaned, chain.disk.written, purges=purged > 0)

    def resume(self, segment: Segment, old_paths: list[str]) -> None:
        """Continue with a swap file that the start has found. A killed process may have left its name unflushed."""
        named = self._chain.disk.truncate(segment.path, segment.size)  # cuts nothing, but flushes the directory too
        self._swap = _Swap([], old_paths, segment, named, decided=True)

    @property
    def decided(self) -> bool:
        """Whether a replacement is certain, but not installed yet. No segment at the log start may be deleted then."""
        return self._swap is not None and self._swap.decided

    def synced(self, generation: Generation) -> None:
        """Continue with the next step after every write up to `generation` is durable."""
        chain = self._chain
        swap = self._swap
        if swap is not None and swap.generation <= generation:
            if not swap.decided:
                self._decide(swap)
            else:
                self._install(swap)
        waiting = self._unnamed
        self._unnamed = [(segment, due) for segment, due in waiting if due > generation]
        for segment, due in waiting:
            name = log_path(chain.directory, segment.base)
            if due <= generation and segment.path != name and segment in chain.segments:
                self._unnamed.append((segment, chain.disk.rename(segment.path, name)))
                segment.path = name

    def _decide(self, swap: _Swap) -> None:
        chain = self._chain
        if not chain.has_sealed(swap.group):
            self.abandon()
            return
        segment = swap.segment
        path = swap_path(chain.directory, segment.base, segment.end)
        chain.disk.rename(segment.path, path)
        segment.path, swap.decided = path, True
        for old in swap.group:  # the new segment must not use the indexes of the old ones
            for index in (index_path(chain.directory, old.base), timeindex_path(chain.directory, old.base)):
                chain.disk.delete(index)
            old.unload()
            old.index_saved = old.times_saved = 0
        chain.indexes.forget(swap.group)
        chain.cursors.clear()
        swap.generation = chain.disk.written

    def _install(self, swap: _Swap) -> None:
        """Read the new segment from now on. The producer snapshots of the old segments stay, because they are still
        correct.
        """
        chain = self._chain
        self._swap = None
        if swap.group:
            assert chain.has_sealed(swap.group), "nothing is taken from a group that is being replaced"
            place, count = bisect_left(chain.bases, swap.group[0].base), len(swap.group)
            chain.segments[place : place + count] = [swap.segment]
            chain.bases[place : place + count] = [swap.segment.base]
            chain.cursors.clear()
            chain.tail.forget_below(swap.segment.end)
            chain.purges += swap.purges
        if swap.segment is not chain.segments[-1]:  # a truncation may have made a resumed one active
            chain.save_index(swap.segment, lazy=False)
            swap.segment.unload()
        for path in swap.old_paths:
            chain.disk.delete(path)
        self.rename_later(swap.segment)

    def rename_later(self, segment: Segment) -> None:
        """Give a swap file the normal name of a segment when everything that was written so far is durable."""
        self._unnamed.append((segment, self._chain.disk.written))

    def abandon_beyond(self, offset: int) -> None:
        """Cancel a replacement if a truncation to `offset` cuts its group, or makes its last segment the active one.

        A resumed one goes on if some of its records stay: until its name is durable, only the old segments are.
        """
        swap = self._swap
        if swap is not None and offset <= (swap.segment.end if swap.group else swap.segment.base):
            self.abandon()

    def abandon(self) -> None:
        """Cancel a replacement that is not installed yet, because the log changes. A resumed one is installed."""
        if self._swap is not None and self._swap.group:
            self._chain.disk.delete(self._swap.segment.path)
            self._swap = None
        elif self._swap is not None:
            self._install(self._swap)
