"""Reads the configuration of a single broker from the `KAFKA_` variables of Kafka's container images.

Variables that only tune Kafka are ignored. Variables are refused if ignoring them would mislead: a listener that should
be encrypted would be open, and the nodes of a cluster would each become a cluster of their own.
"""

import socket
from collections.abc import Mapping
from pathlib import Path

from msgspec.structs import asdict, replace

from ..config.addresses import Endpoint, parse_address
from ..config.loading import ConfigError, local
from ..config.overrides import VARIABLES, with_variables
from ..config.settings import KAFKA_PORT, NodeConfig
from ..directory.layout import FormattedCluster, Listener, read_formatted
from .supervisor import prepare

LISTENERS = "KAFKA_LISTENERS"
ADVERTISED = "KAFKA_ADVERTISED_LISTENERS"
CONTROLLER_NAMES = "KAFKA_CONTROLLER_LISTENER_NAMES"
PROTOCOLS = "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"
VOTERS = ("KAFKA_CONTROLLER_QUORUM_VOTERS", "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS")
ROLES = "KAFKA_PROCESS_ROLES"
ALL_INTERFACES = "0.0.0.0"
SECURED = {"SSL", "SASL_PLAINTEXT", "SASL_SSL"}


class _ContainerCluster(FormattedCluster, frozen=True):
    """A cluster whose broker has the listeners of the environment. They are not stored: each start reads them."""

    listeners: tuple[Listener, ...] = ()

    def listeners_of(self, node: NodeConfig) -> tuple[Listener, ...]:
        return self.listeners


def prepare_broker(environment: Mapping[str, str], data: str) -> FormattedCluster:
    """Format a cluster of one node in the directory `data`. Raises ConfigError or ClusterRefused."""
    environment = {name: value for name, value in environment.items() if value.strip()}  # compose sets unset ones empty
    _refuse_several_nodes(environment)
    listeners = read_listeners(environment)
    config = with_variables(local(1, data=data), environment)
    if (stored := read_formatted(Path(data))) is not None:
        config = config.with_level(stored.config.cluster.level)
    node = replace(config.nodes[0], kafka=listeners[0].address, advertised=listeners[0].advertised)
    return _ContainerCluster(**asdict(prepare(replace(config, nodes=(node,)))), listeners=listeners)


def ignored_variables(environment: Mapping[str, str]) -> list[str]:
    """Return the names of the `KAFKA_` variables that change nothing, sorted."""
    used = {LISTENERS, ADVERTISED, CONTROLLER_NAMES, PROTOCOLS, *VARIABLES}
    return sorted(name for name in environment if name.startswith("KAFKA_") and name not in used)


def read_listeners(environment: Mapping[str, str]) -> tuple[Listener, ...]:
    """Return the listeners for clients, at least one. Raises ConfigError."""
    bound, advertised = _endpoints(environment, LISTENERS), _endpoints(environment, ADVERTISED)
    if not bound:
        advertised = advertised or {"PLAINTEXT": Endpoint("localhost", KAFKA_PORT)}
        bound = {name: Endpoint(ALL_INTERFACES, endpoint.port) for name, endpoint in advertised.items()}
    if unknown := advertised.keys() - bound.keys():
        raise ConfigError(f"{ADVERTISED} has the listener {min(unknown)}, expected only names from {LISTENERS}.")
    controllers = _items(environment.get(CONTROLLER_NAMES, "CONTROLLER").upper())
    pairs = (item.partition(":") for item in _items(environment.get(PROTOCOLS, "").upper()))
    protocols = {name.strip(): protocol.strip() for name, _, protocol in pairs}
    listeners = []
    for name, endpoint in bound.items():
        if name in controllers:
            continue
        protocol = protocols.get(name, name if name in SECURED else "PLAINTEXT")
        if protocol != "PLAINTEXT":
            raise ConfigError(f"the listener {name} uses {protocol}, but Barnabas supports only PLAINTEXT.")
        told = advertised.get(name, endpoint)
        host = socket.gethostname() if told.is_wildcard else told.host
        listeners.append(Listener(name, endpoint.plain, f"{host}:{told.port}"))
    if not listeners:
        raise ConfigError(f"{LISTENERS} has only listeners for controllers, expected one for clients.")
    return tuple(listeners)


def _endpoints(environment: Mapping[str, str], variable: str) -> dict[str, Endpoint]:
    found: dict[str, Endpoint] = {}
    for item in _items(environment.get(variable, "")):
        name, _, address = item.partition("://")
        endpoint = parse_address(ALL_INTERFACES + address if address.startswith(":") else address)
        if not (name and name.isascii()) or endpoint is None or endpoint.port == 0:
            raise ConfigError(f"{variable} has {item!r}, expected NAME://HOST:PORT with a port from 1 to 65535.")
        if name.upper() in found:
            raise ConfigError(f"{variable} has the listener {name} twice, expected each name once.")
        found[name.upper()] = endpoint
    return found


def _refuse_several_nodes(environment: Mapping[str, str]) -> None:
    several = [name for name in VOTERS if len(_items(environment.get(name, ""))) > 1]
    if len(_items(environment.get(ROLES, ""))) == 1:
        several.append(ROLES)
    if several:
        raise ConfigError(
            f"{several[0]} describes a cluster of several nodes, but variables configure only a single one: run each "
            "node with `barnabas node` and a cluster file."
        )


def _items(text: str) -> list[str]:
    return [item.strip() for item in text.split(",") if item.strip()]
