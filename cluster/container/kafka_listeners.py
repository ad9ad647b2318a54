"""Finds the listeners of a broker in Kafka's configs: `listeners`, `advertised.listeners`, and their older forms."""

import socket
from collections.abc import Mapping
from typing import cast, get_args

from ...transport.endpoints import EVERY_INTERFACE
from ..config.addresses import Endpoint, parse_address
from ..config.settings import KAFKA_PORT, SecurityProtocol
from ..config.toml_files import ConfigError
from ..directory.layout import Listener
from .kafka_quorum import roles_of
from .kafka_variables import BITNAMI, Setting, items, whole

PLAINTEXT = "PLAINTEXT"
PROTOCOLS = get_args(SecurityProtocol)


def read_listeners(settings: Mapping[str, Setting]) -> tuple[list[Listener], dict[str, SecurityProtocol]]:
    """Return the listeners for clients, and the protocols of all listeners. Only a mere controller has no listener for
    clients. Raises ConfigError.
    """
    advertised = _endpoints(settings.get("advertised.listeners"))
    bound = _endpoints(settings.get("listeners")) or _default_listeners(settings, advertised)
    if unknown := advertised.keys() - bound.keys():
        source = settings["advertised.listeners"].source
        raise ConfigError(f"{source} has the listener {min(unknown)}, expected one of: {', '.join(bound)}.")
    protocols = _protocols(bound, settings)
    if roles_of(settings) == {"controller"}:
        return [], protocols
    controllers = items(settings.get("controller.listener.names")) or ["CONTROLLER"]
    for name in (*controllers, *items(settings.get("control.plane.listener.name"))):
        bound.pop(name.upper(), None)
    if not bound:
        raise ConfigError("all listeners are for controllers, expected one for clients.")
    if not advertised:
        name = PLAINTEXT if PLAINTEXT in bound else next(iter(bound))
        host = "localhost" if bound[name].is_wildcard and "listeners" not in settings else bound[name].host
        advertised = {name: _older_form(settings, "advertised.", Endpoint(host, bound[name].port))}
    return [_listener(name, at, advertised.get(name, at), protocols[name]) for name, at in bound.items()], protocols


def inter_broker_name(settings: Mapping[str, Setting], environment: Mapping[str, str]) -> str:
    """Return the name of the listener that other brokers would use."""
    name = settings.get("inter.broker.listener.name")
    protocols = (environment.get(f"{prefix}SECURITY_INTER_BROKER_PROTOCOL", "") for prefix in (BITNAMI, "KAFKA_"))
    return (name.value if name else next(filter(None, protocols), PLAINTEXT)).strip().upper()


def _listener(name: str, bound: Endpoint, told: Endpoint, protocol: SecurityProtocol) -> Listener:
    """As in Java, each way to write "all interfaces" means both address families."""
    address = Endpoint(EVERY_INTERFACE, bound.port) if bound.is_wildcard else bound
    host = socket.gethostname() if told.is_wildcard else told.host
    return Listener(name, address.plain, f"{host}:{told.port}", protocol)


def _default_listeners(settings: Mapping[str, Setting], advertised: Mapping[str, Endpoint]) -> dict[str, Endpoint]:
    """Confluent's image listens at the advertised ports. Bitnami's has Kafka's default."""
    if not advertised or (
        list(advertised) == [PLAINTEXT] and ("port" in settings or BITNAMI in settings["advertised.listeners"].source)
    ):
        return {PLAINTEXT: _older_form(settings, "", Endpoint(EVERY_INTERFACE, KAFKA_PORT))}
    return {name: Endpoint(EVERY_INTERFACE, endpoint.port) for name, endpoint in advertised.items()}


def _older_form(settings: Mapping[str, Setting], prefix: str, default: Endpoint) -> Endpoint:
    """Return the address of `host.name` and `port`, which Kafka had before its version 3."""
    host, port = settings.get(f"{prefix}host.name"), settings.get(f"{prefix}port")
    number = default.port if port is None else whole(port, 1, 65535)
    if host is None:
        return Endpoint(default.host, number)
    endpoint = parse_address(f"[{host.value.strip('[]')}]:{number}" if "::" in host.value else f"{host.value}:{number}")
    if endpoint is None:
        raise ConfigError(f"{host.source} is {host.value!r}, expected the name or the address of a host.")
    return endpoint


def _endpoints(setting: Setting | None) -> dict[str, Endpoint]:
    found: dict[str, Endpoint] = {}
    source = "" if setting is None else setting.source
    for item in items(setting):
        name, _, address = item.partition("://")
        endpoint = parse_address(EVERY_INTERFACE + address if address.startswith(":") else address)
        if not (name and name.isascii()) or endpoint is None or endpoint.port == 0:
            raise ConfigError(f"{source} has {item!r}, expected NAME://HOST:PORT with a port from 1 to 65535.")
        if name.upper() in found:
            raise ConfigError(f"{source} has the listener {name} twice, expected each name once.")
        found[name.upper()] = endpoint
    return found


def _protocols(bound: Mapping[str, Endpoint], settings: Mapping[str, Setting]) -> dict[str, SecurityProtocol]:
    pairs = (item.upper().partition(":") for item in items(settings.get("listener.security.protocol.map")))
    mapped = {name.strip(): protocol.strip() for name, _, protocol in pairs}
    protocols = {name: mapped.get(name, name if name in PROTOCOLS else PLAINTEXT) for name in bound}
    for name, protocol in protocols.items():
        if protocol not in PROTOCOLS:
            raise ConfigError(f"the listener {name} uses {protocol!r}, expected one of: {', '.join(PROTOCOLS)}.")
    return cast(dict[str, SecurityProtocol], protocols)
