"""Delays requests that are based on newer metadata than this broker has.

Controllers also send new leaders to clients directly. So after a failover, a client may name a leader epoch that this
broker does not know yet. Such a request waits up to 100 ms while the broker fetches the metadata. Then it is served, or
answered with UNKNOWN_LEADER_EPOCH.
"""

from __future__ import annotations

from ..kernel import Address, Context, Timer
from ..messages.consume import Consume, FindOffsets
from ..messages.delete_records import DeleteRecords
from ..messages.envelope import Partition
from ..messages.epoch_ends import FindEpochEnds
from ..messages.produce import Produce
from ..metadata.image import MetadataImage

WAIT_MS = 100
MAX_WAITING = 1000
"""How many requests may wait. Further ones are answered with UNKNOWN_LEADER_EPOCH at once."""

MAX_WAITING_BYTES = 32 << 20  # of the batches in these requests; a larger request may wait alone

Request = Produce | Consume | FindOffsets | FindEpochEnds


class MetadataWaitTimer(Timer, frozen=True):
    """A request has waited long enough for newer metadata."""

    number: int


class AwaitingMetadata:
    """The requests that wait for newer metadata, in the order of their arrival."""

    def __init__(self) -> None:
        self._requests: dict[int, tuple[Address, Request]] = {}
        self._bytes = 0
        self._last_timer_id = 0

    def defer_if_newer(self, sender: Address, request: Request, image: MetadataImage, ctx: Context) -> bool:
        """Delay a request if it names a newer leader epoch than the image has. Return True if it waits now."""
        if len(self._requests) >= MAX_WAITING or not _names_newer_epoch(request, image):
            return False
        size = _batch_bytes(request)
        if size and self._bytes and self._bytes + size > MAX_WAITING_BYTES:
            return False
        self._bytes += size
        self._last_timer_id += 1
        self._requests[self._last_timer_id] = (sender, request)
        ctx.set_timer(MetadataWaitTimer(self._last_timer_id), WAIT_MS)
        return True

    def drain(self, number: int | None, ctx: Context) -> list[tuple[Address, Request]]:
        """Remove and return the request with this number, whose time is over. With None, return all requests: the
        metadata has changed.
        """
        numbers = list(self._requests) if number is None else [number]
        taken = []
        for each in numbers:
            delayed = self._requests.pop(each, None)
            if delayed is not None:
                ctx.cancel_timer(MetadataWaitTimer(each))
                self._bytes -= _batch_bytes(delayed[1])
                taken.append(delayed)
        return taken


def _batch_bytes(request: Request) -> int:
    return sum(len(batch.batch) for batch in request.batches) if isinstance(request, Produce) else 0


def _names_newer_epoch(request: Request, image: MetadataImage) -> bool:
    for partition, epoch in asked_for(request):
        state = image.partitions.get(partition)
        if epoch >= 0 and (state is None or epoch > state.leader_epoch):
            return True
    return False


def asked_for(request: Request | DeleteRecords) -> list[tuple[Partition, int]]:
    """Return the partitions in a request, each with the leader epoch that the client expects; -1 for any."""
    match request:
        case Produce():
            return [(batch.partition, batch.leader_epoch) for batch in request.batches]
        case Consume() | DeleteRecords():
            return [(part.partition, part.leader_epoch) for part in request.partitions]
        case FindOffsets() | FindEpochEnds():
            return [(query.partition, query.leader_epoch) for query in request.queries]
