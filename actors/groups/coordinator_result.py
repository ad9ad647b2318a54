"""The result of a coordinator's decision: the records to write, and the answers to send after their commit."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, Protocol

from ..errors import ErrorCode
from ..kernel import Address, Context, Event
from ..messages.classic_groups import (
    ClassicHeartbeat,
    ClassicHeartbeatDone,
    GroupJoined,
    GroupLeft,
    GroupSynced,
    JoinGroup,
    LeaveGroup,
    SyncGroup,
)
from ..messages.group_admin import DeleteGroup, DescribeGroup, GroupDeleted, GroupDescribed
from ..messages.groups import GroupHeartbeat, GroupHeartbeatDone, GroupReply, GroupRequest
from ..messages.offsets import (
    CommitOffsets,
    DeleteOffsets,
    FetchOffsets,
    OffsetsCommitted,
    OffsetsDeleted,
    OffsetsFetched,
)
from ..messages.transactions import CommitOffsetsInTransaction, EndOffsets, OffsetsEnded
from .records import Entry
from .state import Group
from .topics import Topics

MAX_NAME = 32_767
"""The longest name of a group, member id and static member name, in characters: any string of Kafka's protocol."""

MAX_MEMBER_BYTES = 1 << 20
"""The size limit of a member's names, topics, pattern and metadata. A consumer that subscribes by pattern lists all its
topics for each of its assignors; this limit is enough for 2,000 topics with the longest names and two assignors.
"""

REPLIES: dict[type[GroupRequest], type[GroupReply]] = {
    ClassicHeartbeat: ClassicHeartbeatDone,
    CommitOffsets: OffsetsCommitted,
    CommitOffsetsInTransaction: OffsetsCommitted,
    DeleteGroup: GroupDeleted,
    DeleteOffsets: OffsetsDeleted,
    DescribeGroup: GroupDescribed,
    EndOffsets: OffsetsEnded,
    FetchOffsets: OffsetsFetched,
    GroupHeartbeat: GroupHeartbeatDone,
    JoinGroup: GroupJoined,
    LeaveGroup: GroupLeft,
    SyncGroup: GroupSynced,
}


class GroupRequestRefused(Exception):
    """A request cannot be granted. The reason depends only on the request and the group's state, so it becomes an error
    answer.
    """

    def __init__(self, error: ErrorCode, reason: str) -> None:
        super().__init__(reason)
        self.error, self.reason = error, reason


class CoordinatorResult(NamedTuple):
    """The records, answers and events of a decision. Answers and events follow after the records are committed."""

    entries: Sequence[Entry] = ()
    replies: Sequence[tuple[Address, GroupReply]] = ()
    events: Sequence[Event] = ()
    applied: Callable[[Context], None] | None = None  # called after the records are applied, before the next decision


def refusal(request: GroupRequest, error: ErrorCode, reason: str) -> GroupReply:
    """Return the error answer to a request."""
    reply = REPLIES[type(request)](request.id, error, reason)
    if isinstance(request, GroupHeartbeat) and isinstance(reply, GroupHeartbeatDone):
        return GroupHeartbeatDone(request.id, error, reason, request.member, sequence=request.sequence)
    if isinstance(request, JoinGroup) and isinstance(reply, GroupJoined):
        return GroupJoined(request.id, error, reason, request.member)
    return reply


def no_longer(reply: GroupReply, error: ErrorCode, reason: str) -> GroupReply:
    """Turn a successful answer that must not be sent any more into an error answer."""
    if isinstance(reply, GroupHeartbeatDone):
        return GroupHeartbeatDone(reply.id, error, reason, reply.member, sequence=reply.sequence)
    if isinstance(reply, GroupJoined):
        return GroupJoined(reply.id, error, reason, reply.member)
    return type(reply)(reply.id, error, reason)


def check_name(request: GroupRequest) -> None:
    """Raise `GroupRequestRefused` if the request has no valid group name. As in Kafka, the group with the empty name
    can have offsets, but no members.
    """
    group = request.group
    if not group and not isinstance(request, CommitOffsets | FetchOffsets | DescribeGroup | DeleteGroup):
        raise GroupRequestRefused(ErrorCode.INVALID_GROUP_ID, "A group needs a name.")
    if len(group) > MAX_NAME:
        reason = f"The name of a group has at most {MAX_NAME} characters, this one has {len(group)}."
        raise GroupRequestRefused(ErrorCode.INVALID_GROUP_ID, reason)


class CoordinatorShard(Protocol):
    """The interface through which request handlers write their decisions: the shard of one partition
    (`coordinator_shard`).
    """

    topics: Topics

    @property
    def groups(self) -> Mapping[str, Group]:
        """All groups with members or offsets, by name."""
        ...

    def members(self, group: str) -> int:
        """Return the number of members in a group, including members that have no record yet."""
        ...

    def when_writable(self, action: Callable[[Context], None], ctx: Context) -> None:
        """Run `action` as soon as no decision is being written, so that it sees the latest state."""
        ...

    def recheck_topics_later(self, group: str, ctx: Context) -> None:
        """A change of the group's topics could not be handled, because writing failed: try again later."""
        ...

    def write(
        self, group: str, decision: CoordinatorResult, ctx: Context, refused: Callable[[Context], None] | None
    ) -> None:
        """Write a decision that was made just now. `refused` is called if writing fails."""
        ...
