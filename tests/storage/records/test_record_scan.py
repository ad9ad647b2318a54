"""The scan accepts exactly the batches that the decoder can read, and finds the same timestamps and missing keys."""

from __future__ import annotations

from random import Random

import pytest

from barnabas.storage.records import compiled
from barnabas.storage.records import scan as record_scan
from barnabas.storage.records.batch import (
    HEADER_SIZE,
    InvalidBatch,
    Record,
    decode_batch,
    encode_batch,
    parse_header,
    rebuild,
    varint,
)
from barnabas.storage.records.scan import Scan, scan_records

pytestmark = pytest.mark.usefixtures("both_versions")


def some_batch(random: Random) -> bytes:
    """Return runs of records with equal lengths."""
    records, time = [], 10**6
    for _ in range(random.randint(1, 3)):
        key, value = (random.choice((None, b"", b"ab", b"ab", bytes(70))) for _ in range(2))
        headers = random.choice(((), (), (("", None),), (("", b"x"), ("", bytes(64)))))
        steps = random.choice(((0,), (0, 0, 1), (0, 3), (-1, 1), (-900, 9000)))
        for _ in range(random.choice((1, 5, 20, 90))):
            time += random.choice(steps)
            records.append(Record(key, value, headers, time))
    return encode_batch(records)


def test_the_scan_agrees_with_the_decoder_on_intact_and_damaged_batches() -> None:
    random, verdicts = Random(1), []
    for _ in range(200):
        data = some_batch(random)
        header = parse_header(data)
        for changes in (0, 1, 1, 1, 1, 1, 1, 2):
            body = bytearray(data[HEADER_SIZE:])
            for _ in range(changes):
                at = random.randrange(len(body))
                body[at : at + 1] = random.choice([b"", *(bytes([body[at] ^ 1 << bit]) for bit in range(8))])
            try:
                records = decode_batch(rebuild(header, bytes(body), header.count))
            except InvalidBatch:
                verdicts.append(False)
                with pytest.raises(InvalidBatch):
                    scan_records(bytes(body), header.count)
                continue
            verdicts.append(True)
            times = [record.timestamp - header.base_timestamp for record in records]
            keyless = any(record.key is None for record in records)
            assert scan_records(bytes(body), header.count) == Scan(min(times), max(times), keyless)
    assert min(verdicts.count(True), verdicts.count(False)) > 300


@pytest.mark.parametrize(("count", "one_by_one"), [(10_000, 3), (16_400, 19)])
def test_records_with_equal_lengths_are_not_walked(
    count: int, one_by_one: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(record_scan, "_layouts", {})
    walked, walk = [], record_scan._walk
    monkeypatch.setattr(record_scan, "_walk", lambda *given: walked.extend(given[2]) or walk(*given))
    data = encode_batch([Record(b"k", b"v", (("h", b"1"),), number // 1000) for number in range(count)])
    assert scan_records(data[HEADER_SIZE:], count) == Scan(0, (count - 1) // 1000, False)
    assert len(walked) == (0 if compiled.IN_USE else one_by_one)
    walked.clear()
    assert scan_records(data[HEADER_SIZE:], count) == Scan(0, (count - 1) // 1000, False)
    assert len(walked) == (0 if compiled.IN_USE else one_by_one - 3), "the three layouts are remembered"


def record_bytes(delta: bytes, key: bytes = b"\1", value: bytes = b"\0") -> bytes:
    """Return a record without headers. The key and the value include their lengths."""
    content = b"\0\0" + delta + key + value + b"\0"
    return varint(len(content)) + content


def test_lengths_of_one_to_four_bytes_are_skipped_exactly() -> None:
    """All lengths of one and two bytes. Of longer ones each bit, and both sides of each power of two."""
    longer = [(1 << bit) + step for bit in range(13, 22) for step in (-1, 0, 1, 64, 8_191)]
    assert {len(varint(length)) for length in longer} == {2, 3, 4}
    for length in [*range(8_200), *longer]:
        field = varint(length) + bytes(length)
        assert scan_records(record_bytes(b"\0", field, field), 1) == Scan(0, 0, False)


def test_a_varint_may_have_more_bytes_than_it_needs() -> None:
    assert scan_records(record_bytes(b"\x80\0", key=b"\x81\0", value=b"\x82\0v"), 1) == Scan(0, 0, True)


@pytest.mark.parametrize("number", [0, 1, 63, 64, 65, 8_191, 8_192])
def test_a_neighbouring_offset_delta_is_refused_where_its_width_changes(number: int) -> None:
    before = b"".join(record_bytes(varint(n), value=varint(n % 7) + bytes(n % 7)) for n in range(number))
    assert scan_records(before + record_bytes(varint(number)), number + 1).keyless
    for delta in (number - 2, number - 1, number + 1, number + 2):
        with pytest.raises(InvalidBatch, match=f"record {number} of the batch has the offset delta {delta}"):
            scan_records(before + record_bytes(varint(delta)), number + 1)
