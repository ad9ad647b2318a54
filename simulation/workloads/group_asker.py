"""A client that is in no group, and sends requests to the groups' coordinators."""

from __future__ import annotations

from collections.abc import Sequence

from ...actors.clients.commands import AskCoordinator
from ...actors.clients.coordinator_requests import CoordinatorRequestCallbacks, CoordinatorRequests
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.kernel import Actor, Address, Context, Message, Timer
from ...actors.messages.coordinators import CoordinatorsFound
from ...actors.messages.envelope import PeerGone
from ...actors.messages.groups import GroupReply
from ...actors.messages.leadership import Leadership, LeadershipUpdate


class GroupAsker(Actor):
    """Sends requests to coordinators, and passes the responses to its callback object."""

    def __init__(self, bootstrap: Sequence[str], callbacks: CoordinatorRequestCallbacks) -> None:
        self.leadership = LeadershipCache(bootstrap)
        self.asking = CoordinatorRequests(self.leadership, callbacks)

    def on_start(self, ctx: Context) -> None:
        self.asking.start(ctx)
        self.leadership.start(ctx)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case AskCoordinator():
                self.asking.ask(message, ctx)
            case GroupReply():
                self.asking.on_reply(message, ctx)
            case CoordinatorsFound():
                self.asking.on_found(message, ctx)
            case Leadership() | LeadershipUpdate():
                self.asking.on_leadership_change(self.leadership.on_message(message, ctx), ctx)
            case PeerGone(node=node):
                self.leadership.refresh(ctx)
                self.asking.on_peer_gone(node, ctx)
            case _:
                pass

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        if not self.leadership.on_timer(timer, ctx):
            self.asking.on_timer(timer, ctx)
