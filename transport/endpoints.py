"""Splits endpoints into a host and a port, finds out whether a port is in use, and binds ports."""

from __future__ import annotations

import errno
import socket
import sys
from contextlib import ExitStack

EVERY_INTERFACE = "*"  # in place of a host

BINDS_BESIDE_WILDCARD = sys.platform != "linux"
"""Whether SO_REUSEADDR lets 127.0.0.1:9092 be bound beside another program's *:9092, as on macOS."""


def host_and_port(endpoint: str) -> tuple[str, int]:
    """Split `HOST:PORT`, with or without a leading `tcp://`. The brackets of an IPv6 address are removed."""
    host, _, port = endpoint.removeprefix("tcp://").rpartition(":")
    return host.strip("[]"), int(port)


def is_address(place: str) -> bool:
    """Return whether a text is `host:port`, with or without a leading `tcp://`."""
    host, _, port = place.removeprefix("tcp://").rpartition(":")
    named = bool(host) and host.isprintable() and not {"/", " ", ","} & set(host)
    return named and port.isascii() and port.isdecimal() and 0 < int(port) < 65536


def host_name_in(endpoint: str) -> str | None:
    """Return the host of `tcp://HOST:PORT` if it is a name whose address may change. That of localhost does not."""
    if not is_address(endpoint):
        return None
    host = endpoint.removeprefix("tcp://").rpartition(":")[0]
    is_fixed = host in ("localhost", EVERY_INTERFACE) or ":" in host or host.replace(".", "").isdecimal()
    return None if is_fixed else host


def is_bound(host: str, port: int) -> bool:
    """Whether another socket has this port at this host, or at all addresses. False if the system does not tell."""
    for place in (host, "") if BINDS_BESIDE_WILDCARD else (host,):
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as trial:
            trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # ignore connections that have ended
            try:
                trial.bind((place, port))
            except OSError as error:
                return error.errno == errno.EADDRINUSE
    return False


def reserve_port(host: str, port: int) -> socket.socket:
    """Bind a port without listening. Raises OSError.

    Without SO_REUSEADDR no other program can bind the port meanwhile. But connections of an earlier start block such a
    bind for a minute, so the second try has the option.
    """
    family = socket.AF_INET6 if ":" in host or (host == EVERY_INTERFACE and _has_dual_stack()) else socket.AF_INET
    try:
        return _bound(family, host, port, reuse=False)
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
    if BINDS_BESIDE_WILDCARD:
        _bound(family, "", port, reuse=True).close()
    return _bound(family, host, port, reuse=True)


def _has_dual_stack() -> bool:
    """Whether one socket can serve both address families."""
    try:
        _bound(socket.AF_INET6, EVERY_INTERFACE, 0, reuse=False).close()
    except OSError:
        return False
    return True


def _bound(family: socket.AddressFamily, host: str, port: int, *, reuse: bool) -> socket.socket:
    with ExitStack() as failure:
        bound = failure.enter_context(socket.socket(family))
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, reuse)
        if family == socket.AF_INET6:
            bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, host != EVERY_INTERFACE)
        bound.bind(("" if host == EVERY_INTERFACE else host, port))
        failure.pop_all()
    return bound
