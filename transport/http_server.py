"""A small HTTP/1.1 server on the event loop of a node. h11 parses the bytes; this module decides about time and memory.

    server = HttpServer(handle, refusal, max_body, log)
    server.bind("127.0.0.1:8081")      # raises TransportError
    await server.start()

A connection has one request at a time, and is not read while that request is handled. A client that pipelines gets the
answer to its first request with `Connection: close`, so it must send the others again (RFC 9112, section 9.3.2).

When connections or memory run out, the server drops the client for which it has waited longest. So slow clients cannot
keep others out. A crowd of connections that have had no successful request loses its own members first.
"""

from __future__ import annotations

import asyncio
import errno
import re
import socket
import traceback
from collections.abc import Awaitable, Callable
from contextlib import suppress
from http import HTTPStatus
from typing import NamedTuple, cast

import h11

from .endpoints import host_and_port, reserve_port
from .errors import PortTaken, TransportError

MAX_HEAD = 16 << 10  # bytes of a request line with its headers; twice what Jetty and nginx allow
MAX_CONNECTIONS = 256  # fits the usual 1,024 descriptors, beside a node's own
MAX_HELD = 64 << 20  # bytes of bodies and of unread responses, of all connections together
MAX_TRANSFER_MS = 10_000  # for a whole request to arrive, or a response to leave: enough for 1 MiB at 1 Mbit/s
MAX_IDLE_MS = 120_000  # between two requests; longer than clients keep a connection in their pools
LINGER_MS = 1_000  # a close with unread bytes resets the connection, and the client would lose the last response
READ_BYTES = 16 << 10  # at once from one client: parsing so many of the smallest chunks takes about 10 ms

_PHRASES = {status.value: status.phrase.encode() for status in HTTPStatus}
_END = h11.EndOfMessage()
_FIXED_HOST = re.compile(rb"(?:localhost|[0-9.]+|\[[0-9a-f:.]+\])(?::[0-9]+)?")  # no foreign DNS decides about it


class Request(NamedTuple):
    method: str
    target: str  # as sent: not decoded, with its query
    body: bytes
    host: str = ""  # the client's IP address; only over TLS
    authorization: bytes = b""  # the header; only over TLS

    def __repr__(self) -> str:
        return f"Request({self.method} {self.target})"  # without the password


class Response(NamedTuple):
    status: int
    body: bytes
    content_type: str
    headers: tuple[tuple[str, str], ...] = ()


class HttpServer:
    """Passes each request to `handle`. `refusal(status, sentence)` makes the response if the server itself refuses a
    request, or if `handle` raises an exception. A handler runs to its end even if its client has gone.
    """

    def __init__(
        self,
        handle: Callable[[Request], Awaitable[Response]],
        refusal: Callable[[int, str], Response],
        max_body: int,
        log: Callable[[str], None],
        max_connections: int | None = None,
    ) -> None:
        self._max_connections = max_connections or MAX_CONNECTIONS
        self.handle = handle
        self.refusal = refusal
        self.max_body = max_body
        self.log = log
        self.address = ""  # "HOST:PORT" with the real port, after `bind`
        self.connections: set[HttpConnection] = set()
        self.waiting: dict[HttpConnection, None] = {}  # those that wait for their client, the longest wait first
        self.held = 0
        self.buffer = memoryview(bytearray(READ_BYTES))  # for all connections: h11 copies each read at once
        self._socket: socket.socket | None = None
        self._server: asyncio.Server | None = None

    def bind(self, address: str) -> None:
        """Listen at "HOST:PORT". Clients wait in the operating system until `start`. Raises TransportError."""
        try:
            self._socket = reserve_port(*host_and_port(address))
            # Accepted sockets inherit the option, so that they do not block the port after a restart.
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            self._socket.listen(MAX_CONNECTIONS)
        except OSError as error:
            self.close()
            sentence = f"cannot listen for HTTP at {address}: {(error.strerror or str(error)).lower()}"
            taken = error.errno == errno.EADDRINUSE
            raise PortTaken(sentence, address) if taken else TransportError(sentence) from None
        self.address = f"{address.rpartition(':')[0]}:{self._socket.getsockname()[1]}"

    async def start(self) -> None:
        """Accept clients on the running loop, from now until `close`."""
        assert self._socket is not None, "the server was bound"
        self._server = await asyncio.get_running_loop().create_server(
            self._connection, sock=self._socket, backlog=MAX_CONNECTIONS, start_serving=False
        )
        await self._server.start_serving()

    def _connection(self) -> HttpConnection:
        return HttpConnection(self)

    def close(self) -> None:
        """Close the port and all connections, and cancel their handlers. A second call does nothing."""
        if self._server is not None:
            self._server.close()
        elif self._socket is not None:
            self._socket.close()
        self._server = self._socket = None
        for connection in list(self.connections):
            connection.abort()

    def make_room(self) -> None:
        """Drop the clients that have kept the server waiting longest, until it is within its limits."""
        while len(self.connections) > self._max_connections and self.waiting:
            strangers = [each for each in self.waiting if not each.served]
            slowest = strangers[0] if len(strangers) > self._max_connections // 4 else next(iter(self.waiting))
            slowest.drop(503, f"The server has {self._max_connections} connections already: try again.")
        while self.held > MAX_HELD and (holder := next((each for each in self.waiting if each.held > MAX_HEAD), None)):
            holder.refuse(503, "The server has too many large requests at once: try again.")


