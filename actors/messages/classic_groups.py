"""Kafka's classic group protocol: JoinGroup, SyncGroup, Heartbeat, LeaveGroup.

The members of the group compute the assignment themselves. First all members join. The coordinator chooses one of them
as leader, and a protocol that all members support. The leader computes the assignment, and each member gets its part
with `SyncGroup`. The coordinator passes the data between members and leader on as bytes. Fields and errors are Kafka's,
so the Kafka listener translates only the encoding.
"""

from ..errors import ErrorCode
from ..kernel import Sender
from .envelope import Part
from .groups import GroupReply, GroupRequest


class JoinProtocol(Part, frozen=True):
    """An assignment protocol that a member supports, with its metadata for the leader."""

    name: str
    metadata: bytes


class JoinGroup(GroupRequest, frozen=True):
    """Joins a group. The coordinator answers when all known members have joined, or after the rebalance timeout.

    `protocols` is in the order of preference. `needs_id`: a member without an id first gets one with the error
    MEMBER_ID_REQUIRED, and then joins with it (KIP-394). `skips`: the client supports `skip_assignment` (KIP-814).
    """

    sent_by = Sender.CLIENT

    member: str
    session_timeout_ms: int
    rebalance_timeout_ms: int
    protocol_type: str
    protocols: list[JoinProtocol]
    instance: str = ""
    client_id: str = ""
    host: str = ""
    reason: str = ""
    needs_id: bool = False
    skips: bool = False
    grace_ms: int | None = None  # how soon after its connection has closed it is removed; None: only by its session


class JoinedMember(Part, frozen=True):
    """A member as the leader sees it, with its metadata for the chosen protocol."""

    member: str
    instance: str
    metadata: bytes


class GroupJoined(GroupReply, frozen=True):
    """The answer to `JoinGroup`: the new generation. Only the leader gets `members`, and must compute the assignment
    unless `skip_assignment` is set.
    """

    sent_by = Sender.BROKER

    member: str = ""
    generation: int = -1
    protocol_type: str = ""
    protocol: str = ""
    leader: str = ""
    members: list[JoinedMember] = []
    skip_assignment: bool = False


class SyncAssignment(Part, frozen=True):
    """The assignment of one member, as computed by the leader."""

    member: str
    assignment: bytes


class SyncGroup(GroupRequest, frozen=True):
    """Fetches a member's assignment. The leader's request contains the assignments of all members; in other requests
    the list is empty.
    """

    sent_by = Sender.CLIENT

    member: str
    generation: int
    instance: str = ""
    protocol_type: str = ""  # empty: not checked
    protocol: str = ""
    assignments: list[SyncAssignment] = []


class GroupSynced(GroupReply, frozen=True):
    """The answer to `SyncGroup`: the member's assignment. After REBALANCE_IN_PROGRESS, the member joins again."""

    sent_by = Sender.BROKER

    protocol_type: str = ""
    protocol: str = ""
    assignment: bytes = b""


class ClassicHeartbeat(GroupRequest, frozen=True):
    """A heartbeat of a member in the classic protocol."""

    sent_by = Sender.CLIENT

    member: str
    generation: int
    instance: str = ""


class ClassicHeartbeatDone(GroupReply, frozen=True):
    """The answer to `ClassicHeartbeat`. After REBALANCE_IN_PROGRESS, the member joins again. UNKNOWN_MEMBER_ID,
    ILLEGAL_GENERATION and FENCED_INSTANCE_ID mean that it is not a member any more.
    """

    sent_by = Sender.BROKER


class LeavingMember(Part, frozen=True):
    """A member to remove: by its id, or a static member by `instance` with an empty id."""

    member: str
    instance: str = ""
    reason: str = ""


class LeaveGroup(GroupRequest, frozen=True):
    """Removes these members from the group."""

    sent_by = Sender.CLIENT

    members: list[LeavingMember]


class MemberLeft(Part, frozen=True):
    """The result for one member of a `LeaveGroup` request."""

    member: str
    instance: str
    error: ErrorCode


class GroupLeft(GroupReply, frozen=True):
    """The answer to `LeaveGroup`, with one result per member in the same order."""

    sent_by = Sender.BROKER

    members: list[MemberLeft] = []
