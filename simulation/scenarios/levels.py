"""Directed scenarios with nodes of two releases. A correct cluster survives each of them without a violation."""

from __future__ import annotations

from ...actors.levels import HIGHEST_LEVEL
from ..run import Options
from ..swarm import Settings
from ..workloads.levels import Install, LevelsWorkload, Upgrade
from .replication import QUIET, ScenarioStage

_SCRIPTED: Settings = {"old_share": 1.0, "every_us": 10**12}  # the operator does nothing at random


class UpgradeStage(ScenarioStage):
    """A healthy cluster whose servers know only level 1."""

    def __init__(self, seed: int = 1) -> None:
        figures = {"levels": _SCRIPTED}
        super().__init__(seed, Options(shape=QUIET, faults=False, workloads=("levels",), figures=figures, converge_s=6))

    def install(self, *servers: str, highest_level: int = HIGHEST_LEVEL) -> None:
        """Restart these servers with another release, one after the other."""
        for server in servers:
            self.perform(Install(server, highest_level))
            self.wait(1)

    def upgrade(self) -> bool:
        """Ask for the newest level. Return whether the cluster has granted it."""
        operator = self.workloads["levels"]
        assert isinstance(operator, LevelsWorkload)
        self.perform(Upgrade())
        self.until(operator.settled)
        return operator.raised


def an_old_broker_is_down(stage: UpgradeStage) -> None:
    """One broker goes back to the earlier release and stops. The level must wait until it has the new one again."""
    assert not stage.upgrade(), "no server knows the level"
    stage.install(*stage.machines.names)
    stage.install("b3", highest_level=1)
    stage.lose("b3")
    stage.wait(4)
    assert not stage.upgrade(), "a broker is down"
    stage.install("b3")
    stage.world.start("b3")
    stage.until(lambda: stage.in_sync("b3"))
    assert stage.upgrade(), "all servers know the level"
