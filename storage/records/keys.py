"""Reads the keys of records, and as little else as possible.

The cleaner needs the last record of each key, and a leader names the records for which it refuses a batch. Both walk
over the records and parse only the fields before the value. A `Span` has the position of each record in the batch, so
that the cleaner can copy the record unchanged.

The cleaner's map does not hold the keys themselves but names of a fixed length. The name of a short key is a byte with
the length and then the key. The name of a long key is a marker byte and then a digest. So a client cannot choose a
short key that has the same name as a long one.
"""

from __future__ import annotations

from collections.abc import Iterable
from hashlib import blake2b
from typing import NamedTuple

from ..disk.interface import Buffer
from .batch import HEADER_SIZE, BatchHeader, InvalidBatch, long_varint
from .compression import decompress

NAME_BYTES = 14  # among ten million keys, the chance that two have the same digest is 1 in 10^17
_SHORT = [bytes((1 + length,)) for length in range(NAME_BYTES)]
_LONG = b"\xff"


class Span(NamedTuple):
    """The position of one record in the body of its batch."""

    start: int  # where the length field of the record begins
    rest: int  # the position after the attributes and the timestamp
    end: int
    timestamp: int  # relative to the base timestamp of the batch
    delta: int  # the offset, relative to the base offset of the batch
    key: bytes | None
    tombstone: bool  # the record has no value


def names_of(keys: Iterable[bytes]) -> list[bytes]:
    """Return the fixed-length names that stand for these keys in the cleaner's map."""
    short, digest, size = _SHORT, blake2b, NAME_BYTES - 1
    return [
        short[len(key)] + key.ljust(size, b"\0") if len(key) <= size else _LONG + digest(key, digest_size=size).digest()
        for key in keys
    ]


def body_of(data: Buffer, header: BatchHeader) -> bytes:
    """Return the records of a batch, decompressed. Raises InvalidBatch."""
    body = bytes(memoryview(data)[HEADER_SIZE : header.size])
    return decompress(body, header.compression) if header.compression else body


def spans(body: bytes, count: int) -> list[Span]:
    """Return the position of every record in a batch's body. Raises InvalidBatch."""
    found: list[Span] = []
    make, new = found.append, tuple.__new__
    position, size = 0, len(body)
    try:
        # Short varints are decoded inline: a function call would take more time than the rest of the loop.
        for _ in range(count):
            start = position
            byte = body[position]
            if byte < 128:
                length, position = (byte >> 1) ^ -(byte & 1), position + 1
            elif (high := body[position + 1]) < 128:
                length, position = ((byte & 127 | high << 7) >> 1) ^ -(byte & 1), position + 2
            else:
                length, position = long_varint(body, position)
            end = position + length
            if length <= 0 or end > size:
                raise InvalidBatch("malformed", f"a record of {length} bytes does not fit in its batch")
            byte = body[position + 1]  # the byte after the attributes, which are unused
            if byte < 128:
                timestamp, position = (byte >> 1) ^ -(byte & 1), position + 2
            else:
                timestamp, position = long_varint(body, position + 1)
            rest = position
            byte = body[position]
            if byte < 128:
                delta, position = (byte >> 1) ^ -(byte & 1), position + 1
            elif (high := body[position + 1]) < 128:
                delta, position = ((byte & 127 | high << 7) >> 1) ^ -(byte & 1), position + 2
            else:
                delta, position = long_varint(body, position)
            byte = body[position]
            if byte < 128:
                length, position = (byte >> 1) ^ -(byte & 1), position + 1
            else:
                length, position = long_varint(body, position)
            key: bytes | None = None
            if length >= 0:
                key = body[position : position + length]
                position += length
            tombstone = body[position] == 1  # 1 is the varint for a length of -1
            if position >= end:
                raise InvalidBatch("malformed", "a key goes beyond the end of its record")
            position = end
            make(new(Span, (start, rest, end, timestamp, delta, key, tombstone)))
    except IndexError:
        raise InvalidBatch("malformed", "a record goes beyond the end of its batch") from None
    if position != size:
        raise InvalidBatch("bad_count", f"{size - position} bytes are left after {count} records")
    return found
