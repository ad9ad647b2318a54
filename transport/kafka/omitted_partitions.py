"""Shortens the wait of a fetch that omits a partition from which its client has just read.

librdkafka omits partitions while its queue is full. If the other partitions are at their ends, the request waits for
`fetch.max.wait.ms`. The client sends one fetch at a time, so it cannot ask for the omitted partition until then, and
the application stalls although there are records.

Such a fetch waits only for as long as the partition has already been missing. The waits double, so a partition that is
paused or revoked costs only a few empty responses.
"""

from __future__ import annotations

from ...actors.broker.reads import MAX_WAIT_MS
from ...actors.messages.consume import ConsumePartition
from ...actors.messages.envelope import Partition

FIRST_WAIT_MS = 5


class OmittedPartitions:
    """The partitions that returned records on one connection, and that it has not asked for since."""

    __slots__ = ("_since",)

    def __init__(self) -> None:
        self._since: dict[Partition, float] = {}  # in seconds on the loop's clock

    def returned_records(self, partition: Partition, now: float) -> None:
        self._since[partition] = now

    def wait_ms(self, asked: list[ConsumePartition], max_wait_ms: int, now: float) -> int:
        """Note a fetch for these partitions, and return how long it may wait."""
        for part in asked:
            self._since.pop(part.partition, None)
        oldest = now - min(max_wait_ms, MAX_WAIT_MS) / 1000
        self._since = {partition: since for partition, since in self._since.items() if since > oldest}
        if not self._since:
            return max_wait_ms
        missing_ms = round(1000 * (now - max(self._since.values())))
        return min(max_wait_ms, max(FIRST_WAIT_MS, missing_ms))
