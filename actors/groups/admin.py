"""Describes groups for administrators, and deletes groups."""

from __future__ import annotations

from ..errors import ErrorCode
from ..events.groups import GroupDeletedEvent
from ..kernel import Address
from ..messages.group_admin import (
    CLASSIC,
    CONSUMER,
    DeleteGroup,
    DescribeGroup,
    GroupDeleted,
    GroupDescribed,
    GroupDescription,
    GroupListing,
    MemberDescription,
)
from ..messages.groups import TopicPartitions
from .consumer_protocol import CONSUMER_PROTOCOL, assigned_partitions, subscribed_topics
from .coordinator_result import CoordinatorResult, GroupRequestRefused
from .records import ClassicValue, grouped
from .state import ConsumerGroup, Group
from .topics import Topics

EMPTY = "Empty"
ASSIGNING = "Assigning"
RECONCILING = "Reconciling"
STABLE = "Stable"


def state_of(group: Group) -> str:
    """Return Kafka's name for the state of a group."""
    if group.size == 0:
        return EMPTY
    if group.consumer is None:
        return STABLE
    value = group.consumer.value
    if value.epoch != value.assignment_epoch:
        return ASSIGNING
    return STABLE if group.consumer.stable else RECONCILING


def listing(group: Group, state: str) -> GroupListing:
    """Return the entry of a group in the answer to `ListGroups`."""
    kind, protocol_type = _kind(group)
    return GroupListing(group.name, kind, state, protocol_type)


def describe(group: Group, state: str, request: DescribeGroup, topics: Topics) -> GroupDescribed:
    """Answer a `DescribeGroup` request."""
    if not group.known:
        raise GroupRequestRefused(ErrorCode.GROUP_ID_NOT_FOUND, f"There is no group {request.group}.")
    return GroupDescribed(request.id, ErrorCode.NONE, "", description(group, state, topics))


def description(group: Group, state: str, topics: Topics) -> GroupDescription:
    """Return the description of a group with its members."""
    kind, protocol_type = _kind(group)
    if group.consumer is not None:
        value = group.consumer.value
        members = _members(group.consumer)
        leader = value.leader
        return GroupDescription(
            group.name, kind, state, protocol_type, value.assignor, value.epoch, value.assignment_epoch, leader, members
        )
    if group.classic is not None:
        return classic_description(group.name, state, group.classic, topics)
    return GroupDescription(group.name, kind, state, protocol_type, "", 0, 0, "", [])


def classic_description(name: str, state: str, value: ClassicValue, topics: Topics) -> GroupDescription:
    """Return the description of a classic group. It has the subscribed topics only if the members are consumers."""
    consumers = value.protocol_type == CONSUMER_PROTOCOL
    members = []
    for member in value.members:
        metadata = next((each.metadata for each in member.protocols if each.name == value.protocol), b"")
        given = (assigned_partitions(member.assignment) or {}) if consumers else {}
        members.append(
            MemberDescription(
                member.member,
                member.instance,
                member.client_id,
                member.host,
                value.generation,
                topics=(subscribed_topics(metadata) or []) if consumers else [],
                assigned=[
                    TopicPartitions(topics.by_name[topic].id, partitions)
                    for topic, partitions in sorted(given.items())
                    if topic in topics.by_name
                ],
                metadata=metadata,
                assignment=member.assignment,
                classic=True,
            )
        )
    generation, leader = value.generation, value.leader
    return GroupDescription(
        name, CLASSIC, state, value.protocol_type, value.protocol, generation, generation, leader, members
    )


def delete_group(group: Group, size: int, sender: Address, request: DeleteGroup) -> CoordinatorResult:
    """Delete a group that has no members, with its offsets."""
    if not group.known and not size:
        raise GroupRequestRefused(ErrorCode.GROUP_ID_NOT_FOUND, f"There is no group {request.group}.")
    if size:
        members = "a member: stop it" if size == 1 else f"{size} members: stop them"
        raise GroupRequestRefused(ErrorCode.NON_EMPTY_GROUP, f"Group {group.name} has {members} first.")
    event = GroupDeletedEvent(group=group.name, offsets=len(group.offsets), cause="a client asked for it")
    done = GroupDeleted(request.id, ErrorCode.NONE, "")
    return CoordinatorResult(group.entries_to_forget(), [(sender, done)], [event])


def _kind(group: Group) -> tuple[str, str]:
    if group.consumer is not None:
        return CONSUMER, "consumer"
    return CLASSIC, "" if group.classic is None else group.classic.protocol_type


def _members(state: ConsumerGroup) -> list[MemberDescription]:
    return [
        MemberDescription(
            name,
            member.instance,
            member.client_id,
            member.host,
            member.epoch,
            member.state.name.lower(),
            member.rack,
            list(member.topics),
            member.pattern,
            grouped(member.assigned | member.revoking),
            grouped(member.target),
            member.metadata,
            classic=member.classic is not None,
        )
        for name, member in state.members.items()
    ]
