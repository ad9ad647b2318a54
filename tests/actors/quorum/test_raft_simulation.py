"""Raft on a network with faults, and with crashes: checks invariants after every event, and convergence at the end.

`BARNABAS_SEEDS=100:200` runs those seeds instead of the usual few.
"""

from __future__ import annotations

import pytest

from support.seeds import seeds
from support.worlds.raft_world import RaftWorld


@pytest.mark.parametrize("seed", seeds(1, 12, also=4, long=True))  # three voters, and five
def test_a_quorum_keeps_its_promises_in_a_hostile_world(seed: int) -> None:
    world = RaftWorld(seed, voters=5 if seed % 5 == 4 else 3)
    outcome = world.run(20)
    print(outcome.swarm.describe())
    print("\n".join(outcome.faults))
    assert outcome.violation is None, outcome.violation
    assert outcome.committed >= 50, "a run that finishes no work is a failure"
