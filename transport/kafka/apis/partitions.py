"""CreatePartitions, ElectLeaders, AlterPartitionReassignments and ListPartitionReassignments.

`ForwardingAdmin` sends the first three to the controller. Every broker can answer the last one from its metadata.
"""

from __future__ import annotations

from collections import Counter
from functools import partial

from ....actors.clients.commands import AlterCluster, ClientCommand
from ....actors.errors import ErrorCode
from ....actors.messages.admin import (
    CreatePartitions,
    ElectLeaders,
    ListReassignments,
    PartitionsDone,
    PartitionTarget,
    Reassign,
    ReassignmentsListed,
)
from ..gateway import CommandOutcome, forward
from ..messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartitionResponse,
    ReassignableTopicResponse,
)
from ..messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
    CreatePartitionsTopicResult,
)
from ..messages.elect_leaders import (
    ElectLeadersRequest,
    ElectLeadersResponse,
    PartitionResult,
    ReplicaElectionResult,
)
from ..messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment,
    OngoingTopicReassignment,
)
from ..request_context import BROKER, RequestContext
from .topics import NAMED_TWICE, kafka_error, kafka_result

PREFERRED, UNCLEAN = 0, 1
"""The election types. An unclean election also allows replicas outside of the ISR as leaders."""

Outcomes = dict[tuple[str, int], tuple[ErrorCode, str | None]]


async def create_partitions(request: CreatePartitionsRequest, context: RequestContext) -> CreatePartitionsResponse:
    times = Counter(topic.name for topic in request.topics)
    results = [CreatePartitionsTopicResult(name, *NAMED_TWICE) for name in times if times[name] > 1]
    growing = [topic for topic in request.topics if times[topic.name] == 1]
    outcomes = await forward(context, [partial(_create_partitions_command, topic, request) for topic in growing])
    for topic, outcome in zip(growing, outcomes, strict=True):
        results.append(CreatePartitionsTopicResult(topic.name, *kafka_result(outcome)))
    return CreatePartitionsResponse(results=results)


def _create_partitions_command(
    topic: CreatePartitionsTopic, request: CreatePartitionsRequest, token: object
) -> ClientCommand:
    wanted = partial(
        CreatePartitions,
        name=topic.name,
        total=topic.count,
        assignments=[given.broker_ids for given in topic.assignments or ()],
        validate_only=request.validate_only,
    )
    # Wait until the new partitions have leaders and can be used.
    led = 0 if request.validate_only else max(topic.count, 0)
    return AlterCluster(token, topic.name, wanted, max(request.timeout_ms, 0), led)


async def elect_leaders(request: ElectLeadersRequest, context: RequestContext) -> ElectLeadersResponse:
    """Elect leaders. Without a list of partitions, this elects the preferred leader wherever another replica leads. The
    response then has only these partitions.
    """
    if request.election_type not in (PREFERRED, UNCLEAN):
        return _no_election(request, ErrorCode.INVALID_REQUEST, "The election type is 0 (preferred) or 1 (unclean).")
    named = request.topic_partitions
    places = None if named is None else [(t.topic, index) for t in named for index in t.partitions]
    wanted = partial(ElectLeaders, partitions=places, unclean=request.election_type == UNCLEAN)
    [outcome] = await forward(
        context, [lambda token: _partitions_command("leaders", wanted, request.timeout_ms, token)]
    )
    if outcome.failure is not None:
        return _no_election(request, *kafka_error(outcome.failure))
    by_partition = _outcomes(outcome)
    topics = sorted(context.view.image.topic_ids) if named is None else [topic.topic for topic in named]
    results: dict[str, list[PartitionResult]] = {topic: [] for topic in topics}
    for topic, index in places or by_partition:
        results.setdefault(topic, []).append(PartitionResult(index, *by_partition[topic, index]))
    return ElectLeadersResponse(
        replica_election_results=[ReplicaElectionResult(topic, found) for topic, found in results.items()]
    )


def _no_election(request: ElectLeadersRequest, error: ErrorCode, sentence: str) -> ElectLeadersResponse:
    """Repeat the error for each partition, because version 0 has no other place for it."""
    results = [
        ReplicaElectionResult(topic.topic, [PartitionResult(index, error, sentence) for index in topic.partitions])
        for topic in request.topic_partitions or ()
    ]
    return ElectLeadersResponse(error_code=error, replica_election_results=results)


async def alter_partition_reassignments(
    request: AlterPartitionReassignmentsRequest, context: RequestContext
) -> AlterPartitionReassignmentsResponse:
    targets = [
        PartitionTarget(topic.name, asked.partition_index, asked.replicas)
        for topic in request.topics
        for asked in topic.partitions
    ]
    wanted = partial(Reassign, targets=targets)
    [outcome] = await forward(
        context, [lambda token: _partitions_command("replicas", wanted, request.timeout_ms, token)]
    )
    if outcome.failure is not None:
        error, sentence = kafka_error(outcome.failure)
        return AlterPartitionReassignmentsResponse(error_code=error, error_message=sentence)
    by_partition = _outcomes(outcome)
    responses = [
        ReassignableTopicResponse(
            topic.name,
            [
                ReassignablePartitionResponse(asked.partition_index, *by_partition[topic.name, asked.partition_index])
                for asked in topic.partitions
            ],
        )
        for topic in request.topics
    ]
    return AlterPartitionReassignmentsResponse(error_message=None, responses=responses)


def _partitions_command(
    of: str, wanted: partial[ElectLeaders] | partial[Reassign], timeout_ms: int, token: object
) -> ClientCommand:
    return AlterCluster(token, of, wanted, max(timeout_ms, 0))


def _outcomes(outcome: CommandOutcome) -> Outcomes:
    assert isinstance(outcome.answer, PartitionsDone), "a request about partitions is answered with PartitionsDone"
    return {(each.topic, each.index): (each.error, each.reason or None) for each in outcome.answer.outcomes}


async def list_partition_reassignments(
    request: ListPartitionReassignmentsRequest, context: RequestContext
) -> ListPartitionReassignmentsResponse:
    named = request.topics
    places = None if named is None else [(t.name, index) for t in named for index in t.partition_indexes]
    listed = await context.ask(BROKER, ListReassignments(context.number, places), ReassignmentsListed)
    topics: dict[str, list[OngoingPartitionReassignment]] = {}
    for moving in listed.reassignments:
        place = OngoingPartitionReassignment(moving.index, moving.replicas, moving.adding, moving.removing)
        topics.setdefault(moving.topic, []).append(place)
    return ListPartitionReassignmentsResponse(
        error_code=listed.error,
        error_message=None,
        topics=[OngoingTopicReassignment(name, places) for name, places in topics.items()],
    )
