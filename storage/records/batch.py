"""Encodes and decodes record batches of version 2, the format that Kafka producers send, brokers store and consumers
read.

    offset  0  base offset   int64   \\
            8  length        int32    | outside of the CRC: brokers set base offset and leader epoch in place
           12  leader epoch  int32    |
           16  magic         int8    /  (2)
           17  CRC-32C       uint32     of everything from byte 21 on
           21  attributes    int16      compression 0-2, log append time 3, transactional 4, control 5, delete horizon 6
           23  last offset delta int32, base timestamp int64, max timestamp int64,
               producer id int64, producer epoch int16, base sequence int32, count int32
           61  the records, compressed as a whole

Brokers store batches whole. Clients encode and decode the records. For invalid bytes, the functions here raise only
`InvalidBatch`. `plain.py` encodes and decodes the most common records faster.
"""

from __future__ import annotations

import itertools
import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import NamedTuple

import msgspec
from crc32c import crc32c
from msgspec.structs import astuple, replace

from ..disk.interface import Buffer
from ..limits import MAX_BATCH, MAX_BATCH_RECORDS
from .compression import NO_COMPRESSION, ZSTD, compress, decompress
from .errors import InvalidBatch as InvalidBatch
from .plain import RawRecord as RawRecord
from .plain import decode_plain, encode_plain
from .plain import varint as varint

HEADER = struct.Struct(">qiibIhiqqqhii")
HEADER_SIZE = HEADER.size
CRC_FROM = 21  # the first byte that the CRC covers
MAX_SEQUENCE = 2**31 - 1  # an int32 in the header; the next sequence is 0

_BASE_OFFSET = struct.Struct(">q")
_LEADER_EPOCH = struct.Struct(">i")
_CRC = struct.Struct(">I")
_PREFIX = struct.Struct(">qiibI")
_COVERED = struct.Struct(">hiqqqhii")
_SMALLEST_RECORD = 7
_COMPRESSION, _LOG_APPEND_TIME, _TRANSACTIONAL = 0x07, 0x08, 0x10
CONTROL = 0x20
DELETE_HORIZON = 0x40  # KIP-534: the base timestamp is the time from which the tombstones of this batch may be removed


class Record(NamedTuple):
    """One record. `offset` is set only by decoding. Timestamps are in milliseconds, -1 without a timestamp."""

    key: bytes | None
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...] = ()
    timestamp: int = -1
    offset: int = -1


class BatchHeader(msgspec.Struct, frozen=True, gc=False):
    """The first 61 bytes of a batch. Python reads the fields of a struct faster than those of a named tuple."""

    base_offset: int
    length: int
    leader_epoch: int
    magic: int
    crc: int
    attributes: int
    last_offset_delta: int
    base_timestamp: int
    max_timestamp: int
    producer_id: int
    producer_epoch: int
    base_sequence: int
    count: int

    @property
    def size(self) -> int:
        """The size of the whole batch in bytes."""
        return 12 + self.length

    @property
    def last_offset(self) -> int:
        return self.base_offset + self.last_offset_delta

    @property
    def next_offset(self) -> int:
        return self.base_offset + self.last_offset_delta + 1

    @property
    def last_sequence(self) -> int:
        """The sequence number of the last record, or -1 without sequence numbers. After 2^31-1 the numbers continue
        with 0.
        """
        if self.base_sequence < 0:
            return -1
        return (self.base_sequence + self.last_offset_delta) & MAX_SEQUENCE

    @property
    def is_control(self) -> bool:
        return bool(self.attributes & CONTROL)

    @property
    def is_transactional(self) -> bool:
        return bool(self.attributes & _TRANSACTIONAL)

    @property
    def compression(self) -> int:
        return self.attributes & _COMPRESSION

    @property
    def append_time(self) -> bool:
        """Whether all records have the batch's max timestamp, which is the time of the append."""
        return bool(self.attributes & _LOG_APPEND_TIME)

    @property
    def delete_horizon(self) -> int | None:
        """The time from which the tombstones of this batch may be removed, in milliseconds since 1970. None before the
        first cleaning.
        """
        return self.base_timestamp if self.attributes & DELETE_HORIZON else None


def parse_header(data: Buffer, position: int = 0) -> BatchHeader:
    """Parse the header at `position`. Checks only that there are enough bytes."""
    if position < 0 or len(data) - position < HEADER_SIZE:
        raise InvalidBatch("too_short", f"a batch header has {HEADER_SIZE} bytes, found {max(0, len(data) - position)}")
    return BatchHeader(*HEADER.unpack_from(data, position))


