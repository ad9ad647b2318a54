"""InitProducerId: gives a producer its id and epoch."""

from __future__ import annotations

from ....actors.errors import ErrorCode
from ....actors.messages.produce import GiveProducerId, ProducerIdGiven
from ..messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from ..request_context import BROKER, RequestContext
from ..supported_apis import TRANSACTIONS_LEVEL


async def init_producer_id(request: InitProducerIdRequest, context: RequestContext) -> InitProducerIdResponse:
    """Without a transactional id, return a new producer id for every request, also if the producer already has one.
    Kafka does the same.
    """
    if request.transactional_id == "" or (request.producer_id == -1) != (request.producer_epoch == -1):
        return InitProducerIdResponse(error_code=ErrorCode.INVALID_REQUEST, producer_epoch=-1)
    if request.transactional_id is not None:
        if context.view.image.level < TRANSACTIONS_LEVEL:  # all clients give up after this error
            return InitProducerIdResponse(error_code=ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, producer_epoch=-1)
        from .transactions import init_transactions

        return await init_transactions(request, context)
    given = await context.ask(BROKER, GiveProducerId(context.number), ProducerIdGiven)
    if given.error is not ErrorCode.NONE:
        return InitProducerIdResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, producer_epoch=-1)
    return InitProducerIdResponse(producer_id=given.producer_id, producer_epoch=given.producer_epoch)
