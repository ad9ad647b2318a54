"""`simulate --replay FILE` and `--shrink FILE`: repeat a failed run from its schedule, and find a smaller one."""

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from ...simulation.historic_bugs.bugs import injected
from ...simulation.report import Report
from ...simulation.run import Options, replay
from ...simulation.schedule import Schedule
from ...simulation.shrink import describe, faults_of, shrink
from ..common.arguments import WrongUsage

if TYPE_CHECKING:
    from .command import Ask


def save(report: "Report", directory: str) -> Path:
    """Write the schedule of a run to a file."""
    assert report.schedule is not None
    path = Path(directory) / f"seed-{report.seed}.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(report.schedule.dump())
    return path


def play(path: str, ask: "Ask") -> "Report":
    """Run the schedule in a file, with the bugs that it names."""
    from .command import told

    schedule = _read(path)
    with injected(*schedule.bugs):
        return told(ask, Options(), lambda options: replay(schedule, options))


def run_shrink(path: str) -> int:
    """Shrink the schedule in a file, and write the result to another file beside it. Return 1 if the schedule does not
    fail.
    """
    schedule = _read(path)
    print(describe(schedule), flush=True)
    shrunk = shrink(schedule, partial(print, flush=True), around=lambda: injected(*schedule.bugs))
    if shrunk is None:
        print("this schedule does not fail: there is nothing to shrink")
        return 1
    target = Path(path).with_suffix(".small.jsonl")
    target.write_bytes(shrunk.schedule.dump())
    print("\n".join(faults_of(shrunk.schedule)))
    print(f"{shrunk.report.violations[0]}\n{target}")
    return 0


def _read(path: str) -> "Schedule":
    try:
        return Schedule.read(Path(path))
    except OSError as error:
        raise WrongUsage(f"{path} cannot be read: {error.strerror}") from None
    except ValueError as error:
        raise WrongUsage(f"{path} is not a schedule: {error}") from None
