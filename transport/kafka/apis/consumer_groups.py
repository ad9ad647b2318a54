"""ConsumerGroupHeartbeat and ConsumerGroupDescribe: groups in which the coordinator assigns the partitions (KIP-848).

This project's own group protocol is similar, but its heartbeats may wait at the coordinator. Kafka's heartbeats are
answered at once, with an assignment only if it has changed.
"""

from __future__ import annotations

from ....actors.errors import ErrorCode
from ....actors.messages.acls import Operation, ResourceType
from ....actors.messages.group_admin import CONSUMER, DescribeGroup, GroupDescribed, MemberDescription
from ....actors.messages.groups import JOINING, GroupHeartbeat, GroupHeartbeatDone, TopicPartitions
from ..messages import consumer_group_describe as described
from ..messages.consumer_group_describe import ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse
from ..messages.consumer_group_heartbeat import (
    Assignment,
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    TopicPartitionsResponse,
)
from ..metadata_view import MetadataView, topic_id_of, uuid_of
from ..request_context import GROUPS, RequestContext
from .classic_groups import ANY_TERM
from .group_admin import add_operations, is_missing

PROTOCOLS = "group.coordinator.rebalance.protocols"

OWN_ID_FROM = 1
"""The first version of ConsumerGroupHeartbeat in which the client chooses its member id (KIP-1082)."""

CLASSIC_MEMBER = 0
CONSUMER_MEMBER = 1
"""The types of members, by the protocol that they use (KIP-1099)."""


async def consumer_group_heartbeat(
    request: ConsumerGroupHeartbeatRequest, context: RequestContext
) -> ConsumerGroupHeartbeatResponse:
    if "consumer" not in context.view.image.broker_config(PROTOCOLS).split(","):
        reason = f"The group protocol consumer is not in {PROTOCOLS} of the brokers."
        return ConsumerGroupHeartbeatResponse(error_code=ErrorCode.UNSUPPORTED_VERSION, error_message=reason)
    guarded = context.view.image.authorizer is not None
    if guarded and (reason := await _forbidden_topic(request.subscribed_topic_names or [], context)):
        return ConsumerGroupHeartbeatResponse(error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED, error_message=reason)
    problem = _problem(request, context.version)
    if problem is not None:
        return ConsumerGroupHeartbeatResponse(error_code=ErrorCode.INVALID_REQUEST, error_message=problem)
    owned = request.topic_partitions
    done = await context.ask(
        GROUPS,
        GroupHeartbeat(
            id=context.number,
            group=request.group_id,
            leader_epoch=ANY_TERM,
            member=request.member_id,
            member_epoch=request.member_epoch,
            topics=request.subscribed_topic_names,
            pattern=request.subscribed_topic_regex,
            owned=None if owned is None else [TopicPartitions(topic_id_of(t.topic_id), t.partitions) for t in owned],
            instance=request.instance_id or "",
            rack=request.rack_id or "",
            rebalance_timeout_ms=request.rebalance_timeout_ms,
            assignor=request.server_assignor,
            client_id=context.client,
            host=context.host,
            identity=context.session.identity if guarded else None,
        ),
        GroupHeartbeatDone,
    )
    if done.error is ErrorCode.UNKNOWN_MEMBER_ID and await is_missing(request.group_id, context):
        reason = f"There is no group {request.group_id}."
        return ConsumerGroupHeartbeatResponse(error_code=ErrorCode.GROUP_ID_NOT_FOUND, error_message=reason)
    if done.error is not ErrorCode.NONE:
        return ConsumerGroupHeartbeatResponse(error_code=done.error, error_message=done.reason)
    assigned = done.assigned
    return ConsumerGroupHeartbeatResponse(
        member_id=done.member or None,
        member_epoch=done.member_epoch,
        heartbeat_interval_ms=done.heartbeat_ms,
        assignment=None if assigned is None else Assignment([_topic(topic) for topic in assigned]),
    )


