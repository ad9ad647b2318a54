"""Maps each key to the offset of its last record, within a memory budget. The log cleaner uses it.

A dictionary would be twice as fast but takes 172 bytes per key. The size of the map limits how many keys one cleaning
can handle, and each cleaning reads all older segments again. So memory decides how long the cleaning of many keys
takes. This map takes 26 bytes per key; Kafka's `SkimpyOffsetMap` takes 24. It spreads the keys over buckets. A bucket
is one bytearray with the names of its keys, which Python searches as fast as a text, and an array with their offsets.

When the map is full, the cleaner stops mapping and cleans with the keys that it has. The next cleaning handles the
others.
"""

from __future__ import annotations

from array import array
from collections.abc import Collection, Mapping

from ..records.keys import NAME_BYTES, names_of

KEY_BYTES = 26
"""Memory per key in bytes. A test measures it."""

PER_BUCKET = 96  # keys per bucket when the map is full


class OffsetMap:
    """The last offset of each key, for as many keys as fit into `max_bytes`.

    `most_keys` is an upper bound for the number of keys, so that a small log gets a small map.
    """

    def __init__(self, max_bytes: int, most_keys: int) -> None:
        self._max_keys = max(1, max_bytes // KEY_BYTES)
        self._used = 0
        count = min(self._max_keys, most_keys) // PER_BUCKET + 1
        self._names: list[bytearray | None] = [None] * count  # for each bucket, the names of its keys, end to end
        self._offsets: list[array[int] | None] = [None] * count

    def add(self, latest: Mapping[bytes, int]) -> bool:
        """Add the keys of the next batch. Returns False without a change if they may not fit. The first batch always
        fits.
        """
        if self._used and self._used + len(latest) > self._max_keys:
            return False
        buckets, rows, count = self._names, self._offsets, len(self._names)
        for name, offset in zip(names_of(latest), latest.values(), strict=True):
            number = hash(name) % count
            names, offsets = buckets[number], rows[number]
            if names is None or offsets is None:
                buckets[number], rows[number] = bytearray(name), array("q", (offset,))
                self._used += 1
                continue
            at = names.find(name)
            while at % NAME_BYTES and at > 0:  # a match across the end of one name and the beginning of the next
                at = names.find(name, at + 1)
            if at < 0:
                names += name
                offsets.append(offset)
                self._used += 1
            else:
                offsets[at // NAME_BYTES] = offset
        return True

    def latest(self, keys: Collection[bytes]) -> list[int]:
        """Return the last offset of each of these keys, or -1 for a key that is not in the map."""
        buckets, rows, count = self._names, self._offsets, len(self._names)
        found: list[int] = []
        for name in names_of(keys):
            number = hash(name) % count
            names, offsets = buckets[number], rows[number]
            if names is None or offsets is None:
                found.append(-1)
                continue
            at = names.find(name)
            while at % NAME_BYTES and at > 0:
                at = names.find(name, at + 1)
            found.append(-1 if at < 0 else offsets[at // NAME_BYTES])
        return found
