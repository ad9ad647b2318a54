"""Messages for administration: topics, configs, reassignments, elections and logs.

Every change is an `AdminRequest`, which goes to the active controller. The controller remembers its answer for 10
minutes by (client incarnation, id). So a client may repeat a request with the same id, for example after a lost answer.
One request changes one topic or broker, or up to `MAX_PER_REQUEST` partitions; for more, the client sends several.

An `AdminQuery` changes nothing, and goes to a broker. Each request names the type of its answer in `answer_type`.

Names and types of configs and the numbers of their sources are Kafka's, so the Kafka listener need not translate them.
"""

from collections.abc import Sequence
from enum import IntEnum
from typing import ClassVar, Literal, NamedTuple, Self

from ..errors import ErrorCode
from ..kernel import Incarnation, Message, Sender
from .acls import Acl
from .envelope import Part, Partition, TopicId

MAX_PER_REQUEST = 10_000
"""The most partitions in one request, as in Kafka. More would block the controller for too long."""


class PartitionOutcome(Part, frozen=True):
    """The result for one partition of a request: an error code and a sentence for people."""

    topic: str
    index: int
    error: ErrorCode = ErrorCode.NONE
    reason: str = ""


class AdminOutcome(NamedTuple):
    """The controller's decision about an admin request. Each type of answer takes the fields that it needs."""

    error: ErrorCode
    reason: str = ""
    topic_id: TopicId = TopicId("")
    partitions: Sequence[PartitionOutcome] = ()
    acls: Sequence[Acl] = ()


class AdminDone(Message, frozen=True):
    """The result of an admin request, sent after the commit. `reason` is a sentence for people."""

    sent_by = Sender.CONTROLLER

    id: int
    error: ErrorCode
    reason: str = ""
    topic_id: TopicId = TopicId("")
    leader: int = -1  # the id of the active controller; -1: not known
    offset: int = -1  # brokers that have applied the metadata up to this offset know the change

    @classmethod
    def of(cls, request_id: int, outcome: AdminOutcome, leader: int, offset: int = -1) -> Self:
        """Return the answer to a request. `leader` is the active controller."""
        return cls(request_id, outcome.error, outcome.reason, outcome.topic_id, leader, offset)


class PartitionsDone(Message, frozen=True):
    """The answer to a request about partitions: `error` if the whole request failed, otherwise one result per
    partition.

    If the request was for all partitions, the answer lists only those that the controller has changed.
    """

    sent_by = Sender.CONTROLLER

    id: int
    error: ErrorCode
    reason: str = ""
    outcomes: list[PartitionOutcome] = []
    leader: int = -1  # the id of the active controller; -1: not known
    offset: int = -1

    @classmethod
    def of(cls, request_id: int, outcome: AdminOutcome, leader: int, offset: int = -1) -> Self:
        """Return the answer to a request. `leader` is the active controller."""
        return cls(request_id, outcome.error, outcome.reason, list(outcome.partitions), leader, offset)


class AclsDeleted(Message, frozen=True):
    """The answer to `DeleteAcls`, with the ACLs that the controller has deleted."""

    sent_by = Sender.CONTROLLER
    since_level = 2

    id: int
    error: ErrorCode
    reason: str = ""
    acls: list[Acl] = []
    leader: int = -1  # the id of the active controller; -1: not known
    offset: int = -1

    @classmethod
    def of(cls, request_id: int, outcome: AdminOutcome, leader: int, offset: int = -1) -> Self:
        """Return the answer to a request. `leader` is the active controller."""
        return cls(request_id, outcome.error, outcome.reason, list(outcome.acls), leader, offset)


class QuorumReplica(Part, frozen=True):
    """A voter or an observer, as the leader of the quorum sees it. Times are in ms since 1970; -1: not in this epoch.

    `log_end` is the end of its metadata log (-1: not known). `caught_up`: it fetches now, and has all records.
    """

    id: int
    directory_id: str
    endpoint: str
    broadcast: str
    log_end: int
    fetched_at: int
    caught_up_at: int
    caught_up: bool


class QuorumDescribed(Message, frozen=True):
    """The answer to `DescribeQuorum`. `voters` includes a change that is not committed yet."""

    sent_by = Sender.CONTROLLER
    since_level = 2

    id: int
    error: ErrorCode
    reason: str = ""
    leader: int = -1  # the id of the active controller; -1: not known
    offset: int = -1
    epoch: int = -1
    hw: int = -1
    voters: list[QuorumReplica] = []
    observers: list[QuorumReplica] = []

    @classmethod
    def of(cls, request_id: int, outcome: AdminOutcome, leader: int, offset: int = -1) -> Self:
        """Return the answer with an error. `leader` is the active controller."""
        return cls(request_id, outcome.error, outcome.reason, leader, offset)


AdminAnswer = AdminDone | PartitionsDone | AclsDeleted | QuorumDescribed


