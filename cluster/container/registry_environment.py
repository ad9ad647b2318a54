"""Reads a schema registry from the variables of Confluent's image, for `barnabas container`.

This registry runs beside the broker of the same container; `registry_service` reads one without a broker. A variable is
obeyed, or known to be harmless, or refused: an unknown one may decide who has access or where the schemas are.
"""

import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from ...transport.endpoints import EVERY_INTERFACE, host_and_port
from ..config.addresses import Endpoint, parse_address
from ..config.settings import REGISTRY_PORT
from ..config.toml_files import ConfigError
from ..directory.layout import Listener
from .kafka_variables import Refusals, Setting, items, whole

PREFIX = "SCHEMA_REGISTRY_"
SERVERS = "KAFKASTORE_BOOTSTRAP_SERVERS"
ZOOKEEPER = "KAFKASTORE_CONNECTION_URL"

_SWITCHES = {"LISTENERS", "HOST_NAME", SERVERS, ZOOKEEPER}  # only a registry's own service has these
_OF_OTHERS = re.compile(r"URL|(\w+_)?(SERVICE_(HOST|PORT\w*)|PORT_[0-9]+_TCP\w*)")  # for clients, and from Kubernetes
_JAVA = re.compile(r"(HEAP_|JVM_PERFORMANCE_|JMX_)?OPTS")
_HARMLESS = re.compile(
    r"HOST_NAME|(HOST_)?PORT|DEBUG|(LOG4J|JMX|METRICS?|CUB|SCHEMA_CACHE|THREAD_POOL|LEADER_(CONNECT|READ))_\w+"
    r"|(KAFKAGROUP|LEADER_ELECTION|TOOLS_LOG4J)_\w+"
    r"|KAFKASTORE_(TOPIC_REPLICATION_FACTOR|(INIT_)?TIMEOUT(_MS)?|GROUP_ID|WRITE_MAX_RETRIES)"
    r"|KAFKASTORE_(SECURITY_PROTOCOL|(SASL|SSL)_\w+)"  # the registry uses the native port of its broker
    r"|(SCHEMA_REGISTRY_)?GROUP_ID|COMPRESSION_ENABLE|IDLE_TIMEOUT_MS|SHUTDOWN_GRACEFUL_MS|REQUEST_LOGGER_NAME"
)
_NO_SECURITY = "it has no encryption or authentication"
_LEVEL = "set the level with `PUT /config`"
FIXED = {  # the only value that the registry has, and what to say about another
    "KAFKASTORE_TOPIC": ("_schemas", "it has no other topic"),
    "INTER_INSTANCE_PROTOCOL": ("http", _NO_SECURITY),
    "SCHEMA_REGISTRY_INTER_INSTANCE_PROTOCOL": ("http", _NO_SECURITY),
    "AUTHENTICATION_METHOD": ("NONE", _NO_SECURITY),
    "SCHEMA_COMPATIBILITY_LEVEL": ("BACKWARD", _LEVEL),
    "AVRO_COMPATIBILITY_LEVEL": ("BACKWARD", _LEVEL),
    "LEADER_ELIGIBILITY": ("true", "it always accepts writes"),
    "MASTER_ELIGIBILITY": ("true", "it always accepts writes"),
    "MODE_MUTABILITY": ("true", "it lets every client change the mode"),
}


class RegistrySettings(NamedTuple):
    """The settings of a schema registry in an environment."""

    http: Endpoint | None  # None: it asks for no registry
    harmless: list[str]  # variables without an effect


def read_registry(
    environment: Mapping[str, str], listeners: Sequence[Listener], *, alone: bool = True
) -> RegistrySettings:
    """Read the variables for a registry beside a broker with these listeners, which may be `alone` in its cluster.
    Raises ConfigError.
    """
    given, refusals, http = variables_in(environment), Refusals(), None
    if _SWITCHES.isdisjoint(given):
        return RegistrySettings(None, [setting.source for setting in given.values()])
    if not alone:
        variable = given[min(_SWITCHES & given.keys())].source
        raise ConfigError(
            f"{variable} asks for a registry, which only a single broker has beside it: give the {PREFIX} variables a "
            "service of their own."
        )
    with refusals:
        http = (
            listener_at(given.pop("LISTENERS")) if "LISTENERS" in given else default_listener(given.pop("PORT", None))
        )
        if any(host_and_port(listener.address)[1] == http.port for listener in listeners):
            raise ConfigError(f"the registry and the broker both have the port {http.port}: change {PREFIX}LISTENERS.")
    with refusals:
        _check_servers(given.pop(SERVERS, None), listeners)
    for name, setting in given.items():
        with refusals:
            check_variable(name, setting)
    refusals.raise_all()
    return RegistrySettings(http, [setting.source for name, setting in given.items() if name not in FIXED])


def variables_in(environment: Mapping[str, str]) -> dict[str, Setting]:
    """Return the settings of a registry by their names without the prefix."""
    given = {
        name: Setting(variable, value.strip())
        for variable, value in sorted(environment.items())
        if (name := variable.removeprefix(PREFIX)) != variable and value.strip() and not _OF_OTHERS.fullmatch(name)
    }
    for name in [name for name in given if name.endswith("PORT") and given[name].value.startswith("tcp://")]:
        del given[name]  # Kubernetes sets these too
    return given


def default_listener(port: Setting | None) -> Endpoint:
    return Endpoint(EVERY_INTERFACE, REGISTRY_PORT if port is None else whole(port, 1, 65535))


def listener_at(listeners: Setting) -> Endpoint:
    scheme, _, address = listeners.value.removesuffix("/").partition("://")
    endpoint = parse_address(EVERY_INTERFACE + address if address.startswith(":") else address)
    if scheme.lower() != "http" or endpoint is None or endpoint.port == 0:
        raise ConfigError(
            f"{listeners.source} is {listeners.value!r}, expected one http://HOST:PORT with a port from 1 to 65535."
        )
    return Endpoint(EVERY_INTERFACE, endpoint.port) if endpoint.is_wildcard else endpoint


def _check_servers(servers: Setting | None, listeners: Sequence[Listener]) -> None:
    """The schemas must not end up in another cluster than the one that the variable names."""
    own = {place.lower() for listener in listeners for place in (listener.address, listener.advertised)}
    ports = {host_and_port(listener.address)[1] for listener in listeners}
    for item in items(servers):
        scheme, _, address = item.rpartition("://")
        endpoint = parse_address(address)
        if re.match("(?i)SSL|SASL", scheme) and all(each.protocol != scheme.upper() for each in listeners):
            raise ConfigError(f"{PREFIX}{SERVERS} has {item!r}, but no listener of this container uses {scheme}.")
        if address.lower() not in own and not (endpoint and endpoint.is_loopback and endpoint.port in ports):
            raise ConfigError(
                f"{PREFIX}{SERVERS} has {item!r}, which is not a listener of this container, but the container has "
                "the settings or the data of a broker: remove them, if it is to be only a registry."
            )


def check_variable(name: str, setting: Setting) -> None:
    """Raise ConfigError unless a variable that is not obeyed is harmless."""
    variable, value = setting
    if name in FIXED:
        only, why = FIXED[name]
        if value != only and (name == "KAFKASTORE_TOPIC" or value.lower() != only.lower()):
            raise ConfigError(f"{variable} is {value!r}, but this registry knows only {only}: {why}.")
    elif not (_HARMLESS.fullmatch(name) or (_JAVA.fullmatch(name) and not re.search(r"security|\.ssl", value))):
        raise ConfigError(
            f"{variable} is not supported, and may decide about access or data: remove it, if the registry may serve "
            "every client."
        )
