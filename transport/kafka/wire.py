"""The data types of the Kafka protocol: integers, strings, arrays and tagged fields, in the old and the flexible
encoding.

The old encoding has lengths with a fixed size. The flexible encoding has varints as lengths, and tagged fields at the
end of each structure (KIP-482). `Reader` and `Writer` use the old encoding, `CompactReader` and `CompactWriter` the
flexible one. The generated files in `messages/` define the fields, and work with both encodings.

A reader may get any bytes, and raises only `Malformed`. It checks each length against the remaining bytes before it
uses the length. For example, it creates an array of n elements only if n times the smallest size of an element fits
into the rest. `MAX_ELEMENTS` limits the memory that a small message can occupy. Record batches are slices of the frame
and never copied.
"""

from __future__ import annotations

import struct
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, TypeVar

import msgspec

from ...storage.disk.interface import Buffer
from ...storage.log.stored_records import StoredRecords

MAX_ELEMENTS = 200_000
"""The most elements in all arrays of one message. Without this limit, half a megabyte could become half a million
objects. A full fetch of 10,000 partitions has 10,000 elements.
"""

MAX_STRING = 32_767
"""The most bytes of a string, as in Kafka."""

INLINE = 16 << 10
"""Record batches up to this number of bytes are copied into the response. For larger ones a separate buffer
is cheaper.
"""

NO_UUID = bytes(16)

_INT16 = struct.Struct(">h")
_UINT16 = struct.Struct(">H")
_INT32 = struct.Struct(">i")
_INT64 = struct.Struct(">q")
_FLOAT64 = struct.Struct(">d")


Records = Buffer | StoredRecords
"""The record batches of a response. They are in memory, or still in the log."""

T = TypeVar("T")


class Malformed(ValueError):
    """The bytes are not a valid message. The text says what was expected and what was found."""


class Schema(msgspec.Struct, gc=False):
    """The base class of all generated structures. When a structure is written, fields that do not exist in the version
    are left out.
    """


class Reader:
    """Reads a message in the old encoding. Reading stops at `end`."""

    __slots__ = ("_elements_left", "data", "end", "position")

    def __init__(self, data: memoryview, position: int = 0) -> None:
        self.data = data
        self.position = position
        self.end = len(data)
        # the number of elements that may still follow; shared with the readers of tagged fields
        self._elements_left = [MAX_ELEMENTS]

    # --- Fixed sizes ---

    def _take(self, size: int) -> int:
        """Skip `size` bytes, and return their position."""
        position = self.position
        if size > self.end - position:
            raise Malformed(f"{size} bytes expected at byte {position}, {self.end - position} left")
        self.position = position + size
        return position

    def int8(self) -> int:
        value = self.data[self._take(1)]
        return value - 256 if value > 127 else value

    def boolean(self) -> bool:
        return self.data[self._take(1)] != 0

    def int16(self) -> int:
        value: int = _INT16.unpack_from(self.data, self._take(2))[0]
        return value

    def uint16(self) -> int:
        value: int = _UINT16.unpack_from(self.data, self._take(2))[0]
        return value

    def int32(self) -> int:
        value: int = _INT32.unpack_from(self.data, self._take(4))[0]
        return value

    def int64(self) -> int:
        value: int = _INT64.unpack_from(self.data, self._take(8))[0]
        return value

    def float64(self) -> float:
        value: float = _FLOAT64.unpack_from(self.data, self._take(8))[0]
        return value

    def uuid(self) -> bytes:
        position = self._take(16)
        return bytes(self.data[position : position + 16])

    def present(self) -> bool:
        """Return whether a nullable structure is present."""
        return self.int8() >= 0

    # --- Values with a length; the length -1 means null ---

    def _string_length(self) -> int:
        return self.int16()

    def _length(self) -> int:
        return self.int32()

    def string(self) -> str:
        value = self.nullable_string()
        if value is None:
            raise Malformed(f"the string at byte {self.position} must not be null")
        return value

    def nullable_string(self) -> str | None:
        length = self._string_length()
        if length < 0:
            return None
        if length > MAX_STRING:
            raise Malformed(f"a string of {length} bytes is longer than {MAX_STRING}")
        position = self._take(length)
        try:
            return str(self.data[position : position + length], "utf-8")
        except UnicodeDecodeError:
            raise Malformed(f"the string at byte {position} is not UTF-8") from None

    def binary(self) -> bytes:
        return bytes(self.records())

    def nullable_binary(self) -> bytes | None:
        value = self.nullable_records()
        return None if value is None else bytes(value)

    def records(self) -> Buffer:
        value = self.nullable_records()
        if value is None:
            raise Malformed(f"the bytes at byte {self.position} must not be null")
        return value

    def nullable_records(self) -> Buffer | None:
        length = self._length()
        if length < 0:
            return None
        position = self._take(length)
        return self.data[position : position + length]

    def array(self, least: int, read: Callable[[Reader, int], T], version: int) -> list[T]:
        """Read an array of structures. `least` is the smallest size of a structure in bytes."""
        return [read(self, version) for _ in range(self._not_null(self._elements(least)))]

    def nullable_array(self, least: int, read: Callable[[Reader, int], T], version: int) -> list[T] | None:
        count = self._elements(least)
        return None if count < 0 else [read(self, version) for _ in range(count)]

    def values(self, least: int, read: Callable[[Reader], T]) -> list[T]:
        """Read an array of plain values, such as integers or strings. `least` is the smallest size of a
        value in bytes.
        """
        return [read(self) for _ in range(self._not_null(self._elements(least)))]

    def nullable_values(self, least: int, read: Callable[[Reader], T]) -> list[T] | None:
        count = self._elements(least)
        return None if count < 0 else [read(self) for _ in range(count)]

    def _elements(self, least: int) -> int:
        count = self._length()
        if count < 0:
            return -1
        if count * least > self.end - self.position:
            raise Malformed(f"{count} elements cannot be in the {self.end - self.position} bytes that are left")
        self._count(count)
        return count

    def _not_null(self, count: int) -> int:
        if count < 0:
            raise Malformed(f"the array at byte {self.position} must not be null")
        return count

    def _count(self, elements: int) -> None:
        self._elements_left[0] -= elements
        if self._elements_left[0] < 0:
            raise Malformed(f"a message has at most {MAX_ELEMENTS} elements")

    # --- The end of a structure ---

    def tags(self) -> Sequence[tuple[int, Reader]]:
        """Read the tagged fields. Return their numbers, each with a reader for the value. Callers ignore unknown
        numbers.
        """
        return ()


