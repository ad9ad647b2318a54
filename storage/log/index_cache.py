"""Keeps the indexes of a few sealed segments of a log in memory."""

from __future__ import annotations

from collections.abc import Collection

from .cache_budget import CacheBudget
from .segment import Segment

LOADED_INDEXES = 8  # the number of sealed segments of one log whose indexes are in memory
ENTRY_BYTES = 20  # an entry of the offset index, and one of the time index


class IndexCache:
    """The sealed segments whose indexes were loaded for reads, the oldest first."""

    def __init__(self) -> None:
        self.budget = CacheBudget()  # the owner of several logs replaces it while the cache is empty
        self._segments: list[Segment] = []

    def add(self, segment: Segment) -> None:
        """Count a sealed segment whose indexes were just loaded. They stay until a cache changes again."""
        self._segments.append(segment)
        if len(self._segments) > LOADED_INDEXES:
            self._segments.pop(0).unload()
        self._report_size()

    def forget(self, segments: Collection[Segment]) -> None:
        """Leave these segments alone from now on: they were replaced, or one has become the active segment."""
        self._segments = [segment for segment in self._segments if segment not in segments]
        self._report_size()

    def clear(self) -> None:
        for segment in self._segments:
            segment.unload()
        self._segments = []
        self._report_size()

    def _report_size(self) -> None:
        size = ENTRY_BYTES * sum(len(segment.index or ()) for segment in self._segments)
        self.budget.resized(self, min(size, self.budget.max_bytes))  # so that it never empties itself
