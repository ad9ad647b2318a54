"""DeleteRecords and DescribeLogDirs: delete the oldest records of partitions, and describe the logs of this broker."""

from __future__ import annotations

from ....actors.errors import ErrorCode
from ....actors.messages.admin import DescribeLogs, LogsDescribed
from ....actors.messages.delete_records import DeletedPartition, DeletePartition, DeleteRecords, RecordsDeleted
from ....actors.messages.envelope import Partition
from ....actors.metadata.internal_topics import INTERNAL_TOPICS
from ..messages.delete_records import (
    DeleteRecordsPartitionResult,
    DeleteRecordsRequest,
    DeleteRecordsResponse,
    DeleteRecordsTopicResult,
)
from ..messages.describe_log_dirs import (
    DescribeLogDirsPartition,
    DescribeLogDirsRequest,
    DescribeLogDirsResponse,
    DescribeLogDirsResult,
    DescribeLogDirsTopic,
)
from ..request_context import BROKER, RequestContext
from .partition_errors import partition_error


async def delete_records(request: DeleteRecordsRequest, context: RequestContext) -> DeleteRecordsResponse:
    """Delete records through the partition leaders. The response waits until all live replicas have the new log start,
    or until the timeout.
    """
    view = context.view
    wanted: dict[Partition, int] = {}
    for topic in request.topics:
        known = None if topic.name in INTERNAL_TOPICS else view.topic(topic.name)
        for asked in topic.partitions:
            if known is not None and 0 <= asked.partition_index < known.partitions:
                wanted[Partition(known.id, asked.partition_index)] = asked.offset
    by_partition: dict[Partition, DeletedPartition] = {}
    if wanted:
        partitions = [DeletePartition(partition, -1, offset) for partition, offset in wanted.items()]
        context.tell(BROKER, DeleteRecords(context.number, max(request.timeout_ms, 0), partitions))
    while len(by_partition) < len(wanted):
        answer = await context.answer(RecordsDeleted)
        by_partition.update((Partition(*deleted.partition), deleted) for deleted in answer.partitions)

    def result(name: str, index: int) -> DeleteRecordsPartitionResult:
        if name in INTERNAL_TOPICS:
            return DeleteRecordsPartitionResult(index, -1, ErrorCode.INVALID_TOPIC_EXCEPTION)
        known = view.topic(name)
        deleted = None if known is None else by_partition.get(Partition(known.id, index))
        if deleted is None:
            return DeleteRecordsPartitionResult(index, -1, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        start = deleted.log_start if deleted.error in (ErrorCode.NONE, ErrorCode.REQUEST_TIMED_OUT) else -1
        return DeleteRecordsPartitionResult(index, start, partition_error(deleted.error, context.header))

    topics = [
        DeleteRecordsTopicResult(topic.name, [result(topic.name, asked.partition_index) for asked in topic.partitions])
        for topic in request.topics
    ]
    return DeleteRecordsResponse(topics=topics)


async def describe_log_dirs(request: DescribeLogDirsRequest, context: RequestContext) -> DescribeLogDirsResponse:
    """Describe the single data directory of this broker. The lag is the number of committed records that a replica does
    not have yet, as far as it knows.
    """
    view = context.view
    wanted = None
    if request.topics is not None:
        named = [(view.topic(topic.topic), topic.partitions) for topic in request.topics]
        wanted = sorted(
            {Partition(topic.id, index) for topic, indexes in named if topic is not None for index in indexes}
        )
    found = await context.ask(BROKER, DescribeLogs(context.number, wanted), LogsDescribed)
    topics: dict[str, list[DescribeLogDirsPartition]] = {}
    for log in found.logs:
        topic = view.image.topics.get(log.partition.topic)
        if topic is not None:
            place = DescribeLogDirsPartition(log.partition.index, log.size, max(0, log.hw - log.end))
            topics.setdefault(topic.name, []).append(place)
    total, usable = view.space()
    result = DescribeLogDirsResult(
        found.error,
        view.directory,
        [DescribeLogDirsTopic(name, places) for name, places in sorted(topics.items())],
        total,
        usable,
    )
    return DescribeLogDirsResponse(results=[result])
