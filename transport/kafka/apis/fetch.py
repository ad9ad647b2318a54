"""Fetch: returns committed records as they are in the log. The broker waits until there are enough records.

There are no incremental fetch sessions (KIP-227). The response has session id 0, which all clients accept, so each
response contains every requested partition. Requests and responses have topic names up to version 12, and topic ids
from version 13 on. Records that do not fit into memory at once are read from the log while the client takes the
response.

Only the records of `__consumer_offsets` are changed on their way (`offsets_topic`).
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from ....actors.errors import ErrorCode
from ....actors.kernel import Payload
from ....actors.messages.consume import Consume, Consumed, ConsumedPartition, ConsumePartition
from ....actors.messages.envelope import Partition, TopicId
from ....actors.messages.partial_reads import ConsumePartly, PartlyConsumed
from ....actors.metadata.internal_topics import GROUP_OFFSETS
from ..messages.fetch import (
    AbortedTransaction,
    FetchableTopicResponse,
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionData,
)
from ..offsets_topic import translate_batches
from ..request_context import BROKER, RequestContext
from ..wire import Records
from .offsets import READ_COMMITTED
from .partition_errors import partition_error

IDS_FROM = 13
"""The first version with topic ids."""

HINTS_FROM = 16
"""The first version in which an error response names the new leader (KIP-951)."""

FULL_FETCH_EPOCHS = (0, -1)
"""The session epochs of a request that names all its partitions: it opens a session, or wants none."""

TRANSLATED_AT_ONCE = 64 << 10
"""The bytes that a request for `__consumer_offsets` reads. The node does nothing else while it translates them."""

_MOVED = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH)


class _RequestedPartition(NamedTuple):
    """One requested partition: the error that prevents a read, or the number of its answer."""

    asked: FetchPartition
    error: ErrorCode
    number: int


async def fetch(request: FetchRequest, context: RequestContext) -> FetchResponse:
    if request.session_epoch not in FULL_FETCH_EPOCHS:
        return FetchResponse(error_code=ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
    by_id = context.version >= IDS_FROM
    view = context.view
    if view.image.like_kafka:
        request.topics = _without_repetitions(request.topics)
    parts: list[ConsumePartition] = []
    wanted: list[list[_RequestedPartition]] = []
    failed = False
    offsets_topic: TopicId | None = None  # None: the request does not name `__consumer_offsets`
    for topic in request.topics:
        known = view.topic_by_uuid(topic.topic_id) if by_id else view.topic(topic.topic)
        unknown = ErrorCode.UNKNOWN_TOPIC_ID if by_id else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        if known is not None and known.name == GROUP_OFFSETS:
            offsets_topic = known.id
        places: list[_RequestedPartition] = []
        wanted.append(places)
        for asked in topic.partitions:
            if known is None or not 0 <= asked.partition < known.partitions:
                error = unknown if known is None else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                places.append(_RequestedPartition(asked, error, -1))
                failed = True
                continue
            places.append(_RequestedPartition(asked, ErrorCode.NONE, len(parts)))
            partition = Partition(known.id, asked.partition)
            most = max(0, asked.partition_max_bytes)
            parts.append(ConsumePartition(partition, asked.current_leader_epoch, asked.fetch_offset, most))
    answers: list[ConsumedPartition] = []
    if parts:
        wait = 0 if failed or request.min_bytes <= 0 else max(0, request.max_wait_ms)
        omitted = context.session.omitted
        shortened = omitted.wait_ms(parts, wait, context.listener.now)
        if request.min_bytes == 1:  # a client that asks for more prefers large responses to early ones
            wait = shortened
        most = max(0, min(request.max_bytes, context.listener.limits.fetch_max_bytes))
        budget, committed = context.listener.budget, request.isolation_level == READ_COMMITTED
        consume = ConsumePartly(
            context.number, wait, request.min_bytes, most, parts, committed, read_bytes=budget.grant()
        )
        if offsets_topic is None:
            answers = (await context.ask(BROKER, consume, Consumed)).partitions
        else:
            answers = await _read_translated(consume, offsets_topic, context)
        budget.answered()
        for found in answers:
            if len(_records(found)):
                omitted.returned_records(found.partition, context.listener.now)
    return _response(request, wanted, answers, context)


def _without_repetitions(topics: list[FetchTopic]) -> list[FetchTopic]:
    """Keep the last request for each partition, as Kafka does."""
    merged: dict[tuple[str, bytes], dict[int, FetchPartition]] = {}
    for topic in topics:
        merged.setdefault((topic.topic, topic.topic_id), {}).update((each.partition, each) for each in topic.partitions)
    return [FetchTopic(topic=name, topic_id=uuid, partitions=[*each.values()]) for (name, uuid), each in merged.items()]


async def _read_translated(asked: Consume, offsets_topic: TopicId, context: RequestContext) -> list[ConsumedPartition]:
    """Read into memory, and translate the records of `__consumer_offsets`. They may grow, so the client's limits are
    applied again.
    """
    most = min(asked.max_bytes, TRANSLATED_AT_ONCE)
    consume = Consume(asked.id, asked.max_wait_ms, asked.min_bytes, most, asked.partitions, asked.read_committed)
    answers = list((await context.ask(BROKER, consume, Consumed)).partitions)
    size = 0
    for number, (part, found) in enumerate(zip(asked.partitions, answers, strict=True)):
        if found.records is None:
            continue
        data, room = found.records.data, min(part.max_bytes, asked.max_bytes - size)
        if part.partition.topic == offsets_topic:
            data = translate_batches(data, context.view.image.last_name, room, min_one=size == 0)
        elif size and len(data) > room:
            data = b""
        answers[number] = replace(found, records=Payload(data))
        size += len(data)
    return answers


def _response(
    request: FetchRequest,
    wanted: list[list[_RequestedPartition]],
    answers: list[ConsumedPartition],
    context: RequestContext,
) -> FetchResponse:
    leaders: dict[int, None] = {}
    hints = context.version >= HINTS_FROM
    committed = request.isolation_level == READ_COMMITTED
    topics = []
    for topic, places in zip(request.topics, wanted, strict=True):
        partitions = []
        for asked, error, number in places:
            if number < 0:
                partitions.append(PartitionData(asked.partition, error, -1))
                continue
            found = answers[number]
            if found.error is not ErrorCode.NONE:
                refused = _refused(asked, partition_error(found.error, context.header))
                if hints and found.error in _MOVED and found.leader >= 0:
                    refused.current_leader = LeaderIdAndEpoch(found.leader, found.leader_epoch)
                    leaders[found.leader] = None
                partitions.append(refused)
                continue
            partitions.append(
                PartitionData(
                    asked.partition,
                    ErrorCode.NONE,
                    found.served,
                    found.served if found.last_stable < 0 else found.last_stable,
                    found.log_start,
                    aborted_transactions=_aborted(found) if committed else None,
                    records=_records(found),
                )
            )
        topics.append(FetchableTopicResponse(topic.topic, topic.topic_id, partitions))
    places_of = [place for leader in leaders if (place := context.view.place(leader)) is not None]
    return FetchResponse(responses=topics, node_endpoints=[NodeEndpoint(*place) for place in places_of])


def _aborted(found: ConsumedPartition) -> list[AbortedTransaction]:
    if not found.aborted:
        return []
    return [AbortedTransaction(each.producer_id, each.first_offset) for each in found.aborted]


def _records(found: ConsumedPartition) -> Records:
    if isinstance(found, PartlyConsumed) and found.stored is not None:
        return found.stored
    return b"" if found.records is None else found.records.data


def _refused(asked: FetchPartition, error: ErrorCode) -> PartitionData:
    return PartitionData(asked.partition, error, -1, -1, -1, aborted_transactions=None)
