"""The interfaces that the listener needs: a clock with timers, a byte stream for each client, and the node.

asyncio's loop and transports have these methods, and so have their twins in the simulator.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from ...actors.kernel import Message, Millis
from ...actors.messages.envelope import Envelope


class Cancellable(Protocol):
    """A timer."""

    def cancel(self) -> None: ...


class Scheduler(Protocol):
    """A monotonic clock in seconds, and callbacks on the thread of the node."""

    def time(self) -> float: ...

    def call_soon(self, callback: Callable[[], object], /) -> object: ...

    def call_later(self, delay: float, callback: Callable[[], object], /) -> Cancellable: ...


class Transport(Protocol):
    """The byte stream of one client. It reports its end in a later callback, also after `close` and `abort`."""

    def write(self, data: bytes | memoryview, /) -> None: ...

    def get_write_buffer_size(self) -> int: ...

    def pause_reading(self) -> None: ...

    def resume_reading(self) -> None: ...

    def is_closing(self) -> bool: ...

    def close(self) -> None: ...

    def abort(self) -> None: ...


class NodeInputs(Protocol):
    """The inputs of a `Node` that the listener uses."""

    def deliver(self, envelope: Envelope, origin: str, now: Millis, wall: Millis) -> None: ...

    def tell(self, actor: str, message: Message, now: Millis, wall: Millis) -> None: ...

    def route_gone(self, route: str, now: Millis, wall: Millis) -> None: ...
