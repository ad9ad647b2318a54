"""Stores the recovery point of the metadata log: the next start need not check the records below it."""

from __future__ import annotations

from contextlib import suppress

from ...storage.checkpoint import read_offsets, write_offsets
from ...storage.disk.interface import Disk, DiskFull, DiskReader, Generation, OutOfDescriptors

PATH = "metadata/recovery-point-offset-checkpoint"
_KEY = ("__cluster_metadata", 0)


class RecoveryPoint:
    """The recovery point in its own file. Before the log is truncated below it, it must be lowered durably."""

    def __init__(self) -> None:
        self.offset: int | None = None  # as last written; None if it is not known
        self._lowered = Generation(0)  # the last write that has lowered it

    def read(self, reader: DiskReader, *, fresh: bool) -> int | None:
        """Return the stored recovery point; 0 on a new disk; None if it is lost, and all records must be checked."""
        offsets = read_offsets(reader, PATH).offsets
        self.offset = None if offsets is None else offsets.get(_KEY)
        if self.offset is None and fresh:
            self.offset = 0
        return self.offset

    def raise_to(self, offset: int, disk: Disk) -> None:
        """Everything below `offset` is durable. If the disk is full, the old value stays, and the next start checks
        more records.
        """
        if offset != self.offset:
            with suppress(DiskFull, OutOfDescriptors):
                write_offsets(disk, PATH, {_KEY: offset})
                self.offset = offset

    def lower_to(self, offset: int, disk: Disk) -> Generation | None:
        """Lower the recovery point before the log is truncated at `offset`. The log may be truncated when the returned
        generation is durable; None: at once.
        """
        if self.offset is not None and self.offset <= offset:
            return self._lowered if self._lowered > disk.synced else None  # for a truncation that was abandoned
        self._lowered = write_offsets(disk, PATH, {_KEY: offset})
        self.offset = offset
        return self._lowered
