"""The HTTP server over TLS. A handshake counts as a request that is arriving, so the server's limits hold for it."""

from __future__ import annotations

import asyncio
import ssl
import traceback
from collections.abc import Awaitable, Callable
from typing import cast

import h11

from . import http_server
from .http_server import HttpConnection, HttpServer, Request, Response
from .tls_stream import Handshakes, TlsStream


class HttpsServer(HttpServer):
    """`context` is called for each handshake, and `refused(host, cause)` for each one that fails."""

    def __init__(
        self,
        handle: Callable[[Request], Awaitable[Response]],
        refusal: Callable[[int, str], Response],
        max_body: int,
        log: Callable[[str], None],
        context: Callable[[], ssl.SSLContext],
        refused: Callable[[str, str], None],
        max_connections: int | None = None,
    ) -> None:
        super().__init__(handle, refusal, max_body, log, max_connections)
        self.context, self.refused = context, refused
        self.handshakes = Handshakes()

    def _connection(self) -> HttpConnection:
        return _TlsConnection(self)


class _TlsConnection(HttpConnection):
    """The callbacks of the socket go to a `TlsStream`, which is the transport of the base class."""

    _server: HttpsServer
    _stream: TlsStream
    _host: str

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        socket, server = cast(asyncio.Transport, transport), self._server
        self._host = (socket.get_extra_info("peername") or ("",))[0].removeprefix("::ffff:")
        self._stream = TlsStream(socket, self, server.context, server.handshakes, "expected a URL with https://")
        super().connection_made(socket)
        self._transport = cast(asyncio.Transport, self._stream)
        if not socket.is_closing():
            self._wait(http_server.MAX_TRANSFER_MS)

    def connection_lost(self, exc: Exception | None) -> None:
        self._stream.ended()
        super().connection_lost(exc)

    def buffer_updated(self, nbytes: int) -> None:
        self.guarded(lambda: self._stream.received(self._server.buffer[:nbytes]))

    def _request(self, head: h11.Request) -> Request:
        authorization = dict(head.headers).get(b"authorization", b"")
        return super()._request(head)._replace(host=self._host, authorization=authorization)

    def _late(self) -> None:
        if not self._stream.secured:
            self.refused(f"the TLS handshake was not complete after {http_server.MAX_TRANSFER_MS / 1000:g} s")
        super()._late()

    # --- Called by the stream ---

    def guarded(self, action: Callable[[], None]) -> None:
        try:
            action()
        except Exception:  # noqa: BLE001  # no client may end the node
            self._server.log(f"the connection of {self._host} failed:\n{traceback.format_exc().rstrip()}")
            self.abort()

    def secured(self, certificate: bytes | None) -> None:
        self._wait(http_server.MAX_IDLE_MS)

    def refused(self, cause: str) -> None:
        self._server.refused(self._host, cause)

    def plain_buffer(self) -> memoryview:
        return self._server.buffer  # the stream has copied the socket's bytes out of it

    def plain_received(self, nbytes: int) -> None:
        super().buffer_updated(nbytes)
