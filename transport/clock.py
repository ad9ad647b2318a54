"""The clocks of a real process.

Nodes and clients may run in the process of a test that replaces `time.time` and `time.monotonic`, as freezegun does.
Their timeouts must still end, and their time must agree with that of other processes. So they read only these clocks.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from functools import cache, partial

from ..actors.kernel import Millis

# unlike CLOCK_MONOTONIC, this clock includes the time that the machine was suspended; leases need that
_MONOTONIC = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)

monotonic = partial(time.clock_gettime, time.CLOCK_MONOTONIC)
"""Replaces `time.monotonic`: seconds for timeouts and durations."""


def monotonic_ns() -> int:
    """Return the time of a clock that never jumps, in nanoseconds. The clock also runs while the machine is
    suspended.
    """
    return time.clock_gettime_ns(_MONOTONIC)


def wall_ns() -> int:
    """Return the machine's time, in nanoseconds since 1970."""
    if "time_machine" in sys.modules:  # it changes Python's built-in functions themselves, all that read this clock
        return _wall_clock_of_c()()
    return time.clock_gettime_ns(time.CLOCK_REALTIME)


@cache
def _wall_clock_of_c() -> Callable[[], int]:
    import ctypes

    clock_gettime = ctypes.PyDLL(None).clock_gettime
    timespec = ctypes.c_long * 2  # seconds and nanoseconds

    def read() -> int:
        found = timespec()
        clock_gettime(time.CLOCK_REALTIME, found)
        return int(found[0] * 1_000_000_000 + found[1])

    return read


def shift_wall(ms: int) -> None:
    """Set the wall clock of this process's nodes ahead by so many milliseconds. Only for tests that inject faults
    (`cluster.fault_injection`).
    """
    global _shift_ms  # noqa: PLW0603  one process, one clock
    _shift_ms = ms


_shift_ms = 0


def now_and_wall() -> tuple[Millis, Millis]:
    """Read the monotonic clock and the wall clock, in the form that a node expects."""
    now, wall = time.clock_gettime_ns(_MONOTONIC) // 1_000_000, wall_ns() // 1_000_000 + _shift_ms
    return now, wall  # type: ignore[return-value]  # a call of `Millis` takes as long as reading a clock


def now_and_application_wall() -> tuple[Millis, Millis]:
    """Like `now_and_wall`, for a client: its records get the application's time, also if a test has replaced that."""
    now, wall = time.clock_gettime_ns(_MONOTONIC) // 1_000_000, time.time_ns() // 1_000_000 + _shift_ms
    return now, wall  # type: ignore[return-value]