def header_fault(header: BatchHeader, max_bytes: int = MAX_BATCH) -> str | None:
    """Return why no valid batch can have this header, or None if the header is possible."""
    if header.magic != 2:
        return f"expected magic 2, found {header.magic}"
    if not HEADER_SIZE - 12 <= header.length <= max_bytes - 12:
        return f"a batch of {header.length + 12} bytes is not between {HEADER_SIZE} and {max_bytes}"
    if not 0 <= header.last_offset_delta <= MAX_SEQUENCE or not 0 <= header.count <= header.last_offset_delta + 1:
        return f"{header.count} records do not fit in {header.last_offset_delta + 1} offsets"
    if header.base_offset < 0 or header.base_offset + header.last_offset_delta >= 2**63 - 1:
        return f"base offset {header.base_offset} is impossible"
    return None


def check_crc(data: Buffer, header: BatchHeader, position: int = 0) -> bool:
    """Whether the CRC of the whole batch at `position` is the one in its header."""
    end = position + 12 + header.length
    if end > len(data):
        # The length is outside of the CRC, so a length that is too large must not pass with the bytes that exist.
        return False
    return crc32c(memoryview(data)[position + CRC_FROM : end]) == header.crc


def check_incoming(buf: Buffer, max_bytes: int = MAX_BATCH) -> BatchHeader:
    """Check the bytes that a client wants to append: exactly one whole batch, and no control batch. Raises
    InvalidBatch.
    """
    header = parse_header(buf)
    if header.magic != 2:
        raise InvalidBatch("bad_magic", f"expected magic 2, found {header.magic}")
    if len(buf) > MAX_BATCH:
        raise InvalidBatch(
            "too_large", f"a batch of {len(buf)} bytes is larger than {MAX_BATCH}, the most in any topic"
        )
    if len(buf) > max_bytes:
        raise InvalidBatch("too_large", f"a batch of {len(buf)} bytes is larger than {max_bytes} (max.message.bytes)")
    if header.size != len(buf):
        raise InvalidBatch("bad_length", f"the batch says it has {header.size} bytes, found {len(buf)}")
    if header.count < 1 or header.count != header.last_offset_delta + 1:
        raise InvalidBatch("bad_count", f"{header.count} records do not fill {header.last_offset_delta + 1} offsets")
    if header.count > MAX_BATCH_RECORDS:
        raise InvalidBatch("too_large", f"a batch has at most {MAX_BATCH_RECORDS} records, found {header.count}")
    if header.attributes & CONTROL:
        raise InvalidBatch("control", "control batches are written by brokers only")
    if header.attributes & _COMPRESSION > ZSTD:
        raise InvalidBatch("malformed", f"compression {header.compression} is not known")
    if not check_crc(buf, header):
        raise InvalidBatch("bad_crc", f"the CRC of the batch is not {header.crc:#010x}")
    return header


def patch(buf: bytearray | memoryview, base_offset: int, leader_epoch: int) -> None:
    """Set the base offset and the leader epoch of a batch. Both fields are outside of the CRC."""
    _BASE_OFFSET.pack_into(buf, 0, base_offset)
    _LEADER_EPOCH.pack_into(buf, 12, leader_epoch)


def set_max_timestamp(buf: bytearray | memoryview, header: BatchHeader, timestamp: int, *, append_time: bool) -> None:
    """Set the max timestamp of a batch, whether it counts for all records, and the new CRC."""
    attributes = header.attributes & ~_LOG_APPEND_TIME | (_LOG_APPEND_TIME if append_time else 0)
    HEADER.pack_into(buf, 0, *astuple(replace(header, attributes=attributes, max_timestamp=timestamp)))
    _CRC.pack_into(buf, CRC_FROM - _CRC.size, crc32c(memoryview(buf)[CRC_FROM:]))


def iter_headers(data: Buffer) -> Iterator[tuple[int, BatchHeader]]:
    """Yield (position, header) of each whole batch in `data`. Raises InvalidBatch for anything else."""
    position = 0
    while position < len(data):
        header = parse_header(data, position)
        fault = header_fault(header)
        if fault:
            raise InvalidBatch("bad_magic" if header.magic != 2 else "malformed", f"at byte {position}: {fault}")
        end = position + 12 + header.length
        if end > len(data):
            raise InvalidBatch(
                "bad_length", f"at byte {position}: {header.size} bytes expected, {len(data) - position} left"
            )
        yield position, header
        position = end


# Encoding


def _encode_any(records: Sequence[RawRecord], base_timestamp: int, default: int) -> bytes:
    out: list[bytes] = []
    for delta, (key, value, headers, timestamp, _) in enumerate(records):
        own = timestamp if timestamp >= 0 else default
        parts = [b"\0", varint(own - base_timestamp), varint(delta)]
        for field in (key, value):
            parts += (b"\x01",) if field is None else (varint(len(field)), field)
        parts.append(varint(len(headers)))
        for name, content in headers:
            encoded = name.encode()
            parts += (varint(len(encoded)), encoded)
            parts += (b"\x01",) if content is None else (varint(len(content)), content)
        record = b"".join(parts)
        out += (varint(len(record)), record)
    return b"".join(out)


