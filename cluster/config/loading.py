"""Reads a cluster file: one TOML file that describes a cluster.

    config = load("cluster.toml")              # or parse(text, name), or local(brokers=3)
    config.replication, config.node(1).address, config.data_of(config.node(1))

`toml_files` first checks each value by itself against the structs in `settings`, and then `rules` checks whether
the values fit together. The error is about the first problem found.

The returned configuration is complete and consistent, and no later code checks it again. To pass a configuration to
another process, encode it with `msgspec.json`.
"""

import re
from collections.abc import Iterator
from os import PathLike
from pathlib import Path

from msgspec.structs import replace

from ...client.arguments import config_texts
from ...client.user_text import expand_home
from .addresses import Endpoint, parse_address
from .listeners import complete_table
from .rules import problems
from .settings import (
    KAFKA_PORT,
    REGISTRY_PORT,
    Actor,
    BrokerSettings,
    ClusterConfig,
    ClusterOptions,
    Durability,
    Like,
    NodeConfig,
    Timing,
    TopicDefaults,
)
from .shipped import CONFIGS
from .toml_files import ConfigError, Problem, convert_toml, listed, parse_toml, read_toml, refuse
from .units import without_unit

__all__ = [
    "Actor",
    "BrokerSettings",
    "ClusterConfig",
    "ClusterOptions",
    "ConfigError",
    "Durability",
    "NodeConfig",
    "Timing",
    "TopicDefaults",
    "default_config_path",
    "load",
    "local",
    "parse",
]

MAX_BROKERS = 500  # on one machine: each is a process, so a port in place of the number would exhaust the machine


def default_config_path(name: str = "three-brokers") -> Path:
    """Return the path of a configuration that comes with Barnabas."""
    path = CONFIGS / f"{name.removesuffix('.toml')}.toml"
    if not path.is_file():
        shipped = listed(sorted(file.stem for file in CONFIGS.glob("*.toml")))
        raise ConfigError(f"no configuration called `{name}` comes with Barnabas, expected one of: {shipped}.")
    return path


def load(path: str | PathLike[str], like: Like | None = None, *, secure: bool | None = None) -> ClusterConfig:
    """Read a cluster file. `like` and `secure` replace those of the file before it is checked. Raises ConfigError if
    the file cannot be used.
    """
    return parse(read_toml(path, "a cluster file"), str(path), like, secure=secure)


def parse(
    text: str, name: str = "cluster.toml", like: Like | None = None, *, secure: bool | None = None
) -> ClusterConfig:
    """Read the text of a cluster file. Errors call the file `name`. Raises ConfigError if the text cannot be used."""
    document = parse_toml(name, text)
    settings = document.get("broker")
    if isinstance(settings, dict):
        document["broker"] = dict(_dotted_keys(settings))
    nodes = document.get("node")
    for node in nodes if isinstance(nodes, list) else ():
        _add_hosts(node)
    topics = document.get("topic")
    for topic in topics if isinstance(topics, list) else ():
        configs_as_text(topic)
    for table in document.values():
        if isinstance(table, dict):
            table.update({key: without_unit(key, value) for key, value in table.items() if isinstance(value, str)})
    options = document.setdefault("cluster", {})
    if like is not None and isinstance(options, dict):
        options["like"] = like
    if secure is not None and isinstance(options, dict):
        options["secure"] = secure
    if document.get("broker") or (isinstance(options, dict) and options.get("like") == "kafka"):
        config = _with_broker_table(name, text, document)
    else:
        config = convert_toml(name, text, document, ClusterConfig)
    config = _completed(config, document)
    for problem in problems(config):
        refuse(name, text, problem)
    return config


def _with_broker_table(name: str, text: str, document: dict[str, object]) -> ClusterConfig:
    """Convert a document that needs the table of broker configs. Most commands do not import this table."""
    from .broker_configs import BrokerConfigError, applied, take_from_document

    try:
        configs = take_from_document(document)
        return applied(convert_toml(name, text, document, ClusterConfig), configs)
    except BrokerConfigError as error:
        refuse(name, text, Problem(("broker", error.name), str(error).removesuffix(".")))


