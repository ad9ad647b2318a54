"""OffsetCommit, OffsetFetch and OffsetDelete: the committed offsets of a group.

Kafka's clients send topic names, and the coordinator stores topic ids. So a topic that was deleted and created again
has no committed offsets.

A negative offset is stored like any other, as in Kafka. kafkajs resets groups in this way: -2 stands for the earliest
offset, and -1 for the latest.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from ....actors.errors import ErrorCode
from ....actors.messages.acls import ResourceType
from ....actors.messages.envelope import Partition
from ....actors.messages.offsets import (
    CommitOffsets,
    CommittedOffset,
    DeleteOffsets,
    FetchOffsets,
    NewOffset,
    OffsetOutcome,
    OffsetsCommitted,
    OffsetsDeleted,
    OffsetsFetched,
)
from ..messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
)
from ..messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteResponse,
    OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
)
from ..messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartition,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
)
from ..metadata_view import MetadataView
from ..request_context import GROUPS, RequestContext
from .classic_groups import ANY_TERM
from .group_admin import is_missing
from .group_errors import known_error

if TYPE_CHECKING:
    from ..messages.txn_offset_commit import TxnOffsetCommitRequest

MANY_FROM = 8
"""The first version of OffsetFetch that can ask for several groups (KIP-709)."""

ERROR_FROM = 2
"""The first version of OffsetFetch with an error for the whole group, in addition to those of the partitions."""

MEMBER_EPOCHS_FROM = 9
"""The first version of OffsetCommit for members of KIP-848 groups, and with an error for a missing group."""

UNKNOWN = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


class CommitOutcomes:
    """The results of a commit. `error` is that of the whole request."""

    def __init__(
        self, view: MetadataView, error: ErrorCode = ErrorCode.NONE, partitions: Iterable[OffsetOutcome] = ()
    ) -> None:
        self._view = view
        self._error = error
        self._errors = {Partition(*outcome.partition): outcome.error for outcome in partitions}

    def of(self, name: str, index: int) -> ErrorCode:
        partition = self._view.named_partition(name, index)
        return UNKNOWN if partition is None else self._error or self._errors.get(partition, UNKNOWN)


def new_offsets(request: OffsetCommitRequest | TxnOffsetCommitRequest, view: MetadataView) -> list[NewOffset]:
    """Return the offsets of those partitions that exist."""
    offsets = []
    for topic in request.topics:
        for asked in topic.partitions:
            partition = view.named_partition(topic.name, asked.partition_index)
            if partition is not None:
                metadata = asked.committed_metadata or ""
                offset, epoch = asked.committed_offset, asked.committed_leader_epoch
                offsets.append(NewOffset(partition, offset, epoch, metadata, may_be_negative=True))
    return offsets


async def offset_commit(request: OffsetCommitRequest, context: RequestContext) -> OffsetCommitResponse:
    offsets, outcomes = new_offsets(request, context.view), CommitOutcomes(context.view)
    if offsets or not request.topics:
        commit = CommitOffsets(
            id=context.number,
            group=request.group_id,
            leader_epoch=ANY_TERM,
            member=request.member_id,
            epoch=request.generation_id_or_member_epoch,
            offsets=offsets,
            instance=request.group_instance_id or "",
            classic_only=context.version < MEMBER_EPOCHS_FROM,
        )
        answer = await context.ask(GROUPS, commit, OffsetsCommitted)
        error = answer.error
        context.listener.refusals.note(context.header, request.group_id, answer.error, answer.reason)
        stranger = error in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.ILLEGAL_GENERATION)
        if stranger and await is_missing(request.group_id, context):
            error = ErrorCode.ILLEGAL_GENERATION if commit.classic_only else ErrorCode.GROUP_ID_NOT_FOUND
        outcomes = CommitOutcomes(context.view, error, answer.partitions)
    return OffsetCommitResponse(
        topics=[
            OffsetCommitResponseTopic(
                topic.name,
                [
                    OffsetCommitResponsePartition(asked.partition_index, outcomes.of(topic.name, asked.partition_index))
                    for asked in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )


async def offset_fetch(request: OffsetFetchRequest, context: RequestContext) -> OffsetFetchResponse:
    if context.version >= MANY_FROM:
        return OffsetFetchResponse(groups=await _fetch(request.groups, request.require_stable, context))
    topics = request.topics
    named = None if topics is None else [OffsetFetchRequestTopics(t.name, t.partition_indexes) for t in topics]
    [group] = await _fetch([OffsetFetchRequestGroup(request.group_id, topics=named)], request.require_stable, context)
    if context.version < ERROR_FROM and group.error_code != ErrorCode.NONE:
        refused = OffsetFetchResponsePartitions(0, -1, error_code=group.error_code)
        group.topics = [_each(topic, refused) for topic in named or ()]
    return OffsetFetchResponse(
        error_code=group.error_code, topics=[_single_group_topic(topic) for topic in group.topics]
    )


async def _fetch(
    groups: list[OffsetFetchRequestGroup], require_stable: bool, context: RequestContext
) -> list[OffsetFetchResponseGroup]:
    view = context.view
    asked = [
        FetchOffsets(
            id=place,
            group=group.group_id,
            leader_epoch=ANY_TERM,
            partitions=None if group.topics is None else _wanted(view, group.topics),
            member=group.member_id or "",
            epoch=group.member_epoch,
            require_stable=require_stable,
        )
        for place, group in enumerate(groups)
    ]
    answers = await context.ask_each(GROUPS, asked, OffsetsFetched)
    fetched = [_fetched(view, group, answer) for group, answer in zip(groups, answers, strict=True)]
    if view.image.authorizer is not None:
        for group, found in zip(groups, fetched, strict=True):
            if group.topics is None and found.topics:
                found.topics = await context.describable(ResourceType.TOPIC, found.topics, lambda topic: topic.name)
    return fetched


def _wanted(view: MetadataView, topics: list[OffsetFetchRequestTopics]) -> list[Partition]:
    places = [view.named_partition(topic.name, index) for topic in topics for index in topic.partition_indexes]
    return [place for place in places if place is not None]


def _fetched(view: MetadataView, group: OffsetFetchRequestGroup, answer: OffsetsFetched) -> OffsetFetchResponseGroup:
    """Build the response for one group. A partition without a committed offset gets -1 and no error, even if it does
    not exist.
    """
    if answer.error is not ErrorCode.NONE:
        return OffsetFetchResponseGroup(group.group_id, [], known_error(answer))
    found = {Partition(*offset.partition): offset for offset in answer.offsets}
    topics = []
    if group.topics is None:
        by_name: dict[str, list[CommittedOffset]] = {}
        for partition in sorted(found):
            topic = view.image.topics.get(partition.topic)
            if topic is not None:
                by_name.setdefault(topic.name, []).append(found[partition])
        topics = [
            OffsetFetchResponseTopics(name, [_offset(o.partition.index, o) for o in offsets])
            for name, offsets in sorted(by_name.items())
        ]
    else:
        for wanted in group.topics:
            places = [(index, view.named_partition(wanted.name, index)) for index in wanted.partition_indexes]
            partitions = [_offset(index, None if place is None else found.get(place)) for index, place in places]
            topics.append(OffsetFetchResponseTopics(wanted.name, partitions))
    return OffsetFetchResponseGroup(group.group_id, topics, ErrorCode.NONE)


def _offset(index: int, offset: CommittedOffset | None) -> OffsetFetchResponsePartitions:
    if offset is None:
        return OffsetFetchResponsePartitions(index, -1)
    return OffsetFetchResponsePartitions(index, offset.offset, offset.leader_epoch, offset.metadata, offset.error)


def _each(topic: OffsetFetchRequestTopics, same: OffsetFetchResponsePartitions) -> OffsetFetchResponseTopics:
    partitions = [
        OffsetFetchResponsePartitions(index, same.committed_offset, error_code=same.error_code)
        for index in topic.partition_indexes
    ]
    return OffsetFetchResponseTopics(topic.name, partitions)


def _single_group_topic(topic: OffsetFetchResponseTopics) -> OffsetFetchResponseTopic:
    """Convert a topic to the structure of the versions for a single group."""
    partitions = [
        OffsetFetchResponsePartition(
            p.partition_index, p.committed_offset, p.committed_leader_epoch, p.metadata, p.error_code
        )
        for p in topic.partitions
    ]
    return OffsetFetchResponseTopic(topic.name, partitions)


async def offset_delete(request: OffsetDeleteRequest, context: RequestContext) -> OffsetDeleteResponse:
    view = context.view
    wanted = [
        view.named_partition(topic.name, asked.partition_index)
        for topic in request.topics
        for asked in topic.partitions
    ]
    partitions = [partition for partition in wanted if partition is not None]
    asked_for = DeleteOffsets(context.number, request.group_id, ANY_TERM, partitions)
    answer = await context.ask(GROUPS, asked_for, OffsetsDeleted)
    if answer.error is not ErrorCode.NONE:
        return OffsetDeleteResponse(answer.error)
    outcomes = CommitOutcomes(view, partitions=answer.partitions)
    return OffsetDeleteResponse(
        topics=[
            OffsetDeleteResponseTopic(
                topic.name,
                [
                    OffsetDeleteResponsePartition(asked.partition_index, outcomes.of(topic.name, asked.partition_index))
                    for asked in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )
