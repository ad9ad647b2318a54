"""Writes transactions into a log, and reads it as a client with `read_committed` does."""

from __future__ import annotations

from barnabas.storage.log.log import Log
from barnabas.storage.records.batch import Record, decode_batch, encode_batch, iter_headers
from barnabas.storage.records.markers import TRANSACTIONAL_IDS, Marker, decode_marker, encode_marker

ANN, BOB, EVE = TRANSACTIONAL_IDS[:3]


def write(log: Log, pid: int, key: str, value: str | None = "v", *, epoch: int = 0, leader_epoch: int = 0) -> int:
    """Append one record in a transaction of this producer, or a plain one for producer -1. Returns its offset."""
    state = log.producers.states.get(pid)
    sequence = state.last_sequence + 1 if state is not None and state.epoch == epoch else 0
    record = Record(key.encode(), None if value is None else value.encode(), (), log.end)
    writer = {"producer_id": pid, "producer_epoch": epoch, "base_sequence": sequence, "transactional": True}
    return log.append(encode_batch([record], **(writer if pid >= 0 else {})), leader_epoch, 0).base_offset


def end(log: Log, pid: int, *, commit: bool, epoch: int = 0, leader_epoch: int = 0) -> int:
    """Append a marker, whose number is its offset. Returns this offset."""
    return log.append(encode_marker(Marker(pid, epoch, commit, log.end, 0), log.end), leader_epoch, 0).base_offset


def read_committed(log: Log, hw: int, offset: int = 0, max_bytes: int = 300) -> list[Record]:
    """Return the records that a Kafka client passes on. It knows only the aborts that come with each answer."""
    found: list[Record] = []
    offset, limit = max(offset, log.start), log.last_stable(hw)
    while offset < limit and (data := bytes(log.read(offset, max_bytes, limit=limit))):
        aborts, skipping = log.aborts.overlapping(offset, log.read_to), set()
        for at, header in iter_headers(data):
            while aborts and aborts[0].first_offset <= header.last_offset:
                skipping.add(aborts.pop(0).producer_id)
            if header.is_control:
                if not decode_marker(data[at : at + header.size]).commit:
                    skipping.discard(header.producer_id)
            elif not (header.is_transactional and header.producer_id in skipping):
                found += decode_batch(data[at : at + header.size])
            offset = header.next_offset
    return found
