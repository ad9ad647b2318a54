"""FindCoordinator: finds the broker that coordinates a group or a transactional id. Every broker can answer this."""

from __future__ import annotations

from ....actors.errors import ErrorCode
from ....actors.messages.coordinators import CoordinatorKind, CoordinatorPlace, CoordinatorsFound, FindCoordinator
from ..messages.find_coordinator import Coordinator, FindCoordinatorRequest, FindCoordinatorResponse
from ..metadata_view import MetadataView
from ..request_context import BROKER, RequestContext
from ..supported_apis import TRANSACTIONS_LEVEL

MANY_FROM = 4
"""The first version that can ask for several keys (KIP-699)."""


async def find_coordinator(request: FindCoordinatorRequest, context: RequestContext) -> FindCoordinatorResponse:
    keys = request.coordinator_keys if context.version >= MANY_FROM else [request.key]
    transactional = request.key_type == CoordinatorKind.TRANSACTION
    if request.key_type == CoordinatorKind.GROUP or (transactional and context.view.image.level >= TRANSACTIONS_LEVEL):
        asked = FindCoordinator(context.number, CoordinatorKind(request.key_type), keys)
        answer = await context.ask(BROKER, asked, CoordinatorsFound)
        found = [_place(context.view, place) for place in answer.places]
    else:
        error, reason = _refusal(request.key_type, context)
        found = [Coordinator(key, -1, "", -1, error, reason) for key in keys]
        if keys:
            context.listener.refusals.note(context.header, keys[0], error, reason)
    if context.version >= MANY_FROM:
        return FindCoordinatorResponse(coordinators=found)
    [one] = found
    return FindCoordinatorResponse(0, one.error_code, one.error_message, one.node_id, one.host, one.port)


def _refusal(key_type: int, context: RequestContext) -> tuple[ErrorCode, str]:
    """Return an error after which clients give up, and with which they show the reason if they can.

    librdkafka asks again for ever after any error but these two, and shows the message of both. The Java client
    (version 3 and later) drops the message of TRANSACTIONAL_ID_AUTHORIZATION_FAILED. aiokafka (version 1) and
    kafka-python (known by its default client id) drop every message, so the name of their error must point to the
    transactional id.
    """
    if key_type != CoordinatorKind.TRANSACTION:
        return ErrorCode.INVALID_REQUEST, f"Barnabas coordinates groups and transactions, not keys of type {key_type}."
    shown = context.version >= 3 and not context.client.startswith("kafka-python")
    error = ErrorCode.CLUSTER_AUTHORIZATION_FAILED if shown else ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    return error, f"Transactions need cluster level {TRANSACTIONS_LEVEL}: raise it with `barnabas cluster upgrade`."


def _place(view: MetadataView, found: CoordinatorPlace) -> Coordinator:
    place = view.place(found.broker) if found.error is ErrorCode.NONE else None
    if place is not None:
        return Coordinator(found.key, place.broker, place.host, place.port, ErrorCode.NONE, None)
    error = found.error if found.error is not ErrorCode.NONE else ErrorCode.COORDINATOR_NOT_AVAILABLE
    return Coordinator(found.key, -1, "", -1, error, found.reason or None)
