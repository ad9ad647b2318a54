"""A node continues for a while after other programs have filled its file system. The test simulates this in the system
calls.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path

import pytest

from barnabas.actors.broker.writes import room_for_records
from barnabas.cluster.config.loading import local
from barnabas.cluster.launch.supervisor import prepare
from barnabas.cluster.node.start import RESERVE
from barnabas.storage.disk.flush import System
from barnabas.storage.disk.interface import Buffer, DiskFull
from barnabas.storage.disk.real import RealDisk
from barnabas.storage.disk.reserved_space import FILES, ROOM, SLICE
from support.limits import at_limit

KEPT = ".kept/room"


class Full(System):
    """Another program has taken every block. A write succeeds only if blocks were freed since the last one."""

    def __init__(self, root: Path) -> None:
        self.room = root / KEPT
        self.full = False
        self.taken = 0  # blocks that were freed and taken again

    def writev(self, fd: int, buffers: Sequence[Buffer]) -> int:
        freed = ROOM - self.room.stat().st_size if self.room.exists() else 0
        if self.full and freed <= self.taken:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        self.taken = freed
        return super().writev(fd, buffers)

    def free(self, root: str) -> int:
        return 0 if self.full else 1 << 40


@pytest.fixture
def system(tmp_path: Path) -> Full:
    return Full(tmp_path)


@pytest.fixture
def disk(tmp_path: Path, system: Full) -> Iterator[RealDisk]:
    clock = iter(range(1_000_000))
    disk = RealDisk(tmp_path, reserve=1, system=system, clock=lambda: float(next(clock)))
    disk.lock()
    yield disk
    disk.close()


def test_a_node_writes_on_where_others_have_filled_the_disk_and_keeps_room_again_later(
    tmp_path: Path, disk: RealDisk, system: Full
) -> None:
    assert (tmp_path / KEPT).stat().st_size == ROOM
    system.full = True
    disk.replace("quorum-state", b"vote")
    disk.append("metadata", b"record")
    assert disk.read("quorum-state", 0, 9) + disk.read("metadata", 0, 9) == b"voterecord"
    assert (tmp_path / KEPT).stat().st_size == ROOM - 2 * SLICE
    assert disk.free() == 0
    system.full = False
    assert disk.free() > 0
    assert (tmp_path / KEPT).stat().st_size == ROOM


def test_what_is_kept_comes_to_an_end_and_the_disk_has_not_failed(disk: RealDisk, system: Full) -> None:
    system.full = True
    for _ in range(ROOM // SLICE):
        disk.append("metadata", b"x")
    with pytest.raises(DiskFull):
        disk.append("metadata", b"x")
    assert disk.failed is None
    system.full = False
    disk.append("metadata", b"x")
    assert disk.size("metadata") == ROOM // SLICE + 1


def test_files_are_made_of_those_that_are_kept_where_no_inodes_are_left(
    tmp_path: Path, disk: RealDisk, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk.append("metadata/log", b"1")
    real = os.open

    def without_inodes(path: str, flags: int, mode: int = 0o777) -> int:
        if flags & os.O_CREAT and not os.path.exists(path):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return real(path, flags, mode)

    with monkeypatch.context() as patched:
        patched.setattr(os, "open", without_inodes)
        disk.append("metadata/next", b"2")
        disk.replace("quorum-state", b"vote")
        for number in range(FILES - 2):
            disk.append(f"metadata/{number}", b"")
        with pytest.raises(DiskFull):
            disk.append("metadata/one-more", b"")
    assert disk.read("metadata/next", 0, 9) + disk.read("quorum-state", 0, 9) == b"2vote"
    assert disk.failed is None
    disk.free()
    assert len(list((tmp_path / ".kept").iterdir())) == FILES + 1


def test_a_disk_that_nobody_has_locked_keeps_nothing(tmp_path: Path) -> None:
    with closing(RealDisk(tmp_path, reserve=1)) as disk:
        disk.append("a", b"1")
    assert not (tmp_path / ".kept").exists()


@at_limit("writes.RESERVE_BYTES")
def test_the_reserves_of_the_disk_and_of_the_broker_do_not_add_up(tmp_path: Path, system: Full, monkeypatch) -> None:
    for free, room, followers_copy in ((65, 1, True), (64, 0, True), (32, 0, False)):
        monkeypatch.setattr(system, "free", lambda _, free=free: free << 20)
        with closing(RealDisk(tmp_path, reserve=RESERVE, system=system)) as disk:
            assert (room_for_records(disk), disk.free() > 0) == (room << 20, followers_copy)


def test_a_start_on_a_full_disk_gets_space_that_the_node_does_not_take_back(tmp_path: Path, monkeypatch) -> None:
    config = local(1, data=str(tmp_path))
    root = prepare(config).config.data_of(config.nodes[0])
    with closing(RealDisk(root, reserve=1)) as disk:
        disk.lock()
    monkeypatch.setattr(os, "statvfs", lambda _: os.statvfs_result((4096, 4096, 1000, 0, 0, 0, 0, 0, 0, 255)))
    prepare(config)
    with closing(RealDisk(root, reserve=1)) as disk:
        disk.lock()
    assert (root / KEPT).stat().st_size == ROOM - SLICE
