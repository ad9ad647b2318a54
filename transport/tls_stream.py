"""TLS between a socket and the connection that uses it: a protocol to the socket, and a transport to the connection.

The TLS of the event loops cannot do this job. It hides the bytes that a slow client has not read, reports a connection
only after its handshake, and does not tell why a handshake failed.

A step of a handshake takes milliseconds. So the streams of a server wait in one queue, and each pass of the event loop
runs only a few steps. The number of new clients then does not matter to those that are connected.
"""

from __future__ import annotations

import asyncio
import ssl
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Protocol

from .wrong_port import is_zeromq_greeting

HANDSHAKE_RECORD = 0x16  # the first byte of a client with TLS

STEPS_AT_ONCE = 1
"""The steps of handshakes in one pass of the event loop."""

PIECE = 64 << 10
"""The bytes that are encrypted at once. The buffer of a stream never shrinks."""

LINGER_S = 0.2
"""The time between an alert and the end of its connection. An earlier end could reset the connection, and the client
would not read the alert.
"""

_UNTRUSTED = "the client does not trust the server's certificate, or it is not for the host that the client connects to"
_NO_HINT = "This port cannot name its authorities to clients, so give the client only a key that they have signed"
_WRONG_PURPOSE = 26  # X509_V_ERR_INVALID_PURPOSE
_CAUSES = {
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "the client has shown no certificate, but this port requires one",
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": "the client says that the server's certificate has expired",
    "SSLV3_ALERT_BAD_CERTIFICATE": _UNTRUSTED,
    "SSLV3_ALERT_CERTIFICATE_UNKNOWN": _UNTRUSTED,
    "TLSV1_ALERT_UNKNOWN_CA": "the client does not trust the authority that has signed the server's certificate",
    "UNSUPPORTED_PROTOCOL": "the client offers no version of TLS that this port accepts; none accepts less than 1.2",
}


class TlsUser(Protocol):
    """The side of a stream that has the plain bytes."""

    def guarded(self, action: Callable[[], None]) -> None:
        """Run work of the stream. An exception must end only this connection."""

    def secured(self, certificate: bytes | None) -> None:
        """The handshake is complete. None: the client has shown no certificate."""

    def refused(self, cause: str) -> None:
        """The handshake has failed, and the stream closes."""

    def plain_buffer(self) -> memoryview: ...

    def plain_received(self, nbytes: int) -> None: ...


class Handshakes:
    """The queue of the streams whose handshakes can go on."""

    def __init__(self) -> None:
        self._waiting: deque[Callable[[], None]] = deque()

    def add(self, step: Callable[[], None]) -> None:
        if not self._waiting:
            asyncio.get_running_loop().call_soon(self._run)
        self._waiting.append(step)

    def _run(self) -> None:
        steps = [self._waiting.popleft() for _ in range(min(STEPS_AT_ONCE, len(self._waiting)))]
        if self._waiting:
            asyncio.get_running_loop().call_soon(self._run)
        for step in steps:
            step()


