"""Makes many files durable with a single call: Linux's `syncfs`, which flushes a whole file system.

A hundred calls of fdatasync wait a hundred times for the device and for a commit of the file system's journal, with any
number of threads. Measured on ext4 with 100 files of 1.5 KB each: 18 ms one after the other, 7.7 ms with 8 threads, and
2.7 ms with one syncfs. The 8 threads also took 7.6 ms of processor time, and syncfs only 0.3 ms.

The call has two limits:

- It must guarantee as much as fdatasync of every file and fsync of every directory. That holds on file systems that
  commit all of their metadata with this call, and on Linux from 5.17 on. Older kernels may report success although that
  commit has failed. The kernel reports an error once per open descriptor. So this module opens its descriptor before
  the first write and keeps it.
- It also writes, and waits for, the data of other programs on the same file system, and of topics with durability "os".
  So it is not used while the machine has much unwritten data, and for few files only while it has very little. After a
  slow call, the next one has to wait a hundred times as long as the call took. The exception is a disk that is slow for
  every kind of flush: if flushing the files one by one would take even longer, which is measured each time, one call is
  still the best choice.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable
from functools import cache

FILE_SYSTEMS = frozenset({"ext4", "xfs", "btrfs"})
LITTLE = 64 << 20  # unwritten bytes of the whole machine; a disk writes them in about 100 ms
FEW = 4  # so many files are quickly synced in parallel too
VERY_LITTLE = 4 << 20  # replaces `LITTLE` for few files
LOOK_SECONDS = 0.05
SLOW_SECONDS = 0.1
REST = 100.0  # a slow call is not repeated for this many times its duration


def syncfs(fd: int) -> None:
    """Make the file system of this descriptor durable. Raises OSError."""
    error = _syncfs()(fd)
    if error:
        raise OSError(error, os.strerror(error))


@cache
def _syncfs() -> Callable[[int], int]:
    """Return the C function, which returns an error number. Python's `os` module does not have it."""
    import ctypes  # imported here because it takes 5 ms, and not every node has that many files

    function = ctypes.CDLL(None, use_errno=True).syncfs

    def call(fd: int) -> int:
        return 0 if function(fd) == 0 else ctypes.get_errno()

    return call


def syncfs_suffices(root: str) -> bool:
    """Whether `syncfs` guarantees as much here as fsync of every file and directory."""
    return sys.platform == "linux" and _release() >= (5, 17) and _file_system(root) in FILE_SYSTEMS


def _release() -> tuple[int, ...]:
    """Return the first two numbers of the kernel's version."""
    numbers = os.uname().release.split(".")[:2]
    return tuple(int(number) for number in numbers if number.isdigit())


def _file_system(root: str) -> str:
    """Return the type of the file system that contains this directory, or "" if it is unknown."""
    device = os.stat(root).st_dev
    number = f"{os.major(device)}:{os.minor(device)}"
    try:
        with open("/proc/self/mountinfo", encoding="utf-8", errors="replace") as mounts:
            for line in mounts:
                before, _, after = line.partition(" - ")
                if before.split()[2] == number:
                    return after.split()[0]
    except OSError:
        return ""  # this system has no /proc
    return ""


def unwritten_bytes() -> int:
    """Return the number of bytes that all programs of this machine have written and the kernel has not: Linux's Dirty
    and Writeback.
    """
    with open("/proc/meminfo", "rb") as file:
        fields = [line.split() for line in file if line.startswith((b"Dirty:", b"Writeback:"))]
    return sum(int(kilobytes) << 10 for _, kilobytes, *_ in fields)


class FileSystemSync:
    """The file system of a data directory, for one flusher. `sync` is the system call, or None where it does not
    guarantee enough.
    """

    def __init__(
        self,
        root: str,
        sync: Callable[[int], None] | None,
        unwritten: Callable[[], int] = unwritten_bytes,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._sync = sync
        self._unwritten = unwritten
        self._clock = clock
        self._fd = -1 if sync is None else os.open(root, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        self._covered = set() if sync is None else {os.fstat(self._fd).st_dev}
        self._not_before = float("-inf")
        self._slow = 0.0  # the duration of the last slow call
        self._seconds_per_file = 0.0  # the average seconds per file when many are synced one by one; 0: unknown
        self._looked_at = float("-inf")  # the time of the last look at the unwritten bytes
        self._unwritten_then = 0
        self.in_use = False  # `usable` has said yes the last time

    def must_cover(self, devices: set[int]) -> None:
        """Give up the call for ever if a link or a mount leads to another file system. No flush may be running."""
        if not devices <= self._covered:
            self.close()

    def usable(self, files: int) -> bool:
        """Whether one `sync` is the better choice now than syncing this number of files one by one."""
        now = self._clock()
        self.in_use = False
        if self._fd < 0 or (now < self._not_before and files * self._seconds_per_file <= self._slow):
            return False
        if now - self._looked_at >= LOOK_SECONDS:
            try:
                self._looked_at, self._unwritten_then = now, self._unwritten()
            except OSError:  # no descriptor is left to ask, and `sync` needs none
                return True
        self.in_use = self._unwritten_then <= (LITTLE if files > FEW else VERY_LITTLE)
        return self.in_use

    def sync(self) -> None:
        """Make every earlier write durable. Returns when that is done. Raises OSError."""
        assert self._sync is not None, "syncfs is called only where it is available"
        began = self._clock()
        self._sync(self._fd)
        took = self._clock() - began
        if took > SLOW_SECONDS:
            self._not_before, self._slow = began + took * REST, took

    def instead(self, sync: Callable[[], None], files: int) -> None:
        """Sync the files in another way, and measure how long it takes."""
        began = self._clock()
        sync()
        if files <= FEW:  # they share one commit of the journal, so their time says little about many files
            return
        took = (self._clock() - began) / files
        self._seconds_per_file = (
            self._seconds_per_file + (took - self._seconds_per_file) / 4 if self._seconds_per_file else took
        )

    def close(self) -> None:
        """Close the descriptor."""
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1
