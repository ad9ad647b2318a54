"""The snapshot files in which a log keeps the states of its producers. `producer_state` has their format."""

from __future__ import annotations

from ..disk.interface import Disk
from .producer_state import ProducerStates
from .recovery import Recovered
from .segment import snapshot_path


class ProducerSnapshots:
    """The producer states at the end of one log, and the offsets at which it has snapshots of them."""

    def __init__(self, disk: Disk, directory: str, recovered: Recovered) -> None:
        self._disk = disk
        self._directory = directory
        self.producers = recovered.producers
        self.offsets = list(recovered.snapshots)

    def write_first(self, offset: int) -> None:
        """Write a producer snapshot at the start of a log whose older records are deleted."""
        for taken in list(self.offsets):
            self.drop(taken)
        self._disk.replace(snapshot_path(self._directory, offset), self.producers.encode(offset))
        self.offsets.append(offset)

    def write_if_missing(self, offset: int) -> None:
        """Write a producer snapshot at `offset` if it is missing, for example because the disk was full. After the
        deletion of a segment, only the snapshot has the states of its producers.
        """
        if offset not in self.offsets and self.producers.states:
            known = self.producers.before(offset, len(self.producers.states))
            self._disk.replace(snapshot_path(self._directory, offset), known.encode(offset))
            self.offsets.append(offset)

    def restore(self, start: int) -> int:
        """Go back to the states of the newest readable snapshot. Returns its offset, or `start` if there is none."""
        self.producers = ProducerStates()
        for offset in sorted(self.offsets, reverse=True):
            path = snapshot_path(self._directory, offset)
            try:
                start, self.producers = ProducerStates.decode(self._disk.read(path, 0, self._disk.size(path) or 0))
                break
            except ValueError:
                self.drop(offset)
        return start

    def drop(self, offset: int) -> None:
        self.offsets.remove(offset)
        self._disk.delete(snapshot_path(self._directory, offset))
