"""The messages between actors, grouped by conversation.

Each message is a frozen, tagged, array-like struct. New fields are added last, with defaults. Offsets and epochs are
plain integers, and -1 has the same meaning as in Kafka. `end` is always the offset after the last record. Times are in
milliseconds.

The receiver compares epochs exactly. If the sender's epoch is older, the answer is a FENCED error: the sender is
outdated. If it is newer, the answer is an UNKNOWN error: the receiver is outdated, and the sender should try again. No
actor takes a leader epoch or a broker epoch from a message of another actor: only committed metadata raises them.
"""

from ..errors import ErrorCode
from ..kernel import IDLE_TICK_MS, TICK_MS, Incarnation, Message, Payload
from .admin import AdminDone as AdminDone
from .admin import AlterConfigs as AlterConfigs
from .admin import ConfigsDescribed as ConfigsDescribed
from .admin import CreatePartitions as CreatePartitions
from .admin import CreateTopic as CreateTopic
from .admin import DeleteTopic as DeleteTopic
from .admin import DeleteTopics as DeleteTopics
from .admin import DescribeConfigs as DescribeConfigs
from .admin import DescribeLogs as DescribeLogs
from .admin import DrainBroker as DrainBroker
from .admin import ElectLeaders as ElectLeaders
from .admin import ListReassignments as ListReassignments
from .admin import LogDescription as LogDescription
from .admin import LogDescription as LogPicture  # noqa: F401 - its name in release 0.1.0
from .admin import LogsDescribed as LogsDescribed
from .admin import PartitionsDone as PartitionsDone
from .admin import Reassign as Reassign
from .admin import ReassignmentsListed as ReassignmentsListed
from .admin import RemoveBroker as RemoveBroker
from .classic_groups import ClassicHeartbeat as ClassicHeartbeat
from .classic_groups import ClassicHeartbeatDone as ClassicHeartbeatDone
from .classic_groups import GroupJoined as GroupJoined
from .classic_groups import GroupLeft as GroupLeft
from .classic_groups import GroupSynced as GroupSynced
from .classic_groups import JoinGroup as JoinGroup
from .classic_groups import LeaveGroup as LeaveGroup
from .classic_groups import SyncGroup as SyncGroup
from .coordinators import CoordinatorsFound as CoordinatorsFound
from .coordinators import CreateInternalTopic as CreateInternalTopic
from .coordinators import FindCoordinator as FindCoordinator
from .coordinators import InternalTopicCreated as InternalTopicCreated
from .delete_records import DeletedPartition as DeletedPartition
from .delete_records import DeletePartition as DeletePartition
from .delete_records import DeleteRecords as DeleteRecords
from .delete_records import RecordsDeleted as RecordsDeleted
from .describe_cluster import BrokerDescription as BrokerDescription
from .describe_cluster import BrokerDescription as BrokerPicture  # noqa: F401 - its name in release 0.1.0
from .describe_cluster import Describe as Describe
from .describe_cluster import Described as Described
from .describe_cluster import PartitionDescription as PartitionDescription
from .describe_cluster import PartitionDescription as PartitionPicture  # noqa: F401 - its name in release 0.1.0
from .describe_cluster import TopicDescription as TopicDescription
from .describe_cluster import TopicDescription as TopicPicture  # noqa: F401 - its name in release 0.1.0
from .envelope import METADATA as METADATA
from .envelope import VERSION as VERSION
from .envelope import Envelope as Envelope
from .envelope import Part as Part
from .envelope import Partition as Partition
from .envelope import PeerBack as PeerBack
from .envelope import PeerGone as PeerGone
from .envelope import Reborn as Reborn
from .envelope import TopicId as TopicId
from .envelope import TopicName as TopicName
from .epoch_ends import EpochEndsFound as EpochEndsFound
from .epoch_ends import EpochQuery as EpochQuery
from .epoch_ends import FindEpochEnds as FindEpochEnds
from .epoch_ends import FoundEpochEnd as FoundEpochEnd
from .event_feed import EventsFetched as EventsFetched
from .event_feed import FetchEvents as FetchEvents
from .group_admin import DeleteGroup as DeleteGroup
from .group_admin import DescribeGroup as DescribeGroup
from .group_admin import GroupDeleted as GroupDeleted
from .group_admin import GroupDescribed as GroupDescribed
from .group_admin import GroupsListed as GroupsListed
from .group_admin import ListGroups as ListGroups
from .groups import GroupHeartbeat as GroupHeartbeat
from .groups import GroupHeartbeatDone as GroupHeartbeatDone
from .metrics import Measure as Measure
from .metrics import Measured as Measured
from .metrics import ReplicaMeasure as ReplicaMeasure
from .offsets import CommitOffsets as CommitOffsets
from .offsets import DeleteOffsets as DeleteOffsets
from .offsets import FetchOffsets as FetchOffsets
from .offsets import OffsetsCommitted as OffsetsCommitted
from .offsets import OffsetsDeleted as OffsetsDeleted
from .offsets import OffsetsFetched as OffsetsFetched

