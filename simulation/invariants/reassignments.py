"""Checks reassignments: partitions whose replicas are moved to other brokers.

ROOM   When a replica is removed, the remaining in-sync replicas are as many as the partition needs.
PLAN   A move ends only when all target replicas are in sync (KAFKA-15665). A cancelled move restores the original
       replicas. The workload checks that the target was the requested one.
FRESH  When a replica is removed, the leader epoch increases. So if the replica is added again later, its old fetch
       offsets do not count (KIP-966).
GROW   A new replica is not in sync at first.
L7     At the end of a run, no move is unfinished.
"""

from __future__ import annotations

from ..oracle import Checker
from ..state_views import PartitionStateView
from ..world import Host, World
from .metadata import MetadataChecker


class ReassignmentsChecker(Checker):
    """Checks every committed change of every partition."""

    looks_at = frozenset(("controller", "broker"))

    def __init__(self, metadata: MetadataChecker) -> None:
        self.metadata = metadata

    def handled(self, world: World, host: Host) -> None:
        for before, state in self.metadata.changed:
            if before is not None:
                self._step(before, state)

    def at_rest(self, world: World) -> None:
        for partition, state in sorted(self.metadata.partitions.items()):
            self.premise("L7")
            if state.target:
                self.violated("L7", f"partition {partition.index} still moves: {state}")

    def _step(self, before: PartitionStateView, state: PartitionStateView) -> None:
        gone = set(before.replicas) - set(state.replicas)
        new = set(state.replicas) - set(before.replicas)
        if gone:
            self._taken_away(before, state, gone)
        if new:
            self.premise("GROW")
            if new & {*state.isr, *state.elr}:
                self.violated("GROW", f"{sorted(new)} came with {state}")
        if before.target and not state.target:
            self.premise("PLAN")
            original = tuple(replica for replica in before.replicas if replica not in before.adding)
            if state.replicas != original and not set(state.replicas) <= set(state.isr):
                self.violated("PLAN", f"{before} ended as {state}")

    def _taken_away(self, before: PartitionStateView, state: PartitionStateView, gone: set[int]) -> None:
        self.premise("FRESH")
        if state.leader_epoch <= before.leader_epoch:
            self.violated("FRESH", f"{sorted(gone)} were taken from {before} in the same leader epoch: {state}")
        if gone.isdisjoint((*before.isr, *before.elr)):
            return
        self.premise("ROOM")
        needed = self.metadata.min_insync.get(state.partition, 1)
        if len(state.isr) < needed:
            self.violated("ROOM", f"{sorted(gone)} were taken from {before}, {needed} are needed: {state}")
