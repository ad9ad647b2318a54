"""Writes the settings with which Python's Kafka libraries reach a cluster, and creates the users that they name."""

import os
import ssl
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, get_args

from ...actors.errors import ErrorCode
from ...client import Admin
from ...client.errors import Refused
from ...client.user_text import expand_home
from ...transport.tls_context import certificates_in, leads_to_root
from ..config.listeners import preferred_mechanism
from ..config.settings import FIRST_USER, Library, Listener, Mechanism
from ..directory.layout import ClusterRefused, FormattedCluster
from ..directory.own_secrets import read_secret
from ..directory.secret_files import SecretFiles
from ..node.login_settings import static_users, tls_settings
from .backends import NotPossible
from .readiness import await_metadata, catch_up

_OF_LIBRDKAFKA = {"sasl_plain_username": "sasl.username", "sasl_plain_password": "sasl.password"}


def client_config(
    formatted: FormattedCluster,
    admin: Callable[[], Admin],
    passwords: dict[str, str],
    client: Library,
    user: str | None = None,
    *,
    listener: str | None = None,
    mechanism: Mechanism | None = None,
    password: str | None = None,
    ca: str | os.PathLike[str] | None = None,
) -> dict[str, Any]:
    """Do the work of `Cluster.client_config`. `passwords` has those of the users that earlier calls have created."""
    if client not in get_args(Library):
        raise ValueError(f"client is {client!r}, expected one of: {', '.join(get_args(Library))}")
    if client == "schema-registry":
        if listener is not None or mechanism is not None:
            raise ValueError("the schema registry has no listener and no mechanism")
        return _of_registry(formatted, admin, passwords, user, password, ca)
    with_password = user is not None or password is not None
    chosen = _chosen(formatted, listener, mechanism, with_password)
    config: dict[str, Any] = {"bootstrap_servers": formatted.bootstrap_servers[chosen.name]}
    if chosen.protocol != "PLAINTEXT":
        config["security_protocol"] = chosen.protocol
    if chosen.has_tls:
        config |= _trust(client, _trusted(formatted, chosen, ca))
    if chosen.has_sasl:
        static = static_users(chosen) if mechanism in (None, "PLAIN") and "PLAIN" in chosen.mechanisms else {}
        if user is None:
            user = FIRST_USER if formatted.config.cluster.secure else next(iter(static), FIRST_USER)
        config["sasl_mechanism"] = "PLAIN" if user in static else mechanism or preferred_mechanism(chosen)
        if config["sasl_mechanism"] != "OAUTHBEARER":
            if user in static:
                password = static[user] if password is None else password
            else:
                password = _password(formatted, admin, passwords, user, password)
            config |= {"sasl_plain_username": user, "sasl_plain_password": password}
    if client == "confluent-kafka":
        return {_OF_LIBRDKAFKA.get(key, key.replace("_", ".")): value for key, value in config.items()}
    return config | {"bootstrap_servers": config["bootstrap_servers"].split(",")}


def _of_registry(
    formatted: FormattedCluster,
    admin: Callable[[], Admin],
    passwords: dict[str, str],
    user: str | None,
    password: str | None,
    ca: str | os.PathLike[str] | None,
) -> dict[str, Any]:
    """The registry of a cluster that is not secure needs no login, whichever user the Kafka clients have."""
    if formatted.registry is None:
        raise NotPossible("this cluster has no schema registry: give registry=True")
    if not formatted.config.cluster.secure:
        return {"url": formatted.registry}
    user = FIRST_USER if user is None else user
    if ":" in user:
        raise ValueError(f"the user {user!r} cannot log in at the registry: HTTP Basic allows no colon in a name")
    return {
        "url": formatted.registry,
        "ssl.ca.location": str(SecretFiles(formatted.directory).authority if ca is None else _authority_file(ca)),
        "basic.auth.user.info": f"{user}:{_password(formatted, admin, passwords, user, password)}",
    }


