"""ACLs, SCRAM users and SASL. The answers are those of a Kafka broker with a PLAINTEXT listener and no authorizer."""

from __future__ import annotations

from collections import Counter

from ....actors.errors import ErrorCode
from ..messages.create_acls import AclCreationResult, CreateAclsRequest, CreateAclsResponse
from ..messages.delete_acls import DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse
from ..messages.describe_acls import DescribeAclsRequest, DescribeAclsResponse
from ..messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
)
from ..request_context import RequestContext

_NO_ACLS = ErrorCode.SECURITY_DISABLED, "Barnabas has no authorizer and no ACLs: every client may do everything."
_NO_USER = ErrorCode.RESOURCE_NOT_FOUND, "Barnabas has no users."
_TWICE = ErrorCode.DUPLICATE_RESOURCE, "The user is named twice in the request."


async def describe_acls(request: DescribeAclsRequest, context: RequestContext) -> DescribeAclsResponse:
    return DescribeAclsResponse(0, *_NO_ACLS)


async def create_acls(request: CreateAclsRequest, context: RequestContext) -> CreateAclsResponse:
    return CreateAclsResponse(results=[AclCreationResult(*_NO_ACLS) for _ in request.creations])


async def delete_acls(request: DeleteAclsRequest, context: RequestContext) -> DeleteAclsResponse:
    return DeleteAclsResponse(filter_results=[DeleteAclsFilterResult(*_NO_ACLS) for _ in request.filters])


async def describe_user_scram_credentials(
    request: DescribeUserScramCredentialsRequest, context: RequestContext
) -> DescribeUserScramCredentialsResponse:
    times = Counter(user.name for user in request.users or ())
    results = [DescribeUserScramCredentialsResult(user, *(_TWICE if times[user] > 1 else _NO_USER)) for user in times]
    return DescribeUserScramCredentialsResponse(error_message=None, results=results)