class CompactReader(Reader):
    """Reads a message in the flexible encoding."""

    __slots__ = ()

    def varint(self) -> int:
        """Read an unsigned varint of up to 32 bits."""
        value = self.data[self._take(1)]
        if value < 128:
            return value
        value &= 127
        for shift in (7, 14, 21, 28):
            byte = self.data[self._take(1)]
            value |= (byte & 127) << shift
            if byte < 128:
                return value
        raise Malformed(f"the varint at byte {self.position} has more than five bytes")

    def _string_length(self) -> int:
        return self.varint() - 1

    def _length(self) -> int:
        return self.varint() - 1

    def tags(self) -> Sequence[tuple[int, Reader]]:
        count = self.varint()
        if not count:
            return ()
        if count * 2 > self.end - self.position:
            raise Malformed(f"{count} tagged fields cannot be in {self.end - self.position} bytes")
        self._count(count)
        found: list[tuple[int, Reader]] = []
        last = -1
        for _ in range(count):
            tag = self.varint()
            if tag <= last:
                raise Malformed(f"tagged field {tag} comes after {last}")
            last = tag
            size = self.varint()
            found.append((tag, self._part(size)))
        return found

    def _part(self, size: int) -> CompactReader:
        """Return a reader that is limited to the next `size` bytes."""
        position = self._take(size)
        part = CompactReader(self.data, position)
        part.end = position + size
        part._elements_left = self._elements_left
        return part


ELEMENTS_PER_SLICE = 100


