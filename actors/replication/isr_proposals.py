"""Sends proposals of in-sync replicas to the controller (KIP-497).

While a request is outstanding, new proposals wait for the next one. If a request is not answered, its proposals are
sent again unchanged, except those that committed metadata has settled in the meantime. The controller also accepts a
proposal that equals the present ISR.
"""

from __future__ import annotations

from ..kernel import Context, Timer
from ..messages.brokers import AlterPartition, IsrChange
from ..messages.envelope import Partition
from ..metadata.controller_channel import ControllerChannel

AT_ONCE = 500
"""The most proposals in one request. The controller decides and commits them together, in about 30 us each."""


class ProposalTimer(Timer, frozen=True):
    """The request was not answered in time: ask again, perhaps another controller."""


class IsrProposals:
    """The proposals for all partitions, with one outstanding request at a time."""

    def __init__(self, broker: int, controllers: ControllerChannel, retry_ms: int = 300) -> None:
        self.broker = broker
        self.controllers = controllers
        self.retry_ms = retry_ms
        self.waiting: dict[Partition, IsrChange] = {}
        self._request_id: int | None = None  # the id of the outstanding request
        self._in_flight: dict[Partition, IsrChange] = {}  # its proposals
        self._next = 0

    def propose(self, change: IsrChange) -> None:
        """Add a proposal. `poll` sends it."""
        self.waiting[change.partition] = change

    def settle(self, partition: Partition) -> None:
        """Remove the proposal for a partition: it was settled by committed metadata, or this broker does not lead any
        more.
        """
        self.waiting.pop(partition, None)

    def poll(self, broker_epoch: int, ctx: Context) -> None:
        """Send the waiting proposals if no request is outstanding."""
        if self._request_id is None and self.waiting:
            self._send(broker_epoch, ctx)

    def on_timer(self, broker_epoch: int, ctx: Context) -> None:
        """Send again."""
        self._request_id = None
        if self.waiting:
            self._send(broker_epoch, ctx)

    def answered(self, request: int, ctx: Context) -> dict[Partition, IsrChange]:
        """Return the proposals of the answered request, or nothing if it is not the outstanding one. Newer proposals
        keep waiting.
        """
        if request != self._request_id:
            return {}
        self._request_id = None
        ctx.cancel_timer(ProposalTimer())
        return self._in_flight

    def decided(self, change: IsrChange) -> None:
        """The controller has decided exactly this proposal: remove it."""
        if self.waiting.get(change.partition) is change:
            del self.waiting[change.partition]

    def _send(self, broker_epoch: int, ctx: Context) -> None:
        self._next += 1
        self._request_id = self._next
        self._in_flight = {partition: self.waiting[partition] for partition in sorted(self.waiting)[:AT_ONCE]}
        message = AlterPartition(self._request_id, self.broker, broker_epoch, list(self._in_flight.values()))
        self.controllers.ask(message, ctx)
        ctx.set_timer(ProposalTimer(), self.retry_ms + ctx.lateness.slack_ms // 2)
