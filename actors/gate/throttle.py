"""Applies the byte quotas of users to native clients.

Their answers have no field for a pause. So the gate refuses a client that is over its quota with an error, after which
the client tries again. A write with acks=0 is counted but never refused, since its client would not notice the loss.
Such writes do not slow down, so they are counted only up to a limited debt.
"""

from __future__ import annotations

from msgspec.structs import replace

from ..errors import ErrorCode
from ..kernel import Message
from ..messages.consume import Consume, Consumed, ConsumedPartition
from ..messages.produce import Produce, Produced, ProducedBatch
from ..messages.security import CONSUMER_BYTE_RATE, PRODUCER_BYTE_RATE
from ..quota_meter import QuotaMeter, limit_of
from .rights import Rights
from .rules import Verdict

COUNTED_DEBT_MS = 10_000  # a user that must pause for so long owes nothing for further writes with acks=0

_OVER = ErrorCode.THROTTLING_QUOTA_EXCEEDED


def throttled(verdict: Verdict, rights: Rights, meter: QuotaMeter) -> Verdict:
    """Return the verdict for a request that the ACLs allow, and count the bytes that it writes."""
    request = verdict.deliver
    if not isinstance(request, Produce | Consume):
        return verdict
    name = PRODUCER_BYTE_RATE if isinstance(request, Produce) else CONSUMER_BYTE_RATE
    limit = limit_of(rights.image, name, rights.identity.principal, None)
    if limit is None:
        return verdict
    debt_ms = meter.charge(limit, 0)
    over = debt_ms > 0
    if isinstance(request, Consume):
        if over:
            partitions = [ConsumedPartition(each.partition, _OVER) for each in request.partitions]
            return Verdict(answer=Consumed(request.id, partitions))
        most = min(request.max_bytes, int(limit.burst))
        return Verdict(replace(request, max_bytes=most, min_bytes=min(request.min_bytes, most)))
    if over and request.acks:
        reason = f"{rights.identity.principal} is over its quota of {limit.rate:.15g} bytes a second"
        refused = [ProducedBatch(batch.partition, _OVER, reason=reason, refused=True) for batch in request.batches]
        denied = verdict.answer.batches if isinstance(verdict.answer, Produced) else []
        return Verdict(answer=Produced(request.id, denied + refused))
    if debt_ms < COUNTED_DEBT_MS:
        meter.charge(limit, sum(len(batch.batch) for batch in request.batches))
    return verdict


def count_read(answer: Message | None, rights: Rights, meter: QuotaMeter) -> None:
    """Count the records in an answer."""
    if isinstance(answer, Consumed):
        limit = limit_of(rights.image, CONSUMER_BYTE_RATE, rights.identity.principal, None)
        if limit is not None:
            meter.charge(limit, sum(len(each.records or ()) for each in answer.partitions))
