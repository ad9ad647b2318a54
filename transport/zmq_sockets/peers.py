"""The connections to the peers that this node sends requests to: one DEALER socket for each endpoint, with a queue.

With ZMQ_IMMEDIATE, a DEALER accepts messages only while it is connected. So messages wait in the queue here, which
limits their bytes and their age. After a while without messages the connection to a peer is closed, unless the peer is
watched.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

import zmq

from ...storage.disk.interface import Buffer
from .handshakes import FailedHandshakes
from .inbox import Inbox
from .send_budget import MAX_AGE, PEER_BYTES, Counters, UnreleasedBytes, send_frames
from .socket_monitor import SocketMonitor

IDLE_SECONDS = 60.0


class Peer:
    """The connection to one endpoint. Call `flush` whenever the socket may be writable, and `expire` regularly."""

    def __init__(
        self, endpoint: str, socket: zmq.Socket[bytes], counters: Counters, now: float, place: str | None = None
    ) -> None:
        self.endpoint = endpoint
        self.place = endpoint if place is None else place  # the address to connect to, maybe a proxy; "": unknown
        self.socket = socket
        self.inbox = Inbox(socket, counters, labelled=False)
        self.monitor: SocketMonitor | None = None  # None: the peer is not watched, and the socket has no keys
        self.handshakes = FailedHandshakes(has_keys=socket.get(zmq.MECHANISM) == zmq.CURVE)
        self.refused = False  # the peer has refused a handshake, and has accepted none since
        self.detecting = False  # the failure detector reports the peer's death
        self.watched = False  # the peer is watched, so its connection is never closed for being idle
        self.connected = False  # as the monitor reported last
        self.dropped = False  # the connection has dropped and is not back yet
        self.probing = False  # the failure detector is finding out whether the peer is dead
        self.drops = 0  # how often a connection has dropped, also one without a handshake
        self.used = now  # when it was last used
        self._counters = counters
        self._unreleased = UnreleasedBytes()
        # The messages that wait until the socket is connected or has room: since when, frames, bytes.
        self.waiting: deque[tuple[float, Sequence[Buffer], int]] = deque()
        self._waiting_bytes = 0

    def send(self, frames: Sequence[Buffer], size: int, now: float) -> None:
        """Send a message now, or keep it until the socket accepts it. If too many bytes are waiting, drop the message
        and count it.
        """
        self.used = now
        if self._waiting_bytes + size + self._unreleased.bytes > PEER_BYTES:
            self._counters.over_budget += 1
        elif self.waiting or not self._push(frames):
            self.waiting.append((now, frames, size))
            self._waiting_bytes += size

    def flush(self) -> None:
        """Send waiting messages, as long as ZeroMQ accepts them."""
        while self.waiting and self._push(self.waiting[0][1]):
            self._waiting_bytes -= self.waiting.popleft()[2]

    def expire(self, now: float) -> None:
        """Drop messages that have waited longer than MAX_AGE."""
        while self.waiting and self.waiting[0][0] + MAX_AGE <= now:
            self._waiting_bytes -= self.waiting.popleft()[2]
            self._counters.expired += 1

    def close(self, linger_ms: int) -> None:
        """Close the connection, and drop the waiting messages."""
        self._counters.cut_off += len(self.waiting)
        self.waiting.clear()
        assert self.monitor is None, "the monitor is closed before its socket"
        self.socket.close(linger_ms)

    def _push(self, frames: Sequence[Buffer]) -> bool:
        taken = send_frames(self.socket, frames, self._unreleased)
        if taken is False:
            return False
        if taken:
            self._counters.sent += 1
        else:
            self._counters.cut_off += 1
        return True
