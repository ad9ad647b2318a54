"""Explains why the handshake of a connecting socket has failed."""

from __future__ import annotations

from enum import Enum

import zmq

from .socket_monitor import SocketEvent

# Statuses of ZAP. After 300, which means "later", ZeroMQ would stay silent until the handshake's time is over.
UNKNOWN_KEY, NOT_LOADED = 400, 500
MISMATCH = int(zmq.PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH)

FINAL = zmq.EVENT_HANDSHAKE_FAILED_AUTH | zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL
"""After these events, ZeroMQ does not connect again by itself."""

FAILED = FINAL | zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL

# A node with another key just closes the connection. So does a node that dies, but not so many times in a row.
CLOSED_IN_A_ROW = 5
CLOSED_WITHIN_SECONDS = 1.0  # of each other; a paused node lets the longer time of the handshake pass


class Refusal(Enum):
    """Why a peer does not accept a connection. Each value continues a sentence that begins with its address."""

    NEEDS_KEY = "belongs to a secure cluster"
    NOT_SECURE = "does not encrypt: its cluster is not secure, or this is a port for Kafka clients"
    OTHER_CLUSTER = "ends each handshake: its cluster has another key, or this is a port for Kafka clients"
    UNKNOWN_KEY = "knows no user with this key"
    NOT_LOADED = "cannot check keys yet, because it has no metadata: does a majority of the controllers run?"


class FailedHandshakes:
    """The failures of one connecting socket, which has CURVE keys or not."""

    def __init__(self, *, has_keys: bool) -> None:
        self._has_keys = has_keys
        self._closed = 0
        self._closed_at = float("-inf")

    def refusal(self, event: SocketEvent, now: float) -> Refusal | None:
        """Take one of the events in FAILED. Return None if it does not show a refusal."""
        if event.event == zmq.EVENT_HANDSHAKE_FAILED_AUTH:
            return Refusal.UNKNOWN_KEY if event.value == UNKNOWN_KEY else Refusal.NOT_LOADED
        if event == (zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL, MISMATCH):
            return Refusal.NOT_SECURE if self._has_keys else Refusal.NEEDS_KEY
        self._closed = self._closed + 1 if now - self._closed_at < CLOSED_WITHIN_SECONDS else 1
        self._closed_at = now
        return Refusal.OTHER_CLUSTER if self._has_keys and self._closed >= CLOSED_IN_A_ROW else None
