"""Gives a checker each committed batch of a partition once, as it was before any cleaner could change it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import AbstractContextManager, suppress
from typing import cast

from ...actors.messages.envelope import Partition
from ...storage.disk.interface import StorageError
from ...storage.log.log import CorruptLog, Log
from ...storage.records.batch import BatchHeader, InvalidBatch, Record, iter_headers
from .log_contents import Batches
from .replica_logs import ReplicaLog
from .run_view import RunView


def damage_ignored(run: RunView, copy: ReplicaLog) -> AbstractContextManager[None]:
    """End a block silently if it cannot read a log that a fault has damaged."""
    return suppress(*(CorruptLog, StorageError, InvalidBatch) if run.copies.lossy(copy) else ())


class CommittedBatches:
    """Call `new` for each replica that an input has changed."""

    def __init__(self, run: RunView) -> None:
        self._run = run
        self._stored: dict[tuple[Partition, int, int], bytes] = {}  # by base offset and leader epoch
        self._batches = Batches()
        self._given: Counter[Partition] = Counter()

    def new(self, copy: ReplicaLog) -> Iterator[tuple[bytes, BatchHeader, list[Record]]]:
        """Return the batches of the partition that were committed since the last call."""
        partition = copy.partition
        with damage_ignored(self._run, copy):
            self._store(copy)
        for line in self._run.copies.history(partition).order[self._given[partition] :]:
            batch = self._stored.get((partition, line.base, line.epoch))
            assert batch is not None, f"no replica has shown the committed batch {line} of {partition}"
            self._given[partition] += 1
            yield batch, *self._batches.decoded(batch)

    def _store(self, copy: ReplicaLog) -> None:
        log = cast("Log", copy.log)
        for line in copy.added:
            if (copy.partition, line.base, line.epoch) not in self._stored and line.base >= log.start:
                data = log.read(line.base, 1, limit=log.end)
                position, header = next(iter_headers(data))
                if (header.base_offset, header.crc) == (line.base, line.crc):
                    batch = bytes(data[position : position + header.size])
                    self._batches.decoded(batch)
                    self._stored[copy.partition, line.base, line.epoch] = batch
