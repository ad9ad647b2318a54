"""Chooses the ports of the proxy between the nodes, and tells each node which of them to use.

A link is an ordered pair of nodes, the source and the target. With `links = "proxied"` a node does not connect to
another one directly, but to a proxy (`proxy`), which connects to the target. The proxy listens at its own port for each
link, and at another port for the broadcast of a controller to a broker. So it knows the source and the target of each
connection without reading the messages.

Nodes still know each other by their own addresses: a node registers its own address, and clients connect to it. Only
when a node connects to another one, it replaces the address by that of the proxy (`dialled`). The ports stay the same
after a restart.
"""

from collections.abc import Iterator
from contextlib import closing

from msgspec import Struct

from .addresses import Endpoint, free_ports, parse_address
from .held_ports import HeldPorts
from .settings import ClusterConfig, NodeConfig

LINKS = -1
"""The id of the proxy's process in places where other processes have the id of their node."""

LOOPBACK = "127.0.0.1"


class ProxiedLink(Struct, frozen=True):
    """The addresses at which node `source` reaches node `target` through the proxy."""

    source: int
    target: int
    address: str  # replaces the target's address
    broadcast: str | None = None  # replaces its broadcast address; None: the source does not subscribe to it


class LinkPorts(Struct, frozen=True):
    """All links of a cluster, and the address at which the proxy receives commands (`control`)."""

    control: str
    ways: tuple[ProxiedLink, ...]

    @property
    def endpoints(self) -> list[Endpoint]:
        """All addresses of the proxy."""
        gates = (address for way in self.ways for address in (way.address, way.broadcast) if address)
        return [_endpoint(address) for address in (self.control, *gates)]


def pairs(config: ClusterConfig) -> Iterator[tuple[NodeConfig, NodeConfig]]:
    """Return every ordered pair of two different nodes."""
    return ((source, target) for source in config.nodes for target in config.nodes if source.id != target.id)


def link_ports(config: ClusterConfig, before: LinkPorts | None, held: HeldPorts | None = None) -> LinkPorts | None:
    """Choose the ports of the proxy, the same as at the last start if possible. The nodes must already have their
    ports. Returns None if links are direct.
    """
    if config.cluster.links == "direct":
        return None
    if held is None:
        with closing(HeldPorts()) as meanwhile:
            return link_ports(config, before, meanwhile)
    if before is not None and not held.take_again(before.endpoints):
        before = None  # a copy of this cluster may listen there: see `ports`
    known = {} if before is None else {(way.source, way.target): way for way in before.ways}
    free = str(Endpoint(LOOPBACK, 0))
    asked = [free if before is None else before.control]
    for source, target in pairs(config):
        way = known.get((source.id, target.id))
        asked += [free, free] if way is None else [way.address, way.broadcast or free]
    own = [endpoint for node in config.nodes for endpoint in node.endpoints]
    chosen = map(str, free_ports([*own, *map(_endpoint, asked)], held)[len(own) :])
    control = next(chosen)
    ways = []
    for source, target in pairs(config):
        address, broadcast = next(chosen), next(chosen)
        ways.append(ProxiedLink(source.id, target.id, address, broadcast if _listens(source, target) else None))
    return LinkPorts(control, tuple(ways))


def dialled(config: ClusterConfig, ports: LinkPorts | None, node: int) -> dict[str, str]:
    """Return the addresses that one node must replace when it connects to others, with their replacements. Empty if
    links are direct.
    """
    found: dict[str, str] = {}
    for way in () if ports is None else ports.ways:
        if way.source == node:
            target = config.node(way.target)
            found[target.address] = way.address
            if way.broadcast is not None:
                found[target.broadcast] = way.broadcast
    return found


def _listens(source: NodeConfig, target: NodeConfig) -> bool:
    """Whether the source subscribes to the target's broadcast: each broker subscribes to all controllers."""
    return source.is_broker and target.is_controller


def _endpoint(address: str) -> Endpoint:
    endpoint = parse_address(address)
    assert endpoint is not None, f"{address!r} was written by us"
    return endpoint
