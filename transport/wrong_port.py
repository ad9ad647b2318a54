"""Sends a native client that has connected to a Kafka port on to the native port of the same broker.

The first byte tells the protocols apart: ZeroMQ's greeting starts with 0xFF, which would make the length of a Kafka
request negative. The Kafka listener then sends fixed bytes: the handshake of a ROUTER socket (ZMTP 3.0), and one
message with the number of the right port.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..storage.disk.interface import Buffer

GREETING_START = b"\xff" + bytes(8) + b"\x7f\x03\x00"  # the name of the security mechanism follows
_GREETING = GREETING_START + b"NULL".ljust(52, b"\0")
_READY = b"\x05READY\x0bSocket-Type\0\0\0\x06ROUTER"
_MARK = b"\xc1native port"  # msgpack never uses the byte 0xC1, so no envelope starts like this


def is_zeromq_greeting(data: bytes) -> bool:
    """Whether a connection that starts with these bytes comes from a ZeroMQ socket."""
    return data[:1] == b"\xff" and data[9:10] == b"\x7f"


class Redirection:
    """The answers of the Kafka listener to one native client."""

    def __init__(self, port: int) -> None:
        self._message = _MARK + port.to_bytes(2)
        self._received = 0

    def answer(self, count: int) -> bytes:
        """Return what to send after `count` more bytes of the client."""
        before, self._received = self._received, self._received + count
        answer = b"" if before else _GREETING + bytes((4, len(_READY))) + _READY
        # ZeroMQ drops the connection if a message arrives before it has sent its own READY, which follows its greeting.
        if before <= len(_GREETING) < self._received:
            answer += bytes((0, len(self._message))) + self._message
        return answer


def redirected_port(frames: Sequence[Buffer]) -> int | None:
    """Return the port in the message of a `Redirection`, or None for any other message."""
    if len(frames) == 1 and len(frames[0]) == len(_MARK) + 2 and frames[0][:-2] == _MARK:
        return int.from_bytes(frames[0][-2:])
    return None
