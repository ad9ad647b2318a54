"""The proxy between the nodes of a cluster: all connections from one node to another go through it.

For each link the proxy has a listening socket, which this module calls a gate, and another gate for each broadcast to
which the source subscribes. For each connection that arrives at a gate, the proxy opens a connection to the target, and
joins the two. `pump` describes what then happens to the bytes.

Nodes must behave as they do without a proxy. Besides the bytes, a node notices only whether the other node listens: two
refused connections in a row mean that its process is dead (`transport.socket_monitor`). So a gate is open exactly while
its target listens. When a connection to the target breaks or is refused, the proxy closes the gates of this target at
once, before the source can notice the failure. Then it tries to connect every few milliseconds, and opens the gates
when the target accepts a connection.

A held link is different, because its nodes must learn nothing about each other. Its gate stays open and new connections
wait. The proxy neither refuses nor ends them until the link is healed, even if the target ends. While one direction
between two nodes is held, neither node can open a new connection to the other.
"""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Callable, Coroutine
from contextlib import suppress
from random import Random
from typing import Any, cast

from ...config.addresses import Endpoint
from ...config.link_ports import LinkPorts, pairs
from ...config.settings import ClusterConfig, NodeConfig
from .commands import ChangeLink, Heal, Order, ProxyReply, ResetConnections, Show
from .pump import ByteRelay, LinkBehaviour

FIRST_KNOCK = 0.002  # wait first: a dying process may close its connections before its listening socket
KNOCK_GROWTH = 1.2
MOST_BETWEEN_KNOCKS = 0.05  # seconds; a restarted node must be reachable soon
KNOCK_TIMEOUT = 1.0
REOPEN_AGAIN = 0.02
ACCEPT_AGAIN = 1.0
BACKLOG = 128
BUFFERED = 256 << 10
"""If so many bytes of a connection wait for the kernel, the proxy stops reading from the joined connection."""

_BREAK = struct.pack("ii", 1, 0)  # SO_LINGER: close with a reset


class _Side(asyncio.Protocol):
    """One of the two joined connections."""

    def __init__(self, out: ByteRelay, into: ByteRelay, lost: Callable[[], None]) -> None:
        self.transport: asyncio.Transport | None = None
        self.over = False
        self._out = out  # bytes from this side
        self._into = into  # bytes to this side
        self._lost = lost

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport = cast(asyncio.Transport, transport)  # uvloop's transport is not a subclass
        transport.set_write_buffer_limits(high=BUFFERED)
        self._out.connect(source=transport)
        self._into.connect(sink=transport)

    def data_received(self, data: bytes) -> None:
        self._out.feed(data)

    def pause_writing(self) -> None:
        self._into.block(True)

    def resume_writing(self) -> None:
        """Continue in a later callback. A transport that fails or closes during this call would end its connection
        twice.
        """
        asyncio.get_running_loop().call_soon(self._into.block, False)

    def connection_lost(self, exc: Exception | None) -> None:
        self.over = True
        self._lost()
        self._into.lose()
        self._out.end()

    def abort(self) -> None:
        """End the connection at once. The peer receives a reset."""
        if self.transport is not None and not self.over:
            with suppress(OSError):
                self.transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _BREAK)
            self.transport.abort()


