"""Manages all replicas of one broker: finds them on disk, opens, checkpoints and deletes them.

At the start, background jobs read the directory of every partition from its recovery point on. The results are part of
the broker's registration. A log is opened when committed metadata names its partition. The topic id must match, since
the directory may belong to an earlier topic with the same name. A damaged log is never opened. It is renamed, so that
an administrator can examine it. The replica then starts with an empty log and copies the records again, since the
controller has removed it from the ISR.

Four checkpoint files have one line per partition: the recovery points (everything below is durable), the high
watermarks, the log starts, and the progress of the cleaner. They are written every second and at a clean shutdown.
Before a log is truncated below its recovery point, the recovery point is lowered durably.

The lines are identified by directory name, and a new log may get the name of an earlier one: a topic was deleted and
created again, a partition was moved away and back, or the log was damaged. After a crash, the old values would then be
used for the new log. It would look damaged because it ends below its recovery point, or all its records would count as
committed. So before a new log is created, its name is removed from each file, together with the names of all other logs
that do not exist any more. Everything in the new log becomes durable only after that. After an earlier power failure,
the old log may be back without its recovery point, but the cluster does not depend on it any more.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from ...storage.checkpoint import CLEANED, HIGH_WATERMARKS, LOG_STARTS, RECOVERY_POINTS, read_offsets, write_offsets
from ...storage.disk.interface import Disk, DiskFull, Generation, OutOfDescriptors, StorageError
from ...storage.log.cache_budget import CacheBudget
from ...storage.log.log import Log
from ...storage.log.recovery import METADATA, Recovered, RecoverLog, topic_id_in
from ...storage.log.settings import LogSettings
from ...storage.uuids import parse_uuid
from ..events import broker as events
from ..kernel import Context, JobDone, Millis, Timer
from ..messages.brokers import RecoveredReplica
from ..messages.envelope import Partition, TopicId
from ..metadata.image import MetadataImage
from ..metadata.state import PartitionState, TopicState
from ..metadata.topic_configs import TopicConfigs
from ..replication.replica import Replica
from ..replication.round_robin import RoundRobin
from .log_directories import (
    DAMAGED,
    DELETED,
    STRAY,
    PartitionKey,
    directory_of,
    key_of,
    name_by_id,
    retired_name,
    topic_in_name,
)

FILES = (RECOVERY_POINTS, HIGH_WATERMARKS, LOG_STARTS, CLEANED)

FLUSH_EVERY_MS = 60_000
"""How long a record with durability "os" may wait for its flush. After a crash, the broker need not read flushed
records again. By this time the operating system has already written most of them.
"""

CHECKPOINTS_PER_TICK = 1000
"""The most partitions to check in one second; each takes about 2 us."""

REMOVED_PER_TURN = 20
"""The most directories to delete at once. One slow flush may make the new names of thousands durable."""

FEW_POINTS = 500
"""Up to this number of recovery points, each deletion writes their file. With more, that would cost quadratic time."""


class RetiredTimer(Timer, frozen=True):
    """There are more directories to delete."""


def _settings(configs: TopicConfigs) -> LogSettings:
    """Return the log settings that follow from a topic's configs."""
    lag = configs.max_compaction_lag_ms if configs.compacts else configs.segment_ms
    return LogSettings(
        segment_bytes=configs.segment_bytes,
        segment_ms=min(configs.segment_ms, lag),
        durability=configs.durability,
        compacted=configs.compacts,
    )


def _worth(claim: RecoveredReplica) -> tuple[bool, int, int]:
    """Return a sort key: an intact log with a later epoch and a higher end proves more."""
    return not claim.damaged, claim.epoch, claim.end


def _remove(directory: str, ctx: Context) -> None:
    """Delete a directory that is not needed. If this fails, the next start tries again."""
    try:
        ctx.disk.delete(directory)
    except StorageError as error:
        if ctx.disk.failed is not None:
            raise
        ctx.emit(events.DirectoryNotRemoved(directory=directory, cause=str(error)))


def _key(replica: Replica) -> PartitionKey:
    """Return the key of a replica in the checkpoint files, which follows from its directory."""
    key = key_of(replica.log.directory)
    assert key is not None, "a log is in the directory of a partition"
    return key


