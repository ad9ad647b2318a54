"""Connects a broker with the coordinators in its node, which store their state in the broker's logs.

The coordinator's side is `runtime`. The broker tells a coordinator when it starts and stops leading a
partition of the coordinator's topic, when the high watermark of the partition moves, when the broker's lease is
renewed, and when topics or ACLs change.

A coordinator appends records with `AppendRecords`. The broker answers before the node handles any other input. So
within a leader epoch, the coordinator always knows whether its records were written. They are committed sooner or
later, or the leader epoch ends.

No client can write to these topics, since `Produce` refuses them. So the coordinator's state consists only of the
records before its leader epoch and of those that it has written since.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ...storage.disk.interface import DiskFull
from ...storage.records.batch import InvalidBatch, check_incoming
from ..coordinator.acl_changes import AclsMoved
from ..coordinator.coordinator import MetadataShared
from ..errors import ErrorCode
from ..kernel import Address, Context, Message, Millis, address, node_of
from ..messages.coordinator_logs import (
    AppendRecords,
    Committed,
    LeaseRenewed,
    RecordsAppended,
    TermBegan,
    TermEnded,
    TopicsMoved,
)
from ..messages.envelope import Partition, TopicId, TopicName
from ..metadata.authorizer import Authorizer
from ..metadata.follower import MetadataFollower
from ..metadata.internal_topics import internal_topic
from ..replication.partition_errors import PARTITION_ERRORS, PartitionFailed
from ..replication.replica import Replica
from .served_partitions import ServedPartitions

_GROUPS = "groups"


class CoordinatorLogs:
    """Informs the coordinators of one node, and appends their records."""

    def __init__(
        self,
        served: ServedPartitions,
        metadata: MetadataFollower,
        appended: Callable[[Replica, Context], None],
        failed: PartitionFailed,
        actors: Sequence[str],
    ) -> None:
        self._served_partitions = served
        self._metadata = metadata
        self._on_append = appended
        self._on_failure = failed
        self._actors = tuple(actors)  # the names of the coordinator actors in this node
        self._awake: list[str] = []  # those that hear of the lease: the others have never had a partition
        # By partition: the coordinator, the leader epoch, and the last reported high watermark.
        self._terms: dict[Partition, tuple[str, int, int]] = {}
        self._topics: dict[TopicId, TopicName] | None = None  # as last reported; None: nothing was reported yet
        self._acls: tuple[Authorizer, int] | None = None  # with the number of changes, as last reported
        self._leased = Millis(-1)  # the end of the broker's lease, as last reported to the coordinators

    # --- Leader epochs ---

    def began(self, replica: Replica, ctx: Context) -> None:
        """This broker has become the leader of a partition."""
        topic = internal_topic(replica.topic)
        if topic is None or topic.actor not in self._actors:
            return
        self._wake(topic.actor, ctx)
        self._terms[replica.partition] = (topic.actor, replica.leader_epoch, -1)
        log = replica.log
        term = TermBegan(topic.name, replica.partition, replica.leader_epoch, log.start, log.end)
        self._tell(topic.actor, term, ctx)

    def ended(self, partition: Partition, ctx: Context) -> None:
        """This broker's leader epoch for a partition has ended."""
        term = self._terms.pop(partition, None)
        if term is not None:
            actor, epoch, _ = term
            self._tell(actor, TermEnded(partition, epoch), ctx)

    def committed(self, replica: Replica, ctx: Context) -> None:
        """Report the high watermark if it has moved and this leader knows it in its own epoch."""
        term = self._terms.get(replica.partition)
        if term is None:
            return
        actor, epoch, told = term
        hw = replica.readable_hw
        if hw > told:
            self._terms[replica.partition] = (actor, epoch, hw)
            self._tell(actor, Committed(replica.partition, epoch, hw), ctx)

    def leased(self, until: Millis, ctx: Context) -> None:
        """Report the lease if it was renewed."""
        if until > self._leased:
            self._leased = until
            for actor in self._awake:
                self._tell(actor, LeaseRenewed(until), ctx)

    def _wake(self, actor: str, ctx: Context) -> None:
        if actor not in self._awake:
            self._awake.append(actor)
            self._tell(actor, MetadataShared(self._metadata), ctx)
            self._tell(actor, LeaseRenewed(self._leased), ctx)

    # --- Topics ---

    def adopted(self, changed: Sequence[Partition] | None, ctx: Context) -> None:
        """Tell the group coordinator of topics that were created, extended or deleted. `changed` None: any topic may
        have changed.
        """
        if _GROUPS not in self._actors:
            return
        self._wake(_GROUPS, ctx)
        image = self._metadata.image
        if image.authorizer is not None and self._acls != (image.authorizer, image.security.acls.changes):
            self._acls = (image.authorizer, image.security.acls.changes)
            self._tell(_GROUPS, AclsMoved(image.authorizer), ctx)
        if self._topics is None or changed is None:
            known = {topic.id: TopicName(topic.id, topic.name, topic.partitions) for topic in image.topics.values()}
            self._topics = dict(known)
            self._tell(_GROUPS, TopicsMoved(image.end, True, [known[topic_id] for topic_id in sorted(known)], []), ctx)
            return
        topics, deleted = [], []
        for topic_id in dict.fromkeys(partition.topic for partition in changed):
            topic = image.topics.get(topic_id)
            if topic is None:
                if self._topics.pop(topic_id, None) is not None:
                    deleted.append(topic_id)
                continue
            name = TopicName(topic.id, topic.name, topic.partitions)
            if self._topics.get(topic_id) != name:
                self._topics[topic_id] = name
                topics.append(name)
        if topics or deleted:
            self._tell(_GROUPS, TopicsMoved(image.end, False, topics, deleted), ctx)

    # --- Appending ---

    def append(self, sender: Address, request: AppendRecords, ctx: Context) -> None:
        """Append a coordinator's records, and answer at once."""
        replica = self._served_partitions.find(request.partition, request.leader_epoch, ctx)
        if not isinstance(replica, Replica):
            self._refuse(sender, request, replica, "this broker does not lead it any more", ctx)
            return
        leading = replica.leading
        assert leading is not None, "a served partition has a leader role"
        if not leading.enough:
            reason = f"{len(leading.isr)} replicas are in sync, {leading.min_insync} are needed"
            self._refuse(sender, request, ErrorCode.NOT_ENOUGH_REPLICAS, reason, ctx)
            return
        data = bytearray(request.batch.data)
        try:
            check_incoming(data, replica.max_message_bytes)
            done = replica.log.append(data, replica.leader_epoch, ctx.wall)
        except InvalidBatch as error:
            self._refuse(sender, request, ErrorCode.MESSAGE_TOO_LARGE, str(error), ctx)
            return
        except DiskFull as error:  # even the reserve that `writes` keeps free is used up
            self._refuse(sender, request, ErrorCode.KAFKA_STORAGE_ERROR, str(error), ctx)
            return
        except PARTITION_ERRORS as error:
            self._refuse(sender, request, ErrorCode.KAFKA_STORAGE_ERROR, str(error), ctx)
            self._on_failure(request.partition, error, ctx)
            return
        answer = RecordsAppended(
            request.id, request.partition, request.leader_epoch, ErrorCode.NONE, done.base_offset, done.last_offset + 1
        )
        ctx.send(sender, answer)  # before the high watermark can pass the records
        self._on_append(replica, ctx)

    def _refuse(self, to: Address, request: AppendRecords, error: ErrorCode, reason: str, ctx: Context) -> None:
        ctx.send(to, RecordsAppended(request.id, request.partition, request.leader_epoch, error, reason=reason))

    def _tell(self, actor: str, message: Message, ctx: Context) -> None:
        ctx.send(address(node_of(ctx.me), actor), message)
