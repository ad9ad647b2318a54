"""The connections that requests arrive on: one ROUTER socket that all peers and clients of this node connect to.

The origin of a request is `@` and the routing id of its connection in hex. The reply goes to exactly this connection.
ZeroMQ generates the routing ids, so a client cannot use the id of another one.

A route ends with its connection. The socket monitor reports the file descriptor of a closed connection, and each route
stores its descriptor. The kernel may use the descriptor for a new connection before the monitor's report arrives. Then
two routes have the same descriptor, and the older one is closed.
"""

from __future__ import annotations

from collections.abc import Sequence

import zmq

from ...storage.disk.interface import Buffer
from .flags import MORE, send_frame
from .inbox import Inbox
from .send_budget import PEER_BYTES, Counters, UnreleasedBytes, send_frames
from .socket_monitor import SocketMonitor


class _Route:
    __slots__ = ("descriptor", "origin", "unreleased")

    def __init__(self, origin: str, descriptor: int) -> None:
        self.origin = origin
        self.descriptor = descriptor
        self.unreleased = UnreleasedBytes()


class Routes:
    """The ROUTER socket with its connections."""

    def __init__(self, socket: zmq.Socket[bytes], monitor: SocketMonitor, counters: Counters) -> None:
        self.socket = socket
        self.inbox = Inbox(socket, counters, labelled=True)
        self.monitor = monitor
        self._counters = counters
        self._by_id: dict[bytes, _Route] = {}
        self._by_descriptor: dict[int, list[bytes]] = {}

    def __len__(self) -> int:
        return len(self._by_id)

    def origin(self, label: zmq.Frame) -> str | None:
        """Return the origin of a request, for the reply. Return None if ZeroMQ names no descriptor, so that the end of
        the route could not be noticed: the peer speaks ZMTP 1.0 or 2.0, or had gone before it was accepted.
        """
        routing_id = label.bytes
        route = self._by_id.get(routing_id)
        if route is None:
            try:
                descriptor = int(label.get(zmq.SRCFD))
            except zmq.ZMQError:
                return None
            route = self._by_id[routing_id] = _Route("@" + routing_id.hex(), descriptor)
            self._by_descriptor.setdefault(descriptor, []).append(routing_id)
        return route.origin

    def send(self, origin: str, frames: Sequence[Buffer], size: int) -> bool:
        """Send a reply on the connection of its request. If too many bytes are waiting there, drop the reply and count
        it. Return False if the connection is closed.
        """
        routing_id = bytes.fromhex(origin[1:])
        route = self._by_id.get(routing_id)
        if route is None:
            self._counters.unroutable += 1
            return False
        if size + route.unreleased.bytes > PEER_BYTES:
            self._counters.over_budget += 1
            return True
        try:
            send_frame(self.socket, routing_id, MORE)
        except zmq.Again:  # this peer has not read 256 messages
            self._counters.over_budget += 1
            return True
        except zmq.ZMQError as error:
            if error.errno != zmq.EHOSTUNREACH:
                raise
            self._counters.unroutable += 1
            self._forget(routing_id)
            return False
        send_frames(self.socket, frames, route.unreleased, begun=True)
        self._counters.sent += 1
        return True

    def disconnected(self) -> list[str]:
        """Return the origins whose connections have closed since the last call."""
        gone: list[str] = []
        for event in self.monitor.read():
            routing_ids = self._by_descriptor.get(event.value)
            if routing_ids:
                gone.append(self._by_id[routing_ids[0]].origin)
                self._forget(routing_ids[0])
        return gone

    def close(self, linger_ms: int) -> None:
        """Stop listening, and close all connections."""
        self.monitor.close()
        self.socket.close(linger_ms)

    def _forget(self, routing_id: bytes) -> None:
        route = self._by_id.pop(routing_id)
        routing_ids = self._by_descriptor[route.descriptor]
        routing_ids.remove(routing_id)
        if not routing_ids:
            del self._by_descriptor[route.descriptor]
