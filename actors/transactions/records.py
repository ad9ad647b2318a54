"""The records of `__transaction_state`. Keys and values are MessagePack, and the topic is compacted.

    key                 value
    (id, -1)            `Transaction`: the state of a transactional id
    (id, 0), (id, 1)    `Addition`: the partitions and groups that one request has added to a transaction
    ("", -1)            none; see `PROOF`

Each addition has a record of its own, so a transaction with n partitions writes n of them and not n². The next
transaction uses the same keys again.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from ...storage.records.batch import Record, decode_batch, encode_batch, iter_headers
from ..coordinator.runtime import UnreadableRecord
from ..messages.envelope import Partition
from ..messages.transactions import TransactionState

Participant = Partition | str
"""A partition with records of a transaction, or a group with its offsets."""

STATE = -1  # the slot of a `Transaction`


class Producer(NamedTuple):
    id: int
    epoch: int


NOBODY = Producer(-1, -1)


class Transaction(msgspec.Struct, frozen=True, array_like=True):
    """A transactional id with its present or last transaction. Times are those of the wall clock."""

    producer: Producer  # the only one that may go on
    timeout_ms: int
    state: TransactionState = TransactionState.EMPTY
    number: int = -1
    started_ms: int = -1
    updated_ms: int = -1
    previous: Producer = NOBODY  # the same client before its epoch was raised: it may not have the answer yet
    in_markers: Producer = NOBODY  # from the decision on; it differs from `producer` when the epochs are used up
    nonce: int = 0  # of the last `InitTransactions`


class Addition(msgspec.Struct, frozen=True, array_like=True):
    """Participants of the transaction with this number. Its partitions existed at the metadata offset `known_at`."""

    number: int
    known_at: int
    participants: list[Participant]


class Entry(NamedTuple):
    """The new value of a key; None deletes the key."""

    transactional_id: str
    slot: int
    value: Transaction | Addition | None


PROOF = Entry("", STATE, None)
"""Changes nothing. Its commit proves that no other broker has become the coordinator."""

_ENCODER = msgspec.msgpack.Encoder()
_KEYS = msgspec.msgpack.Decoder(tuple[str, int])
_TRANSACTIONS = msgspec.msgpack.Decoder(Transaction)
_ADDITIONS = msgspec.msgpack.Decoder(Addition)


def encode_entries(entries: Sequence[Entry], wall: int) -> bytes:
    """Encode at least one entry as one batch."""
    encode = _ENCODER.encode
    records = [Record(encode((name, slot)), None if value is None else encode(value)) for name, slot, value in entries]
    return encode_batch(records, timestamp=wall)


def decode_entries(data: memoryview) -> list[Entry]:
    """Return the entries of whole batches, in order. Raises `UnreadableRecord`."""
    batches = (data[position : position + header.size] for position, header in iter_headers(data))
    return [_decode(record) for batch in batches for record in decode_batch(batch)]


def _decode(record: Record) -> Entry:
    try:
        name, slot = _KEYS.decode(record.key or b"")
        decoder = _TRANSACTIONS if slot == STATE else _ADDITIONS
        return Entry(name, slot, None if record.value is None else decoder.decode(record.value))
    except msgspec.DecodeError as error:
        raise UnreadableRecord(f"the record at offset {record.offset} is of another kind: {error}") from None
