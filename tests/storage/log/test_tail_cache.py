"""The budget of the caches counts the memory that they really need."""

import tracemalloc

import pytest

from barnabas.storage.log.cache_budget import CacheBudget
from barnabas.storage.log.tail_cache import KEPT_MS, TailCache


@pytest.mark.parametrize("batch", [bytes, bytearray, memoryview])
def test_small_batches_stay_within_the_budget(batch):
    budget, caches = CacheBudget(1 << 20), [TailCache(1 << 20) for _ in range(20)]
    tracemalloc.start()
    try:
        for cache in caches:
            cache.budget, fetched = budget, memoryview(bytes(70 * 500))
            for number in range(500):
                cache.add(1000 + number, 1000 + number, batch(fetched[70 * number : 70 * (number + 1)]))
        used, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert budget.max_bytes / 3 < used < budget.max_bytes * 1.05


def test_a_log_with_rare_batches_caches_only_those_of_the_last_two_periods():
    cache, step = TailCache(1 << 20), KEPT_MS // 10
    for offset in range(100):
        cache.add(offset, offset, b"batch")
        cache.expire(offset * step)
        assert cache.covers(max(0, offset - 9))
        assert not cache.covers(offset - 20)
    for now in (110 * step, 120 * step):
        cache.expire(now)
    assert cache.budget.bytes == 0
