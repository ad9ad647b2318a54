"""Changes a configuration without a cluster file: for options of commands, fixtures and containers.

Each function returns a configuration that is checked like a file, or raises ConfigError.
"""

import re
from collections.abc import Mapping, Sequence

from msgspec.structs import asdict, replace

from .addresses import Endpoint
from .broker_configs import FIELDS, applied
from .link_ports import LOOPBACK
from .listeners import complete_table
from .loading import configs_as_text
from .rules import problems
from .settings import ClusterConfig, Listener, NodeConfig, Topic
from .toml_files import ConfigError, convert_table

Topics = Mapping[str, int | Mapping[str, object]] | Sequence[str]
"""Names with their partitions or with a table of [[topic]], or texts of the form NAME[:PARTITIONS[:REPLICAS]]."""

Listeners = Sequence[Mapping[str, object]]
"""Tables with the keys of [[node.listener]]."""


def with_broker_configs(config: ClusterConfig, configs: Mapping[str, object]) -> ClusterConfig:
    """Set broker configs by Kafka's names. Values may be text, as in `server.properties`."""
    config = applied(config, configs)
    try:
        return _checked(config)
    except ConfigError as error:
        sentence = str(error)
        for name in FIELDS.keys() & configs.keys():  # the caller has no cluster file, and does not know its keys
            table, key = FIELDS[name]
            sentence = sentence.replace(f"`{key}` in [{table}]", f"`{name}`")
        raise ConfigError(sentence) from None


def with_topics(config: ClusterConfig, topics: Topics) -> ClusterConfig:
    """Add topics to those of [[topic]]. One with the name of a listed topic changes only the values that it gives."""
    if isinstance(topics, Mapping):
        tables = [
            {**(given if isinstance(given, Mapping) else {"partitions": given}), "name": name}
            for name, given in topics.items()
        ]
    else:
        tables = [_topic_table(text) for text in topics]
    listed = {topic.name: asdict(topic) for topic in config.topics}
    added = []
    for table in tables:
        configs_as_text(table)
        name = str(table["name"])
        added.append(convert_table(listed.pop(name, {}) | table, Topic, f"topic {name}"))
    kept = (topic for topic in config.topics if topic.name in listed)
    return _checked(replace(config, topics=(*kept, *added)))


def _topic_table(text: str) -> dict[str, object]:
    found = re.fullmatch(r"([^:]+)(?::([0-9]{1,9}))?(?::([0-9]{1,9}))?", text)
    if found is None:
        raise ConfigError(f"a topic is given as {text!r}, expected NAME, NAME:PARTITIONS or NAME:PARTITIONS:REPLICAS.")
    numbers = {"partitions": found[2], "replication": found[3]}
    return {"name": found[1], **{key: int(number) for key, number in numbers.items() if number}}


def with_listeners(config: ClusterConfig, listeners: Listeners) -> ClusterConfig:
    """Give each broker these listeners. One with the name of a listener that the broker has replaces that one."""
    nodes = []
    for node in config.nodes:
        added = []
        for given in listeners if node.is_broker else ():
            table = dict(given)
            complete_table(table, node.endpoint.host)
            added.append(convert_table(table, Listener, "a listener"))
        kept = (each for each in node.listeners if each.name not in {new.name for new in added})
        nodes.append(replace(node, listeners=(*kept, *added)))
    return _checked(replace(config, nodes=tuple(nodes)))


def with_kafka_ports(config: ClusterConfig, first: int) -> ClusterConfig:
    """Let the broker of node N serve Kafka clients at port `first` + N - 1, or + N if there is a node 0."""
    nodes = (
        replace(node, kafka=_numbered(config, node, node.kafka_endpoint or node.endpoint, first))
        if node.is_broker
        else node
        for node in config.nodes
    )
    return _checked(replace(config, nodes=tuple(nodes)))


def with_metrics(config: ClusterConfig, first: int | None = None) -> ClusterConfig:
    """Let each broker and controller serve metrics: at ports that are numbered like those for Kafka clients, or else at
    its present port or a free one.
    """
    nodes = []
    for node in config.nodes:
        at = node.metrics_endpoint or Endpoint(LOOPBACK, 0)
        address = at.plain if first is None or node.is_client else _numbered(config, node, at, first)
        nodes.append(node if node.is_client else replace(node, metrics=address))
    return _checked(replace(config, nodes=tuple(nodes)))


def _numbered(config: ClusterConfig, node: NodeConfig, at: Endpoint, first: int) -> str:
    port = first + node.id - min(1, *(each.id for each in config.nodes))
    if not 0 < port < 65536:
        raise ConfigError(f"node {node.id} would get the port {port}, expected a port from 1 to 65535.")
    return Endpoint(at.host, port).plain


def with_registry(config: ClusterConfig, port: int | None = None) -> ClusterConfig:
    """Add a schema registry with the next node id, unless the cluster has one. `port` replaces its port."""
    node = config.registry or NodeConfig(id=max(node.id for node in config.nodes) + 1, actors=("registry",))
    if port is not None:
        if not 0 < port < 65536:
            raise ConfigError(f"the registry would get the port {port}, expected a port from 1 to 65535.")
        node = replace(node, http=f"{node.http.rpartition(':')[0]}:{port}")
    nodes = {each.id: each for each in (*config.nodes, node)}
    return _checked(replace(config, nodes=tuple(nodes.values())))


def with_secure(config: ClusterConfig, *, secure: bool) -> ClusterConfig:
    """Set `secure` of [cluster]."""
    return _checked(replace(config, cluster=replace(config.cluster, secure=secure)))


def with_request_log(config: ClusterConfig) -> ClusterConfig:
    """Let the brokers log the requests of Kafka clients, which they do if they allow faults."""
    return replace(config, cluster=replace(config.cluster, faults="allowed"))


def for_chaos(config: ClusterConfig) -> ClusterConfig:
    """Allow every kind of fault: in the nodes, and on the links between them."""
    return replace(config, cluster=replace(config.cluster, faults="allowed", links="proxied"))


def in_one_directory(config: ClusterConfig) -> ClusterConfig:
    """Put the data of every node into the cluster's data directory, so that a temporary cluster touches no other."""
    return replace(config, nodes=tuple(replace(node, data=None) for node in config.nodes))


def _checked(config: ClusterConfig) -> ClusterConfig:
    for problem in problems(config):
        raise ConfigError(problem.text.replace("on line {other}", "elsewhere in the cluster") + ".")
    return config