class AdminRequest(Message, frozen=True):
    """Base class of the requests to the active controller. All but `DescribeQuorum` change something."""

    answer_type: ClassVar[type[AdminAnswer]]

    id: int
    client: Incarnation


class QueryAnswer(Message, frozen=True):
    """Base class of the answers to queries. All further fields have defaults, for an answer with an error."""

    id: int
    error: ErrorCode


class MetadataAnswer(QueryAnswer, frozen=True):
    """Base class of the answers that come from the metadata. They are true at metadata offset `offset`."""

    offset: int = -1


class AdminQuery(Message, frozen=True):
    """Base class of all requests that only read. A broker answers at once."""

    answer_type: ClassVar[type[QueryAnswer]]

    id: int


class MetadataQuery(AdminQuery, frozen=True):
    """Base class of the queries that every broker and every controller can answer from its metadata."""


# --- Topics ----------------------------------------------------------------------------------------------------------


class CreateTopic(AdminRequest, frozen=True):
    """Creates a topic. -1 for `partitions` or `replication` selects the cluster's default.

    `assignments` can name the replicas of each partition, the preferred leader first; then both numbers must be -1.
    """

    sent_by = Sender.CLIENT
    answer_type = AdminDone

    name: str
    partitions: int = -1
    replication: int = -1
    configs: dict[str, str] = {}
    assignments: list[list[int]] = []
    validate_only: bool = False  # answer as usual, but change nothing
    automatic: bool = False  # no client has asked for the creation; one has only asked for the topic's metadata


class DeleteTopics(AdminRequest, frozen=True):
    """Deletes all of these topics in one decision, or none if one cannot be deleted."""

    sent_by = Sender.CLIENT
    answer_type = AdminDone
    since_level = 2  # release 0.2.0 sends it, but cannot decode it

    topics: list[TopicId]


class DeleteTopic(AdminRequest, frozen=True):
    """Deletes a topic by its name, or by its id if the name is empty."""

    sent_by = Sender.CLIENT
    answer_type = AdminDone

    name: str
    topic_id: TopicId = TopicId("")


class CreatePartitions(AdminRequest, frozen=True):
    """Raises the number of partitions of a topic to `total`.

    `assignments` can name the replicas of each new partition. If it is empty, the controller selects them.
    """

    sent_by = Sender.CLIENT
    answer_type = AdminDone

    name: str
    total: int
    assignments: list[list[int]] = []
    validate_only: bool = False


# --- Configs -----------------------------------------------------------------------------------------------------

ConfigKind = Literal["topic", "broker"]
ConfigOperation = Literal["set", "delete", "append", "subtract"]


class ConfigSource(IntEnum):
    """The source of a config value, in order of precedence, with Kafka's numbers."""

    TOPIC = 1  # set for this topic
    BROKER = 2  # set for this broker
    CLUSTER = 3  # set for all brokers
    FILE = 4  # from the cluster file, when the cluster was created
    DEFAULT = 5


class ConfigChange(Part, frozen=True):
    """The change of one config. `append` and `subtract` work on lists. `delete` removes the value, so the next source
    applies.
    """

    name: str
    operation: ConfigOperation
    value: str = ""


class AlterConfigs(AdminRequest, frozen=True):
    """Changes configs of one topic, of one broker (by number), or of all brokers (an empty name).

    The controller makes either all changes or none. With `replace` it also removes all configs that are not in the
    request (Kafka's older AlterConfigs).
    """

    sent_by = Sender.CLIENT
    answer_type = AdminDone

    kind: ConfigKind
    name: str
    changes: list[ConfigChange]
    replace: bool = False
    validate_only: bool = False


class ConfigResource(Part, frozen=True):
    """A topic, a broker (by number), or all brokers (an empty name). `keys` selects configs; None: all."""

    kind: ConfigKind
    name: str
    keys: list[str] | None = None


class ConfigSynonym(Part, frozen=True):
    """The value of a config in one source, and its name there."""

    name: str
    value: str
    source: ConfigSource


class ConfigEntry(Part, frozen=True):
    """One config with its effective value. `type` is Kafka's name of the type. `synonyms` has the values of all
    sources, in order of precedence.
    """

    name: str
    value: str
    default: str
    source: ConfigSource
    type: str
    doc: str
    read_only: bool = False
    synonyms: list[ConfigSynonym] = []


class ConfigDescription(Part, frozen=True):
    """The configs of one resource, sorted by name; or an error."""

    kind: ConfigKind
    name: str
    error: ErrorCode = ErrorCode.NONE
    reason: str = ""
    entries: list[ConfigEntry] = []


class ConfigsDescribed(MetadataAnswer, frozen=True):
    """The answer to `DescribeConfigs`. The resources are in the order of the request."""

    sent_by = Sender.NODE

    resources: list[ConfigDescription] = []


class DescribeConfigs(MetadataQuery, frozen=True):
    """Asks for the effective configs and their sources."""

    sent_by = Sender.CLIENT
    answer_type = ConfigsDescribed

    resources: list[ConfigResource]


