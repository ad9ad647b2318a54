"""Decides which messages of a user reach the actors of a node."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ..access_refusals import AccessRefusals
from ..broker.broker import Broker
from ..controller.controller import Controller
from ..kernel import Actor
from ..metadata.image import MetadataImage


class Caller(NamedTuple):
    """The peer of a connection that is not a node: its public CURVE key in Z85, and its IP address."""

    key: str
    host: str


class NativeGate:
    """The gate of one node, which has these actors."""

    def __init__(self, actors: Mapping[str, Actor], refusals: AccessRefusals) -> None:
        self._actors = actors
        self._refusals = refusals

    @property
    def image(self) -> MetadataImage:
        """The newest metadata on this node."""
        images = [actor.metadata.image for actor in self._actors.values() if isinstance(actor, Broker)]
        images += [actor.image for actor in self._actors.values() if isinstance(actor, Controller)]
        return max(images, key=lambda image: image.end) if images else MetadataImage()

    def user_of(self, key: str) -> str | None:
        """Return the name of the user with this key, or None if this node knows no such user."""
        return self.image.security.keys.get(key)
