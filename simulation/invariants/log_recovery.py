"""Checks the invariant REOPENED: at the end of a run, a recovery finds the same log on disk that the broker has in
memory, and a second recovery has the same result as the first.
"""

from __future__ import annotations

from typing import cast

from ...actors.broker.log_directories import key_of
from ...storage.checkpoint import LOG_STARTS, RECOVERY_POINTS, read_offsets
from ...storage.disk.interface import DiskReader
from ...storage.log.leader_epochs import LeaderEpochCache
from ...storage.log.log import Log
from ...storage.log.recovery import EPOCH_CHECKPOINT, RecoverLog
from ..oracle import Checker
from ..state_views import replicas_of
from ..world import Host, World


class LogRecoveryChecker(Checker):
    """Recovers every undamaged log as a restarted broker does."""

    def at_rest(self, world: World) -> None:
        for name in sorted(world.hosts):
            host = world.hosts[name]
            for partition, replica in sorted(replicas_of(host).items()):
                log = cast("Log", replica.log)
                if self.oracle.lossy.covers(name, log.directory):
                    continue
                job = recovery_of(host.disk, log)
                first, second = job.run(host.disk), job.run(host.disk)
                self.premise("REOPENED")
                where = f"{name} ({partition.topic[:6]}-{partition.index})"
                if first.corrupt is not None or first.end != replica.log.end:
                    self.violated("REOPENED", f"{where} ends at {replica.log.end}, its disk says {first}")
                if first.producers.open.keys() != log.producers.open.keys():
                    self.violated("REOPENED", f"{where} has {log.producers.open} open, its disk {first.producers.open}")
                stored, known = ({*aborts.overlapping(log.start, log.end)} for aborts in (first.aborts, log.aborts))
                if not log.compacted and {one.marker_offset for one in stored} != {one.marker_offset for one in known}:
                    self.violated("REOPENED", f"{where} differs from its disk in the aborts {sorted(stored ^ known)}")
                if log.end > log.start and (epochs := _stored_epochs(host, log)) != _epochs_of(log.epochs, log):
                    self.violated("REOPENED", f"{where} has the epochs {log.epochs.entries}, its checkpoint {epochs}")
                if first.end != second.end or first.epochs != second.epochs:
                    self.violated("REOPENED", f"{where} is recovered as {first}, and then as {second}")


def recovery_of(disk: DiskReader, log: Log) -> RecoverLog:
    """Return the job with which a broker would read this log at a start from this disk."""
    key = key_of(log.directory)
    assert key is not None, "a log is in the directory of a partition"
    points, starts = (read_offsets(disk, name).offsets or {} for name in (RECOVERY_POINTS, LOG_STARTS))
    return RecoverLog(log.directory, points.get(key, 0), log_start=starts.get(key, 0), settings=log.settings)


def _epochs_of(cache: LeaderEpochCache, log: Log) -> list[int]:
    return [cache.epoch_at(max(header.base_offset, log.start)) for header in log.batches_from(log.start)]


def _stored_epochs(host: Host, log: Log) -> list[int]:
    """A recovery gets over a wrong checkpoint by reading the whole log, so its result would not show one."""
    path = f"{log.directory}/{EPOCH_CHECKPOINT}"
    return _epochs_of(LeaderEpochCache.decode(host.disk.read(path, 0, host.disk.size(path) or 0)), log)
