"""The TCP port at which Kafka clients reach a broker: runs the `KafkaListener` on asyncio's sockets.

The node binds the port at its start, so that it can report a port that is in use. It listens only when the broker is
ready to serve. Until then connections are refused, and clients try another broker.
"""

from __future__ import annotations

import asyncio
import errno
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import cast

from ..endpoints import reserve_port
from ..errors import PortTaken, TransportError
from .connection import Connection
from .event_loop import Transport
from .limits import WRITE_AHEAD, Limits
from .listener import KafkaListener
from .metadata_view import MetadataView

AT_ONCE = 128
"""The number of connections to accept at once, which takes a few milliseconds."""

PENDING = 1_024
"""The number of connections that may wait in the operating system to be accepted. A thousand clients may connect at the
same time after another broker has failed.
"""

_IPV4_IN_IPV6 = "::ffff:"  # a socket for both families puts this before the address of an IPv4 client


class SocketListener(KafkaListener):
    """A listener at a port. `address` is "HOST:PORT". After `bind` it has the real port.

    The host `*` means all interfaces, with IPv4 and IPv6, or only with IPv4 if the system has no IPv6.
    """

    def __init__(
        self,
        address: str,
        view: MetadataView,
        limits: Limits,
        log: Callable[[str], None],
        native_port: int | None = None,
        max_connections: int | None = None,
    ) -> None:
        super().__init__(view, limits, log, native_port, max_connections)
        self.address = address
        self._socket: socket.socket | None = None
        self._server: asyncio.Server | None = None  # None before `bind`, and when the port is closed
        self._opening: asyncio.Task[None] | None = None
        self._clients: set[asyncio.Future[None]] = set()  # each is done when its transport has ended

    async def bind(self, loop: asyncio.AbstractEventLoop, ready: Callable[[], None]) -> None:
        """Bind the port. The listener calls `ready` when `step` has something to do. Raises TransportError."""
        self.start(loop, ready)
        host, _, port = self.address.rpartition(":")
        try:
            self._socket = reserve_port(host.strip("[]"), int(port))
        except OSError as error:
            raise self._explained(error) from None
        self.address = f"{host}:{self._socket.getsockname()[1]}"
        self._server = await loop.create_server(self._protocol, sock=self._socket, backlog=AT_ONCE, start_serving=False)

    def _protocol(self) -> SocketProtocol:
        return SocketProtocol(self, self._clients)

    async def drain(self, seconds: float) -> None:
        """Stop accepting clients, and wait a moment until the last responses have left. Used in a graceful shutdown."""
        self._close_port()
        self.shut_down()
        if self._clients:
            await asyncio.wait(self._clients, timeout=seconds)

    def close(self) -> None:
        self._close_port()
        super().close()

    def _serve(self) -> None:
        if self._socket is None or self._server is None:
            return  # the port is closed again
        super()._serve()
        try:
            # Accepted sockets inherit the option, so that they do not block the port after a restart.
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            self._socket.listen(PENDING)  # at once, because the node reports in this turn that it is ready
        except OSError as error:
            raise self._explained(error) from None
        self._opening = asyncio.create_task(self._accept_clients(self._server, self._socket))

    async def _accept_clients(self, server: asyncio.Server, port: socket.socket) -> None:
        await server.start_serving()
        port.listen(PENDING)  # asyncio uses one number for the backlog and for the accepts in one go

    def _close_port(self) -> None:
        if self._opening is not None:
            self._opening.cancel()
        if self._server is not None:
            self._server.close()
            self._server = None

    def _explained(self, error: OSError) -> TransportError:
        sentence = f"cannot listen for Kafka clients at {self.address}: {(error.strerror or str(error)).lower()}"
        return PortTaken(sentence, self.address) if error.errno == errno.EADDRINUSE else TransportError(sentence)


class SocketProtocol(asyncio.BufferedProtocol):
    """Passes the callbacks of one socket to its connection. An exception ends this connection, and not the node.

    At the end of the client's bytes asyncio closes the transport: as in Kafka, a client that closes its side gets no
    more responses.
    """

    __slots__ = ("_clients", "_connection", "_ended", "_listener")

    _connection: Connection

    def __init__(self, listener: KafkaListener, clients: set[asyncio.Future[None]]) -> None:
        self._listener = listener
        self._clients = clients
        self._ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        stream = cast(asyncio.Transport, transport)
        stream.set_write_buffer_limits(high=WRITE_AHEAD)
        host, port = "", 0
        # macOS refuses all this for a connection that was reset before `accept`. The first read then ends it.
        with suppress(OSError):
            accepted = stream.get_extra_info("socket")
            # Finds clients that vanished without closing.
            accepted.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            # asyncio sets this only for sockets that were created with TCP's protocol number, and these were not.
            # Without it the second of two replies waits up to 40 ms, until the client has acknowledged the first.
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            host, port, *_ = stream.get_extra_info("peername") or (host, port)
        self._clients.add(self._ended)
        self._connection = self._listener.accept(self._transport(stream), host.removeprefix(_IPV4_IN_IPV6), port)

    def _transport(self, socket: asyncio.Transport) -> Transport:
        return socket

    def connection_lost(self, exc: Exception | None) -> None:
        self._clients.discard(self._ended)
        self._ended.set_result(None)
        self._listener.connections.guarded(self._connection, self._connection.connection_lost)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._connection.get_buffer()

    def buffer_updated(self, nbytes: int) -> None:
        try:
            self._connection.buffer_updated(nbytes)
        except Exception:  # noqa: BLE001  # no client may cost more than its connection
            self._listener.connections.failed(self._connection)

    def pause_writing(self) -> None:
        self._connection.pause_writing()

    def resume_writing(self) -> None:
        self._connection.resume_writing()
