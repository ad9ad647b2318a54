"""Notices that the controllers have lost their majority.

Only the active controller answers heartbeats and broadcasts metadata, and it resigns without a majority. So a broker
that hears neither for much longer than an election takes has no majority within its reach. Its metadata then shows the
past: no controller can record that a node has died.

The watch counts the ticks of the broker, and not seconds. A pause of the process is then a single tick.
"""

from __future__ import annotations

from ..events import broker as events
from ..kernel import Context

SILENT_TICKS = 6
"""After so many silent seconds an election would be over. Longer timeouts and a busy machine add more."""


class MajorityWatch:
    """Watches the active controller for one broker."""

    def __init__(self, broker: int, lease_ms: int) -> None:
        self.lost_at = -1  # the wall time of the last message of an active controller; -1 while the majority exists
        self._broker = broker
        # The silent ticks after which the majority counts as lost.
        self._patience = max(SILENT_TICKS, 2 * lease_ms // 1000)
        self._heard_at = -1  # by the wall clock; -1 before the first tick or message
        self._silent_ticks = 0

    def heard(self, ctx: Context) -> None:
        """A message of an active controller has arrived."""
        self._heard_at, self._silent_ticks = ctx.wall, 0
        if self.lost_at >= 0:
            self.lost_at = -1
            ctx.emit(events.MajorityRestored(broker=self._broker, cause="it hears an active controller"))

    def tick(self, ctx: Context) -> None:
        """A second has passed."""
        if self._heard_at < 0:
            self._heard_at = ctx.wall
        self._silent_ticks = 0 if ctx.time.frozen else self._silent_ticks + 1
        if self.lost_at < 0 and self._silent_ticks > self._patience + ctx.lateness.slack_ms // 1000:
            self.lost_at = self._heard_at
            cause = f"it has heard no active controller for {self._silent_ticks - 1} s"
            ctx.emit(events.MajorityLost(broker=self._broker, since=self.lost_at, cause=cause))