# --- The quorum of controllers: candidates send votes, followers fetch records (KIP-595, pre-vote of KIP-996) -----


class Vote(Message, frozen=True):
    """Asks a voter for its vote. `epoch` is the candidate's epoch; in a pre-vote, it has not raised its epoch yet."""

    cluster_id: str
    pre: bool
    epoch: int
    candidate: int
    directory_id: str
    voter: int
    voter_directory_id: str
    last_epoch: int
    end: int


class Voted(Message, frozen=True):
    """The answer to a `Vote` with the same `pre` and epoch. `leader` is -1 if the voter knows no leader."""

    pre: bool
    epoch: int
    granted: bool
    voter: int
    directory_id: str
    leader: int


class BeginEpoch(Message, frozen=True):
    """Announces the leader of a new epoch. The leader repeats it to each voter until the voter fetches."""

    cluster_id: str
    epoch: int
    leader: int
    directory_id: str


class EndEpoch(Message, frozen=True):
    """Announces that the leader resigns, for a graceful shutdown. The first of `successors` should start an election at
    once.
    """

    cluster_id: str
    epoch: int
    leader: int
    successors: list[int]


# --- Replication: followers fetch (divergence as in KIP-595, sessions as in KIP-227) ------------------------------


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


class Fetch(Message, frozen=True):
    """A follower's request for all partitions of one leader, which may hold it until there is something new.

    A request with `sequence` 0 lists every partition and opens a fetch session. Later ones list only changed
    partitions, and partitions to forget.
    """

    id: int
    replica: int
    broker_epoch: int
    directory_id: str
    session: int
    sequence: int
    max_wait_ms: int
    wanted: list[FetchPartition]
    forgotten: list[Partition] = []


class FetchedPartition(Part, frozen=True):
    """The answer for one partition: records, or `diverging` (epoch, end) and nothing else, or an error.

    The follower must not use `hw` before it has truncated its log. `purged`: tombstones below this offset may have been
    removed, so offsets may be missing (-1: the log was never compacted). With OFFSET_OUT_OF_RANGE, `producers` is a
    snapshot of the producers' states below the log start, for a follower that starts a new log there.
    """

    partition: Partition
    error: ErrorCode
    leader_epoch: int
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

    replica: int
    broker_epoch: int
    directory_id: str
    partitions: list[SyncedPartition]


# --- Brokers and the controller ----------------------------------------------------------------------------------


class RecoveredReplica(Part, frozen=True):
    """The state of a replica that a starting broker has found on its disk. `damaged` says why its log is not
    trustworthy, or is empty.
    """

    partition: Partition
    end: int
    durable: bool  # with durability "fsync": everything below the high watermark was on this disk
    damaged: str = ""
    epoch: int = -1  # the epoch of the last record, also if it was deleted; -1: no record or not known
    cut: bool = False  # the last records were incomplete after a crash and were removed


class Register(Message, frozen=True):
    """Registers a broker after its start. A repeated request with the same incarnation changes nothing.

    - `same_boot`: the machine has not rebooted since the last process ended, so its page cache has survived.
    - `clean_epoch`: the broker epoch in the clean-shutdown file; -1 without such a file. After a clean shutdown the
      broker keeps its place in the ELR (KIP-966).
    - `life`: how often a process has started on this data directory (`boot_count`).
    - `listeners`: the advertised addresses for other protocols, as name -> "HOST:PORT".
    """

    id: int
    cluster_id: str
    broker: int
    incarnation: Incarnation
    directory_id: str
    endpoint: str
    rack: str
    recovered: list[RecoveredReplica]
    same_boot: bool
    clean_epoch: int
    life: int = 0
    listeners: dict[str, str] = {}


