"""Measures how operations on the data of one broker slow down as the data grows. `bench growth` runs them without a
cluster.
"""

import tempfile
import time
from pathlib import Path

from ..storage.compaction.compaction import CompactionPlan, CompactionStage, LogCompaction
from ..storage.disk.real import RealDisk
from ..storage.log.log import Log
from ..storage.log.settings import LogSettings
from ..storage.records.batch import Record, encode_batch

PER_BATCH = 1_000  # records
PER_LOOK = 100  # new producers between two checks for expired ones
VALUE = b"x" * 32


def compact_keys(keys: int) -> float:
    """Return the processor time in seconds for a complete compaction of a log that has each key twice."""
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as directory:
        disk = RealDisk(Path(directory))
        try:
            log = _log_of(disk, keys)
            began = time.process_time()
            _compact(log, disk)
            return time.process_time() - began
        finally:
            disk.close()


def forget_producers(producers: int) -> float:
    """Return the processor time in seconds for one batch of each producer, and for the expiration of all producers."""
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as directory:
        disk = RealDisk(Path(directory))
        try:
            log = Log.open(disk, "orders-0", bytes(16), LogSettings(durability="os"), None)
            record = [Record(None, VALUE, (), 1)]
            batches = [
                bytearray(encode_batch(record, producer_id=number, producer_epoch=0, base_sequence=0))
                for number in range(producers)
            ]
            log.producers.expire(0, 0, 1)
            began = time.process_time()
            for now, batch in enumerate(batches):
                log.append(batch, 0, 1)
                if now % PER_LOOK == 0:
                    log.producers.expire(now, 0, producers)
            log.producers.expire(producers, 0, producers)
            log.producers.expire(2 * producers, 0, producers)
            spent = time.process_time() - began
            assert not log.producers.states, f"{len(log.producers.states)} producers are still known"
            return spent
        finally:
            disk.close()


def _log_of(disk: RealDisk, keys: int) -> Log:
    log = Log.open(disk, "states-0", bytes(16), LogSettings(durability="os", segment_bytes=64 << 20), None)
    for _ in range(2):
        for first in range(0, keys, PER_BATCH):
            numbers = range(first, min(first + PER_BATCH, keys))
            data = encode_batch([Record(b"key-%012d" % number, VALUE, (), 1) for number in numbers])
            log.append(bytearray(data), 0, 1)
    log.roll()
    return log


def _compact(log: Log, disk: RealDisk) -> None:
    """Compact the log as `actors/broker/cleaner.py` does, but without pauses."""
    _flush(log, disk)
    limit = log.segments[-1].base
    while log.cleaned < limit:
        plan = CompactionPlan(log.cleaned, limit, now_ms=2, delete_retention_ms=1, purge_below=0)
        cleaning = LogCompaction(log, plan)
        while not cleaning.over:
            job = cleaning.job()
            if job is not None:
                cleaning.on_result(job, job.run(disk))
            else:
                _flush(log, disk)
                cleaning.synced()
        assert cleaning.stage is CompactionStage.DONE, cleaning.failure
        log.cleaned = cleaning.cleaned_to


def _flush(log: Log, disk: RealDisk) -> None:
    while disk.dirty():
        flushing = disk.start_flush()
        flushing.run()
        log.synced(disk.finish_flush(flushing))
