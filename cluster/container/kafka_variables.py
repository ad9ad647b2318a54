"""Turns the variables of Kafka's container images into broker configs.

Apache, Confluent and Wurstmeister write `log.dirs` as KAFKA_LOG_DIRS, Bitnami as KAFKA_CFG_LOG_DIRS. The table of
broker configs judges each of them, except those for TLS and SASL, which belong to listeners. Other variables configure
Java or an image's scripts, and are ignored, unless they ask for a command that computes a config.
"""

import re
from collections.abc import Mapping
from typing import NamedTuple

from ...actors.metadata.broker_config_table import TABLE, Verdict, row_of
from ..config.toml_files import ConfigError

CREATE_TOPICS = "KAFKA_CREATE_TOPICS"
SEPARATOR = "KAFKA_CREATE_TOPICS_SEPARATOR"
CLUSTER_IDS = ("CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID")
BITNAMI = "KAFKA_CFG_"

_OF_OTHER_IMAGES = ("ADVERTISED_HOST", "ADVERTISED_PORT", "ADV_HOST")  # they have no effect, and no prefix
_OF_IMAGES = {CREATE_TOPICS, SEPARATOR, *CLUSTER_IDS, "KAFKA_HOME"}  # not configs, but not ignored either
_ALIASES = {"logs.dirs": "log.dirs", "port.number": "port"}  # of Bitnami's older images
_COMMANDS = re.compile(r"(HOSTNAME|PORT|BROKER_ID|RACK|KAFKA_\w+)_COMMAND|CUSTOM_INIT_SCRIPT")
_SECURITY_NAMES = re.compile(
    r"(?<![A-Z])(SSL|TLS|SASL|JAAS|KERBEROS|CERTIFICATE|CREDENTIALS|PASSWORDS?|USERS?|USERNAME|ACLS?|AUTHORIZER)(?![A-Z])"
)
_SECURITY_VALUES = re.compile(r"(?i)^(SSL|SASL\w*)$|-Djava\.security\.(auth\.login\.config|krb5)|-Djavax\.net\.ssl")
_OF_LISTENERS = re.compile(
    r"listener\.name\..*\.(ssl|sasl)\..*|sasl\.jaas\.config|ssl\.(key|trust)store\..*|ssl\.key\.password"
    r"|tls\..*client\.auth"
)
_OF_NODES = re.compile(  # for the logins of brokers at each other and at ZooKeeper, and for the TLS of Java
    r"security\.inter\.broker\.protocol|sasl\.(mechanism|login)\..*|sasl\.oauthbearer\.token\.endpoint\.url"
    r"|ssl\.(endpoint\.identification\.algorithm|protocol|secure\.random\.implementation)"
    r"|(inter\.broker|controller|zookeeper)\.(user|password)|zookeeper\.(protocol|(ssl|tls|sasl)\..*)"
)
_OFF = ("false", "no", "none", "plaintext")


class Setting(NamedTuple):
    """The value of a broker config, and what an error calls it: the variable, or the line of a file."""

    source: str
    value: str

    def __repr__(self) -> str:
        return f"Setting({self.source!r})"  # the value may be a password


class Settings(NamedTuple):
    """The settings of a container, by kind."""

    configs: dict[str, Setting]  # by Kafka's name
    security: dict[str, Setting]  # for TLS and SASL at listeners, by `dotted` name
    of_nodes: list[str]  # the sources of settings for security between nodes, which do not use TLS or SASL
    ignored: list[str]  # the sources of all others


class Refusals:
    """Collects the ConfigError of each `with` statement, so that a start can name all refused variables at once."""

    def __init__(self) -> None:
        self._sentences: list[str] = []

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        if isinstance(error, ConfigError):
            self._sentences.append(str(error))
        return isinstance(error, ConfigError)

    def raise_all(self) -> None:
        if self._sentences:
            raise ConfigError(" ".join(self._sentences))


def dotted(name: str) -> str:
    """Return a name in lower case, with one dot for any underscores and dashes."""
    return re.sub(r"[._-]+", ".", name.lower())


def config_name(variable: str) -> str:
    """Return Kafka's name for a variable. One underscore is a dot, two are an underscore, and three a dash."""
    words = variable.removeprefix(BITNAMI if variable.startswith(BITNAMI) else "KAFKA_").lower()
    name = words.replace("_", ".").replace("...", "-").replace("..", "_")
    return _ALIASES.get(name, name)


def read_settings(environment: Mapping[str, str], properties: Mapping[str, Setting]) -> Settings:
    """Sort the settings. Raises ConfigError.

    Variables replace `properties`, and Bitnami's spelling replaces the other one.
    """
    given, refusals = list(properties.items()), Refusals()
    for variable in sorted(environment, key=lambda name: (name.startswith(BITNAMI), name)):
        setting = Setting(variable, environment[variable].strip())
        with refusals:
            _refuse_scripts(setting)
        if variable.startswith("KAFKA_") and variable not in _OF_IMAGES:
            given.append((config_name(variable), setting))
    found = Settings({}, {}, [], [name for name in _OF_OTHER_IMAGES if environment.get(name, "").strip()])
    for name, setting in given:
        row = row_of(name)
        if not setting.value:  # compose sets a variable without a value to the empty text
            continue
        if _OF_NODES.fullmatch(name):
            found.of_nodes.append(setting.source)
        elif _OF_LISTENERS.fullmatch(name) or (row is None and _asks_for_security(name, setting)):
            found.security[dotted(name)] = setting
        elif row is None or (name == "port" and setting.value.startswith("tcp://")):  # Kubernetes sets this KAFKA_PORT
            found.ignored.append(setting.source)
        elif row.verdict is Verdict.REFUSED and (refusal := row.refusal(setting.value)):
            with refusals:
                raise ConfigError(f"{setting.source} cannot be used, since {refusal}")
        else:
            found.configs[name] = setting
    refusals.raise_all()
    return found


def _refuse_scripts(setting: Setting) -> None:
    variable, value = setting
    if value and _COMMANDS.fullmatch(variable):
        raise ConfigError(f"{variable} is a command, which Barnabas does not run: set the variable that it computes.")


def _asks_for_security(name: str, setting: Setting) -> bool:
    return bool(_SECURITY_NAMES.search(name.upper()) or _SECURITY_VALUES.search(setting.value))


def refuse_security(environment: Mapping[str, str], security: Mapping[str, Setting]) -> None:
    """Raise ConfigError if a setting expects TLS or SASL. The caller has found that no listener has them."""
    variable = "ALLOW_PLAINTEXT_LISTENER"
    if (value := environment.get(variable, "").strip()).lower() in ("no", "false"):
        raise ConfigError(f"{variable} is {value}, but the broker has only PLAINTEXT listeners.")
    for name, setting in security.items():
        row = TABLE.get(name)
        if setting.value.lower() not in _OFF and (row is None or row.refusal(setting.value)):
            raise ConfigError(
                f"{setting.source} asks for encryption or authentication, but all listeners are PLAINTEXT: give one "
                "another protocol in KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, or remove it, if any client may connect."
            )


def items(setting: Setting | None) -> list[str]:
    """Split a value at its commas."""
    return [] if setting is None else [item.strip() for item in setting.value.split(",") if item.strip()]


def whole(setting: Setting, least: int, most: int) -> int:
    """Return a value as a number. Raises ConfigError."""
    if not (re.fullmatch(r"-?[0-9]{1,10}", setting.value) and least <= int(setting.value) <= most):
        raise ConfigError(f"{setting.source} is {setting.value!r}, expected a whole number from {least} to {most}.")
    return int(setting.value)
