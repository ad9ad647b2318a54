"""The existing topics, as the broker in the same node reports them to the coordinator."""

from __future__ import annotations

from collections.abc import Iterable

from ..messages.acls import Operation, ResourceType
from ..messages.coordinator_logs import TopicsMoved
from ..messages.envelope import Partition, TopicId, TopicName
from ..metadata.authorizer import Authorizer, Identity
from .patterns.matching import PatternMatcher


class Topics:
    """The topics by id and by name. `complete` is True after the first complete report."""

    def __init__(self) -> None:
        self.complete = False
        self.by_id: dict[TopicId, TopicName] = {}
        self.by_name: dict[str, TopicName] = {}
        self.patterns = PatternMatcher(self.by_name)
        self.authorizer: Authorizer | None = None  # None: the cluster has none

    def update(self, news: TopicsMoved) -> set[TopicId]:
        """Apply a report of changes. Return the ids of the deleted topics."""
        gone = set(news.deleted)
        if news.whole:
            self.complete = True
            gone |= set(self.by_id) - {topic.id for topic in news.topics}
        for topic_id in gone:
            topic = self.by_id.pop(topic_id, None)
            if topic is not None and self.by_name.get(topic.name) == topic:
                del self.by_name[topic.name]
        for topic in news.topics:
            self.by_id[topic.id] = topic
            self.by_name[topic.name] = topic
        self.patterns.names_changed()
        return gone

    def matching(self, pattern: str, identity: tuple[str, str] | None) -> list[str]:
        """Return the names that match a pattern, of the topics that this client may describe."""
        names = self.patterns.matching(pattern)
        if identity is None or self.authorizer is None:
            return names
        client = Identity(*identity)
        return [name for name in names if self.authorizer.allows(client, Operation.DESCRIBE, ResourceType.TOPIC, name)]

    def has(self, partition: Partition) -> bool:
        """Whether this partition exists."""
        topic = self.by_id.get(partition.topic)
        return topic is not None and 0 <= partition.index < topic.partitions

    def name(self, topic_id: TopicId) -> str:
        """Return the topic's name for messages; if the topic was deleted, its id."""
        topic = self.by_id.get(topic_id)
        return topic_id if topic is None else topic.name

    def partitions(self, topics: Iterable[TopicName]) -> list[Partition]:
        """Return all partitions of these topics."""
        return [Partition(topic.id, index) for topic in topics for index in range(topic.partitions)]
