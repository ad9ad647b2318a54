"""DescribeGroups, ListGroups and DeleteGroups: requests of admin tools.

DescribeGroups is for classic groups. As in Kafka, it does not find groups of the newer protocol (KIP-848). Clients that
know both protocols send ConsumerGroupDescribe first.
"""

from __future__ import annotations

from collections.abc import Iterable

from ....actors.errors import ErrorCode
from ....actors.groups.admin import STABLE
from ....actors.messages.acls import CLUSTER, Operation, ResourceType
from ....actors.messages.group_admin import (
    CLASSIC,
    DeleteGroup,
    DescribeGroup,
    GroupDeleted,
    GroupDescribed,
    GroupsListed,
    ListGroups,
)
from ..authorized_operations import authorized_operations
from ..messages.consumer_group_describe import DescribedGroup as ConsumerGroup
from ..messages.delete_groups import DeletableGroupResult, DeleteGroupsRequest, DeleteGroupsResponse
from ..messages.describe_groups import (
    DescribedGroup,
    DescribedGroupMember,
    DescribeGroupsRequest,
    DescribeGroupsResponse,
)
from ..messages.list_groups import ListedGroup, ListGroupsRequest, ListGroupsResponse
from ..request_context import GROUPS, RequestContext
from .classic_groups import ANY_TERM
from .group_errors import known_error

NOT_FOUND_FROM = 6
"""The first version of DescribeGroups with an error for a missing group. Older versions return the state "Dead"
(KIP-1043).
"""


async def describe_groups(request: DescribeGroupsRequest, context: RequestContext) -> DescribeGroupsResponse:
    asked = [DescribeGroup(place, group, ANY_TERM) for place, group in enumerate(request.groups)]
    answers = await context.ask_each(GROUPS, asked, GroupDescribed)
    groups = [_group(name, found, context.version) for name, found in zip(request.groups, answers, strict=True)]
    if request.include_authorized_operations:
        await add_operations(groups, context)
    return DescribeGroupsResponse(groups=groups)


async def add_operations(groups: Iterable[DescribedGroup | ConsumerGroup], context: RequestContext) -> None:
    """Give each group that has no error the operations that the client may perform on it."""
    found = [group for group in groups if not group.error_code]
    masks = await context.in_slices(authorized_operations(context, ResourceType.GROUP, each.group_id) for each in found)
    for group, mask in zip(found, masks, strict=True):
        group.authorized_operations = mask


async def is_missing(group: str, context: RequestContext) -> bool:
    """Whether the group does not exist. Kafka has another error for a member of such a group than for a removed one."""
    found = await context.ask(GROUPS, DescribeGroup(context.number, group, ANY_TERM), GroupDescribed)
    return found.error is ErrorCode.GROUP_ID_NOT_FOUND


def _group(name: str, found: GroupDescribed, version: int) -> DescribedGroup:
    description = found.description
    missing = found.error is ErrorCode.GROUP_ID_NOT_FOUND or (description is not None and description.kind != CLASSIC)
    if missing:
        error = ErrorCode.GROUP_ID_NOT_FOUND if version >= NOT_FOUND_FROM else ErrorCode.NONE
        reason = found.reason or f"Group {name} is not a classic group."
        return DescribedGroup(error, reason if error is not ErrorCode.NONE else None, name, "Dead")
    if description is None:
        return DescribedGroup(found.error, found.reason or None, name)
    stable = description.state == STABLE  # during a rebalance, Kafka shows no protocol and no data of the members
    members = [
        DescribedGroupMember(
            member.member,
            member.instance or None,
            member.client_id,
            member.host,
            member.metadata if stable else b"",
            member.assignment if stable else b"",
        )
        for member in description.members
    ]
    protocol = description.protocol if stable else ""
    return DescribedGroup(ErrorCode.NONE, None, name, description.state, description.protocol_type, protocol, members)


async def list_groups(request: ListGroupsRequest, context: RequestContext) -> ListGroupsResponse:
    """Return the groups that this broker coordinates. Clients ask every broker."""
    groups: list[ListedGroup] = []
    start = 0
    while start >= 0:
        asked = ListGroups(context.number, request.states_filter, request.types_filter, start)
        listed = await context.ask(GROUPS, asked, GroupsListed)
        if listed.error:
            return ListGroupsResponse(error_code=known_error(listed))
        groups += await context.in_slices(
            ListedGroup(group.group, group.protocol_type, group.state, group.kind) for group in listed.groups
        )
        start = listed.rest
    groups.sort(key=lambda group: group.group_id)
    if not context.may(Operation.DESCRIBE, ResourceType.CLUSTER, CLUSTER):
        groups = await context.describable(ResourceType.GROUP, groups, lambda group: group.group_id)
    return ListGroupsResponse(groups=groups)


async def delete_groups(request: DeleteGroupsRequest, context: RequestContext) -> DeleteGroupsResponse:
    names = list(dict.fromkeys(request.groups_names))
    asked = [DeleteGroup(place, group, ANY_TERM) for place, group in enumerate(names)]
    answers = await context.ask_each(GROUPS, asked, GroupDeleted)
    return DeleteGroupsResponse(
        results=[DeletableGroupResult(name, answer.error) for name, answer in zip(names, answers, strict=True)]
    )
