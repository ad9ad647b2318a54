"""Keeps the last batches of a log in memory. Followers and up-to-date consumers read them from there."""

from __future__ import annotations

from bisect import bisect_left

from ..disk.interface import Buffer
from .cache_budget import CacheBudget

BATCH_OVERHEAD = 280
"""The memory that a cached batch needs beside its bytes: a view of them, two offsets, and places in three lists."""

KEPT_MS = 30_000
"""A batch stays at least this long, and at most twice as long. A log with rare, small batches would otherwise fill its
cache for hours with records that every reader has got long ago.
"""


class TailCache:
    """The last batches of a log, up to a number of bytes. When the cache is full, it drops the older half. It
    keeps the newest batch if that fits, because followers ask for it next.
    """

    def __init__(self, max_bytes: int) -> None:
        self.max_bytes = max_bytes
        self.budget = CacheBudget()  # the owner of several logs replaces it while the cache is empty
        self._expires_at = 0  # when the batches below `_old_end` are dropped
        self._old_end = 0
        self.clear()

    def clear(self) -> None:
        self._bases: list[int] = []
        self._lasts: list[int] = []
        self._batches: list[Buffer] = []
        self._bytes = 0
        self.budget.resized(self, 0)

    def add(self, base: int, last: int, batch: Buffer) -> None:
        """Add the next batch. The caller must not change it afterwards."""
        self._bases.append(base)
        self._lasts.append(last)
        self._batches.append(batch)
        self._bytes += len(batch)
        if self._bytes > self.max_bytes:
            self._shrink(max(self.max_bytes // 2, len(batch) if len(batch) <= self.max_bytes else 0))
        self._report()

    def _report(self) -> None:
        self.budget.resized(self, self._bytes + BATCH_OVERHEAD * len(self._batches))

    def _shrink(self, keep: int) -> None:
        gone = 0
        while self._bytes > keep:
            self._bytes -= len(self._batches[gone])
            gone += 1
        del self._bases[:gone], self._lasts[:gone], self._batches[:gone]

    def covers(self, offset: int) -> bool:
        """Whether the cache has the batch with this offset, if the log has one."""
        return bool(self._bases) and self._bases[0] <= offset <= self._lasts[-1]

    def read(self, offset: int, max_bytes: int, limit: int, min_one: bool) -> tuple[Buffer, int]:
        """Return the same bytes as `Log.read`, and the offset after them."""
        first = number = bisect_left(self._lasts, offset)
        room = max_bytes
        while number < len(self._lasts) and self._lasts[number] < limit:
            size = len(self._batches[number])
            if size > room and not (min_one and number == first):
                break
            room -= size
            number += 1
        if number == first + 1:
            return self._batches[first], self._lasts[first] + 1
        return b"".join(self._batches[first:number]), self._lasts[number - 1] + 1 if number > first else offset

    def expire(self, now_ms: int) -> None:
        """Drop the batches that have been here for `KEPT_MS`. The owner of the log calls this regularly."""
        if self._bases and now_ms >= self._expires_at:
            old_end, self._old_end, self._expires_at = self._old_end, self._lasts[-1] + 1, now_ms + KEPT_MS
            if self._bases[0] < old_end:
                self.forget_below(old_end)

    def forget_below(self, offset: int) -> None:
        """Drop the batches that begin below `offset`: they are old, or a cleaned segment has replaced them on disk."""
        gone = bisect_left(self._bases, offset)
        self._bytes -= sum(map(len, self._batches[:gone]))
        del self._bases[:gone], self._lasts[:gone], self._batches[:gone]
        self._report()

    def truncate(self, end: int) -> None:
        """Drop the batches that reach `end` or beyond."""
        keep = bisect_left(self._lasts, end)
        self._bytes -= sum(map(len, self._batches[keep:]))
        del self._bases[keep:], self._lasts[keep:], self._batches[keep:]
        self._report()