class _Joined:
    """A connection that arrived at a gate, and the connection from the proxy to the target."""

    def __init__(self, gate: _Gate) -> None:
        loop = gate.proxy.loop
        self._gate = gate
        self._there = ByteRelay(loop, gate.out)
        self._back = ByteRelay(loop, gate.back)
        self.near = _Side(self._there, self._back, self._near_lost)
        self._far = _Side(self._back, self._there, self._far_lost)
        self._dialling: asyncio.Task[None] | None = None
        self._given_up = False  # the proxy ends these connections itself

    def dial(self) -> None:
        """Connect to the target, unless the link is held or the proxy has already done this."""
        if self._dialling is None and not self._gate.held:
            self._dialling = self._gate.proxy.begin(self._dial())

    async def _dial(self) -> None:
        host, port = self._gate.target.place
        try:
            await self._gate.proxy.loop.create_connection(lambda: self._far, host, port)
        except ConnectionRefusedError:
            self._gate.target.suspect()
            self.abort()
        except OSError:
            self.abort()

    def _near_lost(self) -> None:
        if self._far.transport is None:  # the target does not know about this connection
            self._given_up = True
            if self._dialling is not None:
                self._dialling.cancel()
        self._end_if_over()

    def _far_lost(self) -> None:
        if not (self._there.finished or self._given_up):
            self._gate.target.suspect()
        self._end_if_over()

    def _end_if_over(self) -> None:
        if self.near.over and (self._far.over or self._far.transport is None):
            self._there.close()
            self._back.close()
            self._gate.joined.discard(self)

    def abort(self) -> None:
        """Reset both connections."""
        self._given_up = True
        if self._dialling is not None:
            self._dialling.cancel()
        self.near.abort()
        self._far.abort()


class _Gate:
    """The listening socket for one link. It is open while the target listens, and while the link is held."""

    def __init__(self, proxy: Proxy, place: Endpoint, target: _Target, out: LinkBehaviour, back: LinkBehaviour) -> None:
        self.proxy = proxy
        self.place = place
        self.target = target
        self.out = out
        self.back = back
        self.joined: set[_Joined] = set()
        self._listening: socket.socket | None = None
        self._again: asyncio.TimerHandle | None = None  # the next attempt to listen or accept, after a failure

    @property
    def held(self) -> bool:
        """Whether the traffic between the two nodes is held in at least one direction."""
        return self.out.state.held or self.back.state.held

    def changed(self) -> None:
        """Open or close the gate, after the target has started or ended, or after the faults of a link have changed."""
        if self.held or self.target.listens:
            self._open()
        else:
            self.close()
        for joined in list(self.joined):
            joined.dial()

    def _open(self) -> None:
        if self._listening is not None:
            return
        listening = socket.socket()
        listening.setblocking(False)
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listening.bind((self.place.host, self.place.port))
            listening.listen(BACKLOG)
        except OSError as error:  # another socket has the port for a moment
            listening.close()
            if self._again is None:
                self.proxy.log(f"cannot listen on {self.place}, and tries again: {error.strerror}")
                self._again = self.proxy.loop.call_later(REOPEN_AGAIN, self._try_again)
            return
        self._listening = listening
        self.proxy.loop.add_reader(listening.fileno(), self._accept, listening)

    def _try_again(self) -> None:
        self._again = None
        self.changed()

    def _accept(self, listening: socket.socket) -> None:
        while listening is self._listening:
            try:
                accepted, _ = listening.accept()
            except (BlockingIOError, ConnectionAbortedError):
                return
            except OSError as error:  # the process has no free descriptor, so the new connection waits
                self.proxy.log(f"cannot accept a connection at {self.place}, and tries again: {error.strerror}")
                self.close()
                self._again = self.proxy.loop.call_later(ACCEPT_AGAIN, self._try_again)
                return
            accepted.setblocking(False)
            joined = _Joined(self)
            self.joined.add(joined)
            self.proxy.begin(self._take(accepted, joined))

    async def _take(self, accepted: socket.socket, joined: _Joined) -> None:
        await self.proxy.loop.connect_accepted_socket(lambda: joined.near, accepted)
        joined.dial()

    def reset(self) -> None:
        """Reset the connections that arrived at this gate."""
        for joined in list(self.joined):
            joined.abort()

    def close(self) -> None:
        """Stop listening. Existing connections stay."""
        if self._again is not None:
            self._again.cancel()
            self._again = None
        if self._listening is not None:
            self.proxy.loop.remove_reader(self._listening.fileno())
            self._listening.close()
            self._listening = None


