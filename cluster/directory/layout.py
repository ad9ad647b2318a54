"""Describes the data directory of a cluster: the names of its files, and the runtime file `DATA/cluster.json`.

    formatted = read_formatted(Path("DATA"))   # None if no cluster was ever started there

Every command that looks for a cluster imports this module, so it imports nothing that only nodes need. `formatting`
creates and checks the directories.
"""

from collections.abc import Collection
from pathlib import Path

import msgspec
from msgspec.structs import replace

from ...storage.disk.full_sync import full_sync
from ..config.link_ports import LinkPorts
from ..config.listeners import listeners_of
from ..config.ports import asked_again
from ..config.settings import ClusterConfig, Level, Like, MetricsSecurity, NodeConfig, Topic
from ..config.settings import Listener as Listener  # release 0.2.0 defines it here
from .listener_secrets import path_of, store_secrets, with_secrets

RUNTIME_FILE = "cluster.json"
LOG_FILE = "node.log"
LINKS_LOG = "links.log"
EVENTS_FILE = "events.jsonl"
OLD_EVENTS_FILE = "events.1.jsonl"
LEVEL = 1  # the format version of the runtime file


class ClusterRefused(Exception):
    """A cluster cannot be started or found. The message is one sentence that says what to do next."""


class LostDirectory(ClusterRefused):
    """The data directory of a controller is lost, and with it the record of the controller's votes."""


class PortsTaken(ClusterRefused):
    """Another program has taken a port that was free a moment ago. The cluster file does not ask for this port, so the
    caller can choose another one.
    """


class FormattedCluster(msgspec.Struct, frozen=True):
    """The content of `DATA/cluster.json`: a cluster whose data directories were checked."""

    cluster_id: str
    config: ClusterConfig  # has all ports, and an absolute data directory
    directories: dict[int, str]  # node id -> directory id
    level: int = LEVEL
    here: tuple[int, ...] | None = None  # nodes formatted one by one by `standalone_node`; None: `up` formatted all
    links: LinkPorts | None = None  # the ports of the proxy between the nodes; None: they connect directly
    free: tuple[str, ...] = ()  # addresses with automatically chosen ports; another start may choose others
    # The cluster level for which all nodes were last started together. A node that is started alone does not change it.
    wanted_level: int = 1
    first_voters: dict[int, str] | None = None  # see `founders`; None: release 0.2.0 wrote the file
    once_changed: bool = False  # an earlier configuration had other controllers than the founders

    @property
    def founders(self) -> dict[int, str]:
        """The directory ids of the controllers of the first start. They never change, and they vote until the metadata
        log names other voters. Empty on a machine that has only joined the cluster.
        """
        if self.first_voters is not None:
            return self.first_voters
        return {node.id: self.directories.get(node.id, "") for node in self.config.controllers}

    @property
    def as_founded(self) -> bool:
        """Whether the founders have always been the only controllers of the configuration."""
        listed = {node.id: self.directories.get(node.id) for node in self.config.controllers}
        return listed == self.founders and not self.once_changed

    @property
    def directory(self) -> Path:
        return Path(self.config.cluster.data)

    @property
    def asked(self) -> ClusterConfig:
        """The configuration before free ports were chosen: port 0 for each port that the cluster file does not name."""
        return asked_again(self.config, self.free)

    @property
    def bootstrap(self) -> str:
        """The addresses of all brokers, to which the clients of `barnabas.client` connect first. A container that is
        only a controller knows none, and shows the way itself.
        """
        nodes = self.config.brokers or self.config.controllers
        return ",".join(node.address.removeprefix("tcp://") for node in nodes)

    @property
    def kafka(self) -> str:
        """The bootstrap servers for Kafka clients: every broker that serves them. Empty if no broker does."""
        places = [node.kafka_advertised for node in self.config.brokers]
        return ",".join(place for place in places if place is not None)

    @property
    def metrics(self) -> dict[int, str]:
        """The URL of each node that serves metrics, by its id."""
        found = {node.id: node.metrics_endpoint for node in self.config.nodes}
        scheme = "http" if self.config.cluster.metrics_security == "none" else "https"
        return {node: f"{scheme}://{at.from_here.plain}" for node, at in found.items() if at is not None}

    @property
    def registry(self) -> str | None:
        """The URL of the schema registry. None if the cluster has none, or if only another machine knows its port."""
        node = self.config.registry
        if node is None or (http := node.http_endpoint) is None or http.port == 0:
            return None
        scheme = "https" if self.config.cluster.secure else "http"
        return f"{scheme}://{node.endpoint.host if http.is_wildcard else http.host}:{http.port}"

    def is_here(self, node: int) -> bool:
        """Whether the node has its data on this machine."""
        return self.here is None or node in self.here

    def listeners_of(self, node: NodeConfig) -> tuple[Listener, ...]:
        """Return the node's listeners for Kafka clients, with their defaults filled in."""
        return listeners_of(self.config, node)

    @property
    def kafka_listeners(self) -> dict[str, Listener]:
        """The listeners for Kafka clients by name, each as the first broker with this name has it."""
        found: dict[str, Listener] = {}
        for node in self.config.brokers:
            for listener in self.listeners_of(node):
                found.setdefault(listener.name, listener)
        return found

    @property
    def bootstrap_servers(self) -> dict[str, str]:
        """The bootstrap servers for Kafka clients, by the name of each listener."""
        places: dict[str, list[str]] = {}
        for node in self.config.brokers:
            for listener in self.listeners_of(node):
                places.setdefault(listener.name, []).append(listener.advertised)
        return {name: ",".join(addresses) for name, addresses in places.items()}


