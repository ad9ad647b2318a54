"""Decides which clients of a run are models of Kafka's clients. They replace native ones, so a run costs the same."""

from __future__ import annotations

from collections.abc import Sequence

from ...transport.kafka.login.account import Account
from ..swarm import Settings
from ..world import World
from .classic_member import ClassicMember
from .client import Setup
from .heartbeat_member import HeartbeatMember
from .libraries import LIBRARIES
from .member import KafkaMember

PROTOCOLS: dict[str, list[type[KafkaMember]]] = {
    "classic": [ClassicMember],
    "consumer": [HeartbeatMember],
    "both": [ClassicMember, HeartbeatMember],
}


class Selection:
    """`settings` are those of the workload "kafka", or None in a run without it. Each choice depends only on the name
    of its client, so that a schedule with fewer clients keeps the others. `security` are the settings of that workload.
    """

    def __init__(
        self, world: World, brokers: Sequence[str], settings: Settings | None, security: Settings | None = None
    ) -> None:
        self._world, self._brokers, self._settings = world, brokers, settings or {}
        mechanism = (security or {}).get("mechanism")  # older schedules have none
        self.account = Account(str(mechanism), "application", "secret") if mechanism else None  # None: no logins

    def replacing(self, host: str) -> Setup | None:
        """Return the setup of the model on this host, or None if the client is native."""
        share = float(self._settings.get("share", 0))
        return self.setup(host) if self._world.random(f"kafka/replaced/{host}").random() < share else None

    def setup(self, host: str) -> Setup:
        library = LIBRARIES[self._world.random(f"kafka/library/{host}").choice(sorted(LIBRARIES))]
        return Setup(self._world, host, self._brokers, library, int(self._settings["timeout_ms"]), self.account)

    def member(self, host: str) -> type[KafkaMember]:
        """Return the kind of a member. Where a group has both protocols, they alternate."""
        kinds = PROTOCOLS[str(self._settings["protocol"])]
        return kinds[int(host[1:]) % len(kinds)]
