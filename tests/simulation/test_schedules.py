"""Every stored schedule once broke a promise. The tests repeat it and check that no promise is broken now.

Each schedule was shrunk on the code with the bug; `docs/internals/simulation.md` describes this. To add one, put its
file below `tests/schedules`. The tests run it to its end, including the recovery and the final checks, which the
original run may not have reached.

A schedule is useful only while it still reaches the same situation. So each one must also break the same promise again
when its bug is put back.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest
from msgspec.structs import replace

from barnabas.simulation.fault import Fault
from barnabas.simulation.historic_bugs.bugs import injected
from barnabas.simulation.run import Options, replay
from barnabas.simulation.schedule import Schedule

SCHEDULES = sorted((Path(__file__).parents[1] / "schedules").glob("*.jsonl"))
CHANCES = 10
LARGEST = 60_000
"""The largest size of a schedule in bytes. Nobody can read a larger one."""

STORIES = (Path(__file__).parents[2] / "docs" / "internals" / "simulation.md").read_text()


@pytest.mark.long
@pytest.mark.parametrize("path", SCHEDULES, ids=lambda path: path.stem)
def test_what_once_broke_a_promise_breaks_none_any_more(path: Path) -> None:
    schedule = Schedule.read(path)
    report = replay(schedule)
    print(report.swarm.describe())
    print("\n".join(report.log))
    assert report.violations == []
    faults = [step.action for step in schedule.steps if isinstance(step.action, Fault)]
    struck = Counter(fault.kind for fault in faults if not fault.harmless)
    assert +Counter(report.faults) == struck, "every fault strikes: else the schedule leads somewhere else by now"


@pytest.mark.parametrize("path", SCHEDULES, ids=lambda path: path.stem)
@pytest.mark.heavy
def test_it_breaks_the_same_promise_with_its_bug(path: Path) -> None:
    """The schedule may need another seed for delays and elections after a change of the code."""
    schedule = Schedule.read(path)
    assert schedule.bugs, "a schedule names the bug that it found"
    seed = schedule.swarm.seed
    with injected(*schedule.bugs):
        for chance in (seed, *range(1000, 1000 + CHANCES)):
            played = replace(schedule, swarm=replace(schedule.swarm, seed=chance))
            if replay(played, Options(converge_s=20)).broken == schedule.found:
                return
    pytest.fail(f"it leads nowhere any more: find {schedule.found} anew, as docs/internals/simulation.md says")


@pytest.mark.parametrize("path", SCHEDULES, ids=lambda path: path.stem)
def test_a_schedule_that_is_kept_is_small_and_its_story_is_told(path: Path) -> None:
    assert path.stat().st_size <= LARGEST
    assert f"tests/schedules/{path.name}" in STORIES
