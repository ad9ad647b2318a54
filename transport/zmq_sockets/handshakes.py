"""Explains why the handshake of a connecting socket has failed."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from enum import Enum

import zmq

from ..endpoints import host_and_port
from ..wrong_port import GREETING_START
from .socket_monitor import SocketEvent

# Statuses of ZAP. After 300, which means "later", ZeroMQ would stay silent until the handshake's time is over.
UNKNOWN_KEY, NOT_LOADED = 400, 500
MISMATCH = int(zmq.PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH)

FINAL = zmq.EVENT_HANDSHAKE_FAILED_AUTH | zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL
"""After these events, ZeroMQ does not connect again by itself."""

FAILED = FINAL | zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL

# A node with another key just closes the connection. One with the other mechanism often does so before its greeting has
# left. So does a node that dies, but not so many times in a row.
CLOSED_IN_A_ROW = 5
CLOSED_WITHIN_SECONDS = 1.0  # of each other; a paused node lets the longer time of the handshake pass


class Refusal(Enum):
    """Why a peer does not accept a connection. Each value continues a sentence that begins with its address."""

    NEEDS_KEY = "belongs to a secure cluster"
    NOT_SECURE = "does not encrypt: its cluster is not secure, or this is a port for Kafka clients"
    OTHER_CLUSTER = "belongs to a cluster with another key"
    NO_NODE = "closes each connection: this is a port for Kafka clients, or of another program"
    UNKNOWN_KEY = "knows no user with this key"
    NOT_LOADED = "cannot check keys yet, because it has no metadata: does a majority of the controllers run?"


class FailedHandshakes:
    """The failures of one connecting socket, which has CURVE keys or not."""

    def __init__(self, *, has_keys: bool) -> None:
        self._has_keys = has_keys
        self._closed = 0
        self._closed_at = float("-inf")

    def named_by(self, event: SocketEvent) -> Refusal | None:
        """Return the refusal that one of the events in FAILED shows by itself, or None."""
        if event.event == zmq.EVENT_HANDSHAKE_FAILED_AUTH:
            return Refusal.UNKNOWN_KEY if event.value == UNKNOWN_KEY else Refusal.NOT_LOADED
        if event == (zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL, MISMATCH):
            return Refusal.NOT_SECURE if self._has_keys else Refusal.NEEDS_KEY
        return None

    def is_habit(self, now: float) -> bool:
        """Count a failure that names no refusal. Return whether it is time to `investigate`."""
        self._closed = self._closed + 1 if now - self._closed_at < CLOSED_WITHIN_SECONDS else 1
        self._closed_at = now
        return self._closed % CLOSED_IN_A_ROW == 0

    def succeeded(self) -> None:
        self._closed = 0

    async def investigate(self, endpoint: str) -> Refusal | None:
        """Find out from the peer's greeting why it closes connections. None: there is no sign of a refusal."""
        mechanism = await _mechanism_of(endpoint)
        if not self._closed:
            return None
        if not self._has_keys:
            return Refusal.NEEDS_KEY if mechanism == b"CURVE" else None
        return {b"CURVE": Refusal.OTHER_CLUSTER, b"NULL": Refusal.NOT_SECURE}.get(mechanism, Refusal.NO_NODE)


async def _mechanism_of(endpoint: str) -> bytes:
    """Return the name in the greeting of a ZeroMQ socket, or nothing if none comes."""
    with suppress(OSError, asyncio.IncompleteReadError):
        async with asyncio.timeout(CLOSED_WITHIN_SECONDS):
            reader, writer = await asyncio.open_connection(*host_and_port(endpoint))
            try:
                writer.write(GREETING_START)
                return (await reader.readexactly(32))[len(GREETING_START) :].rstrip(b"\0")
            finally:
                writer.transport.abort()
    return b""
