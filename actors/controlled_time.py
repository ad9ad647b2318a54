"""Lets a test skip time and stop timeouts. In a cluster that does not allow faults, time never changes in this way.

*Skipping* moves no clock. Clients stamp their records by their own clocks, so a broker whose clock is a week ahead
would take every new record for a week old. Instead, everything from before a skip counts as older by the skipped time.
Code that compares an age with a limit first converts the limit with `real_ms`.

*Freezing* stops no timer, because heartbeats and waiting fetches must go on. Code that would give up on a silent peer
first asks `suspends`.
"""

from __future__ import annotations

from math import inf


class ControlledTime:
    """The skips and the freeze that one node knows. Times are those of its monotonic clock."""

    def __init__(self) -> None:
        self.frozen = False
        self.skipped_at = -inf  # the time of the last skip
        self._thawed_at = -inf
        self._skips: list[tuple[int, int]] = []  # when, and how many milliseconds; the oldest first

    def skip(self, at: int, ms: int) -> None:
        self._skips.append((at, ms))
        self.skipped_at = at

    def thaw(self, now: int) -> None:
        if self.frozen:
            self.frozen, self._thawed_at = False, now

    def real_ms(self, age_ms: int, now: int) -> int:
        """Return the age by the clock from which on things are `age_ms` old with the skips. -1, no limit, stays -1."""
        for at, ms in reversed(self._skips):
            if age_ms <= now - at:
                break
            age_ms = max(age_ms - ms, now - at)
        return age_ms

    def skipped_since(self, at: int) -> int:
        """Return the sum of the skips from this time on."""
        return sum(ms for when, ms in self._skips if when >= at)

    def suspends(self, timeout_ms: int, now: int) -> bool:
        """Whether a timeout of this length must not end now. After a freeze, each timeout begins again."""
        return self.frozen or now - self._thawed_at < timeout_ms
