"""Checks invariant LEVEL: no node gets what its release does not know.

All simulated nodes run the present code, and only claim to be older (`Host.highest_level`). A real node of an earlier
release would drop a message of a later level, and would stop at a record of one. So the cluster level must never be
above the highest level of any server, also of one that is down.
"""

from __future__ import annotations

from ...actors.messages.catalogue import wire_messages
from ...actors.messages.envelope import Envelope
from ..oracle import Checker
from ..state_views import images_of
from ..world import Host, World
from .run_view import RunView


class LevelsChecker(Checker):
    """Checks each message of a later level, and all servers when a controller has applied a new level."""

    looks_at = frozenset(("controller",))
    hears = tuple(kind for kind in wire_messages() if kind.since_level > 1)

    def __init__(self, run: RunView) -> None:
        self.level = 1  # the highest level that a controller has applied
        self._run = run

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        self.premise("LEVEL")
        known, body = world.hosts[target].highest_level, envelope.body
        if body.since_level > known:
            self.violated("LEVEL", f"{target} knows level {known}, and gets {body!r} of level {body.since_level}")

    def handled(self, world: World, host: Host) -> None:
        for _, image in images_of(host):
            if image.level > self.level:
                self.level = image.level
                self.premise("LEVEL")
                if older := [name for name in self._run.machines.names if world.hosts[name].highest_level < self.level]:
                    self.violated("LEVEL", f"the cluster has level {self.level}, which {older[0]} does not know")
