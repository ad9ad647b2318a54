"""A connection to the Kafka port of a broker, with the codec and the login that the listener's own code has."""

from __future__ import annotations

import asyncio
import os
import ssl
from typing import Any, NamedTuple

from ..client.errors import BarnabasError
from ..transport.endpoints import host_and_port
from ..transport.kafka.api_keys import APIS
from ..transport.kafka.codec import Header, read_response, write_request
from ..transport.kafka.login.account import Account
from ..transport.kafka.login.tokens import LoginFailed
from ..transport.kafka.messages.sasl_authenticate import SaslAuthenticateRequest
from ..transport.kafka.messages.sasl_handshake import SaslHandshakeRequest
from ..transport.kafka.wire import Malformed, Schema

ANSWER_S = 5.0
MAX_FRAME = 128 << 20  # the first bytes of another protocol look like a larger one
_APIS = {f"{api.name}Request": api for api in APIS.values()}


class Login(NamedTuple):
    """The way into a listener."""

    context: ssl.SSLContext | None = None  # None: without TLS
    mechanism: str | None = None  # None: without SASL
    user: str = ""
    password: str = ""

    def __repr__(self) -> str:
        return f"Login({self.mechanism}, {self.user!r})"


class KafkaLink:
    """Sends one request at a time, and connects when it must."""

    _reader: asyncio.StreamReader
    _writer: asyncio.StreamWriter

    def __init__(self, login: Login) -> None:
        self._login = login
        self._place = ""  # empty: not connected
        self._lock = asyncio.Lock()

    async def ask(self, place: str, request: Schema) -> Any:  # noqa: ANN401  # one class per API
        """Return the response of the broker at HOST:PORT. Raises BarnabasError."""
        async with self._lock:
            try:
                async with asyncio.timeout(ANSWER_S):
                    if place != self._place or self._reader.at_eof():
                        await self._connect(place)
                    return await self._exchange(request)
            except (OSError, EOFError, UnicodeError, Malformed, LoginFailed) as error:
                self.close()
                raise BarnabasError(f"{place} {_trouble(error)}") from None
            except asyncio.CancelledError:  # the next request must not get this one's response
                self.close()
                raise

    def close(self) -> None:
        if self._place:
            self._place = ""
            self._writer.transport.abort()

    async def _connect(self, place: str) -> None:
        self.close()
        context, mechanism, user, password = self._login
        self._reader, self._writer = await asyncio.open_connection(*host_and_port(place), ssl=context)
        self._place = place
        if mechanism is None:
            return
        if (await self._exchange(SaslHandshakeRequest(mechanism))).error_code:
            raise LoginFailed(f"The listener has no mechanism {mechanism}.")
        tokens = Account(mechanism, user, password).tokens(os.urandom(16).hex())
        token = next(tokens)
        while token is not None:
            response = await self._exchange(SaslAuthenticateRequest(token))
            if response.error_code:
                raise LoginFailed(response.error_message or "Authentication failed.")
            token = tokens.send(bytes(response.auth_bytes))

    async def _exchange(self, request: Schema) -> Any:  # noqa: ANN401  # one class per API
        api = _APIS[type(request).__name__]
        header = Header(api, api.newest, 1, "schema-registry")
        self._writer.write(b"".join(write_request(header, request)))
        size = int.from_bytes(await self._reader.readexactly(4))
        if size > MAX_FRAME:
            raise Malformed(f"a response of {size} bytes")
        return read_response(header, memoryview(await self._reader.readexactly(size)))


def _trouble(error: Exception) -> str:
    match error:
        case LoginFailed():
            return f"refuses the login: {error.cause.removesuffix('.')}"
        case ssl.SSLCertVerificationError():
            return f"has a certificate that is not trusted: {error.verify_message}"
        case TimeoutError():
            return f"does not answer within {ANSWER_S:g} s"
        case EOFError() | ConnectionResetError() | ssl.SSLError() | Malformed():
            return "has ended the connection: it stops, or expects another security protocol"
        case ConnectionRefusedError():
            return "refuses the connection"
    return f"cannot be reached: {error}"
