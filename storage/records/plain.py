"""Encodes and decodes plain records fast: records without headers, with the same timestamp and without gaps in their
offsets.

Producers send such records by default. The bytes around the key and the value depend only on the two lengths and on the
position in the batch. So the encoder takes them from a table instead of computing them byte by byte. The decoder
assumes that each record has the same lengths as the one before, and compares the bytes with the table. If they differ,
it reads the lengths. It leaves all batches that are not plain to `records`, which reads and checks everything.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import reduce
from itertools import islice
from operator import iadd
from typing import cast

RawRecord = tuple[bytes | None, bytes | None, tuple[tuple[str, bytes | None], ...], int, int]
"""A `Record` as a plain tuple. This is better for large numbers of records: Python's garbage collector stops tracking a
tuple of plain values after its first pass, but visits every other object again and again.
"""

MAX_SHAPES = 4_096  # pairs of lengths in the table, which take about 1 MB
MOST = 8_192  # records in a plain batch; with more, offset deltas would take three bytes


def _zigzag(value: int) -> bytes:
    value = (value << 1) ^ (value >> 63)
    out = bytearray()
    while value > 127:
        out.append(value & 127 | 128)
        value >>= 7
    out.append(value)
    return bytes(out)


_BYTES = [bytes((i,)) for i in range(256)]
_VARINTS = _BYTES[:128:2] + [low + high for high in _BYTES[1 : MOST >> 6] for low in _BYTES[128::2]]


def varint(value: int) -> bytes:
    """Return the zigzag varint of a number."""
    return _VARINTS[value] if 0 <= value < MOST else _zigzag(value)


class _Shapes(dict[tuple[int, int], tuple[bytes, ...]]):
    """The table of fixed bytes, by the lengths of key and value (-1 for None). A record has six parts: the offset
    delta, the key and the value, which are empty here, each with its fixed bytes before it.

    The first part begins with the last byte of the record before. `width` is the size of the offset delta in bytes.
    """

    def __init__(self, width: int) -> None:
        super().__init__()
        self._width = width

    def __missing__(self, shape: tuple[int, int]) -> tuple[bytes, ...]:
        if len(self) >= MAX_SHAPES:
            self.clear()
        key, value = map(varint, shape)
        size = 3 + self._width + len(key) + max(0, shape[0]) + len(value) + max(0, shape[1])
        known = self[shape] = (b"\0" + varint(size) + b"\0\0", b"", key, b"", value, b"")
        return known


_NARROW = (64, _Shapes(1))  # offset deltas below 64 take one byte
_WIDE = (MOST, _Shapes(2))


class PlainEncoder:
    """Encodes plain records as they arrive, so that no work is left when the batch has to be sent."""

    __slots__ = ("_count", "_out")

    def __init__(self) -> None:
        self._count = 0
        self._out: list[bytes] = []

    def add(self, keys: Sequence[bytes | None], values: Sequence[bytes | None]) -> bool:
        """Add records without headers and with the same timestamp. Returns False if there are too many; then the
        encoder cannot be used any more.
        """
        count, out = self._count, self._out
        total = self._count = count + len(keys)
        if total > MOST:
            return False
        # Python's built-in functions loop over whole columns much faster than a `for` loops over records.
        key_bytes, key_lengths = _with_lengths(keys)
        value_bytes, value_lengths = _with_lengths(values)
        lengths = zip(key_lengths, value_lengths, strict=True)
        if count < _NARROW[0]:
            reduce(iadd, map(_NARROW[1].__getitem__, islice(lengths, _NARROW[0] - count)), out)
        if total > _NARROW[0]:
            reduce(iadd, map(_WIDE[1].__getitem__, lengths), out)
        first = 6 * count
        out[first + 1 :: 6] = _VARINTS[count:total]
        out[first + 3 :: 6] = key_bytes
        out[first + 5 :: 6] = value_bytes
        return True

    def body(self) -> bytes:
        """Return the encoded records, at least one. Call this only once."""
        out = self._out
        out[0] = out[0][1:]
        out.append(b"\0")
        return b"".join(out)


def _with_lengths(column: Sequence[bytes | None]) -> tuple[Sequence[bytes], Iterable[int]]:
    """Return the bytes and the lengths of keys or values. None has no bytes, and the length -1."""
    if all(column):
        present = cast("Sequence[bytes]", column)
        return present, map(len, present)
    if column.count(None) == len(column):
        return [b""] * len(column), [-1] * len(column)
    return [field or b"" for field in column], [-1 if field is None else len(field) for field in column]


def encode_plain(records: Sequence[RawRecord], timestamp: int) -> bytes | None:
    """Return the encoded records, or None if they are not plain or have another timestamp than this."""
    if any(headers or own != timestamp for _, _, headers, own, _ in records):
        return None
    encoder = PlainEncoder()
    plain = encoder.add([record[0] for record in records], [record[1] for record in records])
    return encoder.body() if plain else None


Columns = tuple[list[bytes | None], list[bytes | None]]
"""The keys and the values of a batch."""


def decode_plain(body: bytes, count: int) -> Columns | None:
    """Return the keys and values of the `count` records in `body`, or None if they are not plain or not valid.

    `body` must have a zero byte before the first record, as if another record ended there.
    """
    if not 0 < count <= MOST:
        return None
    keys: list[bytes | None] = []
    values: list[bytes | None] = []
    position = start = surprises = 0
    for limit, shapes in (_NARROW, _WIDE):
        stop = min(limit, count)
        key, value, before, key_size, value_size = -1, -1, b"?", b"", b""  # of the record before
        for offset in _VARINTS[start:stop]:
            prefix = before + offset + key_size
            if not body.startswith(prefix, position):
                surprises += 1
                key, value = _shape_at(body, position)
                if key < -1 or value < -1 or surprises > 16 + len(keys) // 2:
                    return None  # with lengths that change all the time, the general decoder is faster
                before, key_size, value_size = shapes[key, value][::2]
                prefix = before + offset + key_size
                if not body.startswith(prefix, position):
                    return None
            position += len(prefix)
            if key < 0:
                keys.append(None)
            else:
                end = position + key
                keys.append(body[position:end])
                position = end
            if not body.startswith(value_size, position):
                return None
            position += len(value_size)
            if value < 0:
                values.append(None)
            else:
                end = position + value
                values.append(body[position:end])
                position = end
        start = stop
    return (keys, values) if position == len(body) - 1 and body[position] == 0 else None


def _shape_at(body: bytes, position: int) -> tuple[int, int]:
    """Return the lengths of key and value of the record that begins after `position`. A result of -2 or less means that
    there is no valid record.
    """
    _, position = _number(body, position + 1)
    _, position = _number(body, position + 2)  # skip attributes and timestamp, which are compared later
    key, position = _number(body, position)
    value, _ = _number(body, position + max(0, key))
    return key, value if value < len(body) else -2


def _number(body: bytes, position: int) -> tuple[int, int]:
    """Return a varint of up to five bytes and the position after it. The value is -2 if there is no valid varint."""
    value = shift = 0
    for byte in body[position : position + 5]:
        value |= (byte & 127) << shift
        position += 1
        if byte < 128:
            return (value >> 1) ^ -(value & 1), position
        shift += 7
    return -2, position
