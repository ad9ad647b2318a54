"""The Kafka listener of one node: it turns the bytes of Kafka clients into messages for the node's actors, and back.

    client --frame-->  Connection --request-->  RequestContext --message--> the node's actors
           <--frame--             <--response--                <--message--

The listener does no I/O. Its surroundings give it a clock, timers and the transports of clients (`event_loop.py`):
`socket_listener.py` in a process, and `simulation/world/listeners.py` in the simulator. Its parts are the connections
(`connection_table.py`), their memory (`memory_budget.py`), and the `dispatcher.py`, which runs their requests.
`login/` adds TLS and SASL.

The listener makes no decisions. The handler of an API (`apis/`) sends messages to actors of the same node. Each
connection has a route (`@kafka-7`), and each request is an actor on this route. So an actor sends its answer to
`@kafka-7/3`, and the node loop gives this message to the listener. Simple requests about the cluster are answered from
the metadata that the broker has applied (`metadata_view.py`).

Incoming bytes are split into frames at once. Everything else happens in the turns of the node loop, one `step` at a
time, with the same limits as for ZeroMQ messages. Requests come from outside, so a request must not damage more than
its own connection. `limits.py` has all limits with their reasons.
"""

from __future__ import annotations

from collections.abc import Callable

from ...actors.kernel import Millis
from ...actors.messages.envelope import Envelope
from .client_session import ClientSession
from .connection import Connection
from .connection_table import ConnectionTable
from .dispatcher import Dispatcher
from .event_loop import Cancellable, NodeInputs, Scheduler, Transport
from .limits import Limits
from .listener_state import ListenerState
from .metadata_view import MetadataView


class KafkaListener:
    """The listener for Kafka clients. Call `start` first, and `accept` only while it is `serving`.

    `max_connections` is the node's share of descriptors for Kafka clients, if that is less than the setting.
    """

    routes = "@kafka-"  # cannot be the route of a ZeroMQ peer, because those are hexadecimal

    def __init__(
        self,
        view: MetadataView,
        limits: Limits,
        log: Callable[[str], None],
        native_port: int | None = None,
        max_connections: int | None = None,
    ) -> None:
        self.state = ListenerState(view, limits, log, native_port)
        most = limits.max_connections if max_connections is None else max_connections
        self.connections = ConnectionTable(self.state, most)
        self.dispatcher = Dispatcher(self.state, self.connections)
        self.serving = False  # the broker has begun to serve; before that, clients should try another broker
        self._sweeping: Cancellable | None = None

    def start(self, scheduler: Scheduler, ready: Callable[[], None]) -> None:
        """Give the listener its clock. It calls `ready` when `step` has something to do."""
        self.state.scheduler, self.state.wake = scheduler, ready

    def accept(self, transport: Transport, host: str = "", port: int = 0) -> Connection:
        """Return the connection for a new client at this address. The transport must report to it."""
        state = self.state
        state.now = state.scheduler.time()
        return self.connections.accept(transport, ClientSession(f"{self.routes}{state.counters.accepted}", host, port))

    @property
    def pending(self) -> bool:
        """Whether `step` has something to do."""
        return bool(self.connections.turns)

    def step(self, node: NodeInputs, now: Millis, wall: Millis) -> str:
        """Do one piece of work, with at most one input for the node. Returns its name."""
        state = self.state
        state.now, state.wall = state.scheduler.time(), wall
        if not state.view.image.security.quotas:
            return self.dispatcher.step(node, now, wall)
        session, began = self.connections.turns[0].session, state.quota_meter.clock()
        what = self.dispatcher.step(node, now, wall)
        session.busy_s += state.quota_meter.clock() - began
        return what

    def reply(self, to: str, envelope: Envelope) -> None:
        """Take the answer of an actor to a request."""
        self.dispatcher.reply(to, envelope)

    def turned(self) -> None:
        """Send the responses of this turn, and look at the metadata. Call this after each turn of the node."""
        state = self.state
        state.now = state.scheduler.time()
        if self.connections.replying:
            self.connections.flush()
        state.failed_brokers.notice(state.now)
        if not self.serving and state.view.serving:
            self._serve()
        if self.dispatcher.watching:
            self.dispatcher.check_watches()

    def peer_dropped(self, endpoint: str) -> None:
        """Note that the connection to another node has dropped. The partitions of its broker may get new leaders
        soon.
        """
        self.state.failed_brokers.disconnected(endpoint, self.state.scheduler.time())

    def peer_back(self, endpoint: str) -> None:
        """Note that the connection to another node works again."""
        self.state.failed_brokers.reconnected(endpoint)

    def shut_down(self) -> None:
        """Send the last responses, and close each connection when they have left. Used in a graceful shutdown."""
        self.dispatcher.finish()
        for connection in [*self.connections.by_route.values()]:
            self.connections.guarded(connection, connection.close)

    def close(self) -> None:
        """Close everything at once. A second call does nothing."""
        if self._sweeping is not None:
            self._sweeping.cancel()
        for connection in [*self.connections.by_route.values()]:
            connection.close(abort=True)
            connection.give_up()

    def _serve(self) -> None:
        self.serving = True
        self._sweep()

    def _sweep(self) -> None:
        state = self.state
        state.now = state.scheduler.time()
        self._sweeping = state.scheduler.call_later(state.limits.sweep_ms / 1000, self._sweep)
        state.refusals.reset()
        self.connections.sweep(state.now)
