"""Detects that other nodes have died: it monitors the connections to them, and tries to connect again after a
disconnect. The same monitors report failed handshakes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import zmq

from .handshakes import FAILED
from .peers import Peer
from .socket_monitor import SocketEvent, SocketMonitor, is_gone


class FailureDetector:
    """Watches the peers of one node.

    `disconnected` is called as soon as the connection to a peer drops. It returns a function, which is called if the
    peer turns out to be dead. `back` is called when the connection works again. Connections that this node closes
    itself are not reported. `handshake` gets the result of each handshake, also of peers that are only monitored.
    """

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        context: zmq.Context[zmq.Socket[bytes]],
        disconnected: Callable[[str], Callable[[], None]],
        back: Callable[[str], None],
        handshake: Callable[[Peer, SocketEvent], None],
    ) -> None:
        self._loop = loop
        self._context = context
        self._disconnected = disconnected
        self._reconnected = back
        self._handshake = handshake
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
            if event.event != zmq.EVENT_DISCONNECTED:
                self._handshake(peer, event)
            if event.event & FAILED:
                continue
            peer.connected = event.event == zmq.EVENT_HANDSHAKE_SUCCEEDED
            if not peer.detecting:
                continue
            if peer.connected and peer.dropped:
                peer.dropped = False
                self._reconnected(peer.endpoint)
            elif not peer.connected:
                peer.dropped = True
            if not peer.connected and not peer.probing:
                peer.probing = True
                task = self._loop.create_task(self._probe(peer, self._disconnected(peer.endpoint)))
                self._probes.add(task)
                task.add_done_callback(self._probed)

    async def _probe(self, peer: Peer, gone: Callable[[], None]) -> None:
        proved = await is_gone(peer.place, lambda: not peer.connected and peer.detecting)
        peer.probing = False
        if proved:
            gone()

    def _probed(self, task: asyncio.Task[None]) -> None:
        self._probes.discard(task)
        if not task.cancelled():
            task.result()  # raise an unexpected exception here, so that the event loop's exception handler gets it
