"""Faults of disks that are slow, hung, full, or report errors. `storage_corruption` has the disks that damage data
without an error.
"""

from __future__ import annotations

from ...actors.broker.log_directories import key_of
from ...actors.broker.writes import RESERVE_BYTES
from ...storage.checkpoint import RECOVERY_POINTS, read_offsets
from ...storage.disk.interface import DiskReader, StorageError
from ...storage.disk.memory import MemoryDisk
from ...storage.records.batch import InvalidBatch, iter_headers
from ..fault import Draws, Fault, Micros, move, seconds
from ..fault_budget import METADATA
from ..nemesis import Nemesis
from ..state_views import DurableReader


class SlowDisk(Fault, frozen=True):
    """Flushes and jobs take several times as long."""

    host: str
    factor: int
    for_us: Micros

    def strike(self, nemesis: Nemesis) -> bool:
        host = nemesis.world.hosts[self.host]
        host.slowness = self.factor
        nemesis.world.at(self.for_us, lambda: setattr(host, "slowness", 1))
        return True

    def sentence(self) -> str:
        return f"{self.host} x{self.factor} for {seconds(self.for_us)}"


class HungDisk(Fault, frozen=True):
    """No flush ends for a while."""

    host: str
    for_us: Micros

    def strike(self, nemesis: Nemesis) -> bool:
        nemesis.world.hosts[self.host].hung_until = nemesis.world.now + self.for_us
        return True

    def sentence(self) -> str:
        return f"{self.host} for {seconds(self.for_us)}"


class DiskFull(Fault, frozen=True):
    """The disk has room for only this number of bytes."""

    host: str
    room: int
    for_us: Micros

    def strike(self, nemesis: Nemesis) -> bool:
        disk = nemesis.disk(self.host)
        disk.full = disk.usage() + self.room
        nemesis.world.at(self.for_us, lambda: setattr(disk, "full", None))
        return True

    def sentence(self) -> str:
        return f"{self.host} for {seconds(self.for_us)}"


class IoError(Fault, frozen=True):
    """All writes fail with EIO from now on, so the node dies."""

    host: str

    def strike(self, nemesis: Nemesis) -> bool:
        nemesis.disk(self.host).fail_writes = True
        return nemesis.world.hosts[self.host].node is not None


class FsyncFailure(Fault, frozen=True):
    """The next flush fails with EIO, so the node dies. Data that was not flushed may be lost."""

    host: str

    def strike(self, nemesis: Nemesis) -> bool:
        nemesis.disk(self.host).fail_next_fsync = True
        return nemesis.world.hosts[self.host].node is not None


class ReadError(Fault, frozen=True):
    """For some time, reads of a range of a file fail with EIO. If a broker starts during this time, it treats the
    unreadable data as lost.
    """

    host: str
    path: str
    start: int
    end: int
    for_us: Micros

    def strike(self, nemesis: Nemesis) -> bool:
        disk = nemesis.disk(self.host)
        if disk.size(self.path) is None:
            return False
        if not self.path.startswith(METADATA):
            if not nemesis.budget.may_spoil(self.host, self.path):
                return False
            nemesis.budget.spoilt(self.host, self.path, self.for_us)
        disk.fail_reads(self.path, self.start, self.end)
        nemesis.world.at(self.for_us, disk.heal_reads)
        return True

    def sentence(self) -> str:
        return f"{self.host}: {self.path} at {self.start}-{self.end} for {seconds(self.for_us)}"


@move
def slow_disk(nemesis: Nemesis) -> Draws:
    name = nemesis.chosen(nemesis.servers)
    yield 0, SlowDisk(name, nemesis.random.choice((5, 50, 500)), nemesis.exponential(3_000_000))


@move
def hung_disk(nemesis: Nemesis) -> Draws:
    """Most hangs are long enough for the node to give way."""
    yield 0, HungDisk(nemesis.chosen(nemesis.servers), 3_000_000 + nemesis.exponential(3_000_000))


@move
def disk_full(nemesis: Nemesis) -> Draws:
    """The disk is almost full, or it only has the reserve that records of users may not use."""
    name = nemesis.chosen(nemesis.servers)
    room = nemesis.random.choice((0, RESERVE_BYTES)) + nemesis.random.randint(0, 20_000)
    yield 0, DiskFull(name, room, nemesis.exponential(2_000_000))


@move
def io_error(nemesis: Nemesis) -> Draws:
    for name in nemesis.one_alive():
        yield 0, IoError(name)


@move
def fsync_failure(nemesis: Nemesis) -> Draws:
    for name in nemesis.one_alive():
        yield 0, FsyncFailure(name)


@move
def read_error(nemesis: Nemesis) -> Draws:
    name = nemesis.chosen(nemesis.servers)
    disk = nemesis.disk(name)
    paths = [path for path in files(disk) if path.endswith(".log") and disk.size(path)]
    if paths:
        path = nemesis.chosen(paths)
        start = nemesis.random.randrange(disk.size(path) or 1) // 4096 * 4096
        yield 0, ReadError(name, path, start, start + 4096, nemesis.exponential(2_000_000) + 100_000)


def below_recovery_point(disk: MemoryDisk, path: str) -> int:
    """Return the number of bytes in a segment that lie below the recovery point. If they are damaged, a recovery
    reports corruption. It does not treat them as a torn tail.
    """
    key = key_of(path.partition("/")[0])
    readers: tuple[DiskReader, DiskReader] = (disk, DurableReader(disk))
    try:
        points = [read_offsets(reader, RECOVERY_POINTS).offsets or {} for reader in readers]
    except StorageError:
        return 0
    point = min(found.get(key, 0) if key is not None else 0 for found in points)
    proven = 0
    try:
        for position, header in iter_headers(disk.peek(path)):
            if header.next_offset > point:
                break
            proven = position + header.size
    except InvalidBatch:
        pass  # the segment is already damaged
    return proven


def files(disk: MemoryDisk, directory: str = "") -> list[str]:
    """Return all paths below a directory, sorted."""
    found = []
    for name in disk.list(directory):
        path = f"{directory}{name}"
        found += files(disk, path) if name.endswith("/") else [path]
    return found
