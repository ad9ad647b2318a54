"""The requests of a transactional producer to its two coordinators.

The version of a request chooses the protocol. From EndTxn 5, TxnOffsetCommit 5 and Produce 12 on, a client follows
KIP-890: it adds no partitions and groups itself, and each transaction ends with a raised epoch.
"""

from __future__ import annotations

from math import inf

from ....actors.errors import ErrorCode
from ....actors.messages.acls import Operation, ResourceType
from ....actors.messages.offsets import OffsetsCommitted
from ....actors.messages.transactions import (
    AddToTransaction,
    CommitOffsetsInTransaction,
    EndTransaction,
    InitTransactions,
    TransactionAnswer,
    TransactionRequest,
)
from ....actors.metadata.internal_topics import INTERNAL_TOPICS, TRANSACTIONS
from ..codec import Header
from ..messages.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse
from ..messages.add_partitions_to_txn import (
    AddPartitionsToTxnPartitionResult,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopicResult,
)
from ..messages.end_txn import EndTxnRequest, EndTxnResponse
from ..messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from ..messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
)
from ..request_context import GROUPS, TRANSACTION_COORDINATOR, RequestContext
from .classic_groups import ANY_TERM
from .group_admin import is_missing
from .group_offsets import CommitOutcomes, new_offsets

KIP_890_FROM = 5
"""The first version of EndTxn that raises the epoch, and of TxnOffsetCommit that adds its group."""

_FENCED_FROM = {"InitProducerId": 4, "AddPartitionsToTxn": 2, "AddOffsetsToTxn": 2, "EndTxn": 2}
_ABORTABLE_FROM = 4  # of TxnOffsetCommit; the other APIs never get this error


async def init_transactions(request: InitProducerIdRequest, context: RequestContext) -> InitProducerIdResponse:
    """Answer an InitProducerId that has a transactional id."""
    assert request.transactional_id, "the request has a transactional id"
    producer = (request.producer_id, request.producer_epoch)
    asked = InitTransactions(context.number, request.transactional_id, request.transaction_timeout_ms, *producer)
    return InitProducerIdResponse(0, *await _ask(asked, context))


async def add_partitions_to_txn(
    request: AddPartitionsToTxnRequest, context: RequestContext
) -> AddPartitionsToTxnResponse:
    """Add all partitions or none, as Kafka does. So the ACLs of the topics are checked here."""
    partitions = []
    refused: dict[tuple[str, int], ErrorCode] = {}
    for topic in request.v3_and_below_topics:
        allowed = context.authorize(Operation.WRITE, ResourceType.TOPIC, topic.name)
        for index in topic.partitions:
            if not allowed or topic.name in INTERNAL_TOPICS:
                refused[topic.name, index] = ErrorCode.TOPIC_AUTHORIZATION_FAILED
            elif (partition := context.view.named_partition(topic.name, index)) is None:
                refused[topic.name, index] = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            else:
                partitions.append(partition)
    error = ErrorCode.OPERATION_NOT_ATTEMPTED
    if not refused:
        producer = (request.v3_and_below_producer_id, request.v3_and_below_producer_epoch)
        asked = AddToTransaction(context.number, request.v3_and_below_transactional_id, *producer, partitions)
        error, _, _ = await _ask(asked, context)
    return AddPartitionsToTxnResponse(
        results_by_topic_v3_and_below=await context.in_slices(
            AddPartitionsToTxnTopicResult(
                topic.name,
                [
                    AddPartitionsToTxnPartitionResult(at, refused.get((topic.name, at), error))
                    for at in topic.partitions
                ],
            )
            for topic in request.v3_and_below_topics
        )
    )


async def add_offsets_to_txn(request: AddOffsetsToTxnRequest, context: RequestContext) -> AddOffsetsToTxnResponse:
    producer = (request.producer_id, request.producer_epoch)
    asked = AddToTransaction(context.number, request.transactional_id, *producer, groups=[request.group_id])
    error, _, _ = await _ask(asked, context)
    return AddOffsetsToTxnResponse(error_code=error)


