"""Selects the replicas for periodic work: a limited number per second, from the first partition to the last.

If a broker checked thousands of partitions at once, clients would have to wait for this time. With at most `at_once`
partitions, each is checked every second; with more, a round takes longer.
"""

from __future__ import annotations

from collections.abc import Mapping

from ..messages.envelope import Partition
from .replica import Replica


class RoundRobin:
    """Divides the replicas into rounds. A replica that is added during a round takes part from the next round on."""

    def __init__(self, replicas: Mapping[Partition, Replica], at_once: int) -> None:
        self._replicas = replicas
        self._per_turn = at_once
        self._remaining: list[Partition] = []  # the remaining partitions of this round, the next one last

    def next(self) -> tuple[list[Replica], bool]:
        """Return the next replicas, and whether they are the last ones of the round."""
        if not self._remaining:
            self._remaining = sorted(self._replicas, reverse=True)
        chosen = self._remaining[: -self._per_turn - 1 : -1]
        del self._remaining[-self._per_turn :]
        return [self._replicas[partition] for partition in chosen if partition in self._replicas], not self._remaining
