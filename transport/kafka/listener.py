"""The Kafka listener of one node: the TCP port at which Kafka clients reach this broker.

    client --frame-->  Connection --request-->  RequestContext --message--> the node's actors
           <--frame--             <--response--                <--message--

The listener makes no decisions, and its connections are its only state. The handler of an API (`apis/`) sends messages
to actors of the same node. Each connection has a route (`@kafka-7`), and each request is an actor on this route. So an
actor sends its answer to `@kafka-7/3`, and the node loop gives this message to the listener. Simple requests about the
cluster are answered from the metadata that the broker has applied (`metadata_view.py`).

The event loop splits incoming bytes into frames at once. Everything else happens in the turns of the node loop, one
`step` at a time, with the same limits as for ZeroMQ messages. An exception in an actor ends the node, as always. An
exception in the handler of a request closes only the connection of this request, and is logged and counted. Requests
come from outside, so a request must not damage more than its own connection. `limits.py` has all limits with their
reasons.

The node binds the port at its start, so that it can report a port that is in use. Clients can connect once the broker
is ready to serve. Until then their connections are refused, and they try another broker.
"""

from __future__ import annotations

import asyncio
import errno
import resource
import socket
import traceback
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from ...actors.broker.refused_batches import RefusedBatches
from ...actors.kernel import Incarnation, Message, Millis
from ...actors.messages.envelope import VERSION, Envelope
from ...actors.messages.partial_reads import CheckRecords
from ...actors.node import Node
from ...storage.log.stored_records import StoredRecords
from ..errors import PortTaken, TransportError
from .api_keys import API_VERSIONS
from .apis.versions import unsupported_version
from .codec import UnknownApi, read_header, read_request
from .connection import Connection
from .failed_brokers import FailedBrokers
from .limits import AMPLE, AMPLE_SHARE, READ_AT_ONCE, SCRATCH, SILENT_S, SPARING, WRITE_AHEAD, Limits, ListenerCounters
from .metadata_view import MetadataView
from .omitted_partitions import OmittedPartitions
from .refusal_log import RefusalLog
from .request_context import BROKER, Rejected, RequestContext, Unfinished
from .short_produce import ShortProduce, short_produce
from .supported_apis import handler_of
from .wire import Malformed

if TYPE_CHECKING:
    from .faults.interceptor import Interceptor

AT_ONCE = 128
"""The number of connections to accept at once, which takes a few milliseconds."""

PENDING = 1_024
"""The number of connections that may wait in the operating system to be accepted. A thousand clients may connect at the
same time after another broker has failed.
"""


_ANY = Incarnation(0)

DEFAULTS = Limits()

LONG_POLLS = ("Fetch", "JoinGroup", "SyncGroup")
"""Requests that wait for other clients. They are given up when their connection ends."""

LINES = 10
"""The number of closed connections that are logged between two sweeps, so that unknown clients cannot fill the disk."""


class _Watch(NamedTuple):
    """A condition that a request waits for, and its deadline."""

    true: Callable[[], bool]
    deadline: asyncio.TimerHandle