class HttpConnection(asyncio.BufferedProtocol):
    """One client. Either a handler runs for it, or it has a deadline."""

    _transport: asyncio.Transport

    def __init__(self, server: HttpServer) -> None:
        self._server = server
        self._http = h11.Connection(h11.SERVER, max_incomplete_event_size=MAX_HEAD)
        self._head: h11.Request | None = None  # None: the next one has not arrived
        self._body = bytearray()
        self._idle = True  # no byte of the next request has arrived
        self._unsent = False  # the transport has bytes that the client has not taken
        self._last = False  # the last response is written; further input is discarded
        self._deadline: asyncio.TimerHandle | None = None
        self._handler: asyncio.Task[None] | None = None
        self.held = 0
        self.served = False  # one of its requests has succeeded

    # --- Called by asyncio ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(high=0)
        with suppress(OSError):  # macOS refuses it for a connection that was reset before `accept`
            transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._server.connections.add(self)
        self._wait(MAX_IDLE_MS)
        self._server.make_room()

    def connection_lost(self, exc: Exception | None) -> None:
        self._stop_waiting()
        if self._handler is None:
            self._forget()

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._server.buffer

    def buffer_updated(self, nbytes: int) -> None:
        if self._last:
            return
        if self._idle:
            self._idle = False
            self._wait(MAX_TRANSFER_MS)
        self._http.receive_data(bytes(self._server.buffer[:nbytes]))
        try:
            self._parse()
        except h11.RemoteProtocolError as error:
            error.__traceback__ = None  # its frames refer to the error and to this connection
            if error.error_status_hint == 431:
                self._refuse_head()
            else:
                self.refuse(error.error_status_hint, f"The request is not valid HTTP/1.1: {str(error)[:200]}.")

    def pause_writing(self) -> None:
        self._unsent = True

    def resume_writing(self) -> None:
        self._unsent = False
        if self._http.our_state in (h11.DONE, h11.MUST_CLOSE):
            asyncio.get_running_loop().call_soon(self._sent)  # the transport is in the middle of its own write

    # --- A request ---

    def _parse(self) -> None:
        while not self._last:
            event = self._http.next_event()
            if isinstance(event, h11.Request):
                self._admit(event)
            elif isinstance(event, h11.Data):
                self._take(event.data)
            elif isinstance(event, h11.EndOfMessage):
                assert self._head is not None, "h11 reports the head of a request before its end"
                request = self._request(self._head)
                self._body.clear()
                self._stop_waiting()
                self._transport.pause_reading()
                self._handler = asyncio.create_task(self._answer(request))
                return
            else:
                return

    def _request(self, head: h11.Request) -> Request:
        return Request(head.method.decode(), head.target.decode("latin-1"), bytes(self._body))

    def _admit(self, head: h11.Request) -> None:
        self._head = head
        headers = [(name.lower(), value) for name, value in head.headers.raw_items()]  # h11 iterates slowly
        if len(head.target) + sum(len(name) + len(value) for name, value in headers) > MAX_HEAD:
            self._refuse_head()  # h11 limits only a head that is incomplete
        elif self._is_foreign(head.method, dict(headers)):
            self.refuse(403, "The request comes from a web page of another origin.")
        elif int(dict(headers).get(b"content-length", 0)) > self._server.max_body:
            self._refuse_body()
        elif self._http.they_are_waiting_for_100_continue:
            self._transport.write(self._http.send(h11.InformationalResponse(status_code=100, headers=[])))

    def _is_foreign(self, method: bytes, headers: dict[bytes, bytes]) -> bool:
        return _is_from_foreign_page(method, headers)

    def _take(self, data: bytes) -> None:
        if len(self._body) + len(data) > self._server.max_body:
            self._refuse_body()
        else:
            self._body += data
            self._hold(len(self._body))
            self._server.make_room()

    def _refuse_head(self) -> None:
        self.refuse(431, f"The request line and the headers have more than {MAX_HEAD} bytes.")

    def _refuse_body(self) -> None:
        self.refuse(413, f"The body of the request has more than {self._server.max_body} bytes.")

    async def _answer(self, request: Request) -> None:
        try:
            response = await self._server.handle(request)
        except Exception:  # noqa: BLE001  # no request may end the node
            self._server.log(f"{request.method} {request.target[:200]!a} failed:\n{traceback.format_exc().rstrip()}")
            response = self._server.refusal(500, "The server has failed: see the log of its node.")
        if len(response.body) > MAX_HELD:
            response = self._server.refusal(500, f"The response has more than {MAX_HELD} bytes: ask for a part of it.")
        self._handler = None
        self.served |= response.status < 400
        if self._transport.is_closing():
            self._forget()
        else:
            self._respond(response, last=bool(self._http.trailing_data[0]))
            self._server.make_room()

    # --- A response ---

    def _respond(self, response: Response, *, last: bool) -> None:
        headers = [("Content-Type", response.content_type), ("Content-Length", str(len(response.body)))]
        headers += response.headers
        if last:
            headers.append(("Connection", "close"))
        send = self._http.send
        head = send(h11.Response(status_code=response.status, headers=headers, reason=_PHRASES[response.status]))
        wanted = self._head is None or self._head.method != b"HEAD"
        self._transport.write(head + (send(h11.Data(response.body)) if wanted else b"") + send(_END))
        self._last = self._http.our_state is not h11.DONE
        if self._unsent:
            self._hold(len(response.body))
            self._wait(MAX_TRANSFER_MS)
        else:
            self._sent()

    def _sent(self) -> None:
        if self._transport.is_closing():
            return
        self._hold(0)
        if self._last:
            self._wait(LINGER_MS)
            with suppress(OSError):  # the client has reset the connection; the next read reports it
                self._transport.write_eof()
        else:
            self._http.start_next_cycle()
            self._head, self._idle = None, True
            self._wait(MAX_IDLE_MS)
        self._transport.resume_reading()

    def refuse(self, status: int, sentence: str) -> None:
        """End the connection. If a request is arriving, its client learns the reason first."""
        self._body.clear()
        if self._idle or self._unsent or self._http.our_state not in (h11.IDLE, h11.SEND_RESPONSE):
            self.abort()
        else:
            self._respond(self._server.refusal(status, sentence), last=True)

    def drop(self, status: int, sentence: str) -> None:
        """Like `refuse`, but free the descriptor at once."""
        self.refuse(status, sentence)
        self.abort()

    def abort(self) -> None:
        self._last = True
        if self._handler is not None:
            self._handler.cancel()
        self._stop_waiting()
        self._forget()
        self._transport.abort()

    # --- Time and memory ---

    def _wait(self, millis: int) -> None:
        self._stop_waiting()
        self._server.waiting[self] = None
        self._deadline = asyncio.get_running_loop().call_later(millis / 1000, self._late)

    def _late(self) -> None:
        self.refuse(408, f"The request did not arrive within {MAX_TRANSFER_MS} ms.")

    def _stop_waiting(self) -> None:
        self._server.waiting.pop(self, None)
        if self._deadline is not None:
            self._deadline.cancel()

    def _hold(self, size: int) -> None:
        self._server.held += size - self.held
        self.held = size

    def _forget(self) -> None:
        self._hold(0)
        self._server.connections.discard(self)


def _is_from_foreign_page(method: bytes, headers: dict[bytes, bytes]) -> bool:
    """Browsers name the page that sends a request. A name that equals `Host` proves nothing, because the page's owner
    can point that name at this machine. That fails with https and with `localhost`, and only there do browsers send
    `Sec-Fetch-Site`, so it speaks for a page behind a proxy. A person may follow a link to the port.
    """
    if (site := headers.get(b"sec-fetch-site")) == b"same-origin":
        return False
    if (origin := headers.get(b"origin")) is not None:
        host = headers.get(b"host", b"").lower()
        return origin.lower().partition(b"://")[2] != host or not _FIXED_HOST.fullmatch(host)
    followed_link = method == b"GET" and headers.get(b"sec-fetch-dest") == b"document"
    return site in (b"cross-site", b"same-site") and not followed_link