async def end_txn(request: EndTxnRequest, context: RequestContext) -> EndTxnResponse:
    asked = EndTransaction(
        context.number,
        request.transactional_id,
        request.producer_id,
        request.producer_epoch,
        request.committed,
        raises_epoch=context.version >= KIP_890_FROM,
    )
    return EndTxnResponse(0, *await _ask(asked, context))


async def txn_offset_commit(request: TxnOffsetCommitRequest, context: RequestContext) -> TxnOffsetCommitResponse:
    outcomes = CommitOutcomes(context.view)
    if offsets := new_offsets(request, context.view):
        commit = CommitOffsetsInTransaction(
            id=context.number,
            group=request.group_id,
            leader_epoch=ANY_TERM,
            transactional_id=request.transactional_id,
            producer_id=request.producer_id,
            producer_epoch=request.producer_epoch,
            member=request.member_id,
            epoch=request.generation_id,
            offsets=offsets,
            instance=request.group_instance_id or "",
            add=context.version >= KIP_890_FROM,
        )
        answer = await context.ask(GROUPS, commit, OffsetsCommitted)
        context.listener.refusals.note(context.header, request.group_id, answer.error, answer.reason)
        error = _known_error(answer.error, context.header)
        if error is ErrorCode.UNKNOWN_MEMBER_ID and await is_missing(request.group_id, context):
            error = ErrorCode.ILLEGAL_GENERATION
        outcomes = CommitOutcomes(context.view, error, answer.partitions)
    return TxnOffsetCommitResponse(
        topics=[
            TxnOffsetCommitResponseTopic(
                topic.name,
                [
                    TxnOffsetCommitResponsePartition(at.partition_index, outcomes.of(topic.name, at.partition_index))
                    for at in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )


async def _ask(request: TransactionRequest, context: RequestContext) -> tuple[ErrorCode, int, int]:
    """Ask the transaction coordinator of this broker. Returns the error, the producer id and the epoch."""
    if not request.transactional_id:
        return ErrorCode.INVALID_REQUEST, -1, -1
    if context.view.topic(TRANSACTIONS) is None:
        return ErrorCode.NOT_COORDINATOR, -1, -1
    answer = await context.ask(TRANSACTION_COORDINATOR, request, TransactionAnswer)
    if answer.error is ErrorCode.NONE:
        return answer.error, answer.producer_id, answer.producer_epoch
    error = answer.error
    timed_out = error is ErrorCode.INVALID_TXN_STATE and answer.producer_id >= 0
    if timed_out and not context.view.image.like_kafka:  # KAFKA-20785, which Kafka 4.4.0 lacks
        error = ErrorCode.PRODUCER_FENCED
    context.listener.refusals.note(context.header, request.transactional_id, error, answer.reason)
    return _known_error(error, context.header), -1, -1


def _known_error(error: ErrorCode, request: Header) -> ErrorCode:
    """Replace an error that clients do not expect in this API and version. They would take it as fatal."""
    api, version = request.api.name, request.version
    match error:
        case ErrorCode.PRODUCER_FENCED if version < _FENCED_FROM.get(api, inf):
            return ErrorCode.INVALID_PRODUCER_EPOCH
        case ErrorCode.TRANSACTION_ABORTABLE if version < _ABORTABLE_FROM:
            return ErrorCode.INVALID_TXN_STATE
        case ErrorCode.STALE_MEMBER_EPOCH:
            return ErrorCode.ILLEGAL_GENERATION
        case ErrorCode.COORDINATOR_LOAD_IN_PROGRESS if api == "TxnOffsetCommit" and version < 2:  # KAFKA-7296
            return ErrorCode.COORDINATOR_NOT_AVAILABLE
        case ErrorCode.CONCURRENT_TRANSACTIONS if api == "TxnOffsetCommit" and version < KIP_890_FROM:
            return ErrorCode.COORDINATOR_NOT_AVAILABLE
    return error
