"""Batches at and beyond the limits of their size and of their count."""

from __future__ import annotations

import tracemalloc

import pytest

from barnabas.storage.compaction import jobs as compaction_jobs
from barnabas.storage.compaction.compaction import CompactionStage
from barnabas.storage.limits import MAX_BATCH, MAX_BATCH_RECORDS
from barnabas.storage.records import compression as codecs
from barnabas.storage.records.batch import HEADER_SIZE, InvalidBatch, check_incoming, encode_plain_batch
from barnabas.storage.records.compression import GZIP, LZ4, SNAPPY, ZSTD, compress, decompress
from support.compaction import Keeper, batches
from support.limits import at_limit


@pytest.mark.parametrize("compression", [GZIP, SNAPPY, LZ4, ZSTD])
def test_every_codec_expands_up_to_the_limit_and_no_byte_further(compression, monkeypatch):
    """With a smaller limit, to save time. tests/cluster/test_at_the_limits.py has the real one."""
    limit = 1 << 20
    monkeypatch.setattr(codecs, "MAX_DECOMPRESSED", limit)
    assert decompress(compress(bytes(limit), compression), compression) == bytes(limit)
    for packed in [compress(bytes(size), compression) for size in (limit + 1, 8 * limit)]:
        tracemalloc.start()
        try:
            with pytest.raises(InvalidBatch, match=f"more than {limit} bytes"):
                decompress(packed, compression)
            assert tracemalloc.get_traced_memory()[1] < 2 * limit
        finally:
            tracemalloc.stop()


def test_no_topic_config_lets_in_a_batch_that_recovery_would_take_for_damage():
    with pytest.raises(InvalidBatch, match=f"larger than {MAX_BATCH}"):
        check_incoming(encode_plain_batch(b"", 1, timestamp=0).ljust(MAX_BATCH + 1), 2**31 - 1)


@at_limit("limits.MAX_BATCH_RECORDS")
def test_too_many_records_are_refused_by_the_header_alone():
    assert check_incoming(encode_plain_batch(b"", MAX_BATCH_RECORDS, timestamp=0)).count == MAX_BATCH_RECORDS
    with pytest.raises(InvalidBatch, match=f"at most {MAX_BATCH_RECORDS} records"):
        check_incoming(encode_plain_batch(b"", MAX_BATCH_RECORDS + 1, timestamp=0))


@pytest.mark.parametrize(("limit", "codec"), [("MAX_BATCH", 0), ("MAX_DECOMPRESSED", GZIP)])
def test_the_cleaner_leaves_a_batch_unchanged_that_would_grow_beyond_a_limit(monkeypatch, limit, codec):
    """The cleaner writes a delete horizon into a batch with tombstones, which makes each timestamp longer."""

    def before_and_after():
        keeper = Keeper()
        keeper.write(*((f"key {number}", None) for number in range(50)), codec=codec)
        for _ in range(12):
            keeper.write(("other", "x" * 100))
        before = batches(keeper.log)[0]
        assert keeper.clean().stage is CompactionStage.DONE
        return before, batches(keeper.log)[0]

    original, grown = before_and_after()
    old, size = (len(decompress(data[HEADER_SIZE:], codec) if codec else data) for _, data in (original, grown))
    assert size > old
    monkeypatch.setattr(compaction_jobs, limit, size)
    assert before_and_after() == (original, grown)
    monkeypatch.setattr(compaction_jobs, limit, size - 1)
    assert before_and_after() == (original, original)