def _chosen(formatted: FormattedCluster, name: str | None, mechanism: str | None, with_password: bool) -> Listener:
    """Return the first of the listeners that fit: one with passwords, else one whose settings are complete."""
    listeners = formatted.kafka_listeners
    if not listeners:
        raise NotPossible('no node of this cluster serves Kafka clients: give one an address instead of kafka = "none"')
    if name is not None and name.upper() not in listeners:
        raise ValueError(f"listener is {name!r}, expected one of: {', '.join(listeners)}")
    if with_password and mechanism == "OAUTHBEARER":
        raise ValueError("OAUTHBEARER takes no user and no password: the client's token names the user")
    fitting = [
        each
        for each in (listeners.values() if name is None else [listeners[name.upper()]])
        if (mechanism is None or mechanism in each.mechanisms) and (_takes_passwords(each) or not with_password)
    ]
    if not fitting:
        subject = "this cluster has no listener with" if name is None else f"the listener {name} has no"
        raise ValueError(f"{subject} {mechanism or 'login by password'}: see `secure=` and `listeners=` of Cluster")

    def rank(each: Listener) -> tuple[bool, ...]:
        incomplete = each.client_auth == "required" or each.mechanisms == ("OAUTHBEARER",)
        return incomplete, not each.has_sasl, not (each.has_tls or each.has_sasl)

    return min(fitting, key=rank)


def _takes_passwords(listener: Listener) -> bool:
    return any(mechanism != "OAUTHBEARER" for mechanism in listener.mechanisms)


def _trusted(formatted: FormattedCluster, listener: Listener, ca: str | os.PathLike[str] | None) -> Path | str:
    """Return the authorities that a client must trust: a file in PEM, or text in PEM."""
    if ca is not None:
        return _authority_file(ca)
    if listener.certificate is None:
        return SecretFiles(formatted.directory).authority
    every = (each for node in formatted.config.brokers for each in formatted.listeners_of(node))
    stores = [tls_settings(formatted.config, each) for each in every if each.name == listener.name]
    certificates = "".join(dict.fromkeys(map(certificates_in, stores)))
    if not leads_to_root(stores[0], certificates):
        raise ValueError(
            f"the authority that has signed the certificate of the listener {listener.name} is not known: give its "
            "file as `ca=`, or as `ca` of the listener"
        )
    return certificates


def _authority_file(ca: str | os.PathLike[str]) -> Path:
    """Check the file here, since the errors of the libraries do not name it."""
    path = Path(expand_home(os.fspath(ca))).absolute()
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(path)
    except OSError as error:
        problem = "has no certificate in PEM" if isinstance(error, ssl.SSLError) else "cannot be read"
        raise ValueError(f"ca is {path}, which {problem}") from None
    return path


def _trust(client: Library, trusted: Path | str) -> Mapping[str, object]:
    if client == "confluent-kafka":
        return {"ssl_ca_location": str(trusted)} if isinstance(trusted, Path) else {"ssl_ca_pem": trusted}
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if isinstance(trusted, Path):
        context.load_verify_locations(trusted)
    else:
        context.load_verify_locations(cadata=trusted)
    return {"ssl_context": context}


def _password(
    formatted: FormattedCluster, admin: Callable[[], Admin], passwords: dict[str, str], user: str, given: str | None
) -> str:
    """Return the password of a user of the cluster, and create the user if it does not exist."""
    if user == FIRST_USER and formatted.config.cluster.secure:
        return read_secret(SecretFiles(formatted.directory).password) if given is None else given
    known = passwords.get(user) if given is None else given
    if not any(each.name == user for each in admin().list_users()):
        password = os.urandom(16).hex() if known is None else known
        try:
            admin().create_user(user, password)
            known = passwords[user] = password
        except Refused as refused:
            if refused.code is not ErrorCode.DUPLICATE_RESOURCE:  # else the list came from a broker that is behind
                raise
            catch_up(admin())
        await_metadata(admin())
    if known is None:
        raise ClusterRefused(f"the user {user!r} exists, and its password is not known here: give `password=`.")
    return known
