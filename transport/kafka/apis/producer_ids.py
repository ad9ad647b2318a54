"""InitProducerId: gives an idempotent producer its id. Transactional ids are not supported yet."""

from __future__ import annotations

from ....actors.errors import ErrorCode
from ....actors.messages.produce import GiveProducerId, ProducerIdGiven
from ..messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from ..request_context import BROKER, RequestContext


async def init_producer_id(request: InitProducerIdRequest, context: RequestContext) -> InitProducerIdResponse:
    """Return a new producer id for every request, also if the producer already has one. Kafka does the same without a
    transactional id.
    """
    if request.transactional_id == "" or (request.producer_id == -1) != (request.producer_epoch == -1):
        return InitProducerIdResponse(error_code=ErrorCode.INVALID_REQUEST, producer_epoch=-1)
    if request.transactional_id is not None:  # all clients give up after this error
        return InitProducerIdResponse(error_code=ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, producer_epoch=-1)
    given = await context.ask(BROKER, GiveProducerId(context.number), ProducerIdGiven)
    if given.error is not ErrorCode.NONE:
        return InitProducerIdResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, producer_epoch=-1)
    return InitProducerIdResponse(producer_id=given.producer_id, producer_epoch=given.producer_epoch)
