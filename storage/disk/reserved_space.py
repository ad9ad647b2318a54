"""Reserves a little disk space for the node itself.

The broker refuses records of users long before a disk is full. But other programs may fill the disk to the last byte or
use up its inodes. Then a node that cannot write a vote or a metadata record has to stop. So a node keeps one file with
reserved blocks and a few empty files in `.kept/`. If a write finds no space, the node frees some of the reserved
blocks. If a file cannot be created, the node renames one of the empty files. It refills the reserve as soon as the disk
has space again.
"""

from __future__ import annotations

import contextlib
import errno
import os
import shutil

from .unsynced import KEPT

ROOM = 8 << 20
SLICE = 1 << 20
"""The number of bytes to free at a time. Another program that writes at the same moment may take them first."""

FILES = 32

NO_ROOM = {errno.ENOSPC, errno.EDQUOT}


class ReservedSpace:
    """The reserved space of a data directory. `RealDisk.lock` creates it, so only the owner of the directory has
    one.
    """

    def __init__(self, root: str, *, grow: bool) -> None:
        self._directory = f"{root}/{KEPT}"
        self._room = f"{self._directory}/room"
        self._reserved_bytes = 0  # reserved bytes
        self._files: list[str] = []
        self.refill(grow=grow)

    @property
    def full(self) -> bool:
        """Whether the reserve is complete."""
        return self._reserved_bytes == ROOM and len(self._files) == FILES

    def refill(self, *, grow: bool = True) -> None:
        """Fill the reserve again, as far as the disk has space. Without `grow`, only count the reserved blocks."""
        with contextlib.suppress(OSError):
            os.makedirs(self._directory, exist_ok=True)
            fd = os.open(self._room, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
            try:
                if grow:
                    _extend(fd)
            finally:
                self._reserved_bytes = os.fstat(fd).st_size
                os.close(fd)
            for number in range(FILES):
                path = f"{self._directory}/{number}"
                if path not in self._files:
                    os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o644))
                    self._files.append(path)

    def give_bytes(self) -> bool:
        """Free some of the reserved blocks. Returns False if none are left."""
        if self._reserved_bytes <= 0:
            return False
        self._reserved_bytes = max(0, self._reserved_bytes - SLICE)
        try:
            os.truncate(self._room, self._reserved_bytes)
        except OSError:
            return False
        return True

    def give_file(self, path: str) -> bool:
        """Create an empty file at `path`, which must not exist yet. Returns False if no reserved file is left."""
        if not self._files:
            return False
        try:
            os.rename(self._files.pop(), path)
        except OSError:
            return False
        return True


def release_for_start(root: str) -> None:
    """Free some reserved blocks of a stopped node if the disk is full: its launcher must write a few files."""
    room = f"{root}/{KEPT}/room"
    with contextlib.suppress(OSError):
        if shutil.disk_usage(root).free < SLICE:
            os.truncate(room, max(0, os.path.getsize(room) - SLICE))


def _extend(fd: int) -> None:
    """Allocate all blocks of the file. Raises OSError if the disk has no space."""
    size = os.fstat(fd).st_size
    if size < ROOM:
        if hasattr(os, "posix_fallocate"):
            os.posix_fallocate(fd, size, ROOM - size)
        else:  # macOS
            while size < ROOM:
                size += os.pwrite(fd, bytes(min(SLICE, ROOM - size)), size)
