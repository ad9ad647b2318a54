"""Controls the links between nodes, from any process on this machine.

    links = LinkControl(formatted)             # raises ClusterRefused if the links of this cluster are direct
    links.cut(1, 2)                            # node 2 receives nothing from node 1; node 1 still receives from node 2
    links.isolate(3)                           # no traffic between node 3 and the others, in both directions
    links.slow(1, 2, delay_ms=50, jitter_ms=20, bytes_per_s=1_000_000)
    links.reset(1, 2)                          # resets the connections between them; the nodes may connect again
    links.heal()                               # removes all faults; heal(3): those of the links from and to node 3

Each method returns when the change is in force. Clients connect to the nodes directly, so these faults do not affect
them.
"""

import socket

import msgspec

from ....transport.endpoints import host_and_port
from ...directory.layout import ClusterRefused, FormattedCluster
from .commands import ChangeLink, Heal, LinkState, Order, Pair, ProxyReply, ResetConnections, Show

TIMEOUT = 5.0


class LinkControl:
    """See the module's description. Raises ClusterRefused if the proxy does not answer or refuses a command."""

    def __init__(self, formatted: FormattedCluster) -> None:
        if formatted.links is None:
            raise ClusterRefused(
                f"the links between the nodes of the cluster in {formatted.directory} are direct: start it with "
                '`links = "proxied"` in [cluster] to cut or slow them.'
            )
        self._address = host_and_port(formatted.links.control)
        self._nodes = [node.id for node in formatted.config.nodes]

    def isolate(self, node: int) -> None:
        """Hold all traffic between this node and the others, in both directions. Their connections stay open."""
        self._order(ChangeLink(self._of(node), held=True))

    def cut(self, source: int, target: int) -> None:
        """Hold the traffic from `source` to `target`."""
        self._order(ChangeLink([(source, target)], held=True))

    def slow(self, source: int, target: int, *, delay_ms: int = 0, jitter_ms: int = 0, bytes_per_s: int = 0) -> None:
        """Delay all traffic from `source` to `target` by `delay_ms`, and each piece by a random time of up to
        `jitter_ms` more. `bytes_per_s` limits the rate (0: no limit).
        """
        self._order(ChangeLink([(source, target)], delay_ms=delay_ms, jitter_ms=jitter_ms, bytes_per_s=bytes_per_s))

    def reset(self, source: int, target: int) -> None:
        """Reset every connection between these two nodes. Bytes that have not arrived are lost."""
        self._order(ResetConnections([(source, target)]))

    def heal(self, *nodes: int) -> None:
        """Remove all faults of the links from and to these nodes (none given: of all links). Held bytes now arrive."""
        self._order(Heal([way for node in nodes or self._nodes for way in self._of(node)]))

    def ways(self) -> list[LinkState]:
        """Return the state of every link."""
        return self._order(Show()).ways

    def _of(self, node: int) -> list[Pair]:
        """Return all links from and to a node."""
        return [way for other in self._nodes if other != node for way in ((node, other), (other, node))]

    def _order(self, order: Order) -> ProxyReply:
        try:
            with socket.create_connection(self._address, TIMEOUT) as connection:
                connection.sendall(msgspec.json.encode(order) + b"\n")
                with connection.makefile("rb") as answers:
                    line = answers.readline()
        except OSError as error:
            raise ClusterRefused(
                f"the proxy of the links does not answer at {self._address[0]}:{self._address[1]} "
                f"({error.strerror or 'timed out'}): `barnabas restart` of any node starts it again."
            ) from None
        answer = msgspec.json.decode(line, type=ProxyReply) if line else ProxyReply("the proxy of the links has ended")
        if answer.error:
            raise ClusterRefused(f"{answer.error}.")
        return answer