class _Target:
    """A listening socket of a node, and whether it is open."""

    def __init__(self, proxy: Proxy, endpoint: Endpoint) -> None:
        self.place = (endpoint.host.strip("[]"), endpoint.port)
        self.gates: list[_Gate] = []
        self.listens = False
        self._proxy = proxy
        self._probing = False

    def suspect(self) -> None:
        """After a broken or refused connection to the target, close its gates until it accepts connections again."""
        self.listens = False
        for gate in self.gates:
            gate.changed()
        if not self._probing:
            self._probing = True
            self._proxy.begin(self._knock())

    async def _knock(self) -> None:
        pause = FIRST_KNOCK
        await asyncio.sleep(pause)
        while await self._refuses():
            await asyncio.sleep(pause)
            pause = min(pause * KNOCK_GROWTH, MOST_BETWEEN_KNOCKS)
        self._probing = False
        self.listens = True
        for gate in self.gates:
            gate.changed()

    async def _refuses(self) -> bool:
        try:
            async with asyncio.timeout(KNOCK_TIMEOUT):
                transport, _ = await self._proxy.loop.create_connection(asyncio.Protocol, *self.place)
        except ConnectionRefusedError:
            return True
        except OSError:  # for example a timeout: a paused node does not refuse connections
            return False
        transport.abort()
        return False


class Proxy:
    """See the module's description. All methods run on the event loop in which the proxy was created."""

    def __init__(self, config: ClusterConfig, ports: LinkPorts, log: Callable[[str], None]) -> None:
        self.loop = asyncio.get_running_loop()
        self.log = log
        self._tasks: set[asyncio.Task[None]] = set()
        random = Random()
        self._behaviours = {
            (source.id, target.id): LinkBehaviour(source.id, target.id, random) for source, target in pairs(config)
        }
        self._targets: dict[Endpoint, _Target] = {}
        self._gates: list[_Gate] = []
        for way in ports.ways:
            target = config.node(way.target)
            self._add(way.source, target, target.endpoint, way.address)
            if way.broadcast is not None:
                self._add(way.source, target, target.broadcast_endpoint, way.broadcast)

    def _add(self, source: int, target: NodeConfig, endpoint: Endpoint, address: str) -> None:
        behind = self._targets.setdefault(endpoint, _Target(self, endpoint))
        host, _, port = address.removeprefix("tcp://").rpartition(":")
        out, back = self._behaviours[source, target.id], self._behaviours[target.id, source]
        gate = _Gate(self, Endpoint(host, int(port)), behind, out, back)
        behind.gates.append(gate)
        self._gates.append(gate)

    def start(self) -> None:
        """Find out which targets listen, and open their gates."""
        for target in self._targets.values():
            target.suspect()

    def close(self) -> None:
        """Reset all connections, and stop listening."""
        for task in self._tasks:
            task.cancel()
        for gate in self._gates:
            gate.close()
            gate.reset()

    def begin(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run `work` in the background. An exception in it is a bug, and goes to the exception handler of the loop."""
        task = self.loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._done)
        return task

    def _done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.result()

    def obey(self, order: Order) -> ProxyReply:
        """Execute a command. The change is in force on return."""
        if not isinstance(order, Show):
            unknown = [way for way in order.ways if way not in self._behaviours]
            if unknown:
                source, target = unknown[0]
                return ProxyReply(f"there is no way from node {source} to node {target} in this cluster")
            for way in map(self._behaviours.__getitem__, order.ways):
                if isinstance(order, ChangeLink):
                    way.change(order)
                elif isinstance(order, Heal):
                    way.heal()
            touched = set(order.ways)
            for gate in self._gates:
                there = (gate.out.state.source, gate.out.state.target)
                if not touched.isdisjoint({there, there[::-1]}):
                    if isinstance(order, ResetConnections):
                        gate.reset()
                    gate.changed()
        return ProxyReply(ways=[way.show() for way in self._behaviours.values()])