class KafkaListener:
    """The listener for Kafka clients. `address` is "HOST:PORT". After `bind` it has the real port."""

    routes = "@kafka-"  # cannot be the route of a ZeroMQ peer, because those are hexadecimal

    def __init__(
        self,
        address: str,
        view: MetadataView,
        limits: Limits = DEFAULTS,
        log: Callable[[str], None] = lambda text: None,
        native_port: int | None = None,
    ) -> None:
        self.address = address
        self.native_port = native_port  # where native clients are sent; None: they are refused
        self.view = view
        self.failed_brokers = FailedBrokers(view)
        self.limits = limits
        self.interceptor: Interceptor | None = None  # None: the cluster does not allow faults
        self.counters = ListenerCounters()
        self.pending = False  # whether `step` has something to do
        self.now = 0.0  # the time on the loop's clock at the start of this turn
        # Refused batches for topics that this broker does not know yet.
        self.refused = RefusedBatches[tuple[str, int]]()
        self.scratch = memoryview(bytearray(SCRATCH))  # the read buffer of all connections, used only during a callback
        self.buffered = 0  # bytes of received requests that are not handled yet
        self.unread_bytes = 0  # bytes of responses in memory that clients do not read
        self.starved: dict[Connection, None] = {}  # connections that wait until fewer bytes are buffered
        self.silent: dict[Connection, None] = {}  # connections that have never sent a request, the oldest first
        self.refusals = RefusalLog(log)
        self._log = log
        self._ready: Callable[[], None] = lambda: None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._listener: socket.socket | None = None
        self._server: asyncio.Server | None = None
        self._sweeping: asyncio.TimerHandle | None = None
        self._connections: dict[str, Connection] = {}
        self._routes_gone: deque[str] = deque()
        self._requests: deque[Connection] = deque()  # connections whose next request may begin
        self._answers: deque[tuple[RequestContext, object]] = deque()
        self._to_actors: deque[tuple[RequestContext, str, Message]] = deque()  # messages from requests to actors
        self._records_to_check: deque[CheckRecords] = (
            deque()
        )  # records that could not be read and that the broker must check
        self._watching: dict[RequestContext, _Watch] = {}
        self._replying: dict[Connection, None] = {}
        self._number = 0
        self._max_connections = (
            limits.max_connections
        )  # the largest number of connections, also limited by the file descriptors
        self._open = False
        self._opening: asyncio.Task[None] | None = None
        self._log_lines_left = LINES
        self._emptied = asyncio.Event()

    # --- Methods for the node loop ---

    async def bind(self, loop: asyncio.AbstractEventLoop, ready: Callable[[], None]) -> None:
        """Bind the port. The listener calls `ready` when `step` has something to do. Raises TransportError."""
        self._loop, self._ready = loop, ready
        host, _, port = self.address.rpartition(":")
        try:
            family = socket.AF_INET6 if ":" in host else socket.AF_INET
            listener = socket.create_server((host.strip("[]*"), int(port)), family=family)
        except OSError as error:
            reason = (error.strerror or str(error)).lower()
            sentence = f"cannot listen for Kafka clients at {self.address}: {reason}"
            if error.errno == errno.EADDRINUSE:
                raise PortTaken(sentence, self.address) from None
            raise TransportError(sentence) from None
        self.address = f"{host}:{listener.getsockname()[1]}"
        descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
        if (
            descriptors != resource.RLIM_INFINITY and descriptors // 2 < self._max_connections
        ):  # the other half is for logs
            self._max_connections = descriptors // 2
            self._log(
                f"at most {self._max_connections} Kafka clients, since this process may have {descriptors} descriptors"
            )
        self._listener = listener
        self._server = await loop.create_server(self._accept, sock=listener, backlog=AT_ONCE, start_serving=False)

    def turned(self) -> None:
        """Send the responses of this turn, and accept clients as soon as the broker serves. Call this after each
        turn.
        """
        assert self._loop is not None, "the listener was bound"
        self.now = self._loop.time()
        if self._replying:
            self._flush()
        self.failed_brokers.notice(self.now)
        if not self._open and self._server is not None and self.view.serving:
            self._open = True
            self._opening = self._loop.create_task(self._let_in(self._server))
            self._sweeping = self._loop.call_later(self.limits.sweep_ms / 1000, self._sweep)
        if self._watching:
            for context in [context for context, watch in self._watching.items() if watch.true()]:
                self._seen(context)

    async def _let_in(self, server: asyncio.Server) -> None:
        await server.start_serving()
        assert self._listener is not None, "the listener was bound"
        # asyncio uses one number for the backlog and for the accepts in one go, so the backlog is set again here.
        self._listener.listen(PENDING)

    def step(self, node: Node, now: Millis, wall: Millis) -> str:
        """Do one thing: give the node an input, give a request an answer, or begin a request. Returns a description of
        it.
        """
        assert self._loop is not None, "the listener was bound"
        self.now = self._loop.time()
        what = self._step(node, now, wall)
        self.pending = bool(
            self._to_actors or self._answers or self._requests or self._routes_gone or self._records_to_check
        )
        return what

    def _step(self, node: Node, now: Millis, wall: Millis) -> str:
        if self._routes_gone and not self._to_actors:
            node.route_gone(self._routes_gone.popleft(), now, wall)
            return "the end of a connection"
        if self._records_to_check:
            node.tell(BROKER, self._records_to_check.popleft(), now, wall)
            return "records that could not be read"
        what = "nothing"
        if not self._to_actors and self._answers:
            context, answer = self._answers.popleft()
            self._resume(context, answer)
            what = context.header.api.name
        elif not self._to_actors and self._requests:
            connection = self._requests.popleft()
            what = self._begin(connection)
            self._forget_if_done(connection)
        if self._to_actors:
            context, actor, message = self._to_actors.popleft()
            sender = f"{context.route}/{context.number}"
            envelope = Envelope(VERSION, sender, _ANY, actor, _ANY, message)
            node.deliver(envelope, context.route, now, wall)
            what = context.header.api.name
        return what

    def reply(self, to: str, envelope: Envelope) -> None:
        """Give the answer of an actor to its request. `to` is the route of the connection, and the envelope has the
        number of the request.
        """
        connection = self._connections.get(to)
        if connection is None:
            return
        number = int(envelope.to)
        for context in connection.exchanges:
            if context.number == number:
                if type(context) is ShortProduce:
                    self._resume(context, envelope.body)
                    if not connection.exchanges:  # no other response could share the write
                        self._replying.pop(connection, None)
                        connection.flush()
                else:
                    self.answered(context, envelope.body)
                return

    def peer_dropped(self, endpoint: str) -> None:
        """Note that the connection to another node has dropped. The partitions of its broker may get new leaders
        soon.
        """
        if self._loop is not None:
            self.failed_brokers.disconnected(endpoint, self._loop.time())

    def peer_back(self, endpoint: str) -> None:
        """Note that the connection to another node works again."""
        self.failed_brokers.reconnected(endpoint)

    def answered(self, context: RequestContext, answer: object) -> None:
        """Queue an answer for a waiting request."""
        self._answers.append((context, answer))
        self.pending = True

    async def drain(self, seconds: float) -> None:
        """Stop accepting clients, and wait a moment until the last responses have left. Used in a graceful shutdown."""
        if self._server is not None:
            self._server.close()
        while self._answers:  # the node sends no more answers
            self._resume(*self._answers.popleft())
        self._flush()
        self._emptied.clear()
        for connection in [*self._connections.values()]:
            connection.close()
        if self._connections:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._emptied.wait(), seconds)

    def close(self) -> None:
        """Close everything at once. A second call does nothing."""
        if self._server is not None:
            self._server.close()
            self._server = None
        if self._sweeping is not None:
            self._sweeping.cancel()
        for connection in [*self._connections.values()]:
            connection.close(abort=True)
            while connection.exchanges:
                self._give_up(connection.exchanges.popleft())

    # --- Methods for connections ---

    def opened(self, connection: Connection) -> None:
        """Register a new connection, or close it if there are too many."""
        assert self._loop is not None, "the listener was bound"
        self.now = self._loop.time()
        self.counters.accepted += 1
        if len(self._connections) >= self._max_connections and not self._makes_room():
            self._cut(connection, "refused", f"there are {self._max_connections} already, see max.connections")
            return
        self._number += 1
        connection.route = f"{self.routes}{self._number}"
        connection.active = self.now
        self._connections[connection.route] = connection
        self.silent[connection] = None

    def _makes_room(self) -> bool:
        """Close the oldest connection that has never sent a request, because normal clients send one at once. Returns
        False if there is none.
        """
        oldest = next(iter(self.silent), None)
        if oldest is None or self.now - oldest.active < SILENT_S:
            return False
        del self.silent[oldest]
        self._cut(oldest, "idle", "the client never sent a request, and other clients need the connection")
        return True

    def closed(self, connection: Connection) -> None:
        """Note that the transport of a connection has ended. Its remaining requests go on."""
        self.starved.pop(connection, None)
        self.silent.pop(connection, None)
        self.unread_bytes -= connection.blocked
        connection.blocked = 0
        if connection.exchanges and connection.exchanges[0].header.api.name in LONG_POLLS:
            self._give_up(connection.exchanges.popleft())
        connection.more()
        self._forget_if_done(connection)
        self._unstarve()

    def _forget_if_done(self, connection: Connection) -> None:
        if not connection.lost or connection.frames or connection.exchanges:
            return
        if self._connections.pop(connection.route, None) is None:
            return
        self._routes_gone.append(connection.route)
        self.pending = True
        self._ready()
        if not self._connections:
            self._emptied.set()

    def _give_up(self, context: RequestContext) -> None:
        context.done = True
        watch = self._watching.pop(context, None)
        if watch is not None:
            watch.deadline.cancel()
        if context.coroutine is not None:
            context.coroutine.close()

    def host_of(self, route: str) -> str:
        """Return the client's address in Kafka's form: /127.0.0.1"""
        connection = self._connections.get(route)
        place = None if connection is None or connection.transport is None else connection.transport
        peer = None if place is None else place.get_extra_info("peername")
        return f"/{peer[0]}" if peer else "/"

    def omitted_by(self, route: str) -> OmittedPartitions:
        """Return the partitions that a client's next fetch may omit."""
        connection = self._connections.get(route)
        return OmittedPartitions() if connection is None else connection.omitted

    def has_request(self, connection: Connection) -> None:
        """Note that the next request of this connection may begin."""
        self._requests.append(connection)
        self.pending = True
        self._ready()

    def blocked(self, connection: Connection, size: int) -> None:
        """Note how many bytes of responses in memory the client of this connection does not read. 0 if it reads
        again.
        """
        self.unread_bytes += size - connection.blocked
        connection.blocked = size

    @property
    def read_at_once(self) -> int:
        """The number of bytes of records to read before a response begins."""
        most = self.limits.queued_max_response_bytes
        if self.unread_bytes > most:
            return SPARING
        return AMPLE if self.unread_bytes < AMPLE_SHARE * most else READ_AT_ONCE

    @property
    def piece(self) -> int:
        """The number of bytes to read from the log at a time while a response is sent."""
        return SPARING if self.unread_bytes > self.limits.queued_max_response_bytes else WRITE_AHEAD

    def unreadable(self, connection: Connection, records: StoredRecords, why: str) -> None:
        """Close a connection whose response cannot be completed. The client will ask again, and the broker checks the
        log for damage.
        """
        self._cut(connection, "unreadable", why)
        connection.close(abort=True)  # also if the connection was going to close after its last response
        self._records_to_check.append(CheckRecords(records.log, records.offset))
        self.pending = True
        self._ready()

    @property
    def full(self) -> bool:
        """Whether the received requests exceed `queued_max_request_bytes`."""
        return self.buffered > self.limits.queued_max_request_bytes

    def over_budget(self, connection: Connection) -> None:
        """Close a connection whose frame needs a larger buffer while too many bytes are buffered."""
        self._cut(connection, "over_budget", f"{self.buffered} bytes of requests wait to be handled")

    def malformed(self, connection: Connection, why: str) -> None:
        """Close a connection after bytes that are not a valid Kafka request."""
        self._cut(connection, "malformed", why)

    # --- Requests ---

    def _accept(self) -> Connection:
        return Connection(self)

    def said(self, context: RequestContext, actor: str, message: Message) -> None:
        """Queue a message from a request to an actor. One of the next steps delivers it."""
        self._to_actors.append((context, actor, message))
        self.pending = True

    def watch(self, context: RequestContext, true: Callable[[], bool], timeout_ms: int) -> None:
        """Wake a request when the condition `true` holds for the metadata, or after the timeout."""
        assert self._loop is not None, "the listener was bound"
        deadline = self._loop.call_later(timeout_ms / 1000, self._seen, context)
        self._watching[context] = _Watch(true, deadline)

    def _seen(self, context: RequestContext) -> None:
        self._watching.pop(context).deadline.cancel()
        self.answered(context, None)
        self._ready()

    def _begin(self, connection: Connection) -> str:
        """Begin the next request of a connection. Returns its name."""
        connection.waiting = False
        if not connection.may_begin():
            return "nothing"
        frame = connection.next_frame()
        self.counters.requests += 1
        self._number += 1
        if self.interceptor is None and (short := short_produce(self, connection.route, self._number, frame)):
            connection.exchanges.append(short)
            self._to_actors.append((short, BROKER, short.message))
            if self.starved:
                self._unstarve()
            connection.more()
            return "Produce"
        try:
            header, reader = read_header(frame)
            run = handler_of(header)
            request = read_request(header, reader)
        except UnknownApi as unknown:
            if unknown.key != API_VERSIONS:
                self._refuse(connection, "unknown", str(unknown))
            else:
                connection.send(unsupported_version(unknown))  # the only error response that every client can read
                connection.more()
            return "an unknown API"
        except Malformed as error:
            self._refuse(connection, "malformed", str(error))
            return "a malformed request"
        if connection.lost and header.api.name in LONG_POLLS:
            self._unstarve()
            connection.more()
            return header.api.name
        context = RequestContext(self, connection.route, self._number, header)
        if self.interceptor is None:
            context.coroutine = run(request, context)
        else:
            context.coroutine = self.interceptor.handle(run, request, context, connection)
        connection.exchanges.append(context)
        self._resume(context, None)
        self._unstarve()
        connection.more()
        return header.api.name

    def _resume(self, context: RequestContext, answer: object) -> None:
        connection = self._connections.get(context.route)
        if connection is None or context.done:
            return  # the connection is closed or the request has ended
        try:
            response = context.resume(answer)
        except Unfinished:
            return
        except Rejected as rejected:
            response = []
            self._refuse(connection, "rejected", str(rejected))
        except Exception:  # noqa: BLE001  # see the essay: no request may cost more than its connection
            self._log(f"{context.header}: {traceback.format_exc().rstrip()}")
            response = []
            self._refuse(connection, "failed", f"{context.header.api.name} could not be translated")
        context.done, context.parts = True, response
        self._release(connection)

    def _release(self, connection: Connection) -> None:
        """Send the responses that are complete, in the order of the requests."""
        while connection.exchanges and connection.exchanges[0].done:
            context = connection.exchanges.popleft()
            if context.parts:
                self.counters.responses += 1
                self.counters.bytes_out += sum(map(len, context.parts))
                connection.send(context.parts)
        connection.more()
        self._forget_if_done(connection)

    def _refuse(self, connection: Connection, count: str, why: str) -> None:
        """Close a connection because of one request, and drop the later ones."""
        connection.drop_frames()
        self._cut(connection, count, why)
        self._unstarve()

    def _cut(self, connection: Connection, count: str, why: str) -> None:
        """Close a connection, and count and log the reason."""
        if connection.closing:
            return
        setattr(self.counters, count, getattr(self.counters, count) + 1)
        self._log_lines_left -= 1
        if self._log_lines_left > 0:
            self._log(f"a Kafka client's connection was closed ({count}): {why}")
        elif self._log_lines_left == 0:
            self._log(f"more connections of Kafka clients are being closed; so far: {self.counters}")
        connection.close(abort=count in ("over_budget", "refused", "stuck", "unreadable"))

    def replies(self, connection: Connection) -> None:
        """Note that a connection has responses to send at the end of this turn."""
        self._replying[connection] = None

    def _flush(self) -> None:
        replying, self._replying = self._replying, {}
        for connection in replying:
            connection.flush()

    # --- Periodic checks ---

    def _unstarve(self) -> None:
        while self.starved and not self.full:
            connection = next(iter(self.starved))
            del self.starved[connection]
            connection.resume()

    def _sweep(self) -> None:
        assert self._loop is not None, "the listener was bound"
        self.now = self._loop.time()
        self._sweeping = self._loop.call_later(self.limits.sweep_ms / 1000, self._sweep)
        self._log_lines_left = LINES
        self.refusals.reset()
        self.close_overdue(self.now)

    def close_overdue(self, now: float) -> None:
        """Close the connections that are idle or stuck at this time on the loop's clock."""
        idle, stuck = self.limits.connections_max_idle_ms / 1000, self.limits.stuck_ms / 1000
        for connection in [*self._connections.values()]:
            quiet = now - connection.active
            if quiet > stuck and connection.amid and not connection.blocked:
                self._cut(connection, "stuck", f"no progress for {quiet:.0f} s")
            elif quiet > idle and not connection.exchanges:
                self._cut(connection, "idle", f"no request for {quiet:.0f} s")
                if connection.blocked:
                    # The client has not read its responses either, so the rest of them would never leave.
                    connection.close(abort=True)
