"""The admin client inside a broker: forwards admin requests of Kafka clients to the controllers.

Kafka's clients send admin requests to any broker, so each broker forwards them (KIP-590). `AdminActor` already does
what is needed: it finds the active controller, repeats a request without doing it twice, and waits until a topic has
leaders. This subclass differs in two ways. It asks its own broker for the leadership digest, so a client that gets the
answer "created" finds the topic at this broker. And it starts only when the first command arrives.
"""

from __future__ import annotations

from ..kernel import Address, Context, Message, address
from .admin import AdminActor, AdminCallbacks
from .commands import ClientCommand
from .leadership_cache import LeadershipCache


class _OwnBroker(LeadershipCache):
    """The partition leaders as the broker of this node knows them."""

    def any_broker(self) -> Address:
        return address(self.bootstrap[0], "broker")


class ForwardingAdmin(AdminActor):
    """An `AdminActor` that starts with its first command. `endpoint` is that of its own node."""

    def __init__(self, endpoint: str, callbacks: AdminCallbacks) -> None:
        super().__init__(_OwnBroker([endpoint]), callbacks)
        self._awake = False  # whether the first command has arrived

    def on_start(self, ctx: Context) -> None:
        """Do nothing: the first command starts this actor, see `on_message`."""

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        if not self._awake and isinstance(message, ClientCommand):
            self._awake = True
            super().on_start(ctx)
        if self._awake:
            super().on_message(sender, message, ctx)
