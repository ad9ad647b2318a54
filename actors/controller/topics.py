"""Creates, extends and deletes topics."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from random import Random

from ...storage.uuids import format_uuid
from ..errors import ErrorCode
from ..kernel import Context, Message
from ..messages.admin import CreatePartitions, CreateTopic, DeleteTopic, DeleteTopics
from ..messages.coordinators import CreateInternalTopic, InternalTopicCreated
from ..messages.envelope import Partition, TopicId
from ..metadata.broker_configs import DELETE_TOPICS
from ..metadata.image import MetadataImage
from ..metadata.internal_topics import INTERNAL_TOPICS, internal_topic
from ..metadata.records import PartitionCreated, TopicCreated, TopicDeleted
from ..metadata.state import TopicState
from ..metadata.topic_configs import normalized, validate
from ..metadata.topic_names import MAX_NAME as MAX_NAME
from ..metadata.topic_names import name_problem as name_problem
from .admin_requests import NO_TOPIC, AdminRequestRefused, AdminResult, topic_named
from .configs import check_kafka_bounds
from .creations import Creations, unified
from .isr_changes import broker_error
from .placement import Candidate, place
from .reassignments import check_replicas
from .refused_topics import check_automatic_creation, creation_of
from .write_queue import ControllerResult

MAX_PARTITIONS = 10_000  # as many as Kafka creates at once; more would block the controller for too long
MAX_REPLICATION = 32_767  # an int16 in Kafka's protocol
NO_DELETION = f"Topics cannot be deleted, because {DELETE_TOPICS} is false."


def create(image: MetadataImage, request: CreateTopic, creations: Creations, ctx: Context) -> AdminResult:
    """Create a topic with all its partitions. Raises `AdminRequestRefused`."""
    if request.automatic:
        check_automatic_creation(image, request.name, ctx.wall)
    try:
        return _create(image, request, creations, ctx)
    except AdminRequestRefused as refused:
        by_name = refused.error in (ErrorCode.TOPIC_ALREADY_EXISTS, ErrorCode.INVALID_TOPIC_EXCEPTION)
        if not (by_name or request.automatic or request.validate_only):
            refused.outcomes = creation_of(request.name)
        raise


def _create(image: MetadataImage, request: CreateTopic, creations: Creations, ctx: Context) -> AdminResult:
    replication, partitions = _validated_counts(image, request, creations)
    topic_id = new_topic_id(image, ctx.random)
    if request.assignments:
        created = _assigned(image, topic_id, 0, request.assignments)
    else:
        created = _placed(image, topic_id, range(partitions), replication, creations)
    if not request.validate_only:
        creations.add(partition.replicas for partition in created)
    records = [TopicCreated(topic_id, request.name, normalized(request.configs)), *created]
    return AdminResult(records, "a client created it", topic_id, creation_of(request.name), tried=request.validate_only)


def grow(image: MetadataImage, request: CreatePartitions, creations: Creations) -> AdminResult:
    """Add partitions to a topic. Existing records stay where they are, so new records of a key may go to another
    partition. Raises `AdminRequestRefused`.
    """
    topic = topic_named(image, request.name)
    _check_growth(topic, request)
    if request.assignments:
        created = _assigned(image, topic.id, topic.partitions, request.assignments)
    else:
        replication = len(image.partitions[Partition(topic.id, 0)].original)
        created = _placed(image, topic.id, range(topic.partitions, request.total), replication, creations)
    if not request.validate_only:
        creations.add(partition.replicas for partition in created)
    return AdminResult(created, "a client added partitions", topic.id, tried=request.validate_only)


def delete(image: MetadataImage, request: DeleteTopic | DeleteTopics) -> AdminResult:
    """Delete all topics of the request with one write to the metadata log, or none. Raises `AdminRequestRefused`.

    A topic's id is never used again, so a broker that still has its records knows that they can be deleted.
    """
    if image.broker_config(DELETE_TOPICS) == "false":
        raise AdminRequestRefused(ErrorCode.POLICY_VIOLATION, NO_DELETION)
    if isinstance(request, DeleteTopic):
        by_id = request.topic_id and not request.name
        topic_id = request.topic_id if by_id else topic_named(image, request.name).id
        return _delete(image, [topic_id])._replace(topic_id=topic_id)
    try:
        return _delete(image, request.topics)
    except AdminRequestRefused as refused:  # the error of one topic is not that of the others
        raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, refused.reason) from refused


def _delete(image: MetadataImage, topic_ids: list[TopicId]) -> AdminResult:
    for topic_id in topic_ids:
        topic = image.topics.get(topic_id)
        if topic is None:
            raise AdminRequestRefused(ErrorCode.UNKNOWN_TOPIC_ID, f"There is no topic with the id {topic_id!r}.")
        if topic.name in INTERNAL_TOPICS:
            reason = f"{topic.name} is an internal topic, which the cluster needs: it cannot be deleted."
            raise AdminRequestRefused(ErrorCode.INVALID_TOPIC_EXCEPTION, reason)
    return AdminResult([TopicDeleted(topic_id) for topic_id in dict.fromkeys(topic_ids)], "a client deleted it")


def create_internal(
    image: MetadataImage, message: CreateInternalTopic, ctx: Context, configs: Mapping[str, str] | None = None
) -> ControllerResult:
    """Create an internal topic when a registered broker asks for it. If it exists already, return it.

    `configs` replace those of the table of internal topics.
    """

    def answer(error: ErrorCode, topic_id: TopicId = NO_TOPIC, reason: str = "") -> ControllerResult:
        return ControllerResult(
            [], reply=lambda: InternalTopicCreated(message.id, error, topic_id, image.controller, reason)
        )

    error = broker_error(image, message.broker, message.broker_epoch)
    if error is not ErrorCode.NONE:
        return answer(
            error, reason=f"Broker {message.broker} is not registered in broker epoch {message.broker_epoch}."
        )
    wanted = internal_topic(message.name)
    if wanted is None:
        return answer(ErrorCode.INVALID_TOPIC_EXCEPTION, reason=f"{message.name!r} is not an internal topic.")
    existing = image.topic(message.name)
    if existing is not None:
        return answer(ErrorCode.NONE, existing.id)
    defaults = image.defaults
    assert defaults is not None, "the active controller fixes the defaults before anything else"
    topic_id = new_topic_id(image, ctx.random)
    file = image.static_configs
    partitions = int(file.get(f"{wanted.prefix}.num.partitions", wanted.partitions))
    replication = int(file.get(f"{wanted.prefix}.replication.factor", defaults.replication))
    segments = {"segment.bytes": file.get(f"{wanted.prefix}.segment.bytes", wanted.configs["segment.bytes"])}
    try:
        created = _placed(image, topic_id, range(partitions), replication, Creations(image))
    except AdminRequestRefused as refused:
        return answer(refused.error, reason=refused.reason)
    records = [TopicCreated(topic_id, wanted.name, {**wanted.configs, **segments, **(configs or {})}), *created]

    def reply() -> Message:
        return InternalTopicCreated(message.id, ErrorCode.NONE, topic_id, image.controller)

    return ControllerResult(records, f"a client asked broker {message.broker} for a coordinator", reply)


def new_topic_id(image: MetadataImage, random: Random) -> TopicId:
    """Return a random UUID (version 4) in Kafka's format. As in Kafka, it never starts with a dash."""
    while True:
        raw = bytearray(random.randbytes(16))
        raw[6] = raw[6] & 0x0F | 0x40
        raw[8] = raw[8] & 0x3F | 0x80
        topic_id = TopicId(format_uuid(raw))
        if not topic_id.startswith("-") and topic_id not in image.topics:
            return topic_id


