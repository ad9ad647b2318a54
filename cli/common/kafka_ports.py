"""Tells how Kafka clients reach a cluster: as lines, as JSON and as variables. It names files, never passwords."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from ...cluster.config.listeners import preferred_mechanism
from ...cluster.config.settings import FIRST_USER, Listener
from ...cluster.directory.layout import FormattedCluster
from ...cluster.directory.secret_files import SecretFiles


class KafkaPort(NamedTuple):
    """The facts about a listener that a client needs."""

    name: str
    address: str
    protocol: str
    mechanisms: tuple[str, ...]
    client_certificate: bool  # whether the listener requires one
    ca_file: str | None  # None: without TLS, or the certificate is the user's own
    user: str | None  # None: the cluster has made no user for this listener
    password_file: str | None  # None without `user`


def port_of(formatted: FormattedCluster, listener: Listener) -> KafkaPort:
    files = SecretFiles(formatted.directory)
    first = formatted.config.cluster.secure and listener.has_sasl and preferred_mechanism(listener) != "OAUTHBEARER"
    return KafkaPort(
        listener.name,
        listener.advertised,
        listener.protocol,
        listener.mechanisms,
        listener.client_auth == "required",
        str(files.authority) if listener.has_tls and listener.certificate is None else None,
        FIRST_USER if first else None,
        str(files.password) if first else None,
    )


def with_protocol(listener: Listener) -> str:
    """Return the advertised address, after its protocol unless that is PLAINTEXT."""
    return listener.advertised if listener.protocol == "PLAINTEXT" else f"{listener.protocol}://{listener.advertised}"


def lines(formatted: FormattedCluster) -> Iterator[str]:
    """Yield a line for each listener, and for a secure cluster the settings of confluent-kafka as a Python program."""
    listeners = formatted.kafka_listeners.values()
    for listener in listeners:
        needs = [] if listener.name == listener.protocol else [f"listener {listener.name}"]
        needs += [] if listener.protocol == "PLAINTEXT" else [listener.protocol]
        needs += [" or ".join(listener.mechanisms)] if listener.has_sasl else []
        needs += ["client certificate"] if listener.client_auth == "required" else []
        details = f" ({', '.join(needs)})" if needs else ""
        yield f"for Kafka clients{details}: {formatted.bootstrap_servers[listener.name]}"
    for listener in listeners:
        port = port_of(formatted, listener)
        if port.user is not None and not port.client_certificate:
            yield "for confluent-kafka:"
            yield "config = {"
            yield from (f"    {name!r}: {value!r}," for name, value in _settings(formatted, listener).items())
            yield f"    'sasl.password': open({port.password_file!r}).read().strip(),"
            yield "}"
            return


def variables(formatted: FormattedCluster) -> dict[str, str]:
    """Return the settings of the first listener as KAFKA_SECURITY_PROTOCOL and so on. If there are several listeners,
    each also has its own, such as KAFKA_NAME_BOOTSTRAP_SERVERS.
    """
    listeners = list(formatted.kafka_listeners.values())
    named = [(f"KAFKA_{listener.name}", listener) for listener in listeners if len(listeners) > 1]
    found: dict[str, str] = {}
    for prefix, listener in (*named, *(("KAFKA", first) for first in listeners[:1])):
        settings = _settings(formatted, listener) | {"sasl.password.file": port_of(formatted, listener).password_file}
        found |= {re.sub("[.-]", "_", f"{prefix}_{name}").upper(): value for name, value in settings.items() if value}
    return found


def _settings(formatted: FormattedCluster, listener: Listener) -> dict[str, str]:
    """Return the configs of librdkafka, without the password."""
    port = port_of(formatted, listener)
    settings = {
        "bootstrap.servers": formatted.bootstrap_servers[listener.name],
        "security.protocol": None if listener.protocol == "PLAINTEXT" else listener.protocol,
        "ssl.ca.location": port.ca_file,
        "sasl.mechanism": None,
        "sasl.username": port.user,
    }
    if listener.has_sasl:
        static = port.user is None and (listener.users or listener.users_file)
        settings["sasl.mechanism"] = "PLAIN" if static else preferred_mechanism(listener)
    return {name: value for name, value in settings.items() if value is not None}
