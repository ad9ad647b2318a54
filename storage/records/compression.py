"""Compresses and decompresses the records of a batch, with the codecs and frames of Kafka.

Kafka frames snappy blocks as Xerial's Java library does. Some clients send one block without a frame.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from contextlib import suppress
from mmap import MAP_PRIVATE, mmap

import cramjam

from ..disk.interface import Buffer
from ..limits import MAX_DECOMPRESSED
from .errors import InvalidBatch

NO_COMPRESSION, GZIP, SNAPPY, LZ4, ZSTD = range(5)
COMPRESSIONS = {"none": NO_COMPRESSION, "gzip": GZIP, "snappy": SNAPPY, "lz4": LZ4, "zstd": ZSTD}

_XERIAL = b"\x82SNAPPY\x00"


_LZ4_MAGIC = b"\x04\x22\x4d\x18"
_LZ4_INDEPENDENT, _LZ4_BLOCK_CHECKSUM, _LZ4_SIZE, _LZ4_CHECKSUM = 0x20, 0x10, 0x08, 0x04


def check_lz4_frame(body: Buffer) -> None:
    """Refuse valid LZ4 that Kafka's Java clients cannot read: anything but one frame of independent blocks. Raises
    InvalidBatch.
    """
    if len(body) < 7 or body[:4] != _LZ4_MAGIC:
        raise InvalidBatch("malformed", "the records do not begin with an LZ4 frame")
    flags = body[4]
    if not flags & _LZ4_INDEPENDENT:
        raise InvalidBatch("malformed", "the LZ4 frame has linked blocks: Kafka's clients read only independent ones")
    position, checksum = 15 if flags & _LZ4_SIZE else 7, 4 if flags & _LZ4_BLOCK_CHECKSUM else 0
    while size := int.from_bytes(body[position : position + 4], "little") & 0x7FFF_FFFF:
        position += 4 + size + checksum
    if position + (8 if flags & _LZ4_CHECKSUM else 4) != len(body):
        raise InvalidBatch("malformed", "the records are not exactly one LZ4 frame")


def _independent_blocks(body: bytes) -> object:
    """Compress as an LZ4 frame with independent blocks. Kafka's Java clients refuse blocks that refer to earlier
    ones.
    """
    compressor = cramjam.lz4.Compressor(content_checksum=False, block_linked=False)
    compressor.compress(body)
    return compressor.finish()


_CODECS: dict[int, tuple[Callable[[bytes], object], Callable[[bytes, bytearray | mmap], int]]] = {
    GZIP: (cramjam.gzip.compress, cramjam.gzip.decompress_into),
    LZ4: (_independent_blocks, cramjam.lz4.decompress_into),
    ZSTD: (cramjam.zstd.compress, cramjam.zstd.decompress_into),
}


def compress(body: bytes, compression: int) -> bytes:
    """Compress the records of a batch. Raises ValueError for an unknown codec."""
    if compression == SNAPPY:
        parts = [_XERIAL, struct.pack(">ii", 1, 1)]
        for start in range(0, len(body), 32 << 10):
            block = bytes(cramjam.snappy.compress_raw(body[start : start + (32 << 10)]))
            parts += (struct.pack(">i", len(block)), block)
        return b"".join(parts)
    if compression not in _CODECS:
        raise ValueError(f"compression {compression} is not known")
    return bytes(memoryview(_CODECS[compression][0](body)))  # type: ignore[arg-type]


def decompress(body: bytes, compression: int) -> bytes:
    """Decompress the records of a batch, up to MAX_DECOMPRESSED bytes. Raises InvalidBatch."""
    try:
        if compression == SNAPPY:
            return _decompress_snappy(body)
        if compression not in _CODECS:
            raise InvalidBatch("malformed", f"compression {compression} is not known")
        return _decompress_into(_CODECS[compression][1], body)
    except cramjam.DecompressionError as error:
        raise InvalidBatch("malformed", f"the batch does not decompress: {error}") from None


def _decompress_into(into: Callable[[bytes, bytearray | mmap], int], body: bytes) -> bytes:
    """Decompress into a buffer of a guessed size, and after an error into one of the largest allowed size. That one is
    a mapping, so only the pages that are written take memory.
    """
    guess = 65536 + 8 * len(body)
    if guess <= MAX_DECOMPRESSED // 16:
        out = bytearray(guess)
        with suppress(cramjam.DecompressionError):
            return bytes(memoryview(out)[: into(body, out)])
    with mmap(-1, MAX_DECOMPRESSED, MAP_PRIVATE) as pages:
        try:
            return pages[: into(body, pages)]
        except cramjam.DecompressionError as error:
            if "write whole buffer" in str(error):  # only the text tells a full buffer from invalid data
                raise _expands_too_far() from None
            raise


def _expands_too_far() -> InvalidBatch:
    return InvalidBatch("too_large", f"the batch decompresses to more than {MAX_DECOMPRESSED} bytes")


def _decompress_snappy(body: bytes) -> bytes:
    if not body.startswith(_XERIAL):
        return _snappy_block(body, MAX_DECOMPRESSED)
    parts: list[bytes] = []
    position, room = 16, MAX_DECOMPRESSED
    while position < len(body):
        if len(body) - position < 4:
            raise InvalidBatch("malformed", "a snappy block has no length")
        (length,) = struct.unpack_from(">i", body, position)
        position += 4
        if not 0 < length <= len(body) - position:
            raise InvalidBatch("malformed", f"a snappy block of {length} bytes does not fit in its batch")
        parts.append(_snappy_block(body[position : position + length], room))
        room -= len(parts[-1])
        position += length
    return b"".join(parts)


def _snappy_block(block: bytes, room: int) -> bytes:
    size = int(cramjam.snappy.decompress_raw_len(block))
    if size > room:
        raise _expands_too_far()
    return bytes(memoryview(cramjam.snappy.decompress_raw(block)))
