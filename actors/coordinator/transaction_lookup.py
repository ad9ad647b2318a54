"""Finds the transaction coordinator of a producer id.

A coordinator makes producer ids from its partition of `__transaction_state` and an offset in it. So they are unique
without the controller, and a leader that knows only the producer id of an open transaction can find its coordinator.
"""

from __future__ import annotations

from ...storage.records.markers import TRANSACTIONAL_IDS
from ..kernel import Address, address
from ..messages.envelope import Partition
from ..metadata.image import MetadataImage
from ..metadata.internal_topics import TRANSACTIONS


def producer_id_at(index: int, partitions: int, offset: int) -> int:
    """Return the producer id that the record at this offset of a partition of `__transaction_state` may give out."""
    return TRANSACTIONAL_IDS[offset * partitions + index]


def index_of_producer(producer_id: int, partitions: int) -> int:
    """Return the partition of `__transaction_state` that has given out a producer id."""
    return (producer_id - TRANSACTIONAL_IDS.start) % partitions


def coordinator_of(producer_id: int, image: MetadataImage) -> Address | None:
    """Return the coordinator of a producer id in `TRANSACTIONAL_IDS`; None if it has none now."""
    topic = image.topic(TRANSACTIONS)
    if topic is None:
        return None
    return leader_address(Partition(topic.id, index_of_producer(producer_id, topic.partitions)), "transactions", image)


def leader_address(partition: Partition, actor: str, image: MetadataImage) -> Address | None:
    """Return the address of an actor at the leader of a partition; None if the partition has no leader."""
    state = image.partitions.get(partition)
    leader = None if state is None else image.brokers.get(state.leader)
    return None if leader is None else address(leader.endpoint, actor)
