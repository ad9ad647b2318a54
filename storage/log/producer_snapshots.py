"""The snapshot files in which a log keeps the states of its producers. `producer_state` has their format."""

from __future__ import annotations

from .producer_state import ProducerStates
from .reading import LogReader
from .recovery import Recovered
from .segment import snapshot_path
from .segment_chain import SegmentChain


class ProducerSnapshots:
    """The producer states at the end of one log, and the offsets at which it has snapshots of them."""

    def __init__(self, chain: SegmentChain, reader: LogReader, recovered: Recovered) -> None:
        self._chain = chain
        self._reader = reader
        self._disk = chain.disk
        self._directory = chain.directory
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
        if offset in self.offsets or not self.producers.states:
            return
        if self.producers.transactional:  # only the log knows which transactions were open there
            self._chain.save_aborts()
            start, known = self.newest(offset)
            known.replay(self._reader.replay(start, offset))
        else:
            known = self.producers.before(offset, len(self.producers.states))
        self._disk.replace(snapshot_path(self._directory, offset), known.encode(offset))
        self.offsets.append(offset)

    def newest(self, end: int) -> tuple[int, ProducerStates]:
        """Return the offset and the states of the newest readable snapshot up to `end`. Without one, a replay begins
        at the first segment.
        """
        for offset in sorted((offset for offset in self.offsets if offset <= end), reverse=True):
            path = snapshot_path(self._directory, offset)
            try:
                return ProducerStates.decode(self._disk.read(path, 0, self._disk.size(path) or 0))
            except ValueError:
                self.drop(offset)
        return self._chain.bases[0], ProducerStates()

    def drop(self, offset: int) -> None:
        self.offsets.remove(offset)
        self._disk.delete(snapshot_path(self._directory, offset))
