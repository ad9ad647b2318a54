"""Chooses the ports of a cluster: those in its file, and free ones where the file says port 0.

    asked = asked_again(stored.config, stored.free)     # ports that were chosen automatically are 0 again
    config = chosen_ports(asked, stored.config)         # the free ports of the last start, or new ones
    free = free_addresses(asked, config)                # the automatically chosen ones, to be stored

A restart keeps the ports, so that clients find the cluster again. But if another program has one of the free
ports, all free ports are chosen again, not only this one. That program may be a copy of this cluster, and a node of one
cluster must not listen where the nodes of the other cluster connect.
"""

from collections.abc import Collection, Iterator
from contextlib import closing

from msgspec.structs import replace

from .addresses import Endpoint
from .held_ports import HeldPorts
from .settings import ClusterConfig, NodeConfig


def kept_ports(config: ClusterConfig, before: ClusterConfig | None) -> ClusterConfig:
    """Replace each port 0 by the port that the node had at the last start."""
    if before is None:
        return config
    last = {node.id: node for node in before.nodes}
    return replace(
        config, nodes=tuple(_keep_ports(node, last[node.id]) if node.id in last else node for node in config.nodes)
    )


def _keep_ports(node: NodeConfig, before: NodeConfig) -> NodeConfig:
    last = _by_purpose(before)
    pairs = ((now, last.get(purpose)) for purpose, now in _by_purpose(node).items())
    return node.listening_at(
        then if then is not None and now.port == 0 and now.host == then.host else now for now, then in pairs
    )


def _by_purpose(node: NodeConfig) -> dict[int | str, Endpoint]:
    """Listeners may be added and removed between two starts, so their names identify them."""
    names = [listener.name for listener in node.listeners] + [" metrics"] * bool(node.metrics)  # no name has a blank
    purposes: list[int | str] = [*range(len(node.endpoints) - len(names)), *names]
    return dict(zip(purposes, node.endpoints, strict=True))


def chosen_ports(asked: ClusterConfig, before: ClusterConfig | None, held: HeldPorts | None = None) -> ClusterConfig:
    """Return the same cluster with a free port for each port 0. Another cluster may choose them, unless `held` holds
    them.
    """
    if held is None:
        with closing(HeldPorts()) as meanwhile:
            return chosen_ports(asked, before, meanwhile)
    kept = kept_ports(asked, before)
    again = held.take_again(now for wanted, now in _pairs(asked, kept) if wanted.port == 0 and now.port != 0)
    return (kept if again else asked).with_ports(held)


def free_addresses(asked: ClusterConfig, chosen: ClusterConfig) -> tuple[str, ...]:
    """Return the addresses ("HOST:PORT") whose ports were chosen automatically."""
    return tuple(now.plain for wanted, now in _pairs(asked, chosen) if wanted.port == 0)


def asked_again(config: ClusterConfig, free: Collection[str]) -> ClusterConfig:
    """Return the configuration as it was before free ports were chosen: with port 0 for each of these addresses."""
    return replace(
        config,
        nodes=tuple(
            node.listening_at(
                Endpoint(endpoint.host, 0) if endpoint.plain in free else endpoint for endpoint in node.endpoints
            )
            for node in config.nodes
        ),
    )


def _pairs(first: ClusterConfig, second: ClusterConfig) -> Iterator[tuple[Endpoint, Endpoint]]:
    for one, other in zip(first.nodes, second.nodes, strict=True):
        yield from zip(one.endpoints, other.endpoints, strict=True)
