"""Adds nodes to a running cluster, removes them, and changes their roles.

    formatted = added(find(DATA), [another(formatted)])      # then start the new broker
    removed(DATA, 4, cluster_id)                             # after the cluster has unregistered the broker

This module changes `DATA/cluster.json`, the identities of data directories, and the processes that run. The controllers
decide which partitions move, and who votes.
"""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from ..config.held_ports import HeldPorts
from ..config.ports import free_addresses
from ..config.settings import FREE_KAFKA_PORT, NO_KAFKA_PORT, ClusterConfig, NodeConfig
from ..directory.discovery import existing
from ..directory.formatting import check_directory, identity_in, later_identity, make_identity, refuse_other_controllers
from ..directory.layout import ClusterRefused, FormattedCluster, read_formatted, write_formatted
from ..directory.process_registry import STOP_PATIENCE, living, terminate
from ..directory.securing import secure_directories
from ..node.port_claims import NODES_ADDED


def another(formatted: FormattedCluster, node_id: int | None = None, rack: str | None = None) -> NodeConfig:
    """Return the configuration of one more broker, on free ports of this machine."""
    taken = [node.id for node in formatted.config.nodes]
    model = formatted.config.brokers[0]  # the clients of a listener need it on each broker
    listeners = tuple(replace(each, address=FREE_KAFKA_PORT, advertised="") for each in model.listeners)
    node = NodeConfig(id=max(taken) + 1 if node_id is None else node_id, actors=("broker",), rack=rack)
    node = replace(node, metrics=model.metrics and FREE_KAFKA_PORT)
    return replace(
        node, listeners=listeners, kafka=NO_KAFKA_PORT if listeners and not model.kafka_endpoint else node.kafka
    )


def newcomers(formatted: FormattedCluster, config: ClusterConfig) -> list[NodeConfig]:
    """Return the nodes of a file that the cluster does not have. Raises ClusterRefused if there are none."""
    taken = {node.id for node in formatted.config.nodes}
    nodes = [node for node in config.nodes if node.id not in taken]
    if not nodes:
        raise ClusterRefused("the file has no new node: give the new node an id that the cluster does not use yet.")
    return nodes


def added(formatted: FormattedCluster, nodes: Sequence[NodeConfig], held: HeldPorts | None = None) -> FormattedCluster:
    """Create the directories of new nodes, choose their ports, and add them to the cluster. Start them afterwards."""
    _refuse_proxy(formatted)
    asked = replace(formatted.config, nodes=(*formatted.config.nodes, *nodes))
    refuse_other_controllers(asked, formatted)
    directories = dict(formatted.directories)
    for node in nodes:
        if any(node.id == other.id for other in formatted.config.nodes):
            raise ClusterRefused(f"the cluster already has a node {node.id}: choose another id.")
        if node.id == 0 and formatted.wanted_level == 1:
            raise ClusterRefused("at cluster level 1 no node may have the id 0: choose another id.")
        if node.is_registry:
            raise ClusterRefused(
                f"node {node.id} would be a registry, not a broker: stop the cluster, and start it with this file or "
                "with `barnabas up --registry`."
            )
        directory = formatted.config.data_of(node)
        identity = identity_in(node, directory)
        check_directory(node, directory, identity, formatted.cluster_id, None)
        if identity is None:
            identity = later_identity(formatted, node)
            make_identity(directory, identity)
        directories[node.id] = identity.directory_id
    config = asked.with_ports(held)
    free = (*formatted.free, *free_addresses(asked, config))
    grown = replace(formatted, config=config, directories=directories, free=free)
    secure_directories(grown)
    write_formatted(grown)
    for process in living(grown.directory):
        with suppress(PermissionError):  # another user has started the node
            process.signal(NODES_ADDED)
    return grown


def _refuse_proxy(formatted: FormattedCluster) -> None:
    if formatted.links is not None:
        raise ClusterRefused(
            "the nodes of this cluster speak to each other through a proxy, which cannot add a node while it runs: "
            'stop the cluster, add the node to its file, and start it, or do without `links = "proxied"`.'
        )


def with_controller(formatted: FormattedCluster, node_id: int, held: HeldPorts | None = None) -> bool:
    """Give this machine a controller with this id: as a new node that is a broker too, or beside the broker with this
    id. Return whether anything has changed. The caller then starts or restarts the node.
    """
    node = next((node for node in formatted.config.nodes if node.id == node_id), None)
    if node is None:
        added(formatted, [replace(another(formatted, node_id), actors=("controller", "broker"))], held)
        return True
    if node.is_client:
        raise ClusterRefused(
            f"node {node_id} is a {node.actors[0]}, and cannot be a controller too: choose another id."
        )
    if node.is_controller:
        return renewed(formatted, node)
    _refuse_proxy(formatted)
    _write_node(formatted, replace(node, actors=("controller", *node.actors)))
    renewed(existing(formatted.directory), node)
    return True


def renewed(formatted: FormattedCluster, node: NodeConfig) -> bool:
    """Give a node a new identity if its data directory is empty, and return whether it was."""
    directory = formatted.config.data_of(node)
    if identity_in(node, directory) is not None:
        return False
    identity = later_identity(formatted, node)
    make_identity(directory, identity)
    write_formatted(replace(formatted, directories={**formatted.directories, node.id: identity.directory_id}))
    return True


def without_controller(formatted: FormattedCluster, node: NodeConfig) -> None:
    """Take a controller that no longer votes out of `cluster.json`. A node that is also a broker keeps running; any
    other one is stopped. Its files stay.
    """
    if node.is_broker:
        _write_node(formatted, replace(node, actors=("broker",)))
        return
    _drop(formatted, node.id)
    terminate([process for process in living(formatted.directory) if process.node == node.id], STOP_PATIENCE)


def _write_node(formatted: FormattedCluster, changed: NodeConfig) -> None:
    write_formatted(replace(formatted, config=formatted.config.with_node(changed)))


def stopped(directory: Path, node_id: int, cluster_id: str) -> bool:
    """End the process of a broker if it runs from this directory, and return whether it did.

    Raises ClusterRefused if the node is a controller too.
    """
    formatted = _here(directory, node_id, cluster_id)
    if formatted is None:
        return False
    running = [process for process in living(formatted.directory) if process.node == node_id]
    if running and formatted.config.node(node_id).is_controller:
        raise ClusterRefused(
            f"node {node_id} also runs a controller: remove that first, with `barnabas controller remove {node_id}`."
        )
    terminate(running, STOP_PATIENCE)
    return bool(running)


def removed(directory: Path, node_id: int, cluster_id: str) -> None:
    """Remove a broker from `cluster.json` after the cluster has unregistered it. Its files stay."""
    formatted = _here(directory, node_id, cluster_id)
    if formatted is not None and not formatted.config.node(node_id).is_controller:
        _drop(formatted, node_id)


def _drop(formatted: FormattedCluster, node_id: int) -> None:
    nodes = tuple(node for node in formatted.config.nodes if node.id != node_id)
    directories = {node: known for node, known in formatted.directories.items() if node != node_id}
    write_formatted(replace(formatted, config=replace(formatted.config, nodes=nodes), directories=directories))


def _here(directory: Path, node_id: int, cluster_id: str) -> FormattedCluster | None:
    """Return the cluster in this directory, or None if it has another cluster id or no such broker or controller."""
    formatted = read_formatted(directory)
    if formatted is None or formatted.cluster_id != cluster_id:
        return None
    return formatted if any(node.id == node_id and not node.is_client for node in formatted.config.nodes) else None
