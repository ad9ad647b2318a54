"""Turns the refusals of one node into events, limited in rate so that clients cannot fill the disk."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from .events.security import AccessRefused, RefusalKind
from .kernel import Event

INTERVAL_S = 10.0
EVENTS = 50  # in one interval
CHARS = 1_000  # of each text in an event


class AccessRefusals:
    """All listeners and gates of a node share one. `clock` returns seconds."""

    def __init__(self, emit: Callable[[Event], None], clock: Callable[[], float]) -> None:
        self._emit = emit
        self._clock = clock
        self._until = float("-inf")
        self._reported: set[tuple[str, ...]] = set()
        self._omitted = 0
        self.counts: Counter[RefusalKind] = Counter()  # also of the refusals without an event

    def report(self, kind: RefusalKind, principal: str, host: str, cause: str) -> None:
        """Note a refusal. The texts may come from the client, but must not contain a secret."""
        self.counts[kind] += 1
        if (now := self._clock()) >= self._until:
            self._until, self._reported = now + INTERVAL_S, set()
        principal, cause = principal[:CHARS], cause[:CHARS]
        if len(self._reported) >= EVENTS or (kind, principal, host, cause) in self._reported:
            self._omitted += 1
            return
        self._reported.add((kind, principal, host, cause))
        omitted, self._omitted = self._omitted, 0
        self._emit(AccessRefused(kind, _printable(principal), host, omitted, cause=_printable(cause)))


def _printable(text: str) -> str:
    return text if text.isprintable() else repr(text)[1:-1]
