"""Manages many deadlines with one timer.

A coordinator has a deadline for each member of each group, and every heartbeat moves one. Moving a deadline only
changes a dict. The heap is corrected later, when the old deadline comes up, so a heartbeat costs no heap operation.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from heapq import heappop, heappush
from typing import Generic, TypeVar

from ..kernel import Millis

K = TypeVar("K", bound=Hashable)


class Deadlines(Generic[K]):
    """At most one deadline per key. Keys with the same deadline are returned in the order in which they were set."""

    def __init__(self) -> None:
        self._deadlines: dict[K, Millis] = {}
        self._heap_deadlines: dict[K, Millis] = {}  # the deadline in the heap entry of a key that is valid
        self._heap: list[tuple[Millis, int, K]] = []
        self._sequence = 0

    def __len__(self) -> int:
        return len(self._deadlines)

    def keys(self) -> Iterable[K]:
        """Return all keys that have a deadline."""
        return self._deadlines.keys()

    def items(self) -> Iterable[tuple[K, Millis]]:
        """Return all keys with their deadlines."""
        return self._deadlines.items()

    def at(self, key: K) -> Millis | None:
        """Return the deadline of a key; None if it has none."""
        return self._deadlines.get(key)

    def set(self, key: K, at: Millis) -> None:
        """Set or move the deadline of a key."""
        self._deadlines[key] = at
        listed = self._heap_deadlines.get(key)
        if listed is None or at < listed:
            self._list(key, at)

    def set_all(self, at: Millis) -> None:
        """Move all deadlines to this time."""
        for key in list(self._deadlines):
            self.set(key, at)

    def postpone(self, until: Millis) -> None:
        """Move all earlier deadlines to this time."""
        for key in self.due(until):
            self.set(key, until)

    def drop(self, key: K) -> None:
        """Remove the deadline of a key."""
        self._deadlines.pop(key, None)
        self._heap_deadlines.pop(key, None)

    def next(self) -> Millis | None:
        """Return the earliest deadline; None if no key has one."""
        while self._heap:
            listed, _, key = self._heap[0]
            at = self._deadlines.get(key)
            if at is None or self._heap_deadlines.get(key) != listed:
                heappop(self._heap)
            elif at > listed:
                heappop(self._heap)
                self._list(key, at)
            else:
                return at
        return None

    def due(self, now: Millis) -> list[K]:
        """Remove and return the keys whose deadline has passed."""
        keys = []
        while (at := self.next()) is not None and at <= now:
            _, _, key = heappop(self._heap)
            self.drop(key)
            keys.append(key)
        return keys

    def _list(self, key: K, at: Millis) -> None:
        self._sequence += 1
        self._heap_deadlines[key] = at
        heappush(self._heap, (at, self._sequence, key))
