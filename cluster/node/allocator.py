"""Tells glibc's allocator to keep the memory of large batches for the next ones.

By default glibc soon returns this memory to the kernel. The next batch then causes a page fault for every 4 KiB.
"""

import os
import sys

_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -1, -3  # see mallopt(3)

KEPT_BYTES = 32 << 20  # of free memory at the end of a heap
MAPPED_BYTES = 16 << 20  # a block of this size goes back to the kernel as soon as it is freed


def keep_freed_memory() -> None:
    """Change the allocator of this process, unless it is not glibc's or the user has configured it."""
    configured = {"MALLOC_TRIM_THRESHOLD_", "MALLOC_MMAP_THRESHOLD_", "GLIBC_TUNABLES"} & os.environ.keys()
    if sys.platform != "linux" or configured:
        return
    try:
        import ctypes
    except ImportError:  # Python can be built without it
        return
    libc = ctypes.CDLL(None)
    if hasattr(libc, "gnu_get_libc_version") and libc.mallopt(_M_MMAP_THRESHOLD, MAPPED_BYTES):
        libc.mallopt(_M_TRIM_THRESHOLD, KEPT_BYTES)