def _validated_counts(image: MetadataImage, request: CreateTopic, creations: Creations) -> tuple[int, int]:
    """Check the request; return the replication factor and the number of partitions. Raises `AdminRequestRefused`."""
    problem = name_problem(request.name)
    if problem is None and request.name in INTERNAL_TOPICS:
        problem = f"{request.name} is an internal topic: the cluster creates it when it needs it."
    if problem is not None:
        raise AdminRequestRefused(ErrorCode.INVALID_TOPIC_EXCEPTION, problem)
    existing = image.topic(request.name)
    if existing is not None:
        raise AdminRequestRefused(
            ErrorCode.TOPIC_ALREADY_EXISTS, f"Topic {request.name!r} exists already.", existing.id
        )
    if "_" in unified(request.name) and (other := creations.names.get(unified(request.name))):
        reason = f"Topic {request.name!r} collides with topic {other!r}: names must differ in more than '.' and '_'."
        raise AdminRequestRefused(ErrorCode.INVALID_TOPIC_EXCEPTION, reason)
    if request.assignments and (request.partitions, request.replication) != (-1, -1):
        reason = "The request assigns the replicas, so it cannot also set partitions or the replication factor."
        raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, reason)
    defaults = image.defaults
    assert defaults is not None, "the active controller fixes the defaults before anything else"
    partitions = defaults.partitions if request.partitions == -1 else request.partitions
    partitions = len(request.assignments) or partitions
    if not 1 <= partitions <= MAX_PARTITIONS:
        reason = f"A topic has 1 to {MAX_PARTITIONS} partitions, not {partitions}."
        raise AdminRequestRefused(ErrorCode.INVALID_PARTITIONS, reason)
    replication = defaults.replication if request.replication == -1 else request.replication
    if not 1 <= replication <= MAX_REPLICATION:
        raise AdminRequestRefused(
            ErrorCode.INVALID_REPLICATION_FACTOR, f"A partition has 1 replica or more, not {replication}."
        )
    problems = validate(request.configs)
    if problems:
        raise AdminRequestRefused(ErrorCode.INVALID_CONFIG, " ".join(problems))
    check_kafka_bounds(image, normalized(request.configs))
    return replication, partitions


