"""The interface between an application's calls and the thread that runs the client's actor.

A runtime owns one node with one actor. One implementation runs the node in a thread with sockets. The simulator runs it
in a simulated world in the same process. The client classes use only this interface.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from ..actors.kernel import Actor, Message
from ..transport.endpoints import is_address
from .arguments import WrongValue

if TYPE_CHECKING:
    from .access import Access


@runtime_checkable
class Runtime(Protocol):
    """Runs one actor. It calls the actor's callback object from one thread at a time."""

    def start(self, make: Callable[[], Actor]) -> None:
        """Create the actor, and start to run it. Called once."""
        ...

    def tell(self, message: Message) -> None:
        """Send a command to the actor, and wake its event loop. Any thread may call this. Commands keep their order,
        and the call does not block for long.
        """
        ...

    def close(self) -> None:
        """Stop the actor. After this returns, no callback is called. A second call does nothing."""
        ...


def new_runtime(on_failure: Callable[[str], None], access: Access | None = None) -> Runtime:
    """Return the default runtime of a client: a thread with sockets."""
    from .zeromq_runtime import ZeroMqRuntime  # imported here, because this import also loads asyncio and ZeroMQ

    return ZeroMqRuntime(on_failure, access)


def endpoints(bootstrap: str | Sequence[str]) -> list[str]:
    """Convert `"host:port,host:port"`, or a sequence of these, to ZeroMQ endpoints."""
    given = bootstrap.split(",") if isinstance(bootstrap, str) else list(bootstrap)
    places = [place.strip() for place in given if place.strip()]
    if not places:
        raise WrongValue("bootstrap names no broker: expected 'host:port', or several with commas between")
    for place in places:
        if not is_address(place):
            raise WrongValue(f"bootstrap is 'host:port', or several with commas between, not {place!r}")
    return [place if "://" in place else f"tcp://{place}" for place in places]
