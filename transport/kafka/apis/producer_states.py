"""DescribeProducers: the producers that a replica knows, with their open transactions (KIP-664)."""

from __future__ import annotations

from ....actors.controller.topics import name_problem
from ....actors.errors import ErrorCode
from ..messages.describe_producers import (
    DescribeProducersRequest,
    DescribeProducersResponse,
    PartitionResponse,
    ProducerState,
    TopicResponse,
)
from ..metadata_view import MetadataView
from ..request_context import RequestContext


async def describe_producers(request: DescribeProducersRequest, context: RequestContext) -> DescribeProducersResponse:
    """Followers answer too. Each partition is described once, so that a small request cannot cause a huge response."""
    wanted: dict[str, set[int]] = {}
    for topic in request.topics:
        wanted.setdefault(topic.name, set()).update(topic.partition_indexes)
    topics = [
        TopicResponse(name, [_producers(context.view, name, index) for index in sorted(indexes)])
        for name, indexes in wanted.items()
    ]
    return DescribeProducersResponse(topics=topics)


def _producers(view: MetadataView, name: str, index: int) -> PartitionResponse:
    if problem := name_problem(name):
        return PartitionResponse(index, ErrorCode.INVALID_TOPIC_EXCEPTION, problem)
    topic = view.topic(name)
    state = None if topic is None else view.partition(topic, index)
    if state is None:
        return PartitionResponse(index, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    replica = view.replica(state.partition)
    if replica is None or replica.damaged:
        return PartitionResponse(index, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    producers = [
        ProducerState(
            producer_id,
            known.epoch,
            known.last_sequence,
            known.last_timestamp,
            known.coordinator_epoch,
            known.first_offset,
        )
        for producer_id, known in replica.log.producers.states.items()
    ]
    return PartitionResponse(index, active_producers=producers)
