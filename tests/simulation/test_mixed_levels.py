"""Simulated clusters whose nodes know different cluster levels."""

import pytest

from barnabas.actors.kernel import Incarnation
from barnabas.actors.messages.admin import RaiseLevel
from barnabas.simulation.oracle import Violation
from barnabas.simulation.run import Options, Simulation
from barnabas.simulation.scenarios.levels import UpgradeStage
from support.seeds import LIGHT


def test_a_message_that_its_receiver_does_not_know_is_found() -> None:
    stage = UpgradeStage()
    stage.open()
    with pytest.raises(Violation, match="b2 knows level 1, and gets RaiseLevel"):
        stage.forge("b1", "b2", RaiseLevel(1, Incarnation(1), 2))


@pytest.mark.heavy
def test_clusters_are_upgraded_under_random_faults() -> None:
    operators = []
    for seed in range(3, 7):
        run = Simulation(seed, Options(shape=LIGHT, workloads=("levels",)))
        assert run.run(12) == []
        operators.append(run.workloads["levels"])
    assert any(operator.raised for operator in operators)
    assert any("INVALID_UPDATE_VERSION" in operator.failures for operator in operators)
