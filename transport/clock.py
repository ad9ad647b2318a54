"""The clocks of a real process."""

from __future__ import annotations

import time

from ..actors.kernel import Millis

# unlike CLOCK_MONOTONIC, this clock includes the time that the machine was suspended; leases need that
_MONOTONIC = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


def monotonic_ns() -> int:
    """Return the time of a clock that never jumps, in nanoseconds. The clock also runs while the machine is
    suspended.
    """
    return time.clock_gettime_ns(_MONOTONIC)


def shift_wall(ms: int) -> None:
    """Set the wall clock of this process's nodes ahead by so many milliseconds. Only for tests that inject faults
    (`cluster.fault_injection`).
    """
    global _shift_ms  # noqa: PLW0603  one process, one clock
    _shift_ms = ms


_shift_ms = 0


def now_and_wall() -> tuple[Millis, Millis]:
    """Read the monotonic clock and the wall clock, in the form that a node expects."""
    now, wall = time.clock_gettime_ns(_MONOTONIC) // 1_000_000, time.time_ns() // 1_000_000 + _shift_ms
    return now, wall  # type: ignore[return-value]  # a call of `Millis` takes as long as reading a clock