class Registered(Message, frozen=True):
    """The answer to `Register`. `broker_epoch` is the metadata offset of the registration. `leader` is the id of the
    active controller, or -1.
    """

    id: int
    error: ErrorCode
    broker_epoch: int = -1
    leader: int = -1
    reason: str = ""


class BrokerHeartbeat(Message, frozen=True):
    """A broker sends this to all controllers regularly. `metadata_offset` is the end of the metadata that it has
    applied.

    `answered` is the newest heartbeat for which it has received an answer; 0: none yet, -1: not reported.
    """

    sequence: int
    broker: int
    broker_epoch: int
    incarnation: Incarnation
    metadata_offset: int
    want_stop: bool
    answered: int = -1


class HeartbeatReply(Message, frozen=True):
    """The answer to a heartbeat. Only the active controller answers with the error NONE. Such an answer renews the
    broker's lease, unless the broker knows a newer controller epoch.
    """

    sequence: int
    error: ErrorCode
    leader: int = -1
    fenced: bool = True
    may_stop: bool = False
    controller_epoch: int = -1


class IsrChange(Part, frozen=True):
    """A proposed ISR, as (broker id, broker epoch) pairs (KIP-903). The controller accepts it only if the partition
    epoch still matches.
    """

    partition: Partition
    leader_epoch: int
    partition_epoch: int
    isr: list[tuple[int, int]]


class AlterPartition(Message, frozen=True):
    """A partition leader proposes new in-sync replicas. Only one proposal per partition is outstanding. The leader
    repeats it unchanged until it gets an answer.
    """

    id: int
    broker: int
    broker_epoch: int
    changes: list[IsrChange]


class AlteredPartition(Part, frozen=True):
    """The result of one proposal, with the committed state that the leader must use."""

    partition: Partition
    error: ErrorCode
    leader_epoch: int = -1
    partition_epoch: int = -1
    isr: list[int] = []
    min_insync: int = -1  # at the controller, which keeps an ELR while the ISR is smaller


class PartitionsAltered(Message, frozen=True):
    """The answer to `AlterPartition`, sent after the commit."""

    id: int
    error: ErrorCode
    results: list[AlteredPartition]
    leader: int = -1


class ReportDamage(Message, frozen=True):
    """Reports that a broker's log is damaged. The controller removes the replica from ISR and ELR and raises the leader
    epoch, so that the broker can copy the log again.
    """

    broker: int
    broker_epoch: int
    partition: Partition
    leader_epoch: int


class AlterReplicaState(Message, frozen=True):
    """Reports that a broker cannot use its files of one partition, or can use them again (similar to KIP-589).

    The controller treats an offline replica like one on a failed broker: it leaves the ISR and may stay in the ELR.
    """

    broker: int
    broker_epoch: int
    partition: Partition
    offline: bool
    cause: str = ""


class ReserveProducerIds(Message, frozen=True):
    """A broker asks the controller for a block of producer ids."""

    id: int
    broker: int
    broker_epoch: int


class ProducerIdsReserved(Message, frozen=True):
    """The answer: `count` ids from `first` on, which only this broker may assign."""

    id: int
    error: ErrorCode
    first: int = -1
    count: int = 0
    leader: int = -1


# --- Metadata: the broadcast is fast but may lose messages; what is missing is fetched from the log ---------------

TOPIC_METADATA = "M"
TOPIC_LEADERSHIP = "L"
SILENCE_MS = IDLE_TICK_MS + TICK_MS  # after so long without a broadcast, a subscriber has missed one


class MetadataUpdate(Message, frozen=True):
    """Broadcasts committed metadata to brokers. It continues the metadata from the end offset `previous` to `offset`.

    `records` has whole committed batches. In a heartbeat it is None, and `previous` equals `offset`.
    """

    cluster_id: str
    controller: int
    controller_epoch: int
    previous: int
    offset: int
    records: Payload | None = None


class FetchMetadata(Message, frozen=True):
    """Asks a controller for the committed metadata from `offset` on. The answer is a `MetadataRange`, or a
    `MetadataSnapshot` if the log starts later.

    `snapshot_end` and `position` continue a snapshot that comes in pieces; otherwise both are 0.
    """

    id: int
    cluster_id: str
    offset: int
    snapshot_end: int = 0
    position: int = 0


class MetadataRange(Message, frozen=True):
    """Committed batches from `offset` to `end`. `committed` is the high watermark that the controller knows."""

    id: int
    error: ErrorCode
    controller_epoch: int
    leader: int
    offset: int
    end: int
    committed: int
    records: Payload | None = None


