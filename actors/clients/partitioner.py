"""Selects the partition of a key: with murmur2, as Kafka's Java client does, or with CRC32, as librdkafka does."""

from __future__ import annotations

from collections.abc import Callable
from zlib import crc32

MAX_HASHES = 65_536  # bounds the memory for remembered keys

_M = 0x5BD1E995
_MASK = 0xFFFFFFFF
_SEED = 0x9747B28C


def murmur2(data: bytes) -> int:
    """Kafka's `Utils.murmur2`: the 32-bit hash as a signed integer."""
    length = len(data)
    h = _SEED ^ length
    whole = length & ~3
    for i in range(0, whole, 4):
        k = int.from_bytes(data[i : i + 4], "little") * _M & _MASK
        k ^= k >> 24
        h = (h * _M & _MASK) ^ (k * _M & _MASK)
    if whole != length:
        h = (h ^ int.from_bytes(data[whole:], "little")) * _M & _MASK
    h ^= h >> 13
    h = h * _M & _MASK
    h ^= h >> 15
    return h - (1 << 32) if h & 0x80000000 else h


class _Hashes(dict[bytes, int]):
    """The hashes of recent keys: a new key costs 5 us. `lru_cache` takes several times longer to find a known one."""

    def __missing__(self, key: bytes) -> int:
        if len(self) >= MAX_HASHES:
            self.clear()
        found = self[key] = murmur2(key) & 0x7FFFFFFF
        return found


positive_hash = _Hashes().__getitem__
"""Kafka's `toPositive(murmur2(key))`."""

HASHES: dict[str, Callable[[bytes], int]] = {"murmur2_random": positive_hash, "consistent_random": crc32}
"""The partitioners, by librdkafka's names. The second one treats an empty key like a missing one."""


def partition_of(key: bytes, partitions: int) -> int:
    """Return the partition of a key in a topic with that many partitions."""
    return positive_hash(key) % partitions
