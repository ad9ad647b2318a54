"""The aborted transactions of one log, in the order of their markers. Readers of committed records get a part of them.

The index is in memory, with 32 bytes for each abort. The file `aborts` only saves the replay of the whole log. It
exists from the first abort on, and is a chain of blocks:

    CRC-32C of the rest (uint32), number of entries (uint32), first offset and end offset (int64)
    each entry: producer id, first offset, offset of the marker, last stable offset after the marker (int64)

A block has all aborts whose markers lie between its two offsets, and begins where the block before it ends. Other
indexes are hints, but a short index of aborts would show aborted records. So the log saves the index before each
producer snapshot, and the snapshot names its last abort. Recovery uses a snapshot only if the valid blocks reach from
the log start beyond this abort. It takes the entries below the snapshot, and finds the later ones in the log. So a
truncation need not change the file: the next snapshot does that.
"""

from __future__ import annotations

import struct
from bisect import bisect_left
from collections.abc import Container, Iterator
from typing import NamedTuple

from crc32c import crc32c

from ..disk.interface import Disk, DiskReader

ABORTS = "aborts"

_CRC = struct.Struct(">I")
_BLOCK = struct.Struct(">Iqq")
_ENTRY = struct.Struct(">qqqq")


class Abort(NamedTuple):
    """An aborted transaction that has written to this log."""

    producer_id: int
    first_offset: int
    marker_offset: int
    stable_after: int  # no transaction with a later marker begins below this offset


class AbortIndex:
    """The aborts of one log, and how much of them its file has."""

    def __init__(self) -> None:
        self._entries = bytearray()
        self.start = 0  # aborts with a marker below this offset may be missing
        self.saved_to = 0  # the end offset of the last block in the file
        self.fault = ""  # why `read` did not use the whole file
        self._stale = False  # the file has something that the index has not, so no block may be appended

    def __len__(self) -> int:
        return len(self._entries) // _ENTRY.size

    def __iter__(self) -> Iterator[Abort]:
        return map(Abort._make, _ENTRY.iter_unpack(bytes(self._entries)))

    def _at(self, number: int) -> Abort:
        return Abort._make(_ENTRY.unpack_from(self._entries, number * _ENTRY.size))

    def _count_below(self, offset: int) -> int:
        return bisect_left(range(len(self)), offset, key=lambda number: self._at(number).marker_offset)

    def add(self, abort: Abort) -> None:
        self._entries += _ENTRY.pack(*abort)

    def overlapping(self, offset: int, end: int) -> list[Abort]:
        """Return the aborts that a reader of the offsets [offset, end) must know, by their first offsets."""
        found = []
        for number in range(self._count_below(offset), len(self)):
            abort = self._at(number)
            if abort.first_offset < end:
                found.append(abort)
            if abort.stable_after >= end:
                break
        return sorted(found, key=lambda abort: abort.first_offset)

    def truncate(self, offset: int) -> None:
        """Forget the aborts with a marker at `offset` or later."""
        del self._entries[self._count_below(offset) * _ENTRY.size :]
        self._stale = self._stale or self.saved_to > offset

    def clear(self) -> None:
        """Forget all aborts, because the log begins anew."""
        self.truncate(0)
        self.start = 0

    def trim(self, offset: int) -> None:
        """Forget the aborts with a marker below `offset`, once they are half of all: the file must be written again."""
        count = self._count_below(offset)
        if count and 2 * count >= len(self):
            del self._entries[: count * _ENTRY.size]
            self.start, self._stale = offset, True

    def remove(self, markers: Container[int]) -> None:
        """Forget the aborts with a marker at one of these offsets."""
        kept = b"".join(_ENTRY.pack(*abort) for abort in self if abort.marker_offset not in markers)
        if len(kept) < len(self._entries):
            self._entries, self._stale = bytearray(kept), True

    def save(self, disk: Disk, directory: str, end: int) -> None:
        """Make the file right for all offsets below `end`, the log end. May raise DiskFull."""
        path = f"{directory}/{ABORTS}"
        if self._stale:
            disk.replace(path, _block(self.start, end, self._entries))
        elif unsaved := self._entries[self._count_below(self.saved_to) * _ENTRY.size :]:
            disk.append(path, _block(self.saved_to, end, unsaved))
        else:
            return
        self.saved_to, self._stale = end, False

    @classmethod
    def read(cls, reader: DiskReader, directory: str, log_start: int) -> AbortIndex:
        """Read the valid blocks of the file. The result has all aborts from `log_start` up to its `saved_to`."""
        index, path = cls(), f"{directory}/{ABORTS}"
        size = reader.size(path)
        data, position = memoryview(reader.read(path, 0, size) if size else b""), 0
        while position < len(data) and not index.fault:
            body = position + _CRC.size
            if len(data) < body + _BLOCK.size:
                index.fault = f"the block at byte {position} is cut off"
                break
            count, first, end = _BLOCK.unpack_from(data, body)
            following = body + _BLOCK.size + count * _ENTRY.size
            if following > len(data) or crc32c(data[body:following]) != _CRC.unpack_from(data, position)[0]:
                index.fault = f"the CRC of the block at byte {position} is wrong"
            elif first != index.saved_to if position else first > log_start:
                index.fault = f"the aborts before offset {first} are missing"
            else:
                index._entries += data[body + _BLOCK.size : following]
                index.start, index.saved_to = index.start if position else first, end
                position = following
        index._stale = bool(index.fault)
        return index


def _block(first: int, end: int, entries: bytearray) -> bytes:
    body = _BLOCK.pack(len(entries) // _ENTRY.size, first, end) + entries
    return _CRC.pack(crc32c(body)) + body
