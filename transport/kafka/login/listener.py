"""A listener with TLS or SASL: it gives each connection a `Login`, and ends the connections of deleted users."""

from __future__ import annotations

from collections.abc import Callable

from ...tls_stream import Handshakes
from ..connection import Connection
from ..event_loop import Transport
from ..limits import Limits
from ..metadata_view import MetadataView
from ..socket_listener import SocketListener, SocketProtocol
from .login import Login, Logins
from .settings import LoginSettings
from .tls_socket import TlsSocketProtocol


class LoginListener(SocketListener):
    """The arguments after `settings` are those of a `SocketListener`."""

    def __init__(
        self,
        settings: LoginSettings,
        address: str,
        view: MetadataView,
        limits: Limits,
        log: Callable[[str], None],
        native_port: int | None = None,
        max_connections: int | None = None,
    ) -> None:
        super().__init__(address, view, limits, log, native_port, max_connections)
        self.logins = Logins(settings, self.state)
        self._handshakes = Handshakes()

    def _protocol(self) -> SocketProtocol:
        if self.logins.settings.contexts is None:
            return super()._protocol()
        return TlsSocketProtocol(self, self._clients, self.logins.settings, self._handshakes)

    def accept(self, transport: Transport, host: str = "", port: int = 0) -> Connection:
        connection = super().accept(transport, host, port)
        connection.session.login = Login(self.logins, connection)
        return connection

    def turned(self) -> None:
        self.logins.dismiss_deleted_users()
        super().turned()

    def close(self) -> None:
        super().close()
        self.logins.passwords.close()
