"""Applies broker configs with Kafka's names to a configuration, and reads them back for the nodes.

Some configs are fields of the cluster file. The values of all others are text in `BrokerSettings.given`.
"""

from collections.abc import Mapping
from difflib import get_close_matches

import msgspec
from msgspec.structs import fields, replace

from ...actors.metadata.authorizer import AUTHORIZER, STANDARD_AUTHORIZER, SUPER_USERS
from ...actors.metadata.broker_config_table import TABLE, TOPIC_NAMES, Row, Verdict, row_of
from ...actors.metadata.broker_configs import LIKE_KAFKA, topic_defaults
from ...actors.metadata.config_definition import INT_MAX, LONG_MAX, QUOTED
from .settings import CONNECTIONS, FIRST_USER, BrokerSettings, ClusterConfig, Like
from .toml_files import ConfigError, expected_value

FIELDS = {
    "default.replication.factor": ("topic_defaults", "replication"),
    "log.retention.bytes": ("topic_defaults", "retention_bytes"),
    "log.retention.ms": ("topic_defaults", "retention_ms"),
    "log.roll.ms": ("topic_defaults", "segment_ms"),
    "log.segment.bytes": ("topic_defaults", "segment_bytes"),
    "message.max.bytes": ("topic_defaults", "max_message_bytes"),
    "min.insync.replicas": ("topic_defaults", "min_insync"),
    "num.partitions": ("topic_defaults", "partitions"),
    **{field.encode_name: ("broker", field.name) for field in fields(BrokerSettings) if field.name != "given"},
    "group.consumer.session.timeout.ms": ("timing", "consumer_session_ms"),
    "broker.session.timeout.ms": ("timing", "broker_session_ms"),
    "replica.lag.time.max.ms": ("timing", "replica_lag_ms"),
}
"""Maps Kafka's name of a broker config to its table and field in the cluster file."""

_ALIASES = (
    ("log.retention.minutes", "log.retention.ms", 60_000),
    ("log.retention.hours", "log.retention.ms", 3_600_000),
    ("log.roll.hours", "log.roll.ms", 3_600_000),
    ("log.message.timestamp.difference.max.ms", "log.message.timestamp.after.max.ms", 1),
    ("log.message.timestamp.difference.max.ms", "log.message.timestamp.before.max.ms", 1),
)
"""A config, another one that it sets unless that has a value already, and the factor between their units."""

LIKE_KAFKA_DEFAULTS = {
    name: row.kafka_default
    for name, row in TABLE.items()
    if row.verdict is Verdict.OBEYED and row.kafka_default not in (None, row.default)
}
"""The defaults of Kafka that differ from those of Barnabas."""


class BrokerConfigError(ConfigError):
    """The broker config `name` is unknown, or its value is not accepted."""

    def __init__(self, name: str, sentence: str) -> None:
        super().__init__(sentence)
        self.name = name


def applied(config: ClusterConfig, configs: Mapping[str, object]) -> ClusterConfig:
    """Set broker configs, and check each by itself. Values may be text. Raises BrokerConfigError."""
    values = {name: value for name, given in configs.items() if (value := _parsed(name, given)) is not None}
    for alias, name, factor in _ALIASES:
        if alias in values and name not in values:
            values[name] = _parsed(name, int(str(values[alias])) * factor)
    given = config.broker.given | {name: str(value) for name, value in values.items() if name not in FIELDS}
    config = replace(config, broker=replace(config.broker, given=dict(sorted(given.items()))))
    for name in FIELDS.keys() & values.keys():
        config = _with_field(config, name, values[name])
    return config


def _with_field(config: ClusterConfig, name: str, value: object) -> ClusterConfig:
    table, key = FIELDS[name]
    return replace(config, **{table: replace(getattr(config, table), **{key: value})})


def _field(config: ClusterConfig, name: str) -> object:
    table, key = FIELDS[name]
    return getattr(getattr(config, table), key)


def _parsed(name: str, given: object) -> object:
    """Return the value of a field, or the text for `given`. None: there is nothing to store."""
    row = row_of(str(name))
    if row is None:
        close = get_close_matches(str(name), TABLE, n=1, cutoff=0.8)
        advice = f"did you mean `{close[0]}`?" if close else "expected a name that Apache Kafka has."
        raise BrokerConfigError(name, f"unknown broker config `{name}`, {advice}")
    text = _text(given)
    if not text and not row.kafka_default:
        return None
    if row.node:
        if text in ("", *row.off):
            return None
        raise BrokerConfigError(name, f"`{name}` describes one node, so it cannot be set for all brokers. {row.doc}")
    if name in FIELDS:
        return _field_value(name, given)
    if not text and not row.default:
        return None
    if row.kind == "password" and row.verdict is Verdict.HARMLESS:
        return None  # every client can read what is stored
    value = row.parse(text)
    if value is None:
        raise BrokerConfigError(name, _refusal(row, text))
    return None if row.verdict is Verdict.REFUSED else value


def _refusal(row: Row, text: str) -> str:
    if row.verdict is Verdict.REFUSED:
        return row.refusal(text) or ""
    return f"`{row.name}` is {text[:QUOTED]!r}, expected {row.expected}."


def _text(given: object) -> str:
    if isinstance(given, list | tuple):
        return ",".join(map(_text, given))
    return "" if given is None else str(given).lower() if isinstance(given, bool) else str(given).strip()


