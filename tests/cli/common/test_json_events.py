"""Records as lines of JSON: conversion in both directions loses nothing, and any other line is refused."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from barnabas.cli.common.json_events import NoEvent, decode, encode
from barnabas.client import ConsumerRecord

BYTES = st.none() | st.binary(max_size=20) | st.text(max_size=20).map(str.encode)
TIMESTAMPS = st.integers(0, 10**9 - 1) | st.integers(10**10, 2**62)


@given(BYTES, BYTES, st.lists(st.tuples(st.text(max_size=5), BYTES), max_size=4), TIMESTAMPS)
def test_nothing_is_lost_on_the_way_through_json(
    key: bytes | None, value: bytes | None, headers: list[tuple[str, bytes | None]], timestamp: int
) -> None:
    line = encode(ConsumerRecord("t", 3, 7, timestamp, key, value, tuple(headers)))
    assert b"\n" not in line
    assert decode(line) == (key, value, headers, timestamp, 3)


@given(st.binary(max_size=50))
def test_whatever_a_line_is_it_is_an_event_or_refused(line: bytes) -> None:
    with suppress(NoEvent):
        decode(line)


@pytest.mark.parametrize("number", [b"1.50", b"1e3", b"1E400", b"0.12345678901234567890", b"9" * 20, b"-" + b"9" * 40])
def test_numbers_keep_their_digits(number: bytes) -> None:
    found = decode(b'{"key": %s, "value": {"a": [%s]}, "headers": {"h": %s}}' % (number, number, number))
    assert found[:3] == (number, b'{"a":[%s]}' % number, [("h", number)])


def test_a_timestamp_is_cut_to_whole_milliseconds() -> None:
    assert decode(b'{"timestamp": 1772355600123.9}').timestamp == 1772355600123
