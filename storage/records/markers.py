"""Transaction markers: control batches with one record, in Kafka's format.

The record has one header that Kafka does not write: the number of the transaction. Clients ignore it.

Only the transaction coordinator gives out the producer ids in `TRANSACTIONAL_IDS`, and leaders verify every batch with
such an id. Earlier releases stored batches with the transactional flag from any producer, and no marker follows them.
Their ids are outside of this range, so they count as plain batches.
"""

from __future__ import annotations

import struct
from typing import NamedTuple

from ..disk.interface import Buffer
from .batch import BatchHeader, InvalidBatch, Record, decode_batch, encode_batch, parse_header

TRANSACTIONAL_IDS = range(10**15, 2 * 10**15)  # below 2^53, for clients in JavaScript

_KEY = struct.Struct(">hh")  # version, type: 0 aborts and 1 commits
_VALUE = struct.Struct(">hi")  # version, coordinator epoch
_NUMBER = struct.Struct(">q")
_NUMBER_HEADER = "transaction"


class Marker(NamedTuple):
    """The end of a transaction in one partition."""

    producer_id: int
    producer_epoch: int
    commit: bool
    number: int
    coordinator_epoch: int


def in_transaction(header: BatchHeader) -> bool:
    """Whether a batch belongs to a transaction: it has its records, or is its marker."""
    return header.is_transactional and header.producer_id in TRANSACTIONAL_IDS


def is_marker(header: BatchHeader) -> bool:
    """Whether a batch ends a transaction."""
    return header.is_control and in_transaction(header)


def encode_marker(marker: Marker, timestamp: int) -> bytearray:
    """Return the batch of a marker, for `Log.append`."""
    assert marker.producer_id in TRANSACTIONAL_IDS, f"producer {marker.producer_id} has no transactions"
    key, value = _KEY.pack(0, marker.commit), _VALUE.pack(0, marker.coordinator_epoch)
    record = Record(key, value, ((_NUMBER_HEADER, _NUMBER.pack(marker.number)),), timestamp)
    batch = encode_batch(
        [record], producer_id=marker.producer_id, producer_epoch=marker.producer_epoch, transactional=True, control=True
    )
    return bytearray(batch)


def decode_marker(batch: Buffer) -> Marker:
    """Decode exactly one batch, after a check of its CRC. Raises InvalidBatch if it is no marker."""
    header = parse_header(batch)
    match decode_batch(batch):
        case [Record(bytes(key), bytes(value), [(name, bytes(number))])] if (
            is_marker(header)
            and key in (_KEY.pack(0, False), _KEY.pack(0, True))
            and (len(value), name, len(number)) == (_VALUE.size, _NUMBER_HEADER, _NUMBER.size)
        ):
            commit, coordinator_epoch = bool(_KEY.unpack(key)[1]), _VALUE.unpack(value)[1]
            return Marker(
                header.producer_id, header.producer_epoch, commit, _NUMBER.unpack(number)[0], coordinator_epoch
            )
    raise InvalidBatch("malformed", f"the batch at offset {header.base_offset} is no transaction marker")
