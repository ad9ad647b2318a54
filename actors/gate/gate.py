"""Decides which messages of a user reach the actors of a node, and what the user sees of their answers.

Nodes have the cluster's key, and pass no gate. Every other message needs a rule in `rules.py`, so a message is for
nodes only until somebody writes its rule. The gate looks up the user of the key for each message: a deleted user or ACL
takes effect on open connections.
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import blake2b
from typing import NamedTuple

from msgspec.structs import replace

from ..access_refusals import AccessRefusals
from ..broker.broker import Broker
from ..controller.controller import Controller
from ..kernel import Actor, Incarnation, Message
from ..messages.admin import AdminRequest
from ..messages.envelope import Denied
from ..metadata.image import MetadataImage
from ..quota_meter import QuotaMeter
from .filters import filtered
from .rights import NotAllowed, Rights
from .rules import RULES, Verdict, within_limits
from .throttle import count_read, throttled

OPEN_ACTORS = frozenset(("broker", "controller", "groups", "transactions", "events"))
"""The actors that serve clients. The others, such as `gateway`, act with the rights of the node."""


class Caller(NamedTuple):
    """The peer of a connection that is not a node: its public CURVE key in Z85, and its IP address."""

    key: str
    host: str


class NativeGate:
    """The gate of one node, which has these actors."""

    def __init__(self, actors: Mapping[str, Actor], refusals: AccessRefusals, meter: QuotaMeter) -> None:
        self._broker = next((actor for actor in actors.values() if isinstance(actor, Broker)), None)
        self._controller = next((actor for actor in actors.values() if isinstance(actor, Controller)), None)
        self._refusals = refusals
        self._meter = meter
        self._callers: dict[str, Caller] = {}  # by route

    @property
    def image(self) -> MetadataImage:
        """The newest metadata on this node. A broker that starts reads the whole log, with users that were deleted."""
        controller = self._controller
        if self._broker is None or not self._broker.serving:
            return MetadataImage() if controller is None else controller.image
        image = self._broker.metadata.image
        return image if controller is None or controller.image.end <= image.end else controller.image

    def user_of(self, key: str) -> str | None:
        """Return the name of the user with this key, or None if this node knows no such user."""
        return self.image.security.keys.get(key)

    def admit(self, message: Message, actor: str, route: str, caller: Caller) -> Verdict:
        """Decide what is delivered of a message for this actor, and what the gate answers itself."""
        self._callers[route] = caller
        rights = Rights(self.image, *caller, self._refusals)
        rule = RULES.get(type(message))
        if rule is None or actor not in OPEN_ACTORS:
            rights.report(f"only nodes may send {type(message).__name__} to the actor {actor!r:.40}")
            return Verdict()
        if isinstance(message, AdminRequest):
            message = replace(message, client=_own_client(caller, message.client))
        try:
            verdict = rule(within_limits(message), rights)
        except NotAllowed as refusal:
            return Verdict(answer=Denied(getattr(message, "id", 0), refusal.error, refusal.reason))
        return throttled(verdict, rights, self._meter) if rights.image.security.quotas else verdict

    def answer_for(self, route: str, answer: Message) -> Message | None:
        """Return what leaves of an actor's answer to this route, or None."""
        caller = self._callers.get(route)
        if caller is None:
            return answer
        rights = Rights(self.image, *caller, self._refusals)
        visible = filtered(answer, rights)
        if rights.image.security.quotas:
            count_read(visible, rights, self._meter)
        return visible

    def route_gone(self, route: str) -> None:
        """The connection has closed. Its route is never used again, so later answers reach nobody."""
        self._callers.pop(route, None)


def _own_client(caller: Caller, client: Incarnation) -> Incarnation:
    """The controller remembers answers by a number that the client chooses. With the number of another client, a user
    could read that client's answers, or answer its requests in advance. So each key gets numbers of its own, which are
    the same on all nodes, and negative unlike those of nodes.
    """
    digest = blake2b(f"{caller.key} {client}".encode(), digest_size=8).digest()
    return Incarnation(-1 - (int.from_bytes(digest) >> 1))
