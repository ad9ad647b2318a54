"""Formats and starts a single node of a cluster: in a container, under systemd, or on a separate machine.

    format_node(config, 2, cluster_id)         # once, on the machine of the node
    formatted = formatted_node(config, 2)      # at each start; raises ClusterRefused if something is missing

`barnabas up` formats all nodes at once, and stores the directory id of each. Nodes on several machines are formatted
one by one, and cannot ask each other. So each of them gets the same cluster file and the same cluster id.

The founders, the controllers of the first start, must know each other's directory ids. Therefore these ids are computed
from the cluster id. So a founder that has lost its directory must not be formatted in the same way again: it would get
the same directory id, although it may have voted. `format_node` refuses this as long as DATA/cluster.json exists. With
`join`, a controller gets a random directory id, as brokers always do, and only observes until a command adds it.

All machines of a secure cluster need a copy of the same DATA/secrets, so a node makes none unless it is alone.
"""

import re
import uuid
from contextlib import suppress
from itertools import count
from pathlib import Path

from msgspec.structs import replace

from ...storage.disk.reserved_space import release_for_start
from ...storage.identity import DirectoryIdentity
from ...storage.uuids import format_uuid
from ..config.addresses import free_ports
from ..config.ports import kept_ports
from ..config.settings import ClusterConfig, NodeConfig
from ..directory.formatting import (
    check_directory,
    identity_in,
    later_identity,
    make_identity,
    refuse_if_in_use,
    refuse_other_controllers,
)
from ..directory.layout import ClusterRefused, FormattedCluster, read_formatted, write_formatted
from ..directory.process_registry import links_of, living, supervisor_of
from ..directory.securing import check_switch, need_secrets, secure_directories

ASKING_S = 3.0
_CLUSTER_ID = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_-]{0,63}")
_NAMESPACE = uuid.UUID("6f7d2a52-0f0b-4a2b-9a39-5a0c6f1f7a11")


def format_node(config: ClusterConfig, node_id: int, cluster_id: str, *, join: bool = False) -> FormattedCluster:
    """Create the data directory of one node. Raises ClusterRefused if the node already has one, or is a controller
    that has had one. With `join`, the cluster exists, and a controller is a new one or replaces a lost one.
    """
    if _CLUSTER_ID.fullmatch(cluster_id) is None:
        raise ClusterRefused(
            f"{cluster_id!r} is not a cluster id, expected up to 64 letters, digits, dashes and underscores, or `new`."
        )
    if config.cluster.links == "proxied":
        raise ClusterRefused(
            '`links` in [cluster] is "proxied", but the proxy between the nodes is on one machine: start them all with '
            "`barnabas up`, or leave `links` out."
        )
    config = config.with_data(str(Path(config.cluster.data).absolute()))
    stored = read_formatted(Path(config.cluster.data))
    node = _node(config, node_id)
    _check_security(config, stored, opening=False)
    config = _client_port(kept_ports(config, None if stored is None else stored.config), node_id)
    _refuse_free_ports(config)
    directory = config.data_of(node)
    here = () if stored is None else stored.here
    known = here is None or node_id in here
    found = identity_in(node, directory)
    if found is not None and (known or found.cluster_id != cluster_id or found.node_id != node_id):
        raise ClusterRefused(
            f"the data directory of node {node_id}, {directory}, is formatted already, for node {found.node_id} of "
            f"cluster {found.cluster_id}: start it without --format."
        )
    if stored is not None and stored.cluster_id != cluster_id:
        raise ClusterRefused(
            f"{stored.directory} belongs to cluster {stored.cluster_id}, not to {cluster_id}: give its id, or choose "
            "another data directory."
        )
    if stored is not None:
        refuse_other_controllers(config, stored)
    if found is not None or (known and not join):  # the last formatting was interrupted, or the directory is lost
        check_directory(node, directory, found, cluster_id, stored)
    if found is not None:
        first = found.voters
    else:
        first = () if join else tuple(sorted(other.id for other in config.controllers))
    founders = {other: voter_directory_id(cluster_id, other) for other in first} if stored is None else stored.founders
    ids = dict(founders if stored is None else stored.directories)
    formatted = FormattedCluster(
        cluster_id,
        config,
        ids,
        here=None if here is None else tuple(sorted({*here, node_id})),
        first_voters=founders,
        once_changed=stored is not None and stored.once_changed,
    )
    if found is None:
        found = later_identity(formatted, node)
        if node.is_controller and node_id in founders and not (join or known):
            found = DirectoryIdentity(cluster_id, node_id, founders[node_id], tuple(sorted(founders)))
        _make(config, directory, found)
    ids[node_id] = found.directory_id
    write_formatted(formatted)
    secure_directories(formatted)
    return formatted


def refuse_late_founder(config: ClusterConfig, node_id: int, cluster_id: str) -> None:
    """Raise ClusterRefused if the running cluster shows that this controller must join. As a founder it might vote
    twice, or form a second quorum with other new nodes. If the cluster does not answer, nobody can tell.
    """
    from ...client import Admin
    from ...client.errors import BarnabasError
    from ..directory.own_secrets import own_access
    from .restart_policy import listens

    own = _node(config, node_id)
    if not own.is_controller or identity_in(own, config.data_of(own)) is not None:
        return
    running = [node.address for node in config.brokers if node.endpoint.port and listens(node.endpoint)]
    if not running:
        return
    access = own_access(FormattedCluster(cluster_id, config, {}))
    with suppress(BarnabasError), Admin(running, access=access) as admin:
        cluster = admin.describe_cluster(ASKING_S)
        if cluster.cluster_id != cluster_id:
            return
        first = cluster.level == 1 or any(
            (voter.id, voter.directory_id, voter.fetched_at) == (node_id, voter_directory_id(cluster_id, node_id), -1)
            for voter in admin.describe_quorum(ASKING_S).voters
        )
        if not first or any(broker.broker == node_id for broker in cluster.brokers):
            raise ClusterRefused(
                f"cluster {cluster_id} is running, and node {node_id} is a new controller in it or has run before: "
                "add --join."
            )


