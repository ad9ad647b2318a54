"""The ways in which applications name a position in a partition, for consumers and admins."""

from __future__ import annotations

from datetime import datetime

from ...actors.clients.commands import Start
from ...actors.messages.consume import EARLIEST, LATEST
from ..arguments import milliseconds

_STARTS = {"earliest": EARLIEST, "latest": LATEST}

Where = str | int | datetime
"""A position in a partition: an offset, "earliest", "latest", or a time. A time means the first record at or after it,
or the end of the partition if there is no such record.
"""


def start_at(start: Where) -> Start:
    """Convert a position to the form that the actors use. Raises ValueError."""
    if isinstance(start, datetime):
        return Start(LATEST, milliseconds(start))
    if isinstance(start, int) and start >= 0:
        return Start(start)
    if start in _STARTS:
        return Start(_STARTS[str(start)])
    raise ValueError(f"a position is 'earliest', 'latest', a datetime, or an offset of 0 or more, not {start!r}")
