"""One rule for each message that a client may send. The operations are those of Kafka's API with the same purpose.

A rule returns what the gate delivers and what it answers, or raises NotAllowed for the general answer `Denied`. If a
request names several partitions and one is refused, the others are not served either, and the client asks for them
again. Only `Produce` is split, because a producer may go on writing to a refused topic.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sized
from typing import Any, NamedTuple, TypeVar

from msgspec.structs import astuple, replace

from ..errors import ErrorCode
from ..kernel import Message
from ..messages import admin, classic_groups, group_admin, offsets, security, transactions, voters
from ..messages.acls import Operation, ResourceType
from ..messages.consume import Consume, Consumed, ConsumedPartition, FindOffsets, FoundOffset, OffsetsFound
from ..messages.coordinators import CoordinatorKind, CoordinatorPlace, CoordinatorsFound, FindCoordinator
from ..messages.delete_records import DeletedPartition, DeleteRecords, RecordsDeleted
from ..messages.describe_cluster import Describe
from ..messages.envelope import Partition, Reborn
from ..messages.epoch_ends import EpochEndsFound, FindEpochEnds, FoundEpochEnd
from ..messages.event_feed import FetchEvents
from ..messages.groups import GroupHeartbeat, GroupHeartbeatDone, GroupReply, GroupRequest
from ..messages.leadership import FetchLeadership, Leadership
from ..messages.metadata import FetchMetadata
from ..messages.metrics import Measure
from ..messages.produce import GiveProducerId, Produce, Produced, ProducedBatch, ProducerIdGiven
from ..metadata.internal_topics import INTERNAL_TOPICS
from .rights import NotAllowed, Rights

TOPIC, GROUP, TRANSACTIONAL_ID = ResourceType.TOPIC, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID
AGAIN = ErrorCode.OFFSET_NOT_AVAILABLE  # clients repeat the request after a pause, at the same broker

MAX_ENTRIES = 100_000  # in a list of a request: the offsets of the largest group. The gate checks them in one turn
MAX_REFUSALS = 1_000  # of one request; each takes time, and a user without ACLs could stall the node
MAX_RESOURCES = 1_000  # in `DescribeConfigs`; the answer has up to hundreds of configs for each

K = TypeVar("K")


class Verdict(NamedTuple):
    deliver: Message | None = None
    answer: Message | None = None


Rule = Callable[[Any, Rights], Verdict]


def within_limits(request: Message) -> Message:
    """Return a request without the repetitions that would multiply its answer or its memory. Raises NotAllowed."""
    for field in astuple(request):
        if isinstance(field, list | dict):
            _at_most(MAX_ENTRIES, field)
    if isinstance(request, Consume):
        return replace(request, partitions=list({each.partition: each for each in request.partitions}.values()))
    if isinstance(request, offsets.FetchOffsets) and request.partitions:
        return replace(request, partitions=list(dict.fromkeys(request.partitions)))
    return request


def _at_most(most: int, entries: Sized) -> None:
    if len(entries) > most:
        raise NotAllowed(ErrorCode.INVALID_REQUEST, f"the request has {len(entries)} entries, the limit is {most}")


def _refused(keys: Iterable[K], need: Callable[[K], None]) -> dict[K, NotAllowed]:
    """Return the refusals of these keys. After MAX_REFUSALS of them, the other keys are not checked."""
    found = {}
    for key in dict.fromkeys(keys):
        try:
            need(key)
        except NotAllowed as refusal:
            found[key] = refusal
            if len(found) == MAX_REFUSALS:
                break
    return found


def _partition_errors(partitions: list[Partition], operation: Operation, rights: Rights) -> list[ErrorCode]:
    """Return an error for each partition if one of them is refused, otherwise an empty list."""
    refused = _refused((each.topic for each in partitions), lambda topic: rights.need_on_topic_id(operation, topic))
    return [refused[each.topic].error if each.topic in refused else AGAIN for each in partitions] if refused else []


# --- Records


def _produce(request: Produce, rights: Rights) -> Verdict:
    try:
        if request.transactional_id:
            rights.need(Operation.WRITE, TRANSACTIONAL_ID, request.transactional_id)
    except NotAllowed as denial:
        denied = [
            ProducedBatch(each.partition, denial.error, reason=denial.reason, refused=True)
            for each in request.batches[:MAX_REFUSALS]
        ]
        return Verdict(answer=Produced(request.id, denied))
    topics = (batch.partition.topic for batch in request.batches)
    refused = _refused(topics, lambda topic: rights.need_on_topic_id(Operation.WRITE, topic))
    allowed = [batch for batch in request.batches if batch.partition.topic not in refused]
    if len(refused) == MAX_REFUSALS:
        allowed = []  # the producer repeats the batches that get no answer
    answers = [
        ProducedBatch(batch.partition, refusal.error, reason=refusal.reason, refused=True)
        for batch in request.batches
        if (refusal := refused.get(batch.partition.topic))
    ]
    return Verdict(
        replace(request, batches=allowed, untrusted=True) if allowed else None,
        Produced(request.id, answers) if answers and request.acks else None,
    )


def _give_producer_id(request: GiveProducerId, rights: Rights) -> Verdict:
    authorizer = rights.image.authorizer
    writes = authorizer is not None and authorizer.allows_some(rights.identity, Operation.WRITE, TOPIC)
    try:
        rights.need_user()
        if not writes:
            rights.need_on_cluster(Operation.IDEMPOTENT_WRITE)
    except NotAllowed as refusal:
        return Verdict(answer=ProducerIdGiven(request.id, refusal.error))
    return Verdict(request)


def _of_partitions(operation: Operation, field: str, answer: type[Message], item: Callable[..., object]) -> Rule:
    """Return the rule for a request that lists partitions in this field, and whose answer has an item for each."""

    def rule(request: Consume | FindOffsets | FindEpochEnds | DeleteRecords, rights: Rights) -> Verdict:
        partitions = [each.partition for each in getattr(request, field)]
        if errors := _partition_errors(partitions, operation, rights):
            return Verdict(answer=answer(request.id, list(map(item, partitions, errors))))
        return Verdict(request)

    return rule


# --- Metadata


def _fetch_leadership(request: FetchLeadership, rights: Rights) -> Verdict:
    try:
        rights.need_user()
    except NotAllowed as refusal:
        return Verdict(answer=Leadership(request.id, refusal.error, denied={"": refusal.reason}))
    names = [name for name in request.topics or () if name not in INTERNAL_TOPICS]  # they show the coordinators
    refused = _refused(names, lambda name: rights.need(Operation.DESCRIBE, TOPIC, name))
    if not refused:
        return Verdict(request)
    reasons = {name: refusal.reason for name, refusal in refused.items()}
    return Verdict(request, Leadership(request.id, ErrorCode.TOPIC_AUTHORIZATION_FAILED, denied=reasons))


def _describe(request: Describe, rights: Rights) -> Verdict:
    rights.need_user()
    for name in request.names or ():
        rights.need(Operation.DESCRIBE, TOPIC, name)
    return Verdict(replace(request, probe=False))


def _fetch_metadata(request: FetchMetadata, rights: Rights) -> Verdict:
    """The metadata log has the keys of all passwords, so no ACL gives access to it."""
    rights.need_user()
    authorizer, principal = rights.image.authorizer, rights.identity.principal
    if authorizer is not None and principal not in authorizer.policy.super_users:
        rights.report("only a super user may read the metadata log")
        raise NotAllowed(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, f"{principal} is no super user, as a backup needs")
    return Verdict(request)


def _for_each_user(request: Message, rights: Rights) -> Verdict:
    """The answer is filtered, or there is none."""
    rights.need_user()
    return Verdict(request)


# --- Administration


def _on_cluster(operation: Operation) -> Rule:
    def rule(request: Message, rights: Rights) -> Verdict:
        rights.need_on_cluster(operation)
        return Verdict(request)

    return rule


def _create_topic(request: admin.CreateTopic, rights: Rights) -> Verdict:
    if not rights.may_on_cluster(Operation.CREATE):
        rights.need(Operation.CREATE, TOPIC, request.name)
    return Verdict(request)


def _delete_topics(request: admin.DeleteTopic | admin.DeleteTopics, rights: Rights) -> Verdict:
    if rights.may_on_cluster(Operation.DELETE):
        return Verdict(request)
    if isinstance(request, admin.DeleteTopics):
        if not request.topics:  # the controller would write its answer to the metadata log
            rights.need_on_cluster(Operation.DELETE)
        for topic_id in request.topics:
            rights.need_on_topic_id(Operation.DELETE, topic_id)
            rights.need_on_topic_id(Operation.DESCRIBE, topic_id)  # DELETE implies it, but an ACL may deny it
    elif request.topic_id and not request.name:
        rights.need_on_topic_id(Operation.DELETE, request.topic_id)
        rights.need_on_topic_id(Operation.DESCRIBE, request.topic_id)
    else:
        rights.need(Operation.DELETE, TOPIC, request.name)
        rights.need(Operation.DESCRIBE, TOPIC, request.name)
    return Verdict(request)


def _create_partitions(request: admin.CreatePartitions, rights: Rights) -> Verdict:
    rights.need(Operation.ALTER, TOPIC, request.name)
    return Verdict(request)


def _configs(request: admin.AlterConfigs | admin.DescribeConfigs, rights: Rights) -> Verdict:
    alters = isinstance(request, admin.AlterConfigs)
    operation = Operation.ALTER_CONFIGS if alters else Operation.DESCRIBE_CONFIGS
    rights.need_user()
    if isinstance(request, admin.DescribeConfigs):
        _at_most(MAX_RESOURCES, request.resources)
    for resource in [request] if isinstance(request, admin.AlterConfigs) else request.resources:
        if resource.kind == "topic":
            rights.need(operation, TOPIC, resource.name)
        else:
            rights.need_on_cluster(operation)
    return Verdict(request)


# --- Groups


def _find_coordinator(request: FindCoordinator, rights: Rights) -> Verdict:
    kind = GROUP if request.kind is CoordinatorKind.GROUP else TRANSACTIONAL_ID
    refused = _refused(request.keys, lambda key: rights.need(Operation.DESCRIBE, kind, key))
    if request.keys and not refused:
        return Verdict(request)
    places = [
        CoordinatorPlace(key, refusal.error, reason=refusal.reason)
        if (refusal := refused.get(key))
        else CoordinatorPlace(key, ErrorCode.COORDINATOR_NOT_AVAILABLE)
        for key in request.keys
    ]
    return Verdict(answer=CoordinatorsFound(request.id, places))


def _on_group(operation: Operation, answer: type[GroupReply], on_topics: Operation | None = None) -> Rule:
    """Return the rule for a request about a group. `on_topics` is needed for the partitions that the request names."""

    def rule(request: GroupRequest, rights: Rights) -> Verdict:
        try:
            rights.need(operation, GROUP, request.group)
            if on_topics is not None:
                for topic_id in dict.fromkeys(partition.topic for partition in _partitions_of(request)):
                    rights.need_on_topic_id(on_topics, topic_id)
        except NotAllowed as refusal:
            return Verdict(answer=answer(request.id, refusal.error, refusal.reason))
        return Verdict(request)

    return rule


def _partitions_of(request: GroupRequest) -> Iterable[Partition]:
    if isinstance(request, offsets.CommitOffsets | transactions.CommitOffsetsInTransaction):
        return (offset.partition for offset in request.offsets)
    assert isinstance(request, offsets.FetchOffsets | offsets.DeleteOffsets), "no other request names partitions"
    return request.partitions or ()


def _heartbeat(request: GroupHeartbeat, rights: Rights) -> Verdict:
    try:
        rights.need(Operation.READ, GROUP, request.group)
        for name in request.topics or ():
            rights.need(Operation.DESCRIBE, TOPIC, name)
    except NotAllowed as refusal:
        answer = GroupHeartbeatDone(request.id, refusal.error, refusal.reason, request.member)
        return Verdict(answer=replace(answer, sequence=request.sequence))
    return Verdict(replace(request, identity=rights.identity))


# --- Transactions


def _on_transaction(operation: Operation) -> Rule:
    def rule(request: transactions.TransactionRequest, rights: Rights) -> Verdict:
        rights.need(operation, TRANSACTIONAL_ID, request.transactional_id)
        if isinstance(request, transactions.AddToTransaction):
            for topic_id in dict.fromkeys(partition.topic for partition in request.partitions):
                rights.need_on_topic_id(Operation.WRITE, topic_id)
            for group in request.groups:
                rights.need(Operation.READ, GROUP, group)
        return Verdict(request)

    return rule


_commit_offsets = _on_group(Operation.READ, offsets.OffsetsCommitted, Operation.READ)


def _commit_offsets_in_transaction(request: transactions.CommitOffsetsInTransaction, rights: Rights) -> Verdict:
    rights.need(Operation.WRITE, TRANSACTIONAL_ID, request.transactional_id)
    return _commit_offsets(request, rights)


RULES: dict[type[Message], Rule] = {
    Produce: _produce,
    GiveProducerId: _give_producer_id,
    Consume: _of_partitions(Operation.READ, "partitions", Consumed, ConsumedPartition),
    FindOffsets: _of_partitions(Operation.DESCRIBE, "queries", OffsetsFound, FoundOffset),
    FindEpochEnds: _of_partitions(Operation.DESCRIBE, "queries", EpochEndsFound, FoundEpochEnd),
    DeleteRecords: _of_partitions(Operation.DELETE, "partitions", RecordsDeleted, DeletedPartition),
    FetchLeadership: _fetch_leadership,
    Describe: _describe,
    FetchMetadata: _fetch_metadata,
    Reborn: lambda request, rights: Verdict(),  # it is an answer to a request, and nodes ask no client
    FetchEvents: _on_cluster(Operation.DESCRIBE),
    Measure: _on_cluster(Operation.DESCRIBE),
    admin.CreateTopic: _create_topic,
    admin.DeleteTopic: _delete_topics,
    admin.DeleteTopics: _delete_topics,
    admin.CreatePartitions: _create_partitions,
    admin.AlterConfigs: _configs,
    admin.DescribeConfigs: _configs,
    admin.DescribeLogs: _on_cluster(Operation.DESCRIBE),
    admin.ListReassignments: _on_cluster(Operation.DESCRIBE),
    admin.Reassign: _on_cluster(Operation.ALTER),
    admin.ElectLeaders: _on_cluster(Operation.ALTER),
    admin.DrainBroker: _on_cluster(Operation.ALTER),
    admin.RemoveBroker: _on_cluster(Operation.ALTER),
    admin.RaiseLevel: _on_cluster(Operation.ALTER),
    voters.DescribeQuorum: _on_cluster(Operation.DESCRIBE),
    voters.AddVoter: _on_cluster(Operation.ALTER),
    voters.RemoveVoter: _on_cluster(Operation.ALTER),
    security.AlterUser: _on_cluster(Operation.ALTER),
    security.DeleteUser: _on_cluster(Operation.ALTER),
    security.ListUsers: _on_cluster(Operation.DESCRIBE),
    security.CreateAcls: _on_cluster(Operation.ALTER),
    security.DeleteAcls: _on_cluster(Operation.ALTER),
    security.ListAcls: _on_cluster(Operation.DESCRIBE),
    security.ExplainAccess: _on_cluster(Operation.DESCRIBE),
    security.AlterQuota: _on_cluster(Operation.ALTER_CONFIGS),
    security.ListQuotas: _on_cluster(Operation.DESCRIBE_CONFIGS),
    FindCoordinator: _find_coordinator,
    GroupHeartbeat: _heartbeat,
    classic_groups.JoinGroup: _on_group(Operation.READ, classic_groups.GroupJoined),
    classic_groups.SyncGroup: _on_group(Operation.READ, classic_groups.GroupSynced),
    classic_groups.ClassicHeartbeat: _on_group(Operation.READ, classic_groups.ClassicHeartbeatDone),
    classic_groups.LeaveGroup: _on_group(Operation.READ, classic_groups.GroupLeft),
    offsets.CommitOffsets: _commit_offsets,
    offsets.FetchOffsets: _on_group(Operation.DESCRIBE, offsets.OffsetsFetched, Operation.DESCRIBE),
    offsets.DeleteOffsets: _on_group(Operation.DELETE, offsets.OffsetsDeleted, Operation.READ),
    group_admin.DescribeGroup: _on_group(Operation.DESCRIBE, group_admin.GroupDescribed),
    group_admin.DeleteGroup: _on_group(Operation.DELETE, group_admin.GroupDeleted),
    group_admin.ListGroups: _for_each_user,
    transactions.InitTransactions: _on_transaction(Operation.WRITE),
    transactions.AddToTransaction: _on_transaction(Operation.WRITE),
    transactions.EndTransaction: _on_transaction(Operation.WRITE),
    transactions.AbortTransaction: _on_transaction(Operation.WRITE),
    transactions.DescribeTransaction: _on_transaction(Operation.DESCRIBE),
    transactions.ListTransactions: _for_each_user,
    transactions.AbortInPartitions: _on_cluster(Operation.ALTER),
    transactions.CommitOffsetsInTransaction: _commit_offsets_in_transaction,
}
