"""Faults of disks that lose or change flushed data, within the budget or beyond it.

Bits flip, writes are lost or land in the wrong place, flushes do nothing, and a machine restarts with an older or an
empty disk. Data is also damaged while a process is running.

Some bytes are never damaged, because no broker could detect the damage:

- The first 16 bytes of a batch above the recovery point. In Kafka's format the CRC does not cover the base offset and
  the leader epoch, and nothing else confirms them yet.
- The first 16 bytes of any batch in a compacted log. There a batch may be followed by a gap, so a wrong offset inside
  the gap looks valid.

Nor does a whole batch of another log replace a batch with the same first offset. Kafka's format names no partition in
a batch, so it would be valid there.

Bits do not flip in the CRC and in the last offset of a batch either. A broker would detect this like any other damage,
so the tests lose nothing. But the checkers identify batches by these fields (`log_mirror.Line`), and would confuse the
batch with another one.
"""

from __future__ import annotations

from typing import ClassVar

from ...storage.disk.memory import MemoryDisk
from ...storage.disk.memory_tree import DiskSnapshot
from ...storage.log.recovery import COMPACTION
from ...storage.records.batch import InvalidBatch, check_crc, iter_headers
from ..fault import Draws, Fault, Micros, move, seconds
from ..nemesis import Nemesis
from .disks import below_recovery_point, files
from .processes import Crash, PowerLoss

SECTOR = 512
LOGS = (".log", ".swap", ".cleaned")
UNGUARDED = 16
"""The bytes at the beginning of a batch that its CRC does not cover."""

KNOWN_BY = range(17, 27)
"""The position of the CRC, the attributes and the last offset in a batch."""


class BitRot(Fault, frozen=True):
    """One bit of a file flips."""

    host: str
    path: str
    offset: int
    bit: int

    def strike(self, nemesis: Nemesis) -> bool:
        disk = nemesis.disk(self.host)
        if not nemesis.budget.may_spoil(self.host, self.path) or not guarded(disk, self.path, self.offset, 1):
            return False
        if self.path.endswith(LOGS) and self.offset in known_by(disk.peek(self.path)):
            return False
        nemesis.budget.spoilt(self.host, self.path)
        disk.corrupt(self.path, self.offset, self.bit)
        return True

    def sentence(self) -> str:
        return f"{self.host}: {self.path} at {self.offset}"


class LostWrite(Fault, frozen=True):
    """Some sectors were never written. They contain zeros, or data from another file."""

    host: str
    path: str
    offset: int
    length: int
    other: str  # the file whose data is there instead; "": zeros

    def strike(self, nemesis: Nemesis) -> bool:
        disk = nemesis.disk(self.host)
        size = disk.size(self.path)
        if size is None or not nemesis.budget.may_spoil(self.host, self.path):
            return False
        length = min(self.length, size - self.offset)
        if length <= 0 or not guarded(disk, self.path, self.offset, length):
            return False
        if self.offset + length > disk.at_rest(self.path):
            return False  # the file is about to be replaced by a longer one
        found = disk.peek(self.other)[:length] if self.other else b""
        if self.path.endswith(LOGS) and passes_for_a_batch(found, disk.peek(self.path), self.offset):
            return False
        nemesis.budget.spoilt(self.host, self.path)
        disk.overwrite(self.path, self.offset, found.ljust(length, b"\0"))
        return True

    def sentence(self) -> str:
        what = f"bytes of {self.other}" if self.other else "zeros"
        return f"{self.host}: {what} in {self.path} at {self.offset}-{self.offset + self.length}"


class LyingDisk(Fault, frozen=True):
    """For some time, flushes report success but do nothing."""

    host: str
    for_us: Micros

    def strike(self, nemesis: Nemesis) -> bool:
        if not nemesis.budget.may_spoil(self.host):
            return False
        nemesis.budget.spoilt(self.host, for_us=self.for_us)
        disk = nemesis.disk(self.host)
        disk.honest = nemesis.budget.honest(self.host)
        disk.lying_fsync = True
        nemesis.world.at(self.for_us, lambda: setattr(disk, "lying_fsync", False))
        return True

    def sentence(self) -> str:
        return f"{self.host} for {seconds(self.for_us)}"


class Backup(Fault, frozen=True):
    """A copy of the disk is made for a later `OlderDisk`. This fault alone does no harm."""

    harmless: ClassVar[bool] = True
    host: str

    def strike(self, nemesis: Nemesis) -> bool:
        nemesis.backups[self.host] = nemesis.disk(self.host).snapshot()
        nemesis.budget.copied(self.host)
        return True


class OlderDisk(Fault, frozen=True):
    """The machine dies, and restarts with the last copy of its disk."""

    host: str
    down_us: Micros

    def strike(self, nemesis: Nemesis) -> bool:
        backup = nemesis.backups.get(self.host)
        if backup is None or not nemesis.budget.may_restore(self.host):
            return False
        _replace(nemesis, self.host, backup, self.down_us)
        nemesis.budget.restored(self.host)
        return True


class WipedDisk(Fault, frozen=True):
    """The machine dies, and restarts with an empty, newly formatted disk."""

    host: str
    down_us: Micros

    def strike(self, nemesis: Nemesis) -> bool:
        if not nemesis.budget.may_wipe(self.host):
            return False
        _replace(nemesis, self.host, DiskSnapshot({}, ()), self.down_us)
        nemesis.budget.wiped(self.host)
        return True


