"""Writes lines to standard error without freezing the node when nobody reads them."""

import io
import os
import select
import sys
import threading
from collections.abc import Callable
from contextlib import suppress

PATIENCE_S = 0.05
"""How long a line waits for a reader that has kept up so far."""


class StandardError:
    """Drops whole lines while the reader takes nothing. The next line that fits comes after one that `notice` makes of
    a sentence and the number of dropped lines.
    """

    def __init__(self, notice: Callable[[str, int], bytes]) -> None:
        self._notice = notice
        self._rest = b""  # of the last line that was accepted
        self._dropped = 0
        self._lock = threading.RLock()

    def write(self, line: bytes) -> None:
        with self._lock, suppress(OSError):  # a reader that has gone must not end the node
            try:
                out = sys.stderr.fileno()
            except io.UnsupportedOperation:  # a stream in memory never blocks
                sys.stderr.write(line.decode())
                return
            if not self._drain(out, 0):
                self._dropped += 1
                return
            if self._dropped:
                sentence = f"lines of this log were dropped, because nobody read standard error: {self._dropped}"
                line, self._dropped = self._notice(sentence, self._dropped) + line, 0
            self._rest = line
            self._drain(out, PATIENCE_S)

    def _drain(self, out: int, patience: float) -> bool:
        """Other processes share the descriptor, so it stays blocking. A writable pipe has room for PIPE_BUF bytes."""
        while self._rest and select.select([], [out], [], patience)[1]:
            self._rest = self._rest[os.write(out, self._rest[: select.PIPE_BUF]) :]
        return not self._rest