class NamelessLog(StorageError):
    """A log has lost its topic id. The replica is offline until the id is back, or until others have its records."""


class NameInUse(Exception):
    """Try again after the next flush. Until then, a power failure could bring back the recovery point of an earlier log
    with this name, and the new log would look damaged.
    """


class Collected(NamedTuple):
    """The new contents of the four checkpoint files, as far as this round has collected them."""

    points: dict[PartitionKey, int]  # recovery points
    watermarks: dict[PartitionKey, int]
    starts: dict[PartitionKey, int]  # log start offsets
    cleaned: dict[PartitionKey, int]  # the offsets up to which the logs are compacted

    @classmethod
    def nothing(cls) -> Collected:
        """Return empty contents, for the start of a round."""
        return cls({}, {}, {}, {})


class Replicas:
    """All replicas of one broker. `recovered_logs` has the logs that were read at the start and are not opened yet."""

    def __init__(self, broker: int) -> None:
        self._broker = broker
        self.open: dict[Partition, Replica] = {}
        self.recovered_logs: dict[PartitionKey, Recovered] = {}
        self.unreadable: dict[PartitionKey, str] = {}  # directories that could not be read, with the reason
        self._read_errors: dict[PartitionKey, str] = {}  # errors of recovery jobs that `ensure` has not raised yet
        self.cache_budget = CacheBudget()
        self._jobs: set[str] = set()  # the directories of the logs that are being recovered
        self._retired: deque[tuple[Generation, str]] = deque()  # directories to delete, after the flush of their names
        # The writes that removed or lowered recovery points, until their flush.
        self._dropped_points: dict[PartitionKey, Generation] = {}
        self._recovery_points: dict[PartitionKey, int] | None = None  # the recovery points as last written
        self._watermarks: dict[PartitionKey, int] = {}
        self._starts: dict[PartitionKey, int] = {}
        self._cleaned: dict[PartitionKey, int] = {}  # the offsets up to which the logs are compacted
        self._written_checkpoints: dict[str, dict[PartitionKey, int]] = {}
        self._collected = Collected.nothing()
        self._round_robin = RoundRobin(self.open, CHECKPOINTS_PER_TICK)
        self._flush_at = Millis(0)  # when logs with durability "os" are flushed next

    # --- Recovery ---

    def recover(self, clean: bool, ctx: Context) -> None:
        """Start one background job per partition directory. `recovered` is True when all have ended."""
        disk = ctx.disk
        self._recovery_points = read_offsets(disk, RECOVERY_POINTS).offsets
        self._watermarks = dict(read_offsets(disk, HIGH_WATERMARKS).offsets or {})
        self._starts = dict(read_offsets(disk, LOG_STARTS).offsets or {})
        self._cleaned = dict(read_offsets(disk, CLEANED).offsets or {})
        for name in disk.list(""):
            directory = name.rstrip("/")
            key = key_of(directory)
            if directory.endswith(f"-{DELETED}") and name.endswith("/"):
                try:
                    self._retire(directory, directory.rpartition(".")[0], ctx)  # the last rename may not be durable
                except StorageError:
                    _remove(directory, ctx)
            if key is None or not name.endswith("/"):
                continue
            self._jobs.add(directory)
            point = None if self._recovery_points is None else self._recovery_points.get(key, 0)
            start = self._starts.get(key, 0)
            ctx.submit(RecoverLog(directory, recovery_point=point, clean=clean, log_start=start))

    @property
    def progress(self) -> tuple[int, int]:
        """The number of directories that have been read, and their total."""
        read = len(self.recovered_logs) + len(self.unreadable)
        return read, read + len(self._jobs)

    @property
    def recovered(self) -> bool:
        """Whether every directory has been read."""
        return not self._jobs

    def on_job(self, done: JobDone) -> bool:
        """Handle the result of reading one directory. Return False if the job belongs to another object."""
        job = done.job
        if not isinstance(job, RecoverLog) or job.directory not in self._jobs:
            return False
        self._jobs.discard(job.directory)
        key = key_of(job.directory)
        assert key is not None
        if isinstance(done.result, Recovered):
            self.recovered_logs[key] = done.result
            self.unreadable.pop(key, None)
            self._read_errors.pop(key, None)
        else:
            self.unreadable[key] = self._read_errors[key] = done.error or "it could not be read"
        return True

    def claims(self, disk: Disk) -> tuple[list[RecoveredReplica], list[RecoveredReplica]]:
        """Return the state of each replica for the registration: those with a topic id, and the nameless ones.

        Two directories with the same topic id are a log and a copy that an administrator has made. It is not known yet
        which is which, so the one with fewer records is reported.
        """
        claims: dict[Partition, RecoveredReplica] = {}
        nameless = []
        for key in sorted({*self.recovered_logs, *self.unreadable}):
            found = self.recovered_logs.get(key)
            try:
                topic_id = topic_id_in(disk, directory_of(*key)) if found is None else found.topic_id
                if topic_id is None and not self._has_lost_its_id(key, disk):
                    continue
            except StorageError:
                topic_id = None
            partition = Partition(TopicId(topic_id or topic_in_name(key[0])), key[1])
            if found is None:
                claim = RecoveredReplica(partition, -1, True, self.unreadable[key])
            else:
                cut = found.truncated_bytes > 0
                claim = RecoveredReplica(partition, found.end, True, found.corrupt or "", found.last_epoch, cut)
            if topic_id is None:
                nameless.append(claim)
            else:
                claims[partition] = min(claims.get(partition, claim), claim, key=_worth)
        return list(claims.values()), nameless

    def _has_lost_its_id(self, key: PartitionKey, disk: Disk) -> bool:
        """Whether a directory without a topic id once had one. With a recovery point of 0 and no file for the id, the
        log was never flushed, so the cluster does not depend on its records.
        """
        flushed = (self._recovery_points or {}).get(key, 0) > 0
        return flushed or disk.size(f"{directory_of(*key)}/{METADATA}") is not None

    def _is_nameless(self, key: PartitionKey, disk: Disk) -> bool:
        found = self.recovered_logs.get(key)
        return found is not None and found.topic_id is None and self._has_lost_its_id(key, disk)

    def _counts_on_me(self, state: PartitionState) -> bool:
        return self._broker in state.isr or self._broker in state.elr

    # --- Opening and closing ---

    def ensure(self, state: PartitionState, image: MetadataImage, ctx: Context, *, may_wait: bool = False) -> Replica:
        """Return the replica of this partition. Open its log or create a new one if necessary. Raises `NameInUse` only
        with `may_wait`.
        """
        replica = self.open.get(state.partition)
        configs = image.configs(state.partition.topic)
        min_insync = image.min_insync(state)
        if replica is not None:
            replica.min_insync = min_insync
            replica.max_message_bytes = configs.max_message_bytes
            replica.record_rules = configs.record_rules
            settings = _settings(configs)
            if settings != replica.log.settings:
                replica.log.configure(settings)
            return replica
        topic = image.topics[state.partition.topic]
        key = self._key_for(topic, state.partition.index, ctx.disk)
        if key in self._read_errors:  # the files may be intact, so an empty log must not replace them
            raise StorageError(self._read_errors.pop(key))
        directory = directory_of(*key)
        if self._is_nameless(key, ctx.disk):
            self._set_nameless_aside(directory, state, image, ctx)
        recovered = self.recovered_logs.pop(key, None)
        topic_id = parse_uuid(state.partition.topic)
        foreign = recovered is not None and recovered.topic_id != state.partition.topic
        self.unreadable.pop(key, None)
        if recovered is not None and (foreign or recovered.corrupt is not None):
            recovered = None
        if recovered is None and ctx.disk.list(directory):  # an administrator may also have put files there
            self.set_aside(directory, ctx)
        ctx.disk.isolate(directory)
        if recovered is None:
            self._begin_anew(key, ctx.disk)
            if may_wait and self._dropped_points.get(key, 0) > ctx.disk.synced:
                raise NameInUse
        log = Log.open(ctx.disk, directory, topic_id, _settings(configs), recovered)
        if recovered is not None and recovered.truncated_bytes:
            name, cause = image.name(state.partition), "a write was not finished, or the newest records are damaged"
            ctx.emit(events.LogTailRemoved(self._broker, name, log.end, recovered.truncated_bytes, cause=cause))
        log.indexes.clear()
        log.tail.budget = log.indexes.budget = self.cache_budget
        log.cleaned = min(self._cleaned.get(key, 0), log.end)
        hw = self._watermarks.get(key, 0)
        replica = Replica(state.partition, topic.name, log, hw, min_insync, configs.max_message_bytes)
        replica.record_rules = configs.record_rules
        self.open[state.partition] = replica
        return replica

    def _set_nameless_aside(self, directory: str, state: PartitionState, image: MetadataImage, ctx: Context) -> None:
        """Make room for a new copy of a log. Raises NamelessLog if the cluster may need the records of this one."""
        cause = f"{directory}/{METADATA} is missing or damaged"
        if self._counts_on_me(state):
            raise NamelessLog(
                f"{cause}: write the lines `version: 0` and `topic_id: {state.partition.topic}` into it, or remove the "
                "directory if it belongs to an earlier topic with this name"
            )
        name, aside = image.name(state.partition), self.set_aside(directory, ctx)
        ctx.emit(events.LogQuarantined(broker=self._broker, partition=name, directory=aside, cause=cause))

    def delete(self, partition: Partition, ctx: Context) -> None:
        """Delete a replica whose topic is gone. Its directory is renamed now, and deleted by `remove_retired`. After a
        crash in between, the next start completes this.
        """
        replica = self.open.pop(partition, None)
        if replica is None:
            return
        replica.close()
        key = _key(replica)
        if ctx.disk.list(replica.log.directory):
            self._retire(replica.log.directory, directory_of(*key), ctx)
        self._forget(key)

    def _retire(self, directory: str, name: str, ctx: Context) -> None:
        gone = retired_name(name, DELETED, ctx.random)
        self._retired.append((ctx.disk.rename(directory, gone), gone))

    def remove_retired(self, ctx: Context) -> None:
        """After a flush, delete the directories whose new names are durable. Before that, a power failure could leave
        a part of the files under the old name, where they would look like a damaged log.
        """
        if self._dropped_points:
            self._dropped_points = {key: at for key, at in self._dropped_points.items() if at > ctx.disk.synced}
        if not self._retired:
            return
        for _ in range(min(REMOVED_PER_TURN, len(self._retired))):
            if self._retired[0][0] > ctx.disk.synced:
                return
            _remove(self._retired.popleft()[1], ctx)
        points = self._recovery_points or {}
        if self._retired:
            ctx.set_timer(RetiredTimer(), 1)  # a short pause for heartbeats and clients
        elif self.recovered and len(points) <= FEW_POINTS and points.keys() - self._living():
            # Now, so that a new log with one of these names seldom has to wait.
            with suppress(DiskFull, OutOfDescriptors):
                self._drop_the_dead([RECOVERY_POINTS], ctx.disk)

    def set_aside(self, directory: str, ctx: Context) -> str:
        """Rename a damaged log, so that an administrator can examine it. Return the new name."""
        name = retired_name(directory, DAMAGED, ctx.random)
        if ctx.disk.list(directory):
            ctx.disk.rename(directory, name)
        return name

    def quarantine(self, partition: Partition, ctx: Context) -> str:
        """Close a replica that was found damaged, and set its log aside."""
        replica = self.open.pop(partition)
        replica.close()
        self._forget(_key(replica))
        return self.set_aside(replica.log.directory, ctx)

    # --- Offline replicas ---

    def close(self, partition: Partition, image: MetadataImage, disk: Disk) -> Replica | None:
        """Close a replica and leave its files, which then count as not read. Return None if it was not open."""
        replica = self.open.pop(partition, None)
        if replica is not None:
            key = _key(replica)
            for name, known in zip(FILES[1:], (self._watermarks, self._starts, self._cleaned), strict=True):
                known[key] = self._written_checkpoints.get(name, {}).get(key, 0)
            self.unreadable[key] = "it was closed"
        elif partition in image.partitions:
            key = self._key_for(image.topics[partition.topic], partition.index, disk)
            self.recovered_logs.pop(key, None)
            self.unreadable[key] = "it could not be opened"
        return replica

    def read_again(self, partition: Partition, image: MetadataImage, ctx: Context) -> None:
        """Start to read the files of a closed replica again, as after a crash. `recovered_again` returns the result."""
        key = self._key_for(image.topics[partition.topic], partition.index, ctx.disk)
        directory = directory_of(*key)
        if directory not in self._jobs and key not in self.recovered_logs:
            self._jobs.add(directory)
            point = (self._recovery_points or {}).get(key, 0)
            ctx.submit(RecoverLog(directory, recovery_point=point, log_start=self._starts.get(key, 0)))

    def recovered_again(self, partition: Partition, image: MetadataImage, disk: Disk) -> str | None:
        """Return what is wrong with a log that was read again. Empty: it may be opened. None: ask again later."""
        topic = image.topics.get(partition.topic)
        key = None if topic is None else self._key_for(topic, partition.index, disk)
        found = None if key is None else self.recovered_logs.get(key)
        if key is None or found is None:
            return None
        if self._is_nameless(key, disk) and self._counts_on_me(image.partitions[partition]):
            del self.recovered_logs[key]
            self.unreadable[key] = "its topic id is missing"
            return None
        if found.corrupt is not None:
            del self.recovered_logs[key]
            self.unreadable[key] = found.corrupt
        return found.corrupt or ""

    # --- Names ---

    def _key_for(self, topic: TopicState, index: int, disk: Disk) -> PartitionKey:
        """Return the key of a partition's directory, existing or new.

        On a file system that ignores case, `Orders-0` and `orders-0` are the same directory. There, the directory of
        the second topic is named by the topic's id.
        """
        plain, by_id = (topic.name, index), (name_by_id(parse_uuid(topic.id)), index)
        if by_id in self.recovered_logs or by_id in self.unreadable:
            return by_id
        if not disk.ignores_case or plain in self.recovered_logs:
            return plain
        same = directory_of(*plain).lower()
        others = (key for key in self._living() if key != plain)
        return by_id if any(directory_of(*key).lower() == same for key in others) else plain

    def _living(self) -> Iterator[PartitionKey]:
        """Iterate over the keys of all existing directories."""
        yield from self.recovered_logs
        yield from self.unreadable
        yield from map(_key, self.open.values())

    def _forget(self, key: PartitionKey) -> None:
        for collected in self._collected:
            collected.pop(key, None)
        self._watermarks.pop(key, None)
        self._starts.pop(key, None)
        self._cleaned.pop(key, None)

    def _begin_anew(self, key: PartitionKey, disk: Disk) -> None:
        """Remove the values of an earlier log with the same name from all checkpoint files, before a new log is
        created.

        Each file is written at least once, because the writes of an earlier process may only be in the page cache.
        """
        self._forget(key)
        if stale := [name for name in FILES if key in self._written_checkpoints.get(name, (key,))]:
            self._drop_the_dead(stale, disk)

    def _drop_the_dead(self, names: list[str], disk: Disk) -> None:
        """Write these checkpoint files without the logs that do not exist any more."""
        living = set(self._living())
        read = dict(
            zip(FILES, (self._recovery_points or {}, self._watermarks, self._starts, self._cleaned), strict=True)
        )
        for name in names:
            stored = self._written_checkpoints.get(name, read[name])
            left = {at: offset for at, offset in stored.items() if at in living}
            generation = write_offsets(disk, name, left)
            self._written_checkpoints[name] = left
            if name == RECOVERY_POINTS:
                self._points_written(dict(left), generation)

    def _points_written(self, points: dict[PartitionKey, int], generation: Generation) -> None:
        for key, point in (self._recovery_points or {}).items():
            if point and key not in points:
                self._dropped_points[key] = generation
        self._recovery_points = points

    def remove_stray_logs(self, image: MetadataImage, ctx: Context) -> list[str]:
        """Delete directories of topics that are not in the metadata, after a grace period. Return their names.

        The broker must first have applied the metadata beyond its own registration. Otherwise it could delete the logs
        of a topic that its old metadata does not contain yet. After a recovery from a minority of the voters, the
        metadata may have lost topics and replicas: the directories are then only renamed.
        """
        removed, keep = [], image.recovered_at >= 0
        for key in sorted(self.recovered_logs):
            gone = retired_name(directory_of(*key), STRAY if keep else DELETED, ctx.random)
            try:
                renamed = ctx.disk.rename(directory_of(*key), gone)
            except StorageError as error:
                if ctx.disk.failed is not None:
                    raise
                ctx.emit(events.DirectoryNotRemoved(directory=directory_of(*key), cause=str(error)))
                continue
            if keep:
                cause = "the metadata was recovered from a minority of the voters, and may have lost this replica"
                ctx.emit(events.StrayLogSetAside(broker=self._broker, directory=gone, cause=cause))
            else:
                self._retired.append((renamed, gone))
            removed.append(directory_of(*key))
        self.recovered_logs = {}
        return removed

    # --- Checkpoints ---

    def checkpoint(self, disk: Disk) -> Generation:
        """Write the checkpoint files that have changed. Return the flush generation at which they are durable."""
        self._collected = Collected.nothing()
        for partition in sorted(self.open):
            self._collect(self.open[partition])
        return self._write(disk)

    def checkpoint_some(self, disk: Disk) -> None:
        """Collect the values of the next replicas, and write the files at the end of a round. The broker calls this
        once a second.
        """
        replicas, over = self._round_robin.next()
        for replica in replicas:
            self._collect(replica)
        if over:
            with suppress(DiskFull, OutOfDescriptors):  # the next start then has more records to read
                self._write(disk)

    def flush_lazy(self, ctx: Context) -> list[Partition]:
        """Once a minute, start a flush of the logs with durability "os". Return the partitions that wait for it."""
        if ctx.now < self._flush_at:
            return []
        self._flush_at = Millis(ctx.now + FLUSH_EVERY_MS)
        logs = {at: replica.log for at, replica in self.open.items() if replica.log.unflushed}
        if logs:
            generation = ctx.disk.flush_lazy()
            for log in logs.values():
                log.flushed_with(generation)
        return list(logs)

    def _collect(self, replica: Replica) -> None:
        key, log, following = _key(replica), replica.log, replica.following
        point = log.recovery_point
        if following is not None and following.truncating is not None:
            point = min(point, following.truncating.recovery_point)
        self._collected.points[key] = point
        self._collected.watermarks[key] = replica.hw
        self._collected.starts[key] = log.start
        if log.cleaned:
            self._collected.cleaned[key] = log.cleaned

    def _write(self, disk: Disk) -> Generation:
        points, watermarks, starts, cleaned = self._collected
        self._collected = Collected.nothing()
        cleaned |= {key: self._cleaned[key] for key in [*self.recovered_logs, *self.unreadable] if key in self._cleaned}
        known = self._recovery_points or {}
        for key, found in self.recovered_logs.items():
            # Keep the recovery point of a damaged log. With a lower one, the next start would treat the damage as an
            # incomplete write, and the lost records as never written.
            points[key] = known.get(key, 0) if found.corrupt is not None else min(found.end, known.get(key, 0))
            watermarks[key] = self._watermarks.get(key, 0)
            starts[key] = found.start
        for key in self.unreadable:
            points[key] = known.get(key, 0)
            watermarks[key] = self._watermarks.get(key, 0)
            starts[key] = self._starts.get(key, 0)
        generation = disk.synced
        for name, offsets in zip(FILES, (points, watermarks, starts, cleaned), strict=True):
            if self._written_checkpoints.get(name, {} if name == CLEANED else None) != offsets:
                generation = write_offsets(disk, name, offsets)
                self._written_checkpoints[name] = dict(offsets)
            if name == RECOVERY_POINTS:
                self._points_written(points, generation)
        return generation

    def lower(self, replica: Replica, offset: int, disk: Disk) -> Generation | None:
        """Lower a recovery point to `offset`. Return the flush generation at which this is durable; None if it is
        already durable and low enough.
        """
        key = _key(replica)
        if self._recovery_points is None:
            self._recovery_points = {}
        if key in self._collected.points:  # the collected value may be newer than the one in the file
            self._collected.points[key] = min(self._collected.points[key], offset)
        if self._recovery_points.get(key, 0) <= offset:
            earlier = self._dropped_points.get(key, disk.synced)  # for a truncation that a change of roles has ended
            return earlier if earlier > disk.synced else None
        lowered = {**self._recovery_points, key: offset}
        generation = write_offsets(disk, RECOVERY_POINTS, lowered)  # raises `DiskFull` if there is no room
        self._recovery_points, self._written_checkpoints[RECOVERY_POINTS] = lowered, dict(lowered)
        self._dropped_points[key] = generation
        return generation
