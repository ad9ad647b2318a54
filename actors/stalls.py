"""Remembers how long a node has waited for its disk, and how long its loop stood still.

A flush runs beside the loop, so a node with a hung disk still sends heartbeats. A write or a read blocks the loop
itself, which shows as late timers. The node only measures and reports this. Whether the times are bad depends on those
of the other nodes, so the active controller decides (`controller.troubles`).

One wait that is over says little: the process may have been paused. So a node is *stalled* only during a slow flush, or
while slow waits follow each other.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

NOTED_MS = 250  # shorter waits count as none
SLOW_MS = 1_000
GAP_MS = 3_000  # after so long without a slow wait, a stall is over
MEMORY_MS = 30_000  # how long a wait is remembered
HANGS_MS = 3_000  # a flush that has lasted so long hangs, and no probe waits behind it
FRESH_MS = 1_500  # how long a flush proves that the disk works


class Stall(NamedTuple):
    """Slow waits that have followed each other until now."""

    since: int
    lost_ms: int  # their sum
    in_flush: bool  # False: the loop stood still


class _Waits:
    """The waits of one kind."""

    def __init__(self) -> None:
        self.slow_until = -GAP_MS  # the end of the last slow wait
        self._recent: deque[tuple[int, int]] = deque()  # end and length, oldest first
        self._since = self._lost_ms = self._count = 0  # of the slow waits that have followed each other

    def add(self, began: int, now: int) -> None:
        if self._recent and began < self._recent[-1][0]:
            return  # another timer that the same wait has delayed
        self._recent.append((now, now - began))
        while now - self._recent[0][0] > MEMORY_MS:
            self._recent.popleft()
        if now - began >= SLOW_MS:
            self._since, self._lost_ms, self._count = self._with(began, now)
            self.slow_until = now

    def _with(self, began: int, now: int) -> tuple[int, int, int]:
        if began - self.slow_until >= GAP_MS or not self._count:
            return began, now - began, 1
        return self._since, self._lost_ms + now - began, self._count + 1

    def longest_ms(self, now: int) -> int:
        return max((length for end, length in self._recent if now - end <= MEMORY_MS), default=0)

    def stall(self, now: int, waiting_since: int | None, *, in_flush: bool) -> Stall | None:
        if waiting_since is not None and now - waiting_since >= SLOW_MS:
            return Stall(*self._with(waiting_since, now)[:2], in_flush)
        repeated = self._count > 1 and now - self.slow_until < GAP_MS
        return Stall(self._since, self._lost_ms, in_flush) if repeated else None


class Stalls:
    """The waits of one node. The code around the node reports when a flush begins."""

    def __init__(self) -> None:
        self.flushing_since: int | None = None  # None: no flush runs
        self._flushed_at = -MEMORY_MS
        self._flushes = _Waits()
        self._timers = _Waits()

    def flush_ended(self, now: int) -> None:
        began, self.flushing_since, self._flushed_at = self.flushing_since, None, now
        if began is not None and now - began >= NOTED_MS:
            self._flushes.add(began, now)

    def timer_was_late(self, due: int, now: int) -> None:
        """Record a timer that is at least `NOTED_MS` late."""
        self._timers.add(due, now)

    def flush_hangs(self, now: int) -> bool:
        return self.flushing_since is not None and now - self.flushing_since >= HANGS_MS

    def flushed_within(self, limit_ms: int, now: int) -> bool:
        return now - self._flushed_at <= limit_ms

    def longest_ms(self, now: int) -> int:
        """Return the longest wait that is remembered or still lasts."""
        running = 0 if self.flushing_since is None else now - self.flushing_since
        return max(running * (running >= NOTED_MS), self._flushes.longest_ms(now), self._timers.longest_ms(now))

    def stall(self, now: int) -> Stall | None:
        """Return the present stall, or None. A loop that stands still delays the end of flushes too, so it comes
        first.
        """
        since = None if self.flushing_since is None else max(self.flushing_since, self._timers.slow_until)
        return self._timers.stall(now, None, in_flush=False) or self._flushes.stall(now, since, in_flush=True)
