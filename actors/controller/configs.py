"""Changes and describes the configs of topics and brokers.

The controller checks a request against the present configs as a whole, and writes either all of its changes or none.
The record contains the complete new configs, not the changes, so applying it needs no checks. The value of a topic
config comes from the first of these places that has one: the topic's own configs, the configs of all brokers
(`broker_configs`), the cluster file, the default.

The cluster file is that of the active controller, as it was when this node started. When a controller becomes active
and its file differs from the metadata, it writes the values of its file. So changes of the file apply after a restart.
If the controllers have different files, the values change with the active controller.

Brokers use a new value as soon as they have applied the record. Two things cannot be altered. The durability of a topic
is fixed, because records acknowledged under one guarantee would not satisfy the other. The cleanup policy of internal
topics is fixed, because their readers depend on it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from functools import partial
from operator import eq

from ..errors import ErrorCode
from ..messages.admin import (
    AlterConfigs,
    ConfigChange,
    ConfigDescription,
    ConfigEntry,
    ConfigResource,
    ConfigsDescribed,
    ConfigSource,
    ConfigSynonym,
    DescribeConfigs,
)
from ..metadata import broker_configs, topic_configs
from ..metadata.broker_config_table import TABLE, TOPIC_NAMES, Row, Verdict, row_of
from ..metadata.broker_configs import ALL_BROKERS, AT_LEVEL_1, FOR_ALL, STATIC_IN_KAFKA
from ..metadata.config_definition import QUOTED, ConfigDefinition, items
from ..metadata.image import MetadataImage
from ..metadata.internal_topics import INTERNAL_TOPICS
from ..metadata.records import BrokersConfigured, ClusterDefaults, MetadataRecord, PartitionChanged, TopicConfigured
from ..metadata.topic_configs import TopicConfigs
from .admin_requests import NO_TOPIC, AdminRequestRefused, AdminResult, topic_named
from .partition_elections import settle
from .settings import USUAL_REPLICATION

KAFKA_SEGMENT_BYTES = 1 << 20  # the smallest segment that Kafka accepts

_BROKER_NAMES = {topic: broker for broker, topic in TOPIC_NAMES.items()}


# --- Altering


def alter_configs(image: MetadataImage, request: AlterConfigs) -> AdminResult:
    """Change the configs of one topic, one broker or all brokers. Raises `AdminRequestRefused`."""
    topic_id = NO_TOPIC
    record: MetadataRecord
    if request.kind == "topic":
        topic = topic_named(image, request.name)
        before, topic_id = topic.configs, topic.id
        after = _altered(before, request, topic_configs.DEFINITIONS)
        if topic.name in INTERNAL_TOPICS and after.get("cleanup.policy") != before.get("cleanup.policy"):
            reason = f"{topic.name} is an internal topic: its cleanup.policy cannot be altered."
            raise AdminRequestRefused(ErrorCode.INVALID_CONFIG, reason)
        record = TopicConfigured(topic.id, after)
        of = f"topic {topic.name}"
    else:
        broker = _broker(image, request.name)
        before = image.broker_configs.get(broker, {})
        if fixed := fixed_at_start(request.changes):
            raise AdminRequestRefused(ErrorCode.INVALID_CONFIG, fixed)
        after = _altered(before, request, broker_configs.DEFINITIONS)
        if image.level < 2 and (later := sorted(after.keys() - AT_LEVEL_1)):
            reason = (
                f"{later[0]} has no effect, and can be stored from cluster level 2: see `barnabas cluster upgrade`."
            )
            raise AdminRequestRefused(ErrorCode.INVALID_CONFIG, reason)
        only_for_all = sorted(FOR_ALL & set(after)) if broker != ALL_BROKERS else []
        if only_for_all:
            reason = f"{only_for_all[0]} applies to all brokers: set it for all of them, not for broker {broker}."
            raise AdminRequestRefused(ErrorCode.INVALID_CONFIG, reason)
        record = BrokersConfigured(broker, after)
        of = "all brokers" if broker == ALL_BROKERS else f"broker {broker}"
    check_kafka_bounds(image, dict(after.items() - before.items()))
    records = [] if after == before else [record, *_after_lower_min_insync(image, record)]
    return AdminResult(records, f"a client altered the configs of {of}", topic_id, tried=request.validate_only)


def check_kafka_bounds(image: MetadataImage, configs: Mapping[str, str]) -> None:
    """If the cluster is like Kafka, raise `AdminRequestRefused` for valid new values that Kafka would refuse."""
    for name, value in sorted(configs.items()) if image.like_kafka else ():
        if name in ("segment.bytes", "log.segment.bytes") and int(value) < KAFKA_SEGMENT_BYTES:
            reason = f"{name} must be at least {KAFKA_SEGMENT_BYTES} in a cluster that is like Kafka, not {value}."
            raise AdminRequestRefused(ErrorCode.INVALID_CONFIG, reason)
        if name in STATIC_IN_KAFKA:
            reason = f"{name} cannot change at run time in a cluster that is like Kafka: set it in the cluster file."
            raise AdminRequestRefused(ErrorCode.INVALID_CONFIG, reason)


def fixed_at_start(changes: Iterable[ConfigChange]) -> str | None:
    """Return a sentence about the first change of a broker config that cannot change at run time; None if all can."""
    for change in changes:
        row = row_of(change.name[:QUOTED])
        if row is not None and not row.dynamic and change.operation != "delete":
            refusal = row.refusal(change.value) if row.verdict is Verdict.REFUSED else None
            return refusal or f"{row.name} is read from the cluster file when a broker starts: change it there."
    return None


def grown_defaults(image: MetadataImage, file: ClusterDefaults, min_insync: int | None) -> ClusterDefaults:
    """Return the defaults for the brokers that the cluster has now. A cluster file without a replication factor gives
    one replica for each of its brokers, up to three, and more brokers may have joined since it was read.
    """
    if min_insync is None or file.replication >= USUAL_REPLICATION:
        return file
    replication = min(USUAL_REPLICATION, sum(not broker.draining for broker in image.brokers.values()))
    if replication <= file.replication:
        return file
    configs = file.configs | {"min.insync.replicas": str(min(min_insync, replication))}
    return ClusterDefaults(file.partitions, replication, configs)


def follow_file(image: MetadataImage, file: ClusterDefaults) -> list[MetadataRecord]:
    """Return the records to write so that the cluster has these defaults."""
    return [] if file == image.defaults else [file, *_after_lower_min_insync(image, file)]


def _after_lower_min_insync(image: MetadataImage, record: MetadataRecord) -> list[PartitionChanged]:
    """Return the partition changes that follow from a lower min.insync.replicas. The ISR may now be large enough, so
    the partition needs no ELR, and records may be committed.
    """
    changes = []
    one_topic = isinstance(record, TopicConfigured) and image.partitions_of(record.id)
    for state in one_topic or [image.partitions[partition] for partition in sorted(image.partitions)]:
        if not (state.elr or state.last_known_elr or state.pristine):
            continue
        own, defaults = image.topics[state.partition.topic].configs, image.topic_defaults
        if isinstance(record, TopicConfigured):
            own = record.configs
        elif isinstance(record, BrokersConfigured) and record.broker == ALL_BROKERS:
            defaults = image.topic_defaults_with(record.configs)
        elif isinstance(record, ClusterDefaults):
            defaults = image.topic_defaults_with(file=record)
        min_insync = TopicConfigs(own, defaults).effective_min_insync(len(state.original))
        changes.append(settle(state, state, partial(eq, state.leader), min_insync))
    return [change for change in changes if change is not None]


def _broker(image: MetadataImage, name: str) -> int:
    if name == "":
        return ALL_BROKERS
    if not (name.isascii() and name.isdecimal() and len(name) < 20 and int(name) in image.brokers):
        there_are = ", ".join(str(broker) for broker in sorted(image.brokers)) or "none"
        reason = f"There is no broker {name!r}; there are {there_are}."
        raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, reason)
    return int(name)


def _altered(
    before: Mapping[str, str], request: AlterConfigs, definitions: Mapping[str, ConfigDefinition]
) -> dict[str, str]:
    """Return the configs after all changes, by name. Raises `AdminRequestRefused`."""
    named = Counter(change.name for change in request.changes)
    for name, times in named.items():
        if times > 1:
            reason = f"{name} is named twice: one change per config and request."
            raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, reason)
    after = {} if request.replace else dict(before)
    for change in request.changes:
        definition = definitions.get(change.name)
        if definition is not None:
            _change(after, change, definition)
        elif change.operation != "delete":  # as in Kafka, any config that is not set may be deleted
            after[change.name] = change.value
    problems = topic_configs.validate(after, definitions, request.kind)
    if problems:
        raise AdminRequestRefused(ErrorCode.INVALID_CONFIG, " ".join(problems))
    after = topic_configs.normalized(after, definitions)
    for name, definition in definitions.items():
        if definition.fixed and after.get(name) != before.get(name):
            if request.replace and name not in named:
                after[name] = before[name]
                continue
            reason = f"{name} is chosen when a topic is created and cannot be altered: create another topic."
            raise AdminRequestRefused(ErrorCode.INVALID_CONFIG, reason)
    return dict(sorted(after.items()))


def _change(after: dict[str, str], change: ConfigChange, definition: ConfigDefinition) -> None:
    match change.operation:
        case "set":
            after[change.name] = change.value
        case "delete":
            after.pop(change.name, None)
        case "append" | "subtract":
            if not definition.many:
                reason = f"{change.name} is not a list: set or delete it; APPEND and SUBTRACT are for lists."
                raise AdminRequestRefused(ErrorCode.INVALID_CONFIG, reason)
            words = items(after.get(change.name, definition.default))
            given = dict.fromkeys(items(change.value))
            if change.operation == "append":
                words = list(dict.fromkeys(words) | given)
            else:
                words = [word for word in words if word not in given]
            after[change.name] = ",".join(words)


# --- Describing


def describe_configs(image: MetadataImage, request: DescribeConfigs) -> ConfigsDescribed:
    """Return the effective configs according to this image."""
    descriptions = [_description(image, resource) for resource in request.resources]
    return ConfigsDescribed(request.id, ErrorCode.NONE, image.end, descriptions)


def _description(image: MetadataImage, resource: ConfigResource) -> ConfigDescription:
    try:
        if resource.kind == "topic":
            entries = topic_entries(image, topic_named(image, resource.name).configs)
        else:
            broker = _broker(image, resource.name)
            rows = TABLE.values() if resource.keys is None else map(TABLE.get, dict.fromkeys(resource.keys))
            entries = _broker_entries(image, broker, (row for row in rows if row is not None))
    except AdminRequestRefused as refused:
        return ConfigDescription(resource.kind, resource.name, refused.error, refused.reason)
    wanted = None if resource.keys is None else set(resource.keys)
    found = [entry for entry in entries if wanted is None or entry.name in wanted]
    return ConfigDescription(resource.kind, resource.name, entries=sorted(found, key=lambda entry: entry.name))


def topic_entries(image: MetadataImage, own: Mapping[str, str]) -> list[ConfigEntry]:
    """Return the effective configs of a topic that sets `own`, sorted by name."""
    shown = (each for each in topic_configs.DEFINITIONS.values() if not each.internal or each.name in own)
    return [_topic_entry(image, own, definition) for definition in shown]


def _topic_entry(image: MetadataImage, own: Mapping[str, str], definition: ConfigDefinition) -> ConfigEntry:
    name = definition.name
    called = _BROKER_NAMES.get(name, name)
    synonyms = []
    if name in own:
        synonyms.append(ConfigSynonym(name, own[name], ConfigSource.TOPIC))
    synonyms += _cluster_wide_synonyms(image, called)
    return _entry(definition, synonyms, called, read_only=definition.fixed)


def _broker_entries(image: MetadataImage, broker: int, rows: Iterable[Row]) -> list[ConfigEntry]:
    """Describe these configs. Those of a node, and those that Kafka does not show, appear only if they have a value."""
    facts = _facts(image, broker)
    entries = []
    for row in rows:
        if (fact := facts.get(row.name)) is not None:
            origin = [ConfigSynonym(row.name, fact, ConfigSource.FILE)]
            entries.append(ConfigEntry(row.name, fact, fact, ConfigSource.FILE, row.kind, row.doc, True, origin))
            continue
        synonyms = _cluster_wide_synonyms(image, row.name)
        own = image.broker_configs.get(broker, {}).get(row.name)
        if broker != ALL_BROKERS and own is not None:
            synonyms.insert(0, ConfigSynonym(row.name, own, ConfigSource.BROKER))
        if synonyms or row.name in AT_LEVEL_1 or not (row.node or row.internal or row.removed):
            entries.append(_entry(row, synonyms, row.name, read_only=not row.dynamic))
    return entries


def _cluster_wide_synonyms(image: MetadataImage, name: str) -> list[ConfigSynonym]:
    """Return the values from the configs of all brokers and from the cluster file. `name` is the broker's name of the
    config.
    """
    synonyms = []
    value = image.broker_configs.get(ALL_BROKERS, {}).get(name)
    if value is not None:
        synonyms.append(ConfigSynonym(name, value, ConfigSource.CLUSTER))
    if name in image.static_configs:
        synonyms.append(ConfigSynonym(name, image.static_configs[name], ConfigSource.FILE))
    file = {} if image.defaults is None else image.defaults.configs
    config = TOPIC_NAMES.get(name, name)
    value = file.get(config)
    # The cluster file's record contains defaults too.
    if value is not None and value != topic_configs.DEFINITIONS[config].default:
        synonyms.append(ConfigSynonym(name, value, ConfigSource.FILE))
    return synonyms


def _entry(
    definition: ConfigDefinition, synonyms: list[ConfigSynonym], called: str, *, read_only: bool = False
) -> ConfigEntry:
    default = ConfigSynonym(called, definition.default, ConfigSource.DEFAULT)
    # The record of the cluster file contains all configs. A value that equals the default was not set by the user, so
    # it is left out.
    explicit = [s for s in synonyms if (s.source, s.value) != (ConfigSource.FILE, definition.default)]
    all_of_them = [*explicit, default]
    strongest = all_of_them[0]
    return ConfigEntry(
        name=definition.name,
        value=strongest.value,
        default=definition.default,
        source=strongest.source,
        type=definition.type,
        doc=definition.doc,
        read_only=read_only,
        synonyms=all_of_them,
    )


def takes_new_topic(image: MetadataImage) -> bool:
    """Whether enough brokers are known to create a topic with the defaults, and enough serve to write to it."""
    if image.defaults is None:
        return False
    name, replicas = "min.insync.replicas", image.defaults.replication
    in_sync = int(_entry(topic_configs.DEFINITIONS[name], _cluster_wide_synonyms(image, name), name).value or 1)
    serving = sum(not broker.fenced for broker in image.brokers.values())
    return len(image.brokers) >= replicas and serving >= min(in_sync, replicas)


def _facts(image: MetadataImage, broker: int) -> dict[str, str]:
    """Return the configs whose values the metadata has: the defaults for new topics, and the properties of a broker."""
    facts = {}
    if image.defaults is not None:
        facts["default.replication.factor"] = str(image.defaults.replication)
        facts["num.partitions"] = str(image.defaults.partitions)
    if broker != ALL_BROKERS:
        state = image.brokers[broker]
        facts["broker.id"] = facts["node.id"] = str(broker)
        facts["broker.rack"] = state.rack
        facts["process.roles"] = "broker,controller" if broker in image.voters else "broker"
        facts["advertised.listeners"] = ",".join(f"{name}://{place}" for name, place in state.listeners.items())
    return facts
