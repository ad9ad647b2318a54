"""Chooses and formats the directories of `barnabas container`.

The runtime files are always in the cluster's data directory (`--data`), so that commands find the broker there. The
node's data is where the replaced image would have it: in `log.dirs`, or else in a volume that is mounted at a usual
place. Without either it is in DATA/node-ID. A schema registry has its few files in DATA/registry.
"""

import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from msgspec.structs import asdict, replace

from ...client.user_text import NotText, read_properties
from ...storage.identity import IDENTITY, DirectoryIdentity
from ..config.addresses import Endpoint, free_ports
from ..config.link_ports import LOOPBACK
from ..config.overrides import with_registry
from ..config.settings import NO_KAFKA_PORT, ClusterConfig, NodeConfig
from ..config.toml_files import ConfigError
from ..directory.formatting import data_names, identity_in, make_identity, new_id
from ..directory.layout import RUNTIME_FILE, ClusterRefused, FormattedCluster, Listener, read_formatted
from ..directory.own_secrets import read_secret, write_secret
from ..directory.process_registry import living
from ..directory.secret_files import SecretFiles
from ..directory.securing import check_switch, is_secure
from ..directory.stored_voters import logged_voters
from ..launch.supervisor import prepare
from .kafka_environment import SECRETS, Service, read_service
from .kafka_variables import CREATE_TOPICS, Setting, read_settings
from .registry_environment import SERVERS, ZOOKEEPER, variables_in

IMAGE_ROOT = "BARNABAS_IMAGE_ROOT"
"""The image sets this variable to `/`. Without it, the paths below belong to other programs, and are not looked at."""

REGISTRY = "registry"

VOLUMES = {
    "var/lib/kafka/data": "var/lib/kafka/data",  # Confluent and Apache
    "var/lib/kafka": "var/lib/kafka/data",
    "tmp/kraft-combined-logs": "tmp/kraft-combined-logs",  # Apache
    "tmp/kafka-logs": "tmp/kafka-logs",
    "bitnami/kafka/data": "bitnami/kafka/data",
    "bitnami/kafka": "bitnami/kafka/data",
    "bitnami": "bitnami/kafka/data",
    "kafka": "kafka/kafka-logs",  # Wurstmeister
}
"""Maps each place where people mount a volume to the data directory in it."""

PROPERTY_FILES = (
    "opt/kafka/config/server.properties",  # Wurstmeister
    "mnt/shared/config/server.properties",  # Apache
    "opt/bitnami/kafka/config/server.properties",
    "bitnami/kafka/config/server.properties",
)


class _ContainerCluster(FormattedCluster, frozen=True):
    """A cluster whose broker has the listeners of the environment. Each start reads them again."""

    listeners: tuple[Listener, ...] = ()

    def listeners_of(self, node: NodeConfig) -> tuple[Listener, ...]:
        return self.listeners


def container_service(environment: Mapping[str, str]) -> Service:
    """Return the broker that the variables and files of this container describe. Raises OSError or ConfigError."""
    return read_service(environment, mounted_properties(environment), locator(environment))


def locator(environment: Mapping[str, str]) -> Callable[[str], str]:
    """Return the function that finds a file of the container on this machine."""
    root = environment.get(IMAGE_ROOT) or "/"
    return lambda path: str(Path(root, path.lstrip("/")) if os.path.isabs(path) else Path(path).absolute())


def is_only_a_registry(environment: Mapping[str, str], data: Path) -> bool:
    """Whether the variables name the brokers of a registry, and neither they nor stored data describe a broker. Raises
    OSError or ConfigError.
    """
    if {SERVERS, ZOOKEEPER}.isdisjoint(variables_in(environment)):
        return False
    if (data / RUNTIME_FILE).exists() or mounted_volume(environment) or environment.get(CREATE_TOPICS):
        return False
    return not read_settings(environment, mounted_properties(environment)).configs


