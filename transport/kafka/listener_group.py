"""Several Kafka listeners of one broker, which the node loop uses like one.

Each listener tells its clients its own advertised address. So clients inside and outside of a container network can
reach the same broker. The listeners share the limits for connections and memory.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence

from ...actors.kernel import Millis
from ...actors.messages.envelope import Envelope
from ...actors.node import Node
from .socket_listener import SocketListener


class ListenerGroup:
    """A `ClientListener` that passes each call on. The listeners take turns."""

    routes = SocketListener.routes

    def __init__(self, listeners: Sequence[SocketListener]) -> None:
        self.listeners = tuple(listeners)
        self._turns = deque(listeners)
        for number, listener in enumerate(listeners):
            listener.routes = f"{self.routes}{number}-"
            listener.state.budget = listeners[0].state.budget
            listener.connections.share_limit(listeners[0].connections)

    async def bind(self, loop: asyncio.AbstractEventLoop, ready: Callable[[], None]) -> None:
        for listener in self.listeners:
            await listener.bind(loop, ready)

    @property
    def pending(self) -> bool:
        return any(listener.pending for listener in self.listeners)

    def step(self, node: Node, now: Millis, wall: Millis) -> str:
        self._turns.rotate()
        return next(listener for listener in self._turns if listener.pending).step(node, now, wall)

    def reply(self, to: str, envelope: Envelope) -> None:
        for listener in self.listeners:
            if to.startswith(listener.routes):
                listener.reply(to, envelope)

    def turned(self) -> None:
        for listener in self.listeners:
            listener.turned()

    def peer_dropped(self, endpoint: str) -> None:
        for listener in self.listeners:
            listener.peer_dropped(endpoint)

    def peer_back(self, endpoint: str) -> None:
        for listener in self.listeners:
            listener.peer_back(endpoint)

    async def drain(self, seconds: float) -> None:
        await asyncio.gather(*(listener.drain(seconds) for listener in self.listeners))

    def close(self) -> None:
        for listener in self.listeners:
            listener.close()
