"""Groups that delay their next assignment keep every promise in a simulation with faults, and need fewer assignments.

Real groups do this when they are large (`GroupCoordinatorSettings.small_group`). Here a group of five waits for up to
750 ms. Members join, leave and die, and coordinators change, while an assignment is due.
"""

from __future__ import annotations

import pytest

from barnabas.simulation.run import Options, simulate
from support.seeds import LIGHT

WAITS = {"members": 5, "static": 0.3, "silent": 0.3, "churn_us": 700_000, "small_group": 1}


@pytest.mark.parametrize(
    ("seed", "assignor"),
    [(1, "uniform"), (2, "leader"), (3, "range")],
)
@pytest.mark.heavy
def test_a_group_may_wait_for_its_next_assignment(seed: int, assignor: str) -> None:
    figures = {"groups": {**WAITS, "interval_per_member_ms": 150, "assignor": assignor, "max_members": 1_000}}
    report = simulate(seed, 15, Options(shape=LIGHT, workloads=("groups",), figures=figures))
    assert report.violations == []
    happened = report.happened
    changes = happened.get("MemberJoined", 0) + happened.get("MemberGone", 0)
    assert assignor == "leader" or 0 < happened["GroupAssigned"] < changes, happened
