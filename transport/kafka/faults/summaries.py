"""Summarises answers and records for the request log."""

from collections.abc import Iterator
from contextlib import suppress
from heapq import nsmallest
from typing import Any

from ....storage.disk.interface import Buffer
from ....storage.log.stored_records import StoredRecords
from ....storage.records.batch import InvalidBatch, iter_headers, parse_header
from ....storage.records.keys import body_of, spans
from ...clock import wall_ns
from ..entries.layouts import LEVELS, Subject, TopicName, narrowed
from ..messages.fetch import PartitionData
from ..messages.produce import ProduceRequest
from ..wire import Schema
from .error_names import error_name
from .request_log import Answer, Request, Result

KEYS_PER_BATCH = 32
KEY_BYTES = 100  # a longer key is left out
BATCH_RECORDS = 2_000  # the keys of a larger batch are not read

_WITH_RESULTS = ("Produce", "Fetch", "OffsetCommit", "TxnOffsetCommit")
_KEPT_WHOLE = ("JoinGroup", "SyncGroup", "ConsumerGroupHeartbeat", "InitProducerId", "OffsetFetch", "ListOffsets")
_ABORT = b"\0\0\0\0"  # the key of the marker: its version and its type


def some_keys(request: ProduceRequest) -> list[tuple[str, int, list[bytes]]]:
    """Return the lowest keys of each batch. So two batches with the same keys in another order give the same ones."""
    return [
        (topic.name, data.index, nsmallest(KEYS_PER_BATCH, keys))
        for topic in request.topic_data
        for data in topic.partition_data
        if (keys := {key for key in _keys(data.records or b"") if len(key) <= KEY_BYTES})
    ]


def answer_to(request: Request, response: Schema, topic_name: TopicName) -> Answer:
    return Answer(
        request.node,
        request.connection,
        request.number,
        max(request.time, wall_ns() / 1e9),  # a test may set the clock back
        [error_name(code) for code in dict.fromkeys(_error_codes(response))],
        list(_results(request, response, topic_name)) if request.api in _WITH_RESULTS else [],
        response if request.api in _KEPT_WHOLE else None,
    )


def _keys(batch: Buffer) -> list[bytes]:
    with suppress(InvalidBatch):
        if (header := parse_header(batch)).count <= BATCH_RECORDS:
            return [span.key for span in spans(body_of(batch, header), header.count) if span.key]
    return []


def _error_codes(entry: Schema) -> Iterator[int]:
    for name in entry.__struct_fields__:
        value = getattr(entry, name)
        if name.endswith("error_code") and value:
            yield value
        elif isinstance(value, list) and value and isinstance(value[0], Schema):
            for inner in value:
                yield from _error_codes(inner)


def _results(request: Request, response: Schema, topic_name: TopicName) -> Iterator[Result]:
    topics, partitions = LEVELS[request.api]
    counts = {
        (topic["name"], data["index"]): data["records"]["count"]
        for topic in (request.body["topic_data"] if request.api == "Produce" else ())
        for data in topic["partition_data"]
        if data["records"]
    }
    for topic in getattr(response, topics.answered):
        name = narrowed(Subject(), topic, "topic", topic_name).topic or ""
        entry: Any
        for entry in getattr(topic, partitions.answered):
            index = entry.index if request.api == "Produce" else entry.partition_index
            if entry.error_code:
                yield Result(name, index, error_name(entry.error_code))
            elif request.api == "Fetch":
                yield _delivered(name, entry)
            elif (name, index) in counts and entry.base_offset >= 0:
                yield Result(name, index, offsets=(entry.base_offset, entry.base_offset + counts[name, index]))
            else:
                yield Result(name, index)


def _delivered(topic: str, data: PartitionData) -> Result:
    if data.records and not isinstance(data.records, StoredRecords):
        with suppress(InvalidBatch):
            records = memoryview(data.records)
            batches = list(iter_headers(records))
            aborts = any(header.is_control and _keys(records[at:]) == [_ABORT] for at, header in batches)
            offsets = (batches[0][1].base_offset, batches[-1][1].next_offset)
            return Result(topic, data.partition_index, None, offsets, aborts)
    return Result(topic, data.partition_index)
