"""Turns the variables of Kafka's container images into broker configs.

Apache, Confluent and Wurstmeister write `log.dirs` as KAFKA_LOG_DIRS, Bitnami as KAFKA_CFG_LOG_DIRS. The table of
broker configs judges each of them. Other variables configure Java or an image's scripts, and are ignored, unless that
would mislead: they ask for TLS or SASL, or for a command that computes a config.
"""

import re
from collections.abc import Mapping
from typing import NamedTuple

from ...actors.metadata.broker_config_table import Verdict, row_of
from ..config.toml_files import ConfigError

CREATE_TOPICS = "KAFKA_CREATE_TOPICS"
SEPARATOR = "KAFKA_CREATE_TOPICS_SEPARATOR"
CLUSTER_IDS = ("CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID")
BITNAMI = "KAFKA_CFG_"

_OF_IMAGES = {CREATE_TOPICS, SEPARATOR, *CLUSTER_IDS, "KAFKA_HOME"}  # not configs, but not ignored either
_ALIASES = {"logs.dirs": "log.dirs", "port.number": "port"}  # of Bitnami's older images
_COMMANDS = re.compile(r"(HOSTNAME|PORT|BROKER_ID|RACK|KAFKA_\w+)_COMMAND|CUSTOM_INIT_SCRIPT")
_SECURITY_NAMES = re.compile(
    r"(?<![A-Z])(SSL|TLS|SASL|JAAS|KERBEROS|CERTIFICATE|CREDENTIALS|PASSWORDS?|USERS?|USERNAME|ACLS?|AUTHORIZER)(?![A-Z])"
)
_SECURITY_VALUES = re.compile(r"(?i)^(SSL|SASL\w*)$|-Djava\.security\.(auth\.login\.config|krb5)|-Djavax\.net\.ssl")
_OFF = ("false", "no", "none", "plaintext")


class Setting(NamedTuple):
    """The value of a broker config, and what an error calls it: the variable, or the line of a file."""

    source: str
    value: str


def config_name(variable: str) -> str:
    """Return Kafka's name for a variable. One underscore is a dot, two are an underscore, and three a dash."""
    words = variable.removeprefix(BITNAMI if variable.startswith(BITNAMI) else "KAFKA_").lower()
    name = words.replace("_", ".").replace("...", "-").replace("..", "_")
    return _ALIASES.get(name, name)


def read_settings(
    environment: Mapping[str, str], properties: Mapping[str, Setting]
) -> tuple[dict[str, Setting], list[str]]:
    """Return the broker configs by name, and the sources of all other settings. Raises ConfigError.

    Variables replace `properties`, and Bitnami's spelling replaces the other one.
    """
    given = list(properties.items())
    for variable in sorted(environment, key=lambda name: (name.startswith(BITNAMI), name)):
        setting = Setting(variable, environment[variable].strip())
        _refuse_scripts(setting)
        if variable.startswith("KAFKA_") and variable not in _OF_IMAGES:
            given.append((config_name(variable), setting))
    settings, ignored = {}, []
    for name, setting in given:
        row = row_of(name)
        if not setting.value:  # compose sets a variable without a value to the empty text
            continue
        if row is None or (name == "port" and setting.value.startswith("tcp://")):  # Kubernetes sets such a KAFKA_PORT
            _refuse_security(name, setting)
            ignored.append(setting.source)
        elif row.verdict is Verdict.REFUSED and (refusal := row.refusal(setting.value)):
            raise ConfigError(f"{setting.source} cannot be used, since {refusal}")
        else:
            settings[name] = setting
    return settings, sorted(ignored)


def _refuse_scripts(setting: Setting) -> None:
    variable, value = setting
    if value and _COMMANDS.fullmatch(variable):
        raise ConfigError(f"{variable} is a command, which Barnabas does not run: set the variable that it computes.")
    if variable == "ALLOW_PLAINTEXT_LISTENER" and value.lower() in ("no", "false"):
        raise ConfigError(f"{variable} is {value}, but Barnabas supports only PLAINTEXT.")


def _refuse_security(name: str, setting: Setting) -> None:
    if setting.value.lower() not in _OFF and (
        _SECURITY_NAMES.search(name.upper()) or _SECURITY_VALUES.search(setting.value)
    ):
        raise ConfigError(
            f"{setting.source} asks for encryption, authentication or authorization, but Barnabas has none of them: "
            "remove it, if any client may connect."
        )


def items(setting: Setting | None) -> list[str]:
    """Split a value at its commas."""
    return [] if setting is None else [item.strip() for item in setting.value.split(",") if item.strip()]


def whole(setting: Setting, least: int, most: int) -> int:
    """Return a value as a number. Raises ConfigError."""
    if not (re.fullmatch(r"-?[0-9]{1,10}", setting.value) and least <= int(setting.value) <= most):
        raise ConfigError(f"{setting.source} is {setting.value!r}, expected a whole number from {least} to {most}.")
    return int(setting.value)
