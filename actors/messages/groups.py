"""The heartbeat protocol of consumer groups, modelled on KIP-848.

One kind of request does everything. A member's heartbeat contains its subscription and the partitions that it owns. The
answer contains the partitions that it shall own. A new partition in an answer belongs to the member from that moment
on. If an owned partition is missing in an answer, the member first gives it up and reports this with its next
heartbeat. Only then does another member get the partition.

The coordinator may hold a heartbeat of a native client for up to `wait_ms`, and answers it as soon as there is
something new. A later heartbeat of the same member replaces the waiting one, which then gets no answer. Heartbeats of
Kafka's clients are answered at once.

`leader_epoch` names the leader epoch of the coordinator that the sender means; -1: any. `sequence` numbers the messages
of a member, so that the coordinator recognises old ones; -1: not numbered. Together they prevent any effect of delayed
messages.

A member accepts only the answer to its newest heartbeat, and its list of owned partitions already includes those that
it is about to take. So it does not own a partition that is missing in the list, and can get it only by the answer to
this heartbeat.
"""

from ..errors import ErrorCode
from ..kernel import Message, Sender
from .envelope import Part, TopicId, TopicName

JOINING = 0
LEAVING = -1
LEAVING_FOR_A_WHILE = -2
"""Special member epochs. With the last one a static member leaves, but may return within its session."""

UNIFORM = "uniform"
RANGE = "range"
AT_LEADER = "leader"
"""The assignors: two run at the coordinator, one at the leader of the group, which is its oldest member."""

COORDINATORS_GRACE = -1
"""As grace period of a member: use the coordinator's configuration."""


class GroupRequest(Message, frozen=True):
    """Base class of requests to the coordinator of a group. With leader epoch -1, the epoch is not checked."""

    id: int
    group: str
    leader_epoch: int


class GroupReply(Message, frozen=True):
    """Base class of the answers to group requests. `reason` is a sentence for people."""

    id: int
    error: ErrorCode
    reason: str


class TopicPartitions(Part, frozen=True):
    """Partitions of one topic, in ascending order."""

    topic: TopicId
    partitions: list[int]


class PlanMember(Part, frozen=True):
    """A member as the leader sees it when it computes an assignment."""

    member: str
    instance: str
    rack: str
    topics: list[TopicId]
    owned: list[TopicPartitions]
    metadata: bytes


class PlanTask(Part, frozen=True):
    """Asks the leader to assign every partition of these topics. The oldest member comes first."""

    group_epoch: int
    members: list[PlanMember]
    topics: list[TopicName]


class PlanShare(Part, frozen=True):
    """The partitions that the leader assigns to one member."""

    member: str
    partitions: list[TopicPartitions]


class Plan(Part, frozen=True):
    """The leader's assignment for this group epoch, with each partition exactly once."""

    group_epoch: int
    shares: list[PlanShare]


class GroupHeartbeat(GroupRequest, frozen=True):
    """A member's heartbeat. With member epoch 0 it joins the group, with -1 or -2 it leaves. None in a field means that
    nothing has changed.

    - `member`: an id that the client chooses for each new consumer. If it is empty, the coordinator chooses one.
    - `owned`: the partitions that the member has and has not given up.
    - `instance`: the name of a static member, or empty.
    - `pattern`: a regular expression (RE2) for topic names, or empty.
    - `grace_ms`: how soon after the end of its connection the member counts as failed. None: the end of a connection
      has no effect.
    - `metadata` and `plan`: for the assignor at the leader.
    - `heard`: the sequence of the newest answered heartbeat, so that the coordinator can repeat a lost answer at once.
    - `identity`: the principal and host, which a gate sets. The pattern matches only topics that this client may
      describe. None: it may describe all.
    """

    sent_by = Sender.CLIENT

    member: str
    member_epoch: int
    sequence: int = -1
    wait_ms: int = 0
    topics: list[str] | None = None
    pattern: str | None = None
    owned: list[TopicPartitions] | None = None
    instance: str = ""
    rack: str = ""
    rebalance_timeout_ms: int = -1
    assignor: str | None = None
    client_id: str = ""
    host: str = ""
    grace_ms: int | None = None
    metadata: bytes = b""
    plan: Plan | None = None
    heard: int = -1
    identity: tuple[str, str] | None = None


class GroupHeartbeatDone(GroupReply, frozen=True):
    """The answer to `GroupHeartbeat`. `assigned` is None if nothing has changed. `topics` has the names of the assigned
    topics.

    - After COORDINATOR_LOAD_IN_PROGRESS or COORDINATOR_NOT_AVAILABLE, the member asks again.
    - After NOT_COORDINATOR, it first looks for the new coordinator.
    - After FENCED_MEMBER_EPOCH or UNKNOWN_MEMBER_ID, it owns nothing any more, and may join again.
    - UNRELEASED_INSTANCE_ID: another member with the same static name is still active.
    - Other errors are reported to the application.
    """

    sent_by = Sender.BROKER

    member: str = ""
    member_epoch: int = -1
    heartbeat_ms: int = 0
    session_ms: int = 0
    assigned: list[TopicPartitions] | None = None
    topics: list[TopicName] = []
    task: PlanTask | None = None
    sequence: int = -1
