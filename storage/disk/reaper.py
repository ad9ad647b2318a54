"""Frees the space of deleted files slowly, in a thread of its own.

Unlinking a file is fast as long as a descriptor keeps it open. Freeing its blocks takes time. The kernel does that when
the last descriptor is closed: 44 ms for 64 MiB and 716 ms for 1 GiB (measured on ext4, on a busy machine). On the
node's own thread this would delay heartbeats whenever a segment expires. On the flusher's thread it would delay every
write. So the disk unlinks the file and gives the descriptor to this thread. The thread cuts the file one slice at a
time, with pauses in which other threads can use the file system's journal.

A crash leaks no space: the kernel frees a file without a name when the process ends.
"""

from __future__ import annotations

import contextlib
import os
import threading
from concurrent.futures import ThreadPoolExecutor

SMALL = 1 << 20  # a file up to this size is freed at once
SLICE = 16 << 20
PAUSE_S = 0.02


class Reaper:
    """A single thread, started with the first large file. If `most` files wait for it, others are freed at once."""

    def __init__(self, most: int) -> None:
        self._places = threading.Semaphore(most)  # how many more files may wait for the thread
        self._thread: ThreadPoolExecutor | None = None
        self._closing = threading.Event()

    def unlink(self, full: str, *, read_on: bool = False) -> None:
        """Remove a file. If it is large, its space is freed later. Raises OSError.

        With `read_on`, a reader still has the file open and calls `free` at the end.
        """
        fd: int | None = None
        if not read_on and os.path.getsize(full) > SMALL:
            # Without a free descriptor, the unlink below frees the whole file at once.
            with contextlib.suppress(OSError):
                fd = os.open(full, os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW)
        try:
            os.unlink(full)
        except OSError:
            if fd is not None:
                os.close(fd)
            raise
        if fd is not None:
            self.free(fd)

    def free(self, fd: int) -> None:
        """Close a file that was unlinked, and free its space, unless it has a hard link elsewhere."""
        status = os.fstat(fd)
        if self._closing.is_set() or status.st_size <= SMALL or status.st_nlink or not self._places.acquire(False):
            os.close(fd)
            return
        if self._thread is None:
            self._thread = ThreadPoolExecutor(1, thread_name_prefix="reap")
        self._thread.submit(self._free, fd)

    def close(self) -> None:
        """Stop the thread. The kernel frees the remaining files when the process ends."""
        self._closing.set()
        if self._thread is not None:
            self._thread.shutdown(wait=False)

    def _free(self, fd: int) -> None:
        try:
            size = os.fstat(fd).st_size
            while size > SLICE and not self._closing.wait(PAUSE_S):
                size -= SLICE
                with contextlib.suppress(OSError):  # if this fails, closing the file frees all of it at once
                    os.ftruncate(fd, size)
        finally:
            os.close(fd)
            self._places.release()
