"""The internal topics: their names, their configs, and the coordinators that use them.

A coordinator stores its state in a log: `__consumer_offsets` for groups and their offsets, `__transaction_state` for
transactions. The coordinator of a partition runs on the broker that leads it. The name of a group or a transactional id
selects the partition, with the same hash as in Kafka, so every node and client can compute it.

The controller creates an internal topic when a client first looks for a coordinator and a broker asks for the topic.
Clients may read these topics, but not create, delete or write them.
"""

from __future__ import annotations

from typing import NamedTuple

from ..messages.coordinators import CoordinatorKind

GROUP_OFFSETS = "__consumer_offsets"
TRANSACTIONS = "__transaction_state"

MAX_CHANGE_BYTES = 8 << 20  # a decision is one batch, which must hold all members of the largest group


class InternalTopic(NamedTuple):
    """An internal topic with the settings for its creation. `actor` is the name of its coordinator on every broker."""

    name: str
    actor: str
    partitions: int
    configs: dict[str, str]
    prefix: str  # of the broker configs that replace these settings


_CONFIGS = {
    "cleanup.policy": "compact",
    "durability": "fsync",
    "max.message.bytes": str(MAX_CHANGE_BYTES),
    "retention.ms": "-1",
    # A new coordinator must read everything that is not compacted yet, so segments are small.
    "segment.bytes": str(16 << 20),
}

_TABLE = {
    topic.name: topic
    for topic in (
        InternalTopic(GROUP_OFFSETS, "groups", 12, _CONFIGS, "offsets.topic"),
        InternalTopic(TRANSACTIONS, "transactions", 12, _CONFIGS, "transaction.state.log"),
    )
}

INTERNAL_TOPICS = frozenset(_TABLE)


def internal_topic(name: str) -> InternalTopic | None:
    """Return the internal topic with this name; None for all other topics."""
    return _TABLE.get(name)


def topic_of(kind: CoordinatorKind) -> InternalTopic:
    """Return the topic that stores the state of this kind of coordinator."""
    return _TABLE[GROUP_OFFSETS if kind is CoordinatorKind.GROUP else TRANSACTIONS]


def partition_of(key: str, partitions: int) -> int:
    """Return the partition that stores the state of a group or transactional id (Kafka's `Utils.abs(hashCode) %
    partitions`).
    """
    return (java_hash(key) & 0x7FFFFFFF) % partitions


def java_hash(text: str) -> int:
    """Compute Java's String.hashCode: over UTF-16 code units, modulo 2^32."""
    value = 0
    data = text.encode("utf-16-be", "surrogatepass")
    for high, low in zip(data[::2], data[1::2], strict=True):
        value = (31 * value + (high << 8 | low)) & 0xFFFFFFFF
    return value
