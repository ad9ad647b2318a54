"""Splits endpoints into a host and a port, and finds out whether a port is in use."""

from __future__ import annotations

import errno
import socket
import sys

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
