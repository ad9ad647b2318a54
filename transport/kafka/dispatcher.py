"""Runs the requests of all connections, one step at a time.

Connections take turns. In its step a connection does the first of these things that it can do, and then goes to the end
of the line: it gives an actor a message, it continues a handler with an answer, or it begins its next request. So a
request with thousands of messages or answers delays another connection by one step at a time. And a request begins only
when the earlier ones of its connection have passed on their messages, which keeps the batches of a producer in order.

An exception in an actor ends the node, as always. An exception in a handler closes only the connection of its request,
and is logged and counted.
"""

from __future__ import annotations

import struct
import traceback
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from ...actors.kernel import Incarnation, Message, Millis
from ...actors.messages.envelope import VERSION, Envelope
from ...actors.messages.transactions import TransactionAnswer
from .api_keys import API_VERSIONS, APIS
from .apis.versions import unsupported_version
from .codec import Header, UnknownApi, read_header, read_request
from .connection import LONG_POLLS, Connection
from .connection_table import ConnectionTable
from .event_loop import Cancellable, NodeInputs
from .listener_state import ListenerState
from .request_context import BROKER, Rejected, RequestContext, Unfinished
from .short_produce import ShortProduce, short_produce
from .supported_apis import handler_of, served_versions
from .throttle import limits_of, throttled
from .wire import Malformed

if TYPE_CHECKING:  # only clusters that allow faults or serve metrics load them
    from .faults.interceptor import Interceptor
    from .request_metrics import RequestMetrics

_ANY = Incarnation(0)
_START = struct.Struct(">hhi")  # API key, version, correlation id


class _Watch(NamedTuple):
    """A condition that a request waits for, and its deadline."""

    true: Callable[[], bool]
    deadline: Cancellable


