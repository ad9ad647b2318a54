"""The checkers' copy of a replica's log: one entry for each batch, with a hash of all batches so far (the chain).

The mirror is updated after each event, and only reads the batches that have changed. To find truncations, it reads the
last known batch again. If the log does not have this batch any more, the mirror searches for the newest batch that both
still have. This also works if the broker has already appended other records.

The chain of a batch depends on this batch and all earlier ones. So two logs are equal up to a batch exactly if their
chains are equal there, and comparing two logs takes one lookup. A log may begin at a later offset, because of
retention, or because a follower restarted at its leader's log start offset. Then its chain continues from the
`anchors`, which all mirrors of a partition share.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from typing import NamedTuple, Protocol

from ..storage.records.batch import BatchHeader

_MODULUS = (1 << 61) - 1
_FACTOR = 0x9E3779B97F4A7C15


class Line(NamedTuple):
    """A batch of the log."""

    base: int
    end: int  # offset after its last record
    epoch: int
    crc: int
    chain: int  # the hash of this batch and all batches before it
    producer: tuple[int, int] = (-1, -1)  # producer id and epoch
    sequence: int = -1


class LogView(Protocol):
    """The methods of `storage.log.Log` that a mirror needs."""

    @property
    def start(self) -> int: ...
    @property
    def end(self) -> int: ...

    def batches_from(self, offset: int) -> Iterator[BatchHeader]: ...


class MirrorChange(NamedTuple):
    """The result of an update. `cut` is the offset to which the log was truncated, or None. `removed` and `added` are
    the batches that changed.
    """

    cut: int | None
    removed: tuple[Line, ...]
    added: tuple[Line, ...]
    gone: tuple[Line, ...] = ()  # batches that were deleted at the beginning of the log


def link(chain: int, header: BatchHeader) -> int:
    """Return the chain after one more batch. It only uses integers, so it is equal in every process."""
    mixed = header.crc + (header.leader_epoch << 32) + header.base_offset * 1_000_003 + header.next_offset
    return (chain * _FACTOR + mixed) % _MODULUS


class LogMirror:
    """The checkers' copy of one replica's log. It remains when the replica's process dies."""

    def __init__(self, anchors: dict[int, int]) -> None:
        self.anchors = anchors  # offset -> the chain of all batches below it, for logs that begin there
        self.start = 0
        # the start of the first entry: the log start offset, or the end of the batch that contains this offset
        self.begin = 0
        self.end = 0
        self.lines: list[Line] = []
        self._bases: list[int] = []
        self._log: LogView | None = None  # the log at the last update; None: the next update must compare

    def update(self, log: LogView) -> MirrorChange:
        """Compare the mirror with the log, and update the mirror."""
        gone: tuple[Line, ...] = ()
        if log.start > self.start:
            gone = self._forget_below(log.start)
        elif log.start < self.start:
            # The old start was not flushed, or the follower adopted the earlier start of its leader.
            self.start = self.begin = self.end = log.start
            self.lines, self._bases, self._log = [], [], None
        if log is self._log and log.end == self.end:
            # no input truncates a log and then appends exactly up to the old end
            return MirrorChange(None, (), (), gone)
        self._log = log
        had, began = self.end, self.begin
        headers = self._continuing(log)
        removed: tuple[Line, ...] = ()
        if headers is None:
            kept = self._common(log)
            removed = tuple(self.lines[kept:])
            del self.lines[kept:], self._bases[kept:]
        at = self.lines[-1].end if self.lines else log.start
        if at == log.end:
            self.end = at
            return MirrorChange(at if removed or had > at else None, removed, (), gone)
        chain = self.lines[-1].chain if self.lines else self.anchors.get(at, 0)
        added: list[Line] = []
        if not self.lines:
            self.begin = at
        for header in log.batches_from(at) if headers is None else headers:
            if header.base_offset < at < header.next_offset and not self.lines and not added:
                chain, self.begin = link(chain, header), header.next_offset
                self.anchors.setdefault(self.begin, chain)
            if header.base_offset < at:
                continue
            chain = link(chain, header)
            added.append(
                Line(
                    header.base_offset,
                    header.next_offset,
                    header.leader_epoch,
                    header.crc,
                    chain,
                    (header.producer_id, header.producer_epoch),
                    header.base_sequence,
                )
            )
        self.lines += added
        self._bases += [line.base for line in added]
        self.end = added[-1].end if added else max(at, self.begin if not self.lines else at)
        cut = max(at, min(began, self.begin))  # the batch that contains the log start has no entry, and may remain
        return MirrorChange(cut if removed else None, removed, tuple(added), gone)

    def line_at(self, offset: int) -> Line | None:
        """Return the batch that contains an offset."""
        index = bisect_right(self._bases, offset) - 1
        if index < 0 or self.lines[index].end <= offset:
            return None
        return self.lines[index]

    def chain_below(self, offset: int) -> int | None:
        """Return the chain (the hash over all complete batches) below an offset, or None if the log does not contain
        this offset.
        """
        if offset > self.end or offset < self.start:
            return None
        index = bisect_right(self._bases, offset - 1) - 1
        if index >= 0 and self.lines[index].end > offset:
            index -= 1
        if index < 0:
            if offset == self.start:
                return self.anchors.get(offset, 0)
            return self.anchors.get(self.begin, 0) if offset >= self.begin else None
        return self.lines[index].chain

    def last_below(self, offset: int) -> Line | None:
        """Return the last batch that ends at or before an offset."""
        index = bisect_right(self._bases, offset - 1) - 1
        if index >= 0 and self.lines[index].end > offset:
            index -= 1
        return self.lines[index] if index >= 0 else None

    def _continuing(self, log: LogView) -> Iterator[BatchHeader] | None:
        """If the log still has the last known batch, return the new batches after it. Otherwise return None."""
        if not self.lines or log.end <= self.lines[-1].end or self.lines[-1].base < log.start:
            return None
        line = self.lines[-1]
        headers = log.batches_from(line.base)
        first = next(headers, None)
        if first is None or (first.base_offset, first.next_offset, first.leader_epoch, first.crc) != line[:4]:
            return None
        return headers

    def _common(self, log: LogView) -> int:
        """Return how many of the known batches the log still has."""
        lines = self.lines
        kept = len(lines)
        while kept and lines[kept - 1].end > log.end:
            kept -= 1
        if kept and self._has(log, lines[kept - 1]):
            return kept
        low, high = 0, max(0, kept - 1)  # the logs agree below `low`, and differ from `high` on
        while low < high:
            middle = (low + high + 1) // 2
            if self._has(log, lines[middle - 1]):
                low = middle
            else:
                high = middle - 1
        return low

    def _has(self, log: LogView, line: Line) -> bool:
        if line.base < log.start:
            return False
        for header in log.batches_from(line.base):
            return (header.base_offset, header.next_offset, header.leader_epoch, header.crc) == line[:4]
        return False

    def _forget_below(self, start: int) -> tuple[Line, ...]:
        """Remove the batches before the new start of the log, and return them. The chain continues from the last of
        them.
        """
        within = self.start < start < self.begin  # the start moves again inside the batch that has no entry
        chain = self.anchors.get(self.start) if within else self.chain_below(start)
        if chain is not None:
            self.anchors.setdefault(start, chain)
        index = bisect_right(self._bases, start - 1)
        self.begin = max(start, self.lines[index - 1].end if index else self.begin)
        if index and self.begin > start:
            self.anchors.setdefault(self.begin, self.lines[index - 1].chain)
        gone = tuple(self.lines[:index])
        del self.lines[:index], self._bases[:index]
        self.start = start
        if not self.lines:
            self.end = self.begin
        return gone
