"""Produce: passes each batch to the broker as a slice of the request's frame, without a copy.

The broker checks and appends the batches, and answers each one when its `acks` are fulfilled. With acks=0 there is no
response. If such a batch fails, the connection is closed: as in Kafka, this makes the client look for the new leader.
Since KIP-951 an error response names the new leader.
"""

from __future__ import annotations

from ....actors.broker.refused_batches import RefusedBatches
from ....actors.errors import ErrorCode
from ....actors.kernel import Millis, Payload
from ....actors.messages.envelope import Partition, TopicId
from ....actors.messages.produce import Produce, ProduceBatch, Produced, ProducedBatch
from ....actors.metadata.internal_topics import INTERNAL_TOPICS
from ....storage.disk.interface import Buffer
from ....storage.records.batch import HEADER_SIZE, parse_header
from ....storage.records.compression import ZSTD
from ..messages.produce import (
    BatchIndexAndErrorMessage,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
    TopicProduceResponse,
)
from ..metadata_view import MetadataView
from ..request_context import BROKER, Rejected, RequestContext
from .partition_errors import partition_error

HINTS_FROM = 10
"""The first version in which an error response names the new leader (KIP-951)."""

ADDS_PARTITIONS_FROM = 12
"""The first version in which the first batch of a transaction adds its partition (KIP-890)."""

ZSTD_FROM = 7
"""The first version whose clients know zstd (KIP-110)."""

BATCHES_PER_TURN = 200  # the broker gets a larger request in several messages, with other work in between

MAGIC_AT, ATTRIBUTES_AT = 16, 22  # positions in the header of a batch

_MOVED = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH)


async def produce(request: ProduceRequest, context: RequestContext) -> ProduceResponse | None:
    batches: dict[tuple[str, int], ProduceBatch] = {}
    answers: dict[tuple[str, int], ProducedBatch] = {}
    refused, now = context.listener.refused, Millis(int(context.listener.now * 1000))
    for topic in request.topic_data:
        known = context.view.topic(topic.name)
        for data in topic.partition_data:
            place = (topic.name, data.index)
            partition = Partition(TopicId("") if known is None else known.id, data.index)
            refusal = _refusal(request, topic, data, context.version)
            if place in answers or batches.pop(place, None) is not None:
                refusal = ErrorCode.INVALID_RECORD  # a request may have only one batch per partition
            if refusal is not ErrorCode.NONE:
                answers[place] = ProducedBatch(partition, refusal)
                continue
            assert data.records is not None, "a partition without records was refused before"
            if known is None or data.index >= known.partitions:
                answers[place] = ProducedBatch(partition, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
                refused.refused(place, data.records, now)
            elif refused and _overtakes(refused, place, data.records, now):
                # Not OUT_OF_ORDER_SEQUENCE_NUMBER, which is fatal if another broker has written the earlier batch.
                reason = "an earlier batch of this producer did not find the topic: repeat the batches in order"
                answers[place] = ProducedBatch(partition, ErrorCode.NOT_LEADER_OR_FOLLOWER, reason=reason)
            else:
                batches[place] = ProduceBatch(partition, -1, Payload(data.records))
    acks = request.acks or 1  # also for acks=0 the broker must report errors to this function
    if batches:
        every = [*batches.values()]
        transactional_id, adds = request.transactional_id or "", context.version >= ADDS_PARTITIONS_FROM
        for at in range(0, len(every), BATCHES_PER_TURN):
            some = every[at : at + BATCHES_PER_TURN]
            context.tell(
                BROKER,
                Produce(
                    context.number,
                    acks,
                    request.timeout_ms,
                    some,
                    kafka_client=True,
                    transactional_id=transactional_id,
                    adds_partitions=adds,
                ),
            )
        produced = await await_answers(context, len(batches))
        answers.update((place, produced[batch.partition]) for place, batch in batches.items())
    response = respond(request, batches, answers, context)
    if request.acks == 0:
        _check_unanswered(answers)
        return None
    return response


def _overtakes(refused: RefusedBatches[tuple[str, int]], place: tuple[str, int], records: Buffer, now: Millis) -> bool:
    """Whether an earlier batch of the same producer was refused and not sent again yet."""
    return len(records) >= HEADER_SIZE and refused.holds_back(place, parse_header(records), now)


async def await_answers(context: RequestContext, count: int) -> dict[Partition, ProducedBatch]:
    """Await the broker's answers to `count` batches. It answers each batch as soon as possible."""
    produced: dict[Partition, ProducedBatch] = {}
    while len(produced) < count:
        answer = await context.answer(Produced)
        produced.update((Partition(*batch.partition), batch) for batch in answer.batches)
    return produced


def _refusal(request: ProduceRequest, topic: TopicProduceData, data: PartitionProduceData, version: int) -> ErrorCode:
    """Return the error for requests that Kafka refuses before it looks for the leader."""
    records = data.records
    if request.acks not in (-1, 0, 1):
        return ErrorCode.INVALID_REQUIRED_ACKS
    if topic.name in INTERNAL_TOPICS:
        return ErrorCode.INVALID_TOPIC_EXCEPTION
    if records is None or len(records) <= ATTRIBUTES_AT or records[MAGIC_AT] != 2:
        return ErrorCode.INVALID_RECORD
    if version < ZSTD_FROM and records[ATTRIBUTES_AT] & 7 == ZSTD:
        return ErrorCode.UNSUPPORTED_COMPRESSION_TYPE
    return ErrorCode.NONE


def _check_unanswered(answers: dict[tuple[str, int], ProducedBatch]) -> None:
    for (topic, index), batch in answers.items():
        if batch.error is not ErrorCode.NONE:
            raise Rejected(f"acks=0 and {topic}-{index} answered {batch.error.name}")


def respond(
    request: ProduceRequest,
    batches: dict[tuple[str, int], ProduceBatch],
    answers: dict[tuple[str, int], ProducedBatch],
    context: RequestContext,
) -> ProduceResponse:
    """Return the response. `batches` are those that the broker got, and `answers` has the results of all batches."""
    for place, sent in batches.items():
        if answers[place].error and sent.partition not in context.view.image.partitions:
            # The producer may repeat the batch for a new topic of this name.
            context.listener.refused.refused(place, sent.batch.data, Millis(int(context.listener.now * 1000)))
    hints = context.version >= HINTS_FROM
    leaders: dict[int, None] = {}
    topics = []
    for topic in request.topic_data:
        responses = []
        for data in topic.partition_data:
            batch = answers[topic.name, data.index]
            error = partition_error(batch.error, context.header)
            response = PartitionProduceResponse(
                data.index,
                error,
                batch.base_offset,
                batch.append_time,
                batch.log_start,
                error_message=batch.reason or None,
            )
            if batch.reason:
                context.listener.refusals.note(context.header, topic.name, error, batch.reason)
            if batch.record_errors:
                response.record_errors = [BatchIndexAndErrorMessage(*each) for each in batch.record_errors]
            if hints and error in _MOVED and batch.leader >= 0:
                response.current_leader = LeaderIdAndEpoch(batch.leader, batch.leader_epoch)
                leaders[batch.leader] = None
            responses.append(response)
        topics.append(TopicProduceResponse(topic.name, responses))
    return ProduceResponse(topics, node_endpoints=_endpoints(leaders, context.view))


def _endpoints(leaders: dict[int, None], view: MetadataView) -> list[NodeEndpoint]:
    return [NodeEndpoint(*place) for leader in leaders if (place := view.place(leader)) is not None]
