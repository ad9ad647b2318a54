"""Handles requests of the classic protocol in a group of the heartbeat protocol (KIP-848).

The coordinator assigns partitions to classic members as to all others. No classic member is a leader, and none waits
for another one. Together, three requests do the work of a heartbeat:

    Heartbeat   The answer is REBALANCE_IN_PROGRESS if the member must give up partitions or can get some.
    JoinGroup   The member reports the partitions that it still owns. It gets its member epoch as the generation.
    SyncGroup   The member gets the partitions that it shall own.

A member that does not take the next of these steps within its rebalance timeout is removed. LeaveGroup removes members
of both protocols, since admin clients have no other request for this.
"""

from __future__ import annotations

from functools import partial

from msgspec.structs import replace

from ..errors import ErrorCode
from ..kernel import Address, Context
from ..messages.classic_groups import (
    ClassicHeartbeat,
    ClassicHeartbeatDone,
    GroupJoined,
    GroupLeft,
    GroupSynced,
    JoinGroup,
    LeaveGroup,
    MemberLeft,
    SyncGroup,
)
from ..messages.groups import JOINING, GroupHeartbeat, GroupReply, GroupRequest
from .classic_checks import (
    check_instance,
    check_join,
    inconsistent,
    leaver,
    mixed_member,
    new_member,
    rebalancing,
    unknown,
)
from .consumer_group_draft import ConsumerGroupDraft, ReportedOwnership
from .consumer_group_heartbeats import ClassicJoin, ConsumerGroupHeartbeats
from .consumer_protocol import CONSUMER_PROTOCOL, owned_partitions, subscribed_topics
from .coordinator_result import CoordinatorResult, CoordinatorShard, GroupRequestRefused
from .migration import assignment_of, by_id
from .records import ClassicMembership, Member, MemberState
from .state import ConsumerGroup, Group


class MixedGroupRequests:
    """Translates classic requests for `heartbeats`, which keeps the sessions and timeouts of all members."""

    def __init__(self, shard: CoordinatorShard, heartbeats: ConsumerGroupHeartbeats) -> None:
        self._shard = shard
        self._heartbeats = heartbeats

    def serve(self, group: Group, sender: Address, request: GroupRequest, ctx: Context) -> None:
        """Answer a request. Raises `GroupRequestRefused`."""
        assert group.consumer is not None, "classic groups are served elsewhere"
        match request:
            case JoinGroup():
                self._join(group, sender, request, ctx)
            case SyncGroup():
                self._sync(group.consumer, sender, request, ctx)
            case ClassicHeartbeat():
                self._beat(group.consumer, sender, request, ctx)
            case LeaveGroup():
                self._leave(group, sender, request, ctx)
            case _:
                raise AssertionError(f"{type(request).__name__} is not of this protocol")

    def _join(self, group: Group, sender: Address, request: JoinGroup, ctx: Context) -> None:
        settings, topics = self._heartbeats.settings, self._shard.topics
        check_join(request, settings)
        draft = ConsumerGroupDraft(group, topics, ctx.wall, settings.max_members)
        _check_joiner(draft.state, request)
        name = request.member or new_member(request.client_id, ctx)
        heartbeat = _as_heartbeat(name, request)
        member = draft.heartbeat(heartbeat, gone=True)  # in the classic protocol, the newer static member always wins
        if request.needs_id and not request.member and not request.instance:
            answer = GroupJoined(request.id, ErrorCode.MEMBER_ID_REQUIRED, f"Join again as {name}.", name)
            self._reply(sender, request, answer, ctx)
            return
        member = replace(member, classic=ClassicMembership(request.session_timeout_ms, request.protocols))
        draft.put_member(name, member)
        place = (group.name, name)
        self._heartbeats.heard_from(place, member, sender, ctx)
        self._heartbeats.step_taken(place)
        self._heartbeats.await_step(place, member, ctx)
        owned = ReportedOwnership(by_id(owned_partitions(request.protocols[0].metadata), topics), member.epoch)
        join = ClassicJoin(sender, name, owned, partial(_joined, name, request))
        self._heartbeats.conclude(group, draft, ctx, join=join)

    def _sync(self, state: ConsumerGroup, sender: Address, request: SyncGroup, ctx: Context) -> None:
        member = mixed_member(state, request, request.generation)
        protocol = request.protocol or member.classic_protocols[0]
        if request.protocol_type not in ("", CONSUMER_PROTOCOL) or protocol not in member.classic_protocols:
            raise inconsistent(request.group)
        place = (request.group, request.member)
        self._heartbeats.heard_from(place, member, sender, ctx)
        if member.epoch != state.value.assignment_epoch and member.state is not MemberState.UNREVOKED:
            raise rebalancing()
        self._heartbeats.step_taken(place)
        assignment = assignment_of(member, self._shard.topics)
        answer = GroupSynced(request.id, ErrorCode.NONE, "", CONSUMER_PROTOCOL, protocol, assignment)
        self._reply(sender, request, answer, ctx)

    def _beat(self, state: ConsumerGroup, sender: Address, request: ClassicHeartbeat, ctx: Context) -> None:
        member = mixed_member(state, request, request.generation)
        place = (request.group, request.member)
        self._heartbeats.heard_from(place, member, sender, ctx)
        if _must_join(state, member):
            self._heartbeats.await_step(place, member, ctx)
            raise rebalancing()
        self._reply(sender, request, ClassicHeartbeatDone(request.id, ErrorCode.NONE, ""), ctx)

    def _leave(self, group: Group, sender: Address, request: LeaveGroup, ctx: Context) -> None:
        draft = ConsumerGroupDraft(group, self._shard.topics, ctx.wall)
        outcomes = []
        for leaving in request.members:
            name, error = leaver(draft.state, leaving)
            outcomes.append(MemberLeft(leaving.member, leaving.instance, error))
            if error is ErrorCode.NONE:
                draft.remove([name], f"left: {leaving.reason}" if leaving.reason else "left")
        answer = GroupLeft(request.id, ErrorCode.NONE, "", outcomes)
        self._heartbeats.conclude(group, draft, ctx, replies=[(sender, answer)])

    def _reply(self, sender: Address, request: GroupRequest, answer: GroupReply, ctx: Context) -> None:
        self._shard.write(request.group, CoordinatorResult(replies=[(sender, answer)]), ctx, None)


