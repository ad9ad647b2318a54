"""A progress line on standard error that is rewritten, and removed at the end.

It appears only on a terminal, and only if no other output goes to the same terminal.
"""

from __future__ import annotations

import sys
import time

AGAIN = 0.25  # seconds between two updates


class ProgressLine:
    """Counts records and bytes. Prints only if `shown`."""

    def __init__(self, did: str, *, shown: bool) -> None:
        self.count = 0
        self.bytes = 0
        self._did = did  # the verb with which the line begins
        self._shown = shown and sys.stderr.isatty()
        self._began = self._last = time.monotonic()

    def add(self, count: int, size: int) -> None:
        """Add finished work."""
        self.count += count
        self.bytes += size
        if self._shown:
            now = time.monotonic()
            if now - self._last >= AGAIN:
                self._last = now
                self._write(now)

    def _write(self, now: float) -> None:
        passed = now - self._began
        records, rate = (f"{self.count:,} records, ", f"{self.count / passed:,.0f}/s, ") if self.count else ("", "")
        line = f"{self._did} {records}{self.bytes / 1e6:,.1f} MB, {rate}{self.bytes / 1e6 / passed:,.1f} MB/s"
        sys.stderr.write(f"\r\x1b[K{line}")
        sys.stderr.flush()

    def end(self) -> None:
        """Remove the line."""
        if self._shown and self._last > self._began:
            sys.stderr.write("\r\x1b[K")
            sys.stderr.flush()