def _field_value(name: str, given: object) -> object:
    table, key = FIELDS[name]
    [kind] = (field.type for field in fields(getattr(_DEFAULTS, table)) if field.name == key)
    value = given.strip() if isinstance(given, str) else given
    try:
        return msgspec.convert(_within_bounds(name, value), kind, strict=False)
    except (msgspec.ValidationError, UnicodeError):
        raise BrokerConfigError(name, f"`{name}` is {given!r}, expected {expected_value(kind)}.") from None


def _within_bounds(name: str, value: object) -> object:
    """Replace Kafka's ways to say "without limit" by a value that the field takes, also in release 0.2.0."""
    text = TABLE[name].parse(str(value)) if TABLE[name].kind in ("int", "long") else None
    if name == "log.retention.ms" and str(value).startswith("-") and str(value)[1:].isdecimal():
        return -1
    if text is None:
        return value
    number = int(text)
    match name:
        case "max.connections":
            return min(number, CONNECTIONS)
        case "connections.max.idle.ms" if not 0 <= number <= INT_MAX:
            return INT_MAX
        case "queued.max.request.bytes" if number <= 0:
            return LONG_MAX
        case "log.retention.bytes" if number < 0:
            return -1
    return value


_DEFAULTS = ClusterConfig(nodes=())


def take_from_document(document: dict[str, object]) -> dict[str, object]:
    """Prepare the tables of a cluster file for their conversion: add the defaults of its `like`, and remove and return
    the keys of [broker] that are not its fields. Raises BrokerConfigError.
    """
    tables = {name: document.setdefault(name, {}) for name in ("cluster", "topic_defaults", "broker", "timing")}
    tables_only = {name: table for name, table in tables.items() if isinstance(table, dict)}
    if tables_only != tables:
        return {}  # the conversion reports it
    broker = tables_only["broker"]
    configs = {name: broker.pop(name) for name in list(broker) if FIELDS.get(name, ("", ""))[0] != "broker"}
    broker.update({name: _within_bounds(name, value) for name, value in broker.items() if type(value) is int})
    for name in configs:
        table, key = FIELDS.get(next((sets for alias, sets, _ in _ALIASES if alias == name), name), ("broker", name))
        if key in tables_only[table]:
            raise BrokerConfigError(name, f"`{name}` in [broker] repeats `{key}` in [{table}], expected one of them.")
    if tables_only["cluster"].get("like") == "kafka":
        for name, default in _field_defaults("kafka").items():
            table, key = FIELDS[name]
            tables_only[table].setdefault(name if table == "broker" else key, default)
    return configs


# --- Like Kafka


def _field_defaults(like: Like) -> dict[str, object]:
    """Return the defaults of those fields that depend on `like`, by Kafka's names."""
    return {
        name: _field_value(name, text) if like == "kafka" else _field(_DEFAULTS, name)
        for name, text in LIKE_KAFKA_DEFAULTS.items()
        if name in FIELDS
    }


def with_like(config: ClusterConfig, like: Like) -> ClusterConfig:
    """Return the configuration with another `like`. Each field that has its default gets the new default."""
    after = _field_defaults(like)
    for name, default in _field_defaults(config.cluster.like).items():
        if _field(config, name) == default:
            config = _with_field(config, name, after[name])
    return replace(config, cluster=replace(config.cluster, like=like))


# --- For the nodes


def static_configs(config: ClusterConfig) -> dict[str, str]:
    """Return the broker configs of this configuration, except for the defaults of topics."""
    values = {name: _text(_field(config, name)) for name, (table, _) in FIELDS.items() if table != "topic_defaults"}
    if config.cluster.like == "kafka":
        values = LIKE_KAFKA_DEFAULTS | values | {LIKE_KAFKA: "true"}
    values |= config.broker.given
    if config.cluster.secure:
        super_users = ";".join(filter(None, (values.get(SUPER_USERS), f"User:{FIRST_USER}")))
        values |= {AUTHORIZER: values.get(AUTHORIZER) or STANDARD_AUTHORIZER, SUPER_USERS: super_users}
    for name in ("offsets.topic.replication.factor", "transaction.state.log.replication.factor"):
        if values.get(name) and config.brokers:  # a container that is only a controller knows none
            values[name] = str(min(int(values[name]), len(config.brokers)))
    return {name: value for name, value in values.items() if not _is_topic_default(name)}


def default_topic_configs(config: ClusterConfig) -> dict[str, str]:
    """Return the defaults of topics, under the names of topic configs."""
    from_fields = {name: str(_field(config, name)) for name in FIELDS if name in TOPIC_NAMES}
    values = topic_defaults(from_fields | config.broker.given)
    own = {"durability": config.topic_defaults.durability, "min.insync.replicas": str(config.min_insync)}
    return dict(sorted((values | own).items()))


def with_topic_defaults(config: ClusterConfig, other: ClusterConfig) -> ClusterConfig:
    """Return the configuration with the topic defaults of another one."""
    other = with_like(other, config.cluster.like)
    given = config.broker.given | {name: value for name, value in other.broker.given.items() if name in TOPIC_NAMES}
    return replace(config, topic_defaults=other.topic_defaults, broker=replace(config.broker, given=given))


def _is_topic_default(name: str) -> bool:
    return name in TOPIC_NAMES or name == "default.replication.factor"
