"""Counts what clients write to and read from each topic at one broker. Replication is not counted."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from .errors import ErrorCode
from .messages.consume import ConsumedPartition
from .messages.envelope import TopicId
from .messages.partial_reads import PartlyConsumed
from .metadata.follower import MetadataFollower


class TopicCounts(msgspec.Struct):
    """As in Kafka, a request counts once for each of its partitions."""

    produce_requests: int = 0
    failed_produce_requests: int = 0
    bytes_in: int = 0
    records_in: int = 0
    fetch_requests: int = 0
    failed_fetch_requests: int = 0
    bytes_out: int = 0


class TopicTraffic:
    """A broker has one only while its node serves metrics. The counts stay when a partition moves away."""

    def __init__(self, metadata: MetadataFollower) -> None:
        self._metadata = metadata
        self.topics: dict[TopicId, TopicCounts] = {}

    def of(self, topic: TopicId) -> TopicCounts:
        """Return the counts of a topic. Those of an unknown topic are not kept."""
        counts = self.topics.get(topic)
        if counts is None:
            counts = TopicCounts()
            known = self._metadata.image.topics
            if len(self.topics) > 2 * len(known):
                self.topics = {kept: each for kept, each in self.topics.items() if kept in known}
            if topic in known:
                self.topics[topic] = counts
        return counts

    def consumed(self, parts: Iterable[ConsumedPartition]) -> None:
        for part in parts:
            counts = self.of(part.partition.topic)
            counts.fetch_requests += 1
            counts.failed_fetch_requests += part.error is not ErrorCode.NONE
            counts.bytes_out += len((part.stored if isinstance(part, PartlyConsumed) else part.records) or ())
