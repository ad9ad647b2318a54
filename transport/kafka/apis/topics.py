"""CreateTopics and DeleteTopics. `ForwardingAdmin` sends both to the controller."""

from __future__ import annotations

from collections import Counter
from functools import partial

from msgspec.structs import replace

from ....actors.clients.commands import AlterCluster, ClientCommand, Failure, Why
from ....actors.controller.configs import topic_entries
from ....actors.controller.topics import NO_DELETION
from ....actors.errors import ErrorCode
from ....actors.messages.acls import Operation, ResourceType
from ....actors.messages.admin import AdminDone, ConfigEntry, ConfigSource, CreateTopic, DeleteTopic, DeleteTopics
from ....actors.messages.envelope import TopicId
from ....actors.metadata.broker_configs import DELETE_TOPICS
from ....actors.metadata.internal_topics import INTERNAL_TOPICS
from ..gateway import SEEN_MS, CommandOutcome, forward
from ..messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfigs,
    CreatableTopicResult,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from ..messages.delete_topics import DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse
from ..metadata_view import MetadataView, uuid_of
from ..request_context import RequestContext
from ..wire import NO_UUID

DELETED_AT_ONCE = 250
"""Topics in one decision of the controller. Each decision waits for a flush on a majority of the controllers."""

NAMED_TWICE = ErrorCode.INVALID_REQUEST, "The topic is named twice in the request."

TOPIC_DELETION_DISABLED = 73
"""The error code of Kafka since version 3 of DeleteTopics. It never passes between nodes."""

_UNKNOWN = (Why.TIMED_OUT, Why.UNKNOWN_OUTCOME, Why.NO_BROKERS)


async def create_topics(request: CreateTopicsRequest, context: RequestContext) -> CreateTopicsResponse:
    times = Counter(topic.name for topic in request.topics)
    results = {topic.name: _refused(topic, times[topic.name]) for topic in request.topics}
    making = [topic for topic in request.topics if results[topic.name] is None]
    outcomes = await forward(context, [partial(_create_command, topic, request) for topic in making])
    made = await context.in_slices(map(partial(_creation_result, context), making, outcomes))
    results.update((result.name, result) for result in made)
    return CreateTopicsResponse(topics=[result for result in results.values() if result is not None])


def _refused(topic: CreatableTopic, times: int) -> CreatableTopicResult | None:
    """Return an error for a request that is invalid by itself. None means that the controller decides."""
    if times > 1:
        return _error_result(topic.name, *NAMED_TWICE)
    nameless = next((config.name for config in topic.configs if config.value is None), None)
    if nameless is not None:
        return _error_result(topic.name, ErrorCode.INVALID_CONFIG, f"{nameless} has no value.")
    if not topic.assignments:
        return None
    if topic.num_partitions != -1 or topic.replication_factor != -1:
        reason = "Replicas are assigned by hand, so partitions and replication factor must both be -1."
        return _error_result(topic.name, ErrorCode.INVALID_REQUEST, reason)
    if sorted(given.partition_index for given in topic.assignments) != [*range(len(topic.assignments))]:
        reason = "Replicas that are assigned by hand are those of partitions 0, 1 and so on, each of them once."
        return _error_result(topic.name, ErrorCode.INVALID_REPLICA_ASSIGNMENT, reason)
    return None


def _create_command(topic: CreatableTopic, request: CreateTopicsRequest, token: object) -> ClientCommand:
    by_hand = sorted((given.partition_index, given.broker_ids) for given in topic.assignments)
    wanted = partial(
        CreateTopic,
        name=topic.name,
        partitions=topic.num_partitions,
        replication=topic.replication_factor,
        configs=_configs(topic),
        assignments=[brokers for _, brokers in by_hand],
        validate_only=request.validate_only,
    )
    # Wait until the partitions have leaders, so that the client can use the topic.
    led = 0 if request.validate_only else 1
    return AlterCluster(token, topic.name, wanted, max(request.timeout_ms, 0), led)


