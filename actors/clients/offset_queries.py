"""Answers an application's request for several offsets at once.

`OffsetQueries` turns a `LookUp` command into single queries of an `OffsetLookup`, and combines their answers into one
result.
"""

from __future__ import annotations

from typing import Protocol

from ..kernel import Context, Millis
from .commands import Failure, LookUp, Why
from .leadership_cache import may_appear
from .offset_lookup import OffsetLookup, OffsetLookupRequest, OffsetLookupResult


class OffsetQueryCallbacks(Protocol):
    """Receives the results of `LookUp` commands."""

    def offsets(self, token: object, found: dict[tuple[str, int], tuple[int, int]]) -> None:
        """The answer to `LookUp`: (offset, timestamp) per partition; -1 if no record has such a late timestamp."""
        ...

    def lookup_failed(self, token: object, failure: Failure) -> None:
        """`LookUp` was refused, or not answered in time."""
        ...


class _PendingLookup:
    """A command for which some answers are missing."""

    def __init__(self, token: object, left: int) -> None:
        self.token = token
        self.left = left
        self.found: dict[tuple[str, int], tuple[int, int]] = {}


class OffsetQueries:
    """Answers the `LookUp` commands of one application. Other objects use `lookup` too; its owner calls `poll`."""

    def __init__(self, lookup: OffsetLookup, callbacks: OffsetQueryCallbacks, topic_timeout_ms: int) -> None:
        self._lookup = lookup
        self._topic_timeout_ms = topic_timeout_ms  # after this time an unknown partition counts as missing
        self._callbacks = callbacks
        self._pending: dict[_PendingLookup, None] = {}

    def ask(self, command: LookUp, ctx: Context) -> None:
        """Send the queries of a `LookUp` command."""
        asked = _PendingLookup(command.token, len(command.queries))
        if not command.queries:
            self._callbacks.offsets(command.token, {})
            return
        self._pending[asked] = None
        deadline = Millis(ctx.now + command.timeout_ms)
        known_by = Millis(ctx.now + self._topic_timeout_ms)
        queries = [
            OffsetLookupRequest(asked, topic, index, timestamp, deadline, known_by if may_appear(topic) else ctx.now)
            for topic, index, timestamp in command.queries
        ]
        for query in queries:
            query.read_committed = command.read_committed
        self._lookup.ask(queries, ctx)

    def drain(self, answer: OffsetLookupResult) -> bool:
        """Handle the result of a query; return False if it belongs to another object."""
        query, found, failure = answer
        asked = query.owner
        if not isinstance(asked, _PendingLookup):
            return False
        if asked not in self._pending:
            return True
        if found is None:
            self._lookup.cancel(asked)
            del self._pending[asked]
            self._callbacks.lookup_failed(asked.token, failure or Failure(Why.REFUSED, "no offset"))
            return True
        asked.found[query.topic, query.index] = (found.offset, found.timestamp)
        asked.left -= 1
        if asked.left == 0:
            del self._pending[asked]
            self._callbacks.offsets(asked.token, asked.found)
        return True

    def close(self, failure: Failure) -> None:
        """Fail all commands that have no result yet."""
        for asked in [*self._pending]:
            self._lookup.cancel(asked)
            self._callbacks.lookup_failed(asked.token, failure)
        self._pending.clear()
