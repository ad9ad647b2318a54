"""Detects within milliseconds that a process on the other end of a connection has died.

When a process is killed, its kernel closes its connections, and ZeroMQ's monitor reports DISCONNECTED. This alone does
not prove a death: a connection also drops after a network problem, or when the peer refuses a message. But a dead
process does not listen any more, so its kernel refuses new connections at once. The kernel of a running or paused
process accepts them. So this node tries to connect again, a few times, 20 ms apart. Two refused attempts in a row
mean that the process is dead. All other results (accepted, no answer, unreachable) prove nothing; then only the session
timeout decides.

A dying process may close its connections before its listening socket. So the first attempt comes after 2 ms, and a
third attempt helps if the dying process still accepted the first one. A fourth follows if only the third is refused.
"""

from __future__ import annotations

import asyncio
import struct
from collections.abc import Callable
from typing import NamedTuple

import zmq

from ..endpoints import host_and_port
from .flags import AT_ONCE, READABLE, events_of

KNOCKS = 3
FIRST_KNOCK = 0.002
KNOCK_EVERY = 0.020
KNOCK_TIMEOUT = 0.2

# zmq_socket_monitor(3): the first frame has the number and the value of the event, the second one the endpoint
_EVENT = struct.Struct("=HI")


class SocketEvent(NamedTuple):
    """An event of a socket monitor: its number, and its value, which is often a file descriptor."""

    event: int
    value: int


class SocketMonitor:
    """Reports the events of a socket's connections, through a second socket."""

    def __init__(self, context: zmq.Context[zmq.Socket[bytes]], socket: zmq.Socket[bytes], events: int) -> None:
        self._watched = socket
        self.socket = context.socket(zmq.PAIR)
        self.socket.setsockopt(zmq.LINGER, 0)
        # no limit: with one, ZeroMQ's I/O thread would block until this process reads, and all connections with it
        self.socket.setsockopt(zmq.RCVHWM, 0)
        address = f"inproc://monitor.{id(self):x}"
        socket.monitor(address, events)
        self.socket.connect(address)
        self.descriptor = int(self.socket.get(zmq.FD))

    def read(self) -> list[SocketEvent]:
        """Return all events since the last call."""
        events: list[SocketEvent] = []
        while events_of(self.socket) & READABLE:
            frames = self.socket.recv_multipart(AT_ONCE)
            events.append(SocketEvent(*_EVENT.unpack_from(frames[0])))
        return events

    def close(self) -> None:
        """Stop monitoring. Call this before the monitored socket is closed, so that its end is not reported as a
        disconnect.
        """
        self._watched.disable_monitor()
        self.socket.close()


async def is_gone(endpoint: str, still_away: Callable[[], bool]) -> bool:
    """Find out whether the process at a disconnected endpoint is dead. Return False as soon as `still_away` reports
    that the connection is back.
    """
    knocks = refused = 0
    while knocks < KNOCKS or refused:
        await asyncio.sleep(KNOCK_EVERY if knocks else FIRST_KNOCK)
        knocks += 1
        if not still_away():
            return False
        refused = refused + 1 if await _refuses(endpoint) else 0
        if refused == 2:
            return still_away()
    return False


async def _refuses(endpoint: str) -> bool:
    try:
        async with asyncio.timeout(KNOCK_TIMEOUT):
            transport, _ = await asyncio.get_running_loop().create_connection(
                asyncio.Protocol, *host_and_port(endpoint)
            )
    except ConnectionRefusedError:
        return True
    except OSError:  # also a timeout: this does not prove that the process is dead
        return False
    transport.abort()
    return False
