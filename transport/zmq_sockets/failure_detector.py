"""Detects that other nodes have died: it monitors the connections to them, and tries to connect again after a
disconnect. The same monitors report failed handshakes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine

import zmq

from .handshakes import FAILED, FINAL, Refusal
from .peers import Peer
from .socket_monitor import SocketEvent, SocketMonitor, is_gone


class FailureDetector:
    """Watches the peers of one node.

    `disconnected` is called as soon as the connection to a peer drops. It returns a function, which is called if the
    peer turns out to be dead. `back` is called when the connection works again. Connections that this node closes
    itself are not reported.

    Two functions are also called for peers that are only monitored. `refused` gets each refusal of a handshake, and
    None when the peer accepts one again. `abandoned` is called when ZeroMQ will not connect again by itself.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        context: zmq.Context[zmq.Socket[bytes]],
        disconnected: Callable[[str], Callable[[], None]],
        back: Callable[[str], None],
        refused: Callable[[Peer, Refusal | None], None],
        abandoned: Callable[[Peer], None],
    ) -> None:
        self._loop = loop
        self._context = context
        self._disconnected = disconnected
        self._reconnected = back
        self._refused = refused
        self._abandoned = abandoned
        self._probes: set[asyncio.Task[None]] = set()

    def watch(self, peer: Peer) -> None:
        """Start to watch a peer. A second call does nothing. Raises zmq.ZMQError if there are too many sockets."""
        peer.detecting = True
        self.monitor(peer)

    def monitor(self, peer: Peer) -> None:
        """Like `watch`, but only for handshakes."""
        if peer.monitor is not None:
            return
        events = zmq.EVENT_DISCONNECTED | zmq.EVENT_HANDSHAKE_SUCCEEDED | FAILED
        peer.monitor = SocketMonitor(self._context, peer.socket, events)
        self._loop.add_reader(peer.monitor.descriptor, self._read, peer)
        self._read(peer)

    def unwatch(self, peer: Peer) -> None:
        """Stop watching a peer. Must be called before the peer's socket is closed."""
        peer.detecting = False
        if peer.monitor is not None:
            self._loop.remove_reader(peer.monitor.descriptor)
            peer.monitor.close()
            peer.monitor = None

    def close(self) -> None:
        """Stop all connection attempts."""
        for task in self._probes:
            task.cancel()

    def _read(self, peer: Peer) -> None:
        if peer.monitor is None:
            return
        for event in peer.monitor.read():
            if event.event & FAILED:
                self._failed(peer, event)
                continue
            peer.connected = event.event == zmq.EVENT_HANDSHAKE_SUCCEEDED
            if peer.connected:
                peer.handshakes.succeeded()
                self._report(peer, None)
            if not peer.detecting:
                continue
            if peer.connected and peer.dropped:
                peer.dropped = False
                self._reconnected(peer.endpoint)
            elif not peer.connected:
                peer.dropped = True
                peer.drops += 1
            if not peer.connected and not peer.probing:
                self._suspect(peer)

    def _suspect(self, peer: Peer) -> None:
        peer.probing = True
        self._begin(self._probe(peer, self._disconnected(peer.endpoint)))

    def _failed(self, peer: Peer, event: SocketEvent) -> None:
        if event.event & FINAL:
            self._abandoned(peer)
        if refusal := peer.handshakes.named_by(event):
            self._report(peer, refusal)
        elif peer.handshakes.is_habit(self._loop.time()):
            self._begin(self._investigate(peer))

    async def _investigate(self, peer: Peer) -> None:
        if refusal := await peer.handshakes.investigate(peer.place):
            self._report(peer, refusal)

    def _report(self, peer: Peer, refusal: Refusal | None) -> None:
        if refusal is not None or peer.refused:
            peer.refused = refusal is not None
            self._refused(peer, refusal)

    def _begin(self, probe: Coroutine[None, None, None]) -> None:
        task = self._loop.create_task(probe)
        self._probes.add(task)
        task.add_done_callback(self._probed)

    async def _probe(self, peer: Peer, gone: Callable[[], None]) -> None:
        """ZeroMQ may connect to a dying process that still listens. That connection drops when the listening socket
        closes, perhaps after the last attempt of this probe. So a further drop repeats the probe.
        """

        def still_away() -> bool:
            return not peer.connected and peer.detecting

        drops = peer.drops
        proved = await is_gone(peer.place, still_away)
        peer.probing = False
        if proved:
            gone()
        elif peer.drops != drops and still_away():
            self._suspect(peer)

    def _probed(self, task: asyncio.Task[None]) -> None:
        self._probes.discard(task)
        if not task.cancelled():
            task.result()  # raise an unexpected exception here, so that the event loop's exception handler gets it