class Writer:
    """Writes a message in the old encoding. A `sliced` writer leaves the elements of long arrays to `finish`."""

    __slots__ = ("_buffer", "_long_arrays", "_parts")

    def __init__(self, *, sliced: bool = False) -> None:
        self._buffer = bytearray()
        self._parts: list[Records] = []
        # The elements that are still to be written, with their place in `_parts`. None: the writer is not sliced.
        self._long_arrays: list[tuple[int, Sequence[Any], Callable[[Writer, Any, int], None], int]] | None = (
            [] if sliced else None
        )

    async def finish(self, next_turn: Callable[[], Awaitable[None]]) -> list[Records]:
        """Write the long arrays, one slice in each turn. Return the message in parts."""
        for place, values, write, version in reversed(self._long_arrays or ()):
            pieces: list[Records] = []
            for at in range(0, len(values), ELEMENTS_PER_SLICE):
                await next_turn()
                piece = type(self)(sliced=True)
                for value in values[at : at + ELEMENTS_PER_SLICE]:
                    write(piece, value, version)
                pieces += await piece.finish(next_turn)
            self._parts[place:place] = pieces
        return self.parts()

    def parts(self) -> list[Records]:
        """Return the message in parts, which must be sent one after the other."""
        return [*self._parts, self._buffer] if self._buffer or not self._parts else self._parts

    def buffers(self) -> list[Buffer]:
        """Return the parts of a message whose record batches are all in memory."""
        parts = self.parts()
        buffers = [part for part in parts if not isinstance(part, StoredRecords)]
        assert len(buffers) == len(parts), "only the records of a response may be read later"
        return buffers

    # --- Fixed sizes ---

    def int8(self, value: int) -> None:
        self._buffer.append(value & 255)

    def boolean(self, value: bool) -> None:
        self._buffer.append(value)

    def int16(self, value: int) -> None:
        self._buffer += _INT16.pack(value)

    def uint16(self, value: int) -> None:
        self._buffer += _UINT16.pack(value)

    def int32(self, value: int) -> None:
        self._buffer += _INT32.pack(value)

    def int64(self, value: int) -> None:
        self._buffer += _INT64.pack(value)

    def float64(self, value: float) -> None:
        self._buffer += _FLOAT64.pack(value)

    def uuid(self, value: bytes) -> None:
        assert len(value) == 16, f"a UUID has 16 bytes, not {len(value)}"
        self._buffer += value

    def present(self, value: object) -> None:
        """Write whether a nullable structure follows. It is absent if `value` is None."""
        self._buffer.append(255 if value is None else 1)

    # --- Values with a length; the length -1 means null ---

    def _string_length(self, length: int) -> None:
        self._buffer += _INT16.pack(length)

    def _length(self, length: int) -> None:
        self._buffer += _INT32.pack(length)

    def string(self, value: str) -> None:
        encoded = value.encode()
        self._string_length(len(encoded))
        self._buffer += encoded

    def nullable_string(self, value: str | None) -> None:
        if value is None:
            self._string_length(-1)
        else:
            self.string(value)

    def binary(self, value: Buffer) -> None:
        self._length(len(value))
        self._buffer += value

    def nullable_binary(self, value: Buffer | None) -> None:
        if value is None:
            self._length(-1)
        else:
            self.binary(value)

    def records(self, value: Records) -> None:
        """Write record batches. Large ones are not copied, and batches in the log are read later."""
        if not isinstance(value, StoredRecords) and len(value) <= INLINE:
            self.binary(value)
            return
        self._length(len(value))
        self._parts += (self._buffer, value)
        self._buffer = bytearray()

    def nullable_records(self, value: Records | None) -> None:
        if value is None:
            self._length(-1)
        else:
            self.records(value)

    def array(self, values: Sequence[T], write: Callable[[Writer, T, int], None], version: int) -> None:
        """Write an array of structures."""
        self._length(len(values))
        if len(values) > ELEMENTS_PER_SLICE and self._long_arrays is not None:
            self._parts.append(self._buffer)
            self._buffer = bytearray()
            self._long_arrays.append((len(self._parts), values, write, version))
            return
        for value in values:
            write(self, value, version)

    def nullable_array(self, values: Sequence[T] | None, write: Callable[[Writer, T, int], None], version: int) -> None:
        if values is None:
            self._length(-1)
        else:
            self.array(values, write, version)

    def values(self, values: Sequence[T], write: Callable[[Writer, T], None]) -> None:
        """Write an array of plain values, such as integers or strings."""
        self._length(len(values))
        for value in values:
            write(self, value)

    def nullable_values(self, values: Sequence[T] | None, write: Callable[[Writer, T], None]) -> None:
        if values is None:
            self._length(-1)
        else:
            self.values(values, write)

    # --- The end of a structure ---

    def field(self) -> Writer:
        """Return a new writer for the value of a tagged field."""
        return type(self)()

    def tags(self, fields: Sequence[tuple[int, Writer]] = ()) -> None:
        """Write the tagged fields, which must be in the order of their numbers. The old encoding has none."""


class CompactWriter(Writer):
    """Writes a message in the flexible encoding."""

    __slots__ = ()

    def varint(self, value: int) -> None:
        """Write an unsigned varint."""
        while value > 127:
            self._buffer.append(value & 127 | 128)
            value >>= 7
        self._buffer.append(value)

    def _string_length(self, length: int) -> None:
        self.varint(length + 1)

    def _length(self, length: int) -> None:
        self.varint(length + 1)

    def tags(self, fields: Sequence[tuple[int, Writer]] = ()) -> None:
        self.varint(len(fields))
        for tag, field in fields:
            value = b"".join(field.buffers())
            self.varint(tag)
            self.varint(len(value))
            self._buffer += value
