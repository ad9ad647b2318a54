"""The messages between a broker and the coordinators in the same node. They stay in the process, so they are never
encoded or lost.

A coordinator stores its state in a log and uses the broker as a client, with two privileges. The broker tells it when
the leadership of the log changes, and reports the offsets of new records immediately.

    broker -> coordinator   TermBegan, Committed ..., TermEnded; LeaseRenewed; TopicsMoved
    coordinator -> broker   AppendRecords, answered at once by RecordsAppended; and `Consume`, to read the log

These messages must not come from another process, so they are not listed in `messages`.
"""

from ..errors import ErrorCode
from ..kernel import Message, Millis, Payload, Sender
from .envelope import Partition, TopicId, TopicName


class TermBegan(Message, frozen=True):
    """This broker has become the leader of a partition of an internal topic. Records below `end` are from earlier
    leader epochs.
    """

    sent_by = Sender.LOCAL

    topic: str
    partition: Partition
    leader_epoch: int
    start: int
    end: int


class TermEnded(Message, frozen=True):
    """This broker is not the leader any more. Uncommitted records may be lost, and this broker may not know which
    records are committed.
    """

    sent_by = Sender.LOCAL

    partition: Partition
    leader_epoch: int


class Committed(Message, frozen=True):
    """The high watermark of a partition of an internal topic has moved."""

    sent_by = Sender.LOCAL

    partition: Partition
    leader_epoch: int
    hw: int


class LeaseRenewed(Message, frozen=True):
    """The broker has renewed its lease. It may serve requests until this time, on the node's monotonic clock."""

    sent_by = Sender.LOCAL

    until: Millis


class TopicsMoved(Message, frozen=True):
    """Topics were created, extended or deleted, up to metadata offset `end`. With `whole`, `topics` lists all topics
    that exist.
    """

    sent_by = Sender.LOCAL

    end: int
    whole: bool
    topics: list[TopicName]
    deleted: list[TopicId]


class AppendRecords(Message, frozen=True):
    """Appends this batch, if the broker still leads in exactly this leader epoch."""

    sent_by = Sender.LOCAL

    id: int
    partition: Partition
    leader_epoch: int
    batch: Payload


class RecordsAppended(Message, frozen=True):
    """The answer to `AppendRecords`: the batch starts at `base`, and is committed when the high watermark reaches
    `end`. After an error nothing was written.

    NOT_LEADER_OR_FOLLOWER and the epoch errors mean that the leader epoch or the lease is over. After
    NOT_ENOUGH_REPLICAS, KAFKA_STORAGE_ERROR and MESSAGE_TOO_LARGE, this batch cannot be written, but the broker is
    still the leader.
    """

    sent_by = Sender.LOCAL

    id: int
    partition: Partition
    leader_epoch: int
    error: ErrorCode
    base: int = -1
    end: int = -1
    reason: str = ""
