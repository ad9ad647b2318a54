"""Parses addresses of the form `tcp://HOST:PORT` (the scheme is optional), and chooses free ports."""

import errno
import ipaddress
import os
import re
from collections.abc import Collection, Iterable
from contextlib import closing
from random import SystemRandom
from typing import NamedTuple

from ...transport.endpoints import EVERY_INTERFACE, is_bound
from .held_ports import HeldPorts

EXPECTED = '"HOST:PORT" or "tcp://HOST:PORT" with a port from 0 to 65535'

PORTS = (10_240, 32_767)
"""The range from which free ports are chosen, both ends included."""

TRIES = 200

_random = SystemRandom()  # with a fixed seed, parallel test workers would try the same ports

_SHAPE = re.compile(r"(?:tcp://)?(?P<host>\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9_.*-]+):(?P<port>[0-9]{1,5})")


class Endpoint(NamedTuple):
    """A parsed address."""

    host: str  # a name, an IPv4 address, or an IPv6 address in brackets
    port: int  # 0 means a free port, chosen at start

    def __str__(self) -> str:
        return f"tcp://{self.host}:{self.port}"

    @property
    def plain(self) -> str:
        """The address without its scheme: HOST:PORT."""
        return f"{self.host}:{self.port}"

    @property
    def is_loopback(self) -> bool:
        """Whether only this machine can reach the address. A name other than localhost may belong to any machine."""
        address = self._ip()
        return self.host == "localhost" if address is None else address.is_loopback

    @property
    def is_wildcard(self) -> bool:
        """Whether the address means every interface. A node can listen there, but no client can connect to it."""
        address = self._ip()
        return self.host == EVERY_INTERFACE if address is None else address.is_unspecified

    @property
    def from_here(self) -> "Endpoint":
        """The address by which a program on the same machine reaches this one."""
        return Endpoint("[::1]" if ":" in self.host else "127.0.0.1", self.port) if self.is_wildcard else self

    @property
    def place(self) -> tuple[str, int]:
        """A key that is equal for two endpoints if two sockets cannot listen on both."""
        address = self._ip()
        if address is None:
            return ("127.0.0.1" if self.host == "localhost" else self.host.lower(), self.port)
        return (address.compressed, self.port)

    def _ip(self) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
        try:
            return ipaddress.ip_address(self.host.strip("[]"))
        except ValueError:
            return None


def parse_address(text: str) -> Endpoint | None:
    """Parse an address, or return None if `text` is not one. `EXPECTED` describes the form."""
    match = _SHAPE.fullmatch(text)
    if match is None or int(match["port"]) > 65535:
        return None
    host = "localhost" if match["host"].lower() == "localhost" else match["host"]
    return Endpoint(host, int(match["port"]))


def free_ports(endpoints: list[Endpoint], held: HeldPorts | None = None) -> list[Endpoint]:
    """Return the same endpoints, with each port 0 replaced by a free port, which `held` holds from now on. No two are
    equal. Without `held` another cluster may choose them: bind them soon.

    Raises OSError if it finds no free port after many tries.
    """
    if held is None:
        with closing(HeldPorts()) as meanwhile:
            return free_ports(endpoints, meanwhile)
    given = {endpoint.port for endpoint in endpoints}
    share_ports(endpoints, held)
    return [each if each.port else Endpoint(each.host, _draw(each.host, given, held)) for each in endpoints]


def share_ports(endpoints: Iterable[Endpoint], held: HeldPorts) -> None:
    """Keep other clusters from choosing these ports."""
    for endpoint in endpoints:
        if PORTS[0] <= endpoint.port <= PORTS[1]:
            held.share(endpoint.port)


def is_taken(endpoint: Endpoint) -> bool:
    """Whether another socket listens at this endpoint now. False if the system does not tell."""
    return is_bound(endpoint.host.strip("[]"), endpoint.port)


def _draw(host: str, given: Collection[int], held: HeldPorts) -> int:
    """Take a free port outside the range for outgoing connections.

    The system gives outgoing connections ports from 32768 (Linux) or 49152 (macOS) on. If a node had such a port, any
    outgoing connection could take the port while the cluster is stopped, even a connection attempt to this node.
    """
    refusal = OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
    for _ in range(TRIES):
        if (port := _random.randint(*PORTS)) not in given:
            try:
                held.take(host, port)
            except OSError as error:
                refusal = error
            else:
                return port
    raise refusal
