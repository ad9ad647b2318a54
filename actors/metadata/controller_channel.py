"""Finds the controller to which a broker sends a request: the active one, otherwise each one in turn.

All parts of a broker share one channel. Only the channel has the endpoints of the controllers.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from ...storage.disk.interface import Generation
from ..kernel import Context, Message, address


class ControllerChannel:
    """The controllers as one broker knows them. `endpoints` has their nodes, by id."""

    def __init__(self, endpoints: Mapping[int, str]) -> None:
        assert endpoints, "at least one controller"
        self.endpoints = dict(sorted(endpoints.items()))
        self.active = -1  # the active controller, according to the last answer that named one; -1: not known
        # Each kind of request takes its own turns. With shared turns, one kind might always get the dead controller.
        self._turns: Counter[type[Message]] = Counter()

    def __contains__(self, controller: int) -> bool:
        return controller in self.endpoints

    def ask(self, request: Message, ctx: Context) -> None:
        """Send a request to the active controller, or to the next one if the active one is not known."""
        self.send(self.active if self.active in self else self.next_in_turn(type(request)), request, ctx)

    def tell_active(self, message: Message, ctx: Context) -> None:
        """Send a message without an answer to the active controller. If that is not known, the message is lost."""
        if self.active in self:
            self.send(self.active, message, ctx)

    def tell_all(self, message: Message, ctx: Context) -> None:
        for controller in self.endpoints:
            self.send(controller, message, ctx)

    def next_in_turn(self, kind: type[Message], start: int = 0) -> int:
        """Return the next controller for this kind of request. The first turn is that of the one at index `start`."""
        turn = start + self._turns[kind]
        self._turns[kind] += 1
        return list(self.endpoints)[turn % len(self.endpoints)]

    def send(self, controller: int, message: Message, ctx: Context, after: Generation | None = None) -> None:
        ctx.send(address(self.endpoints[controller], "controller"), message, after=after)
