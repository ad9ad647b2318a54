"""The leader epochs of the records that a member of a group has read (KIP-320).

A commit has the epoch of the record before its offset. The next member learns from it that an earlier leader may lack
this offset. The epoch must be exact or absent: Kafka's clients take a lower one for a truncation, and librdkafka stops
committing after a higher one.
"""

from __future__ import annotations

MAX_EPOCHS = 64  # an application commits near where it reads; a commit further back has no epoch


class ReadEpochs:
    """The newest epochs of one partition. `at` may be called from another thread."""

    def __init__(self, committed: int = -1, epoch: int = -1) -> None:
        self._inherited = {committed: epoch}  # it may come from another cluster, so it joins no range
        self._positions: dict[int, tuple[int, int]] = {}

    def add(self, epoch: int, first: int, last: int) -> None:
        """The positions from `first` to `last` follow records of this epoch."""
        low, high = self._positions.get(epoch, (first, last))
        self._positions[epoch] = (min(low, first), max(high, last))
        if len(self._positions) > MAX_EPOCHS:
            del self._positions[next(iter(self._positions))]

    def at(self, position: int) -> int:
        """Return the epoch of the record before this position, or -1 if it is not known."""
        known, inherited = self._positions.copy().items(), self._inherited.get(position, -1)
        return max((epoch for epoch, (low, high) in known if low <= position <= high), default=inherited)
