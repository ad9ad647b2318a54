"""Reserves producer ids in blocks, so that a broker can assign them to producers without asking the controller each
time.

If the answer with a block is lost, its ids are never used. There are 2^63 ids, so this does no harm, and no id is
assigned twice.
"""

from __future__ import annotations

from ..errors import ErrorCode
from ..messages.brokers import ProducerIdsReserved, ReserveProducerIds
from ..metadata.image import MetadataImage
from ..metadata.records import ProducerIdsTaken
from .isr_changes import broker_error
from .write_queue import ControllerResult

BLOCK = 1000


def reserve(image: MetadataImage, message: ReserveProducerIds) -> ControllerResult:
    """Reserve a block of `BLOCK` ids for this broker."""
    error = broker_error(image, message.broker, message.broker_epoch)
    if error is not ErrorCode.NONE:
        return ControllerResult([], reply=lambda: ProducerIdsReserved(message.id, error, leader=image.controller))
    first = image.next_producer_id
    return ControllerResult(
        [ProducerIdsTaken(message.broker, first + BLOCK)],
        f"broker {message.broker} asked for producer ids",
        lambda: ProducerIdsReserved(message.id, ErrorCode.NONE, first, BLOCK, leader=image.controller),
    )
