"""Finds records in a batch by their timestamps or their bytes, without making an object of any record."""

from __future__ import annotations

from collections.abc import Sequence
from re import Pattern

from msgspec.structs import replace

from ..disk.interface import Buffer
from . import compiled
from .batch import BatchHeader, InvalidBatch, long_varint, parse_header, rebuild
from .keys import body_of


def first_record_from(body: bytes, header: BatchHeader, timestamp: int, offset: int) -> tuple[int, int] | None:
    """Return (offset, timestamp) of the first record that is at least at this timestamp and this offset. `body` has
    the records of the batch, decompressed. Raises InvalidBatch.
    """
    base = header.base_timestamp
    least = -1 << 64 if header.append_time else timestamp - base
    skipped, at = compiled.record_loops.skip_earlier(body, header.count, least) if compiled.IN_USE else (0, 0)
    # A zigzag varint below this number is too early, also if it is negative. So most need not be decoded.
    early = max(0, 2 * least)
    try:
        for _ in range(skipped, header.count):
            if (size := body[at]) < 128:
                stamp_at = at + 2  # after the length and the attributes
                at += 1 + (size >> 1)
            elif (high := body[at + 1]) < 128:
                stamp_at = at + 3
                at += (size >> 1) + (high << 6) - 62
            else:
                size, at = long_varint(body, at)
                stamp_at, at = at + 1, at + max(size, 0)
            if (low := body[stamp_at]) < 128:
                if low < early:
                    continue
            elif (high := body[stamp_at + 1]) < 128 and low - 128 + (high << 7) < early:
                continue
            stamp, delta_at = long_varint(body, stamp_at)
            if stamp >= least and (found := header.base_offset + long_varint(body, delta_at)[0]) >= offset:
                return found, header.max_timestamp if header.append_time else base + stamp
    except IndexError:
        raise InvalidBatch("malformed", "a record goes beyond the end of its batch") from None
    return None


def tail_from(batch: Buffer, offset: int) -> Buffer:
    """Return a batch with at least the records from this offset on. A malformed one stays as it is, for its reader."""
    header = parse_header(batch)
    kept, at = header.next_offset - offset, 0
    if not 0 < kept < header.count // 2:
        return batch
    try:
        body = body_of(batch, header)
        for _ in range(header.count - kept):
            length, start = long_varint(body, at)
            at = start + max(length, 0)
    except (IndexError, InvalidBatch):
        return batch
    return rebuild(replace(header, attributes=header.attributes - header.compression), body[at:], kept)


def records_with(body: bytes, patterns: Sequence[Pattern[bytes]], *, or_frames: bool) -> list[bytes]:
    """Return the encoded records that have all patterns. With `or_frames`, also those whose key or value has at least
    five bytes and begins with a zero. The result may have other records too. Raises InvalidBatch.
    """
    found, at, size, find = [], 0, len(body), body.find

    def next_hit(start: int) -> int:
        """No record that ends before this position has all patterns."""
        hits = (pattern.search(body, start) for pattern in patterns)
        return max((hit.start() if hit else size for hit in hits), default=start)

    hit = next_hit(0)
    try:
        while at < size and (or_frames or hit < size):
            first = at
            if (low := body[at]) < 128:
                start = at + 1
                at = start + (low >> 1)
            elif (high := body[at + 1]) < 128:
                start = at + 2
                at += (low >> 1) + (high << 6) - 62
            else:
                length, start = long_varint(body, at)
                at = start + max(length, 0)
            if hit < at:
                found.append(body[first:at])
                hit = next_hit(at)
            elif or_frames and find(0, start + 4, at - 5) >= 0:  # four bytes come before a key, and one after a value
                found.append(body[first:at])
    except IndexError:
        at = size + 1
    if at > size:
        raise InvalidBatch("malformed", "a record goes beyond the end of its batch")
    return found