def _replace(nemesis: Nemesis, host: str, content: DiskSnapshot, down_us: Micros) -> None:
    nemesis.budget.replaced(host)
    nemesis.kill(host, down_us)
    nemesis.world.power_loss(host)
    nemesis.disk(host).restore(content)
    nemesis.budget.lost_power(host)


@move
def bit_rot(nemesis: Nemesis) -> Draws:
    for name, path in _places(nemesis):
        size = nemesis.disk(name).size(path) or 0
        for _ in range(8):
            offset = nemesis.random.randrange(size)
            if guarded(nemesis.disk(name), path, offset, 1):
                yield 0, BitRot(name, path, offset, nemesis.random.randrange(8))
                yield from _shown(nemesis, name)
                return


@move
def lost_write(nemesis: Nemesis) -> Draws:
    for name, path in _places(nemesis):
        disk = nemesis.disk(name)
        sectors = (disk.size(path) or 0) // SECTOR
        others = [other for other in files(disk) if other.endswith(".log")]
        source = nemesis.random.choice(["", nemesis.chosen(others)]) if others else ""
        for _ in range(8):
            offset = nemesis.random.randint(0, sectors) * SECTOR
            length = nemesis.random.choice((SECTOR, SECTOR, 8 * SECTOR))
            if guarded(disk, path, offset, length):
                yield 0, LostWrite(name, path, offset, length, source)
                yield from _shown(nemesis, name)
                return


@move
def lying_disk(nemesis: Nemesis) -> Draws:
    """Flushes do nothing for a while, and then the machine loses power, which reveals this."""
    for name in nemesis.spoilable():
        span = nemesis.random.randint(200_000, 4_000_000)
        yield 0, LyingDisk(name, span + nemesis.random.randint(0, 2_000_000))
        yield span, PowerLoss(name, nemesis.down_us(name), nemesis.seed())


@move
def older_disk(nemesis: Nemesis) -> Draws:
    names = [name for name in nemesis.servers if nemesis.budget.may_restore(name)]
    if names:
        name = nemesis.chosen(names)
        yield 0, Backup(name)
        yield nemesis.random.randint(500_000, 8_000_000), OlderDisk(name, nemesis.down_us(name))


@move
def wiped_disk(nemesis: Nemesis) -> Draws:
    names = [name for name in nemesis.servers if nemesis.budget.may_wipe(name)]
    if names:
        name = nemesis.chosen(names)
        yield 0, WipedDisk(name, nemesis.down_us(name))


def _shown(nemesis: Nemesis, name: str) -> Draws:
    """In half of the cases, restart the server soon, because many kinds of damage are only noticed at a start."""
    if nemesis.random.random() < 0.5:
        after = nemesis.random.randint(10_000, 2_000_000)
        yield after, nemesis.random.choice((Crash(name, 100_000), PowerLoss(name, 100_000, nemesis.seed())))


def _places(nemesis: Nemesis) -> list[tuple[str, str]]:
    """Choose a file that may be damaged, mostly a log segment. The result is a list with one host and path, or an empty
    list.
    """
    for name in nemesis.spoilable():
        disk = nemesis.disk(name)
        paths = [path for path in files(disk) if disk.size(path) and nemesis.budget.may_spoil(name, path)]
        segments = [path for path in paths if path.endswith(".log")]
        if segments and nemesis.random.random() < 0.7:
            return [(name, nemesis.chosen(segments))]
        return [(name, nemesis.chosen(paths))] if paths else []
    return []


def known_by(data: bytes) -> set[int]:
    """Return the positions in a segment that the checkers use to identify batches. Stops at the first damaged batch."""
    found: set[int] = set()
    try:
        for position, _ in iter_headers(data):
            found.update(range(position + KNOWN_BY.start, position + KNOWN_BY.stop))
    except InvalidBatch:
        pass
    return found


def passes_for_a_batch(data: bytes, segment: bytes, position: int) -> bool:
    """Return whether the data puts another whole batch with the same offset over the segment's batch at this position.
    The beginning of a batch is enough if both have the same end.
    """
    written = data + segment[position + len(data) :]
    try:
        _, first = next(iter_headers(written))
        if first.size > len(data) and (written == segment[position:] or not check_crc(written, first)):
            return False
        return any(at == position and own.base_offset == first.base_offset for at, own in iter_headers(segment))
    except (InvalidBatch, StopIteration):
        return False


def guarded(disk: MemoryDisk, path: str, offset: int, length: int) -> bool:
    """Return whether a broker can detect damage at this place. It cannot if the place is at the unprotected beginning
    of a batch above the recovery point.
    """
    size = disk.size(path)
    if size is None or offset >= size:
        return False
    if not path.endswith(LOGS):
        return True
    compacted = disk.size(f"{path.partition('/')[0]}/{COMPACTION}") is not None
    proven = 0 if compacted else below_recovery_point(disk, path)
    if offset + length <= proven:
        return True
    try:
        for position, _ in iter_headers(disk.peek(path)):
            if proven <= position and position < offset + length and offset < position + UNGUARDED:
                return False
    except InvalidBatch:
        return False  # the segment is already damaged
    return True
