"""The responses to refused requests that need a right on the cluster, and repeat the error for each of their items."""

from __future__ import annotations

from ..apis.quotas import altered_entry
from ..entries.layouts import schema_of
from ..entries.refusals import Refusal, Splitter, refused
from ..messages.alter_client_quotas import AlterClientQuotasRequest, AlterClientQuotasResponse
from ..messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult,
)
from ..messages.create_acls import AclCreationResult, CreateAclsRequest, CreateAclsResponse
from ..messages.delete_acls import DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse
from ..messages.describe_client_quotas import DescribeClientQuotasResponse
from ..messages.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
)
from ..messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment,
    OngoingTopicReassignment,
)
from ..request_context import RequestContext
from ..wire import Schema


async def for_each_partition(request: Schema, refusal: Refusal, context: RequestContext) -> Schema:
    """Return the response that has the error at its top and in each partition."""
    _, errors = await Splitter(context, lambda path: refusal if len(path) > 1 else None).split(request)
    return refused(errors or schema_of(context.header.api, "Response")(), refusal)


async def list_reassignments(
    request: ListPartitionReassignmentsRequest, refusal: Refusal, context: RequestContext
) -> Schema:
    topics = await context.in_slices(
        OngoingTopicReassignment(topic.name, list(map(OngoingPartitionReassignment, topic.partition_indexes)))
        for topic in request.topics or ()
    )
    return ListPartitionReassignmentsResponse(0, refusal.error, refusal.message, topics)


async def create_acls(request: CreateAclsRequest, refusal: Refusal, context: RequestContext) -> Schema:
    return CreateAclsResponse(results=[AclCreationResult(refusal.error, refusal.message)] * len(request.creations))


async def delete_acls(request: DeleteAclsRequest, refusal: Refusal, context: RequestContext) -> Schema:
    result = DeleteAclsFilterResult(refusal.error, refusal.message)
    return DeleteAclsResponse(filter_results=[result] * len(request.filters))


async def describe_users(
    request: DescribeUserScramCredentialsRequest, refusal: Refusal, context: RequestContext
) -> Schema:
    result = DescribeUserScramCredentialsResult("", refusal.error, refusal.message)
    return DescribeUserScramCredentialsResponse(0, refusal.error, refusal.message, [result] * len(request.users or ()))


async def alter_users(request: AlterUserScramCredentialsRequest, refusal: Refusal, context: RequestContext) -> Schema:
    names = sorted({each.name for each in request.deletions} | {each.name for each in request.upsertions})
    results = (AlterUserScramCredentialsResult(name, refusal.error, refusal.message) for name in names)
    return AlterUserScramCredentialsResponse(results=await context.in_slices(results))


async def describe_quotas(request: Schema, refusal: Refusal, context: RequestContext) -> Schema:
    return DescribeClientQuotasResponse(0, refusal.error, refusal.message, entries=None)


async def alter_quotas(request: AlterClientQuotasRequest, refusal: Refusal, context: RequestContext) -> Schema:
    entries = (altered_entry(entry, refusal.error, refusal.message) for entry in request.entries)
    return AlterClientQuotasResponse(entries=await context.in_slices(entries))
