"""Checks the records of a new batch against the configs of its topic, and sets its time (Kafka's `LogValidator`).

The batch of a Kafka client is always scanned. Barnabas's own producer writes only well-formed batches with a truthful
header, so its batches are scanned only if a config asks for something that the header does not say.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

from ...storage.records.batch import HEADER_SIZE, BatchHeader, long_varint, set_max_timestamp
from ...storage.records.compression import LZ4, check_lz4_frame
from ...storage.records.keys import body_of, spans
from ...storage.records.scan import scan_records
from ..errors import ErrorCode
from ..metadata.topic_configs import RecordRules

MAX_RECORD_ERRORS = 1000
"""How many records a refusal names. Clients fail all other records of the batch too."""

NO_TIMESTAMP = -1
_NO_RULES = RecordRules()


class InvalidRecords(Exception):
    """The topic does not accept some records of a batch. `records` has the index and a sentence for each."""

    def __init__(self, faults: list[tuple[int, ErrorCode, str]]) -> None:
        self.records = [(index, f"record {index} of the batch {what}") for index, _, what in faults]
        # As in Kafka, a wrong timestamp decides the error of the whole batch.
        first = next((at for at, fault in enumerate(faults) if fault[1] is ErrorCode.INVALID_TIMESTAMP), 0)
        self.error = faults[first][1]
        super().__init__(self.records[first][1])


def validate_batch(
    data: bytearray | memoryview,
    header: BatchHeader,
    rules: RecordRules,
    wall: int,
    *,
    compacted: bool,
    kafka_client: bool,
    untrusted: bool = False,
) -> None:
    """Check a batch, and correct its header in place. Raises InvalidBatch or InvalidRecords."""
    foreign = kafka_client or untrusted
    if not (foreign or compacted) and rules == _NO_RULES:
        return
    allowed = rules.timestamps(wall, kafka_client=kafka_client)
    latest = header.max_timestamp
    largest = rules.max_record_bytes if header.compression else None
    if foreign or compacted or largest is not None or allowed.start > 0 or latest not in allowed:
        if foreign and header.compression == LZ4:
            check_lz4_frame(memoryview(data)[HEADER_SIZE:])
        body = body_of(data, header) if header.compression else memoryview(data)[HEADER_SIZE : header.size]
        scan = scan_records(body, header.count)
        earliest, latest = header.base_timestamp + scan.earliest, header.base_timestamp + scan.latest
        largest = len(body) if largest is None else largest
        if (compacted and scan.keyless) or earliest not in allowed or latest not in allowed or len(body) > largest:
            faults = list(islice(_faults(bytes(body), header, allowed, largest, compacted), MAX_RECORD_ERRORS))
            if faults:
                raise InvalidRecords(faults)
    # Some producers leave the largest timestamp unset. Retention and the search by time depend on it.
    if rules.append_time or header.append_time or latest != header.max_timestamp:
        set_max_timestamp(data, header, wall if rules.append_time else latest, append_time=rules.append_time)


def _faults(
    body: bytes, header: BatchHeader, allowed: range, largest: int, compacted: bool
) -> Iterator[tuple[int, ErrorCode, str]]:
    for span in spans(body, header.count):
        timestamp = header.base_timestamp + span.timestamp
        size = long_varint(body, span.start)[0]
        if compacted and span.key is None:
            yield span.delta, ErrorCode.INVALID_RECORD, "has no key: a compacted topic needs keys"
        elif timestamp != NO_TIMESTAMP and timestamp not in allowed:
            side, limit = ("before", allowed.start) if timestamp < allowed.start else ("after", allowed.stop - 1)
            what = f"has the timestamp {timestamp}: message.timestamp.{side}.max.ms allows none {side} {limit}"
            yield span.delta, ErrorCode.INVALID_TIMESTAMP, what
        elif size > largest:
            yield span.delta, ErrorCode.INVALID_RECORD, f"has {size} bytes: max.decompressed.message.bytes is {largest}"
