"""JoinGroup, SyncGroup, Heartbeat and LeaveGroup: Kafka's classic group protocol.

The coordinator answers a join when all members have joined, and a sync when the group leader has sent the assignment.
Until then the next request of the connection waits, as in Kafka.
"""

from __future__ import annotations

from ....actors.errors import ErrorCode
from ....actors.messages.classic_groups import (
    ClassicHeartbeat,
    ClassicHeartbeatDone,
    GroupJoined,
    GroupLeft,
    GroupSynced,
    JoinGroup,
    JoinProtocol,
    LeaveGroup,
    LeavingMember,
    SyncAssignment,
    SyncGroup,
)
from ..messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from ..messages.join_group import JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember
from ..messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberResponse
from ..messages.sync_group import SyncGroupRequest, SyncGroupResponse
from ..request_context import GROUPS, RequestContext
from .group_errors import known_error

ANY_TERM = -1
"""Stands for any leader epoch of the coordinator, because Kafka clients do not send one."""

NEEDS_ID_FROM = 4  # the first version that requires a member id (KIP-394)
NULLABLE_FROM = 7  # the first version with null for a missing protocol name
SKIPS_FROM = 9  # the first version with `skip_assignment` (KIP-814)
MANY_LEAVE_FROM = 3  # the first version in which several members can leave (KIP-345)


async def join_group(request: JoinGroupRequest, context: RequestContext) -> JoinGroupResponse:
    version = context.version
    joined = await context.ask(
        GROUPS,
        JoinGroup(
            id=context.number,
            group=request.group_id,
            leader_epoch=ANY_TERM,
            member=request.member_id,
            session_timeout_ms=request.session_timeout_ms,
            rebalance_timeout_ms=request.rebalance_timeout_ms if version >= 1 else request.session_timeout_ms,
            protocol_type=request.protocol_type,
            protocols=[JoinProtocol(protocol.name, protocol.metadata) for protocol in request.protocols],
            instance=request.group_instance_id or "",
            client_id=context.client,
            host=context.host,
            reason=request.reason or "",
            needs_id=version >= NEEDS_ID_FROM,
            skips=version >= SKIPS_FROM,
        ),
        GroupJoined,
    )
    context.listener.refusals.note(context.header, request.group_id, joined.error, joined.reason)
    nothing = None if version >= NULLABLE_FROM else ""
    return JoinGroupResponse(
        error_code=joined.error,
        generation_id=joined.generation,
        protocol_type=joined.protocol_type or None,
        protocol_name=joined.protocol or nothing,
        leader=joined.leader,
        skip_assignment=joined.skip_assignment,
        member_id=joined.member,
        members=[
            JoinGroupResponseMember(member.member, member.instance or None, member.metadata)
            for member in joined.members
        ],
    )


async def sync_group(request: SyncGroupRequest, context: RequestContext) -> SyncGroupResponse:
    synced = await context.ask(
        GROUPS,
        SyncGroup(
            id=context.number,
            group=request.group_id,
            leader_epoch=ANY_TERM,
            member=request.member_id,
            generation=request.generation_id,
            instance=request.group_instance_id or "",
            protocol_type=request.protocol_type or "",
            protocol=request.protocol_name or "",
            assignments=[SyncAssignment(share.member_id, share.assignment) for share in request.assignments],
        ),
        GroupSynced,
    )
    context.listener.refusals.note(context.header, request.group_id, synced.error, synced.reason)
    return SyncGroupResponse(
        error_code=known_error(synced),
        protocol_type=synced.protocol_type or None,
        protocol_name=synced.protocol or None,
        assignment=synced.assignment,
    )


async def heartbeat(request: HeartbeatRequest, context: RequestContext) -> HeartbeatResponse:
    beat = ClassicHeartbeat(
        context.number,
        request.group_id,
        ANY_TERM,
        request.member_id,
        request.generation_id,
        request.group_instance_id or "",
    )
    done = await context.ask(GROUPS, beat, ClassicHeartbeatDone)
    return HeartbeatResponse(error_code=known_error(done))


async def leave_group(request: LeaveGroupRequest, context: RequestContext) -> LeaveGroupResponse:
    """Remove members from a group. Since version 3 a request may name several members, and each gets its own error. In
    older versions the response has the error of the only member.
    """
    if context.version >= MANY_LEAVE_FROM:
        leaving = [
            LeavingMember(member.member_id, member.group_instance_id or "", member.reason or "")
            for member in request.members
        ]
    else:
        leaving = [LeavingMember(request.member_id)]
    left = await context.ask(GROUPS, LeaveGroup(context.number, request.group_id, ANY_TERM, leaving), GroupLeft)
    members = [MemberResponse(member.member, member.instance or None, member.error) for member in left.members]
    if context.version < MANY_LEAVE_FROM and left.error is ErrorCode.NONE and members:
        return LeaveGroupResponse(error_code=members[0].error_code)
    return LeaveGroupResponse(error_code=left.error, members=members)
