"""Counts the memory that the requests and responses of all connections take. `limits.py` explains the numbers."""

from __future__ import annotations

from typing import Protocol

from .limits import AMPLE, AMPLE_SHARE, READ_AT_ONCE, SPARING, WRITE_AHEAD, Limits


class PausedReader(Protocol):
    """A connection that waits for memory."""

    def resume(self) -> None:
        """Continue reading from the client."""


class MemoryBudget:
    """The bytes in memory. Each connection adds and subtracts its own."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self.buffered = 0  # bytes of received requests that have not begun
        self.unread_bytes = 0  # bytes of responses that clients do not read
        self._granted = 0  # bytes that fetches may read, which were passed to the broker since its last answer to one
        self.starved: dict[PausedReader, None] = {}  # connections that wait until fewer bytes are buffered

    @property
    def full(self) -> bool:
        """Whether the received requests exceed `queued_max_request_bytes`."""
        return self.buffered > self._limits.queued_max_request_bytes

    @property
    def read_at_once(self) -> int:
        """The number of bytes of records to read before a response begins."""
        most, taken = self._limits.queued_max_response_bytes, self.unread_bytes + self._granted
        if taken > most:
            return SPARING
        return AMPLE if taken < AMPLE_SHARE * most else READ_AT_ONCE

    def grant(self) -> int:
        """Return `read_at_once` for one fetch, and count it: many fetches can arrive before any response exists."""
        size = self.read_at_once
        self._granted += size
        return size

    def answered(self) -> None:
        """The broker has answered a fetch. So it has seen the earlier ones, which are answered or wait for records."""
        self._granted = 0

    @property
    def piece(self) -> int:
        """The number of bytes to read from the log at a time while a response is sent."""
        return SPARING if self.unread_bytes > self._limits.queued_max_response_bytes else WRITE_AHEAD

    def resume_starved(self) -> None:
        """Let waiting connections read again while there is room, the oldest first."""
        while self.starved and not self.full:
            connection = next(iter(self.starved))
            del self.starved[connection]
            connection.resume()