class Dispatcher:
    """Connects the handlers of requests with the actors of the node."""

    def __init__(self, state: ListenerState, connections: ConnectionTable) -> None:
        self.state = state
        self.interceptor: Interceptor | None = None  # None: the cluster does not allow faults
        self.metrics: RequestMetrics | None = None  # None: the node serves no metrics
        self.watching: dict[RequestContext, _Watch] = {}
        self._connections = connections
        self._number = 0  # of the last request

    def step(self, node: NodeInputs, now: Millis, wall: Millis) -> str:
        """Let the next connection take its turn, with at most one input for the node. Returns the name of the work."""
        connection = self._connections.turns.popleft()
        route, what = connection.session.route, "nothing"
        if not connection.messages:
            if connection.answers:
                context, answer = connection.answers.popleft()
                self._resume(connection, context, answer)
                what = context.header.api.name
            elif connection.may_begin():
                what = self._begin(connection)
            elif connection.lost and not connection.exchanges:
                if connection.unreadable is None:  # it stays `waiting`, and so gets no further turn
                    if self._connections.by_route.pop(route, None) is not None:
                        node.route_gone(route, now, wall)
                    connection.session.login = None  # it refers to the connection, which is now freed at once
                    return "the end of a connection"
                check, connection.unreadable = connection.unreadable, None
                node.tell(BROKER, check, now, wall)
                what = "records that could not be read"
        if connection.messages:
            context, actor, message = connection.messages.popleft()
            node.deliver(Envelope(VERSION, f"{route}/{context.number}", _ANY, actor, _ANY, message), route, now, wall)
            what = context.header.api.name
        connection.waiting = False
        connection.more(wake=False)
        if self.state.budget.starved:
            self.state.budget.resume_starved()
        return what

    def reply(self, to: str, envelope: Envelope) -> None:
        """Give the answer of an actor to its request. `to` is the route of the connection, and the envelope has the
        number of the request.
        """
        connection = self._connections.by_route.get(to)
        if connection is None:
            return
        number = int(envelope.to)
        for context in connection.exchanges:
            if context.number == number:
                # The markers follow the end of a transaction in the same turn, and its producer need not wait for them.
                if type(context) is ShortProduce or type(envelope.body) is TransactionAnswer:
                    self._resume(connection, context, envelope.body)
                    if not connection.exchanges:  # no other response could share the write
                        self._connections.replying.pop(connection, None)
                        self._connections.guarded(connection, connection.flush)
                        return
                else:
                    connection.answers.append((context, envelope.body))
                connection.more(wake=False)
                return

    def finish(self) -> None:
        """Give the handlers the answers that have arrived, because the node takes no more steps."""
        for connection in self._connections.by_route.values():
            while connection.answers:
                self._resume(connection, *connection.answers.popleft())

    # --- Requests ---

    def _begin(self, connection: Connection) -> str:
        """Begin the next request of a connection. Returns its name."""
        frame = connection.next_frame()
        try:
            if (login := connection.session.login) is not None:
                if not login.admits(frame):
                    return "a request without a login"
                if login.bare:
                    return self._begin_token(connection, frame)
            if not self._admit(connection, frame):
                return "a request that is not handled"
            self._number += 1
            session, image = connection.session, self.state.view.image
            short = short_produce(self, session, self._number, frame) if self.interceptor is None else None
            if short and not (image.security.quotas and limits_of(image, session, short.header.client)):
                if self.metrics is not None:
                    self.metrics.begin(short)
                connection.exchanges.append(short)
                connection.messages.append((short, BROKER, short.message))
                return "Produce"
            header, reader = read_header(frame)
            run = handler_of(header, guarded=image.authorizer is not None)
            if image.security.quotas:
                run = throttled(run, len(frame), connection.mute)
            request = read_request(header, reader)
        except Malformed as error:
            self._refuse(connection, "malformed", str(error))
            return "a malformed request"
        except Exception:  # noqa: BLE001  # no request may cost more than its connection
            self._failed(connection, "a request")
            return "a request that could not be read"
        context = RequestContext(self, connection.session, self._number, header)
        if self.interceptor is None:
            context.coroutine = run(request, context)
        else:
            context.coroutine = self.interceptor.handle(run, request, context, connection)
        return self._start(connection, context)

    def _start(self, connection: Connection, context: RequestContext) -> str:
        if self.metrics is not None:
            self.metrics.begin(context)
        connection.exchanges.append(context)
        self._resume(connection, context, None)
        return context.header.api.name

    def _begin_token(self, connection: Connection, frame: memoryview) -> str:
        """Begin a token of SASL that has no header. It never reaches the request log."""
        from .apis.sasl import bare_token
        from .messages.sasl_authenticate import KEY

        self._number += 1
        context = RequestContext(self, connection.session, self._number, Header(APIS[KEY], 0, 0, None))
        context.coroutine = bare_token(bytes(frame), context)
        return self._start(connection, context)

    def _admit(self, connection: Connection, frame: memoryview) -> bool:
        """Decide whether a request is handled. Every request passes here, before it takes the short or the general
        path.
        """
        self.state.counters.requests += 1
        key, version, correlation = _START.unpack_from(frame)
        level = self.state.view.image.level
        if version in served_versions(level).get(key, ()):
            return not (connection.lost and key in LONG_POLLS)
        unknown = UnknownApi(key, version, correlation)
        if key == API_VERSIONS:
            # The only error response that every client can read.
            connection.send(unsupported_version(unknown, level))
        else:
            self._refuse(connection, "unknown", str(unknown))
        return False

    def _resume(self, connection: Connection, context: RequestContext, answer: object) -> None:
        """Continue a handler. If it returns, send the responses that are complete, in the order of the requests."""
        if context.done:
            return
        try:
            context.parts = context.resume(answer)
        except Unfinished:
            return
        except Rejected as rejected:
            self._refuse(connection, "rejected", str(rejected))
        except Exception:  # noqa: BLE001  # no request may cost more than its connection
            self._failed(connection, f"{context.header.api.name} version {context.version}")
        context.done = True
        if self.metrics is not None:
            self.metrics.end(context, answer)
        exchanges, counters = connection.exchanges, self.state.counters
        while exchanges and exchanges[0].done:
            if parts := exchanges.popleft().parts:
                counters.responses += 1
                counters.bytes_out += connection.send(parts)

    def _failed(self, connection: Connection, what: str) -> None:
        self.state.log(f"{what}: {traceback.format_exc().rstrip()}")
        self._refuse(connection, "failed", f"{what} could not be translated")

    def _refuse(self, connection: Connection, count: str, why: str) -> None:
        """Close a connection because of one request, and drop the later ones."""
        connection.drop_frames()
        self._connections.cut(connection, count, why)

    # --- For `RequestContext` ---

    def queue_message(self, context: RequestContext, actor: str, message: Message) -> None:
        self._connections.by_route[context.session.route].messages.append((context, actor, message))

    def yielded(self, context: RequestContext) -> None:
        self._connections.by_route[context.session.route].answers.appendleft((context, None))

    def answered(self, context: RequestContext, answer: object) -> None:
        connection = self._connections.by_route.get(context.session.route)
        if connection is not None:
            connection.answers.append((context, answer))
            connection.more(wake=False)

    def watch(self, context: RequestContext, true: Callable[[], bool], timeout_ms: int) -> None:
        deadline = self.state.scheduler.call_later(timeout_ms / 1000, lambda: self._wake(context))
        self.watching[context] = _Watch(true, deadline)

    def unwatch(self, context: RequestContext) -> None:
        watch = self.watching.pop(context, None)
        if watch is not None:
            watch.deadline.cancel()

    def check_watches(self) -> None:
        """Continue the requests whose conditions hold now."""
        for context, watch in [*self.watching.items()]:
            try:
                if not watch.true():
                    continue
            except Exception:  # noqa: BLE001  # `until` tests the condition again, and so its request fails
                pass
            self._wake(context)

    def _wake(self, context: RequestContext) -> None:
        self.unwatch(context)
        self.answered(context, None)
        self.state.wake()