class _Outside(msgspec.Struct):
    """Parts of the configuration that release 0.2.0 would refuse within `config`. It ignores them beside it."""

    pinned_level: Level = "newest"  # `level` of [cluster]
    topics: tuple[Topic, ...] = ()
    like: Like = "barnabas"
    metrics_security: MetricsSecurity = "none"
    protected_metrics: dict[int, str] = {}  # `metrics` by node; release 0.3.0 would serve them without protection
    broker_configs: dict[str, str] = {}  # `given` of [broker]


def read_formatted(directory: Path) -> FormattedCluster | None:
    """Return the cluster that was last started from this data directory, or None if there is none."""
    path = directory.absolute() / RUNTIME_FILE
    try:
        data = path.read_bytes()
    except (FileNotFoundError, NotADirectoryError):
        return None
    except OSError as error:
        raise ClusterRefused(f"{path}: {(error.strerror or 'unreadable').lower()}, expected to read it.") from None
    try:
        formatted = msgspec.json.decode(data, type=FormattedCluster)
        outside = msgspec.json.decode(data, type=_Outside)
    except msgspec.MsgspecError as error:
        raise ClusterRefused(
            f"{path} is not a runtime file of this version ({error}): restore it, or remove it and start the cluster "
            "with its configuration."
        ) from None
    if formatted.level != LEVEL:
        raise ClusterRefused(f"{path} has level {formatted.level}, this version knows {LEVEL}: use a newer version.")
    formatted = replace(formatted, first_voters=formatted.founders, once_changed=not formatted.as_founded)
    moved = str(directory.absolute())  # the user may have moved the whole directory
    copied = moved != formatted.config.cluster.data and _is_other_file(formatted.directory / RUNTIME_FILE, path)
    config = replace(
        formatted.config,
        nodes=tuple(replace(n, metrics=outside.protected_metrics.get(n.id, n.metrics)) for n in formatted.config.nodes),
        topics=outside.topics,
        cluster=replace(formatted.config.cluster, like=outside.like, metrics_security=outside.metrics_security),
        broker=replace(formatted.config.broker, given=outside.broker_configs),
    )
    config = config.with_data(moved).with_level(outside.pinned_level)
    if copied:  # the ports for metrics were chosen for the original, which may hold them
        metrics = (node.metrics_endpoint.plain for node in config.nodes if node.metrics_endpoint is not None)
        formatted = replace(formatted, free=tuple(dict.fromkeys((*formatted.free, *metrics))))
    try:
        return replace(formatted, config=with_secrets(config) if any(n.listeners for n in config.nodes) else config)
    except (OSError, TypeError, msgspec.MsgspecError):
        advice = "remove it, and start the cluster with its configuration"
        raise ClusterRefused(f"{path_of(directory)} is damaged: {advice}.") from None


def _is_other_file(original: Path, path: Path) -> bool:
    try:
        return not original.samefile(path)
    except OSError:
        return False


def write_formatted(formatted: FormattedCluster) -> None:
    """Write the runtime file of the cluster, `DATA/cluster.json`."""
    try:
        public = replace(formatted, config=store_secrets(formatted.config))
    except OSError as error:
        raise _unwritable(path_of(formatted.directory), error) from None
    content = msgspec.to_builtins(public, str_keys=True)
    content["pinned_level"] = content["config"]["cluster"].pop("level")
    content["like"] = content["config"]["cluster"].pop("like")
    if (protection := content["config"]["cluster"].pop("metrics_security")) != "none":
        content["metrics_security"] = protection
        content["protected_metrics"] = {str(node.id): node.metrics for node in formatted.config.nodes if node.metrics}
    if not formatted.config.cluster.secure:
        del content["config"]["cluster"]["secure"]  # release 0.2.0 refuses the key, and so never opens a secure cluster
    content["broker_configs"] = content["config"]["broker"].pop("given")
    content["topics"] = content["config"].pop("topic")
    for node in content["config"]["node"]:
        if "registry" not in node["actors"]:
            del node["http"]  # release 0.2.0 refuses the key
        if not node["listener"]:
            del node["listener"]  # this one too
        if node["metrics"] is None or protection != "none":
            del node["metrics"]
    data = msgspec.json.format(msgspec.json.encode(content)) + b"\n"
    _write(formatted.directory / RUNTIME_FILE, data)


def _write(path: Path, data: bytes) -> None:
    """Replace the file atomically: after a crash it has either the old or the new content."""
    temporary = path.with_name(f"{path.name}.new")
    try:
        with temporary.open("wb") as file:
            file.write(data)
            file.flush()
            full_sync(file.fileno())
        temporary.replace(path)
    except OSError as error:
        raise _unwritable(path, error) from None


def _unwritable(path: Path, error: OSError) -> ClusterRefused:
    reason = (error.strerror or "unwritable").lower()
    return ClusterRefused(f"{path} cannot be written: {reason}; choose another data directory.")


def known_node(formatted: FormattedCluster, node: int) -> NodeConfig:
    """Return the configuration of a node. Raises ClusterRefused if the cluster does not have this node."""
    for found in formatted.config.nodes:
        if found.id == node:
            return found
    every = nodes_in_words([found.id for found in formatted.config.nodes])
    raise ClusterRefused(f"there is no node {node} in the cluster in {formatted.directory}: it has {every}.")


def local_node(formatted: FormattedCluster, node: int) -> NodeConfig:
    """Like `known_node`, but also refuses a node of another machine."""
    found = known_node(formatted, node)
    if not formatted.is_here(node):
        raise ClusterRefused(
            f"node {node} is not on this machine, but at {found.address.removeprefix('tcp://')}: run the command there."
        )
    return found


def nodes_in_words(nodes: Collection[int]) -> str:
    names = [str(node) for node in sorted(nodes)]
    return f"node {names[0]}" if len(names) == 1 else f"nodes {', '.join(names[:-1])} and {names[-1]}"
