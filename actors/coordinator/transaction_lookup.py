"""Finds the coordinators and leaders that take part in a transaction.

A producer id names its partition of `__transaction_state`. So a leader that knows only the producer id of an open
transaction can find its coordinator. The rest of the id is random: a counter in the log would give an id out again
after a restored snapshot or an unclean election, while its first owner may still write.
"""

from __future__ import annotations

from collections.abc import Container
from random import Random

from ...storage.records.markers import TRANSACTIONAL_IDS
from ..kernel import Address, address
from ..messages.coordinators import CoordinatorKind
from ..messages.envelope import Partition
from ..metadata.image import MetadataImage
from ..metadata.internal_topics import TRANSACTIONS, partition_of, topic_of


def new_producer_id(index: int, partitions: int, taken: Container[int], random: Random) -> int:
    """Return a producer id for this partition of `__transaction_state`."""
    while (drawn := random.choice(TRANSACTIONAL_IDS[index::partitions])) in taken:
        pass
    return drawn


def index_of_producer(producer_id: int, partitions: int) -> int:
    """Return the partition of `__transaction_state` that has given out a producer id."""
    return (producer_id - TRANSACTIONAL_IDS.start) % partitions


def coordinator_of(producer_id: int, image: MetadataImage) -> Address | None:
    """Return the coordinator of a producer id in `TRANSACTIONAL_IDS`; None if it has none now."""
    topic = image.topic(TRANSACTIONS)
    if topic is None:
        return None
    return leader_address(Partition(topic.id, index_of_producer(producer_id, topic.partitions)), "transactions", image)


def coordinator_of_key(kind: CoordinatorKind, key: str, image: MetadataImage) -> Address | None:
    """Return the coordinator of a group or of a transactional id; None if it has none now."""
    internal = topic_of(kind)
    topic = image.topic(internal.name)
    if topic is None:
        return None
    return leader_address(Partition(topic.id, partition_of(key, topic.partitions)), internal.actor, image)


def leader_address(partition: Partition, actor: str, image: MetadataImage) -> Address | None:
    """Return the address of an actor at the leader of a partition; None if the partition has no leader."""
    state = image.partitions.get(partition)
    leader = None if state is None else image.brokers.get(state.leader)
    return None if leader is None else address(leader.endpoint, actor)