# --- Placement of partitions -------------------------------------------------------------------------------------


class PartitionTarget(Part, frozen=True):
    """The new replicas of a partition, the preferred leader first. None cancels a running reassignment."""

    topic: str
    index: int
    replicas: list[int] | None = None


class Reassign(AdminRequest, frozen=True):
    """Starts or cancels reassignments (KIP-455).

    A partition first gets the new replicas, and loses the old ones when all new ones are in sync. The error NONE means
    that this has started, or was cancelled. Another target for the same partition replaces the first one.
    """

    sent_by = Sender.CLIENT
    answer_type = PartitionsDone

    targets: list[PartitionTarget]


class Reassignment(Part, frozen=True):
    """A running reassignment. `replicas` contains both the replicas that are being added and those that will be
    removed.
    """

    topic: str
    index: int
    replicas: list[int]
    adding: list[int]
    removing: list[int]
    isr: list[int] = []


class ReassignmentsListed(MetadataAnswer, frozen=True):
    """The answer to `ListReassignments`."""

    sent_by = Sender.NODE

    reassignments: list[Reassignment] = []


class ListReassignments(MetadataQuery, frozen=True):
    """Asks which of these partitions are being reassigned (None: of all)."""

    sent_by = Sender.CLIENT
    answer_type = ReassignmentsListed

    partitions: list[tuple[str, int]] | None = None


class ElectLeaders(AdminRequest, frozen=True):
    """Elects preferred leaders (None: for all partitions), or with `unclean` any running replica.

    An unclean election loses the records that only unavailable replicas have. It is possible only for named partitions
    without a leader. `leaders` can select the new leader, as (topic, partition, broker); `DescribeLogs` shows which
    replica has the most records.
    """

    sent_by = Sender.CLIENT
    answer_type = PartitionsDone

    partitions: list[tuple[str, int]] | None = None
    unclean: bool = False
    leaders: list[tuple[str, int, int]] = []


class DrainBroker(AdminRequest, frozen=True):
    """Starts to move all replicas away from a broker, which also gets no new ones. `cancel` stops this."""

    sent_by = Sender.CLIENT
    answer_type = AdminDone

    broker: int
    cancel: bool = False


class RemoveBroker(AdminRequest, frozen=True):
    """Removes a stopped broker without replicas from the metadata (Kafka's UnregisterBroker)."""

    sent_by = Sender.CLIENT
    answer_type = AdminDone

    broker: int


class RaiseLevel(AdminRequest, frozen=True):
    """Raises the cluster level, if all nodes run and know this level."""

    sent_by = Sender.CLIENT
    answer_type = AdminDone
    since_level = 2

    level: int
    validate_only: bool = False


class LogDescription(Part, frozen=True):
    """The log of one replica.

    `durable` is the end of the part that survives a power failure. `hw` is the high watermark that this broker knows.
    `last_epoch` is the leader epoch of the last record, or -1 if there are no records. `size` is in bytes.
    """

    partition: Partition
    start: int
    end: int
    durable: int
    hw: int
    last_epoch: int
    leader_epoch: int
    size: int


class InvalidCertificate(Part, frozen=True):
    """Kafka clients refuse the certificate of this listener, because it is outside of its time."""

    listener: str
    begins: int  # in ms since 1970
    ends: int
    expired: bool  # False: its time has not begun


MAX_PROBE_MS = 60_000
"""The longest wait for the controllers. A probe keeps its place at the broker also after its client has left."""


class ControllersProbed(Part, frozen=True):
    """The ids of the voters of the quorum, by what they did when a broker asked them to flush their disks."""

    flushed: list[int]
    silent: list[int]  # they have not flushed in time, or have no leader, or the broker cannot reach them
    down: list[int]  # they have not flushed either, and the brokers in their nodes are fenced

    @property
    def majority(self) -> bool:
        """Whether enough voters have flushed for a change of the metadata."""
        return len(self.flushed) > len(self.silent) + len(self.down)


class LogsDescribed(QueryAnswer, frozen=True):
    """The answer to `DescribeLogs`. A requested partition that is not listed has no replica on this broker."""

    sent_by = Sender.BROKER

    broker: int = -1
    logs: list[LogDescription] = []
    usable: int = -1  # free bytes for records on the broker's disk
    hangs: bool = False  # the flush that the request has asked for would wait behind one that hangs
    invalid_certificates: list[InvalidCertificate] = []
    controllers: ControllersProbed | None = None  # None: not asked for, or the broker runs an earlier release


class DescribeLogs(AdminQuery, frozen=True):
    """Asks one broker for the state of its logs for these partitions (None: all). With `probe`, the broker answers only
    after a flush. With `controllers_ms`, it lets the voters flush instead, and waits so long for them.
    """

    sent_by = Sender.CLIENT
    answer_type = LogsDescribed

    partitions: list[Partition] | None = None
    probe: bool = False
    controllers_ms: int = 0
