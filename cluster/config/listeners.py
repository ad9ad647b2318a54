"""Completes the Kafka listeners of a node: with the one at its `kafka` address, and with the defaults in [broker]."""

import re
from collections.abc import Mapping
from os import PathLike, fspath
from pathlib import Path

from msgspec.structs import replace

from ...actors.metadata.authorizer import AUTHORIZER
from ...client.user_text import expand_home
from ...transport.pem import is_pem_text
from .addresses import parse_address
from .settings import ClusterConfig, Listener, Mechanism, NodeConfig, SecurityProtocol

PASSWORD_MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
MECHANISMS = "sasl.enabled.mechanisms"
JWKS_URL = "sasl.oauthbearer.jwks.endpoint.url"

_PATHS = ("certificate", "key", "key_password_file", "ca", "ca_password_file", "users_file", "jwks")


def listeners_of(config: ClusterConfig, node: NodeConfig) -> tuple[Listener, ...]:
    """Return all listeners of a node, each `with_defaults`. The one at `kafka` is named like its protocol."""
    protocol: SecurityProtocol = "SASL_SSL" if config.cluster.secure else "PLAINTEXT"
    first = () if node.kafka_endpoint is None else (Listener(protocol, node.kafka, node.advertised or "", protocol),)
    return tuple(with_defaults(listener, config.broker.given) for listener in (*first, *node.listeners))


def with_defaults(listener: Listener, configs: Mapping[str, str]) -> Listener:
    """Fill in what a listener leaves open, from these broker configs."""
    listener = replace(listener, advertised=listener.advertised or listener.address)
    if listener.protocol == "SSL":  # as in Kafka, these configs do not apply to SASL_SSL
        listener = replace(
            listener,
            client_auth=listener.client_auth or configs.get("ssl.client.auth"),
            principal_rules=listener.principal_rules or configs.get("ssl.principal.mapping.rules"),
        )
    if not listener.has_sasl:
        return listener
    jwks = listener.jwks or re.sub(r"^file:(//(?=/))?", "", configs.get(JWKS_URL, "")) or None
    enabled = [name for name in listed_in(configs, MECHANISMS) if name != "GSSAPI"]  # Kafka's default chooses nothing
    reauth_ms = max(0, int(configs.get("connections.max.reauth.ms", 0)))
    return replace(
        listener,
        mechanisms=tuple(listener.mechanisms or enabled or (*PASSWORD_MECHANISMS, *(["OAUTHBEARER"] if jwks else []))),
        jwks=jwks,
        audience=listener.audience or listed_in(configs, "sasl.oauthbearer.expected.audience"),
        issuer=listener.issuer or configs.get("sasl.oauthbearer.expected.issuer"),
        reauth_ms=reauth_ms if listener.reauth_ms is None else listener.reauth_ms,
    )


def preferred_mechanism(listener: Listener) -> Mechanism:
    """Return the mechanism for a user of the cluster, at a listener with SASL that has its defaults."""
    return min(listener.mechanisms, key=("SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN", "OAUTHBEARER").index)


def listed_in(configs: Mapping[str, str], name: str) -> tuple[str, ...]:
    """Return the items of a broker config that is a list."""
    return tuple(filter(None, map(str.strip, configs.get(name, "").split(","))))


def complete_table(table: object, host: str) -> None:
    """Write a table of [[node.listener]] in its full form, for a node on this host: with its name, with a host in its
    address, and with absolute paths. Values of a wrong type stay, and the conversion reports them.
    """
    if not isinstance(table, dict):
        return
    if table.get("protocol", "PLAINTEXT") in ("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"):
        table.setdefault("name", table.get("protocol", "PLAINTEXT"))
    if isinstance(table.get("name"), str):
        table["name"] = table["name"].upper()  # as in Kafka
    if re.fullmatch(r"[0-9]{1,5}", str(table.setdefault("address", 0))):
        table["address"] = f"{host}:{table['address']}"
    for key in ("address", "advertised"):
        if endpoint := parse_address(str(table.get(key))):
            table[key] = endpoint.plain
    for key in ("mechanisms", "audience"):
        if isinstance(table.get(key), str):
            table[key] = [table[key]]
    for key in _PATHS:
        value = fspath(table[key]) if isinstance(table.get(key), PathLike) else table.get(key)
        if isinstance(value, str) and value and not is_pem_text(value):
            table[key] = str(Path(expand_home(value)).absolute())


def open_port_warning(config: ClusterConfig) -> str | None:
    """Return a sentence if the cluster protects its Kafka ports but not its native ports."""
    protected = any(listener.protocol != "PLAINTEXT" for node in config.nodes for listener in node.listeners)
    if config.cluster.secure or not (protected or config.broker.given.get(AUTHORIZER)):
        return None
    return (
        "TLS, logins and ACLs apply only to Kafka clients here: the native port of each node stays open, and its "
        "clients may do everything. `secure = true` in [cluster] protects it too."
    )
