"""The state of a replica that follows a leader. It handles the leader's answers in the only safe order.

A divergence comes first. The follower truncates its log to the end of that epoch in the leader's log or in its own log,
whichever is smaller. It does not use the high watermark of such an answer (KAFKA-14704).

Before the log is truncated below the recovery point, the recovery point must be lowered durably. Otherwise a log that
ends below its recovery point would look damaged after a crash. Until this is done, the replica neither fetches nor
appends records.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from ...storage.disk.interface import Generation
from ...storage.log.log import Log
from ...storage.log.producer_state import ProducerStates
from ..messages.envelope import Partition
from ..messages.replication import FetchedPartition, FetchPartition


class Truncation(NamedTuple):
    """A truncation that waits until the lowered recovery point is durable."""

    generation: Generation
    offset: int
    reset: bool  # a new log starts at the offset
    recovery_point: int  # no checkpoint may go above it meanwhile
    purged: int  # the leader's `purged` offset for a new log
    producers: ProducerStates | None  # the leader's producer states for a new log


class FollowerRole:
    """One log that follows a leader. `hw` is the leader's high watermark, limited to the end of this log."""

    def __init__(
        self, partition: Partition, log: Log, epoch: int, hw: int, lower: Callable[[int], Generation | None]
    ) -> None:
        self.partition = partition
        self.log = log
        self.epoch = epoch
        self.hw = min(hw, log.end)
        self.leader_start = 0  # the start of the leader's log when `hw` last rose
        self._lower_recovery_point = (
            lower  # lowers the durable recovery point; returns None if it is already low enough
        )
        self.truncating: Truncation | None = None  # None: none waits
        self.truncated = 0  # the number of records removed by the last truncation, for events

    def next_fetch(self) -> FetchPartition | None:
        """Return the next fetch for this partition; None while a truncation is pending, or while a crash could bring
        removed records back.
        """
        log = self.log
        if self.truncating is not None or log.resetting:
            return None
        return FetchPartition(
            self.partition,
            self.epoch,
            log.end,
            log.epochs.latest,
            log.durable_end,
            self.hw,
            log.durable_start,
            log.purged,
        )

    def diverged(self, epoch: int, end: int) -> None:
        """Truncate the log to the point up to which it matches the leader's."""
        if epoch >= 0 and end < self.log.start:
            # Only after an unclean election: the leader has other records at offsets that this log has deleted. Begin
            # as a new replica does.
            removed = self.log.end - self.log.start
            self.reset(0)
            self.truncated = removed
            return
        own_epoch, own_end = self.log.epochs.end_offset_for(epoch, self.log.end)
        target = max(self.log.start, min(end, own_end) if own_epoch >= 0 else min(end, self.log.start))
        self.truncate(target)

    def truncate(self, offset: int) -> None:
        """Truncate the log, after lowering the recovery point durably. The offset must be the start of a batch."""
        self.truncated = self.log.end - offset
        self._prepare(self.log.truncation_end(offset), offset, reset=False)

    def must_reset(self, log_start: int, purged: int) -> bool:
        """Whether the leader's answer requires a new log. An answer may also belong to an earlier state of this log,
        before it was replaced.
        """
        log = self.log
        return log.end <= log_start or log.purged < purged > log.end

    def reset(self, offset: int, purged: int = -1, producers: ProducerStates | None = None) -> None:
        """Replace the log by an empty one that starts at the leader's log start. The high watermark moves there too
        (KAFKA-9491).
        """
        self.truncated = max(0, self.log.end - offset)
        self._prepare(0, offset, reset=True, purged=purged, producers=producers)

    def _prepare(
        self, point: int, offset: int, *, reset: bool, purged: int = -1, producers: ProducerStates | None = None
    ) -> None:
        generation = self._lower_recovery_point(point)
        truncation = Truncation(generation or Generation(0), offset, reset, point, purged, producers)
        if generation is None:
            self._cut(truncation)
        else:
            self.truncating = truncation

    def append_fetched(self, answer: FetchedPartition) -> int:
        """Append the records of an answer, and take its high watermark. Return the number of appended bytes.

        Raises `InvalidBatch`, before anything is written, if the records do not continue this log. Records from below
        its end are ignored without an error: the leader has answered a second request that was sent before the first
        answer arrived (`Fetcher`).
        """
        log = self.log
        records = b"" if answer.records is None else answer.records.data
        size = len(records)
        if size and log.start < log.end and int.from_bytes(records[:8]) < log.end:
            return 0  # (an empty log may start in the middle of a batch)
        if answer.purged > log.purged:
            log.compact(answer.purged)
        if size:
            self.log.append_replica(records)
        if answer.hw > self.hw:
            self.leader_start = max(self.leader_start, answer.log_start)
            self.hw = max(self.hw, min(answer.hw, log.end))
        return size

    def synced(self, generation: Generation) -> bool:
        """Handle a completed flush. Return True if a pending truncation was made, so that fetching can continue."""
        if self.truncating is None or self.truncating.generation > generation:
            return False
        truncation, self.truncating = self.truncating, None
        self._cut(truncation)
        return True

    def _cut(self, truncation: Truncation) -> None:
        offset = truncation.offset
        if truncation.reset:
            self.log.reset_to(offset, truncation.purged, truncation.producers)
            self.hw = offset
            return
        self.log.truncate_to(offset)  # also removes an epoch that started exactly at the end (KAFKA-10706)
        self.hw = min(self.hw, self.log.end)
