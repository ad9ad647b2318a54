"""Metadata, DescribeTopicPartitions and DescribeCluster: the brokers, topics and partition leaders in this broker's
metadata.

If a client asks for a topic that does not exist, the topic is created with the cluster's defaults, provided that the
client and the configuration allow it. The response waits until the topic has leaders. If that takes longer than a
second, the client gets LEADER_NOT_AVAILABLE and asks again. Kafka answers UNKNOWN_TOPIC_OR_PARTITION to a request that
creates a topic. So do we if the cluster is like Kafka, or if the topic was deleted: the client may be checking that.

Leader epochs in responses never decrease, because they come from committed metadata. This matters because clients
ignore an older epoch forever (KIP-320). If the leader in a response may have failed just now, the response waits until
that is decided (`failed_brokers.py`).

A client sees only the topics that it may DESCRIBE, and needs CREATE for an automatic creation.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from ....actors.clients.commands import AlterCluster, ClientCommand
from ....actors.controller.topics import name_problem
from ....actors.errors import ErrorCode
from ....actors.messages.acls import CLUSTER, Operation, ResourceType
from ....actors.messages.admin import CreateTopic
from ....actors.metadata.internal_topics import INTERNAL_TOPICS
from ....actors.metadata.state import PartitionState, TopicState
from ..authorized_operations import authorized_operations
from ..failed_brokers import DOUBT_MS
from ..gateway import CommandOutcome, forward
from ..limits import Limits
from ..messages.describe_cluster import DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse
from ..messages.describe_topic_partitions import (
    CursorResponse,
    DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition,
    DescribeTopicPartitionsResponseTopic,
)
from ..messages.metadata import (
    MetadataRequest,
    MetadataRequestTopic,
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from ..metadata_view import MetadataView, ReachableBrokers, uuid_of
from ..request_context import RequestContext
from ..wire import NO_UUID
from .partition_errors import partition_error

TOPIC, FORBIDDEN = ResourceType.TOPIC, ErrorCode.TOPIC_AUTHORIZATION_FAILED

IDS_FROM = 12
"""The first version of Metadata that can ask for a topic by its id. Versions 10 and 11 only have the field."""

BROKERS, CONTROLLERS = 1, 2
"""The endpoint types of DescribeCluster (KIP-919)."""

CREATED_AT_ONCE = 50
"""The number of topics that one request may create. The others get LEADER_NOT_AVAILABLE, and the client asks again."""

CREATION_MS = 1_000
"""The time that a response waits for the leaders of a new topic."""


async def metadata(request: MetadataRequest, context: RequestContext) -> MetadataResponse:
    view = context.view
    if request.topics is None or (context.version == 0 and not request.topics):
        await _await_settled_leaders(view.image.topics.values(), context)
        every = map(view.topic, await context.describable(TOPIC, sorted(view.image.topic_ids)))
        topics = await context.in_slices(_known(context, topic) for topic in every if topic is not None)
    elif context.version < IDS_FROM and any(one.name is None or one.topic_id != NO_UUID for one in request.topics):
        refused = [MetadataResponseTopic(ErrorCode.INVALID_REQUEST, one.name, one.topic_id) for one in request.topics]
        return MetadataResponse(topics=refused)
    else:
        request.topics = list({(wanted.name, wanted.topic_id): wanted for wanted in request.topics}.values())
        forbidden = await _take_forbidden(request, context)
        refusals, withheld = await _create_missing(request, context)
        named = [_found(view, wanted) for wanted in request.topics]
        await _await_settled_leaders([topic for topic in named if topic is not None], context)
        topics = await context.in_slices(_topic(context, wanted, refusals, withheld) for wanted in request.topics)
        topics += forbidden
    places = context.listener.failed_brokers.listed(context.listener.now)
    response = MetadataResponse(
        brokers=[MetadataResponseBroker(*place) for place in places],
        cluster_id=view.cluster_id,
        controller_id=view.controller(),
        topics=topics,
    )
    if request.include_cluster_authorized_operations:
        response.cluster_authorized_operations = authorized_operations(context, ResourceType.CLUSTER)
    if request.include_topic_authorized_operations:
        await _add_operations(topics, context)
    return response


async def _take_forbidden(request: MetadataRequest, context: RequestContext) -> list[MetadataResponseTopic]:
    """Remove the topics that the client may not describe from the request, and return their answers."""
    if context.view.image.authorizer is None:
        return []

    def refusal(wanted: MetadataRequestTopic) -> MetadataResponseTopic | None:
        if wanted.topic_id == NO_UUID:
            name = wanted.name or ""
            return (
                None if context.authorize(Operation.DESCRIBE, TOPIC, name) else MetadataResponseTopic(FORBIDDEN, name)
            )
        topic = context.view.topic_by_uuid(wanted.topic_id)  # if it is unknown now, it must not be described later
        if topic is not None and context.authorize(Operation.DESCRIBE, TOPIC, topic.name):
            return None
        return MetadataResponseTopic(ErrorCode.UNKNOWN_TOPIC_ID if topic is None else FORBIDDEN, None, wanted.topic_id)

    named = request.topics or []
    refusals = await context.in_slices(map(refusal, named))
    request.topics = [wanted for wanted, refused in zip(named, refusals, strict=True) if refused is None]
    return [refused for refused in refusals if refused is not None]


async def _add_operations(
    topics: Iterable[MetadataResponseTopic | DescribeTopicPartitionsResponseTopic], context: RequestContext
) -> None:
    def add(topic: MetadataResponseTopic | DescribeTopicPartitionsResponseTopic) -> None:
        if topic.name is not None and topic.error_code != FORBIDDEN:
            topic.topic_authorized_operations = authorized_operations(context, TOPIC, topic.name)

    await context.in_slices(map(add, topics))


async def describe_cluster(request: DescribeClusterRequest, context: RequestContext) -> DescribeClusterResponse:
    view = context.view
    if request.endpoint_type == CONTROLLERS:  # Kafka clients cannot connect to them
        return DescribeClusterResponse(0, ErrorCode.MISMATCHED_ENDPOINT_TYPE, "Brokers listen here, not controllers.")
    if request.endpoint_type != BROKERS:
        return DescribeClusterResponse(0, ErrorCode.UNSUPPORTED_ENDPOINT_TYPE, "The endpoint type of brokers is 1.")
    brokers = [DescribeClusterBroker(*place) for place in view.brokers()]
    if request.include_fenced_brokers:
        brokers += [DescribeClusterBroker(*place, is_fenced=True) for place in view.fenced()]
    response = DescribeClusterResponse(cluster_id=view.cluster_id, controller_id=view.controller(), brokers=brokers)
    if request.include_cluster_authorized_operations:
        response.cluster_authorized_operations = authorized_operations(context, ResourceType.CLUSTER)
    return response


async def _await_settled_leaders(topics: Iterable[TopicState], context: RequestContext) -> None:
    """Wait while one of these topics has a leader that may have failed."""
    listener = context.listener
    doubted = listener.failed_brokers.doubted(listener.now)
    if doubted and any(state.leader in doubted for topic in topics for state in context.view.partitions(topic)):
        await context.until(lambda: doubted.isdisjoint(listener.failed_brokers.doubted(listener.now)), DOUBT_MS)


async def _create_missing(request: MetadataRequest, context: RequestContext) -> tuple[dict[str, ErrorCode], set[str]]:
    """Create the missing topics if that is allowed. Returns an error for each name in case the topic still does not
    exist, and the names that get their error in any case.
    """
    assert request.topics is not None, "the request names its topics"
    names = dict.fromkeys(topic.name or "" for topic in request.topics if topic.topic_id == NO_UUID)
    missing = [name for name in names if context.view.topic(name) is None]
    refusals = {
        name: ErrorCode.INVALID_TOPIC_EXCEPTION if name_problem(name) else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        for name in missing
    }
    if not (context.listener.limits.auto_create_topics_enable and request.allow_auto_topic_creation):
        return refusals, set()
    if missing and not context.may(Operation.CREATE, ResourceType.CLUSTER, CLUSTER):
        allowed = await context.in_slices(context.authorize(Operation.CREATE, TOPIC, name) for name in missing)
        refusals |= {name: FORBIDDEN for name, may in zip(missing, allowed, strict=True) if not may}
    wanted = [
        name
        for name in missing
        if refusals[name] is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and name not in INTERNAL_TOPICS
    ]
    refusals.update(dict.fromkeys(wanted, ErrorCode.LEADER_NOT_AVAILABLE))
    image = context.view.image
    withheld = set(wanted) if image.like_kafka or not wanted else image.deleted_recently(wanted)
    making = wanted[:CREATED_AT_ONCE]
    outcomes = await forward(context, [partial(_create_command, name, context.listener.limits) for name in making])
    for name, outcome in zip(making, outcomes, strict=True):
        refusals[name] = _creation_error(outcome)
    return refusals | dict.fromkeys(withheld, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION), withheld


def _create_command(name: str, limits: Limits, token: object) -> ClientCommand:
    partitions, replicas, configs = limits.listed_topics.get(name, (-1, -1, {}))
    create = partial(
        CreateTopic, name=name, partitions=partitions, replication=replicas, configs=configs, automatic=True
    )
    return AlterCluster(token, name, create, CREATION_MS, partitions=1)


def _creation_error(outcome: CommandOutcome) -> ErrorCode:
    """Return the error for a topic that does not exist yet in this broker's metadata. If it was created, now or by
    another client, the error is retriable.
    """
    if outcome.failure is None or outcome.failure.error in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
        return ErrorCode.LEADER_NOT_AVAILABLE
    return outcome.failure.error


def _found(view: MetadataView, wanted: MetadataRequestTopic) -> TopicState | None:
    by_id = wanted.topic_id != NO_UUID  # with an id, the name is null, or empty from Java clients
    return view.topic_by_uuid(wanted.topic_id) if by_id else view.topic(wanted.name or "")


def _topic(
    context: RequestContext, wanted: MetadataRequestTopic, refusals: dict[str, ErrorCode], withheld: set[str]
) -> MetadataResponseTopic:
    topic = _found(context.view, wanted)
    if topic is not None and (wanted.topic_id != NO_UUID or topic.name not in withheld):
        return _known(context, topic)
    if wanted.topic_id != NO_UUID:
        return MetadataResponseTopic(error_code=ErrorCode.UNKNOWN_TOPIC_ID, name=None, topic_id=wanted.topic_id)
    name = wanted.name or ""
    error = refusals.get(name, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    return MetadataResponseTopic(error_code=error, name=name, topic_id=NO_UUID, is_internal=name in INTERNAL_TOPICS)


def _known(context: RequestContext, topic: TopicState) -> MetadataResponseTopic:
    view = context.view
    standing = view.standing()
    return MetadataResponseTopic(
        name=topic.name,
        topic_id=uuid_of(topic.id),
        is_internal=topic.name in INTERNAL_TOPICS,
        partitions=[_partition(standing, state, context) for state in view.partitions(topic)],
    )


def _partition(standing: ReachableBrokers, state: PartitionState, context: RequestContext) -> MetadataResponsePartition:
    led = state.leader in standing.reachable
    hidden = not led and state.leader in standing.alive  # the leader is alive but has no listener for these clients
    error = ErrorCode.LISTENER_NOT_FOUND if hidden else ErrorCode.LEADER_NOT_AVAILABLE
    return MetadataResponsePartition(
        error_code=ErrorCode.NONE if led else partition_error(error, context.header),
        partition_index=state.partition.index,
        leader_id=state.leader if led else -1,
        leader_epoch=state.leader_epoch,
        replica_nodes=list(state.replicas),
        isr_nodes=list(state.isr),
        offline_replicas=[b for b in state.replicas if b not in standing.alive or b in state.offline],
    )


async def describe_topic_partitions(
    request: DescribeTopicPartitionsRequest, context: RequestContext
) -> DescribeTopicPartitionsResponse:
    """Describe topics in the order of their names, up to the requested number of partitions (KIP-966)."""
    view = context.view
    named = sorted({topic.name for topic in request.topics})
    names = named or await context.describable(TOPIC, sorted(view.image.topic_ids))
    cursor = request.cursor
    start = 0 if cursor is None else cursor.partition_index
    if cursor is not None:
        if start < 0 or (request.topics and cursor.topic_name not in names):
            refused = [DescribeTopicPartitionsResponseTopic(ErrorCode.INVALID_REQUEST, name) for name in names]
            return DescribeTopicPartitionsResponse(topics=refused)
        names = [name for name in names if name >= cursor.topic_name]
    forbidden: set[str] = set()
    if named and view.image.authorizer is not None:
        allowed = await context.in_slices(context.authorize(Operation.DESCRIBE, TOPIC, name) for name in names)
        forbidden = {name for name, may in zip(names, allowed, strict=True) if not may}
        names = [name for name in names if name not in forbidden]
    if cursor is not None and names[:1] != [cursor.topic_name]:
        start = 0
    left = min(
        max(1, request.response_partition_limit), int(view.image.broker_config("max.request.partition.size.limit"))
    )
    topics: list[DescribeTopicPartitionsResponseTopic] = []
    following: CursorResponse | None = None
    for name in names:
        if left <= 0:
            following = CursorResponse(name, 0)
            break
        topic = view.topic(name)
        if topic is None:
            error = ErrorCode.INVALID_TOPIC_EXCEPTION if name_problem(name) else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            topics.append(DescribeTopicPartitionsResponseTopic(error, name))
            continue
        states = view.partitions(topic)[start : start + left]
        standing = view.standing()
        places = [_described(standing, state, context) for state in states]
        internal = topic.name in INTERNAL_TOPICS
        topics.append(DescribeTopicPartitionsResponseTopic(0, topic.name, uuid_of(topic.id), internal, places))
        left -= len(states)
        if start + len(states) < topic.partitions:
            following = CursorResponse(name, start + len(states))
            break
        start = 0
    await _add_operations(topics, context)
    topics += [DescribeTopicPartitionsResponseTopic(FORBIDDEN, name) for name in sorted(forbidden)]
    return DescribeTopicPartitionsResponse(topics=topics, next_cursor=following)


def _described(
    standing: ReachableBrokers, state: PartitionState, context: RequestContext
) -> DescribeTopicPartitionsResponsePartition:
    known = _partition(standing, state, context)
    return DescribeTopicPartitionsResponsePartition(
        error_code=known.error_code,
        partition_index=known.partition_index,
        leader_id=known.leader_id,
        leader_epoch=known.leader_epoch,
        replica_nodes=known.replica_nodes,
        isr_nodes=known.isr_nodes,
        eligible_leader_replicas=list(state.elr),
        last_known_elr=list(state.last_known_elr),
        offline_replicas=known.offline_replicas,
    )
