"""The connections that requests arrive on: one ROUTER socket that all peers and clients of this node connect to.

The origin of a request is `@` and the routing id of its connection in hex. The reply goes to exactly this connection.

A peer may choose its routing id, also one that another connection had. In a secure cluster that gains nothing. Nodes
and clients choose ids that cannot be guessed (`curve.as_client`), and an origin is random there, so it reveals no id.
Each message names the handshake of its connection, and a message after another handshake begins a new route.

A route ends with its connection. The socket monitor reports the file descriptor of a closed connection, and each route
stores its descriptor. The kernel may use the descriptor for a new connection before the monitor's report arrives. Then
two routes have the same descriptor, and the older one is closed.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

import zmq

from ...storage.disk.interface import Buffer
from .flags import MORE, send_frame
from .inbox import Inbox
from .send_budget import PEER_BYTES, Counters, UnreleasedBytes, send_frames
from .socket_monitor import SocketMonitor

if TYPE_CHECKING:  # only secure clusters load them
    from ...actors.gate.gate import Caller
    from .admission import Admission


class Route:
    """One connection."""

    __slots__ = ("caller", "descriptor", "origin", "routing_id", "unreleased", "user_id")

    def __init__(self, routing_id: bytes, descriptor: int) -> None:
        self.routing_id = routing_id
        self.origin = "@" + routing_id.hex()
        self.user_id = ""  # from `Admission`
        self.caller: Caller | None = None  # None: the peer may do everything
        self.descriptor = descriptor
        self.unreleased = UnreleasedBytes()


class Routes:
    """The ROUTER socket with its connections. `gone` gets the origin of each one that has ended. `admission` is None
    unless the cluster is secure.
    """

    def __init__(
        self,
        socket: zmq.Socket[bytes],
        monitor: SocketMonitor,
        counters: Counters,
        gone: Callable[[str], None],
        admission: Admission | None = None,
    ) -> None:
        self.socket = socket
        self.inbox = Inbox(socket, counters, labelled=True)
        self.monitor = monitor
        self._counters = counters
        self._gone = gone
        self._admission = admission
        self._by_id: dict[bytes, Route] = {}
        self._by_origin: dict[str, Route] = {}
        self._by_descriptor: dict[int, list[Route]] = {}

    def __len__(self) -> int:
        return len(self._by_id)

    def route_of(self, label: zmq.Frame) -> Route | None:
        """Return the connection of a request. Return None if ZeroMQ names no descriptor, so that the end of
        the route could not be noticed: the peer speaks ZMTP 1.0 or 2.0, or had gone before it was accepted.
        """
        route = self._by_id.get(label.bytes)
        try:
            if route is not None and (self._admission is None or route.user_id == _property(label, "User-Id")):
                return route
            return self._begin(label)
        except zmq.ZMQError:
            return None

    def _begin(self, label: zmq.Frame) -> Route:
        route = Route(label.bytes, int(label.get(zmq.SRCFD)))
        if self._admission is not None:
            route.origin, route.user_id = "@" + os.urandom(8).hex(), _property(label, "User-Id")
            route.caller = self._admission.caller_of(route.user_id, _property(label, "Peer-Address"))
            self.read_monitor()  # the end of the earlier connection must not be taken for that of this one
            if earlier := self._by_id.get(route.routing_id):
                self._end(earlier)
        self._by_id[route.routing_id] = self._by_origin[route.origin] = route
        self._by_descriptor.setdefault(route.descriptor, []).append(route)
        return route

    def send(self, origin: str, frames: Sequence[Buffer], size: int) -> bool:
        """Send a reply on the connection of its request. If too many bytes are waiting there, drop the reply and count
        it. Return False if the connection is closed.
        """
        route = self._by_origin.get(origin)
        if route is None:
            self._counters.unroutable += 1
            return False
        if size + route.unreleased.bytes > PEER_BYTES:
            self._counters.over_budget += 1
            return True
        try:
            send_frame(self.socket, route.routing_id, MORE)
        except zmq.Again:  # this peer has not read 256 messages
            self._counters.over_budget += 1
            return True
        except zmq.ZMQError as error:
            if error.errno != zmq.EHOSTUNREACH:
                raise
            self._counters.unroutable += 1
            self._forget(route)
            return False
        send_frames(self.socket, frames, route.unreleased, begun=True)
        self._counters.sent += 1
        return True

    def read_monitor(self) -> None:
        """End the routes whose connections have closed since the last call, and report failed handshakes."""
        for event in self.monitor.read():
            if self._admission is not None and event.event != zmq.EVENT_DISCONNECTED:
                self._admission.failed(event)
            elif routes := self._by_descriptor.get(event.value):
                self._end(routes[0])

    def close(self, linger_ms: int) -> None:
        """Stop listening, and close all connections."""
        self.monitor.close()
        self.socket.close(linger_ms)

    def _end(self, route: Route) -> None:
        self._forget(route)
        self._gone(route.origin)

    def _forget(self, route: Route) -> None:
        del self._by_id[route.routing_id], self._by_origin[route.origin]
        routes = self._by_descriptor[route.descriptor]
        routes.remove(route)
        if not routes:
            del self._by_descriptor[route.descriptor]


def _property(frame: zmq.Frame, name: str) -> str:
    return str(frame.get(name))