def _encode_records(records: Sequence[RawRecord], default: int) -> tuple[bytes, int, int]:
    """Return the encoded records, and their first and largest timestamps."""
    timestamp = records[0][3]
    base = timestamp if timestamp >= 0 else default
    body = encode_plain(records, timestamp)
    if body is None:
        largest = max(default if other[3] < 0 else other[3] for other in records)
        return _encode_any(records, base, default), base, largest
    return body, base, base


def encode_batch(
    records: Sequence[RawRecord],
    *,
    timestamp: int = -1,
    base_offset: int = 0,
    leader_epoch: int = -1,
    producer_id: int = -1,
    producer_epoch: int = -1,
    base_sequence: int = -1,
    compression: int = NO_COMPRESSION,
    transactional: bool = False,
    control: bool = False,
) -> bytes:
    """Encode at least one record as a batch. Offsets are consecutive from `base_offset`; the `offset` of the records is
    ignored.

    Records without a timestamp (-1) get `timestamp`.
    """
    if not records:
        raise ValueError("a batch has at least one record")
    attributes = compression | (_TRANSACTIONAL if transactional else 0) | (CONTROL if control else 0)
    body, first, largest = _encode_records(records, timestamp)
    writer = (producer_id, producer_epoch, base_sequence)
    return _sealed(body, len(records), attributes, (first, largest), writer, base_offset, leader_epoch)


def encode_plain_batch(
    body: bytes,
    count: int,
    *,
    timestamp: int,
    writer: tuple[int, int, int] = (-1, -1, -1),
    compression: int = 0,
    transactional: bool = False,
) -> bytes:
    """Make a batch of `count` plain records that `PlainEncoder` has encoded. All have the same timestamp.

    `writer` is the producer id, the producer epoch and the base sequence.
    """
    return _sealed(body, count, compression | (_TRANSACTIONAL if transactional else 0), (timestamp, timestamp), writer)


def _sealed(
    body: bytes,
    count: int,
    attributes: int,
    timestamps: tuple[int, int],
    writer: tuple[int, int, int],
    base_offset: int = 0,
    leader_epoch: int = -1,
) -> bytes:
    if attributes & _COMPRESSION:
        body = compress(body, attributes & _COMPRESSION)
    covered = _COVERED.pack(attributes, count - 1, *timestamps, *writer, count)
    crc = crc32c(body, crc32c(covered))
    return b"".join((_PREFIX.pack(base_offset, len(covered) + len(body) + 9, leader_epoch, 2, crc), covered, body))


def rebuild(header: BatchHeader, records: bytes, count: int) -> bytes:
    """Return a batch with the same offsets and other records. `records` are already encoded and compressed. Without
    records the batch is only a header.
    """
    attributes = header.attributes if count else header.attributes & ~(_COMPRESSION | DELETE_HORIZON)
    covered = HEADER.pack(*astuple(replace(header, attributes=attributes, count=count)))[CRC_FROM:]
    crc = crc32c(records, crc32c(covered))
    prefix = _PREFIX.pack(header.base_offset, len(covered) + len(records) + 9, header.leader_epoch, 2, crc)
    return b"".join((prefix, covered, records))


# Decoding


class Columns(NamedTuple):
    """The fields of a batch's records, one column for each field. Combine them with `zip` to create many objects
    fast.
    """

    keys: Iterable[bytes | None]
    values: Iterable[bytes | None]
    headers: Iterable[tuple[tuple[str, bytes | None], ...]]
    timestamps: Iterable[int]
    offsets: Iterable[int]


def decode_columns(data: Buffer) -> Columns:
    """Decode the records of exactly one batch, after a check of its CRC and counts. Raises only InvalidBatch.

    Some of the columns are endless, so iterate over them with `zip`.
    """
    header = parse_header(data)
    fault = header_fault(header)
    if fault:
        raise InvalidBatch("bad_magic" if header.magic != 2 else "malformed", fault)
    if header.size != len(data):
        raise InvalidBatch("bad_length", f"the batch says it has {header.size} bytes, found {len(data)}")
    if not check_crc(data, header):
        raise InvalidBatch("bad_crc", f"the CRC of the batch is not {header.crc:#010x}")
    packed = memoryview(data)[HEADER_SIZE:]
    body = b"\0" + (decompress(bytes(packed), header.compression) if header.compression else packed)
    if header.count * _SMALLEST_RECORD > len(body) - 1:
        raise InvalidBatch("bad_count", f"{header.count} records cannot be in {len(body) - 1} bytes")
    plain = decode_plain(body, header.count)
    if plain is not None:
        time = header.max_timestamp if header.append_time else header.base_timestamp
        return Columns(*plain, itertools.repeat(()), itertools.repeat(time), itertools.count(header.base_offset))
    body = body[1:]
    try:
        records = _decode_records(body, header)
    except IndexError:
        raise InvalidBatch("malformed", "a record goes beyond the end of its batch") from None
    return Columns(*zip(*records, strict=True)) if records else Columns((), (), (), (), ())


