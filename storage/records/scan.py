"""Checks that the records of a batch can be parsed, without creating them. One batch that cannot be parsed would stop
every consumer of its partition, and its CRC proves only that the producer has sent these bytes.

The scan reads every length and skips every key and value. That is still a loop in Python for each record. So where
consecutive records have the same lengths, the loop checks only the first one. The others then form a table with one
record in each row, and slices with a step compare its columns of lengths with the first row. A producer's next
batch may have the same lengths, so their layout is remembered, and then the loop checks no record at all.

Where the C extension is built, it checks valid batches, and this code sees only those that are invalid or unusual.
"""

from __future__ import annotations

from functools import cache

import msgspec

from ..disk.interface import Buffer
from . import compiled
from .batch import InvalidBatch, long_varint, varint

SHORTEST_RUN = 4  # of records with the same lengths; the loop checks fewer one by one
_LONG_RUN = 16
_MISSES = 3  # after so many runs shorter than `_LONG_RUN`, the loop checks the rest of the batch
_REMEMBERED = 64  # the most layouts to remember, and the most fixed bytes of each
_DELTAS = ((0, 64), (64, 8192), (8192, 16384))  # offset deltas of one, two and three bytes, as far as runs are tried
_NOT_NEGATIVE = (bytes(range(0, 128, 2)), bytes(range(128, 256, 2)))  # first bytes of a varint: its last, or not
_NONE = 1  # the length -1 as a varint


