"""The checks of which the rules consist. Each looks at a request or one of its entries, and returns why it is refused.

A check of a name does not ask whether the topic or group exists, so its answer cannot tell. As in Kafka, an id is no
secret: an unknown id has another error than a forbidden one, but the client does not learn the name of the topic.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ....actors.errors import ErrorCode
from ....actors.messages.acls import AUTHORIZATION_ERRORS, CLUSTER, Operation, ResourceType, resource_in_words
from ....actors.messages.coordinators import CoordinatorKind
from ..apis import classic_groups, config_resources, coordinators, fetch, group_offsets
from ..entries.layouts import key_of
from ..entries.refusals import Refusal
from ..messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from ..messages.create_topics import CreatableTopic
from ..messages.delete_topics import DeleteTopicState
from ..messages.fetch import FetchRequest, FetchTopic
from ..messages.find_coordinator import FindCoordinatorRequest
from ..messages.init_producer_id import InitProducerIdRequest
from ..messages.join_group import JoinGroupRequest
from ..messages.offset_fetch import OffsetFetchRequest
from ..messages.offset_for_leader_epoch import OffsetForLeaderTopic
from ..request_context import RequestContext
from ..wire import NO_UUID, Schema

Check = Callable[[Any, Any, RequestContext], Refusal | None]
"""Takes an entry, its request and the context. A check of the whole request gets the request twice."""

TOPIC, GROUP, TRANSACTIONAL_ID = ResourceType.TOPIC, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID

# The gate refuses an unknown id itself, because the topic may appear before the handler looks for it.
_UNKNOWN_ID = Refusal(ErrorCode.UNKNOWN_TOPIC_ID, "There is no such topic.")


def need(
    context: RequestContext, operation: Operation, kind: ResourceType, name: str = CLUSTER, *, named: bool = True
) -> Refusal | None:
    """Refuse unless the client may do this. Without `named`, the client must not learn the name."""
    if context.authorize(operation, kind, name):
        return None
    resource = resource_in_words(kind, name) if named else "this topic"
    return Refusal(
        AUTHORIZATION_ERRORS[kind], f"{context.session.identity.principal:.300} may not {operation.name} {resource}."
    )


def on_cluster(operation: Operation) -> Check:
    return lambda entry, request, context: need(context, operation, ResourceType.CLUSTER)


def on_topic(operation: Operation) -> Check:
    return lambda entry, request, context: need(context, operation, TOPIC, str(key_of(entry, "topic")))


def on_group(operation: Operation) -> Check:
    return lambda entry, request, context: need(context, operation, GROUP, str(key_of(entry, "group")))


def on_config_resource(operation: Operation) -> Check:
    """Topics and groups have ACLs of their own. The configs of everything else belong to the cluster."""

    def check(entry: Any, request: Schema, context: RequestContext) -> Refusal | None:  # noqa: ANN401  # of three APIs
        match entry.resource_type:
            case config_resources.TOPIC:
                return need(context, operation, TOPIC, entry.resource_name)
            case config_resources.GROUP:
                return need(context, operation, GROUP, entry.resource_name)
            case known if known in config_resources.TYPES:
                return need(context, operation, ResourceType.CLUSTER)
        return Refusal(ErrorCode.INVALID_REQUEST, f"There are no resources of type {entry.resource_type}.")

    return check


# --- Records


def transactional_id(request: Schema, _: Schema, context: RequestContext) -> Refusal | None:
    name = key_of(request, "transaction")
    return None if name is None else need(context, Operation.WRITE, TRANSACTIONAL_ID, str(name))


def transaction_and_group(request: Schema, _: Schema, context: RequestContext) -> Refusal | None:
    return transactional_id(request, request, context) or on_group(Operation.READ)(request, request, context)


def markers(request: Schema, _: Schema, context: RequestContext) -> Refusal | None:
    """Administrators have ALTER on the cluster, and Kafka's brokers CLUSTER_ACTION (KIP-1037)."""
    if context.may(Operation.CLUSTER_ACTION, ResourceType.CLUSTER, CLUSTER):
        return None
    return need(context, Operation.ALTER, ResourceType.CLUSTER)


def producer_id(request: InitProducerIdRequest, _: Schema, context: RequestContext) -> Refusal | None:
    """A client that may write to some topic gets a producer id (KIP-679)."""
    if request.transactional_id is not None:
        return transactional_id(request, request, context)
    authorizer = context.view.image.authorizer
    if authorizer is not None and authorizer.allows_some(context.session.identity, Operation.WRITE, TOPIC):
        return None
    refusal = need(context, Operation.IDEMPOTENT_WRITE, ResourceType.CLUSTER)
    return refusal and refusal._replace(message=f"{refusal.message} It may not WRITE to any topic either.")