def decode_batch(data: Buffer) -> list[Record]:
    """Decode the records of exactly one batch. Raises only InvalidBatch."""
    return list(map(partial(_new_record, Record), zip(*decode_columns(data), strict=False)))


_new_record: Callable[[type[Record], Iterable[object]], Record] = tuple.__new__


def long_varint(body: bytes, position: int) -> tuple[int, int]:
    """Return the zigzag varint at a position, and the position after it. Raises IndexError at the end of the body, and
    InvalidBatch if the varint is too long.
    """
    value = body[position]
    position += 1
    if value < 128:
        return (value >> 1) ^ -(value & 1), position
    value, shift = value - 128, 7
    while True:
        byte = body[position]
        position += 1
        value |= (byte & 127) << shift
        if byte < 128:
            return (value >> 1) ^ -(value & 1), position
        shift += 7
        if shift > 63:
            raise InvalidBatch("malformed", "a varint has more than ten bytes")


def _bytes_at(body: bytes, position: int) -> tuple[bytes | None, int]:
    length, position = long_varint(body, position)
    if length == -1:
        return None, position
    if length < 0 or position + length > len(body):
        raise InvalidBatch("malformed", f"a field of {length} bytes goes beyond the end of its batch")
    return body[position : position + length], position + length


def _decode_headers(body: bytes, position: int, count: int) -> tuple[tuple[tuple[str, bytes | None], ...], int]:
    if not 0 <= count <= len(body) // 2:
        raise InvalidBatch("malformed", f"a record cannot have {count} headers")
    headers: list[tuple[str, bytes | None]] = []
    for _ in range(count):
        name, position = _bytes_at(body, position)
        value, position = _bytes_at(body, position)
        if name is None:
            raise InvalidBatch("malformed", "a header has no name")
        headers.append((name.decode(errors="replace"), value))  # as Java does: brokers accept any bytes in a name
    return tuple(headers), position


def _decode_records(body: bytes, header: BatchHeader) -> list[RawRecord]:
    records: list[RawRecord] = []
    position, size, previous, last_delta = 0, len(body), -1, header.last_offset_delta
    base_offset, base_timestamp = header.base_offset, header.base_timestamp
    append_time = header.max_timestamp if header.attributes & _LOG_APPEND_TIME else None
    key: bytes | None
    value: bytes | None
    make = records.append
    # One-byte varints are decoded inline: a function call would take more time than the rest of the loop.
    for _ in range(header.count):
        byte = body[position]
        if byte < 128:
            length, position = (byte >> 1) ^ -(byte & 1), position + 1
        else:
            length, position = long_varint(body, position)
        end = position + length
        if length < _SMALLEST_RECORD - 1 or end > size:
            raise InvalidBatch("malformed", f"a record of {length} bytes does not fit in its batch")
        byte = body[position + 1]  # the byte after the attributes, which are unused
        if byte < 128:
            timestamp, position = (byte >> 1) ^ -(byte & 1), position + 2
        else:
            timestamp, position = long_varint(body, position + 1)
        byte = body[position]
        if byte < 128:
            delta, position = (byte >> 1) ^ -(byte & 1), position + 1
        else:
            delta, position = long_varint(body, position)
        if not previous < delta <= last_delta:
            raise InvalidBatch("malformed", f"offset delta {delta} after {previous} of {last_delta}")
        previous = delta
        key = value = None
        byte = body[position]
        if byte < 128 and not byte & 1:
            start = position + 1
            position = start + (byte >> 1)
            key = body[start:position]
        elif byte == 1:
            position += 1
        else:
            key, position = _bytes_at(body, position)
        byte = body[position]
        if byte < 128 and not byte & 1:
            start = position + 1
            position = start + (byte >> 1)
            value = body[start:position]
        elif byte == 1:
            position += 1
        else:
            value, position = _bytes_at(body, position)
        headers: tuple[tuple[str, bytes | None], ...] = ()
        if body[position] == 0:
            position += 1
        else:
            count, position = long_varint(body, position)
            headers, position = _decode_headers(body, position, count)
        if position != end:
            raise InvalidBatch("malformed", f"a record of {length} bytes ends {position - end} bytes off")
        time = base_timestamp + timestamp if append_time is None else append_time
        make((key, value, headers, time, base_offset + delta))
    if position != size:
        raise InvalidBatch("bad_count", f"{size - position} bytes are left after {header.count} records")
    return records