def _sizes_after(first: int) -> tuple[int, ...]:
    if first & 1:
        return _UNUSUAL
    if first < 128:
        return (1 + first // 2,) * 256
    return (0, *range(2 + first // 2, 2 + 8192, 64), *_UNUSUAL[128:])


# The size of a field with its length, by its first two bytes. 0 if the length is negative, has more than two bytes, or
# has more than it needs. A lookup is faster than arithmetic.
_UNUSUAL = (0,) * 256
_SIZES = [_sizes_after(first) for first in range(256)]
_SHORT_SIZES = [sizes[0] for sizes in _SIZES]  # by the first byte alone, for fields that may end the batch


class Scan(msgspec.Struct, frozen=True, gc=False):
    """A summary of the records of a batch, for its leader. Timestamps are relative to its base timestamp."""

    earliest: int
    latest: int
    keyless: bool  # a record has no key


class _Layout(msgspec.Struct, frozen=True):
    """The form of a valid record. Positions count from its start."""

    size: int
    stamp_at: int  # the position of the timestamp delta
    delta_at: int  # the position of the offset delta
    allowed: list[tuple[int, bytes]]  # positions, with the values that a record of this form may have there
    stamp_base: int  # the timestamp is this plus half of its first byte
    keyless: bool


_layouts: dict[tuple[int, int], _Layout] = {}  # by the first byte of the record and the width of its offset delta


def scan_records(body: Buffer, count: int) -> Scan:
    """Check that `body` consists of `count` records, at least one, with consecutive offsets. Raises InvalidBatch."""
    if compiled.IN_USE and (found := compiled.record_loops.scan(body, count)):
        return Scan(*found)
    body = bytes(body)
    stamps: set[int] = set()
    position = number = misses = 0
    keyless = False
    try:
        while number < count:
            if count - number < SHORTEST_RUN or misses >= _MISSES or number >= _DELTAS[-1][1]:
                position, without_key = _walk(body, position, range(number, count), stamps)
                rows = count - number
            else:
                rows, position, without_key = _run(body, position, range(number, count), stamps)
                misses += rows < _LONG_RUN
            keyless |= without_key
            number += rows
    except IndexError:
        position = len(body) + 1
    if position > len(body):
        raise InvalidBatch("malformed", "a record goes beyond the end of its batch")
    if position < len(body):
        raise InvalidBatch("bad_count", f"{len(body) - position} bytes are left after {count} records")
    return Scan(min(stamps), max(stamps), keyless)


def _walk(body: bytes, at: int, numbers: range, stamps: set[int]) -> tuple[int, bool]:
    """Check records one by one, and add the extremes of their timestamps to `stamps`. Return the position after them,
    and whether one has no key. A usual record needs no call, because a call costs as much as two fields.
    """
    sizes, keyless = _SIZES, False
    earliest, latest, seen = 1 << 70, -1 << 70, -1
    for number in numbers:
        if size := sizes[first := body[at]][body[at + 1]]:
            end = at + size
            at += 3 if first > 127 else 2  # the length and one unused byte
        else:
            length, at = _length(body, at)
            end, at = at + length, at + 1
        if body[at] == seen:  # the timestamp
            at += 1
        else:
            seen = body[at] if body[at] < 128 else -1
            stamp, at = long_varint(body, at)
            if not earliest <= stamp <= latest:
                earliest, latest = min(earliest, stamp), max(latest, stamp)
        width = 2 if number > 63 else 1
        if sizes[body[at]][body[at + 1]] == number + width:  # the offset delta is encoded like a length
            at += width
        else:
            delta, at = long_varint(body, at)
            if delta != number:
                raise InvalidBatch("malformed", f"record {number} of the batch has the offset delta {delta}")
        if (first := body[at]) == _NONE:  # the key
            keyless, at = True, at + 1
        elif size := sizes[first][body[at + 1]]:
            at += size
        else:
            length, at = _length(body, at)
            keyless, at = keyless or length < 0, at + max(0, length)
        if size := sizes[body[at]][body[at + 1]]:  # the value
            at += size
        else:
            at += 1 if body[at] == _NONE else _field_size(body, at)
        at = _after_headers(body, at) if body[at] else at + 1
        if at != end:
            raise InvalidBatch("malformed", f"record {number} of the batch ends {at - end} bytes off its length")
    stamps.update((earliest, latest))
    return at, keyless


def _length(body: bytes, at: int, least: int = -1) -> tuple[int, int]:
    length, at = long_varint(body, at)
    if not least <= length <= len(body):
        raise InvalidBatch("malformed", f"a record cannot have a field of length {length}")
    return length, at


def _field_size(body: bytes, at: int, least: int = -1) -> int:
    length, after = _length(body, at, least)
    return after - at + max(0, length)


def _after_headers(body: bytes, at: int) -> int:
    sizes = _SHORT_SIZES
    count = sizes[body[at]] - 1
    count, at = (count, at + 1) if count >= 0 else _length(body, at, 0)
    while count:
        at += sizes[body[at]] or _field_size(body, at, 0)  # the name cannot be None
        at += sizes[body[at]] or _field_size(body, at)
        count -= 1
    return at


def _run(body: bytes, start: int, numbers: range, stamps: set[int]) -> tuple[int, int, bool]:
    """Check the record at `start`, and those after it that have the same lengths. Return their number, and the same as
    `_walk`.
    """
    width = len(varint(numbers.start))
    layout = _layouts.get((body[start], width))
    if layout is None or not (rows := _matching(body, start, layout, width, numbers, stamps)):
        end, keyless = _walk(body, start, numbers[:1], stamps)
        size = end - start
        alike = body[start : start + SHORTEST_RUN * size : size].count(body[start]) == SHORTEST_RUN
        layout = _layout(body[start:end], width, keyless=keyless) if alike else None
        if layout is None or not (rows := _matching(body, start, layout, width, numbers, stamps)):
            return 1, end, keyless
        if len(_layouts) >= _REMEMBERED:
            _layouts.clear()
        if len(layout.allowed) <= _REMEMBERED:
            _layouts[body[start], width] = layout
    return rows, start + rows * layout.size, layout.keyless


def _matching(body: bytes, start: int, layout: _Layout, width: int, numbers: range, stamps: set[int]) -> int:
    """Return how many records from `start` on have this layout. Add their timestamps to `stamps`."""
    size, (first, stop) = layout.size, _DELTAS[width - 1]
    end = start + size * min(len(numbers), stop - numbers.start, (len(body) - start) // size)
    for at, values in layout.allowed:
        column = body[start + at : end : size]
        if column.translate(None, values):
            end -= size * len(column.lstrip(values))
    for at, expected in enumerate(_delta_columns(width), start + layout.delta_at):
        if not expected.startswith(body[at:end:size], numbers.start - first):
            return 0
    # The timestamps differ only in their first byte, which has their lowest six bits.
    column = body[start + layout.stamp_at : end : size]
    while column:
        stamps.add(layout.stamp_base + (column[0] >> 1))
        column = column.translate(None, column[:1])
    return (end - start) // size


def _layout(record: bytes, width: int, *, keyless: bool) -> _Layout | None:
    """Return the layout of a valid record. None if its timestamp is negative, or its offset delta has another width."""
    stamp_at = long_varint(record, 0)[1] + 1
    stamp, delta_at = long_varint(record, stamp_at)
    at = long_varint(record, delta_at)[1]
    if at - delta_at != width or stamp < 0:
        return None
    fixed = [*range(stamp_at - 1), *range(stamp_at + 1, delta_at)]
    field = 0
    while at < len(record):
        length, after = long_varint(record, at)
        fixed += range(at, after)
        field += 1
        at = after if field == 3 or length < 0 else after + length  # the third number counts the headers
    allowed = [*((at, record[at : at + 1]) for at in fixed), (stamp_at, _NOT_NEGATIVE[record[stamp_at] >> 7])]
    return _Layout(len(record), stamp_at, delta_at, allowed, stamp - (record[stamp_at] >> 1), keyless)


@cache
def _delta_columns(width: int) -> list[bytes]:
    """Return the first, second and third bytes of the consecutive offset deltas that have this width."""
    deltas = b"".join(map(varint, range(*_DELTAS[width - 1])))
    return [deltas[column::width] for column in range(width)]
