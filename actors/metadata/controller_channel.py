"""Finds the controller to which a broker sends a request: the active one, otherwise each one in turn.

All parts of a broker share one channel. Only the channel has the addresses of the controllers: those in the cluster
file, and the voters in the metadata. The broker keeps the former also if they do not vote, because they may have become
voters while it was cut off, and an observer names the active controller too.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from ...storage.disk.interface import Generation
from ..kernel import Context, Message, address
from .state import Voter
from .voter_addresses import locate


class ControllerChannel:
    """The controllers as one broker knows them. `endpoints` and `broadcasts` have their addresses, by id."""

    def __init__(self, endpoints: Mapping[int, str], broadcasts: Mapping[int, str] | None = None) -> None:
        assert endpoints, "at least one controller"
        self.endpoints = self._listed_endpoints = dict(sorted(endpoints.items()))
        self.broadcasts = self._listed_broadcasts = dict(broadcasts or {})
        self._voters: Mapping[int, Voter] = {}
        self.active = -1  # the active controller, according to the last answer that named one; -1: not known
        # Each kind of request takes its own turns. With shared turns, one kind might always get the dead controller.
        self._turns: Counter[type[Message]] = Counter()

    def __contains__(self, controller: int) -> bool:
        return controller in self.endpoints

    def follow(self, voters: Mapping[int, Voter]) -> bool:
        """Take the voters of the metadata. Return whether they have changed."""
        if voters == self._voters:
            return False
        self._voters = voters
        located = locate(voters, self._listed_endpoints, self._listed_broadcasts).items()
        endpoints = self._listed_endpoints | {number: voter.endpoint for number, voter in located if voter.endpoint}
        self.endpoints = dict(sorted(endpoints.items()))
        self.broadcasts = self._listed_broadcasts | {number: v.broadcast for number, v in located if v.broadcast}
        return True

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
