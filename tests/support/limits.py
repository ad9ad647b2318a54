"""Declares a test as the test of a limit in docs/reference/limits.md, and caps its memory."""

from __future__ import annotations

import resource
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import psutil
import pytest

many_descriptors = pytest.mark.skipif(
    0 <= resource.getrlimit(resource.RLIMIT_NOFILE)[1] < 512,
    reason="the nodes and clients of this test share one process, which may not have 512 descriptors",
)


def allow_descriptors(count: int) -> None:
    """Let this process open so many files and sockets, or skip the test."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if 0 <= soft < count:
        try:
            resource.setrlimit(resource.RLIMIT_NOFILE, (count, hard))
        except (ValueError, OSError):
            pytest.skip(f"the test needs {count} descriptors, this process may have {hard}")


@contextmanager
def at_limit(*names: str, memory_mib: int = 512) -> Iterator[None]:
    """A decorator. On Linux the test gets a MemoryError if its process grows by more than `memory_mib`.

    Allow about twice what the test needs when it runs alone: the need depends on the free memory that earlier tests
    have left in the process.

    tests/test_limits.py reads the names from the source. They are `module.CONSTANT` or `Class.field`.
    """
    if sys.platform != "linux":
        yield
        return
    before = resource.getrlimit(resource.RLIMIT_DATA)
    cap = psutil.Process().memory_info().data + (memory_mib << 20)
    if before[0] == resource.RLIM_INFINITY or cap < before[0]:
        resource.setrlimit(resource.RLIMIT_DATA, (cap, before[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_DATA, before)
