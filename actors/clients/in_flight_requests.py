"""The unfinished work of a producer: requests without an answer, batches without an outcome, and pending flushes."""

from __future__ import annotations

from ..kernel import Address, Millis, node_of
from ..messages.envelope import Partition
from .accumulator import Batch
from .commands import SendRows


class InFlightRequest:
    """A `Produce` request that was sent."""

    __slots__ = ("answered", "batches", "sent_at", "to")

    def __init__(self, to: Address, batches: dict[Partition, Batch], sent_at: Millis) -> None:
        self.to = to
        self.batches = batches
        self.sent_at = sent_at
        self.answered = False  # at least partly


class InFlightRequests:
    """The requests by id. A request is kept until each of its batches has an outcome, because late answers count."""

    def __init__(self) -> None:
        self._by_id: dict[int, InFlightRequest] = {}

    def __len__(self) -> int:
        return len(self._by_id)

    def get(self, request_id: int) -> InFlightRequest | None:
        """Return the request if one of its batches still has no outcome."""
        return self._by_id.get(request_id)

    def add(self, request_id: int, to: Address, batches: dict[Partition, Batch], now: Millis) -> None:
        """Add a request that is being sent."""
        self._by_id[request_id] = InFlightRequest(to, batches, now)

    def batch_done(self, batch: Batch) -> None:
        """Remove a batch that has its outcome from all requests."""
        for request_id in batch.requests:
            request = self._by_id.get(request_id)
            if request is not None:
                request.batches.pop(batch.partition, None)
                if not request.batches:
                    del self._by_id[request_id]

    def sent_to(self, node: str) -> list[tuple[int, InFlightRequest]]:
        """Return the requests that were sent to this node."""
        return [(request_id, request) for request_id, request in self._by_id.items() if node_of(request.to) == node]


class RecordsAwaitingTopic:
    """Records for a topic that is not known yet."""

    __slots__ = ("command", "deadline", "serial", "size")

    def __init__(self, command: SendRows, deadline: Millis, serial: int, size: int) -> None:
        self.command = command
        self.deadline = deadline
        self.serial = serial
        self.size = size


class IncompleteBatches:
    """The serial numbers of all batches without an outcome, and the flushes that wait for them."""

    def __init__(self) -> None:
        self._serial = 0
        self._live: dict[int, None] = {}
        self._flushes: list[tuple[object, set[int]]] = []

    def __bool__(self) -> bool:
        return bool(self._live)

    def new(self) -> int:
        """Return a serial number for a new batch."""
        self._serial += 1
        self._live[self._serial] = None
        return self._serial

    def flush(self, token: object) -> bool:
        """Let a flush wait for all batches that have no outcome now. Return False if there are none."""
        if self._live:
            self._flushes.append((token, set(self._live)))
        return bool(self._live)

    def renumber(self, serial: int, serials: list[int]) -> bool:
        """Replace a serial number by others in all flushes that wait for it. Return True if there is such a flush."""
        waits = [left for _, left in self._flushes if serial in left]
        for left in waits:
            left.update(serials)
        return bool(waits)

    def complete(self, serial: int) -> list[object]:
        """Remove a batch that has its outcome, and return the tokens of the flushes that are now complete."""
        del self._live[serial]
        for _, left in self._flushes:
            left.discard(serial)
        complete = [token for token, left in self._flushes if not left]
        self._flushes = [flush for flush in self._flushes if flush[1]]
        return complete
