"""ZeroMQ's flags as plain integers, and direct access to its calls. pyzmq's enumerations and wrappers cost more time
than the calls themselves.
"""

from __future__ import annotations

import zmq
from zmq.backend import Socket as Backend
from zmq.backend import zmq_poll

READABLE = int(zmq.POLLIN)
WRITABLE = int(zmq.POLLOUT)
_BOTH = READABLE | WRITABLE
AT_ONCE = int(zmq.NOBLOCK)
MORE = int(zmq.NOBLOCK) | int(zmq.SNDMORE)

send_frame = Backend.send
"""`send_frame(socket, data, flags, copy, track)`: like `Socket.send`, but without support for groups."""

receive_frame = Backend.recv
"""`receive_frame(socket, flags, copy)`: like `Socket.recv`."""


def events_of(socket: zmq.Socket[bytes]) -> int:
    """Return whether the socket is READABLE and WRITABLE now. Call this again after each use of the socket, because the
    file descriptor does not signal every change.
    """
    try:
        ready = zmq_poll([(socket, _BOTH)], 0)  # it reads ZMQ_EVENTS, and pyzmq looks up no option in its enumeration
    except OverflowError:  # pyzmq keeps `time.monotonic()` in 32 bits, and freezegun may set that beyond 2038
        return int(socket.get(zmq.EVENTS))
    return ready[0][1] if ready else 0
