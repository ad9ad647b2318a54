"""Checks requests of the classic protocol and refuses them with Kafka's error codes. The functions change no state."""

from __future__ import annotations

from ...storage.uuids import format_uuid
from ..errors import ErrorCode
from ..kernel import Context
from ..messages.classic_groups import ClassicHeartbeat, JoinGroup, LeavingMember, SyncGroup
from ..messages.groups import GroupRequest
from ..messages.offsets import CommitOffsets
from .classic_group import ClassicGroup, ClassicState, LiveMember
from .coordinator_result import MAX_MEMBER_BYTES, MAX_NAME, GroupRequestRefused
from .records import Member
from .settings import GroupCoordinatorSettings
from .state import ConsumerGroup


def unknown(request: GroupRequest) -> GroupRequestRefused:
    """Return the error for a sender that is not a member of the group."""
    name = getattr(request, "member", "") or "whoever asks"
    return GroupRequestRefused(
        ErrorCode.UNKNOWN_MEMBER_ID, f"{name} is not a member of group {request.group}: join the group."
    )


def fenced(instance: str) -> GroupRequestRefused:
    """Return the error for a static member that was replaced by another one with the same name."""
    return GroupRequestRefused(
        ErrorCode.FENCED_INSTANCE_ID, f"Another member has replaced this one as static member {instance}."
    )


def inconsistent(group: str) -> GroupRequestRefused:
    """Return the error for a member that has no protocol in common with the others."""
    reason = f"The members of group {group} have no protocol in common with this one."
    return GroupRequestRefused(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, reason)


def rebalancing() -> GroupRequestRefused:
    """Return the error that tells a member to join again, since a rebalance has started."""
    return GroupRequestRefused(ErrorCode.REBALANCE_IN_PROGRESS, "The group is rebalancing: join again.")


def check_join(request: JoinGroup, settings: GroupCoordinatorSettings) -> None:
    """Raise `GroupRequestRefused` if the fields of the request are invalid."""
    if not settings.min_session_ms <= request.session_timeout_ms <= settings.max_session_ms:
        reason = f"A session timeout is {settings.min_session_ms} to {settings.max_session_ms} ms."
        raise GroupRequestRefused(ErrorCode.INVALID_SESSION_TIMEOUT, reason)
    if not request.protocol_type or not request.protocols:
        reason = "A member names the type of its protocol, and at least one protocol."
        raise GroupRequestRefused(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, reason)
    if max(len(request.member), len(request.instance)) > MAX_NAME:
        reason = f"A member's id and static name have at most {MAX_NAME} characters."
        raise GroupRequestRefused(ErrorCode.INVALID_REQUEST, reason)
    size = sum(len(each.name) + len(each.metadata) for each in request.protocols)
    size += len(request.client_id) + len(request.host)
    if size > MAX_MEMBER_BYTES:
        reason = f"The protocols of a member have at most {MAX_MEMBER_BYTES} bytes, these have {size}."
        raise GroupRequestRefused(ErrorCode.INVALID_REQUEST, reason)


def check_room(group: ClassicGroup, settings: GroupCoordinatorSettings) -> None:
    """Raise `GroupRequestRefused` if the group is full. Member ids that are assigned but not used yet count too
    (KAFKA-7641).
    """
    if len(group.members) + len(group.pending_members) >= settings.max_members:
        reason = f"Group {group.name} has {settings.max_members} members already."
        raise GroupRequestRefused(ErrorCode.GROUP_MAX_SIZE_REACHED, reason)


def member_of(group: ClassicGroup | None, request: GroupRequest, name: str, instance: str) -> LiveMember:
    """Return the member that sent the request. Raises `GroupRequestRefused` if the sender is not a member."""
    if group is None:
        raise unknown(request)
    check_instance(group, request, name, instance)
    member = group.members.get(name)
    if member is None:
        raise unknown(request)
    return member


def mixed_member(
    group: ConsumerGroup, request: SyncGroup | ClassicHeartbeat | CommitOffsets, generation: int
) -> Member:
    """Return the classic member of a consumer group that sent the request. Raises `GroupRequestRefused` if there is
    none, or if the generation is not its member epoch.
    """
    check_instance(group, request, request.member, request.instance)
    member = group.members.get(request.member)
    if member is None or member.classic is None:
        raise unknown(request)
    if generation != member.epoch:
        reason = f"{request.member} is in generation {member.epoch} and not {generation}."
        raise GroupRequestRefused(ErrorCode.ILLEGAL_GENERATION, reason)
    return member


def check_instance(group: ClassicGroup | ConsumerGroup, request: GroupRequest, name: str, instance: str) -> None:
    """Raise `GroupRequestRefused` if the sender has a static name that does not belong to its member id."""
    if instance and group.static.get(instance) != name:
        raise fenced(instance) if instance in group.static else unknown(request)


def check_generation(group: ClassicGroup, generation: int) -> None:
    """Raise `GroupRequestRefused` if this is not the current generation."""
    if generation != group.generation:
        reason = f"Group {group.name} is in generation {group.generation} and not {generation}."
        raise GroupRequestRefused(ErrorCode.ILLEGAL_GENERATION, reason)


def check_commit(group: ClassicGroup, request: CommitOffsets) -> None:
    """Raise `GroupRequestRefused` if the sender may not commit offsets now. The group must have members."""
    if not request.member and request.epoch < 0:
        members = "a member" if len(group.members) == 1 else f"{len(group.members)} members"
        reason = f"Group {group.name} has {members}: stop its consumers first, since only members may commit now."
        raise GroupRequestRefused(ErrorCode.UNKNOWN_MEMBER_ID, reason)
    member_of(group, request, request.member, request.instance)
    check_generation(group, request.epoch)
    if group.state is ClassicState.COMPLETING:
        reason = "The group is rebalancing: its members do not have their new assignments yet."
        raise GroupRequestRefused(ErrorCode.REBALANCE_IN_PROGRESS, reason)


def leaver(group: ClassicGroup | ConsumerGroup | None, leaving: LeavingMember) -> tuple[str, ErrorCode]:
    """Return the id of the member that is to leave, and an error if it cannot leave."""
    if group is None:
        return "", ErrorCode.UNKNOWN_MEMBER_ID
    name = leaving.member
    if leaving.instance:
        known = group.static.get(leaving.instance)
        if known is None:
            return "", ErrorCode.UNKNOWN_MEMBER_ID
        if name and name != known:
            return "", ErrorCode.FENCED_INSTANCE_ID
        name = known
    known_here = name in group.members or (isinstance(group, ClassicGroup) and name in group.pending_members)
    return name, ErrorCode.NONE if known_here else ErrorCode.UNKNOWN_MEMBER_ID


def new_member(client_id: str, ctx: Context) -> str:
    """Return a new unique member id."""
    unique = format_uuid(ctx.random.randbytes(16))
    return f"{client_id[:200] or 'member'}-{unique}"