class MetadataSnapshot(Message, frozen=True):
    """One piece of a snapshot, which replaces all metadata below `end`."""

    id: int
    controller_epoch: int
    leader: int
    end: int
    position: int
    size: int
    data: Payload


class BrokerPlace(Part, frozen=True):
    """The endpoint of a broker or controller."""

    broker: int
    endpoint: str


class PartitionLeader(Part, frozen=True):
    """The leader of a partition; `leader` is -1 if the partition has no leader."""

    partition: Partition
    leader: int
    leader_epoch: int


class LeadershipUpdate(Message, frozen=True):
    """Broadcasts changed leaders and topics to clients. It continues the client's knowledge from metadata offset
    `previous` to `offset`.
    """

    cluster_id: str
    controller: int
    controller_epoch: int
    previous: int
    offset: int
    brokers: list[BrokerPlace] = []
    topics: list[TopicName] = []
    leaders: list[PartitionLeader] = []
    deleted: list[TopicId] = []


class FetchLeadership(Message, frozen=True):
    """Asks any broker for the leaders of all partitions of these topics (None: of all topics)."""

    id: int
    topics: list[str] | None


class Leadership(Message, frozen=True):
    """The answer to `FetchLeadership`: brokers, topics and leaders at metadata offset `offset`. A requested topic that
    is not listed does not exist at this offset.
    """

    id: int
    error: ErrorCode
    cluster_id: str = ""
    offset: int = -1
    brokers: list[BrokerPlace] = []
    topics: list[TopicName] = []
    leaders: list[PartitionLeader] = []
    controllers: list[BrokerPlace] = []
    controller: int = -1
    broadcasts: list[str] = []  # endpoints of the controllers' PUB sockets


# --- Producers and consumers -------------------------------------------------------------------------------------


class ProduceBatch(Part, frozen=True):
    """One record batch for one partition. With leader epoch -1, the epoch is not checked."""

    partition: Partition
    leader_epoch: int
    batch: Payload


class Produce(Message, frozen=True):
    """Appends record batches. `acks`: 0 for no answer, 1 after the leader's write, -1 after all in-sync replicas have
    the records (on disk with durability "fsync").
    """

    id: int
    acks: int
    timeout_ms: int
    batches: list[ProduceBatch]
    # Kafka's rules apply: a producer that the log does not know may begin at any sequence, and all records are scanned.
    kafka_client: bool = False


class ProducedBatch(Part, frozen=True):
    """The result for one batch. `base_offset` is its first offset; for a duplicate, it is that of the first copy.
    `leader` is the present leader, if another broker leads.
    """

    partition: Partition
    error: ErrorCode
    base_offset: int = -1
    log_start: int = -1
    leader: int = -1
    leader_epoch: int = -1
    reason: str = ""
    refused: bool = False  # True if certainly nothing of the batch was written
    append_time: int = -1  # the timestamp of all records, if the topic has LogAppendTime
    record_errors: tuple[tuple[int, str], ...] = ()  # the records that caused the refusal: index in the batch, reason


class Produced(Message, frozen=True):
    """The answer to `Produce`, with one result per batch. The results of one request may come in several `Produced`
    messages.
    """

    id: int
    batches: list[ProducedBatch]


class ConsumePartition(Part, frozen=True):
    """Reads one partition from `offset` on. With leader epoch -1, the epoch is not checked."""

    partition: Partition
    leader_epoch: int
    offset: int
    max_bytes: int


class Consume(Message, frozen=True):
    """Asks for committed records. The leader answers when it has `min_bytes`, at an error, or after `max_wait_ms`."""

    id: int
    max_wait_ms: int
    min_bytes: int
    max_bytes: int
    partitions: list[ConsumePartition]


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


class Consumed(Message, frozen=True):
    """The answer to `Consume`, with every requested partition."""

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

    id: int
    queries: list[OffsetQuery]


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

    id: int
    offsets: list[FoundOffset]


class GiveProducerId(Message, frozen=True):
    """A producer asks any broker for a producer id (Kafka's InitProducerId without a transaction)."""

    id: int


class ProducerIdGiven(Message, frozen=True):
    """The answer to `GiveProducerId`. After LEADER_NOT_AVAILABLE, the client tries again: the broker is waiting for a
    block of ids.
    """

    id: int
    error: ErrorCode
    producer_id: int = -1
    producer_epoch: int = 0
