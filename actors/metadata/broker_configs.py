"""The broker configs that can be changed at run time, and the names of those that actors read.

The value for a single broker has precedence over the value for all brokers, this over the value in `[broker]` of the
cluster file, and this over the default in `broker_config_table`. Some configs are defaults for topics, under the names
that Kafka's brokers use. They can only be set for all brokers, because the metadata of a topic must be the same
everywhere. They have precedence over the values from the cluster file.
"""

from __future__ import annotations

from collections.abc import Mapping

from .broker_config_table import TABLE, TOPIC_NAMES

ALL_BROKERS = -1
"""The broker id that stands for all brokers."""

LEADER_BALANCE = "auto.leader.rebalance.enable"
LEADER_BALANCE_EVERY = "leader.imbalance.check.interval.seconds"
LEADER_IMBALANCE = "leader.imbalance.per.broker.percentage"
MOVE_RATE = "follower.replication.throttled.rate"
DEDUPE_BUFFER = "log.cleaner.dedupe.buffer.size"
PRODUCER_EXPIRATION = "producer.id.expiration.ms"
RETENTION_CHECK = "log.retention.check.interval.ms"
DELETE_TOPICS = "delete.topic.enable"
TRANSACTION_TIMEOUT_BOUND = "transaction.max.timeout.ms"
TRANSACTIONAL_ID_EXPIRATION = "transactional.id.expiration.ms"

LIKE_KAFKA = "like.kafka"
"""Not a config: a node's static configs have this key if its cluster file says `like = "kafka"`."""

DEFINITIONS = {name: row for name, row in TABLE.items() if row.dynamic}
"""Configs that can be changed at run time."""

FOR_ALL = frozenset({LEADER_BALANCE, LEADER_BALANCE_EVERY, LEADER_IMBALANCE, *TOPIC_NAMES})
"""Configs that can only be set for all brokers together."""

STATIC_IN_KAFKA = frozenset({LEADER_BALANCE, LEADER_BALANCE_EVERY, LEADER_IMBALANCE, RETENTION_CHECK})
"""Configs that can be changed at run time here, but not in Kafka."""

AT_LEVEL_1 = FOR_ALL | {
    *(MOVE_RATE, DEDUPE_BUFFER, PRODUCER_EXPIRATION, RETENTION_CHECK),
    *("leader.replication.throttled.rate", "replica.alter.log.dirs.io.max.bytes.per.second"),
}
"""Configs that release 0.2.0 knows. If another one were stored, its controller would refuse every later change."""


def topic_defaults(configs: Mapping[str, str]) -> dict[str, str]:
    """Return the topic defaults among the configs of all brokers, under their topic names."""
    return {TOPIC_NAMES[name]: value for name, value in configs.items() if name in TOPIC_NAMES}
