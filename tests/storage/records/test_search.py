"""The searches find the records that the decoder finds, and survive any bytes."""

import re
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from barnabas.storage.records.batch import (
    HEADER_SIZE,
    InvalidBatch,
    Record,
    decode_batch,
    decode_columns,
    encode_batch,
    parse_header,
    rebuild,
)
from barnabas.storage.records.search import first_record_from, records_with, tail_from

pytestmark = pytest.mark.usefixtures("both_versions")

TIMES = st.one_of(st.integers(0, 200), st.integers(0, 20_000), st.integers(0, 2**45))
SIZES = st.sampled_from((0, 50, 57, 58, 200, 8_180, 8_190, 20_000))


@given(st.lists(st.tuples(TIMES, SIZES), min_size=1, max_size=12), TIMES, st.integers(0, 15), st.data())
def test_it_agrees_with_the_decoder(shapes, timestamp, offset, data):
    batch = encode_batch([Record(None, bytes(size), (), time) for time, size in shapes], base_offset=3)
    timestamp = data.draw(st.sampled_from([timestamp, *(time + step for time, _ in shapes for step in (0, 1))]))
    records = [(record.offset, record.timestamp) for record in decode_batch(batch)]
    expected = next((found for found in records if found[0] >= offset and found[1] >= timestamp), None)
    assert first_record_from(batch[HEADER_SIZE:], parse_header(batch), timestamp, offset) == expected


@given(st.binary(max_size=60))
def test_any_bytes_raise_only_invalid_batch(body):
    header = parse_header(encode_batch([Record(None, b"", (), 5)] * 4))
    with suppress(InvalidBatch):
        found = first_record_from(body, header, 9, 0)
        assert found is None or found[1] >= 9
    with suppress(InvalidBatch):
        assert b"".join(records_with(body, [], or_frames=False)) == body


@pytest.mark.parametrize("size", [0, 100, 20_000])
@pytest.mark.parametrize(("or_frames", "offsets"), [(False, [1, 6]), (True, [1, 3, 4, 6])])
def test_only_records_with_all_patterns_or_a_frame_are_kept(size, or_frames, offsets):
    filler, frame = b"x" * size, b"\0\x7f\x7f\x7f\x7f"
    pairs = [(b"key", filler), (b"key", filler + b"ink"), (None, b"ink"), (frame, None), (filler or None, frame)]
    batch = encode_batch([Record(*pair) for pair in [*pairs, (None, None), (b"key", b"ink")]], timestamp=5)
    kept = records_with(batch[HEADER_SIZE:], [re.compile(b"key"), re.compile(b"ink")], or_frames=or_frames)
    assert [one.offset for one in decode_batch(rebuild(parse_header(batch), b"".join(kept), len(kept)))] == offsets


@pytest.mark.parametrize("compression", [0, 4])
@pytest.mark.parametrize(("offset", "first"), [(0, 0), (5, 0), (6, 6), (9, 9), (10, 0)])
def test_a_short_tail_is_cut_from_its_batch(compression, offset, first):
    records = [Record(b"%d" % number, bytes(40 * number), (), number) for number in range(10)]
    keys, _, _, timestamps, offsets = decode_columns(tail_from(encode_batch(records, compression=compression), offset))
    assert [*map(int, keys)] == [*timestamps] == [*offsets] == [*range(first, 10)]
