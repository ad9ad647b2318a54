"""Keeps other clusters from choosing the ports of a cluster, also while no node listens there.

A port is held in two ways, and neither accepts a connection. So other nodes are still refused at the port of a dead
node, which is how they notice its death.

- A *claim* is a UDP socket with the same number on the loopback interface. A cluster chooses no port that has a claim.
  A TCP socket cannot do that alone: to a cluster that returns to its last ports, it looks like a connection that has
  just ended. The nodes share the claims, so the claims outlive a command that starts nodes and ends.
- On Linux, the process that has chosen a port also binds a TCP socket to it, and does not listen. While that process
  lives, the kernel does not give out the port as a free one, and refuses a bind without SO_REUSEADDR. A node can bind
  beside the socket, because both have this option. BSD does not allow that.

Neither stops a server that asks for the port by its number with SO_REUSEADDR, as most servers do. A claim alone, as
after `up --detach`, stops no TCP socket. Then the kernel avoids the port only because `addresses.PORTS` is below its
default range of free ports.
"""

import errno
import os
import socket
import sys
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from weakref import WeakSet

from ...transport.endpoints import reserve_port

_LINUX = sys.platform == "linux"
_SHARED = socket.SO_REUSEADDR if _LINUX else socket.SO_REUSEPORT  # lets several UDP sockets have one port

_holders: "WeakSet[HeldPorts]" = WeakSet()


class HeldPorts:
    """The ports that one cluster holds, until `close`. A forked child does not hold them."""

    def __init__(self) -> None:
        self._claims: dict[int, socket.socket] = {}
        self._bound: list[socket.socket] = []
        _holders.add(self)

    def take(self, host: str, port: int) -> None:
        """Hold a port. Raises OSError, with EADDRINUSE if a cluster holds it or a program listens there."""
        with ExitStack() as failure:
            claim = failure.enter_context(_claim(port, beside_others=False))
            bound = failure.enter_context(reserve_port(host.strip("[]"), port))
            bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            failure.pop_all()
        self._claims[port] = claim
        if _LINUX:
            self._bound.append(bound)
        else:
            bound.close()

    def take_again(self, endpoints: Iterable[tuple[str, int]]) -> bool:
        """Hold the ports of an earlier start. Return False as soon as one of them is in use."""
        for host, port in endpoints:
            try:
                self.take(host, port)
            except OSError as error:  # the node that binds the port explains any other error
                if error.errno == errno.EADDRINUSE:
                    return False
        return True

    def share(self, port: int) -> None:
        """Keep other clusters from choosing a port. Other processes may hold it too, and a node may listen there."""
        if port not in self._claims:
            with suppress(OSError):
                self._claims[port] = _claim(port, beside_others=True)

    def close(self) -> None:
        for each in (*self._bound, *self._claims.values()):
            each.close()
        self._bound.clear()
        self._claims.clear()


def _claim(port: int, *, beside_others: bool) -> socket.socket:
    with ExitStack() as failure:
        claim = failure.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        claim.setsockopt(socket.SOL_SOCKET, _SHARED, beside_others)
        claim.bind(("127.0.0.1", port))
        claim.setsockopt(socket.SOL_SOCKET, _SHARED, 1)
        failure.pop_all()
    return claim


def _release_in_child() -> None:
    """A child that outlives the cluster would keep the cluster from returning to its ports."""
    for holder in list(_holders):
        holder.close()


os.register_at_fork(after_in_child=_release_in_child)
