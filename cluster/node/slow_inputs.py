"""Writes slow inputs of a node to its log, without filling the log on a busy machine."""

from __future__ import annotations

from collections.abc import Callable

QUIET_SECONDS = 60.0
STALL_SECONDS = 0.5  # an input of this length may explain an election, so it always gets a line


class SlowInputs:
    """After a line, further slow inputs are only counted for a minute. The next line has their number."""

    def __init__(self, log: Callable[[str], None], clock: Callable[[], float]) -> None:
        self._log, self._clock = log, clock
        self._quiet_until = float("-inf")
        self._untold = 0
        self.count = 0

    def note(self, what: str, seconds: float) -> None:
        self.count += 1
        now = self._clock()
        if now < self._quiet_until and seconds < STALL_SECONDS:
            self._untold += 1
            return
        more = f", after {self._untold} more slow inputs since the last such line" if self._untold else ""
        self._log(f"slow: {what} took {seconds * 1000:.0f} ms{more}")
        self._quiet_until, self._untold = now + QUIET_SECONDS, 0
