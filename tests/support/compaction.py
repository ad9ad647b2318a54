"""Compacts a log in memory as a broker does, and returns the final state that a reader sees."""

from __future__ import annotations

from random import Random

from barnabas.storage.compaction.compaction import CompactionPlan, CompactionStage, LogCompaction
from barnabas.storage.disk.interface import StorageError
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.log.log import Log
from barnabas.storage.log.recovery import RecoverLog
from barnabas.storage.log.settings import LogSettings
from barnabas.storage.records.batch import BatchHeader, Record, decode_batch, encode_batch, iter_headers

NAME, TOPIC_ID = "states-0", bytes(range(16))


SMALL = LogSettings(segment_bytes=900, index_interval=100, tail_cache_bytes=200, snapshot_interval=500, compacted=True)


NOW = 1_000_000


def pairs(*items: tuple[str, str | None], timestamp: int = 5) -> list[Record]:
    """Return records of keys and values. None is a tombstone."""
    return [Record(k.encode(), None if v is None else v.encode(), (), timestamp + n) for n, (k, v) in enumerate(items)]


class Keeper:
    """A log on a simulated disk, with the operations of a broker."""

    def __init__(self, seed: int = 1, options: LogSettings = SMALL) -> None:
        self.disk = MemoryDisk(Random(seed))
        self.options = options
        self.log = Log.open(self.disk, NAME, TOPIC_ID, options, None)
        self.cleaned = self.point = 0
        self.sequences: dict[int, int] = {}

    def write(self, *items: tuple[str, str | None], pid: int = -1, epoch: int = 0, codec: int = 0) -> None:
        sequence = self.sequences.get(pid, 0)
        self.sequences[pid] = sequence + len(items)
        data = encode_batch(
            pairs(*items, timestamp=self.log.end),
            producer_id=pid,
            producer_epoch=0 if pid >= 0 else -1,
            base_sequence=sequence if pid >= 0 else -1,
            compression=codec,
        )
        self.log.append(bytearray(data), epoch, self.log.end)

    def flush(self) -> None:
        """Flush once."""
        if self.disk.dirty():
            flushing = self.disk.start_flush()
            flushing.run()
            self.log.synced(self.disk.finish_flush(flushing))

    def begin(self, **options: int) -> LogCompaction:
        limit = min(self.log.recovery_point, self.log.segments[-1].base if self.log.segments else 0)
        given = {"now_ms": NOW, "delete_retention_ms": 100, "purge_below": limit, "slice_bytes": 200, **options}
        return LogCompaction(self.log, CompactionPlan(self.cleaned, limit, **given))

    def step(self, cleaning: LogCompaction) -> None:
        """Run one job, or flush once."""
        job = cleaning.job()
        if job is None:
            self.flush()
            cleaning.synced()
            return
        try:
            result = job.run(self.disk)
        except StorageError as error:
            cleaning.on_result(job, None, str(error))
        else:
            cleaning.on_result(job, result)

    def clean(self, **options: int) -> LogCompaction:
        """Run the whole compaction."""
        while self.disk.dirty():
            self.flush()
        cleaning = self.begin(**options)
        while not cleaning.over:
            self.step(cleaning)
        if cleaning.stage is CompactionStage.DONE:
            self.cleaned = cleaning.cleaned_to
        return cleaning

    def restart(self, *, power: bool) -> None:
        """Kill the process, or cut the power, and recover the log."""
        self.point = max(0, self.point)
        if power:
            self.disk.power_loss()
        else:
            self.disk.crash()
        recovered = RecoverLog(NAME, recovery_point=self.point, settings=self.options).run(self.disk)
        assert recovered.corrupt is None, recovered.corrupt
        self.log = Log.open(self.disk, NAME, TOPIC_ID, self.options, recovered)


def batches(log: Log) -> list[tuple[BatchHeader, bytes]]:
    found: list[tuple[BatchHeader, bytes]] = []
    offset = log.start
    while offset < log.end:
        data = bytes(log.read(offset, 300, limit=log.end))
        assert data, f"nothing at {offset} of {log.end}"
        for position, header in iter_headers(data):
            found.append((header, data[position : position + header.size]))
        offset = found[-1][0].next_offset
    return found


def records(log: Log) -> list[Record]:
    return [record for _, data in batches(log) for record in decode_batch(data)]


def picture(found: list[Record]) -> dict[bytes | None, tuple[int, bytes | None]]:
    """Return the last record of each key, which is the final state of a reader from the beginning."""
    return {record.key: (record.offset, record.value) for record in found}


def living(found: list[Record]) -> dict[bytes | None, tuple[int, bytes | None]]:
    """Return the same without deleted keys."""
    return {key: place for key, place in picture(found).items() if place[1] is not None}