def _check_joiner(state: ConsumerGroup, request: JoinGroup) -> None:
    """Raise `GroupRequestRefused` if the sender may not join. The classic members need a common protocol, since the
    group may become a classic one again.
    """
    known = state.members.get(request.member or state.static.get(request.instance, ""))
    if request.member:
        check_instance(state, request, request.member, request.instance)
        if known is not None and known.classic is None:
            raise unknown(request)
    own = set() if known is None else set(known.classic_protocols)
    others = state.classic_members - bool(own)
    common = any(state.protocols.get(each.name, 0) - (each.name in own) == others for each in request.protocols)
    if request.protocol_type != CONSUMER_PROTOCOL or not common:
        raise inconsistent(request.group)


def _as_heartbeat(name: str, request: JoinGroup) -> GroupHeartbeat:
    """Return the heartbeat with which a member of the other protocol would join. Raises `GroupRequestRefused`."""
    subscribed = subscribed_topics(request.protocols[0].metadata)
    if subscribed is None:
        reason = f"The metadata of a member of group {request.group} must be the subscription of a consumer."
        raise GroupRequestRefused(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, reason)
    return GroupHeartbeat(
        request.id,
        request.group,
        request.leader_epoch,
        name,
        JOINING,
        topics=subscribed,
        pattern="",
        instance=request.instance,
        rebalance_timeout_ms=request.rebalance_timeout_ms,
        assignor="",
        client_id=request.client_id,
        host=request.host,
        grace_ms=request.grace_ms,
    )


def _joined(name: str, request: JoinGroup, epoch: int) -> GroupJoined:
    return GroupJoined(request.id, ErrorCode.NONE, "", name, epoch, CONSUMER_PROTOCOL, request.protocols[0].name)


def _must_join(state: ConsumerGroup, member: Member) -> bool:
    """Whether a JoinGroup would move the member towards its target. An eager member stops reading for each JoinGroup,
    so it waits until all its new partitions are free.
    """
    if member.epoch != state.value.assignment_epoch or member.state is MemberState.UNREVOKED:
        return True
    waits = member.state is MemberState.UNRELEASED
    return waits and not any(partition in state.owners for partition in member.target - member.assigned)
