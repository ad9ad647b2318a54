"""Cuts links between nodes that are threads of one process. A node drops the messages that arrive over a cut link.

Each direction is cut separately. A cut link loses messages like a broken switch: no connection closes, so the other
node gets no error and can notice only the silence. Messages of clients always arrive.
"""

from collections.abc import Iterable
from random import Random
from typing import TYPE_CHECKING

from ....actors.kernel import Actor, Address, Incarnation, Millis, node_of
from ....actors.messages.envelope import Envelope
from ....actors.node import Node
from ....storage.disk.interface import Disk

if TYPE_CHECKING:
    from ....actors.gate.gate import Caller


class Cuts:
    """The links that are cut. One thread changes them, and any thread may read them."""

    def __init__(self) -> None:
        self._cut: frozenset[tuple[str, str]] = frozenset()  # (source, target)

    def cut(self, source: str, target: str) -> None:
        """Drop all messages from `source` to `target`."""
        self._cut |= {(source, target)}

    def isolate(self, endpoint: str, others: Iterable[str]) -> None:
        """Drop all messages between this endpoint and the others, in both directions."""
        pairs = {(endpoint, other) for other in others if other != endpoint}
        self._cut |= pairs | {(target, source) for source, target in pairs}

    def heal(self, endpoint: str) -> None:
        """Deliver all messages from and to this endpoint again."""
        self._cut = frozenset(pair for pair in self._cut if endpoint not in pair)

    def between(self, source: str, target: str) -> bool:
        """Whether messages from `source` to `target` are dropped."""
        return (source, target) in self._cut


class CutNode(Node):
    """A node that drops messages which arrive over a cut link."""

    def __init__(
        self,
        cuts: Cuts,
        endpoint: str,
        incarnation: Incarnation,
        disk: Disk,
        random: Random,
        actors: dict[str, Actor],
    ) -> None:
        super().__init__(endpoint, incarnation, disk, random, actors)
        self._cuts = cuts

    def deliver(
        self, envelope: Envelope, origin: str, now: Millis, wall: Millis, caller: "Caller | None" = None
    ) -> None:
        if not self._cuts.between(node_of(Address(envelope.sender)), self.endpoint):
            super().deliver(envelope, origin, now, wall, caller)

    def peer_gone(self, node: str, incarnation: Incarnation, now: Millis, wall: Millis) -> None:
        if not self._cuts.between(node, self.endpoint):  # a refused connection is information too
            super().peer_gone(node, incarnation, now, wall)

    def peer_back(self, node: str, now: Millis, wall: Millis) -> None:
        if not self._cuts.between(node, self.endpoint):
            super().peer_back(node, now, wall)