def fetched_topic(entry: FetchTopic, request: FetchRequest, context: RequestContext) -> Refusal | None:
    """A client that claims to be a broker needs CLUSTER_ACTION instead of READ."""
    by_id, name = context.version >= fetch.IDS_FROM, entry.topic
    follower = (request.replica_id if request.replica_state is None else request.replica_state.replica_id) >= 0
    if follower:
        refusal = need(context, Operation.CLUSTER_ACTION, ResourceType.CLUSTER)
        return refusal and refusal._replace(error=AUTHORIZATION_ERRORS[TOPIC])
    if by_id:
        topic = context.view.topic_by_uuid(entry.topic_id)
        if topic is None:
            return _UNKNOWN_ID
        name = topic.name
    return need(context, Operation.READ, TOPIC, name, named=not by_id)


def epoch_of_topic(entry: OffsetForLeaderTopic, request: Schema, context: RequestContext) -> Refusal | None:
    if context.may(Operation.CLUSTER_ACTION, ResourceType.CLUSTER, CLUSTER):
        return None
    return need(context, Operation.DESCRIBE, TOPIC, entry.topic)


# --- Topics


def created_topic(entry: CreatableTopic, request: Schema, context: RequestContext) -> Refusal | None:
    if context.may(Operation.CREATE, ResourceType.CLUSTER, CLUSTER):
        return None
    return need(context, Operation.CREATE, TOPIC, entry.name)


def deleted_topic(entry: DeleteTopicState | str, request: Schema, context: RequestContext) -> Refusal | None:
    """A client that may describe a topic learns its name, and whether it exists."""
    name, uuid = (entry, NO_UUID) if isinstance(entry, str) else (entry.name, entry.topic_id)
    if context.may(Operation.DELETE, ResourceType.CLUSTER, CLUSTER):
        return None
    if (name is None) == (uuid == NO_UUID):
        return Refusal(ErrorCode.INVALID_REQUEST, "The request must have either the name or the id of a topic.")
    topic = context.view.topic_by_uuid(uuid) if name is None else context.view.topic(name)
    if name is None:
        if topic is None:
            return _UNKNOWN_ID
        name = topic.name
    if not context.may(Operation.DESCRIBE, TOPIC, name):
        lacking = Operation.DESCRIBE if context.may(Operation.DELETE, TOPIC, name) else Operation.DELETE
        return need(context, lacking, TOPIC, name, named=uuid == NO_UUID)
    if topic is None and not context.may(Operation.DELETE, TOPIC, name):
        return Refusal(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "There is no such topic.")
    refusal = need(context, Operation.DELETE, TOPIC, name)
    return refusal and refusal._replace(fields=(("name", name),))


# --- Groups


def joined_group(request: JoinGroupRequest, _: Schema, context: RequestContext) -> Refusal | None:
    refusal = need(context, Operation.READ, GROUP, request.group_id)
    protocol = None if context.version >= classic_groups.NULLABLE_FROM else ""
    return refusal and refusal._replace(fields=(("member_id", ""), ("protocol_name", protocol)))


def group_of_heartbeat(request: ConsumerGroupHeartbeatRequest, _: Schema, context: RequestContext) -> Refusal | None:
    refusal = need(context, Operation.READ, GROUP, request.group_id)
    return refusal and refusal._replace(fields=(("member_id", None),))


def coordinator_key(key: str, request: FindCoordinatorRequest, context: RequestContext) -> Refusal | None:
    """The handler refuses the other types of keys for every client."""
    kinds: dict[int, ResourceType] = {CoordinatorKind.GROUP: GROUP, CoordinatorKind.TRANSACTION: TRANSACTIONAL_ID}
    return need(context, Operation.DESCRIBE, kinds[request.key_type], key) if request.key_type in kinds else None


def only_coordinator_key(request: FindCoordinatorRequest, _: Schema, context: RequestContext) -> Refusal | None:
    return None if context.version >= coordinators.MANY_FROM else coordinator_key(request.key, request, context)


def only_group_of_offsets(request: OffsetFetchRequest, _: Schema, context: RequestContext) -> Refusal | None:
    if context.version >= group_offsets.MANY_FROM:
        return None
    return need(context, Operation.DESCRIBE, GROUP, request.group_id)