async def _forbidden_topic(names: list[str], context: RequestContext) -> str:
    """Return a sentence about the first topic that the client may not describe, or an empty string."""
    allowed = await context.in_slices(context.authorize(Operation.DESCRIBE, ResourceType.TOPIC, name) for name in names)
    return "" if all(allowed) else f"The client may not DESCRIBE topic {names[allowed.index(False)]!r:.300}."


def _problem(request: ConsumerGroupHeartbeatRequest, version: int) -> str | None:
    """Return why Kafka refuses this heartbeat whatever the state of the group is; None if the fields are valid."""
    if not request.group_id:
        return "A group needs a name."
    if not request.member_id and version >= OWN_ID_FROM:
        return "A member must choose its member id."
    if request.instance_id == "":
        return "An instance id (static member) must not be empty."
    if request.member_epoch == JOINING and request.rebalance_timeout_ms < 0:
        return "A member that joins must name its rebalance timeout."
    return None


def _topic(topic: TopicPartitions) -> TopicPartitionsResponse:
    return TopicPartitionsResponse(uuid_of(topic.topic), topic.partitions)


async def consumer_group_describe(
    request: ConsumerGroupDescribeRequest, context: RequestContext
) -> ConsumerGroupDescribeResponse:
    asked = [DescribeGroup(place, group, ANY_TERM) for place, group in enumerate(request.group_ids)]
    answers = await context.ask_each(GROUPS, asked, GroupDescribed)
    groups = [_group(name, found, context.view) for name, found in zip(request.group_ids, answers, strict=True)]
    if request.include_authorized_operations:
        await add_operations(groups, context)
    if context.view.image.authorizer is not None:
        groups = await context.in_slices(_if_describable(group, context) for group in groups)
    return ConsumerGroupDescribeResponse(groups=groups)


def _if_describable(group: described.DescribedGroup, context: RequestContext) -> described.DescribedGroup:
    """Refuse the whole group if its members have partitions of a topic that the client may not describe."""
    shares = (share for member in group.members for share in (member.assignment, member.target_assignment))
    names = sorted({topic.topic_name for share in shares for topic in share.topic_partitions})
    if all(context.authorize(Operation.DESCRIBE, ResourceType.TOPIC, name) for name in names):
        return group
    reason = "The group reads a topic that the client may not DESCRIBE."
    return described.DescribedGroup(ErrorCode.TOPIC_AUTHORIZATION_FAILED, reason, group.group_id)


def _group(name: str, found: GroupDescribed, view: MetadataView) -> described.DescribedGroup:
    if not name:
        return described.DescribedGroup(ErrorCode.INVALID_GROUP_ID, "A consumer group needs a name.", name)
    description = found.description
    if description is None or description.kind != CONSUMER:
        error = found.error if found.error is not ErrorCode.NONE else ErrorCode.GROUP_ID_NOT_FOUND
        reason = found.reason or f"Group {name} is not a consumer group."
        return described.DescribedGroup(error, reason, name)
    return described.DescribedGroup(
        group_id=name,
        group_state=description.state,
        group_epoch=description.epoch,
        assignment_epoch=description.assignment_epoch,
        assignor_name=description.protocol,
        members=[_member(member, view) for member in description.members],
    )


def _member(member: MemberDescription, view: MetadataView) -> described.Member:
    return described.Member(
        member_id=member.member,
        instance_id=member.instance or None,
        rack_id=member.rack or None,
        member_epoch=member.epoch,
        client_id=member.client_id,
        client_host=member.host,
        subscribed_topic_names=member.topics,
        subscribed_topic_regex=member.pattern,
        assignment=_assignment(member.assigned, view),
        target_assignment=_assignment(member.target, view),
        member_type=CLASSIC_MEMBER if member.classic else CONSUMER_MEMBER,
    )


def _assignment(topics: list[TopicPartitions], view: MetadataView) -> described.Assignment:
    named = []
    for topic in topics:
        known = view.image.topics.get(topic.topic)
        if known is not None:
            named.append(described.TopicPartitions(uuid_of(topic.topic), known.name, topic.partitions))
    return described.Assignment(named)
