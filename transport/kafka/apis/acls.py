"""DescribeAcls, CreateAcls and DeleteAcls. The metadata has Kafka's numbers for the parts of an ACL."""

from __future__ import annotations

from functools import partial

from ....actors.controller.admin_requests import AdminRequestRefused
from ....actors.controller.security import check_acl
from ....actors.errors import ErrorCode
from ....actors.messages.acls import Acl, AclFilter, Operation, Pattern, Permission, ResourceType
from ....actors.messages.admin import AclsDeleted
from ....actors.messages.security import CreateAcls, DeleteAcls
from ....actors.metadata.acl_index import AclIndex
from ....actors.metadata.authorizer import NO_AUTHORIZER
from ..gateway import Change, apply_changes
from ..messages.create_acls import AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse
from ..messages.delete_acls import (
    DeleteAclsFilter,
    DeleteAclsFilterResult,
    DeleteAclsMatchingAcl,
    DeleteAclsRequest,
    DeleteAclsResponse,
)
from ..messages.describe_acls import AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse
from ..request_context import RequestContext
from .topics import kafka_result

_DISABLED = ErrorCode.SECURITY_DISABLED, NO_AUTHORIZER


async def describe_acls(request: DescribeAclsRequest, context: RequestContext) -> DescribeAclsResponse:
    image = context.view.image
    if image.authorizer is None:
        return DescribeAclsResponse(0, *_DISABLED)
    wanted = _filter(request)
    if isinstance(wanted, str):  # no ACL has an operation or type that this cluster does not know
        return DescribeAclsResponse()
    acls = list(image.security.acls)
    resources: dict[tuple[int, str, int], list[AclDescription]] = {}

    def add(acl: Acl) -> None:
        if wanted.matches(acl):
            described = AclDescription(acl.principal, acl.host, acl.operation, acl.permission)
            resources.setdefault((acl.resource_type, acl.name, acl.pattern), []).append(described)

    await context.in_slices(map(add, acls))
    found = await context.in_slices(DescribeAclsResource(*resource, own) for resource, own in resources.items())
    return DescribeAclsResponse(resources=found)


async def create_acls(request: CreateAclsRequest, context: RequestContext) -> CreateAclsResponse:
    """Create the valid ACLs of the request in one decision of the controller."""
    if context.view.image.authorizer is None:
        return CreateAclsResponse(results=[AclCreationResult(*_DISABLED)] * len(request.creations))
    checked = await context.in_slices(map(_acl, request.creations))
    acls = [acl for acl in checked if isinstance(acl, Acl)]
    created = AclCreationResult()
    if acls:
        [outcome] = await apply_changes(context, [Change("the ACLs", partial(CreateAcls, acls=acls))])
        created = AclCreationResult(*kafka_result(outcome))
    return CreateAclsResponse(results=[created if isinstance(each, Acl) else each for each in checked])


async def delete_acls(request: DeleteAclsRequest, context: RequestContext) -> DeleteAclsResponse:
    """Delete in one decision of the controller. An ACL is listed for each filter that matches it."""
    if context.view.image.authorizer is None:
        return DeleteAclsResponse(filter_results=[DeleteAclsFilterResult(*_DISABLED)] * len(request.filters))
    checked = await context.in_slices(map(_filter, request.filters))
    filters = [wanted for wanted in checked if isinstance(wanted, AclFilter)]
    result: tuple[ErrorCode, str | None] = ErrorCode.NONE, None
    deleted = AclIndex()
    if filters:
        [outcome] = await apply_changes(context, [Change("the ACLs", partial(DeleteAcls, filters=filters))])
        result = kafka_result(outcome)
        if isinstance(outcome.answer, AclsDeleted):
            await context.in_slices(map(deleted.add, outcome.answer.acls))
    results = []
    for wanted in checked:
        if isinstance(wanted, str):
            results.append(DeleteAclsFilterResult(ErrorCode.INVALID_REQUEST, wanted))
        else:
            await context.next_turn()  # a filter may be compared with thousands of ACLs
            results.append(DeleteAclsFilterResult(*result, [_matching(acl) for acl in deleted.matching(wanted)]))
    return DeleteAclsResponse(filter_results=results)


def _acl(asked: AclCreation) -> Acl | AclCreationResult:
    """Return the ACL, or the error if it cannot be created."""
    try:
        kind, pattern = ResourceType(asked.resource_type), Pattern(asked.resource_pattern_type)
        operation, permission = Operation(asked.operation), Permission(asked.permission_type)
    except ValueError as error:
        return AclCreationResult(ErrorCode.INVALID_REQUEST, f"The ACL has an unknown part: {error}.")
    acl = Acl(kind, asked.resource_name, pattern, asked.principal, asked.host, operation, permission)
    try:
        check_acl(acl)
    except AdminRequestRefused as refused:
        return AclCreationResult(refused.error, refused.reason)
    return acl


def _filter(asked: DescribeAclsRequest | DeleteAclsFilter) -> AclFilter | str:
    """Return the filter, or a sentence that says what is wrong with it."""
    try:
        return AclFilter(
            ResourceType(asked.resource_type_filter),
            asked.resource_name_filter,
            Pattern(asked.pattern_type_filter),
            asked.principal_filter,
            asked.host_filter,
            Operation(asked.operation),
            Permission(asked.permission_type),
        )
    except ValueError as error:
        return f"The filter has an unknown part: {error}."


def _matching(acl: Acl) -> DeleteAclsMatchingAcl:
    return DeleteAclsMatchingAcl(
        0, None, acl.resource_type, acl.name, acl.pattern, acl.principal, acl.host, acl.operation, acl.permission
    )
