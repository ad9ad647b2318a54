"""The configs of a topic: their names, valid values and defaults.

Names, types and units are Kafka's, so all Kafka tools can set and show them; only `durability` is specific to Barnabas.
The effective value comes from the topic's own configs, otherwise from the cluster's defaults (first those that are set
for all brokers, then those of the cluster file), otherwise from the table in this module. Values are transmitted and
stored as strings, as in Kafka. They are validated when they are set, so reading them cannot fail.

Every topic config of Kafka 4.4 is here. Those that change nothing that a reader can observe are only stored and shown.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal, cast

import msgspec

from .config_definition import BOOLEAN, INT_MAX, LONG_MAX, QUOTED, ConfigDefinition

Durability = Literal["fsync", "os"]

AFTER_MAX_MS = 3_600_000  # Kafka's default of message.timestamp.after.max.ms

_SENTENCES = 10  # a refusal must fit into a string of Kafka's protocol, whatever the request contains

_COMMON = (
    ConfigDefinition(
        "cleanup.policy",
        "delete",
        "What happens to old segments: delete them by age and size, or compact them to the last value of each key.",
        choices=("compact", "delete"),
        many=True,
    ),
    ConfigDefinition(
        "delete.retention.ms",
        "86400000",
        "How long compaction keeps a tombstone after it first processed it, in milliseconds.",
    ),
    ConfigDefinition(
        "durability",
        "fsync",
        "What acks=all promises. fsync: every in-sync replica has it on disk. os: in its page cache, as in Kafka.",
        choices=("fsync", "os"),
        fixed=True,
    ),
    ConfigDefinition(
        "max.compaction.lag.ms",
        str(LONG_MAX),
        "The longest time before a record is compacted, in milliseconds. Its segment is closed for that.",
        low=1,
    ),
    ConfigDefinition(
        "max.message.bytes",
        "1048588",
        "The largest record batch that is accepted, after compression.",
        high=INT_MAX,
    ),
    ConfigDefinition(
        "message.timestamp.type",
        "CreateTime",
        "CreateTime: records keep the timestamps of their producers. LogAppendTime: they get the leader's time.",
        choices=("CreateTime", "LogAppendTime"),
    ),
    ConfigDefinition(
        "min.cleanable.dirty.ratio",
        "0.5",
        "A log is compacted when at least this share of it is new since the last compaction.",
        share=True,
    ),
    ConfigDefinition(
        "min.compaction.lag.ms",
        "0",
        "How long compaction keeps every record, even if a newer record has the same key, in milliseconds.",
    ),
    ConfigDefinition(
        "min.insync.replicas",
        "2",
        "How many replicas must be in sync for acks=all; never more than the topic has.",
        low=1,
        high=INT_MAX,
    ),
    ConfigDefinition(
        "retention.bytes",
        "-1",
        "How large a partition grows before its oldest segments are deleted; -1: without limit.",
        low=-LONG_MAX - 1,
    ),
    ConfigDefinition(
        "retention.ms",
        "604800000",
        "How long records are kept, in milliseconds; -1: for ever.",
        low=-1,
    ),
    ConfigDefinition(
        "segment.bytes",
        "1073741824",
        "The size at which a segment is closed and the next one begins.",
        low=14,
        high=INT_MAX,
    ),
    ConfigDefinition(
        "segment.ms",
        "604800000",
        "The age at which a segment is closed even if it is not full, in milliseconds.",
        low=1,
    ),
    ConfigDefinition(
        "unclean.leader.election.enable",
        "false",
        "Whether a replica that may lack records becomes the leader when no other replica can. This loses records.",
        choices=BOOLEAN,
    ),
)

_RARE = (
    ConfigDefinition(
        "internal.segment.bytes",
        "1073741824",
        "Replaces segment.bytes. Tests for Kafka set it to get small segments.",
        low=-INT_MAX - 1,
        high=INT_MAX,
        internal=True,
    ),
    ConfigDefinition(
        "max.decompressed.message.bytes",
        str(INT_MAX - 8),
        "The largest record that is accepted in a compressed batch, after decompression.",
        low=1,
        high=INT_MAX - 8,
    ),
    ConfigDefinition(
        "message.timestamp.after.max.ms",
        str(AFTER_MAX_MS),
        "How far a timestamp may be ahead of the broker's clock. The default applies to Kafka clients only.",
    ),
    ConfigDefinition(
        "message.timestamp.before.max.ms",
        str(LONG_MAX),
        "How far a timestamp may be behind the broker's clock, in milliseconds.",
    ),
)

_AS_SENT = "No effect: batches are kept as their producers compressed them."
_FLUSHES = "No effect: the config durability decides when records are flushed."
_FILES = "No effect: brokers manage their files and indexes by themselves."
_LOCAL = "No effect: there is no tiered storage."
_MOVES = "No effect: follower.replication.throttled.rate limits all replicas that move, and no others."

_ONLY_STORED = (
    ConfigDefinition("compression.gzip.level", "-1", _AS_SENT, low=1, high=9),
    ConfigDefinition("compression.lz4.level", "9", _AS_SENT, low=1, high=17),
    ConfigDefinition(
        "compression.type", "producer", _AS_SENT, choices=("producer", "uncompressed", "gzip", "lz4", "snappy", "zstd")
    ),
    ConfigDefinition("compression.zstd.level", "3", _AS_SENT, low=-131072, high=22),
    ConfigDefinition(
        "errors.deadletterqueue.group.enable", "false", "No effect: there are no share groups.", choices=BOOLEAN
    ),
    ConfigDefinition("file.delete.delay.ms", "60000", _FILES),
    ConfigDefinition("flush.messages", str(LONG_MAX), _FLUSHES, low=1),
    ConfigDefinition("flush.ms", str(LONG_MAX), _FLUSHES),
    ConfigDefinition("follower.replication.throttled.replicas", "", _MOVES, many=True),
    ConfigDefinition("index.interval.bytes", "4096", _FILES, high=INT_MAX),
    ConfigDefinition("leader.replication.throttled.replicas", "", _MOVES, many=True),
    ConfigDefinition("local.retention.bytes", "-2", _LOCAL, low=-2),
    ConfigDefinition("local.retention.ms", "-2", _LOCAL, low=-2),
    ConfigDefinition("preallocate", "false", _FILES, choices=BOOLEAN),
    ConfigDefinition("remote.copy.lag.bytes", "-1", _LOCAL, low=-1),
    ConfigDefinition("remote.copy.lag.ms", "0", _LOCAL, low=-1),
    ConfigDefinition("remote.log.copy.disable", "false", _LOCAL, choices=BOOLEAN),
    ConfigDefinition("remote.log.delete.on.disable", "false", _LOCAL, choices=BOOLEAN),
    ConfigDefinition("remote.storage.enable", "false", _LOCAL, choices=("false",), why="there is no tiered storage"),
    ConfigDefinition("segment.index.bytes", "10485760", _FILES, low=4, high=INT_MAX),
    ConfigDefinition("segment.jitter.ms", "0", _FILES),
)

DEFINITIONS = {each.name: each for each in sorted((*_COMMON, *_RARE, *_ONLY_STORED), key=lambda each: each.name)}
WITHOUT_EFFECT = frozenset(each.name for each in _ONLY_STORED)
_MAIN = {"compression.type", *(each.name for each in _COMMON)}


def validate(
    configs: Mapping[str, str], definitions: Mapping[str, ConfigDefinition] = DEFINITIONS, kind: str = "topic"
) -> list[str]:
    """Return a sentence for each of the first unknown or invalid configs, by name; empty if all are valid."""
    sentences = []
    for name in sorted(configs):
        definition = definitions.get(name)
        if definition is None:
            sentences.append(_unknown(name[:QUOTED], definitions, kind))
        elif refusal := definition.refusal(configs[name]):
            sentences.append(refusal)
        if len(sentences) == _SENTENCES:
            break
    if not sentences and definitions is DEFINITIONS:
        parsed = TopicConfigs(normalized(configs))
        least, most = parsed.min_compaction_lag_ms, parsed.max_compaction_lag_ms
        if least > most:
            sentences.append(f"min.compaction.lag.ms ({least}) must not be more than max.compaction.lag.ms ({most}).")
    return sentences


def _unknown(name: str, definitions: Mapping[str, ConfigDefinition], kind: str) -> str:
    from difflib import get_close_matches

    close = get_close_matches(name, definitions, n=1)
    advice = f"The most similar one is {close[0]}" if close else f"`barnabas {kind} configs --all` lists the names"
    return f"Unknown {kind} config name: {name}. {advice}."  # programs look for the first words, which are Kafka's


def normalized(configs: Mapping[str, str], definitions: Mapping[str, ConfigDefinition] = DEFINITIONS) -> dict[str, str]:
    """Return valid configs in the form in which they are stored, sorted by name."""
    stored = {}
    for name in sorted(configs):
        value = definitions[name].parse(configs[name])
        assert value is not None, f"{name} was validated"
        stored[name] = value
    return stored


class RecordRules(msgspec.Struct, frozen=True):
    """The configs that a leader applies to each new batch, as numbers. None: the config is not set."""

    append_time: bool = False  # `message.timestamp.type` is LogAppendTime
    before_max_ms: int = LONG_MAX  # `message.timestamp.before.max.ms`
    after_max_ms: int | None = None  # `message.timestamp.after.max.ms`
    max_record_bytes: int | None = None

    def timestamps(self, wall: int, *, kafka_client: bool) -> range:
        """Return the timestamps that are accepted at this time."""
        if self.append_time:
            return range(-LONG_MAX - 1, LONG_MAX + 1)
        after = self.after_max_ms
        if after is None:
            after = AFTER_MAX_MS if kafka_client else LONG_MAX
        return range(wall - self.before_max_ms, min(wall + after, LONG_MAX) + 1)


class TopicConfigs:
    """Typed access to the effective configs: from `own`, otherwise from the cluster's `defaults`, otherwise from the
    table.
    """

    __slots__ = ("_defaults", "_own")

    def __init__(self, own: Mapping[str, str], defaults: Mapping[str, str] | None = None) -> None:
        self._own = own
        self._defaults: Mapping[str, str] = {} if defaults is None else defaults

    def get(self, name: str) -> str:
        """Return the effective value. The config must be in the table."""
        definition = DEFINITIONS[name]
        return self._own.get(name, self._defaults.get(name, definition.default))

    def all(self) -> dict[str, str]:
        """Return the effective values for the description of a topic: the main configs, and all that are set."""
        return {name: self.get(name) for name in DEFINITIONS if name in _MAIN or self._is_set(name)}

    @property
    def record_rules(self) -> RecordRules:
        """The rules by which the leader checks and changes each new batch."""
        after, largest = (
            int(self.get(name)) if self._is_set(name) else None
            for name in ("message.timestamp.after.max.ms", "max.decompressed.message.bytes")
        )
        append_time = self.get("message.timestamp.type") == "LogAppendTime"
        return RecordRules(append_time, int(self.get("message.timestamp.before.max.ms")), after, largest)

    def _is_set(self, name: str) -> bool:
        """Whether the topic or the cluster sets this config."""
        return name in self._own or name in self._defaults

    @property
    def min_insync_replicas(self) -> int:
        """The configured value. The limit for writes is `effective_min_insync`."""
        return int(self.get("min.insync.replicas"))

    def effective_min_insync(self, replication: int) -> int:
        """Return min(configured, replication), so that a topic with one replica accepts writes with acks=all."""
        return min(self.min_insync_replicas, replication)

    @property
    def retention_ms(self) -> int:
        """How long records are kept; -1: without limit."""
        return int(self.get("retention.ms"))

    @property
    def retention_bytes(self) -> int:
        """The size from which old segments are deleted; -1: without limit."""
        return int(self.get("retention.bytes"))

    @property
    def segment_bytes(self) -> int:
        """The size limit of a segment. The log starts a new one before it is exceeded."""
        return int(self._own.get("internal.segment.bytes") or self.get("segment.bytes"))

    @property
    def segment_ms(self) -> int:
        """The age at which the log starts a new segment."""
        return int(self.get("segment.ms"))

    @property
    def delete_retention_ms(self) -> int:
        """How long a tombstone is kept after the log cleaner has first processed it."""
        return int(self.get("delete.retention.ms"))

    @property
    def min_compaction_lag_ms(self) -> int:
        """The age below which records are not compacted."""
        return int(self.get("min.compaction.lag.ms"))

    @property
    def max_compaction_lag_ms(self) -> int:
        """The age at which records must be compacted."""
        return int(self.get("max.compaction.lag.ms"))

    @property
    def min_cleanable_dirty_ratio(self) -> float:
        """The share of new records in a log from which it is cleaned."""
        return float(self.get("min.cleanable.dirty.ratio"))

    @property
    def max_message_bytes(self) -> int:
        """The largest record batch that the topic accepts."""
        return int(self.get("max.message.bytes"))

    @property
    def durability(self) -> Durability:
        """The guarantee of an acknowledgement with acks=all: on disk, or in the page cache."""
        return cast(Durability, self.get("durability"))

    @property
    def unclean_elections(self) -> bool:
        """Whether the controller elects a replica that may lack records, if no other one can lead."""
        return self.get("unclean.leader.election.enable") == "true"

    @property
    def deletes(self) -> bool:
        """Whether old segments are deleted by age and size."""
        return "delete" in self.get("cleanup.policy").split(",")

    @property
    def compacts(self) -> bool:
        """Whether segments are compacted by key."""
        return "compact" in self.get("cleanup.policy").split(",")
