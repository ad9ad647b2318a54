"""Log files for people: `node.log`, `links.log` and `supervisor.log`.

    log = RotatingLog(directory / "node.log", standard_streams=True)
    log.write("a line\\n")

When the file would exceed `LIMIT_BYTES`, it becomes `node.log.1`, the one before becomes `node.log.2`, and so on. The
oldest of `OLD_FILES` is deleted. The newest line is always in the file without a number.
"""

import os
import time
from collections.abc import Iterable
from contextlib import suppress
from logging import LogRecord, makeLogRecord
from logging.handlers import RotatingFileHandler
from pathlib import Path

from ...transport.clock import wall_ns
from .layout import LOG_FILE

LIMIT_BYTES = 8 << 20  # per file, so that logs do not fill a small disk
OLD_FILES = 3
OLD_LOG_FILES = [f"{LOG_FILE}.{number}" for number in range(OLD_FILES, 0, -1)]  # of a node, the oldest first


def stamped(sentence: str) -> str:
    """Return a line for a log file, with the current time."""
    return f"{time.strftime('%Y-%m-%dT%H:%M:%S', time.localtime(wall_ns() / 1e9))} {sentence}\n"


class RotatingLog:
    """One log file and its predecessors."""

    def __init__(self, path: Path, *, standard_streams: bool = False, limit: int = LIMIT_BYTES) -> None:
        """With `standard_streams`, what this process writes to standard output and error goes to the log, too."""
        self._handler = _Handler(path, limit, (1, 2) if standard_streams else ())

    def write(self, text: str) -> None:
        """Write whole lines. On a full disk the lines are lost, and the node keeps running."""
        self._handler.handle(makeLogRecord({"msg": text}))

    def close(self) -> None:
        with suppress(OSError):  # the disk is full; the file is closed nevertheless
            self._handler.close()


class _Handler(RotatingFileHandler):
    terminator = ""

    def __init__(self, path: Path, limit: int, descriptors: Iterable[int]) -> None:
        super().__init__(path, maxBytes=limit, backupCount=OLD_FILES, encoding="utf-8", errors="backslashreplace")
        self._descriptors = descriptors
        self._redirect()

    def doRollover(self) -> None:  # noqa: N802
        if self.stream is not None:
            with suppress(OSError):  # the disk is full; the file is closed nevertheless
                self.stream.close()
            self.stream = None
        super().doRollover()
        self._redirect()

    def handleError(self, record: LogRecord) -> None:  # noqa: N802
        pass

    def _redirect(self) -> None:
        assert self.stream is not None, "the log file is open"
        for descriptor in self._descriptors:
            os.dup2(self.stream.fileno(), descriptor)