def mounted_properties(environment: Mapping[str, str]) -> dict[str, Setting]:
    """Return the configs of a `server.properties` that is mounted into the image. Raises OSError or ConfigError."""
    root = environment.get(IMAGE_ROOT)
    settings: dict[str, Setting] = {}
    for path in (Path(root, name) for name in PROPERTY_FILES if root and Path(root, name).is_file()):
        try:
            settings |= {name: Setting(f"{name} in {path}", value) for name, value in read_properties(path).items()}
        except NotText as error:
            raise ConfigError(f"{path}: {error}.") from None
    return settings


def mounted_volume(environment: Mapping[str, str]) -> str | None:
    """Return the data directory in a volume that is mounted into the image, or None."""
    root = environment.get(IMAGE_ROOT)
    found = (str(Path(root, data)) for mount, data in VOLUMES.items() if root and os.path.ismount(Path(root, mount)))
    return next(found, None)


def install_secrets(service: Service, data: Path) -> None:
    """Copy the mounted secrets of a secure cluster into its data directory. Raises ClusterRefused."""
    if service.secrets is None:
        if is_secure(data):
            raise ClusterRefused(f"the cluster in {data} is secure, and would be open without {SECRETS}: set it again.")
        return
    files = SecretFiles(data)
    shared = (files.cluster_key, files.authority, files.authority_key, files.password)
    texts = {path: read_secret(Path(service.secrets, path.name)) for path in shared}
    check_switch(service.config, opening=False)
    with suppress(OSError):  # the write says why
        files.directory.mkdir(0o700, parents=True)
    for path, text in texts.items():
        write_secret(path, text + "\n")


def prepare_broker(
    service: Service, data: Path, say: Callable[[str], None], http: Endpoint | None = None
) -> FormattedCluster:
    """Format the cluster of one broker, with a schema registry at `http` if that is given. `say` gets a sentence for
    each variable that the stored data overrules, and one if the records of the last start are missing. Raises
    ClusterRefused.
    """
    stored = read_formatted(data)
    config = service.config.with_data(str(data))
    if stored is not None:
        servers = tuple(node for node in stored.config.nodes if not node.is_registry)
        stored = replace(stored, config=replace(stored.config, nodes=servers))
        config = config.with_level(stored.config.cluster.level)
    node = _placed(config, service.log_dir, stored, say)
    directory = config.data_of(node)
    refuse_kafka_data(directory)
    identity = identity_in(node, directory)
    if identity is not None and identity.node_id != node.id and identity.voters == (identity.node_id,):
        node = replace(node, id=identity.node_id, data=str(directory))
    if node.id != config.nodes[0].id:
        say(f"the node keeps the id {node.id} of its data in {directory}")
    if identity is not None and service.cluster_id not in (None, identity.cluster_id):
        say(f"the cluster keeps the id {identity.cluster_id} of its data in {directory}")
    if stored is not None and _is_outdated(stored, node, identity):
        if identity is None:
            before = stored.config.data_of(stored.config.nodes[0])
            say(f"the broker starts without records: its last start had them in {before}, and {directory} has none")
        (data / RUNTIME_FILE).unlink()
        stored = None
    if node.metrics is not None and config.level == 1:
        raise ClusterRefused(f"the cluster in {data} is pinned to level 1, which has no metrics.")
    config = replace(config, nodes=(node,))
    if stored is None and identity is not None:
        _refuse_member(config, identity)
    if stored is None and identity is None:
        name_cluster(config, service.cluster_id)
    if http is not None:
        registry = replace(with_registry(config).nodes[1], http=http.plain, data=str(data / REGISTRY))
        config = replace(config, nodes=(node, registry))
        if stored is None or registry.id not in stored.directories:
            _forget_registry(data / REGISTRY)
    first = service.listeners[0]
    if all(listener.protocol == "PLAINTEXT" for listener in service.listeners):
        node = replace(node, kafka=first.address, advertised=first.advertised)
    elif config.level == 1:
        raise ClusterRefused(f"the cluster in {data} is pinned to level 1, which has no TLS and no logins.")
    else:  # all are stored: a command such as `restart` must not open a port without its login
        node = replace(node, kafka=NO_KAFKA_PORT, listeners=service.listeners)
    formatted = _prepared(config, node, service.listeners)
    return _ContainerCluster(**asdict(formatted), listeners=service.listeners)


