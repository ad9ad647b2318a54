"""Answers requests for metadata: controllers use the image and the log, brokers only the image.

`MetadataSource` answers `FetchMetadata` with a range of the log, as whole batches of about 1 MiB. If the requested
offset is below the start of the log, it sends a snapshot in pieces of 1 MiB. Pieces name the end offset of their
snapshot. If the controller does not have this snapshot any more, it starts again with the present one. The functions
below answer requests that clients can ask any broker.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

from ...storage.records.batch import iter_headers
from ..errors import ErrorCode
from ..kernel import Payload
from ..messages.describe_cluster import BrokerDescription, Describe, Described, PartitionDescription, TopicDescription
from ..messages.envelope import TopicName
from ..messages.leadership import BrokerPlace, FetchLeadership, Leadership, PartitionLeader
from ..messages.metadata import FetchMetadata, MetadataRange, MetadataSnapshot
from .image import MetadataImage
from .internal_topics import INTERNAL_TOPICS
from .state import PartitionState, TopicState

PIECE = 1 << 20


class CommittedLog(Protocol):
    """The part of the metadata log that this module reads."""

    hw: int
    leader: int

    @property
    def log_start(self) -> int: ...
    def read(self, offset: int, max_bytes: int) -> bytes: ...


class MetadataSource:
    """Answers the `FetchMetadata` requests of one controller."""

    def __init__(self, cluster_id: str, image: MetadataImage, log: CommittedLog) -> None:
        self._cluster_id = cluster_id
        self._image = image
        self._log = log
        self._snapshot: tuple[int, int, bytes] | None = None  # (end, epoch, bytes) of the snapshot that is being sent

    def answer(self, request: FetchMetadata) -> MetadataRange | MetadataSnapshot:
        """Return the next piece of the log or of a snapshot."""
        if request.cluster_id != self._cluster_id:
            return self._range(request, ErrorCode.INCONSISTENT_CLUSTER_ID, request.offset, None)
        if request.offset < 0 or request.position < 0:
            return self._range(request, ErrorCode.INVALID_REQUEST, request.offset, None)
        if request.offset < self._log.log_start or (request.snapshot_end and self._holds(request.snapshot_end)):
            return self._piece(request)
        data = self._log.read(request.offset, PIECE) if request.offset < self._log.hw else b""
        end = request.offset
        for _, header in iter_headers(data):
            end = header.next_offset
        return self._range(request, ErrorCode.NONE, end, data or None)

    def _range(self, request: FetchMetadata, error: ErrorCode, end: int, data: bytes | None) -> MetadataRange:
        return MetadataRange(
            id=request.id,
            error=error,
            controller_epoch=self._image.controller_epoch,
            leader=self._log.leader,
            offset=request.offset,
            end=end,
            committed=max(self._log.hw, self._image.end),
            records=None if data is None else Payload(data),
        )

    def _holds(self, end: int) -> bool:
        return self._snapshot is not None and self._snapshot[0] == end

    def _piece(self, request: FetchMetadata) -> MetadataSnapshot:
        position = request.position if self._holds(request.snapshot_end) else 0
        if self._snapshot is None or (position == 0 and self._snapshot[0] < self._log.log_start):
            self._snapshot = (self._image.end, self._image.controller_epoch, self._image.to_snapshot())
        end, epoch, data = self._snapshot
        piece = Payload(data[position : position + PIECE])
        return MetadataSnapshot(request.id, epoch, self._log.leader, end, position, len(data), piece)


def leadership(
    image: MetadataImage,
    request: FetchLeadership,
    cluster_id: str,
    controllers: Mapping[int, str],
    broadcasts: Mapping[int, str],
) -> Leadership:
    """Return the answer to `FetchLeadership`: brokers, topics and leaders. `controllers` and `broadcasts` have the
    addresses of the known controllers, by id. Clients get those of the voters.
    """
    voters = sorted(controllers.keys() & (image.voter_set or controllers))
    topics = _topics(image, request.topics)
    leaders = [
        PartitionLeader(state.partition, state.leader, state.leader_epoch)
        for topic in topics
        for state in image.partitions_of(topic.id)
    ]
    return Leadership(
        id=request.id,
        error=ErrorCode.NONE,
        cluster_id=cluster_id,
        offset=image.end,
        brokers=[BrokerPlace(broker, image.brokers[broker].endpoint) for broker in sorted(image.brokers)],
        topics=[TopicName(topic.id, topic.name, topic.partitions) for topic in topics],
        leaders=leaders,
        controllers=[BrokerPlace(voter, controllers[voter]) for voter in voters],
        controller=image.controller,
        broadcasts=[broadcasts[voter] for voter in voters if voter in broadcasts],
    )


def describe(image: MetadataImage, request: Describe, cluster_id: str) -> Described:
    """Return the description of the cluster. Topics that do not exist are left out."""
    return Described(
        id=request.id,
        error=ErrorCode.NONE,
        cluster_id=cluster_id,
        offset=image.end,
        controller=image.controller,
        controller_epoch=image.controller_epoch,
        brokers=[
            BrokerDescription(
                state.id,
                state.endpoint,
                state.rack,
                state.epoch,
                state.fenced,
                state.stopping,
                state.listeners,
                state.draining,
            )
            for _, state in sorted(image.brokers.items())
        ],
        topics=[_topic(image, topic) for topic in _topics(image, request.names)],
        level=image.level,
    )


def _topics(image: MetadataImage, names: Sequence[str] | None) -> list[TopicState]:
    wanted = sorted(image.topic_ids) if names is None else list(dict.fromkeys(names))
    return [image.topics[image.topic_ids[name]] for name in wanted if name in image.topic_ids]


def _topic(image: MetadataImage, topic: TopicState) -> TopicDescription:
    partitions = [_partition(state) for state in image.partitions_of(topic.id)]
    configs = image.configs(topic.id).all()
    return TopicDescription(topic.id, topic.name, configs, partitions, topic.name in INTERNAL_TOPICS)


def _partition(state: PartitionState) -> PartitionDescription:
    return PartitionDescription(
        index=state.partition.index,
        replicas=list(state.replicas),
        isr=list(state.isr),
        elr=list(state.elr),
        leader=state.leader,
        leader_epoch=state.leader_epoch,
        partition_epoch=state.partition_epoch,
        target=list(state.target),
        adding=list(state.adding),
        offline=list(state.offline),
    )
