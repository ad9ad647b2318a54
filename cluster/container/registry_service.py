"""Reads a schema registry that is a service of its own, from the variables of Confluent's image.

As beside a broker, a variable is obeyed, or known to be harmless, or refused. Those for Kafka's clients, which begin
with KAFKASTORE_, are harmless unless they name Java classes, or limit what a connection or the topic may be.
"""

import re
from collections.abc import Mapping
from typing import NamedTuple, get_args

from ...actors.clients.leadership_cache import may_appear
from ...registry.kafka_link import Login
from ...registry.records import LEVELS
from ...registry.shared_log import Store
from ...transport.changing_files import UnusableFile
from ...transport.cross_origin import CrossOrigin
from ...transport.endpoints import is_address
from ..config.addresses import Endpoint
from ..config.settings import Like
from ..config.toml_files import ConfigError
from .client_login import client_login
from .container_data import locator
from .kafka_variables import Refusals, Setting, dotted, items, whole
from .registry_environment import FIXED, PREFIX, SERVERS, check_variable, default_listener, listener_at, variables_in

LIKE = "BARNABAS_REGISTRY_LIKE"

_STORE = "KAFKASTORE_"
_NOT_FOR_CLIENTS = re.compile(r"CLASS|HANDLERS|TOPIC_CONFIG|CIPHER")
_OF_LOGIN = re.compile(
    r"KAFKASTORE_(SECURITY_PROTOCOL|SASL_(MECHANISM|JAAS_CONFIG)|SSL_(KEY_PASSWORD|ENDPOINT_IDENTIFICATION_ALGORITHM"
    r"|(KEY|TRUST)STORE_(LOCATION|PASSWORD|TYPE|KEY|CERTIFICATE_CHAIN|CERTIFICATES)))"
)
_CROSS_ORIGIN = {  # the header of each variable, and its default
    "ACCESS_CONTROL_ALLOW_METHODS": ("Access-Control-Allow-Methods", "GET,POST,HEAD"),
    "ACCESS_CONTROL_ALLOW_HEADERS": ("Access-Control-Allow-Headers", "X-Requested-With,Content-Type,Accept,Origin"),
    "ACCESS_CONTROL_EXPOSE_HEADERS": ("Access-Control-Expose-Headers", ""),
}


class RegistryAlone(NamedTuple):
    """The settings of the service."""

    listeners: list[Endpoint]
    store: Store
    cross_origin: CrossOrigin | None  # None: no page of another origin may call it
    like: str  # as in a cluster file
    harmless: list[str]  # variables without an effect


def read_registry_alone(environment: Mapping[str, str]) -> RegistryAlone:
    """Raises ConfigError, which names all variables that are refused."""
    given, refusals = variables_in(environment), Refusals()
    store, listeners, cross_origin = Store(()), [], None
    with refusals:
        named = given.pop("LISTENERS", None)
        listeners = [listener_at(Setting(f"{PREFIX}LISTENERS", item)) for item in items(named)]
        listeners = listeners or [default_listener(given.pop("PORT", None))]
    protocol = given.get(f"{_STORE}SECURITY_PROTOCOL", Setting("", "PLAINTEXT")).value.upper()
    with refusals:
        store = store._replace(servers=_servers(given.pop(SERVERS, None), protocol))
    with refusals:
        store = store._replace(login=_login(given, protocol, environment))
    with refusals:
        if topic := given.pop(f"{_STORE}TOPIC", None):
            if not may_appear(topic.value):
                raise ConfigError(f"{topic.source} is {topic.value!r}, expected the name of a topic.")
            store = store._replace(topic=topic.value)
    with refusals:
        if replicas := given.pop(f"{_STORE}TOPIC_REPLICATION_FACTOR", None):
            store = store._replace(replication=whole(replicas, 1, 32767))
    for name in ("SCHEMA_COMPATIBILITY_LEVEL", "AVRO_COMPATIBILITY_LEVEL"):  # as for Confluent, the older name wins
        with refusals:
            if level := given.pop(name, None):
                if level.value.upper() not in LEVELS:
                    raise ConfigError(f"{level.source} is {level.value!r}, expected one of: {', '.join(LEVELS)}.")
                store = store._replace(level=LEVELS[LEVELS.index(level.value.upper())])
    with refusals:
        cross_origin = _cross_origin(given)
    with refusals:
        if (like := environment.get(LIKE, "").strip() or "barnabas") not in get_args(Like):
            raise ConfigError(f"{LIKE} is {like!r}, expected barnabas or kafka.")
    for name, setting in given.items():
        with refusals:
            if not (name in _CROSS_ORIGIN or name.startswith(_STORE)):
                check_variable(name, setting)
            elif _NOT_FOR_CLIENTS.search(name):
                raise ConfigError(f"{setting.source} is not supported, and may decide about access or data: remove it.")
    refusals.raise_all()
    harmless = [setting.source for name, setting in given.items() if name not in FIXED]
    return RegistryAlone(listeners, store, cross_origin, like, harmless)


def _servers(servers: Setting | None, protocol: str) -> tuple[str, ...]:
    """As Confluent's registry does, skip the addresses of another protocol."""
    if servers is None:
        raise ConfigError(f"{PREFIX}{SERVERS} is missing: this registry does not find its brokers in ZooKeeper.")
    parts = (item.rpartition("://") for item in items(servers))
    places = [place for scheme, _, place in parts if scheme.upper() in ("", protocol)]
    places = [f"localhost{place}" if place.startswith(":") else place for place in places]  # as in Java
    if not places or not all(map(is_address, places)):
        raise ConfigError(
            f"{servers.source} is {servers.value!r}, expected HOST:PORT or {protocol}://HOST:PORT, since "
            f"{PREFIX}{_STORE}SECURITY_PROTOCOL is {protocol}."
        )
    return tuple(dict.fromkeys(places))


def _login(given: dict[str, Setting], protocol: str, environment: Mapping[str, str]) -> Login:
    """Take the variables of the login out of `given`."""
    if protocol == "PLAINTEXT":
        given.pop(f"{_STORE}SECURITY_PROTOCOL", None)
        return Login()
    names = [name for name in given if _OF_LOGIN.fullmatch(name)]
    properties = {dotted(name.removeprefix(_STORE)): given.pop(name).value for name in names}
    if environment.get(f"{PREFIX}{_STORE}SSL_ENDPOINT_IDENTIFICATION_ALGORITHM", "https").strip() == "":
        properties["ssl.endpoint.identification.algorithm"] = ""  # the only empty value with a meaning
    options = given.pop("OPTS", Setting("", "")).value
    if "javax.net.ssl" in options:
        raise ConfigError(f"{PREFIX}OPTS has stores for Java: name them in the variables {PREFIX}{_STORE}SSL_*.")
    try:
        return client_login(properties, options, locator(environment))
    except (UnusableFile, ValueError) as error:
        raise ConfigError(f"{PREFIX}{_STORE}SECURITY_PROTOCOL is {protocol}, which cannot work: {error}.") from None


def _cross_origin(given: dict[str, Setting]) -> CrossOrigin | None:
    """Take the variables of CORS out of `given`, if they allow an origin."""
    origins = items(given.pop("ACCESS_CONTROL_ALLOW_ORIGIN", None))
    if not origins:
        return None
    headers = []
    for name, (header, default) in _CROSS_ORIGIN.items():
        source, value = given.pop(name, Setting("", default))
        if not (value.isascii() and value.isprintable()):
            raise ConfigError(f"{source} is {value!r}, expected names with commas between.")
        headers += [(header, value)] if value else []
    return CrossOrigin(tuple(origins), tuple(headers))
