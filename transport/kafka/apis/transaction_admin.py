"""The requests with which an administrator finds and aborts a transaction that holds readers back (KIP-664)."""

from __future__ import annotations

from ....actors.errors import ErrorCode
from ....actors.messages import transactions
from ....actors.messages.acls import Operation, ResourceType
from ....actors.messages.envelope import Partition
from ....actors.messages.transactions import (
    AbortInPartitions,
    DescribeTransaction,
    ListTransactions,
    TransactionDescription,
    TransactionsListed,
)
from ....actors.metadata.internal_topics import GROUP_OFFSETS, INTERNAL_TOPICS, TRANSACTIONS, partition_of
from ..messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
    TopicData,
    TransactionState,
)
from ..messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse
from ..messages.list_transactions import TransactionState as ListedTransaction
from ..messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from ..request_context import BROKER, TRANSACTION_COORDINATOR, RequestContext
from .group_errors import known_error
from .partition_errors import partition_error
from .produce import BATCHES_PER_TURN, await_answers

KAFKA_STATES = {state.value for state in transactions.TransactionState} | {"Dead", "PrepareEpochFence"}


async def describe_transactions(
    request: DescribeTransactionsRequest, context: RequestContext
) -> DescribeTransactionsResponse:
    """Describe each id once, so that a small request cannot cause a huge response."""
    states = [await _describe(name, context) for name in dict.fromkeys(request.transactional_ids)]
    return DescribeTransactionsResponse(transaction_states=states)


async def _describe(name: str, context: RequestContext) -> TransactionState:
    await context.next_turn()
    if not context.authorize(Operation.DESCRIBE, ResourceType.TRANSACTIONAL_ID, name):
        return TransactionState(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, name)
    if not name:
        return TransactionState(ErrorCode.INVALID_REQUEST, name)
    if context.view.topic(TRANSACTIONS) is None:
        return TransactionState(ErrorCode.NOT_COORDINATOR, name)
    answer = await context.ask(TRANSACTION_COORDINATOR, DescribeTransaction(context.number, name), TransactionsListed)
    if answer.error is not ErrorCode.NONE:
        return TransactionState(answer.error, name)
    [found] = answer.transactions
    topics = await context.describable(ResourceType.TOPIC, _topics(found, context), lambda topic: topic.topic)
    producer = (found.producer_id, found.producer_epoch)
    return TransactionState(0, name, found.state.value, found.timeout_ms, found.started_ms, *producer, topics)


def _topics(transaction: TransactionDescription, context: RequestContext) -> list[TopicData]:
    """Kafka names a group by its partition of `__consumer_offsets`."""
    indexes: dict[str, set[int]] = {}
    for partition in transaction.partitions:
        if (topic := context.view.image.topics.get(partition.topic)) is not None:
            indexes.setdefault(topic.name, set()).add(partition.index)
    if transaction.groups and (topic := context.view.topic(GROUP_OFFSETS)) is not None:
        indexes[GROUP_OFFSETS] = {partition_of(group, topic.partitions) for group in transaction.groups}
    return [TopicData(name, sorted(indexes[name])) for name in sorted(indexes)]


async def list_transactions(request: ListTransactionsRequest, context: RequestContext) -> ListTransactionsResponse:
    states, producers = set(request.state_filters), set(request.producer_id_filters)
    response = ListTransactionsResponse(unknown_state_filters=sorted(states - KAFKA_STATES))
    if context.view.image.level < ListTransactions.since_level or context.view.topic(TRANSACTIONS) is None:
        return response
    listed: list[ListedTransaction] = []
    start = 0
    while start >= 0:
        asked = ListTransactions(context.number, request.state_filters, start)
        answer = await context.ask(TRANSACTION_COORDINATOR, asked, TransactionsListed)
        if answer.error:
            response.error_code = known_error(answer)
            return response
        listed += [
            ListedTransaction(found.transactional_id, found.producer_id, found.state.value)
            for found in await context.in_slices(answer.transactions)
            if (not producers or found.producer_id in producers)
            and (request.duration_filter < 0 or context.listener.wall - found.started_ms > request.duration_filter)
        ]
        start = answer.rest
    response.transaction_states = await context.describable(
        ResourceType.TRANSACTIONAL_ID, listed, lambda found: found.transactional_id
    )
    return response


async def write_txn_markers(request: WriteTxnMarkersRequest, context: RequestContext) -> WriteTxnMarkersResponse:
    """Only aborts are written. Coordinators send their markers as messages between nodes."""
    return WriteTxnMarkersResponse([await _abort(marker, context) for marker in request.markers])


async def _abort(marker: WritableTxnMarker, context: RequestContext) -> WritableTxnMarkerResult:
    await context.next_turn()
    errors: dict[tuple[str, int], ErrorCode] = {}
    places: dict[Partition, tuple[str, int]] = {}
    for topic in marker.topics:
        for index in topic.partition_indexes:
            if (partition := context.view.named_partition(topic.name, index)) is None:
                errors[topic.name, index] = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            elif topic.name in INTERNAL_TOPICS:
                errors[topic.name, index] = ErrorCode.INVALID_TOPIC_EXCEPTION
            elif marker.transaction_result:
                errors[topic.name, index] = ErrorCode.INVALID_REQUEST
            else:
                places[partition] = (topic.name, index)
    producer, every = (marker.producer_id, marker.producer_epoch, marker.coordinator_epoch), [*places]
    for at in range(0, len(every), BATCHES_PER_TURN):
        context.tell(BROKER, AbortInPartitions(context.number, *producer, every[at : at + BATCHES_PER_TURN]))
    for partition, written in (await await_answers(context, len(every))).items():
        errors[places[partition]] = partition_error(written.error, context.header)
        context.listener.refusals.note(context.header, places[partition][0], written.error, written.reason)
    return WritableTxnMarkerResult(
        marker.producer_id,
        [
            WritableTxnMarkerTopicResult(
                topic.name,
                [WritableTxnMarkerPartitionResult(at, errors[topic.name, at]) for at in topic.partition_indexes],
            )
            for topic in marker.topics
        ],
    )
