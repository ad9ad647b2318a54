"""Checks the invariant TRIAL: if a broker lost power now, it would find each log undamaged, with its durable records.

A real power failure takes a run seconds, so a run has few. A trial costs a copy of the disk, and the run goes on as if
nothing had happened. Trials follow the rare changes of a log: of its epochs, its start, its segments, and its
checkpointed recovery point. Like the aimed faults, the nth change of a kind gets them with a probability of 3/n.
"""

from __future__ import annotations

from collections import Counter
from random import Random
from typing import NamedTuple, cast

from ...storage.checkpoint import RECOVERY_POINTS
from ...storage.disk.memory import MemoryDisk
from ...storage.log.log import Log
from ...storage.log.recovery import Recovered, read_start
from ...storage.uuids import format_uuid
from ..oracle import Checker
from ..state_views import replicas_of
from ..world import Host, World
from .log_recovery import recovery_of

SURE = 3
FOLLOWED = 4  # so many writes and flushes of the host after a change get a trial too: the change takes several steps


class _Layout(NamedTuple):
    """The parts of a log that seldom change."""

    epoch: int
    start: int
    segments: int
    cleaned: int
    checkpoint: bytes


class _Watched:
    """An open log, as the checker saw it last."""

    def __init__(self, log: Log) -> None:
        self.log, self.end = log, log.end
        self.layout: _Layout | None = None
        self.trials = 0  # that are still to come


class TrialRestartsChecker(Checker):
    """Recovers logs from a copy of the disk that has lost power."""

    def __init__(self, random: Random) -> None:
        self._random = random
        self._watched: dict[tuple[str, str], _Watched] = {}  # by host and directory
        self._generations: dict[str, tuple[int, int]] = {}  # by host
        self._changes = Counter[str]()

    def handled(self, world: World, host: Host) -> None:
        disk = cast("MemoryDisk", host.disk)
        if self._generations.get(host.name) == (disk.written, disk.synced):
            return
        self._generations[host.name] = disk.written, disk.synced
        checkpoint = disk.peek(RECOVERY_POINTS)
        logs = (cast("Log", replica.log) for replica in replicas_of(host).values())
        due = [log for log in logs if self._is_due(host, log, checkpoint)]
        if due:
            self.restart(host, due)

    def _is_due(self, host: Host, log: Log, checkpoint: bytes) -> bool:
        watched = self._watched.get((host.name, log.directory))
        if watched is None or watched.log is not log:
            watched = self._watched[host.name, log.directory] = _Watched(log)
        layout = _Layout(log.epochs.latest, log.start, len(log.segments), log.cleaned, checkpoint)
        if layout != watched.layout or log.end < watched.end:
            kind = _kind_of_change(watched, layout)
            self._changes[kind] += 1
            if self._random.random() * self._changes[kind] < SURE:
                watched.trials = FOLLOWED
        watched.layout, watched.end, watched.trials = layout, log.end, watched.trials - 1
        return watched.trials >= 0

    def restart(self, host: Host, logs: list[Log]) -> None:
        """Make one trial with these logs of the host."""
        disk = cast("MemoryDisk", host.disk).copy(self._random)
        disk.power_loss()
        for log in logs:
            if self.oracle.lossy.covers(host.name, log.directory):
                continue
            self.premise("TRIAL")
            found, durable = recovery_of(disk, log).run(disk), log.recovery_point
            where = f"after a power failure, {log.directory} of {host.name}"
            if found.corrupt is not None:
                self.violated("TRIAL", f"{where} would look damaged: {found.corrupt}")
            # A full disk may interrupt a deletion after it has written the new start. A restart then completes it.
            start = max(log.start, read_start(host.disk, log.directory) or 0)
            if durable > start and not _holds(found, log, start, durable):
                has = f"{found.start} to {found.end} of the topic {found.topic_id}"
                self.violated("TRIAL", f"{where} would lack records from {start} to {durable}: it would have {has}")


def _holds(found: Recovered, log: Log, start: int, end: int) -> bool:
    return found.topic_id == format_uuid(log.topic_id) and found.start <= start and found.end >= end


def _kind_of_change(watched: _Watched, layout: _Layout) -> str:
    if watched.layout is None:
        return "opened"
    changed = [name for name, old, new in zip(layout._fields, watched.layout, layout, strict=True) if old != new]
    return " ".join(changed + ["end"] * (watched.log.end < watched.end))
