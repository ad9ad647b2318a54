"""Connects a socket with TLS to its Kafka connection."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from ...tls_stream import Handshakes, TlsStream
from ..event_loop import Transport
from ..listener import KafkaListener
from ..socket_listener import SocketProtocol
from .login import Login
from .settings import LoginSettings


class TlsSocketProtocol(SocketProtocol):
    """The callbacks of the socket go to a `TlsStream`, whose user this is."""

    __slots__ = ("_handshakes", "_settings", "_stream")

    _stream: TlsStream

    def __init__(
        self,
        listener: KafkaListener,
        clients: set[asyncio.Future[None]],
        settings: LoginSettings,
        handshakes: Handshakes,
    ) -> None:
        super().__init__(listener, clients)
        self._settings, self._handshakes = settings, handshakes

    def _transport(self, socket: asyncio.Transport) -> Transport:
        contexts = self._settings.contexts
        assert contexts is not None, "the listener has TLS"
        self._stream = TlsStream(socket, self, contexts.current, self._handshakes, self._settings.expected)
        return self._stream

    @property
    def _login(self) -> Login:
        assert isinstance(self._connection.session.login, Login), "the listener has accepted the connection"
        return self._connection.session.login

    def connection_lost(self, exc: Exception | None) -> None:
        self._stream.ended()
        super().connection_lost(exc)

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._listener.state.scratch  # the stream copies the bytes before it decrypts into the same buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.guarded(lambda: self._stream.received(self._listener.state.scratch[:nbytes]))

    def guarded(self, action: Callable[[], None]) -> None:
        self._listener.connections.guarded(self._connection, action)

    def secured(self, certificate: bytes | None) -> None:
        self._login.secured(certificate)

    def refused(self, cause: str) -> None:
        self._login.report("handshake", cause)

    def plain_buffer(self) -> memoryview:
        return self._connection.get_buffer()

    def plain_received(self, nbytes: int) -> None:
        self._connection.buffer_updated(nbytes)
