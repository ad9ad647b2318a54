"""Writes the reasons of refused requests to the node's log.

Many clients show only the name of an error, and some responses have no field for a sentence.
"""

from __future__ import annotations

from collections.abc import Callable

from ...actors.errors import ErrorCode
from .codec import Header

LINES = 10  # between two calls of `reset`, so that clients cannot fill the disk

_ROUTINE = {  # clients recover from these errors by themselves
    ErrorCode.NONE,
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
    ErrorCode.REQUEST_TIMED_OUT,
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.CONCURRENT_TRANSACTIONS,
    ErrorCode.MEMBER_ID_REQUIRED,
    ErrorCode.UNKNOWN_MEMBER_ID,
    ErrorCode.REBALANCE_IN_PROGRESS,
    ErrorCode.ILLEGAL_GENERATION,
    ErrorCode.STALE_MEMBER_EPOCH,
}


class RefusalLog:
    """Logs each error of a topic, group or transactional id once, until `reset`."""

    def __init__(self, log: Callable[[str], None]) -> None:
        self._log = log
        self._logged: set[tuple[str, ErrorCode]] = set()

    def note(self, request: Header, name: str, error: ErrorCode, reason: str) -> None:
        """Log why a request about this name was refused. All texts may come from the client, and are quoted."""
        if not reason or error in _ROUTINE or (name, error) in self._logged or len(self._logged) >= LINES:
            return
        self._logged.add((name, error))
        what = f"{request.api.name} of client {request.client!r:.300} for {name!r:.300}"
        self._log(f"refused {what} with {error.name}: {reason!r:.1000}")

    def reset(self) -> None:
        """Begin a new interval."""
        self._logged.clear()
