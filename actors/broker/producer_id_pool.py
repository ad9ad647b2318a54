"""Assigns producer ids from a block that the controller has reserved for this broker."""

from __future__ import annotations

from collections import deque

from ..errors import ErrorCode
from ..kernel import Address, Context, Timer
from ..messages.brokers import ProducerIdsReserved, ReserveProducerIds
from ..messages.produce import GiveProducerId, ProducerIdGiven
from ..metadata.controller_channel import ControllerChannel

MAX_WAITING = 1000
"""How many producers may wait for a block. Further ones get LEADER_NOT_AVAILABLE and ask again."""

RETRY_MS = 100


class ProducerIdTimer(Timer, frozen=True):
    """The controller has not answered: ask again."""


class ProducerIdPool:
    """The ids of one block, and the producers that wait for the next one."""

    def __init__(self, broker: int, controllers: ControllerChannel) -> None:
        self._broker = broker
        self._controllers = controllers
        self._next = 0
        self._end = 0
        self._waiting: deque[tuple[Address, int]] = deque()
        self._request = 0
        self._request_in_flight = False

    def give(self, sender: Address, request: GiveProducerId, broker_epoch: int, ctx: Context) -> None:
        """Answer with the next id, at once or when a new block has arrived."""
        if self._next < self._end:
            self._answer(sender, request.id, ctx)
        elif len(self._waiting) >= MAX_WAITING or broker_epoch < 0:
            ctx.send(sender, ProducerIdGiven(request.id, ErrorCode.LEADER_NOT_AVAILABLE))
        else:
            self._waiting.append((sender, request.id))
            if not self._request_in_flight:
                self._ask(broker_epoch, ctx)

    def reserved(self, answer: ProducerIdsReserved, ctx: Context) -> None:
        """Take a new block, and answer the waiting producers. A late block is also valid, since no id is reserved
        twice. After an error, the timer asks again.
        """
        if not self._request_in_flight or answer.error is not ErrorCode.NONE:
            return
        self._request_in_flight = False
        ctx.cancel_timer(ProducerIdTimer())
        self._next, self._end = answer.first, answer.first + answer.count
        while self._waiting and self._next < self._end:
            self._answer(*self._waiting.popleft(), ctx)

    def on_timer(self, broker_epoch: int, ctx: Context) -> None:
        """Ask again if producers are still waiting."""
        self._request_in_flight = False
        if self._waiting:
            self._ask(broker_epoch, ctx)

    def _ask(self, broker_epoch: int, ctx: Context) -> None:
        self._request_in_flight = True
        self._request += 1
        message = ReserveProducerIds(self._request, self._broker, broker_epoch)
        self._controllers.ask(message, ctx)
        ctx.set_timer(ProducerIdTimer(), RETRY_MS)

    def _answer(self, sender: Address, request: int, ctx: Context) -> None:
        ctx.send(sender, ProducerIdGiven(request, ErrorCode.NONE, self._next))
        self._next += 1