class TlsStream:
    """One connection. Pass the bytes of the socket to `received`, and its end to `ended`.

    `context` is called when the handshake begins. `expected` tells a client without TLS what to do.
    """

    __slots__ = (
        "_closing",
        "_context",
        "_expected",
        "_handshakes",
        "_incoming",
        "_outgoing",
        "_paused",
        "_session",
        "_user",
        "secured",
        "socket",
    )

    def __init__(
        self,
        socket: asyncio.Transport,
        user: TlsUser,
        context: Callable[[], ssl.SSLContext],
        handshakes: Handshakes,
        expected: str,
    ) -> None:
        self.socket, self._user, self._context, self._handshakes = socket, user, context, handshakes
        self._expected = expected
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._session: ssl.SSLObject | None = None  # None before the first step of the handshake
        self.secured = False
        self._paused = False
        self._closing = False

    # --- From the socket

    def received(self, data: memoryview) -> None:
        if self._closing:
            return
        if self._session is None and data[0] != HANDSHAKE_RECORD:
            native = is_zeromq_greeting(bytes(data[:10]))
            self._refuse(
                "a native client is at the wrong port" if native else f"the client has no TLS, {self._expected}"
            )
            return
        self._incoming.write(data)
        if self.secured:
            self._decrypt()
        else:
            self.socket.pause_reading()
            self._handshakes.add(partial(self._user.guarded, self._shake_hands))

    def ended(self) -> None:
        if self._session is not None and not self.secured and not self._closing:
            self._user.refused(f"the connection ended during the handshake; perhaps {_UNTRUSTED}")
        self._closing = True
        del self._user  # it refers to this stream, and a cycle would keep OpenSSL's buffers until a rare collection

    def _shake_hands(self) -> None:
        if self.is_closing():
            return
        if self._session is None:
            self._session = self._context().wrap_bio(self._incoming, self._outgoing, server_side=True)
        self.socket.resume_reading()
        try:
            self._session.do_handshake()
        except ssl.SSLWantReadError:
            self._send()
        except ssl.SSLError as error:
            self._refuse(_cause(error))
        else:
            self.secured = True
            self._send()
            self._user.secured(self._session.getpeercert(binary_form=True))
            self._decrypt()

    def _refuse(self, cause: str) -> None:
        self._user.refused(cause)
        self._closing = True
        self._send()  # the alert
        asyncio.get_running_loop().call_later(LINGER_S, self.socket.abort)

    def _decrypt(self) -> None:
        assert self._session is not None, "the handshake is complete"
        more, ended = True, False
        while more and not self._paused and not self._closing:
            buffer, filled = self._user.plain_buffer(), 0
            try:
                while filled < len(buffer) and not ended:
                    count: int = self._session.read(len(buffer) - filled, buffer[filled:])  # type: ignore[assignment]
                    filled, ended = filled + count, not count
            except ssl.SSLWantReadError:
                more = False
            except ssl.SSLError:  # the client's alert, or damaged bytes
                ended = True
            if filled:
                self._user.plain_received(filled)
            if ended:
                self.close()

    # --- The transport of the connection

    def write(self, data: bytes | memoryview) -> None:
        assert self._session is not None and self.secured, "a response follows a request"
        view = memoryview(data)
        for start in range(0, len(view), PIECE):
            if self.is_closing():
                return
            self._session.write(view[start : start + PIECE])
            self._send()

    def _send(self) -> None:
        if (data := self._outgoing.read()) and not self.socket.is_closing():
            self.socket.write(data)

    def get_write_buffer_size(self) -> int:
        return self.socket.get_write_buffer_size()

    def pause_reading(self) -> None:
        self._paused = True
        self.socket.pause_reading()

    def resume_reading(self) -> None:
        self._paused = False
        if not self._closing:
            asyncio.get_running_loop().call_soon(self._user.guarded, self._read_on)

    def _read_on(self) -> None:
        """The bytes that wait here come first: the socket's next news may be its end."""
        self._decrypt()
        if not self._paused and not self.is_closing():
            self.socket.resume_reading()

    def is_closing(self) -> bool:
        return self._closing or self.socket.is_closing()

    def write_eof(self) -> None:
        """Send nothing more, and discard the bytes that still arrive."""
        self._say_end()
        self.socket.resume_reading()
        self.socket.write_eof()

    def close(self) -> None:
        if not self._closing:
            self._say_end()
            self.socket.close()

    def _say_end(self) -> None:
        self._closing = True
        if self._session is not None and self.secured:
            with suppress(ssl.SSLError):  # it wants to wait for the client's answer
                self._session.unwrap()
            self._send()

    def abort(self) -> None:
        self._closing = True
        self.socket.abort()


def _cause(error: ssl.SSLError) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        unsigned = "issuer" in error.verify_message or "self" in error.verify_message
        if error.verify_code == _WRONG_PURPOSE:
            return "the client's certificate, or that of an authority above it, is not for the purpose clientAuth"
        advice = f"; no trusted authority has signed it. {_NO_HINT}" if unsigned else ""
        return f"the client's certificate is not valid: {error.verify_message}{advice}"
    reason = error.reason or "unknown error"
    return _CAUSES.get(reason, f"TLS has failed: {reason.lower().replace('_', ' ')}")
