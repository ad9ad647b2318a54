"""The progress of followers, as a leader knows it from their fetches.

A `Fetch` names the follower's last record. The leader first checks whether its own log has the same record (KIP-595):
in the leader's log, the follower's last epoch must not end below the follower's offset. Otherwise the answer contains
only the point of divergence, and the fetch does not count as progress (KAFKA-13141). A fetch that passes this check
proves that the follower's log equals the leader's up to this offset, in this leader epoch. Only this counts for the
high watermark (KIP-320). A later `Synced` message can only say how much of the proven part is durable.

A follower that was disconnected for long may still have values whose tombstones have been removed from the leader's
log. It would keep these values forever. So it must start a new log, like a follower whose log ends below the leader's
log start. `tombstones` explains why this does not happen to connected followers.

The leaders of partitions and of the metadata quorum both use this class. They have different rules for the high
watermark: all in-sync replicas, or a majority of the voters.
"""

from __future__ import annotations

import msgspec

from ...storage.log.log import Log
from ..errors import ErrorCode
from ..kernel import Millis
from ..messages.replication import FetchPartition


class FollowerProgress(msgspec.Struct):
    """The progress that one follower has proven to this leader in this leader epoch."""

    end: int = -1  # the end of its log at its last valid fetch; -1: no valid fetch in this epoch
    durable: int = -1  # the end of the part that would survive a power failure
    start: int = -1  # the durable start of its log; -1: not reported
    broker_epoch: int = -1
    fetched_at: Millis = Millis(0)
    caught_up_at: Millis = Millis(0)  # when it last had all records of the leader
    last_end: int = -1  # the end of the leader's log when the follower last listed the partition
    last_at: Millis = Millis(0)  # when `last_end` was noted
    # An earlier end of the leader's log, which stays until the follower reaches it. A follower sends its next fetch
    # before its flush is done, so under steady writes its durable end may never reach `last_end`.
    goal_end: int = -1
    goal_at: Millis = Millis(0)  # when `goal_end` was noted
    leader_start: int = -1  # the start of the leader's log at the follower's first valid fetch


class Divergence(msgspec.Struct, frozen=True):
    """The point up to which two logs match: the end of the follower's last epoch (or the nearest lower one) in the
    leader's log.
    """

    epoch: int
    end: int


class LeaderRole:
    """The state of a leader during one epoch: the start of the epoch, and the progress of the followers."""

    def __init__(self, log: Log, epoch: int, now: Millis) -> None:
        self.log = log
        self.epoch = epoch
        self.start = log.end  # the offset at which this leader epoch starts
        self.since = now
        self._known_end = log.end  # the log end when idle followers were last counted as caught up
        self.followers: dict[int, FollowerProgress] = {}
        self.suspects: set[int] = set()  # followers that have lost records which they had reported as durable

    def check(self, wanted: FetchPartition) -> Divergence | ErrorCode | None:
        """Compare the follower's log with this one. Return None if it is a prefix."""
        log, offset = self.log, wanted.offset
        if wanted.last_epoch == log.epochs.latest and log.start <= offset <= log.end and log.purged <= offset:
            return None  # the usual case
        if wanted.last_epoch >= 0:
            epoch, end = log.epochs.end_offset_for(wanted.last_epoch, log.end)
            if epoch != wanted.last_epoch or end < wanted.offset:
                if epoch < 0:
                    return Divergence(-1, log.start) if wanted.offset > log.start else ErrorCode.OFFSET_OUT_OF_RANGE
                return Divergence(epoch, end)
        if wanted.offset < log.start or wanted.purged < log.purged > wanted.offset:
            # Records that the follower lacks were deleted here, so it must start a new log.
            return ErrorCode.OFFSET_OUT_OF_RANGE
        if wanted.offset > log.end:
            return Divergence(log.last_epoch, log.end)
        return None

    def cannot_compare(self, wanted: FetchPartition) -> bool:
        """Whether `check` had nothing to compare the follower's records with: the follower's log ends at the start of
        this one, in an epoch that this log has deleted.
        """
        log = self.log
        if not 0 <= wanted.log_start < wanted.offset == log.start:
            return False
        return wanted.last_epoch < log.epochs.epoch_at(log.start)

    def fetched(self, replica: int, broker_epoch: int, wanted: FetchPartition, now: Millis) -> bool:
        """Record a fetch that `check` has accepted. Return True if the progress has changed. After a restart of the
        follower, its progress starts again.
        """
        progress = self.followers.get(replica)
        lazy, end, new = self.log.lazy, wanted.offset, False
        if progress is None or progress.broker_epoch != broker_epoch:
            if progress is not None and not lazy and end < progress.durable:
                # The follower had reported more records as durable than it has now, so its disk has lost some.
                self.suspects.add(replica)
            progress = self.followers[replica] = FollowerProgress(
                broker_epoch=broker_epoch, leader_start=self.log.start
            )
            new = True
        durable = min(wanted.durable, end)
        moved = (end != progress.end if lazy else durable != progress.durable) or wanted.log_start != progress.start
        progress.end, progress.durable, progress.start = end, durable, wanted.log_start
        self._note_caught_up(progress, end if lazy else durable, now)
        progress.last_end = self.log.end
        progress.last_at = progress.fetched_at = now
        return new or moved

    def log_grew(self, now: Millis) -> None:
        """The leader has appended records. Followers that had all earlier records were in sync until now.

        Incremental fetches do not list partitions without changes, so this is the end of an idle time.
        """
        lazy, known = self.log.lazy, self._known_end
        for progress in self.followers.values():
            if (progress.end if lazy else progress.durable) >= known:
                progress.caught_up_at = now
        self._known_end = self.log.end

    def synced(self, replica: int, broker_epoch: int, durable: int, now: Millis) -> bool:
        """Record that more of a follower's log is durable. Return False if this is not new."""
        progress = self.followers.get(replica)
        if progress is None or progress.broker_epoch != broker_epoch or progress.end < 0:
            return False
        durable = min(durable, progress.end)
        if durable <= progress.durable:
            return False
        progress.durable = durable
        self._note_caught_up(progress, durable, now)
        return True

    def durable(self, replica: int) -> int:
        """Return the durable end of a follower's log; -1 if nothing is proven in this epoch."""
        progress = self.followers.get(replica)
        return -1 if progress is None else progress.durable

    def durable_start(self, replica: int) -> int:
        """Return the durable start of a follower's log; -1 if it has not reported it in this epoch."""
        progress = self.followers.get(replica)
        return -1 if progress is None else progress.start

    def counted(self, replica: int) -> int:
        """Return the end of the follower's log that counts for the high watermark. It depends on the topic's
        durability.
        """
        progress = self.followers.get(replica)
        if progress is None:
            return -1
        return progress.end if self.log.lazy else progress.durable

    def _note_caught_up(self, progress: FollowerProgress, position: int, now: Millis) -> None:
        """Record the time at which the follower last had all records of the leader (Kafka's rule for
        replica.lag.time.max.ms).
        """
        end = self.log.end
        if position >= end:
            progress.caught_up_at = progress.goal_at = now
            progress.goal_end = end
            return
        if progress.last_end >= 0 and position >= progress.last_end:
            progress.caught_up_at = max(progress.caught_up_at, progress.last_at)
        if position >= progress.goal_end:
            progress.caught_up_at = max(progress.caught_up_at, progress.goal_at)
            progress.goal_end, progress.goal_at = end, now