def _refuse_member(config: ClusterConfig, identity: DirectoryIdentity) -> None:
    """A node of a larger cluster would wait for the other voters for ever."""
    [node] = config.nodes
    if set(logged_voters(config) or identity.voters) != {node.id}:
        raise ClusterRefused(
            f"{config.data_of(node)} belongs to a cluster of several nodes: list its voters in "
            "KAFKA_CONTROLLER_QUORUM_VOTERS, or use a new volume."
        )


def _forget_registry(directory: Path) -> None:
    """Remove the files that the registry of an earlier cluster has left. They hold no schemas."""
    from ...registry.highest_id import HIGHEST_ID_FILE

    if data_names(directory) <= {IDENTITY, HIGHEST_ID_FILE}:
        for name in data_names(directory):
            (directory / name).unlink()


def name_cluster(config: ClusterConfig, cluster_id: str | None) -> None:
    """Give a new cluster of one node this id, before it is formatted."""
    if cluster_id is not None:
        [node] = config.nodes
        make_identity(config.data_of(node), DirectoryIdentity(cluster_id, node.id, new_id(), (node.id,)))


def _placed(
    config: ClusterConfig, log_dir: str | None, stored: FormattedCluster | None, say: Callable[[str], None]
) -> NodeConfig:
    """Return the node with its data directory. Data in DATA/node-ID stays in use while `log_dir` has none."""
    node = replace(config.nodes[0], data=None if log_dir is None else str(Path(log_dir).absolute()))
    if stored is None or len(stored.config.nodes) > 1 or (config.data_of(node) / IDENTITY).exists():
        return node
    [before] = stored.config.nodes
    directory = stored.config.data_of(before)
    if before.data is not None or not (directory / IDENTITY).exists():
        return node
    if log_dir is not None:
        say(f"the data stays in {directory}, where an earlier start has put it: move its files to {log_dir}")
    return replace(node, id=before.id, data=None)


def refuse_kafka_data(directory: Path) -> None:
    path = directory / IDENTITY
    if path.is_file() and (text := path.read_bytes()).startswith(b"#") and b"crc=" not in text:
        raise ClusterRefused(f"{directory} has the data of Apache Kafka, which Barnabas cannot use: use a new volume.")


def _is_outdated(stored: FormattedCluster, node: NodeConfig, identity: DirectoryIdentity | None) -> bool:
    """Whether the runtime file is of other data. Two volumes may be replaced one by one, and the node's data counts."""
    if len(stored.config.nodes) > 1 or (node.data is None and stored.config.nodes[0].data is None):
        return False
    same = identity is not None and stored.directories.get(node.id) == identity.directory_id
    return not same and not living(stored.directory)


def _prepared(config: ClusterConfig, node: NodeConfig, listeners: tuple[Listener, ...]) -> FormattedCluster:
    """Format the cluster. The configuration may have only the first listener, and a free port be that of another."""
    nodes = (node, *config.nodes[1:])
    formatted = prepare(replace(config, nodes=nodes))
    taken = [Endpoint(LOOPBACK, int(listener.address.rpartition(":")[2])) for listener in listeners]
    if all({each.endpoint, each.broadcast_endpoint}.isdisjoint(taken) for each in formatted.config.nodes):
        return formatted
    free = iter(free_ports([*(endpoint for each in nodes for endpoint in each.endpoints[:2]), *taken]))
    moved = (replace(each, address=str(next(free)), broadcast=str(next(free))) for each in nodes)
    return prepare(replace(config, nodes=tuple(moved)))
