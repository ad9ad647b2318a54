"""Messages to list, describe and delete groups.

A coordinator knows only the groups of the partitions that it leads, so a client sends `ListGroups` to every broker.
"""

from ..errors import ErrorCode
from ..kernel import Message, Sender
from .envelope import Part
from .groups import GroupReply, GroupRequest, TopicPartitions

CONSUMER = "consumer"
CLASSIC = "classic"


class ListGroups(Message, frozen=True):
    """Asks for the groups that this broker coordinates, filtered by state and kind (empty: no filter)."""

    sent_by = Sender.CLIENT

    id: int
    states: list[str] = []
    kinds: list[str] = []
    start: int = -1  # asks for one part of the list: 0, or `rest` of the last answer; -1: for all of it


class GroupListing(Part, frozen=True):
    """A group. `kind` is CONSUMER for the heartbeat protocol, and CLASSIC for the classic one or for offsets without
    members.
    """

    group: str
    kind: str
    state: str
    protocol_type: str


class GroupsListed(Message, frozen=True):
    """The answer to `ListGroups`. After COORDINATOR_LOAD_IN_PROGRESS, the client asks again: some groups are still
    being loaded.
    """

    sent_by = Sender.BROKER

    id: int
    error: ErrorCode
    groups: list[GroupListing] = []
    reason: str = ""
    rest: int = -1  # the `start` of the next part; -1: there is none
    start: int = -1  # of the request; -1: this is the whole list, as release 0.3.0 always sends it


class DescribeGroup(GroupRequest, frozen=True):
    """Asks for the description of one group. It does not include the committed offsets."""

    sent_by = Sender.CLIENT


class MemberDescription(Part, frozen=True):
    """A member of a group.

    In a classic group, `assignment` has the bytes that the leader has sent. If its members are not consumers,
    `assigned` is empty, because only the members understand these bytes.
    """

    member: str
    instance: str
    client_id: str
    host: str
    epoch: int
    state: str = ""
    rack: str = ""
    topics: list[str] = []
    pattern: str = ""
    assigned: list[TopicPartitions] = []
    target: list[TopicPartitions] = []
    metadata: bytes = b""
    assignment: bytes = b""
    classic: bool = False  # whether the member uses the classic protocol; a consumer group may have such members


class GroupDescription(Part, frozen=True):
    """A group. `epoch` is the group epoch or the generation. `protocol` is the assignor, or the protocol of a classic
    group.
    """

    group: str
    kind: str
    state: str
    protocol_type: str
    protocol: str
    epoch: int
    assignment_epoch: int
    leader: str  # the oldest member; empty if there are no members
    members: list[MemberDescription]


class GroupDescribed(GroupReply, frozen=True):
    """The answer to `DescribeGroup`. `description` is None after GROUP_ID_NOT_FOUND."""

    sent_by = Sender.BROKER

    description: GroupDescription | None = None


class DeleteGroup(GroupRequest, frozen=True):
    """Deletes a group with its offsets. The error is NON_EMPTY_GROUP while it has members."""

    sent_by = Sender.CLIENT


class GroupDeleted(GroupReply, frozen=True):
    """The answer to `DeleteGroup`."""

    sent_by = Sender.BROKER
