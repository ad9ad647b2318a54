"""Controls the clock of an asyncio loop. A test can then use a real time limit, which no step exceeds by accident."""

from __future__ import annotations

import asyncio


def stop_clock() -> None:
    """From now on, time passes for the running loop only through `skip_ms`. Call it before any timer is set."""
    asyncio.get_running_loop().time = lambda: 0.0


def skip_ms(millis: float) -> None:
    """Move the running loop's clock forward. Timers that are due then run in the loop's next turn."""
    loop = asyncio.get_running_loop()
    before = loop.time
    loop.time = lambda: before() + millis / 1000
