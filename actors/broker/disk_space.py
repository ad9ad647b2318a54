"""Reports when the disk of a broker gets full, and when it has room again.

`writes` refuses new records on a full disk, and `fetchers` stops copying. Both continue automatically when there is
room again.
"""

from __future__ import annotations

from ..events import broker as events
from ..kernel import Context
from .writes import FULL, room_for_records


class DiskSpace:
    """Checks the disk of one broker once a second."""

    def __init__(self, broker: int) -> None:
        self._broker = broker
        self._full = False

    def tick(self, ctx: Context) -> None:
        """Emit an event if the state of the disk has changed."""
        full = room_for_records(ctx.disk) <= 0
        if full is self._full:
            return
        self._full = full
        if full:
            ctx.emit(events.DiskFilled(broker=self._broker, cause=FULL))
        else:
            ctx.emit(events.DiskHasRoom(broker=self._broker, cause="there is room on its disk again"))
