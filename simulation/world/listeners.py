"""Runs the real `KafkaListener` on a simulated broker, in place of `socket_listener.py` and the node loop.

Each step of the listener is one input of its host. The observers of the world see the messages between the listener and
the actors like those of any other client. An exception that a real node would only log ends the run.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from functools import partial

from msgspec.structs import replace

from ...actors.kernel import Incarnation, Message, Millis
from ...actors.messages.envelope import VERSION, Envelope, RouteGone
from ...actors.messages.security import ScramCredential
from ...actors.node import Node
from ...transport.kafka.connection import Connection
from ...transport.kafka.event_loop import Transport
from ...transport.kafka.limits import Limits
from ...transport.kafka.listener import KafkaListener
from ...transport.kafka.login.login import Login, Logins
from ...transport.kafka.login.settings import LoginSettings
from ...transport.kafka.metadata_view import MetadataView
from ...transport.passwords import password_fits
from . import World
from .host import Host, Micros

CHECK: Micros = 20_000
"""The longest time for the check of a password."""


class _Timer:
    def __init__(self, callback: Callable[[], object]) -> None:
        self.callback: Callable[[], object] | None = callback

    def cancel(self) -> None:
        self.callback = None


class SimulatedListener:
    """The listener of one process. It is the `Scheduler` and the `NodeInputs` of its `core`. With `login`, clients
    must log in with SASL.
    """

    def __init__(
        self,
        world: World,
        host: Host,
        node: Node,
        view: MetadataView,
        limits: Limits,
        login: LoginSettings | None = None,
    ) -> None:
        self._world, self._host, self._node = world, host, node
        self.core = KafkaListener(view, limits, self._log)
        self.routes = self.core.routes = f"{KafkaListener.routes}{host.life}-"  # observers tell the processes apart
        self.reply, self.peer_dropped, self.peer_back = self.core.reply, self.core.peer_dropped, self.core.peer_back
        self.streams: dict[str, AcceptedStream] = {}  # by route
        self._stepping = False  # a step is scheduled
        self._chance = world.random(f"logins/{host.name}/{host.life}")
        self._logins = None if login is None else Logins(login, self.core.state, self._check, self._nonce)
        self.core.start(self, self._step_soon)

    @property
    def serving(self) -> bool:
        return self.core.serving

    def accept(self, transport: Transport, client: str) -> AcceptedStream:
        stream = AcceptedStream(self.core.accept(transport, client))
        if self._logins is not None:
            stream.connection.session.login = Login(self._logins, stream.connection)
        self.streams[stream.connection.session.route] = stream
        return stream

    def turned(self) -> None:
        if self._logins is not None:
            self._logins.dismiss_deleted_users()
        self.core.turned()
        if self.core.pending:
            self._step_soon()

    def _step_soon(self) -> None:
        if not self._stepping:
            self._stepping = True
            self._world.later(self._host, 0, self._step)

    def _step(self) -> None:
        self._stepping = False
        if self.core.pending:
            self._world.input(self._host, partial(self.core.step, self, *self._world.times(self._host)))

    def _log(self, line: str) -> None:
        if "Traceback" in line:
            self._world.at(0, partial(_fail, line))  # later, because the listener would catch it here

    # --- For logins ---

    def _check(self, credential: ScramCredential, password: bytes) -> Future[bool]:
        check: Future[bool] = Future()

        def finish() -> None:
            if not check.cancelled():
                check.set_result(password_fits(credential, password))

        self._world.later(self._host, self._chance.randrange(CHECK), finish)
        return check

    def _nonce(self) -> str:
        return self._chance.randbytes(16).hex()

    # --- Scheduler ---

    def time(self) -> float:
        return self._host.clock.monotonic(self._world.now) / 1000

    def call_soon(self, callback: Callable[[], object], /) -> _Timer:
        return self.call_later(0, callback)

    def call_later(self, delay: float, callback: Callable[[], object], /) -> _Timer:
        timer = _Timer(callback)
        self._world.later(self._host, round(delay * 1e6), partial(self._fire, timer))
        return timer

    def _fire(self, timer: _Timer) -> None:
        if timer.callback is not None:
            timer.callback()

    # --- NodeInputs ---

    def deliver(self, envelope: Envelope, origin: str, now: Millis, wall: Millis) -> None:
        self._show(replace(envelope, sender=envelope.sender.removeprefix("@")))  # as if the route were a host
        self._node.deliver(envelope, origin, now, wall)

    def tell(self, actor: str, message: Message, now: Millis, wall: Millis) -> None:
        self._node.tell(actor, message, now, wall)

    def route_gone(self, route: str, now: Millis, wall: Millis) -> None:
        self._show(Envelope(VERSION, route.removeprefix("@"), Incarnation(0), "", Incarnation(0), RouteGone(route)))
        del self.streams[route]
        self._node.route_gone(route, now, wall)

    def _show(self, envelope: Envelope) -> None:
        for observer in self._world.observers:
            observer.delivered(self._world, self._host.name, envelope)


def _fail(line: str) -> None:
    raise AssertionError(f"the Kafka listener logged {line}")


class AcceptedStream:
    """Passes the callbacks of a stream to its connection."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.received = bytearray()  # all bytes that the connection has got
        self.connection_lost = connection.connection_lost
        self.pause_writing, self.resume_writing = connection.pause_writing, connection.resume_writing

    def data_received(self, data: bytes) -> None:
        at = 0
        while at < len(data) and not self.connection.closing:
            buffer = self.connection.get_buffer()
            size = min(len(buffer), len(data) - at)
            buffer[:size] = data[at : at + size]
            self.received += buffer[:size]
            at += size
            self.connection.buffer_updated(size)
