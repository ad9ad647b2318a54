"""Followers fetch records from their leader (divergence as in KIP-595, sessions as in KIP-227)."""

from ..errors import ErrorCode
from ..kernel import Message, Payload, Sender
from .envelope import Part, Partition
from .troubles import Pace


class FetchPartition(Part, frozen=True):
    """The state of a follower's log for one partition, and the offset from which it wants records.

    `durable` is the end of the part of the log that survives a power failure. `hw` is the high watermark that the
    follower knows. `last_epoch` is the epoch of its last record (-1: the log is empty). `log_start` is the durable
    start of its log. `purged`: below this offset, the follower has no value whose tombstone has been removed (-1:
    compaction has removed nothing).
    """

    partition: Partition
    leader_epoch: int
    offset: int
    last_epoch: int
    durable: int
    hw: int
    log_start: int = -1
    purged: int = -1


class FetchingController(Part, frozen=True):
    """The cluster and the addresses of a controller. The leader of the quorum needs them if it is not a voter."""

    cluster_id: str
    endpoint: str
    broadcast: str
    pace: Pace | None = None  # None: it has not waited lately


class Fetch(Message, frozen=True):
    """A follower's request for all partitions of one leader, which may hold it until there is something new.

    A request with `sequence` 0 lists every partition and opens a fetch session. Later ones list only changed
    partitions, and partitions to forget.
    """

    sent_by = Sender.NODE

    id: int
    replica: int
    broker_epoch: int
    directory_id: str
    session: int
    sequence: int
    max_wait_ms: int
    wanted: list[FetchPartition]
    forgotten: list[Partition] = []
    controller: FetchingController | None = None  # None: from a broker, or from release 0.2.0


class FetchedPartition(Part, frozen=True):
    """The answer for one partition: records, or `diverging` (epoch, end) and nothing else, or an error.

    The follower must not use `hw` before it has truncated its log. `purged`: tombstones below this offset may have been
    removed, so offsets may be missing (-1: the log was never compacted). With OFFSET_OUT_OF_RANGE, `producers` is a
    snapshot of the producers' states below the log start, for a follower that starts a new log there.
    """

    partition: Partition
    error: ErrorCode
    leader_epoch: int  # as the answering node knows it; with some errors the request's epoch, or -1
    hw: int
    log_start: int
    diverging: tuple[int, int] | None = None
    records: Payload | None = None
    leader: int = -1
    purged: int = -1
    producers: Payload | None = None


class Fetched(Message, frozen=True):
    """The answer to `Fetch`. It lists only partitions that have changed. After a session error, the follower sends a
    full fetch.
    """

    sent_by = Sender.NODE

    id: int
    error: ErrorCode
    session: int
    sequence: int
    partitions: list[FetchedPartition]


class SyncedPartition(Part, frozen=True):
    """The durable end of one partition at a follower."""

    partition: Partition
    leader_epoch: int
    durable: int


class Synced(Message, frozen=True):
    """Reports that more of the follower's log is durable, while its fetch waits at the leader. It has no answer and may
    get lost.
    """

    sent_by = Sender.NODE

    replica: int
    broker_epoch: int
    directory_id: str
    partitions: list[SyncedPartition]
