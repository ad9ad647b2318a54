"""All sockets of one node.

A node may bind one ROUTER socket, which receives requests and sends replies. It opens one DEALER socket for each
endpoint that it sends requests to. It may bind one PUB socket for broadcasts, and has one SUB socket for all
broadcasters. Messages may be lost: a message that cannot be sent soon is dropped and counted (`send_budget.Counters`).
Invalid messages from outside are also dropped and counted, and never raise an exception.

The file descriptor of a ZeroMQ socket is edge-triggered: it signals only that something has changed. ZMQ_EVENTS tells
whether the socket is readable or writable. Each send or receive may consume a signal that the event loop still needs.
So after each group of sends and receives, the caller must call `settle`, which reads ZMQ_EVENTS of all sockets that
were used. Without this call the loop may wait forever although there are messages.

With `keys`, all sockets use CURVE, and `admission` decides who may connect.

Endpoints are names. With `dial`, the node connects to another address for an endpoint, for example to a proxy. The peer
and its replies keep the name of the endpoint. The same holds for the changing address of a host name (`host_names`).

The origin of a request is its route (`@...`). The origin of a reply is the endpoint of its DEALER socket, whatever
sender the envelope names. The origin of a broadcast is the sender in its envelope, because a PUB socket has another
port than its node. Broadcasts only contain hints, and they come from endpoints that this node chose.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Protocol

import msgspec
import zmq

from ...actors.kernel import Address, node_of
from ...actors.messages.envelope import Envelope
from ...storage.disk.interface import Buffer
from ..codec import REFUSAL, AnotherVersion, Codec, ProtocolError
from ..wrong_port import redirected_port
from .failure_detector import FailureDetector
from .flags import AT_ONCE, READABLE, WRITABLE, events_of
from .handshakes import Refusal
from .host_names import HostNames
from .inbox import Inbox
from .options import bind, new_context, new_socket
from .peers import IDLE_SECONDS, Peer
from .routes import Routes
from .send_budget import MAX_AGE, MAX_FRAME, Counters, sendable, size_of
from .socket_monitor import SocketMonitor

if TYPE_CHECKING:  # only secure clusters load them
    from ...actors.gate.gate import Caller
    from .admission import Admission, Doorkeeper
    from .curve import CurveKeys

REFUSED_SECONDS = 0.2
"""Seconds between a refused handshake and the next attempt."""

SWEEP_SECONDS = 10.0
"""Seconds between two searches for idle connections."""


Received = tuple[Envelope, str, "Caller | None"]
"""A message for the node, its origin, and the user who sent it (None: the sender may do everything)."""


class Listener(Protocol):
    """Gets notifications from the sockets. Its methods may send messages, but make no other calls to the sockets."""

    def ready(self) -> None:
        """There may be messages to `receive`."""
        ...

    def peer_disconnected(self, endpoint: str) -> Callable[[], None]:
        """The connection to a watched peer has just dropped. The returned function is called if the peer turns out to
        be dead.
        """
        ...

    def peer_back(self, endpoint: str) -> None:
        """The connection to a watched peer had dropped, and works again."""
        ...

    def route_gone(self, route: str) -> None:
        """The connection of a route has closed."""
        ...

    def redirected(self, endpoint: str, native: str) -> None:
        """The endpoint is a Kafka port, and the native port of its broker is at `native`."""
        ...

    def refused_by(self, endpoint: str, refusal: Refusal | None) -> None:
        """The node at this endpoint has refused a handshake. None: after that, it has accepted one."""
        ...

    def another_version(self, endpoint: str, error: AnotherVersion) -> None:
        """The node at this endpoint runs another release. The endpoint is "" if the peer is a node or client that sent
        a request to this node.
        """
        ...

    def undecodable(self, origin: str, error: ProtocolError) -> None:
        """A message from this endpoint or connection was dropped, because it is not valid."""
        ...


class _Line:
    """A socket that the node reads from, with its state in the event loop."""

    __slots__ = ("descriptor", "inbox", "peer", "queued", "socket")

    def __init__(self, socket: zmq.Socket[bytes], inbox: Inbox, peer: Peer | None = None) -> None:
        self.socket = socket
        self.descriptor = int(socket.get(zmq.FD))
        self.inbox = inbox
        self.peer = peer
        self.queued = False  # it is in the queue of readable sockets


class Sockets:
    """The sockets of one node. The module's docstring explains their use. All methods run on the event
    loop's thread.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        listener: Listener,
        topics: Mapping[str, str],
        *,
        watch_all: bool = False,
        insecure: bool = False,
        dial: Mapping[str, str] | None = None,
        shared_context: zmq.Context[zmq.Socket[bytes]] | None = None,
        keys: CurveKeys | None = None,
        doorkeeper: Doorkeeper | None = None,
    ) -> None:
        self.counters = Counters()
        self._loop = loop
        self._listener = listener
        self._topics = {topic.encode(): actor for topic, actor in topics.items()}
        self._watch_all = watch_all
        self._beyond_loopback = insecure or keys is not None
        self._dial = dict(dial or {})  # endpoint -> the address to connect to instead, for a proxy
        self._context = new_context() if shared_context is None else shared_context
        self._owns_context = shared_context is None
        self._keys = keys  # None: the cluster is not secure
        self._admission: Admission | None = None  # None: it is not secure, or this is a client
        if keys is not None and doorkeeper is not None:
            from . import admission

            self._admission = admission.Admission(loop, self._context, keys, doorkeeper)
        self._codec = Codec()
        self._routes: Routes | None = None  # None: this node does not listen
        self._router: _Line | None = None
        self._publisher: zmq.Socket[bytes] | None = None
        self._subscriber: _Line | None = None  # opened with the first subscription
        self._subscribed: set[str] = set()
        self._subscribed_places: set[str] = set()  # two names may have one address for a while
        self._names = HostNames(loop, self._follow_names)
        self._peers: dict[str, _Line] = {}
        self.readable: deque[_Line] = deque()  # call `receive` while there are any
        self.touched: dict[_Line, None] = {}  # their ZMQ_EVENTS must be read again: call `settle` if there are any
        self._watcher = FailureDetector(
            loop, self._context, listener.peer_disconnected, listener.peer_back, self._refused, self._abandoned
        )
        self._expiry: asyncio.TimerHandle | None = None
        self._sweep_timer = loop.call_later(SWEEP_SECONDS, self._sweep)
        self._closed = False

    # --- Opening ---

    def bind(self, endpoint: str) -> str:
        """Listen for requests. Return the endpoint with its real port. Raises TransportError."""
        socket = new_socket(self._context, zmq.ROUTER, endpoint)
        events = int(zmq.EVENT_DISCONNECTED)
        if self._keys is not None:
            assert self._admission is not None, "a node with keys has a doorkeeper"
            self._admission.guard_requests(socket)
            events |= zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL
        monitor = SocketMonitor(self._context, socket, events)
        self._routes = Routes(socket, monitor, self.counters, self._listener.route_gone, self._admission)
        bound = bind(socket, endpoint, insecure=self._beyond_loopback)
        self._router = self._open(_Line(socket, self._routes.inbox))
        self._loop.add_reader(monitor.descriptor, self._routes.read_monitor)
        self._routes.read_monitor()
        return bound

    def bind_broadcast(self, endpoint: str) -> str:
        """Open the socket for broadcasts. Return its endpoint with the real port. Raises TransportError."""
        self._publisher = new_socket(self._context, zmq.PUB, endpoint)
        if self._admission is not None:
            self._admission.guard_broadcast(self._publisher)
        return bind(self._publisher, endpoint, insecure=self._beyond_loopback)

    def subscribe(self, endpoint: str) -> None:
        """Subscribe to the broadcasts of an endpoint. A second call does nothing. An invalid endpoint is
        only counted.
        """
        if endpoint in self._subscribed:
            return
        self._subscribed.add(endpoint)
        if self._subscriber is None:
            socket = self._connecting_socket(zmq.SUB, endpoint)
            for topic in self._topics:
                socket.setsockopt(zmq.SUBSCRIBE, topic)
            self._subscriber = self._open(_Line(socket, Inbox(socket, self.counters, labelled=True)))
        self._connect_subscriber()

    def unsubscribe(self, endpoint: str) -> None:
        """End the subscription to an endpoint."""
        self._subscribed.discard(endpoint)
        self._connect_subscriber()

    def watch(self, endpoint: str) -> None:
        """Keep a connection to a peer, and notify the listener when the peer has died. A second call does nothing."""
        line = self._line_to(endpoint)
        if line is not None and line.peer is not None:
            line.peer.watched = True
            with suppress(zmq.ZMQError):  # too many sockets: the peer's death is then detected by its session timeout
                self._watcher.watch(line.peer)

    def unwatch(self, endpoint: str) -> None:
        """Stop watching a peer. Its connection may be closed when it is idle."""
        line = self._peers.get(endpoint)
        if line is not None and line.peer is not None:
            line.peer.watched = False
            line.peer.detecting = self._watch_all
            if not self._watch_all and self._keys is None:
                self._watcher.unwatch(line.peer)

    # --- Sending ---

    def send(self, to: str, envelope: Envelope) -> None:
        """Send a message to an endpoint or a route. It may be delayed or dropped. Call `settle` afterwards."""
        frames = self._codec.encode(envelope)
        size = len(frames[0]) if len(frames) == 1 else size_of(frames)
        if size > MAX_FRAME and not sendable(frames, size):
            self.counters.too_large += 1
        elif to.startswith("@"):
            self._reply(to, frames, size)
        else:
            self._ask(to, frames, size)

    def publish(self, topic: str, envelope: Envelope) -> None:
        """Send a message to all subscribers. Subscribers that read too slowly miss it."""
        frames = self._codec.encode(envelope)
        if not sendable(frames, size_of(frames)):
            self.counters.too_large += 1
        elif self._publisher is not None:
            self._publisher.send_multipart([topic.encode(), *frames], AT_ONCE)
            self.counters.published += 1

    # --- Receiving ---

    def receive(self) -> Received | None:
        """Return the next message. The sockets take turns. Returns None if a message was refused, or if there is none.
        Call `settle` afterwards.
        """
        line = self.readable.popleft()
        line.queued = False
        self.touched[line] = None
        found = line.inbox.receive()
        if found is None:
            return None
        label, frames = found
        try:
            envelope = self._codec.decode(frames)
        except AnotherVersion as error:
            self.counters.malformed += 1
            self._refuse(line, label, error)
            return None
        except ProtocolError as error:
            if not self._follow_redirection(line, frames):
                self.counters.malformed += 1
                self._listener.undecodable(self._origin(line, label), error)
            return None
        if line.peer is not None:
            line.peer.used = self._loop.time()
            self.counters.received += 1
            return (envelope, line.peer.endpoint, None)
        assert label is not None, "only a DEALER's messages have no label"
        if line is self._subscriber:
            return self._broadcast(label.bytes, envelope)
        assert self._routes is not None, "a message from a ROUTER has routes"
        route = self._routes.route_of(label)
        if route is None:
            self.counters.malformed += 1
            self._listener.undecodable(self._origin(line, label), ProtocolError("its sender made no ZMTP 3 handshake"))
            return None
        self.counters.received += 1
        return (envelope, route.origin, route.caller)

    def settle(self) -> bool:
        """Check all sockets that were used since the last call. Return whether there may be messages to `receive`."""
        while self.touched:
            touched, self.touched = self.touched, {}
            for line in touched:
                self._look(line)
        return bool(self.readable)

    # --- Closing ---

    def close(self, linger_ms: int = 0) -> None:
        """Close all sockets. Messages that ZeroMQ still holds may be sent for `linger_ms`. A second call
        does nothing.
        """
        if self._closed:
            return
        self._closed = True
        self._sweep_timer.cancel()
        self._names.keep_only(())
        if self._expiry is not None:
            self._expiry.cancel()
        self._watcher.close()
        if self._routes is not None:
            self._loop.remove_reader(self._routes.monitor.descriptor)
            if self._router is not None:
                self._loop.remove_reader(self._router.descriptor)
            self._routes.close(linger_ms)
        if self._admission is not None:
            self._admission.close()
        if self._publisher is not None:
            self._publisher.close(linger_ms)
        if self._subscriber is not None:
            self._loop.remove_reader(self._subscriber.descriptor)
            self._subscriber.socket.close(0)
        for line in list(self._peers.values()):
            self._forget(line, linger_ms)
        self.readable.clear()
        self.touched.clear()
        if self._owns_context:
            self._context.term()

    # --- Internal ---

    def _open(self, line: _Line) -> _Line:
        self._loop.add_reader(line.descriptor, self._woken, line)
        self.touched[line] = None
        # messages that arrived before `add_reader` may not signal the descriptor
        self._loop.call_soon(self._opened, line)
        return line

    def _woken(self, line: _Line) -> None:
        """A signal usually means a message, so receive it first. The look at the socket follows after the reply."""
        if line.queued:
            self._look(line)  # resets the descriptor, which would keep waking a loop that takes no more messages
        else:
            line.queued = True
            self.readable.append(line)
        self._listener.ready()

    def _opened(self, line: _Line) -> None:
        if not self._closed and not line.socket.closed:
            self._look(line)
            if self.readable or self.touched:
                self._listener.ready()

    def _look(self, line: _Line) -> None:
        events = events_of(line.socket)
        if events & READABLE and not line.queued:
            line.queued = True
            self.readable.append(line)
        if events & WRITABLE and line.peer is not None and line.peer.waiting:
            line.peer.flush()
            self.touched[line] = None

    def _reply(self, to: str, frames: Sequence[Buffer], size: int) -> None:
        if self._routes is None or self._router is None:
            self.counters.unroutable += 1
            return
        self.touched[self._router] = None
        if not self._routes.send(to, frames, size):
            self._listener.route_gone(to)

    def _ask(self, to: str, frames: list[Buffer], size: int) -> None:
        line = self._peers.get(to) or self._line_to(to)
        if line is None or line.peer is None:
            self.counters.unroutable += 1
            return
        self.touched[line] = None
        line.peer.send(frames, size, self._loop.time())
        if line.peer.waiting and self._expiry is None:
            self._expiry = self._loop.call_later(MAX_AGE, self._expire)

    def _refuse(self, line: _Line, label: zmq.Frame | None, error: AnotherVersion) -> None:
        """Answer a client of another release with this release's version, and notify the listener."""
        if line.peer is not None:
            self._listener.another_version(line.peer.endpoint, error)
        elif self._routes is not None and line is self._router:
            assert label is not None, "only a DEALER's messages have no label"
            if (route := self._routes.route_of(label)) is not None:
                self._reply(route.origin, REFUSAL, size_of(REFUSAL))
            self._listener.another_version("", error)

    def _origin(self, line: _Line, label: zmq.Frame | None) -> str:
        """Name the sender of a message without its envelope."""
        if line.peer is not None:
            return line.peer.endpoint
        if label is not None and line is self._router:
            return f"connection {label.bytes[:5].hex()}"  # the whole id of a secure connection is a secret
        return "a broadcast"

    def _follow_redirection(self, line: _Line, frames: Sequence[Buffer]) -> bool:
        """If this is the answer of a Kafka port to a client, use the native port on the same host from now on. Requests
        that were already sent are lost, and the client repeats them.
        """
        port = redirected_port(frames)
        if port is None or line.peer is None or self._routes is not None:
            return False
        endpoint = line.peer.endpoint
        self._dial[endpoint] = f"{self._dial.get(endpoint, endpoint).rpartition(':')[0]}:{port}"
        self._listener.redirected(endpoint, self._dial[endpoint])
        self._forget(line, 0)
        return True

    def _broadcast(self, topic: bytes, envelope: Envelope) -> Received | None:
        actor = self._topics.get(topic)
        origin = node_of(Address(envelope.sender))
        if actor is None or not origin.startswith("tcp://"):
            self.counters.foreign += 1
            return None
        self.counters.broadcasts += 1
        return (msgspec.structs.replace(envelope, to=actor), origin, None)

    def _line_to(self, endpoint: str) -> _Line | None:
        """Return the connection to an endpoint. Open it if necessary. Return None if the endpoint is invalid."""
        line = self._peers.get(endpoint)
        if line is not None:
            return line
        if self._closed or not endpoint.startswith("tcp://"):
            return None
        try:
            socket = self._connecting_socket(zmq.DEALER, endpoint)
        except zmq.ZMQError:  # too many sockets: treat the peer as unreachable
            return None
        peer = Peer(endpoint, socket, self.counters, self._loop.time(), self._place_of(endpoint))
        with suppress(zmq.ZMQError):  # too many sockets: the peer's death is then detected by its session timeout
            if self._watch_all:
                self._watcher.watch(peer)
            elif self._keys is not None:
                self._watcher.monitor(peer)
        line = self._peers[endpoint] = self._open(_Line(socket, peer.inbox, peer))
        if not _connect(socket, peer.place):
            self._forget(line, 0)
            return None
        return line

    def _connecting_socket(self, kind: int, endpoint: str) -> zmq.Socket[bytes]:
        socket = new_socket(self._context, kind, endpoint)
        if self._keys is not None:
            from .curve import as_client

            as_client(socket, self._keys)
        return socket

    def _refused(self, peer: Peer, refusal: Refusal | None) -> None:
        self._listener.refused_by(peer.endpoint, refusal)
        if refusal is None:
            self._loop.call_soon(self._subscribe_again)

    def _abandoned(self, peer: Peer) -> None:
        self._loop.call_later(REFUSED_SECONDS, self._connect_again, peer)

    def _connect_again(self, peer: Peer) -> None:
        if not peer.socket.closed:
            _disconnect(peer.socket, peer.place)
            _connect(peer.socket, peer.place)
            self._opened(self._peers[peer.endpoint])

    def _subscribe_again(self) -> None:
        """A peer that has refused requests has refused the subscription too, and ZeroMQ does not repeat that."""
        if self._subscriber is not None and not self._closed:
            while self._subscribed_places:
                _disconnect(self._subscriber.socket, self._subscribed_places.pop())
            self._connect_subscriber()
            self._opened(self._subscriber)

    def _place_of(self, endpoint: str) -> str:
        """Return the address to connect to, or "" while it is unknown."""
        return self._names.resolved(self._dial.get(endpoint, endpoint))

    def _connect_subscriber(self) -> None:
        if self._subscriber is None or self._closed:
            return
        places = set(map(self._place_of, self._subscribed))
        for place in self._subscribed_places - places:
            _disconnect(self._subscriber.socket, place)
        for place in places - self._subscribed_places:
            if not _connect(self._subscriber.socket, place):
                self.counters.foreign += 1
        self._subscribed_places = places

    def _follow_names(self) -> None:
        """Move the connections to a host name to its new address."""
        for line in list(self._peers.values()):
            if line.peer is not None and (place := self._place_of(line.peer.endpoint)) != line.peer.place:
                _disconnect(line.socket, line.peer.place)
                line.peer.place = place
                _connect(line.socket, place)
                self._opened(line)
        if self._subscriber is not None:
            self._connect_subscriber()
            self._opened(self._subscriber)

    def _forget(self, line: _Line, linger_ms: int) -> None:
        assert line.peer is not None, "only peers are forgotten"
        self._loop.remove_reader(line.descriptor)
        self._watcher.unwatch(line.peer)
        if line.queued:
            self.readable.remove(line)
        self.touched.pop(line, None)
        del self._peers[line.peer.endpoint]
        line.peer.close(linger_ms)

    def _expire(self) -> None:
        self._expiry = None
        now = self._loop.time()
        waiting = False
        for line in self._peers.values():
            if line.peer is not None and line.peer.waiting:
                line.peer.expire(now)
                waiting = waiting or bool(line.peer.waiting)
        if waiting:
            self._expiry = self._loop.call_later(MAX_AGE / 4, self._expire)

    def _sweep(self) -> None:
        self._sweep_timer = self._loop.call_later(SWEEP_SECONDS, self._sweep)
        now = self._loop.time()
        for line in list(self._peers.values()):
            peer = line.peer
            if peer is not None and not peer.watched and not peer.waiting and now - peer.used > IDLE_SECONDS:
                self._forget(line, 0)
        self._names.keep_only(self._dial.get(each, each) for each in (*self._peers, *self._subscribed))


def _connect(socket: zmq.Socket[bytes], endpoint: str) -> bool:
    """Return False for an invalid endpoint. An empty one is not known yet, and is connected later."""
    if "[" in endpoint:
        socket.setsockopt(zmq.IPV6, 1)
    try:
        if endpoint:
            socket.connect(endpoint)
    except zmq.ZMQError:  # the endpoint is invalid; it may come from another node
        return False
    return True


def _disconnect(socket: zmq.Socket[bytes], endpoint: str) -> None:
    try:
        socket.disconnect(endpoint)
    except zmq.ZMQError:  # the socket was never connected to this endpoint
        return
