"""The simulator finds every historic bug that is put back into the code, and names the broken promise.

Each directed scenario is harmless without its bug.
"""

from __future__ import annotations

import pytest

from barnabas.simulation.historic_bugs.bug_table import BUGS, Bug
from barnabas.simulation.historic_bugs.bugs import HUNTING, SECONDS, hunt, injected, rehearse, sweep
from barnabas.simulation.run import simulate
from barnabas.simulation.scenarios.replication import play

DIRECTED = {bug.scenario: bug for bug in BUGS if bug.scenario is not None}
EASY = ("ack-before-replication", "forget-epoch-zero", "forget-sequences", "read-uncommitted", "vote-before-durable")
"""Bugs that one seed finds. `barnabas simulate --bugs` searches for all bugs."""

REPLAYED = (
    *("ignore-divergence", "no-check-quorum", "zombies-commit"),
    *("corruption-is-a-torn-tail", "miss-tombstones", "marker-overtakes-verification"),
)
"""One bug of each part is a long test. The search plays the scenarios of the others, with and without their bugs."""


def tiered(bug: Bug) -> object:
    return pytest.param(bug, marks=pytest.mark.long if bug.name in REPLAYED else pytest.mark.search, id=bug.name)


@pytest.mark.parametrize("bug", [tiered(bug) for bug in BUGS if bug.scenario is not None])
def test_a_bug_that_is_put_back_is_found_by_its_scenario(bug: Bug) -> None:
    found = rehearse(bug)
    assert found.report is not None
    assert found.report.violations, f"{bug.name} went unnoticed in {found.runs} performances"
    assert found.found, f"{found.report.violations[0]}, expected one of {bug.invariants}"


@pytest.mark.long
def test_a_bug_that_is_put_back_is_found_by_seeds() -> None:
    [bug] = [bug for bug in BUGS if bug.name == "ack-before-replication"]
    found = hunt(bug, seeds=3, first=3)
    assert found.found, f"{bug.name} went unnoticed in {found.runs} seeds"


@pytest.mark.search
def test_long_turns_and_restarts_without_writes_show_a_follower_that_is_stuck() -> None:
    """About one seed in 30 finds the bug in this way."""
    with injected("early-fetch-is-lost"):
        reports = (simulate(seed, SECONDS, HUNTING) for seed in range(85, 185))
        found = next(report for report in reports if "after a restart without writes" in "".join(report.violations))
    assert found.swarm.times.turn_us > 0
    assert simulate(found.seed, SECONDS, HUNTING).ok


@pytest.mark.heavy
def test_a_seed_is_run_only_for_bugs_whose_code_it_reaches() -> None:
    """This seed has no groups, so it does not execute the code of coordinators."""
    swept = sweep(3, [*EASY, "unbounded-group", "no-sync-timer"])
    assert sorted(swept.found) == sorted(EASY)
    assert swept.simulated_s < 60  # the run without a bug, and five runs that ended early
    schedule = swept.found["read-uncommitted"].schedule
    assert schedule is not None
    assert schedule.bugs == ("read-uncommitted",)


@pytest.mark.parametrize("bug", [tiered(bug) for bug in DIRECTED.values()])
def test_a_scenario_does_no_harm_to_a_right_cluster(bug: Bug) -> None:
    assert bug.scenario is not None
    report = play(bug.scenario, 1, bug.stages)
    assert report.violations == []
