"""The options of all ZeroMQ sockets, and the check of the addresses that they may listen on."""

from __future__ import annotations

from ipaddress import ip_address
from typing import TypeAlias

import zmq

from ..endpoints import BINDS_BESIDE_WILDCARD, host_and_port, host_name_in, is_address, is_bound
from ..errors import PortTaken, TransportError
from .send_budget import HIGH_WATER_MARK, MAX_FRAME

# Releases before 4.3.5 have security holes that every client could use (CVE-2019-6250, CVE-2019-13132, CVE-2020-15166).
OLDEST_ZEROMQ = (4, 3, 5)

# The number of connections that may wait to be accepted. With ZeroMQ's default of 100, most of 500 clients that
# connected at the same time had to wait for TCP's next attempt after 1 s, 3 s or 7 s. The operating system may have a
# lower limit (somaxconn).
BACKLOG = 4_096

# The requests that ZeroMQ reads ahead from each connection. It cannot count their bytes, and a producer's request may
# have a megabyte or more. Further requests wait in the kernel and at their sender, which has a budget in bytes.
READ_AHEAD = 4

SharedContext: TypeAlias = "zmq.Context[zmq.Socket[bytes]]"

_ALL = {
    zmq.LINGER: 0,
    zmq.SNDHWM: HIGH_WATER_MARK,
    zmq.RCVHWM: HIGH_WATER_MARK,
    zmq.MAXMSGSIZE: MAX_FRAME,
    zmq.RECONNECT_IVL: 20,
    zmq.RECONNECT_IVL_MAX: 100,  # when a restarted broker becomes a leader, its followers must reconnect quickly
    zmq.HANDSHAKE_IVL: 2_000,
    zmq.CONNECT_TIMEOUT: 3_000,  # otherwise TCP's attempts are up to a minute apart when a cut link returns
    # If a machine disappears without closing its connections, they end after 10 s if data is unacknowledged, and
    # otherwise after 20 s.
    zmq.TCP_MAXRT: 10_000,
    zmq.TCP_KEEPALIVE: 1,
    zmq.TCP_KEEPALIVE_IDLE: 10,
    zmq.TCP_KEEPALIVE_INTVL: 3,
    zmq.TCP_KEEPALIVE_CNT: 3,
}

_OF_KIND: dict[int, dict[int, int]] = {
    zmq.DEALER: {zmq.IMMEDIATE: 1},
    zmq.ROUTER: {zmq.ROUTER_MANDATORY: 1, zmq.BACKLOG: BACKLOG, zmq.RCVHWM: READ_AHEAD},
    zmq.PUB: {zmq.MAXMSGSIZE: 64 << 10, zmq.BACKLOG: BACKLOG},  # subscribers only send their subscriptions
    zmq.SUB: {},
}


def new_context() -> zmq.Context[zmq.Socket[bytes]]:
    """Create a ZeroMQ context for one node. Raises TransportError if ZeroMQ is too old."""
    if zmq.zmq_version_info() < OLDEST_ZEROMQ:
        wanted = ".".join(map(str, OLDEST_ZEROMQ))
        raise TransportError(f"ZeroMQ {zmq.zmq_version()} has known holes, expected {wanted} or later: update pyzmq")
    return zmq.Context()


def started_context() -> SharedContext:
    """Create a context that has opened its descriptors. Otherwise it does that with its first socket."""
    context = new_context()
    context.socket(zmq.PAIR).close()
    return context


def new_socket(context: zmq.Context[zmq.Socket[bytes]], kind: int, endpoint: str) -> zmq.Socket[bytes]:
    """Create a socket for this endpoint, without binding or connecting it. Raises zmq.ZMQError if there are too many
    sockets.
    """
    socket = context.socket(kind)
    for option, value in (_ALL | _OF_KIND[kind]).items():
        socket.setsockopt(option, value)
    if "[" in endpoint:
        socket.setsockopt(zmq.IPV6, 1)
    return socket


def bind(socket: zmq.Socket[bytes], endpoint: str, *, insecure: bool) -> str:
    """Listen on an endpoint, and return it with its real port: `tcp://127.0.0.1:*` chooses a free port. A host
    name means all interfaces, because it may not resolve yet. Raises TransportError.
    """
    if not endpoint.startswith("tcp://"):
        raise TransportError(f"cannot listen on {endpoint}, expected tcp://HOST:PORT")
    if not insecure and not _is_loopback(endpoint):
        raise TransportError(
            f"{endpoint} can be reached from other machines without a password, expected a loopback address: "
            "use 127.0.0.1, or say secure = true or insecure = true"
        )
    if BINDS_BESIDE_WILDCARD and is_address(endpoint) and is_bound(*host_and_port(endpoint)):
        raise PortTaken(f"cannot listen on {endpoint}: Address already in use", endpoint.removeprefix("tcp://"))
    name = host_name_in(endpoint)
    try:
        if name is not None:
            socket.setsockopt(zmq.IPV6, 1)  # beside IPv4; ZeroMQ does without it if the system has none
        socket.bind(endpoint if name is None else f"tcp://*:{host_and_port(endpoint)[1]}")
    except zmq.ZMQError as error:
        sentence = f"cannot listen on {endpoint}: {error.strerror}"
        if error.errno == zmq.EADDRINUSE:
            raise PortTaken(sentence, endpoint.removeprefix("tcp://")) from error
        raise TransportError(sentence) from error
    bound = socket.getsockopt_string(zmq.LAST_ENDPOINT)
    return bound.rstrip("\0") if name is None else endpoint


def _is_loopback(endpoint: str) -> bool:
    host, _, _ = endpoint.removeprefix("tcp://").rpartition(":")
    host = host.strip("[]")
    if host == "localhost":
        return True
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False
