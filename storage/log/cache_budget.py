"""One limit for the memory of the caches of all logs of a broker."""

from __future__ import annotations

from collections import OrderedDict
from typing import Protocol

MAX_CACHED_BYTES = 64 << 20
"""The bytes of the newest records and of the indexes of sealed segments. The rest is read from the files."""


class Cache(Protocol):
    def clear(self) -> None:
        """Drop everything, and report the size 0 to the budget."""


class CacheBudget:
    """The memory that several caches share. When it is used up, the cache with the oldest last change is emptied."""

    def __init__(self, max_bytes: int = MAX_CACHED_BYTES) -> None:
        self.bytes = 0
        self.max_bytes = max_bytes
        self._sizes: OrderedDict[Cache, int] = OrderedDict()  # of caches that are not empty; the last changed is last

    def resized(self, cache: Cache, size: int) -> None:
        """Note the new size of a cache, and empty caches until all fit."""
        self.bytes += size - self._sizes.pop(cache, 0)
        if size:
            self._sizes[cache] = size
            while self.bytes > self.max_bytes:
                next(iter(self._sizes)).clear()