def _check_growth(topic: TopicState, request: CreatePartitions) -> None:
    if topic.name in INTERNAL_TOPICS:
        reason = f"{topic.name} is an internal topic: the number of its partitions cannot change."
        raise AdminRequestRefused(ErrorCode.INVALID_TOPIC_EXCEPTION, reason)
    if request.total <= topic.partitions:
        verb = "has" if request.total == topic.partitions else "cannot shrink: it has"
        count = "1 partition" if topic.partitions == 1 else f"{topic.partitions} partitions"
        reason = f"Topic {topic.name!r} {verb} {count} already: ask for more than that."
        raise AdminRequestRefused(ErrorCode.INVALID_PARTITIONS, reason)
    if request.total > MAX_PARTITIONS:
        reason = f"A topic has 1 to {MAX_PARTITIONS} partitions, not {request.total}."
        raise AdminRequestRefused(ErrorCode.INVALID_PARTITIONS, reason)
    added = request.total - topic.partitions
    if request.assignments and len(request.assignments) != added:
        reason = f"Replicas are given for {len(request.assignments)} partitions, and {added} are to be added."
        raise AdminRequestRefused(ErrorCode.INVALID_REPLICA_ASSIGNMENT, reason)


def _placed(
    image: MetadataImage, topic_id: TopicId, indexes: range, replication: int, creations: Creations
) -> list[PartitionCreated]:
    """Create partitions on brokers that `placement` selects. Raises `AdminRequestRefused`."""
    led = Counter(state.replicas[0] for state in (image.partitions_of(topic_id) if topic_id in image.topics else ()))
    sets = place(topic_id, indexes, replication, _candidates(image, replication, creations), led)
    return [_created(image, Partition(topic_id, index), sets[at]) for at, index in enumerate(indexes)]


def _assigned(
    image: MetadataImage, topic_id: TopicId, first: int, assignments: Sequence[Sequence[int]]
) -> list[PartitionCreated]:
    """Create partitions on the brokers in the request. Raises `AdminRequestRefused`."""
    created = []
    for index, replicas in enumerate(assignments, first):
        check_replicas(image, replicas)
        if len(replicas) != len(assignments[0]):
            reason = (
                f"Partitions of one topic have equally many replicas, not {len(assignments[0])} and {len(replicas)}."
            )
            raise AdminRequestRefused(ErrorCode.INVALID_REPLICA_ASSIGNMENT, reason)
        created.append(_created(image, Partition(topic_id, index), replicas))
    return created


def _created(image: MetadataImage, partition: Partition, replicas: Sequence[int]) -> PartitionCreated:
    """Create one partition with its running replicas as ISR. Raises `AdminRequestRefused` if none is running."""
    isr = [replica for replica in replicas if image.may_lead(replica)]
    if not isr:
        reason = f"None of the brokers {list(replicas)} is up; try again when one is."
        raise AdminRequestRefused(ErrorCode.BROKER_NOT_AVAILABLE, reason)
    return PartitionCreated(partition, list(replicas), isr, isr[0])


def _candidates(image: MetadataImage, replication: int, creations: Creations) -> list[Candidate]:
    """Return the running brokers. If they are too few, add some that are down, so that the topic can be created
    nevertheless.
    """
    stay = [broker for broker in sorted(image.brokers) if not image.brokers[broker].draining]
    up = [broker for broker in stay if image.may_lead(broker)]
    down = [broker for broker in stay if broker not in up]
    if len(up) + len(down) < replication:
        brokers = len(up) + len(down)
        have = "one broker is" if brokers == 1 else f"{brokers} brokers are"
        going = len(image.brokers) - brokers
        but = f", beside {going} being decommissioned" if going else ""
        reason = f"{replication} replicas need {replication} brokers; {have} registered{but}."
        raise AdminRequestRefused(ErrorCode.INVALID_REPLICATION_FACTOR, reason)
    if not up:
        raise AdminRequestRefused(ErrorCode.BROKER_NOT_AVAILABLE, "No broker is up; try again when one is.")
    chosen = up + down[: max(0, replication - len(up))]
    replicas, leaders = creations.replicas, creations.leaders
    return [Candidate(broker, image.brokers[broker].rack, replicas[broker], leaders[broker]) for broker in chosen]
