"""Decides which partitions this broker may serve as leader, and where clients find the others."""

from __future__ import annotations

from collections.abc import Container, Mapping

from ..errors import ErrorCode
from ..kernel import Context
from ..messages.envelope import Partition
from ..metadata.follower import MetadataFollower
from ..metadata.image import MetadataImage
from ..replication.replica import Replica
from .controlled_shutdown import ControlledShutdown
from .lifecycle import BrokerLifecycle


class ServedPartitions:
    """The parts that read, append or delete records for clients get their replicas from here. It changes nothing."""

    def __init__(
        self,
        replicas: Mapping[Partition, Replica],
        offline: Container[Partition],
        metadata: MetadataFollower,
        lifecycle: BrokerLifecycle,
        stopping: ControlledShutdown,
    ) -> None:
        self._replicas = replicas
        self._offline = offline
        self._metadata = metadata
        self._lifecycle = lifecycle
        self._stopping = stopping

    @property
    def image(self) -> MetadataImage:
        return self._metadata.image

    @property
    def like_kafka(self) -> bool:
        return self._metadata.image.like_kafka

    def find(self, partition: Partition, leader_epoch: int, ctx: Context) -> Replica | ErrorCode:
        """Return the replica if it may serve a request as leader now, otherwise an error. The leader epoch must match
        exactly. The lease must be valid, because without it another broker may already be the leader.
        """
        replica = self._replicas.get(partition)
        if replica is None:
            if partition in self._offline:
                return ErrorCode.KAFKA_STORAGE_ERROR
            known = partition in self._metadata.image.partitions
            return ErrorCode.NOT_LEADER_OR_FOLLOWER if known else ErrorCode.UNKNOWN_TOPIC_ID
        if leader_epoch >= 0 and leader_epoch != replica.leader_epoch:
            behind = leader_epoch < replica.leader_epoch
            return ErrorCode.FENCED_LEADER_EPOCH if behind else ErrorCode.UNKNOWN_LEADER_EPOCH
        if replica.leading is None or replica.damaged or self._stopping.closed:
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
        if not self._lifecycle.holds_lease(ctx.now):
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
        return replica

    def where(self, partition: Partition) -> tuple[int, int]:
        """Return the leader and leader epoch that this broker knows. Clients that have asked the wrong broker get them
        (KIP-951).
        """
        state = self._metadata.image.partitions.get(partition)
        return (-1, -1) if state is None else (state.leader, state.leader_epoch)
