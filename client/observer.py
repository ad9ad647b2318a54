"""Reports what happens in a cluster while it happens: for live views, lessons, traces and tests.

    with Observer("127.0.0.1:4711") as observer:
        for fact in observer.facts(timeout=1.0):
            ...

An observer changes nothing. It sends each broker a few small requests a second. `actors/clients/observer.py` defines
the facts.
"""

from __future__ import annotations

from collections.abc import Callable
from queue import Empty, SimpleQueue
from types import TracebackType
from typing import Self

from ..actors.clients.observer import Fact, ObserverActor
from .access import AccessFile, Bootstrap, chosen_access
from .internals.core import ClientCore, Reply
from .internals.fork_guard import ForkGuard
from .internals.signatures import checked
from .runtime import Runtime, endpoints


class _FactQueue:
    """Receives facts on the I/O thread, and passes them to the application."""

    def __init__(self, facts: SimpleQueue[Fact], wake: Callable[[Fact], None] | None) -> None:
        self.end = Reply()  # set when the client has closed
        self._facts = facts
        self._wake = wake

    def fact(self, fact: Fact) -> None:
        self._facts.put(fact)
        if self._wake is not None:
            self._wake(fact)

    def closed(self) -> None:
        self.end.set()


@checked()
class Observer(ClientCore):
    """Collects facts about a cluster. `bootstrap` and `access` are those of `Admin`.

    The observer asks each broker for changes every `measure_ms` milliseconds. It calls `wake` with each fact on the I/O
    thread; `wake` must not raise or wait. Only one thread may take facts. After a fork the child process needs a new
    observer. Close it after use.
    """

    def __init__(
        self,
        bootstrap: Bootstrap | None = None,
        *,
        measure_ms: int = 200,
        wake: Callable[[Fact], None] | None = None,
        access: AccessFile | None = None,
        runtime: Runtime | None = None,
    ) -> None:
        if measure_ms < 1:
            raise ValueError(f"measure_ms is 1 or more, not {measure_ms}")
        access = chosen_access(bootstrap, access)
        places = endpoints(access.bootstrap)
        self._facts: SimpleQueue[Fact] = SimpleQueue()
        callbacks = _FactQueue(self._facts, wake)
        self._open(
            ForkGuard("observer"), access, runtime, callbacks.end, lambda: ObserverActor(places, callbacks, measure_ms)
        )

    def facts(self, timeout: float = 0.0) -> list[Fact]:
        """Return the facts since the last call, in order. If there are none, wait up to `timeout` seconds. Raises
        Closed.
        """
        self._guard.check()
        taken: list[Fact] = []
        try:
            taken.append(self._facts.get(timeout > 0, timeout or None))
            while True:
                taken.append(self._facts.get_nowait())
        except Empty:
            return taken

    def close(self) -> None:
        """Stop observing. A second call does nothing."""
        self._close_and_wait()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        self.close()