def local(brokers: int = 3, *, data: str = "barnabas-data", name: str = "barnabas") -> ClusterConfig:
    """Return the configuration of a cluster on free ports of this machine. Nodes 1 to `brokers` are brokers. The first
    three of them are controllers too, or only the first if there are fewer than three.
    """
    if brokers < 1:
        raise ConfigError(f"a cluster cannot have {brokers} brokers, expected at least 1.")
    if brokers > MAX_BROKERS:
        raise ConfigError(f"one machine cannot have {brokers} brokers, expected at most {MAX_BROKERS}.")
    controllers = 3 if brokers >= 3 else 1
    nodes = tuple(
        NodeConfig(id=number, actors=("controller", "broker") if number <= controllers else ("broker",))
        for number in range(1, brokers + 1)
    )
    return ClusterConfig(nodes=nodes, cluster=ClusterOptions(name=name, data=data))


def _completed(config: ClusterConfig, document: dict[str, object]) -> ClusterConfig:
    """Write addresses and paths in their full form. Other addresses that are missing get their node's host."""
    tables = document["node"]
    assert isinstance(tables, list)
    nodes: list[NodeConfig] = []
    for node, table in zip(config.nodes, tables, strict=True):
        address = parse_address(node.address)
        broadcast = parse_address(node.broadcast)
        kafka, advertised = parse_address(node.kafka), parse_address(node.advertised or "")
        if address is not None and "broadcast" not in table:
            broadcast = Endpoint(address.host, 0)
        if address is not None and node.is_broker and "kafka" not in table:
            kafka = Endpoint(address.host, 0 if address.is_loopback else KAFKA_PORT)
        http = parse_address(node.http)
        if address is not None and node.is_registry and "http" not in table:
            http = Endpoint(address.host, 0 if address.is_loopback else REGISTRY_PORT)
        nodes.append(
            replace(
                node,
                address=node.address if address is None else str(address),  # `rules` reports an invalid address
                broadcast=node.broadcast if broadcast is None else str(broadcast),
                kafka=node.kafka if kafka is None else kafka.plain,  # Kafka clients write addresses without a scheme
                advertised=node.advertised if advertised is None else advertised.plain,
                http=node.http if http is None else http.plain,
                data=node.data and expand_home(node.data),
            )
        )
    return replace(config, nodes=tuple(nodes)).with_data(expand_home(config.cluster.data))


def _dotted_keys(table: dict[str, object], before: str = "") -> Iterator[tuple[str, object]]:
    """Join nested tables to dotted keys: Kafka's names have dots, which TOML reads as tables within tables."""
    for key, value in table.items():
        name = f"{before}{key}"
        if isinstance(value, dict):
            yield from _dotted_keys(value, f"{name}.")
        else:
            yield name, value


def configs_as_text(topic: object) -> None:
    """Write the configs in a table of [[topic]] as Kafka does: with dotted names, and values as text without units."""
    if not (isinstance(topic, dict) and isinstance(topic.get("configs"), dict)):
        return
    configs = dict(_dotted_keys(topic["configs"]))
    plain = {name: value for name, value in configs.items() if isinstance(value, str | int | float)}
    texts = {name: str(without_unit(name, text)) for name, text in config_texts(plain).items()}
    topic["configs"] = configs | texts


def _add_hosts(node: object) -> None:
    """Let a port alone stand for an address: `kafka = 9092` means this port on the host of the node."""
    if not isinstance(node, dict):
        return
    address = parse_address(str(node.get("address")))
    host = "127.0.0.1" if address is None else address.host
    listeners = node.get("listener")
    for listener in listeners if isinstance(listeners, list) else ():
        complete_table(listener, host)
    for key in ("address", "broadcast", "kafka", "http"):
        if re.fullmatch(r"[0-9]{1,5}", str(node.get(key))):
            node[key] = f"{host}:{node[key]}"
