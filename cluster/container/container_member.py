"""Prepares a container that is one of several nodes, and gets it its vote.

Each empty volume gets a random directory id, so a node can never vote as an earlier self. The first voter founds the
cluster alone (`first_contact` says when). Each other node starts as an observer, and then asks to be added, or to
replace the directory that has voted under its id. Kafka's nodes do the same with `controller.quorum.auto.join.enable`.

The variables and the node's own directory say everything. The runtime file is written anew at each start.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from msgspec.structs import replace

from ...client import Admin
from ...client.errors import BarnabasError
from ...storage.disk.reserved_space import release_for_start
from ...storage.identity import IDENTITY, DirectoryIdentity
from ...transport.clock import monotonic
from ...transport.endpoints import host_name_in
from ..config.settings import ClusterConfig, NodeConfig
from ..directory.formatting import check_directory, identity_in, make_identity, new_id, refuse_if_in_use
from ..directory.layout import RUNTIME_FILE, ClusterRefused, FormattedCluster, write_formatted
from ..directory.process_registry import forget
from ..directory.securing import secure_directories
from ..launch.admin_thread import admin_thread
from ..launch.first_user import note_first_user
from .container_data import refuse_kafka_data
from .first_contact import QUIET_SECONDS, await_cluster
from .kafka_environment import Service

RETRY_SECONDS = 0.2


def prepare_member(service: Service, data: Path, say: Callable[[str], None]) -> FormattedCluster:
    """Check or format the node's directory. An empty one waits for the other nodes. Raises ClusterRefused."""
    config = service.config.with_data(str(data.absolute()))
    node = replace(service.node, listeners=service.listeners)
    if service.log_dir is not None:
        if (config.data_of(node) / IDENTITY).exists() and not Path(service.log_dir, IDENTITY).exists():
            say(f"the data stays in {config.data_of(node)}: move its files to {service.log_dir}")
        else:
            node = replace(node, data=str(Path(service.log_dir).absolute()))
    config = config.with_node(node)
    directory = config.data_of(node)
    refuse_kafka_data(directory)
    refuse_if_in_use(node, directory)
    release_for_start(str(directory))
    for place in (data, directory):
        try:
            place.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            raise ClusterRefused(f"{place} cannot be made: {(error.strerror or 'impossible').lower()}.") from None
    found = identity_in(node, directory)
    identity = found or _new_identity(config, node, service.cluster_id, say)
    _check(config, node, identity)
    if service.cluster_id not in (None, identity.cluster_id):
        say(f"the cluster keeps the id {identity.cluster_id} of its data in {directory}")
    founders = {node.id: identity.directory_id} if identity.voters else {}
    formatted = FormattedCluster(
        identity.cluster_id,
        config,
        {node.id: identity.directory_id},
        here=(node.id,),
        wanted_level=config.level,
        first_voters=founders,
    )
    if config.cluster.secure and (not founders or (found is not None and not (data / RUNTIME_FILE).exists())):
        note_first_user(formatted)  # a new container must not bring back a user that was deleted
    forget(formatted.directory)
    write_formatted(formatted)
    secure_directories(formatted)
    return formatted


def _new_identity(
    config: ClusterConfig, node: NodeConfig, wanted: str | None, say: Callable[[str], None]
) -> DirectoryIdentity:
    cluster_id = await_cluster(config, node, say)
    if cluster_id is None:
        identity = DirectoryIdentity(wanted or new_id(), node.id, new_id(), (node.id,))
    elif wanted in (None, cluster_id):
        identity = DirectoryIdentity(cluster_id, node.id, new_id())
    else:
        raise ClusterRefused(f"the voters belong to cluster {cluster_id}, not to {wanted}: correct CLUSTER_ID.")
    make_identity(config.data_of(node), identity)
    say(f"node {node.id} {'founds' if cluster_id is None else 'joins'} cluster {identity.cluster_id}")
    return identity


def _check(config: ClusterConfig, node: NodeConfig, identity: DirectoryIdentity) -> None:
    """Release 0.2.0 made a cluster of each service. Such clusters may have one id, and must never meet."""
    directory = config.data_of(node)
    check_directory(node, directory, identity, identity.cluster_id, None)
    if len(identity.voters) > 1:
        raise ClusterRefused(f"{directory} was formatted with a cluster file: start it with `barnabas node`.")
    if identity.voters and node != config.controllers[0]:
        raise ClusterRefused(
            f"node {node.id} has founded a cluster in {directory}, which only the first voter may: put it first in "
            "KAFKA_CONTROLLER_QUORUM_VOTERS of all nodes, or give it an empty volume."
        )


def native_ports(node: NodeConfig, *, secure: bool) -> str:
    """Say where this node listens for the others, and who may connect. No variable names all of that."""
    ports = " and ".join(str(each.port) for each in (node.endpoint, node.broadcast_endpoint)[: 1 + node.is_controller])
    place = "all interfaces" if host_name_in(node.address) else node.endpoint.host
    return f"listener for nodes at {ports} of {place}, {'with keys' if secure else 'without a login'}"


@contextmanager
def getting_the_vote(formatted: FormattedCluster, node: NodeConfig, say: Callable[[str], None]) -> Iterator[None]:
    """Make this controller a voter, in a thread that tries until it succeeds or the `with` statement ends."""

    def keep_asking(admin: Admin, ended: threading.Event) -> None:
        said, quiet_until = "", monotonic() + QUIET_SECONDS
        while not ended.wait(RETRY_SECONDS):
            try:
                voters = admin.describe_quorum().voters
                if any(voter.directory_id == formatted.directories[node.id] for voter in voters):
                    say(f"node {node.id} votes")
                    admin.close()
                    return
                obstacle = "" if admin.replace_controller(node.id) else "another node with this id runs"
            except BarnabasError as error:
                obstacle = str(error)
            if obstacle not in ("", said) and monotonic() > quiet_until and not ended.is_set():
                say(f"the vote of node {node.id} is not confirmed yet: {obstacle}")
                said = obstacle

    with admin_thread(formatted, "vote", keep_asking):
        yield
