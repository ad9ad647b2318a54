"""The keys of CURVE, which encrypts the connections of a secure cluster, and the socket options that use them.

All nodes share one key pair. It is the server key of every socket that listens, and the identity of every node. Each
user has pairs of its own.
"""

from __future__ import annotations

import os
import struct
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Self

import zmq
from zmq.utils import z85

from ..errors import TransportError

OVERHEAD = 33  # bytes that encryption adds to each frame
_ZAP_ENFORCE_DOMAIN = 93


@dataclass(frozen=True)
class CurveKeys:
    """The cluster's public key, and the pair of one node or user. Each is 40 characters of Z85."""

    cluster: str
    public: str
    secret: str = field(repr=False)

    @classmethod
    def new(cls, cluster: str | None = None) -> Self:
        """Make a pair for a user of the cluster with this public key, or for a new cluster (None)."""
        _need_curve()
        public, secret = (key.decode() for key in zmq.curve_keypair())
        return cls(cluster or public, public, secret)


def is_key(text: str) -> bool:
    """Whether this is a key in Z85."""
    try:
        return len(text) == 40 and z85.encode(z85.decode(text.encode("ascii"))).decode() == text
    except (KeyError, ValueError, struct.error):
        return False


def public_key_of(secret: str) -> str:
    """Return the public half of a secret key, for which `is_key` holds. Raises TransportError."""
    _need_curve()
    return zmq.curve_public(secret.encode()).decode()


def as_server(socket: zmq.Socket[bytes], keys: CurveKeys, domain: bytes) -> None:
    """Let a socket accept only the peers that `Admission` admits to this domain. Call this before it binds."""
    socket.setsockopt(zmq.CURVE_SERVER, 1)
    socket.setsockopt(zmq.CURVE_SECRETKEY, keys.secret.encode())
    socket.setsockopt(zmq.ZAP_DOMAIN, domain)
    with suppress(zmq.ZMQError):  # not every build has it. It refuses all keys while there is no `Admission`
        socket.setsockopt(_ZAP_ENFORCE_DOMAIN, 1)
    if socket.type == zmq.ROUTER:
        socket.setsockopt(zmq.ROUTER_HANDOVER, 1)  # a peer may be back before its old connection has ended here
    _allow_overhead(socket)


def as_client(socket: zmq.Socket[bytes], keys: CurveKeys) -> None:
    """Let a socket connect only to nodes that have the cluster's key."""
    socket.setsockopt(zmq.CURVE_SERVERKEY, keys.cluster.encode())
    socket.setsockopt(zmq.CURVE_PUBLICKEY, keys.public.encode())
    socket.setsockopt(zmq.CURVE_SECRETKEY, keys.secret.encode())
    # A peer may claim any routing id, and ZeroMQ's own ids are consecutive numbers. This one cannot be guessed.
    socket.setsockopt(zmq.ROUTING_ID, b"\x01" + os.urandom(16))
    _allow_overhead(socket)


def _allow_overhead(socket: zmq.Socket[bytes]) -> None:
    socket.setsockopt(zmq.MAXMSGSIZE, int(socket.get(zmq.MAXMSGSIZE)) + OVERHEAD)


def _need_curve() -> None:
    if not zmq.has("curve"):
        raise TransportError(
            "this build of ZeroMQ has no CURVE: pip install --force-reinstall --only-binary :all: pyzmq"
        )
