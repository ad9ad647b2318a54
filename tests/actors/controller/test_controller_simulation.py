"""Controllers on a network with faults, and with crashes. `BARNABAS_SEEDS=100:200` runs other seeds than the usual
few.
"""

from __future__ import annotations

import pytest

from barnabas.simulation.world.connections import Perfect
from support.seeds import seeds
from support.worlds.controller_world import LEAST_WORK, ControllerWorld


@pytest.mark.parametrize("seed", seeds(2, 5))
def test_controllers_keep_their_promises_in_a_hostile_world(seed: int) -> None:
    world = ControllerWorld(seed)
    outcome = world.run(30)
    print(world.swarm.describe())
    print("\n".join(str(fault) for fault in world.nemesis.log))
    assert outcome is None, outcome
    assert world.metadata.end >= LEAST_WORK, "a run that finishes no work is a failure"


def test_after_a_restart_an_edited_file_holds_and_of_different_ones_that_of_the_active_controller() -> None:
    world = ControllerWorld(1)
    world.world.network = Perfect()
    for file in ({"retention.ms": "1"}, {"retention.ms": "2"}, None):
        if file is not None:
            world.files.update(dict.fromkeys(world.files, file))
        else:
            world.files[2] = {"retention.ms": "3"}
        for name in world.names.values():
            if world.world.hosts[name].node is not None:
                world.world.crash(name)
            world.world.start(name)
        assert world.world.run_while(lambda: not world._agreed(), 15_000_000)
        for _ in range(4):
            active = world._images()[0].controller
            world.world.crash(f"b{active}")
            world.world.run_until(world.world.now + 2_000_000)
            world.world.start(f"b{active}")
            assert world.world.run_while(lambda: not world._agreed(), 15_000_000)
