"""The parsers of kafka-python and aiokafka read our segments, before and after compaction.

They must find the same records as our consumers, including gaps and empty batches. `tools/dump_log.py` does the same
with Apache Kafka's dump-log tool, if it is installed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from random import Random

import pytest
from aiokafka.record.memory_records import MemoryRecords as OfAiokafka  # type: ignore[import-untyped]
from kafka.record.memory_records import MemoryRecords as OfKafkaPython  # type: ignore[import-untyped]

from barnabas.storage.compaction.compaction import CompactionStage
from barnabas.storage.log.segment import SEGMENT_NAME
from barnabas.storage.log.settings import LogSettings
from barnabas.storage.records.batch import Record
from support.compaction import Keeper, records

SETTINGS = LogSettings(segment_bytes=4000, index_interval=500, tail_cache_bytes=200, compacted=True)


def by_kafka_python(data: bytes) -> Iterator[Record]:
    found = OfKafkaPython(data)
    while found.has_next():
        batch = found.next_batch()
        assert batch.validate_crc()
        for record in batch:
            yield Record(record.key, record.value, tuple(record.headers), record.timestamp, record.offset)
    assert found.valid_bytes() == len(data)


def by_aiokafka(data: bytes) -> Iterator[Record]:
    found = OfAiokafka(data)
    while found.has_next():
        batch = found.next_batch()
        assert batch.validate_crc()
        for record in batch:
            yield Record(record.key, record.value, tuple(record.headers), record.timestamp, record.offset)


@pytest.mark.parametrize("read", [by_kafka_python, by_aiokafka])
@pytest.mark.parametrize("codec", [0, 1])
def test_every_segment_is_read_by_other_parsers(read: Callable[[bytes], Iterator[Record]], codec: int) -> None:
    keeper, random = Keeper(options=SETTINGS), Random(codec)
    for number in range(300):
        values = [random.choice((None, f"value {number}.{n}")) for n in range(random.randint(1, 5))]
        keeper.write(*((f"k{random.randrange(30)}", value) for value in values), pid=number % 3, codec=codec)
    keeper.log.roll()
    for now in (0, 10**6, 10**6 + 50, 10**6 + 200):
        if now:
            keeper.cleaned = 0
            assert keeper.clean(now_ms=now).stage is CompactionStage.DONE
        found = []
        for name in keeper.disk.list("states-0"):
            if SEGMENT_NAME.fullmatch(name):
                path = f"states-0/{name}"
                found += list(read(keeper.disk.read(path, 0, keeper.disk.size(path) or 0)))
        assert found == records(keeper.log)
    assert 0 < len(found) <= 30
