"""The C extension gives the results of the Python code, and leaves every refusal to it."""

from __future__ import annotations

import runpy
import shutil
from collections import Counter
from pathlib import Path
from random import Random

import pytest
from msgspec.structs import replace

from barnabas.storage.records import compiled
from barnabas.storage.records.batch import InvalidBatch, Record, encode_batch, parse_header, varint
from barnabas.storage.records.scan import Scan, scan_records
from barnabas.storage.records.search import first_record_from

pytestmark = pytest.mark.skipif(not compiled.IN_USE, reason="the C extension is not built")

HEADER = parse_header(encode_batch([Record(None, b"", (), 0)]))
EXTREMES = [sign * (1 << bit) + step for sign in (1, -1) for bit in (0, 31, 32, 62, 63, 64, 68) for step in (-1, 0, 1)]


def zigzag(value: int, padding: int) -> bytes:
    """Return a varint of any size, with so many needless bytes."""
    bits = 2 * value if value >= 0 else -2 * value - 1
    groups = [bits >> shift & 127 for shift in range(0, max(1, bits.bit_length()), 7)] + [0] * padding
    return bytes([*(group | 128 for group in groups[:-1]), groups[-1]])


def some_records(random: Random, count: int, oddness: float) -> tuple[bytes, list[int]]:
    """Return records and their timestamps. Each number in them is wrong or padded with the probability `oddness`."""

    def number(value: int) -> bytes:
        if random.random() >= oddness:
            return varint(value)
        wrong = random.choice((value, value, value - 1, value + 1, ~value, value + 2**32, random.choice(EXTREMES)))
        return zigzag(wrong, random.choice((0, 0, 0, 1, 2, 7, 8, 9, 10)))

    def field(*sizes: int) -> bytes:
        size = random.choice(sizes)
        return number(size) + random.randbytes(max(0, size))

    spread = random.choice((1, 60, 9000, 2**61))
    stamps, keys = [random.randint(-spread, spread) for _ in range(count)], random.choice(((-1, 3), (0, 3, 64)))
    body = b""
    for delta, stamp in enumerate(stamps):
        headers = [field(0, 2) + field(-1, 0, 2, 64) for _ in range(random.choice((0, 0, 1, 2)))]
        value = field(-1, 0, 5, 63, 64) if random.random() < 0.99 else field(8191, 8192)
        parts = [random.randbytes(1), number(stamp), number(delta), field(*keys), value, number(len(headers)), *headers]
        body += number(sum(map(len, parts))) + b"".join(parts)
    return body, stamps


def some_case(random: Random) -> tuple[bytes, int, list[int], bool]:
    """Return a body, its supposed number of records, its timestamps, and whether it is surely valid and usual."""
    count, kind = random.choice((0, 1, 1, 2, 2, 3, 3, 6, 6, 70)), random.randrange(6)
    body, stamps = some_records(random, count, 0.15 / max(1, count) if kind < 2 else 0)
    at = random.randint(0, len(body))
    if kind == 2:
        body = body[:at] + random.randbytes(random.choice((0, 1, 1, 2))) + body[at + 1 :]
    elif kind == 3:
        body = random.choice((body[:at], body[:-1], body + b"\0"))
    elif kind == 4:
        count = random.choice((count - 1, count + 1, -1, 2**31 - 1))
    return body, count, stamps, kind == 5 and count > 0


def outcome(function, *arguments):
    try:
        return function(*arguments)
    except (InvalidBatch, ValueError) as error:  # ValueError: the scan needs at least one record
        return repr(error)


def test_both_scans_agree_on_valid_and_damaged_records(monkeypatch):
    monkeypatch.setattr(compiled, "IN_USE", False)
    random, seen = Random(1), Counter()
    for _ in range(5000):
        body, count, _, usual = some_case(random)
        expected = outcome(scan_records, body, count)
        found = compiled.record_loops.scan(random.choice((bytes, bytearray, memoryview))(body), count)
        assert (Scan(*found) == expected) if found else not usual, (body, count)
        seen[bool(found), isinstance(expected, Scan)] += 1
    assert seen[True, True] > 1000 and seen[False, False] > 1000 and seen[False, True] > 20


def test_both_searches_agree_on_valid_and_damaged_records(monkeypatch):
    random, seen = Random(2), Counter()
    for _ in range(5000):
        body, count, stamps, usual = some_case(random)
        least = random.choice(stamps if stamps and random.random() < 0.8 else EXTREMES) + random.randint(0, 1)
        header = replace(HEADER, count=count, base_timestamp=77, attributes=random.choice((0, 0, 0, 8)))
        arguments, results = (body, header, 77 + least, random.choice((0, 0, 2))), []
        for in_use in (False, True):
            monkeypatch.setattr(compiled, "IN_USE", in_use)
            results.append(outcome(first_record_from, *arguments))
        assert results[0] == results[1], arguments
        seen[type(results[0])] += 1
        if usual and abs(least) < 2**63:
            earlier = next((number for number, stamp in enumerate(stamps) if stamp >= least), count)
            assert compiled.record_loops.skip_earlier(body, count, least)[0] == earlier
    assert len(seen) == 3 and min(seen.values()) > 200


def test_an_extension_is_not_used_after_its_source_has_changed(tmp_path):
    loader, source = shutil.copy(compiled.__file__, tmp_path), tmp_path / "record_loops.c"

    def in_use() -> bool:
        return runpy.run_path(loader, run_name=f"{compiled.__package__}.copy")["IN_USE"]

    assert in_use(), "a wheel has no C file"
    source.write_bytes(Path(compiled.__file__).with_name(source.name).read_bytes() + b"\n")
    with pytest.warns(UserWarning, match="record_loops.c has changed and is not used"):
        assert not in_use()
