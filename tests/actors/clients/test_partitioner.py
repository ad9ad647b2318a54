"""Keys go to the same partitions as with Kafka's Java client."""

from __future__ import annotations

import pytest

from barnabas.actors.clients import partitioner
from barnabas.actors.clients.partitioner import murmur2, partition_of


@pytest.mark.parametrize(
    ("key", "expected"),
    [  # from Kafka's UtilsTest
        (b"21", -973932308),
        (b"foobar", -790332482),
        (b"a-little-bit-long-string", -985981536),
        (b"a-little-bit-longer-string", -1486304829),
        (b"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58897971),
        (b"abc", 479470107),
    ],
)
def test_murmur2_is_kafkas(key: bytes, expected: int) -> None:
    assert murmur2(key) == expected


def test_a_partition_is_the_positive_hash_modulo_the_partitions() -> None:
    assert partition_of(b"abc", 7) == 479470107 % 7
    assert partition_of(b"21", 7) == (-973932308 & 0x7FFFFFFF) % 7


def test_the_cache_of_hashes_is_bounded_and_changes_no_result(monkeypatch) -> None:
    monkeypatch.setattr(partitioner, "MAX_HASHES", 4)
    hashes = partitioner._Hashes()
    for key in [b"%d" % (number // 2) for number in range(30)]:
        assert hashes[key] == murmur2(key) & 0x7FFFFFFF
        assert len(hashes) <= 4