def _creation_result(context: RequestContext, topic: CreatableTopic, outcome: CommandOutcome) -> CreatableTopicResult:
    """Describe the topic from the request, because after a validation it does not exist (KIP-525)."""
    if outcome.failure is not None:
        return _error_result(topic.name, *kafka_error(outcome.failure))
    assert isinstance(outcome.answer, AdminDone), "the controller answers CreateTopic with AdminDone"
    view, topic_id = context.view, uuid_of(outcome.answer.topic_id)
    if not context.may(Operation.DESCRIBE_CONFIGS, ResourceType.TOPIC, topic.name):
        return CreatableTopicResult(topic.name, topic_id, 0, None, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    defaults = view.image.defaults
    assert defaults is not None, "the controller writes the defaults before it registers a broker"
    partitions, replication = topic.num_partitions, topic.replication_factor
    if topic.assignments:
        partitions, replication = len(topic.assignments), len(topic.assignments[0].broker_ids)
    entries = for_kafka_clients(topic_entries(view.image, _configs(topic)), view)
    return CreatableTopicResult(
        topic.name,
        topic_id,
        error_message=None,
        num_partitions=defaults.partitions if partitions == -1 else partitions,
        replication_factor=defaults.replication if replication == -1 else replication,
        configs=[CreatableTopicConfigs(entry.name, entry.value, entry.read_only, entry.source) for entry in entries],
    )


def for_kafka_clients(entries: list[ConfigEntry], view: MetadataView) -> list[ConfigEntry]:
    """If the cluster is like Kafka, leave out the default of `durability`, and describe `min.insync.replicas` as Kafka
    does: its controller copies the value of the file to the configs of all brokers.
    """
    if not view.image.like_kafka:
        return entries
    inherited = (ConfigSource.FILE, ConfigSource.DEFAULT)
    return [
        replace(entry, source=ConfigSource.CLUSTER)
        if entry.name == "min.insync.replicas" and entry.source in inherited
        else entry
        for entry in entries
        if entry.name != "durability" or entry.source not in inherited
    ]


def _configs(topic: CreatableTopic) -> dict[str, str]:
    return {config.name: config.value or "" for config in topic.configs}


def _error_result(name: str, error: ErrorCode, sentence: str) -> CreatableTopicResult:
    return CreatableTopicResult(name, error_code=error, error_message=sentence)


async def delete_topics(request: DeleteTopicsRequest, context: RequestContext) -> DeleteTopicsResponse:
    """Delete topics by name, or since version 6 also by id. The response repeats the id of the request."""
    view = context.view
    results = _to_delete(request, view)
    if view.image.broker_config(DELETE_TOPICS) == "false":
        error = TOPIC_DELETION_DISABLED if context.version >= 3 else ErrorCode.INVALID_REQUEST
        return DeleteTopicsResponse(
            responses=[DeletableTopicResult(r.name, r.topic_id, error, NO_DELETION) for r in results]
        )
    dropping = [result for result in results if not result.error_code]
    outcomes = await _delete([result.name or "" for result in dropping], request.timeout_ms, context)
    for result, outcome in zip(dropping, outcomes, strict=True):
        if isinstance(outcome, Failure):
            result.error_code, result.error_message = kafka_error(outcome)
        elif context.version >= 6:
            result.topic_id = uuid_of(outcome)
    gone = {outcome for outcome in outcomes if not isinstance(outcome, Failure)}
    await context.until(lambda: gone.isdisjoint(view.image.topics), SEEN_MS)
    return DeleteTopicsResponse(responses=results)


def _to_delete(request: DeleteTopicsRequest, view: MetadataView) -> list[DeletableTopicResult]:
    """Return one result for each topic of the request. The controller decides about those without an error."""
    times = Counter((topic.name, topic.topic_id) for topic in request.topics)
    times.update((name, NO_UUID) for name in request.topic_names)
    refused: list[DeletableTopicResult] = []
    named: dict[str, DeletableTopicResult] = {}
    for (name, uuid), count in times.items():
        known = view.topic_by_uuid(uuid)
        found = name if known is None else known.name
        if (name is None) == (uuid == NO_UUID):
            reason = "The request must have either the name or the id of a topic."
            refused.append(DeletableTopicResult(name, uuid, ErrorCode.INVALID_REQUEST, reason))
        elif count > 1:
            refused.append(DeletableTopicResult(name, uuid, *NAMED_TWICE))
        elif not found:
            error = ErrorCode.UNKNOWN_TOPIC_ID if name is None else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
            refused.append(DeletableTopicResult(name, uuid, error, "There is no such topic."))
        elif found in named:  # once by its name, and once by its id
            named[found] = DeletableTopicResult(found, uuid if name is None else named[found].topic_id, *NAMED_TWICE)
        else:
            named[found] = DeletableTopicResult(found, uuid)
    return [*named.values(), *refused]


async def _delete(names: list[str], timeout_ms: int, context: RequestContext) -> list[TopicId | Failure]:
    """Delete the topics that this broker knows in groups. All others, and those of a refused group, get a request of
    their own, so that each has its own error. Returns the id of each deleted topic, or the failure.
    """
    known = [topic for name in names if name not in INTERNAL_TOPICS and (topic := context.view.topic(name))]
    groups = [known[at : at + DELETED_AT_ONCE] for at in range(0, len(known), DELETED_AT_ONCE)]
    together = await forward(
        context, [partial(_delete_all_command, [t.id for t in group], timeout_ms) for group in groups]
    )
    outcomes: dict[str, TopicId | Failure] = {
        topic.name: outcome.failure or topic.id
        for group, outcome in zip(groups, together, strict=True)
        if outcome.failure is None or outcome.failure.why is not Why.REFUSED
        for topic in group
    }
    rest = [name for name in names if name not in outcomes]
    alone = await forward(context, [partial(_delete_command, name, timeout_ms) for name in rest])
    outcomes.update((name, outcome.failure or _topic_id(outcome)) for name, outcome in zip(rest, alone, strict=True))
    return [outcomes[name] for name in names]


def _topic_id(outcome: CommandOutcome) -> TopicId:
    assert isinstance(outcome.answer, AdminDone), "the controller answers DeleteTopic with AdminDone"
    return outcome.answer.topic_id


def _delete_all_command(topics: list[TopicId], timeout_ms: int, token: object) -> ClientCommand:
    return AlterCluster(token, "the topic", partial(DeleteTopics, topics=topics), max(timeout_ms, 0))


def _delete_command(name: str, timeout_ms: int, token: object) -> ClientCommand:
    return AlterCluster(token, name, partial(DeleteTopic, name=name), max(timeout_ms, 0))


def kafka_result(outcome: CommandOutcome) -> tuple[ErrorCode, str | None]:
    """Return Kafka's error code and the message for a command that may have failed."""
    return (ErrorCode.NONE, None) if outcome.failure is None else kafka_error(outcome.failure)


def kafka_error(failure: Failure) -> tuple[ErrorCode, str]:
    """Return Kafka's error code and the message for a failed command."""
    if failure.error is not ErrorCode.NONE:
        return failure.error, failure.sentence
    return (ErrorCode.REQUEST_TIMED_OUT if failure.why in _UNKNOWN else ErrorCode.INVALID_REQUEST), failure.sentence
