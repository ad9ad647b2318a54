"""Waits between two reads, unless the reader of our output has gone.

`barnabas events --follow | head -n 2` must end after two lines. A pipe reports a missing reader only on a write, but
the next event may come hours later.
"""

import io
import select
import sys
import time


def pause(seconds: float) -> None:
    """Wait. Raises BrokenPipeError when standard output is a pipe without a reader."""
    try:
        out = sys.stdout.fileno()
    except (io.UnsupportedOperation, ValueError):  # not a real file, or closed
        time.sleep(seconds)
        return
    watch = select.poll()
    watch.register(out, select.POLLHUP)  # macOS watches nothing without a requested event
    for _, events in watch.poll(seconds * 1000):
        if events & (select.POLLHUP | select.POLLERR):
            raise BrokenPipeError
        time.sleep(seconds)  # macOS cannot watch devices, and says so at once
