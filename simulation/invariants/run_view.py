"""The parts of a run that its checkers may look at."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from ..machines import Machines
from ..oracle import Oracle
from ..swarm import Swarm
from ..world import World
from .metadata import MetadataChecker
from .quorum import QuorumChecker
from .replica_logs import ReplicaLogsChecker


class RunView(Protocol):
    """`oracle`, `machines` and `workloads` are made after the checkers, so a constructor must not read them."""

    swarm: Swarm
    quorum: QuorumChecker
    metadata: MetadataChecker
    copies: ReplicaLogsChecker
    oracle: Oracle
    machines: Machines

    @property
    def world(self) -> World: ...

    @property
    def workloads(self) -> Mapping[str, object]: ...
