"""Simulated connections between hosts, which behave like those of ZeroMQ.

A request uses the connection from its sender to the receiver, and the reply uses the same connection. A connection ends
when one of its processes ends, or when it is reset. Then the later messages on it are lost. The earlier ones have
already reached the receiver's machine and are still handled, perhaps after messages on the next connection. Replies on
a closed connection are dropped. A message to a host without a process is lost, or it waits in the sender's queue until
the next process starts.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

import msgspec

from .host import Host, Micros


class Network(Protocol):
    """Decides which messages arrive, and when."""

    def delays(self, source: str, target: str, size: int, now: Micros) -> Sequence[Micros]:
        """Return the delay of each copy of a message. An empty result means that the message is lost."""
        ...

    def broadcast_delays(self, source: str, target: str, size: int, now: Micros) -> Sequence[Micros]:
        """Return the delays of a broadcast to one subscriber."""
        ...

    def in_order(self, source: str, target: str) -> bool:
        """Return whether a connection keeps the order of messages (a stream), or not (datagrams)."""
        ...

    def connected(self, source: str, target: str, now: Micros) -> None:
        """Called when a new connection is made. Its first messages may be lost."""
        ...

    def left_over(self, source: str, target: str) -> float:
        """Return the fraction of the messages on a breaking connection that still arrive."""
        ...

    def stream_delay(self, source: str, target: str, size: int) -> Micros:
        """Return the delay of a piece of a TCP stream, on a link that is not stalled."""
        ...

    def stalled(self, link: tuple[str, str], now: Micros) -> bool:
        """Return whether the bytes of TCP streams must wait, because the link is cut or clogged."""
        ...


class Perfect:
    """A network that loses nothing. Every message takes 100 µs."""

    def delays(self, source: str, target: str, size: int, now: Micros) -> Sequence[Micros]:
        return (100,)

    def broadcast_delays(self, source: str, target: str, size: int, now: Micros) -> Sequence[Micros]:
        return (100,)

    def in_order(self, source: str, target: str) -> bool:
        return True

    def connected(self, source: str, target: str, now: Micros) -> None:
        pass

    def left_over(self, source: str, target: str) -> float:
        return 0.0

    def stream_delay(self, source: str, target: str, size: int) -> Micros:
        return 100

    def stalled(self, link: tuple[str, str], now: Micros) -> bool:
        return False


class _Direction(msgspec.Struct, eq=False):
    """One direction of a connection."""

    sent: int = 0
    arrived: int = 0
    until: int = 1 << 62  # the last message that arrives; later ones are lost
    busy: Micros = 0  # the arrival time of the latest message on a stream; later messages cannot overtake it


class SimulatedConnection(msgspec.Struct, eq=False):
    """The connection of a DEALER socket, which `source` has opened."""

    number: int
    source: str
    target: str
    there: _Direction = msgspec.field(default_factory=_Direction)
    back: _Direction = msgspec.field(default_factory=_Direction)
    open: bool = True

    @property
    def route(self) -> str:
        return f"@{self.source}#{self.number}"


class Pump(Protocol):
    """The parts of `World` that connections use."""

    network: Network
    hosts: dict[str, Host]
    now: Micros

    def later(self, host: Host, delay: Micros, action: Callable[[], None]) -> None:
        """Schedule an input for the current process of a host."""
        ...

    def receive(self, host: Host, frames: list[bytes], origin: str) -> None:
        """Deliver a message to a host. `origin` is the name of the sending host, or a route for the reply."""
        ...


class Connections:
    """All connections of a world."""

    def __init__(self, pump: Pump) -> None:
        self._pump = pump
        self._between: dict[tuple[str, str], SimulatedConnection] = {}
        self._by_route: dict[str, SimulatedConnection] = {}
        self._count = 0

    def request(self, source: str, target: str, frames: list[bytes]) -> None:
        """Send a request on the connection from `source` to `target`. Open the connection if necessary."""
        connection = self._between.get((source, target))
        if connection is None:
            self._count += 1
            connection = SimulatedConnection(self._count, source, target)
            self._between[source, target] = connection
            self._by_route[connection.route] = connection
            self._pump.network.connected(source, target, self._pump.now)
        self._carry(connection, connection.there, source, target, connection.route, frames)

    def reply(self, route: str, frames: list[bytes]) -> None:
        """Send a reply on the connection of its request. If this connection is closed, the reply is dropped."""
        connection = self._by_route.get(route)
        if connection is not None:
            self._carry(connection, connection.back, connection.target, connection.source, connection.target, frames)

    def between(self, source: str, target: str) -> SimulatedConnection | None:
        """Return the connection from `source` to `target`, or None."""
        return self._between.get((source, target))

    def of(self, name: str) -> list[SimulatedConnection]:
        """Return all connections of a host."""
        return [found for found in self._between.values() if name in (found.source, found.target)]

    def close(self, connection: SimulatedConnection) -> None:
        """Break a connection. Some of the messages on it may still arrive; the others are lost."""
        network = self._pump.network
        connection.open = False
        self._between.pop((connection.source, connection.target), None)
        self._by_route.pop(connection.route, None)
        for way, source, target in (
            (connection.there, connection.source, connection.target),
            (connection.back, connection.target, connection.source),
        ):
            under_way = way.sent - way.arrived
            kept = int(under_way * network.left_over(source, target)) if under_way else 0
            way.until = way.arrived + kept

    def _carry(
        self,
        connection: SimulatedConnection,
        way: _Direction,
        source: str,
        target: str,
        origin: str,
        frames: list[bytes],
    ) -> None:
        pump = self._pump
        network = pump.network
        in_order = network.in_order(source, target)
        host = pump.hosts[target]
        for delay in network.delays(source, target, sum(map(len, frames)), pump.now):
            time = pump.now + delay
            if in_order:
                time = way.busy = max(time, way.busy)
            way.sent += 1
            number = way.sent

            def arrive(number: int = number) -> None:
                way.arrived = max(way.arrived, number)
                if number <= way.until:
                    pump.receive(host, frames, origin)

            pump.later(host, time - pump.now, arrive)
