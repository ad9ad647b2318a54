"""Logs in memory for tests: a partition of a topic, batches of letters, transactions, and manual flushes."""

from __future__ import annotations

import base64
from random import Random

from barnabas.actors.messages.envelope import Partition, TopicId
from barnabas.actors.metadata.state import PartitionState
from barnabas.storage.disk.interface import Generation, flush_now
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.log.log import Log
from barnabas.storage.log.settings import LogSettings
from barnabas.storage.records.batch import Record, decode_batch, encode_batch, iter_headers
from barnabas.storage.records.markers import TRANSACTIONAL_IDS, Marker, decode_marker, encode_marker

ORDERS = TopicId("O" * 21 + "Q")
P0 = Partition(ORDERS, 0)
WALL_MS = 1_700_000_000_000


def new_log(disk: MemoryDisk | None = None, *, durability: str = "fsync", directory: str = "orders-0") -> Log:
    """An empty log."""
    settings = LogSettings(durability="os" if durability == "os" else "fsync")
    return Log.open(disk or MemoryDisk(Random(1)), directory, base64.urlsafe_b64decode(ORDERS + "=="), settings, None)


def batch(*words: str, pid: int = -1, epoch: int = 0, sequence: int = -1) -> bytearray:
    """Return a batch with these values."""
    records = [Record(None, word.encode(), (), WALL_MS) for word in words]
    return bytearray(
        encode_batch(
            records,
            producer_id=pid,
            producer_epoch=epoch if pid >= 0 else -1,
            base_sequence=sequence if pid >= 0 else -1,
        )
    )


def grow(log: Log, words: str, epoch: int) -> None:
    """Append one batch per letter."""
    for word in words:
        log.append(batch(word), epoch, WALL_MS)


def flush(log: Log) -> Generation:
    """Make everything on the disk of this log durable."""
    disk = log.disk
    assert isinstance(disk, MemoryDisk)
    generation = flush_now(disk)
    log.synced(generation)
    return generation


def values(data: bytes | bytearray | memoryview) -> str:
    """Return the letters of some batches."""
    view = memoryview(bytes(data))
    found = ""
    for position, header in iter_headers(view):
        for record in decode_batch(view[position : position + header.size]):
            found += (record.value or b"").decode()
    return found


def content(log: Log) -> str:
    """Return the letters of a whole log."""
    return values(log.read(log.start, 1 << 20, limit=log.end))


def state(
    *, leader: int = 1, epoch: int = 0, isr: tuple[int, ...] = (1, 2), partition_epoch: int = 0, index: int = 0
) -> PartitionState:
    """Return a partition with three replicas, as the controller has committed it."""
    return PartitionState(Partition(ORDERS, index), (1, 2, 3), isr, (), (), leader, epoch, partition_epoch)


# --- Transactions ---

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
