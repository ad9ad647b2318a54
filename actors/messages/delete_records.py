"""Deletes records below an offset (Kafka's DeleteRecords). The request goes to the leader of the partition."""

from ..errors import ErrorCode
from ..kernel import Message, Sender
from .envelope import Part, Partition


class DeletePartition(Part, frozen=True):
    """Deletes all records below `offset` (-1: the high watermark). With leader epoch -1, the epoch is not checked."""

    partition: Partition
    leader_epoch: int
    offset: int


class DeleteRecords(Message, frozen=True):
    """Deletes records. The leader answers for each partition when all running replicas have deleted them, or after
    `timeout_ms`.
    """

    sent_by = Sender.CLIENT

    id: int
    timeout_ms: int
    partitions: list[DeletePartition]


class DeletedPartition(Part, frozen=True):
    """The result for one partition. `log_start` is the new start of the log. After REQUEST_TIMED_OUT, the leader has
    deleted the records, but not all replicas have.
    """

    partition: Partition
    error: ErrorCode
    log_start: int = -1
    leader: int = -1
    leader_epoch: int = -1
    reason: str = ""


class RecordsDeleted(Message, frozen=True):
    """The answer to `DeleteRecords`. The results of one request may come in several messages."""

    sent_by = Sender.BROKER

    id: int
    partitions: list[DeletedPartition]