def _check_security(config: ClusterConfig, stored: FormattedCluster | None, *, opening: bool) -> None:
    check_switch(config, opening=opening)
    here = () if stored is None else stored.here
    alone = len(config.nodes) == 1 or here is None or all(node.id in here for node in config.nodes)
    if config.cluster.secure and not alone:
        need_secrets(Path(config.cluster.data))


def _make(config: ClusterConfig, directory: Path, identity: DirectoryIdentity) -> None:
    try:
        directory.mkdir(parents=True, exist_ok=True)
        Path(config.cluster.data).mkdir(parents=True, exist_ok=True)
    except OSError as error:
        reason = (error.strerror or "impossible").lower()
        raise ClusterRefused(f"the data directory {directory} cannot be made: {reason}; choose another one.") from None
    make_identity(directory, identity)


def formatted_node(config: ClusterConfig, node_id: int, *, opening: bool = False) -> FormattedCluster:
    """Return the cluster that this node's machine has stored, updated with the changes in the cluster file. Only
    with `opening` may a secure cluster become an open one.
    """
    config = config.with_data(str(Path(config.cluster.data).absolute()))
    node = _node(config, node_id)
    stored = read_formatted(Path(config.cluster.data))
    directory = config.data_of(node)
    found = identity_in(node, directory)
    if stored is None or (found is None and stored.here is not None and node_id not in stored.here):
        raise ClusterRefused(
            f"node {node_id} has no data in {directory} yet: add `--format --cluster-id ID` once to make it, with the "
            "same ID for every node (`new` for the first) and `--join` if the cluster has run before, or start all "
            "nodes on this machine with `barnabas up`."
        )
    refuse_other_controllers(config, stored)
    check_directory(node, directory, found, stored.cluster_id, stored)
    if found is None:
        raise ClusterRefused(
            f"the data directory of node {node_id}, {directory}, is empty, though the cluster is formatted: mount "
            "its disk, or add `--format --cluster-id " + stored.cluster_id + "` once to begin with an empty broker."
        )
    supervisor = supervisor_of(stored.directory)
    if supervisor is not None and config.restarts(node):
        raise ClusterRefused(
            f"process {supervisor.pid} starts node {node_id} whenever it has ended: stop the cluster with `barnabas "
            f"down --data {config.cluster.data}` first."
        )
    for process in living(stored.directory):
        if process.node == node_id:
            raise ClusterRefused(f"node {node_id} is running already, as process {process.pid}.")
    refuse_if_in_use(node, directory)
    _check_security(config, stored, opening=opening)
    release_for_start(str(directory))
    config = _client_port(kept_ports(config, stored.config), node_id)
    _refuse_free_ports(config)
    links = stored.links if config.cluster.links == "proxied" else None
    if config.cluster.links == "proxied" and links_of(stored.directory) is None:
        raise ClusterRefused(
            f"the nodes in {stored.directory} speak to each other through a proxy, which is not running: start them "
            "with `barnabas up`, and then this one alone if need be."
        )
    directories = {**stored.directories, node_id: found.directory_id}
    formatted = replace(stored, config=config, directories=directories, links=links)
    secure_directories(formatted)
    if formatted != stored:
        write_formatted(formatted)
    return formatted


def voter_directory_id(cluster_id: str, node_id: int) -> str:
    """Compute the directory id of a voter. It is the same on every machine, and has the form of `new_id`."""
    for attempt in count():
        name = f"{cluster_id}/{node_id}/{attempt}"
        text = format_uuid(uuid.uuid5(_NAMESPACE, name).bytes)
        if not text.startswith("-"):
            return text
    raise AssertionError("counting never ends")


def _node(config: ClusterConfig, node_id: int) -> NodeConfig:
    try:
        return config.node(node_id)
    except KeyError:
        ids = ", ".join(str(node.id) for node in config.nodes)
        raise ClusterRefused(f"there is no node {node_id} in the configuration, expected one of: {ids}.") from None


def _client_port(config: ClusterConfig, node_id: int) -> ClusterConfig:
    """Replace port 0 for this node's Kafka or HTTP clients by a free port. Other nodes need not know it beforehand."""
    own = config.node(node_id)
    address, broadcast, *for_clients = own.endpoints
    own = own.listening_at([address, broadcast, *free_ports(for_clients)])
    return replace(config, nodes=tuple(own if node.id == node_id else node for node in config.nodes))


def _refuse_free_ports(config: ClusterConfig) -> None:
    for node in config.nodes:
        for key, endpoint in (("address", node.endpoint), ("broadcast", node.broadcast_endpoint)):
            if endpoint.port == 0 and (key == "address" or node.is_controller):
                raise ClusterRefused(
                    f"the `{key}` of node {node.id} is {endpoint}, but nodes that start one by one must know each "
                    f"other's ports: give it a port from 1 to 65535 in the configuration."
                )
