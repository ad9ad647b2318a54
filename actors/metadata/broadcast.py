"""Broadcasts committed metadata: complete records for brokers, and a digest of leaders and topics for clients.

There are two series of messages, one for brokers (`MetadataUpdate`) and one for clients (`LeadershipUpdate`). Each
message names its own metadata offset and that of the previous message, so a receiver notices when it has missed one. A
heartbeat repeats the offset of the newest message. So a receiver that has missed this message notices it too.

A broker applies a message if `previous` equals the end of its own metadata. A message for clients contains the complete
new state of everything that has changed. So a client may apply it whenever `previous` is not beyond the offset that the
client knows; it then knows everything up to `offset`. Most decisions change nothing for clients and lead to no message
for them.

Only the active controller broadcasts, and only committed metadata (R10). A receiver that hears two controllers follows
the one with the higher controller epoch.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..kernel import Context, Payload
from ..messages.envelope import Partition, TopicId, TopicName
from ..messages.leadership import TOPIC_LEADERSHIP, BrokerPlace, LeadershipUpdate, PartitionLeader
from ..messages.metadata import TOPIC_METADATA, MetadataUpdate
from .image import MetadataImage
from .records import BrokerRegistered, MetadataRecord, PartitionChanged, PartitionCreated, TopicDeleted, VotersChanged


class Publisher:
    """The broadcast of one controller in one epoch.

    It begins at `start`, the end of the log when the controller was elected. So a receiver that knew everything before
    the election can apply the first message without asking for more.
    """

    def __init__(self, cluster_id: str, controller: int, epoch: int, image: MetadataImage, start: int) -> None:
        self._cluster_id = cluster_id
        self._controller = controller
        self._epoch = epoch
        self._image = image
        self._metadata = start  # the offset up to which metadata updates are published
        self._leadership = start  # the same for leadership updates

    def heartbeat(self, ctx: Context) -> None:
        """Repeat the offset of the newest messages."""
        self._publish_metadata(self._metadata, None, ctx)
        ctx.publish(TOPIC_LEADERSHIP, self._frame(self._leadership))

    def applied(self, data: bytes, records: Sequence[MetadataRecord], ctx: Context) -> None:
        """Broadcast these whole batches, which were just applied to the image."""
        self._publish_metadata(self._image.end, data, ctx)
        self._metadata = self._image.end
        frame = self._digest(records)
        if frame is not None:
            ctx.publish(TOPIC_LEADERSHIP, frame)
            self._leadership = self._image.end
        if any(type(record) is VotersChanged for record in records):
            # Only a digest names the controllers. Clients take this message for a gap, and ask for one.
            self._leadership = self._image.end
            ctx.publish(TOPIC_LEADERSHIP, self._frame(self._leadership))

    def _publish_metadata(self, end: int, data: bytes | None, ctx: Context) -> None:
        payload = None if data is None else Payload(data)
        update = MetadataUpdate(self._cluster_id, self._controller, self._epoch, self._metadata, end, payload)
        ctx.publish(TOPIC_METADATA, update)

    def _frame(self, offset: int) -> LeadershipUpdate:
        return LeadershipUpdate(self._cluster_id, self._controller, self._epoch, self._leadership, offset)

    def _digest(self, records: Sequence[MetadataRecord]) -> LeadershipUpdate | None:
        """Return the message for clients about these records; None if they change nothing for clients."""
        image = self._image
        brokers: dict[int, None] = {}
        topics: dict[TopicId, None] = {}
        changed: dict[Partition, None] = {}
        deleted: list[TopicId] = []
        for record in records:
            match record:
                case PartitionChanged(partition=partition) if Partition(*partition) in image.partitions:
                    changed[Partition(*partition)] = None
                case PartitionCreated(partition=partition) if Partition(*partition) in image.partitions:
                    changed[Partition(*partition)] = None
                    topics[partition[0]] = None
                case TopicDeleted(id=topic_id):
                    deleted.append(topic_id)
                case BrokerRegistered(broker=broker):
                    brokers[broker] = None
                case _:
                    pass
        leaders = [
            PartitionLeader(partition, image.partitions[partition].leader, image.partitions[partition].leader_epoch)
            for partition in changed
        ]
        if not (brokers or topics or leaders or deleted):
            return None
        brokers.update((leader.leader, None) for leader in leaders if leader.leader != -1)
        frame = self._frame(image.end)
        return LeadershipUpdate(
            *(frame.cluster_id, frame.controller, frame.controller_epoch, frame.previous, frame.offset),
            brokers=[BrokerPlace(broker, image.brokers[broker].endpoint) for broker in sorted(brokers)],
            topics=[
                TopicName(topic.id, topic.name, topic.partitions) for topic in map(image.topics.__getitem__, topics)
            ],
            leaders=leaders,
            deleted=deleted,
        )
