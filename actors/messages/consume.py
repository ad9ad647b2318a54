"""Consumers read committed records, and look up offsets."""

from ..errors import ErrorCode
from ..kernel import Message, Payload, Sender
from .envelope import Part, Partition


class ConsumePartition(Part, frozen=True):
    """Reads one partition from `offset` on. With leader epoch -1, the epoch is not checked."""

    partition: Partition
    leader_epoch: int
    offset: int
    max_bytes: int


class Consume(Message, frozen=True):
    """Asks for committed records. The leader answers when it has `min_bytes`, at an error, or after `max_wait_ms`."""

    sent_by = Sender.CLIENT

    id: int
    max_wait_ms: int
    min_bytes: int
    max_bytes: int
    partitions: list[ConsumePartition]
    read_committed: bool = False  # read only up to the last stable offset, and list the aborted transactions
    verbatim: bool = False  # for a backup: also return the batches without records, and `cleaning`


class AbortedTransaction(Part, frozen=True):
    """The client must skip this producer's transactional batches, from `first_offset` up to its next abort marker."""

    producer_id: int
    first_offset: int


class Cleaning(Part, frozen=True):
    """Tells a backup what the cleaner may have removed from a log up to now."""

    purged: int  # tombstones and markers below this offset may be gone; -1: the log was never compacted
    purges: int  # rises with each such removal, within one leader epoch
    limit: int  # no record from this offset on has been cleaned, or has replaced another


class ConsumedPartition(Part, frozen=True):
    """The records of one partition, as whole batches. The first batch contains the requested offset, so the client must
    skip the records before it.

    `hw` is -1 while a new leader does not know the high watermark. It may still return records below `served`.
    """

    partition: Partition
    error: ErrorCode
    hw: int = -1
    log_start: int = -1
    records: Payload | None = None
    leader: int = -1
    leader_epoch: int = -1
    served: int = -1
    last_stable: int = -1  # the first offset of the oldest open transaction; -1: the same as `hw`
    aborted: tuple[AbortedTransaction, ...] = ()  # only for `read_committed`, by first offset
    cleaning: Cleaning | None = None  # only for `verbatim`


class Consumed(Message, frozen=True):
    """The answer to `Consume`, with every requested partition."""

    sent_by = Sender.BROKER

    id: int
    partitions: list[ConsumedPartition]


EARLIEST = -2
LATEST = -1
NEWEST = -3


class OffsetQuery(Part, frozen=True):
    """A query for one offset. `timestamp` is EARLIEST, LATEST, NEWEST (the record with the highest timestamp), or a
    time, which selects the first record with this timestamp or a later one.
    """

    partition: Partition
    leader_epoch: int
    timestamp: int


class FindOffsets(Message, frozen=True):
    """Asks a partition's leader for offsets (Kafka's ListOffsets)."""

    sent_by = Sender.CLIENT

    id: int
    queries: list[OffsetQuery]
    read_committed: bool = False  # the log ends at the last stable offset


class FoundOffset(Part, frozen=True):
    """The answer to one query. `offset` is -1 if no record has such a late timestamp. After OFFSET_NOT_AVAILABLE, the
    client asks again, because a new leader does not know the high watermark yet.

    `epoch` is the leader epoch of the record at this offset, or of the next record at the end of the log; -1: not
    known.
    """

    partition: Partition
    error: ErrorCode
    offset: int = -1
    timestamp: int = -1
    leader: int = -1
    leader_epoch: int = -1
    epoch: int = -1


class OffsetsFound(Message, frozen=True):
    """The answer to `FindOffsets`."""

    sent_by = Sender.BROKER

    id: int
    offsets: list[FoundOffset]
