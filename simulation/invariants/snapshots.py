"""Checks invariant R9: a snapshot replaces the records that are deleted from the beginning of the metadata log.

The log of a controller must begin at offset 0, or at the end of a snapshot that is flushed on its disk. This check does
not read the snapshot. If a node loads a wrong snapshot, its state differs from that of the other nodes at the same
offset, and R5 fails. No fault excuses a host, because damage does not change the names of files.
"""

from __future__ import annotations

from ...actors.metadata.snapshot import bases
from ...storage.disk.memory import MemoryDisk
from ..oracle import Checker
from ..state_views import DurableReader, raft_of
from ..world import Host, World


class SnapshotsChecker(Checker):
    """Checks a controller whenever the start of its metadata log has moved."""

    looks_at = frozenset(("controller",))

    def __init__(self) -> None:
        self._seen: dict[str, tuple[int, int]] = {}  # host -> the start of its process, and the start offset of its log

    def handled(self, world: World, host: Host) -> None:
        raft = raft_of(host)
        log = None if raft is None else raft.log
        if log is None or self._seen.get(host.name) == (host.life, log.start):
            return
        self._seen[host.name] = (host.life, log.start)
        if log.start == 0 or not isinstance(host.disk, MemoryDisk):
            return
        self.premise("R9")
        if log.start not in bases(DurableReader(host.disk)):
            what = f"the metadata log of {host.name} begins at {log.start}"
            self.violated("R9", f"{what}, where no durable snapshot ends")
