"""Compacts the logs of this broker, one at a time, while the broker continues to work.

Once a second the cleaner checks some of the partitions of compacted topics. It chooses the log with the largest share
of new records since its last cleaning, if this share is at least `min.cleanable.dirty.ratio`. A log whose oldest new
record has waited longer than `max.compaction.lag.ms` comes first. Every replica cleans its own log, independently of
the leader.

The cleaner compacts the log only up to the smallest of these offsets: the high watermark (KAFKA-13194), the last
stable offset, the end of the durable part, the start of the active segment, and the start of the first segment with a
record younger than `min.compaction.lag.ms`. So compaction never touches records that a truncation, a crash or an abort
may remove.

Only a replica in the ISR is compacted. After a start, its high watermark comes from a checkpoint. A disk that ignores
flushes may keep this checkpoint and lose an earlier truncation. Records that were never committed would then replace
committed values. A broker leaves the ISR when it starts, and joins again only with a log that matches its leader's.

Background jobs do the work in slices (`storage/compaction/`). While the broker serves clients, the cleaner pauses
after each slice, three times as long as the slice took. So it uses at most a quarter of a thread, and less on a busy
machine, where slices take longer. If no client request has arrived since the previous slice, the cleaner continues
almost at once. `tombstones` explains when a tombstone may be removed.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from ...storage.compaction.compaction import OVERTAKEN, CleaningJob, CompactionPlan, CompactionStage, LogCompaction
from ...storage.compaction.jobs import Cleaned, CleanSegment, MapKeys, Mapped, Replayed, ReplayProducers
from ...storage.log.log import CorruptLog, Log
from ..events import broker as events
from ..kernel import Context, JobDone, Millis, PeriodicTimer
from ..messages.envelope import Partition
from ..metadata.broker_configs import DEDUPE_BUFFER
from ..metadata.follower import MetadataFollower
from ..replication.partition_errors import PARTITION_ERRORS, PartitionFailed
from ..replication.replica import Replica
from .tombstones import purge_below
from .writes import FULL, room_for_records

LOOK_MS = 1_000
PARTITIONS_PER_LOOK = 500
REST_MIN_MS = 5
REST_SHARE = 3  # while clients are served: the pause after a slice, as a multiple of its duration
RETRY_MS = 15_000  # the pause after a failed cleaning


class CleanerTimer(PeriodicTimer, frozen=True):
    """Time for the next slice, or to look for a log to clean."""


class _Choice(NamedTuple):
    """A log that may be cleaned. The largest one by this order is the most urgent."""

    overdue: bool  # its oldest dirty record is older than `max.compaction.lag.ms`
    ratio: float  # the dirty share of its bytes
    partition: Partition
    limit: int  # the offset up to which it may be cleaned


class Cleaner:
    """Compacts the logs of one broker, one after the other."""

    def __init__(
        self,
        me: int,
        replicas: dict[Partition, Replica],
        metadata: MetadataFollower,
        touched: Callable[[Replica], None],
        failed: PartitionFailed,
        slice_bytes: int = 256 << 10,
    ) -> None:
        self._me = me
        self._replicas = replicas
        self._metadata = metadata
        self._on_unflushed = touched  # is called for replicas whose log waits for a flush
        self._on_failure = failed
        self._slice_bytes = slice_bytes
        self._replica: Replica | None = None  # the replica that is being cleaned
        self._cleaning: LogCompaction | None = None
        self._job_started_at = Millis(0)  # when the running job was started
        self.serving = False  # whether this broker has worked for clients since the previous slice
        self.look_ms = LOOK_MS  # short simulations lower it
        self._next_position = 0  # the position of the next partition in the round
        self._backoff_until: dict[Partition, Millis] = {}  # partitions to skip until this time, after a failure

    @property
    def busy(self) -> bool:
        """Whether a log is being cleaned."""
        return self._cleaning is not None

    def client_served(self) -> None:
        """The broker handles a client request, or appends records as a follower: pause after the next slice."""
        self.serving = True

    def start(self, ctx: Context) -> None:
        """Start to look for logs to clean."""
        ctx.set_timer(CleanerTimer(), self.look_ms)

    def on_timer(self, ctx: Context, *, may_begin: bool = True) -> None:
        """Continue the present cleaning, or look for the next log. After a jump of the wall clock no cleaning may
        begin, because tombstones expire by that clock.
        """
        if self._cleaning is None and may_begin:
            self._look(ctx)
        try:
            self._proceed(ctx)
        except PARTITION_ERRORS as error:
            assert self._replica is not None, "only a log that is being cleaned can fail"
            self._on_failure(self._replica.partition, error, ctx)
            ctx.set_timer(CleanerTimer(), self.look_ms)

    def on_job(self, done: JobDone, ctx: Context) -> bool:
        """Handle the result of a slice. Return False if the job belongs to another object."""
        if not isinstance(done.job, ReplayProducers | MapKeys | CleanSegment):
            return False
        cleaning, replica = self._cleaning, self._replica
        if cleaning is None or replica is None:
            return True
        assert isinstance(done.result, Replayed | Mapped | Cleaned | None), (
            "a compaction job returns one of these results"
        )
        try:
            cleaning.on_result(done.job, done.result, done.error)
        except PARTITION_ERRORS as error:
            self._on_failure(replica.partition, error, ctx)  # the next timer drops this cleaning
        self._on_unflushed(replica)
        rest = REST_SHARE * (ctx.now - self._job_started_at) if self.serving else 0
        self.serving = False
        ctx.set_timer(CleanerTimer(), max(REST_MIN_MS, rest))
        return True

    def synced(self, ctx: Context) -> None:
        """Handle a completed flush, after which cleaned segments may replace the old ones."""
        if self._cleaning is None or self._replica is None:
            return
        try:
            moves = self._cleaning.synced()
        except PARTITION_ERRORS as error:
            self._on_failure(self._replica.partition, error, ctx)
            moves = True
        if moves:
            ctx.set_timer(CleanerTimer(), REST_MIN_MS)

    # --- Cleaning ---

    def _proceed(self, ctx: Context) -> None:
        cleaning, replica = self._cleaning, self._replica
        if cleaning is None or replica is None:
            ctx.set_timer(CleanerTimer(), self.look_ms)
            return
        if self._replicas.get(replica.partition) is not replica or replica.damaged:
            self._cleaning = self._replica = None  # the replica was closed, so its directory must not be used any more
            ctx.set_timer(CleanerTimer(), self.look_ms)
            return
        if not cleaning.over and room_for_records(ctx.disk) <= 0:
            cleaning.abandon(FULL)
        if cleaning.over:
            self._over(cleaning, replica, ctx)
            ctx.set_timer(CleanerTimer(), REST_MIN_MS)
            return
        job: CleaningJob | None = cleaning.job()
        if job is not None:
            self._job_started_at = ctx.now
            ctx.submit(job)
        elif cleaning.stage is CompactionStage.SWAPPING:
            self._on_unflushed(replica)

    def _over(self, cleaning: LogCompaction, replica: Replica, ctx: Context) -> None:
        self._cleaning = self._replica = None  # the code below does not use the replica's files
        name = self._metadata.image.name(replica.partition)
        if cleaning.stage is CompactionStage.DONE:
            replica.log.cleaned = cleaning.cleaned_to
            ctx.emit(
                events.LogCompacted(
                    broker=self._me,
                    partition=name,
                    offset=cleaning.cleaned_to,
                    records_before=cleaning.records_before,
                    records_after=cleaning.records_after,
                    bytes_before=cleaning.bytes_before,
                    bytes_after=cleaning.bytes_after,
                    cause="enough new records had been written",
                )
            )
            return
        self._backoff_until[replica.partition] = Millis(ctx.now + RETRY_MS)
        if cleaning.corruption:
            self._on_failure(replica.partition, CorruptLog(cleaning.plan.limit, cleaning.corruption), ctx)
        elif cleaning.failure != OVERTAKEN:
            ctx.emit(events.CompactionFailed(broker=self._me, partition=name, cause=cleaning.failure))

    # --- Choosing ---

    def _look(self, ctx: Context) -> None:
        partitions = sorted(self._replicas)
        first = self._next_position if self._next_position < len(partitions) else 0
        self._next_position = first + PARTITIONS_PER_LOOK
        choices = []
        for partition in partitions[first : self._next_position]:
            try:
                choice = self._choice(self._replicas[partition], ctx)
            except PARTITION_ERRORS as error:
                self._on_failure(partition, error, ctx)
                continue
            if choice is not None:
                choices.append(choice)
        if not choices or room_for_records(ctx.disk) <= 0:
            return
        chosen = max(choices)
        replica = self._replicas[chosen.partition]
        configs = self._metadata.image.configs(chosen.partition.topic)
        # Time that a test has skipped brings the stored delete horizons closer, but not the new ones.
        delete_retention_ms = ctx.time.real_ms(configs.delete_retention_ms, ctx.now)
        plan = CompactionPlan(
            dirty=max(replica.log.cleaned, replica.log.start),
            limit=chosen.limit,
            now_ms=ctx.wall + configs.delete_retention_ms - delete_retention_ms,
            delete_retention_ms=delete_retention_ms,
            purge_below=purge_below(replica, self._metadata.image, self._me),
            slice_bytes=self._slice_bytes,
            map_bytes=int(self._metadata.image.broker_config(DEDUPE_BUFFER, self._me)),
            leading=replica.leading is not None,
        )
        self._replica, self._cleaning = replica, LogCompaction(replica.log, plan)

    def _choice(self, replica: Replica, ctx: Context) -> _Choice | None:
        """Return this log with its urgency if it should be cleaned. If records have waited too long in the active
        segment, start a new segment.
        """
        partition, log, image = replica.partition, replica.log, self._metadata.image
        state = image.partitions.get(partition)
        if replica.damaged or not log.segments or log.swapping or state is None or self._me not in state.isr:
            return None
        if self._backoff_until.get(partition, Millis(0)) > ctx.now:
            return None
        self._backoff_until.pop(partition, None)
        configs = image.configs(partition.topic)
        if not configs.compacts:
            return None
        max_lag_ms = ctx.time.real_ms(configs.max_compaction_lag_ms, ctx.now)
        active = log.segments[-1]
        if active.size and ctx.wall - active.first_timestamp > max_lag_ms:
            log.roll()
            self._on_unflushed(replica)
        limit = cleanable_to(log, replica.hw, ctx.wall, ctx.time.real_ms(configs.min_compaction_lag_ms, ctx.now))
        clean = dirty = 0
        oldest: int | None = None
        for segment in log.segments[:-1]:
            if segment.end > limit:
                break
            if segment.end <= max(log.cleaned, log.start):
                clean += segment.size
            else:
                dirty += segment.size
                oldest = segment.first_timestamp if oldest is None else oldest
        if oldest is None or not dirty:
            return None
        overdue = ctx.wall - oldest > max_lag_ms
        ratio = dirty / (clean + dirty)
        if not overdue and ratio < configs.min_cleanable_dirty_ratio:
            return None
        return _Choice(overdue, ratio, partition, limit)


def cleanable_to(log: Log, hw: int, now_ms: int, min_lag_ms: int) -> int:
    """Return the offset up to which the log may be compacted."""
    limit = min(hw, log.recovery_point, log.segments[-1].base)
    if log.producers.transactional:
        limit = min(limit, log.last_stable(hw))
    if min_lag_ms > 0:
        young = (segment.base for segment in log.segments if now_ms - segment.newest_ms(now_ms) < min_lag_ms)
        limit = min(limit, next(young, limit))
    return limit
