"""The indexes of the sealed segments of many logs share one budget."""

from msgspec.structs import replace

from barnabas.storage.log.cache_budget import CacheBudget
from barnabas.storage.log.index_cache import ENTRY_BYTES
from support.compaction import SMALL, Keeper, records


def test_readers_of_many_old_segments_stay_within_the_budget_and_get_every_record():
    budget = CacheBudget(30 * ENTRY_BYTES)
    logs = []
    for seed in range(6):
        keeper = Keeper(seed, replace(SMALL, compacted=False, tail_cache_bytes=0))
        keeper.log.indexes.budget = budget
        for number in range(60):
            keeper.write((f"k{number}", "v"))
        logs.append(keeper.log)
    for log in logs:
        assert [record.offset for record in records(log)] == list(range(60))
    loaded = [segment.index for log in logs for segment in log.segments[:-1] if segment.index is not None]
    assert 0 < sum(map(len, loaded)) <= 30
