"""Checks invariant EXPLAINED: a node reports an internal failure only if a fault explains it.

A node survives a failed compaction, an unreadable log or a skipped snapshot, and only writes an event. So no other
check notices a bug that ends in such an event. These faults explain one:

    a full or failing disk       failed writes on that host, while the fault lasts and a little longer
    unusable files               the same, in the directory of one partition
    a log that may be damaged    each failure of that log, and records that a follower refuses from it
    a damaged snapshot           a skipped snapshot on that host, or one that the leader has sent

A node that ends with a storage error is started again, so no other check notices that either. It may end with an
injected I/O error, with a full disk, or as a voter that has lost its data. Unusable files must cost only a replica.
"""

from __future__ import annotations

import re

from ..actors.events.broker import (
    BadRecords,
    CompactionFailed,
    DirectoryNotRemoved,
    DiskFilled,
    LogDamaged,
    LogQuarantined,
    ReplicaOffline,
)
from ..actors.events.controller import MetadataSnapshotSkipped
from ..actors.events.groups import CoordinatorFailed
from ..actors.kernel import Address, Event
from ..actors.metadata.snapshot import DIRECTORY as SNAPSHOTS
from ..actors.quorum.state import LostQuorumState
from ..storage.disk import interface
from ..storage.disk.memory import Killed, MemoryDisk
from .moves.disks import DiskFull
from .moves.unusable_files import UnusableFiles
from .oracle import Checker
from .schedule import Step
from .world import Host, Micros, World

REPORTED_US: Micros = 10_000_000
"""How long after the end of a fault a paused or slow node may still report it."""


class InternalFailuresChecker(Checker):
    """`steps` is the list in which the run records its faults."""

    def __init__(self, steps: list[Step]) -> None:
        self._steps = steps

    def happened(self, world: World, host: Host, actor: Address, event: Event) -> None:
        lossy = self.oracle.lossy
        match event:
            case LogDamaged() | LogQuarantined():
                explained = lossy.covers(host.name, event.partition)
            case CompactionFailed() | ReplicaOffline() | CoordinatorFailed():
                named = re.match(r"\w+ ([^/: ]+-\d+)[/: ]", event.cause)  # the event names a deleted topic by its id
                places = (event.partition, named[1]) if named else (event.partition,)
                explained = any(lossy.covers(host.name, each) or self._hindered(world, host, each) for each in places)
            case BadRecords():
                explained = lossy.covers(f"b{event.leader}", event.partition) or self._hindered(world, host)
            case DirectoryNotRemoved():
                explained = self._hindered(world, host, event.directory)
            case MetadataSnapshotSkipped():
                sources = world.hosts if "leader" in event.cause else [host.name]
                explained = any(lossy.is_damaged(name, SNAPSHOTS) for name in sources) or self._hindered(world, host)
            case DiskFilled():
                explained = self._hindered(world, host)
            case _:
                return
        self.premise("EXPLAINED")
        if not explained:
            self.violated("EXPLAINED", f"no fault explains this on {host.name}: {event.sentence()} ({event.cause})")

    def died(self, world: World, host: Host, error: BaseException) -> None:
        """Called when an error ends a process."""
        if isinstance(error, Killed) or "Input/output error (injected)" in str(error):
            return
        self.premise("EXPLAINED")
        if isinstance(error, LostQuorumState):
            explained = host.name in self.oracle.lossy_voters or self.oracle.lossy.is_damaged(host.name, SNAPSHOTS)
        else:
            explained = isinstance(error, interface.DiskFull) and self._hindered(world, host)
        if not explained:
            self.violated("EXPLAINED", f"no fault explains why {host.name} has ended: {error!r}")

    def _hindered(self, world: World, host: Host, directory: str = "") -> bool:
        """Return whether a fault has recently made writes fail on this host, or operations in this directory."""
        if isinstance(host.disk, MemoryDisk) and (host.disk.full is not None or host.disk.fail_writes):
            return True
        return any(
            (isinstance(fault, DiskFull) or fault.directory == directory)
            and fault.host == host.name
            and world.now <= step.at_us + fault.for_us + REPORTED_US
            for step in self._steps
            if isinstance(fault := step.action, DiskFull | UnusableFiles)
        )
