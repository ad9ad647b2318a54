"""Decides which CURVE keys may connect to a node. ZeroMQ asks for each handshake, by ZAP (RFC 27 of ZeroMQ).

The cluster's key may connect to both sockets. The key of a user may only send requests, because the broadcast has all
metadata, and a subscription cannot be ended from this side.

A node may not know a key yet that was added a moment ago. So the answer for an unknown key waits for a short time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import NamedTuple

import zmq
from zmq.utils import z85

from ...actors.gate.gate import Caller
from .curve import CurveKeys, as_server
from .flags import AT_ONCE, READABLE, events_of
from .handshakes import MISMATCH, NOT_LOADED, UNKNOWN_KEY
from .socket_monitor import SocketEvent, SocketMonitor

REQUESTS, BROADCAST = b"requests", b"broadcast"  # the ZAP domains
WAIT_SECONDS = 0.5
LOOK_SECONDS = 0.01
MOST_WAITING = 1_000  # further unknown keys are refused at once
AT_A_TIME = 64  # handshakes, before the loop does other work

_ADMITTED = 200
_CAUSES: dict[int, str] = {
    MISMATCH: "it has no key for this secure cluster: it needs an access file",
    zmq.PROTOCOL_ERROR_ZMTP_CRYPTOGRAPHIC: "it has the key of another cluster",
}


class Doorkeeper(NamedTuple):
    """The node's part in the decision."""

    knows: Callable[[str], bool | None]  # whether a user has this key; None: the node has no metadata yet
    refused: Callable[[str, str], None]  # gets the peer's IP address ("" if it is not known) and the cause


class _Handshake(NamedTuple):
    reply: list[bytes]  # the first frames of the answer
    domain: bytes
    caller: Caller
    until: float


class Admission:
    """Answers the ZAP requests of one context. Create it before a socket binds, and close it last."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        context: zmq.Context[zmq.Socket[bytes]],
        keys: CurveKeys,
        node: Doorkeeper,
    ) -> None:
        self._loop = loop
        self._context = context
        self._keys = keys
        self._node = node
        self._socket = context.socket(zmq.ROUTER)
        for option in (zmq.LINGER, zmq.SNDHWM, zmq.RCVHWM):
            self._socket.setsockopt(option, 0)
        self._socket.bind("inproc://zeromq.zap.01")
        self._descriptor = int(self._socket.get(zmq.FD))
        self._admitted = 0
        self._waiting: list[_Handshake] = []
        self._timer: asyncio.TimerHandle | None = None
        self._broadcast_monitor: SocketMonitor | None = None
        loop.add_reader(self._descriptor, self._read)
        self._read()

    def guard_requests(self, socket: zmq.Socket[bytes]) -> None:
        """Guard the ROUTER socket. Its monitor must pass each HANDSHAKE_FAILED_PROTOCOL to `failed`."""
        as_server(socket, self._keys, REQUESTS)

    def guard_broadcast(self, socket: zmq.Socket[bytes]) -> None:
        """Guard the PUB socket."""
        as_server(socket, self._keys, BROADCAST)
        monitor = self._broadcast_monitor = SocketMonitor(self._context, socket, zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL)

        def read() -> None:
            for event in monitor.read():
                self.failed(event)

        self._loop.add_reader(monitor.descriptor, read)
        read()

    def failed(self, event: SocketEvent) -> None:
        """Report a handshake that ended before the peer had proved a key. ZeroMQ does not name the peer."""
        self._node.refused("", _CAUSES.get(event.value, "it does not follow the protocol of CURVE"))

    def caller_of(self, user_id: str, host: str) -> Caller | None:
        """Return the peer of an admitted connection, or None if it has the cluster's key."""
        key = user_id.partition(" ")[0]
        return None if key == self._keys.cluster else Caller(key, _plain(host))

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self._broadcast_monitor is not None:
            self._loop.remove_reader(self._broadcast_monitor.descriptor)
            self._broadcast_monitor.close()
        self._loop.remove_reader(self._descriptor)
        self._socket.close()

    def _read(self) -> None:
        for _ in range(AT_A_TIME):
            if self._socket.closed or not events_of(self._socket) & READABLE:
                return
            session, empty, version, number, domain, host, _, _, key = self._socket.recv_multipart(AT_ONCE)
            caller = Caller(z85.encode(key).decode(), _plain(host.decode()))
            until = self._loop.time() + WAIT_SECONDS if len(self._waiting) < MOST_WAITING else 0.0
            self._decide(_Handshake([session, empty, version, number], domain, caller, until))
        self._loop.call_soon(self._read)

    def _look_again(self) -> None:
        waiting, self._waiting, self._timer = self._waiting, [], None
        for handshake in waiting:
            self._decide(handshake)
        self._read()  # the answers may have consumed the signal of the descriptor

    def _decide(self, handshake: _Handshake) -> None:
        key, host = handshake.caller
        if key == self._keys.cluster:
            self._answer(handshake, _ADMITTED)
        elif handshake.domain != REQUESTS:
            self._node.refused(host, "only nodes may subscribe to the broadcast")
            self._answer(handshake, UNKNOWN_KEY)
        elif known := self._node.knows(key):
            self._answer(handshake, _ADMITTED)
        elif self._loop.time() < handshake.until:
            self._waiting.append(handshake)
            self._timer = self._timer or self._loop.call_later(LOOK_SECONDS, self._look_again)
        elif known is None:
            self._answer(handshake, NOT_LOADED)
        else:
            self._node.refused(host, "no user has its key: the key or its user was deleted, or never existed")
            self._answer(handshake, UNKNOWN_KEY)

    def _answer(self, handshake: _Handshake, status: int) -> None:
        """The user id comes with each message of the connection. Its number tells connections of one key apart."""
        self._admitted += status == _ADMITTED
        user_id = f"{handshake.caller.key} {self._admitted}" if status == _ADMITTED else ""
        self._socket.send_multipart([*handshake.reply, b"%d" % status, b"", user_id.encode(), b""], AT_ONCE)


def _plain(host: str) -> str:
    """An IPv6 socket names an IPv4 peer ::ffff:A.B.C.D, but ACLs have A.B.C.D."""
    return host.removeprefix("::ffff:") if "." in host else host
