"""Voters change under random faults, and seeds find each historic bug of such changes."""

from __future__ import annotations

import pytest

from barnabas.simulation.historic_bugs.bugs import SECONDS, hunting, injected, named
from barnabas.simulation.run import Options, replay, simulate

FIRST_SEEDS = {
    "voters-from-commit": 1,
    "two-voter-changes": 1,
    "voter-change-before-epoch": 17,
    "progress-by-id": 1,
    "no-vote-for-strangers": 6,
    "voters-survive-truncation": 5,
    "snapshot-without-voters": 1,
    "level-while-down": 1,
}
"""Where the search begins: a seed that found the bug when this was written."""


@pytest.mark.long
def test_voters_change_under_faults_and_the_schedule_replays() -> None:
    report = simulate(3, 8, hunting("voters"))
    assert report.violations == []
    assert min(report.premises.get(name, 0) for name in ("Q1", "Q2", "Q3", "Q4")) > 0
    assert report.schedule is not None
    again = replay(report.schedule)
    assert (again.violations, again.faults) == ([], report.faults)
    assert again.premises["Q1"] > 0


def test_a_share_of_the_seeds_changes_voters() -> None:
    for share in (0.0, 1.0):
        report = simulate(1, 0, Options(voters=share, settle=False))
        assert ("voters" in report.swarm.workloads) == bool(share)


@pytest.mark.parametrize(("name", "first"), FIRST_SEEDS.items())
@pytest.mark.search
def test_seeds_find_the_bug(name: str, first: int) -> None:
    bug = named(name)
    assert bug is not None
    with injected(name):
        reports = (simulate(seed, SECONDS, hunting(bug.workload)) for seed in range(first, first + 60))
        assert any(report.broken in bug.invariants for report in reports)
