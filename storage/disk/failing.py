"""A real disk with injected faults, for chaos tests: full, slow, hung, or unable to flush.

A node uses it only if its cluster file says `faults = "allowed"`. Without an injected fault it behaves like `System`. A
*full* disk behaves as in the operating system: one write fills the remaining space, the next one fails with ENOSPC, and
`free()` returns the remaining space. Deleting files does not free space, as if another program had taken it. A *slow*
disk delays each flush by a fixed time. On a *hung* disk, flushes or all calls do not return. On a *failing* disk the
next flush fails with EIO.
"""

from __future__ import annotations

import errno
import os
import time
from collections.abc import Callable, Sequence

from .flush import System
from .interface import Buffer

HUNG_LOOK_S = 0.05


class InjectedSystem(System):
    """System calls with injected faults. Any thread may set the fields at any time. None and 0 mean no fault."""

    def __init__(self) -> None:
        self.room: int | None = None  # bytes that may still be written
        # Seconds by which each synced file, or one sync of the whole file system, is delayed.
        self.flush_delay: float = 0.0
        self.fail_flush = False  # the next flush fails, and the disk stays failed
        # Says whether flushes still hang. The call itself asks, because it may block the thread that sets the fields.
        self.hangs: Callable[[], bool] | None = None
        self.all_calls_hang = False  # writes and reads hang like flushes

    def _hang(self) -> None:
        while (hangs := self.hangs) is not None and hangs():
            time.sleep(HUNG_LOOK_S)

    def pread(self, fd: int, length: int, offset: int) -> bytes:
        if self.all_calls_hang:
            self._hang()
        return super().pread(fd, length, offset)

    def writev(self, fd: int, buffers: Sequence[Buffer]) -> int:
        if self.all_calls_hang:
            self._hang()
        room = self.room
        if room is None:
            return super().writev(fd, buffers)
        wanted = sum(memoryview(buffer).nbytes for buffer in buffers)
        if room <= 0 < wanted:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        if wanted > room:
            joined = b"".join(bytes(buffer) for buffer in buffers)
            buffers = [joined[:room]]
        wrote = super().writev(fd, buffers)
        self.room = room - wrote
        return wrote

    def free(self, root: str) -> int:
        free = super().free(root)
        return free if self.room is None else min(free, self.room)

    def sync_file(self, fd: int) -> None:
        self._before_a_sync()
        super().sync_file(fd)

    def sync_all(self, fd: int) -> None:
        self._before_a_sync()
        super().sync_all(fd)

    def _before_a_sync(self) -> None:
        self._hang()
        if self.flush_delay:
            time.sleep(self.flush_delay)
        if self.fail_flush:
            raise OSError(errno.EIO, os.strerror(errno.EIO))
