"""Reads a broker from the environment of a container that was written for one of Kafka's images.

`barnabas container` and `KafkaContainer` both use `read_service`. Only a list of several voters, or voters and a single
role, make a service one of several nodes. Other signs of a cluster are refused, because each broker would
become a cluster of its own.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from os.path import abspath
from typing import NamedTuple

from msgspec.structs import replace

from ...actors.metadata.authorizer import AUTHORIZER
from ...actors.metadata.broker_config_table import TOPIC_NAMES, Verdict, row_of
from ...client.arguments import MAX_INT32
from ..config.loading import ConfigError
from ..config.overrides import with_broker_configs, with_topics
from ..config.settings import NO_KAFKA_PORT, ClusterConfig, ClusterOptions, NodeConfig
from ..directory.layout import Listener
from .kafka_listeners import inter_broker_name, read_listeners
from .kafka_quorum import VOTERS, check_ports, read_nodes, roles_of
from .kafka_variables import (
    CLUSTER_IDS,
    CREATE_TOPICS,
    SEPARATOR,
    Setting,
    items,
    read_settings,
    refuse_security,
    whole,
)

FIRST_IDS = (0, 1, 1001)
"""The ids that an only broker has. With ZooKeeper nothing else tells whether there are more. Kafka generates 1001."""

SECRETS = "BARNABAS_SECRETS"
"""Names the directory with the secrets of a secure cluster."""

MOST_REPLICAS = 9
"""The highest replication factor that the variables of an isolated node may surely have."""

_OF_TOPICS = re.compile(r"log\.(retention|roll)\.(hours|minutes)|(.*\.)?(num\.partitions|replication\.factor)")
_SEVERAL = "describes a cluster of several nodes"
_LIST_VOTERS = "list several voters in KAFKA_CONTROLLER_QUORUM_VOTERS of `barnabas container`"


class Service(NamedTuple):
    """The broker that an environment describes."""

    config: ClusterConfig  # of one node on free loopback ports, or of the voters and this node
    node_id: int
    listeners: tuple[Listener, ...]
    log_dir: str | None  # None: the environment names no data directory
    cluster_id: str | None  # None: any
    zookeeper: bool  # whether the environment names a ZooKeeper
    harmless: list[str]  # variables of broker configs without an effect
    ignored: list[str]  # variables that are not broker configs
    users: dict[str, str]  # the passwords of SCRAM users, which the start must create
    closed: list[str]  # a sentence for each listener that is not opened, and for settings that need another node
    secrets: str | None  # the directory in SECRETS; None: the cluster is not secure

    @property
    def node(self) -> NodeConfig:
        return self.config.node(self.node_id)

    @property
    def alone(self) -> bool:
        """Whether the node is a cluster of its own."""
        return len(self.config.nodes) == 1 and self.node.is_broker

    def __repr__(self) -> str:
        return f"Service({self.listeners})"  # without passwords


def read_service(
    environment: Mapping[str, str],
    properties: Mapping[str, Setting] | None = None,
    locate: Callable[[str], str] = abspath,
    port: int | None = None,
) -> Service:
    """Read the variables, and the `properties` of a mounted file. `locate` finds a file of the container on this
    machine. With `port`, there is only one node and one listener: if possible, the one at that port. Raises
    ConfigError.
    """
    settings, security, of_nodes, ignored = read_settings(environment, properties or {})
    listeners, protocols = read_listeners(settings)
    for_clients = {listener.name for listener in listeners}
    between_brokers = inter_broker_name(settings, environment)
    if port is not None and listeners:
        listeners = [min(listeners, key=lambda each: (each.endpoint.port != port, each.name == between_brokers))]
    rack = settings.get("broker.rack")
    node = NodeConfig(id=_node_id(settings), rack=None if rack is None else rack.value)
    secrets = environment.get(SECRETS, "").strip() if port is None else ""
    voters, isolated = items(settings.get(VOTERS)), len(roles_of(settings)) == 1
    several = port is None and len(voters) > (0 if isolated else 1)
    if several:
        nodes = read_nodes(settings, node, min(listeners, key=lambda each: each.name != between_brokers, default=None))
    else:
        nodes = (node,)
        _refuse_several_nodes(settings, node.id)
    unknown = _unknown_brokers(nodes) if several and isolated else ()
    config = ClusterConfig((*nodes, *unknown), ClusterOptions(secure=bool(secrets), insecure=several and not secrets))
    rows = {name: row for name in settings if (row := row_of(name)) is not None and not row.node}
    config = with_broker_configs(config, {name: settings[name].value for name in rows})
    harmless = [settings[name].source for name, row in rows.items() if row.verdict is Verdict.HARMLESS]
    users: dict[str, str] = {}
    closed: list[str] = []
    if set(protocols.values()) == {"PLAINTEXT"}:
        if listeners:  # a mere controller may share these variables with the brokers
            refuse_security(environment, security)
        for name, setting in security.items():
            (harmless if row_of(name) else ignored).append(setting.source)
    else:
        from .kafka_security import SecuritySettings

        given, wanted, listeners = SecuritySettings(security, protocols, locate), listeners, []
        for listener in wanted:
            try:
                complete, scram = given.complete(listener, config)
            except ConfigError as error:
                if listener.name != between_brokers or listener.protocol == "PLAINTEXT" or len(wanted) == 1:
                    raise
                closed.append(f"{listener.name} is for other brokers, and stays closed: {error}")
            else:
                listeners.append(complete)
                users |= scram
        harmless += given.unused()
    of_topics = [settings[name].source for name in rows if name in TOPIC_NAMES or _OF_TOPICS.fullmatch(name)]
    if of_topics and not config.node(node.id).is_controller:
        closed.append(f"the controllers create topics, so set these there too: {', '.join(of_topics)}")
    if several:
        check_ports(config.node(node.id), listeners)
        _refuse_back_door(config, listeners, {protocols[name] for name in protocols.keys() - for_clients})
    return Service(
        replace(_with_listed_topics(config, environment), nodes=nodes),
        node.id,
        tuple(listeners),
        _log_dir(settings),
        _cluster_id(environment),
        "zookeeper.connect" in settings and not several,
        sorted([*harmless, *of_nodes]),
        sorted(ignored),
        users,
        closed,
        locate(secrets) if secrets else None,
    )


def _unknown_brokers(nodes: Sequence[NodeConfig]) -> tuple[NodeConfig, ...]:
    """Return brokers for the checks of replication factors. The variables of an isolated node name no other broker."""
    ids = sorted(set(range(MOST_REPLICAS + len(nodes))) - {node.id for node in nodes})
    return tuple(NodeConfig(number, ("broker",), kafka=NO_KAFKA_PORT) for number in ids)


def _refuse_back_door(config: ClusterConfig, listeners: Sequence[Listener], of_controllers: set[str]) -> None:
    """The native ports of a cluster that is not secure must allow no more than its other ports do."""
    outward = [listener for listener in listeners if not listener.endpoint.is_loopback] or listeners
    for_clients = {listener.protocol for listener in outward} or {"PLAINTEXT"}
    is_open = "PLAINTEXT" in for_clients and of_controllers <= {"PLAINTEXT"}
    if not config.cluster.secure and (not is_open or config.broker.given.get(AUTHORIZER)):
        raise ConfigError(
            "the variables ask for TLS, logins or ACLs, but the ports between the nodes would be open to everybody: "
            f"run `barnabas container --make-secrets` once, and name the secrets in {SECRETS} of each node."
        )


def _node_id(settings: Mapping[str, Setting]) -> int:
    """Without an id, or with -1, Kafka would choose one."""
    given = [whole(settings[name], -1, MAX_INT32) for name in ("node.id", "broker.id") if name in settings]
    voters = items(settings.get(VOTERS))
    given += [int(found[1]) for voter in voters if (found := re.match(r"([0-9]{1,9})@", voter))]
    return next((number for number in given if number >= 0), 1)


def _refuse_several_nodes(settings: Mapping[str, Setting], node: int) -> None:
    voters = items(settings.get(VOTERS))
    signs = {
        VOTERS: any(not voter.startswith(f"{node}@") for voter in voters),
        "controller.quorum.bootstrap.servers": len(items(settings.get("controller.quorum.bootstrap.servers"))) > 1,
        "process.roles": roles_of(settings) not in (set(), {"broker", "controller"}),
    }
    if sources := [settings[name].source for name, found in signs.items() if found]:
        raise ConfigError(
            f"{sources[0]} {_SEVERAL}: keep one service that is broker, controller and the only voter, or "
            f"{_LIST_VOTERS}."
        )
    zookeeper, replicas = settings.get("zookeeper.connect"), settings.get("offsets.topic.replication.factor")
    if zookeeper is not None and (
        node not in FIRST_IDS or (replicas is not None and whole(replicas, 1, MAX_INT32) > 1)
    ):
        sign = "several replicas of the offsets" if node in FIRST_IDS else f"the id {node}"
        advice = f"keep one service without {zookeeper.source}, or {_LIST_VOTERS}"
        raise ConfigError(f"{zookeeper.source} with {sign} {_SEVERAL}: {advice}.")


def _log_dir(settings: Mapping[str, Setting]) -> str | None:
    logs, metadata = settings.get("log.dirs") or settings.get("log.dir"), settings.get("metadata.log.dir")
    directories = list(dict.fromkeys(path.rstrip("/") or "/" for path in (*items(logs), *items(metadata))))
    if len(directories) > 1:
        sources = " with ".join(setting.source for setting in (logs, metadata) if setting is not None)
        raise ConfigError(f"{sources} names {len(directories)} directories, but a node has all its data in one.")
    return next(iter(directories), None)


def _cluster_id(environment: Mapping[str, str]) -> str | None:
    for variable in CLUSTER_IDS:
        if value := environment.get(variable, "").strip():
            if not re.fullmatch(r"[!-~]{1,64}", value):
                raise ConfigError(f"{variable} is {value!r}, expected up to 64 ASCII characters without blanks.")
            return value
    return None


def _with_listed_topics(config: ClusterConfig, environment: Mapping[str, str]) -> ClusterConfig:
    """Add the topics of Wurstmeister's variable. Each character of its separator separates, as in a shell."""
    topics: dict[str, dict[str, object]] = {}
    separators = re.escape(environment.get(SEPARATOR) or ",")
    for item in filter(None, map(str.strip, re.split(f"[{separators}]", environment.get(CREATE_TOPICS, "")))):
        head, *options = re.split(r"\s+--config[=\s]+", item)
        found = re.fullmatch(r"([^:]+)(?::([0-9]{1,9})(?::([0-9]{1,9})(?::([^:]*))?)?)?", head)
        if found is None:
            raise ConfigError(f"{CREATE_TOPICS} has {item!r}, expected NAME:PARTITIONS:REPLICAS[:CLEANUP_POLICY].")
        name, partitions, replicas, policy = found.groups()
        configs = {"cleanup.policy": policy} if policy else {}
        configs |= {key: value for key, _, value in (option.partition("=") for option in options)}
        numbers = {key: int(text) for key, text in (("partitions", partitions), ("replication", replicas)) if text}
        topics.setdefault(name, {**numbers, "configs": configs})
    try:
        return with_topics(config, topics)
    except ConfigError as error:
        raise ConfigError(f"{CREATE_TOPICS} cannot be used: {error}") from None
