"""Deletes expired records, by time and by size.

Only the leader decides. Once a second it checks some of the partitions that it leads. It checks a partition at once
when it has grown by an eighth of a segment, because `retention.bytes` may be exceeded quickly. It deletes whole
segments, and never records above the high watermark: the next leader may still need them (P9, KAFKA-5634). If even the
active segment has expired, the log first starts a new one. So the last records expire too when no client writes to the
topic any more.

Producers choose the timestamps, and a wall clock can be wrong. Kafka hides both, because it checks only once in
`log.retention.check.interval.ms`. Here a segment expires by age only when that interval has passed since its last
write, or since the broker opened it, by the monotonic clock. After a jump of the wall clock, nothing expires by age for
one interval. Expiry by size never waits.

Every answer to a fetch contains the leader's log start. Followers move their own log start there, but not above their
own high watermark (`follow`). So all replicas start at the same offset, although their segments differ.

Moving the log start is one small write. The segments are then deleted one by one, after flushes (`log/trimming`).
After a crash at any step, the log starts at the old or at the new offset.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from ...storage.disk.interface import DiskFull
from ...storage.log.log import Log
from ..events import broker as events
from ..kernel import Context
from ..messages.envelope import Partition
from ..metadata.broker_configs import RETENTION_CHECK
from ..metadata.follower import MetadataFollower
from .partition_errors import PARTITION_ERRORS, PartitionFailed
from .replica import Replica
from .round_robin import RoundRobin

LOOKS_PER_SEGMENT = 8
"""How often the size of a log is checked while one segment fills. So a log exceeds its size limit by less than two
segments.
"""

PARTITIONS_PER_TICK = 500
"""The most partitions to check in one second; with more, a round takes longer."""

CLOCK_JUMP_MS = 60_000
"""If the wall clock moves by more than this against the monotonic clock, it has jumped."""


class Retention:
    """Manages the log starts of one broker. `moved` is called when the log start of a leader has moved."""

    def __init__(
        self,
        me: int,
        replicas: dict[Partition, Replica],
        metadata: MetadataFollower,
        moved: Callable[[Replica, Context], None],
        failed: PartitionFailed,
    ) -> None:
        self._me = me
        self._replicas = replicas
        self._metadata = metadata
        self._on_log_start_moved = moved
        self._on_failure = failed
        # By partition, at the last check: the start of the active segment, and the size at which to check again.
        self._seen: dict[Partition, tuple[int, int]] = {}
        self._round_robin = RoundRobin(replicas, PARTITIONS_PER_TICK)
        self._skew_ms = 0  # wall clock minus monotonic clock, at the start or after the last jump
        self._jumped_at: int | None = None  # None: the wall clock has never jumped

    def start(self, ctx: Context) -> None:
        """Compare the clocks for the first time."""
        self._skew_ms = ctx.wall - ctx.now

    @property
    def _interval_ms(self) -> int:
        return int(self._metadata.image.broker_config(RETENTION_CHECK, self._me))

    def trusts_clock(self, ctx: Context) -> bool:
        """Whether the wall clock may decide that something is old: it has not jumped within the last interval."""
        skew = ctx.wall - ctx.now
        jump = skew - self._skew_ms
        if abs(jump) > CLOCK_JUMP_MS:
            self._skew_ms, self._jumped_at = skew, ctx.now
            cause = f"its wall clock jumped {round(abs(jump) / 1000)} s {'ahead' if jump > 0 else 'back'}"
            ctx.emit(events.ExpiryPaused(broker=self._me, jump_ms=jump, pause_ms=self._interval_ms, cause=cause))
        return self._jumped_at is None or ctx.now - self._jumped_at >= ctx.time.real_ms(self._interval_ms, ctx.now)

    def tick(self, ctx: Context) -> None:
        """Check the next partitions. The broker calls this once a second."""
        self.trusts_clock(ctx)
        replicas, over = self._round_robin.next()
        for replica in replicas:
            try:
                self.look(replica, ctx)
            except PARTITION_ERRORS as error:
                self._on_failure(replica.partition, error, ctx)
        if over:
            self._seen = {partition: seen for partition, seen in self._seen.items() if partition in self._replicas}

    def time_skipped(self, at: int, ctx: Context) -> list[Partition]:
        """A test has skipped time: check all partitions at once. Return those that have a new active segment.

        The timestamps of later records do not show the skip, so `segment.ms` is applied now.
        """
        rolled = []
        for replica in list(self._replicas.values()):
            log = replica.log
            if replica.damaged or not log.segments:
                continue
            active = log.segments[-1]
            try:
                log.date_segments(at)
                if 0 <= active.first_timestamp < ctx.wall - ctx.time.real_ms(log.settings.segment_ms, ctx.now):
                    with suppress(DiskFull):
                        log.roll()
                        rolled.append(replica.partition)
                self.look(replica, ctx)
            except PARTITION_ERRORS as error:
                self._on_failure(replica.partition, error, ctx)
        return rolled

    def appended(self, replica: Replica, ctx: Context) -> None:
        """The log has grown: check whether it exceeds its size limit."""
        active = replica.log.segments[-1]
        active.written_at = ctx.now
        base, size = self._seen.get(replica.partition, (-1, 0))
        if base != active.base or active.size >= size:
            self.look(replica, ctx)

    def look(self, replica: Replica, ctx: Context) -> None:
        """Delete the expired records of one partition."""
        log, partition = replica.log, replica.partition
        log.date_segments(ctx.now)  # on followers too, so that a new leader need not wait again
        if replica.leading is None or replica.damaged or not log.segments:
            return
        active = log.segments[-1]
        self._seen[partition] = (active.base, active.size + log.settings.segment_bytes // LOOKS_PER_SEGMENT)
        image = self._metadata.image
        if partition.topic not in image.topics:
            return
        configs = image.configs(partition.topic)
        if not configs.deletes:
            return
        before = log.start
        retention_ms = ctx.time.real_ms(configs.retention_ms, ctx.now) if self.trusts_clock(ctx) else -1
        written_by = max(ctx.now - self._interval_ms, ctx.time.skipped_at)
        expired = log.expired_before(ctx.wall, retention_ms, configs.retention_bytes, written_by)
        if expired > before and trim(log, min(expired, replica.hw)) and log.start > before:
            limits = f"they expired (retention.ms {configs.retention_ms}, retention.bytes {configs.retention_bytes})"
            ctx.emit(
                events.LogStartMoved(
                    broker=self._me, partition=image.name(partition), start=log.start, before=before, cause=limits
                )
            )
            self._on_log_start_moved(replica, ctx)


def trim(log: Log, offset: int) -> bool:
    """Delete whole segments before `offset`. Return False if the disk is too full even for this; nothing has changed
    then.
    """
    try:
        if offset >= log.end and log.segments[-1].size:
            log.roll()
        log.delete_segments_before(offset)
    except DiskFull:
        return False
    return True


def follow(replica: Replica, leader_start: int) -> None:
    """On a follower: move the log start to the leader's, but not above the known high watermark."""
    log = replica.log
    target = min(leader_start, replica.hw)
    if target <= log.start:
        return
    try:
        log.advance_start(target)
    except DiskFull:
        return  # the next answer contains the log start again
    trim(log, target)
