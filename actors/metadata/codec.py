"""Encodes metadata records. Each decision is one Kafka record batch, and its values are tagged structs in msgpack.

The log sets the base offset and the leader epoch of a batch later; its CRC does not include them. So the controller
need not know them when it encodes a decision.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import reduce
from operator import or_

import msgspec

from ...storage.disk.interface import Buffer
from ...storage.records.batch import InvalidBatch, Record, check_crc, decode_batch, encode_batch, iter_headers
from ..levels import HIGHEST_LEVEL
from .records import LevelRaised, MetadataRecord

RECORDS = tuple(MetadataRecord.__subclasses__())

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[MetadataRecord] = msgspec.msgpack.Decoder(reduce(or_, RECORDS))


class UnreadableMetadata(Exception):
    """This release cannot read committed metadata: a newer release wrote it, or it is corrupted. The node stops."""


def encode_records(
    records: Sequence[MetadataRecord], *, base_offset: int = 0, leader_epoch: int = -1, timestamp: int = -1
) -> bytes:
    """Encode the records of one decision as one batch, which is applied as a whole."""
    assert records, "a decision without records is not written"
    return encode_batch(
        [Record(None, _encoder.encode(record), timestamp=timestamp) for record in records],
        base_offset=base_offset,
        leader_epoch=leader_epoch,
    )


def decode_batches(data: Buffer) -> list[tuple[int, int, list[MetadataRecord]]]:
    """Return every batch as (first offset, epoch, records). Raises `InvalidBatch` if the bytes are damaged, and
    `UnreadableMetadata` if a record has an unknown format.
    """
    view = memoryview(data)
    batches = []
    for position, header in iter_headers(view):
        if not check_crc(view, header, position):
            raise InvalidBatch("bad_crc", f"the metadata batch at offset {header.base_offset} fails its CRC")
        batch = view[position : position + header.size]
        records = [_decode(record.value, header.base_offset) for record in decode_batch(batch)]
        batches.append((header.base_offset, header.leader_epoch, records))
    return batches


def _decode(value: bytes | None, offset: int) -> MetadataRecord:
    try:
        record = _decoder.decode(value or b"")
    except msgspec.DecodeError as error:
        raise UnreadableMetadata(f"a record of the metadata batch at {offset} cannot be read: {error}") from error
    if isinstance(record, LevelRaised) and record.level > HIGHEST_LEVEL:
        raise UnreadableMetadata(
            f"the metadata from offset {offset} on has level {record.level}, "
            f"this program knows {HIGHEST_LEVEL}: upgrade it"
        )
    return record
