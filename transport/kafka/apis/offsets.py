"""ListOffsets and OffsetForLeaderEpoch: the start and end of a partition, the first record at or after a timestamp, and
the end of a leader epoch.
"""

from __future__ import annotations

from collections import Counter

from ....actors.errors import ErrorCode
from ....actors.messages.consume import EARLIEST, LATEST, NEWEST, FindOffsets, OffsetQuery, OffsetsFound
from ....actors.messages.envelope import Partition
from ....actors.messages.epoch_ends import EpochEndsFound, EpochQuery, FindEpochEnds
from ..messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopicResponse,
)
from ..messages.offset_for_leader_epoch import (
    EpochEndOffset,
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse,
    OffsetForLeaderTopicResult,
)
from ..request_context import BROKER, RequestContext
from .partition_errors import partition_error

READ_COMMITTED = 1  # an isolation level

EARLIEST_LOCAL, LATEST_TIERED = -4, -5
"""Timestamps with a special meaning in Kafka's tiered storage. This project has no tiered storage, so all records are
local.
"""

_ASKED = {LATEST: LATEST, EARLIEST: EARLIEST, NEWEST: NEWEST, EARLIEST_LOCAL: EARLIEST}
# The first version of ListOffsets that allows the special timestamp.
_SINCE = {NEWEST: 7, EARLIEST_LOCAL: 8, LATEST_TIERED: 9}


async def list_offsets(request: ListOffsetsRequest, context: RequestContext) -> ListOffsetsResponse:
    queries: list[OffsetQuery] = []
    topics: list[ListOffsetsTopicResponse] = []
    waiting: list[ListOffsetsPartitionResponse] = []  # the responses that wait for an offset, one per query
    times = Counter((topic.name, asked.partition_index) for topic in request.topics for asked in topic.partitions)
    for topic in request.topics:
        known = context.view.topic(topic.name)
        partitions = []
        for asked in topic.partitions:
            named = times.pop((topic.name, asked.partition_index), 0)
            if not named:
                continue  # the response has each partition once
            place = ListOffsetsPartitionResponse(asked.partition_index)
            partitions.append(place)
            if named > 1:
                place.error_code = ErrorCode.INVALID_REQUEST
            elif known is None or not 0 <= asked.partition_index < known.partitions:
                place.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            elif not _version_allows(asked, context.version):
                place.error_code = ErrorCode.UNSUPPORTED_VERSION
            elif asked.timestamp != LATEST_TIERED:  # there is no tiered storage, so the offset is -1
                partition = Partition(known.id, asked.partition_index)
                timestamp = _ASKED.get(asked.timestamp, asked.timestamp)
                queries.append(OffsetQuery(partition, asked.current_leader_epoch, timestamp))
                waiting.append(place)
        topics.append(ListOffsetsTopicResponse(topic.name, partitions))
    if queries:
        find = FindOffsets(context.number, queries, request.isolation_level == READ_COMMITTED)
        found = await context.ask(BROKER, find, OffsetsFound)
        for place, answer in zip(waiting, found.offsets, strict=True):
            place.error_code = partition_error(answer.error, context.header)
            if answer.error is ErrorCode.NONE:
                place.timestamp, place.offset, place.leader_epoch = answer.timestamp, answer.offset, answer.epoch
    return ListOffsetsResponse(topics=topics)


def _version_allows(asked: ListOffsetsPartition, version: int) -> bool:
    """Whether this version of the request allows the timestamp."""
    return asked.timestamp >= LATEST_TIERED and version >= _SINCE.get(asked.timestamp, 0)


async def offset_for_leader_epoch(
    request: OffsetForLeaderEpochRequest, context: RequestContext
) -> OffsetForLeaderEpochResponse:
    queries: list[EpochQuery] = []
    topics: list[OffsetForLeaderTopicResult] = []
    waiting: list[EpochEndOffset] = []
    for topic in request.topics:
        known = context.view.topic(topic.topic)
        partitions = []
        for asked in topic.partitions:
            place = EpochEndOffset(partition=asked.partition)
            partitions.append(place)
            if known is None or not 0 <= asked.partition < known.partitions:
                place.error_code = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                continue
            partition = Partition(known.id, asked.partition)
            queries.append(EpochQuery(partition, asked.current_leader_epoch, asked.leader_epoch))
            waiting.append(place)
        topics.append(OffsetForLeaderTopicResult(topic.topic, partitions))
    if queries:
        found = await context.ask(BROKER, FindEpochEnds(context.number, queries), EpochEndsFound)
        for place, answer in zip(waiting, found.ends, strict=True):
            place.error_code = partition_error(answer.error, context.header)
            place.leader_epoch, place.end_offset = answer.epoch, answer.end
    return OffsetForLeaderEpochResponse(topics=topics)
