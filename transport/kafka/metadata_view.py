"""The cluster metadata of one broker, for requests that the Kafka listener answers without asking an actor.

The listener reads the committed metadata of the broker in its own process. Between two inputs of the node this metadata
is consistent, and the broker itself acts on it. The listener never changes it; it sends requests for changes to an
actor.
"""

from __future__ import annotations

from binascii import Error as NotBase64
from collections.abc import Mapping
from functools import lru_cache
from shutil import disk_usage
from typing import NamedTuple, Protocol

from ...actors.broker.refused_batches import OvertakingGuard
from ...actors.messages.envelope import Partition, TopicId
from ...actors.metadata.image import MetadataImage
from ...actors.metadata.state import BrokerState, PartitionState, TopicState
from ...actors.replication.replica import Replica
from ...storage.uuids import format_uuid, parse_uuid
from ..endpoints import host_and_port
from .wire import NO_UUID


class MetadataHolder(Protocol):
    """The part of the broker that the listener reads."""

    overtaking_guard: OvertakingGuard

    @property
    def image(self) -> MetadataImage:
        """The committed metadata that the broker has applied."""
        ...

    @property
    def serving(self) -> bool:
        """Whether the broker has applied enough metadata to answer clients."""
        ...

    @property
    def replicas(self) -> Mapping[Partition, Replica]:
        """The replicas whose logs are open."""
        ...


class ListenerAddress(NamedTuple):
    """The address at which the clients of one listener reach a broker."""

    broker: int
    host: str
    port: int
    rack: str | None


class ReachableBrokers(NamedTuple):
    """The active brokers, and those of them that the clients of this listener can reach."""

    alive: frozenset[int]
    reachable: frozenset[int]


class MetadataView:
    """The cluster metadata of one broker, for the clients of one listener."""

    def __init__(
        self, broker: MetadataHolder, broker_id: int, cluster_id: str, listener: str, directory: str = ""
    ) -> None:
        self._broker = broker
        self.directory = directory  # the directory with the logs of this broker
        self.broker_id = broker_id
        self.cluster_id = cluster_id
        self.listener = listener

    @property
    def image(self) -> MetadataImage:
        return self._broker.image

    @property
    def overtaking_guard(self) -> OvertakingGuard:
        return self._broker.overtaking_guard

    @property
    def serving(self) -> bool:
        return self._broker.serving

    def space(self) -> tuple[int, int]:
        """Return the total and the free bytes of the disk with the logs, or -1 and -1 if they are unknown."""
        try:
            usage = disk_usage(self.directory)
        except OSError:
            return -1, -1
        return usage.total, usage.free

    # --- Brokers

    def brokers(self) -> list[ListenerAddress]:
        """Return the active brokers that have this listener, in the order of their ids."""
        places = (self._place(state) for _, state in sorted(self.image.brokers.items()) if not state.fenced)
        return [place for place in places if place is not None]

    def fenced(self) -> list[ListenerAddress]:
        """Return the fenced brokers that have this listener, in the order of their ids."""
        places = (self._place(state) for _, state in sorted(self.image.brokers.items()) if state.fenced)
        return [place for place in places if place is not None]

    def place(self, broker: int) -> ListenerAddress | None:
        """Return the address of a broker, or None if it is fenced or does not have this listener."""
        state = self.image.brokers.get(broker)
        return None if state is None or state.fenced else self._place(state)

    def standing(self) -> ReachableBrokers:
        """Return the active and the reachable brokers. Requests for many partitions call this only once."""
        alive = [state for state in self.image.brokers.values() if not state.fenced]
        return ReachableBrokers(
            frozenset(state.id for state in alive),
            frozenset(state.id for state in alive if self.listener in state.listeners),
        )

    def controller(self) -> int:
        """Return the broker that Metadata responses name as the controller. Every broker accepts admin requests, so
        this is the active controller if clients can reach it as a broker, and otherwise this broker.
        """
        active = self.image.controller
        return active if self.place(active) is not None else self.broker_id

    def _place(self, state: BrokerState) -> ListenerAddress | None:
        address = state.listeners.get(self.listener)
        if address is None:
            return None
        return ListenerAddress(state.id, *host_and_port(address), state.rack or None)

    # --- Topics

    def topic(self, name: str) -> TopicState | None:
        return self.image.topic(name)

    def topic_by_uuid(self, uuid: bytes) -> TopicState | None:
        return self.image.topics.get(topic_id_of(uuid))

    def partitions(self, topic: TopicState) -> list[PartitionState]:
        return [self.image.partitions[Partition(topic.id, index)] for index in range(topic.partitions)]

    def partition(self, topic: TopicState, index: int) -> PartitionState | None:
        return self.image.partitions.get(Partition(topic.id, index))

    def named_partition(self, name: str, index: int) -> Partition | None:
        """Return the partition that a request names; None if it does not exist."""
        topic = self.image.topic(name)
        return None if topic is None or not 0 <= index < topic.partitions else Partition(topic.id, index)

    def replica(self, partition: Partition) -> Replica | None:
        """Return this broker's replica of the partition, or None if it has none that is open."""
        return self._broker.replicas.get(partition)


@lru_cache(4096)
def uuid_of(topic: TopicId) -> bytes:
    """Convert a topic id to its 16 bytes."""
    try:
        uuid = parse_uuid(topic)
    except NotBase64:
        return NO_UUID
    return uuid if len(uuid) == 16 else NO_UUID


@lru_cache(4096)
def topic_id_of(uuid: bytes) -> TopicId:
    """Convert 16 bytes to a topic id. The topic need not exist."""
    return TopicId(format_uuid(uuid))
