"""Puts historic bugs back into the code, to test that the simulator finds them.

A checker that has never failed proves nothing. `bug_table` describes each bug, and `bug_sources` has its source code.
`hunt` searches for one bug: it runs seeds until one of them violates an invariant with the bug, but not without it. All
searches use the same options, but a bug may name the workload that it needs. Most bugs also have a directed
scenario, which triggers the bug quickly.

`sweep` searches for many bugs with the same seed. It first runs the seed without any bug, and notes which of the
changed statements are executed. A bug whose statements are not executed cannot change the run, so this run is skipped.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import msgspec
from msgspec.structs import replace

from ..report import Report
from ..run import Options, simulate
from ..scenarios.replication import play
from ..swarm import Settings
from .bug_sources import BUG_SOURCES
from .bug_table import BUGS, Bug
from .source_changes import applied, reached

SEEDS = 2000
SECONDS = 12.0
FIGURES: dict[str, Settings] = {
    "groups": {"members": 4, "classic": 2, "weight": 40_000, "silent": 0.5, "keep_us": 150_000},
    "changes": {"every_us": 300_000, "drains": False},
    "table": {
        "segment_bytes": 1500,
        "delete_retention_ms": 0,
        "min_compaction_lag_ms": 0,
        "dirty_ratio": 0.0,
        "keys": 5,
        "deletes": 0.4,
        "turnover": 12,
        "every_ms": 40,
        "retention_bytes": -1,
    },
    "expiring": {"segment_bytes": 500, "retention_bytes": 0, "value_bytes": 100, "every_ms": 30},
    "levels": {"every_us": 300_000, "old_share": 0.0, "forgets": True},
    "voters": {"every_us": 200_000, "disks": 0.1, "aimed": 0.5},
    "transactions": {"every_us": 150_000, "writers": 2, "trouble": 0.3, "delete_retention_ms": 0},
}
"""Fixed settings of workloads. Random settings would make some necessary conditions rare: here members commit often,
and cleaners never wait.
"""

HUNTING = Options(intense=True, converge_s=20.0, figures=FIGURES)
"""The options of searches. Many short runs of small clusters find more bugs than a few long runs."""

PERFORMANCES = 5
"""How often a scenario is played, each time with other sizes and delays. Some bugs only appear with certain batch
boundaries.
"""


class Hunt(msgspec.Struct, frozen=True):
    """The result of a search for one bug."""

    bug: Bug
    runs: int  # the number of seeds, or of plays of the scenario
    found: bool
    report: Report | None  # the report of the last run; None if `sweep` did not find the bug


class Sweep(msgspec.Struct, frozen=True):
    """The bugs that one seed finds."""

    seed: int
    found: dict[str, Report]  # the report for each bug that was found; without the bug, the seed violates nothing
    simulated_s: float  # the simulated time of all runs together


def named(name: str) -> Bug | None:
    """Return the bug with this name, or None."""
    return next((bug for bug in BUGS if bug.name == name), None)


@contextmanager
def injected(*names: str) -> Iterator[None]:
    """Execute a block with these bugs in the code."""
    with applied([change for name in names for change in BUG_SOURCES[name]]):
        yield


def sweep(seed: int, names: Sequence[str]) -> Sweep:
    """Run a seed without any bug, and then once with each of these bugs. If the run without bugs fails, no bug counts
    as found.
    """
    simulated_s, found = 0.0, {}
    by_workload: dict[str, list[str]] = {}
    for bug in filter(None, map(named, names)):
        by_workload.setdefault(bug.workload, []).append(bug.name)
    for workload, sought in sorted(by_workload.items()):
        options, seconds = hunting(workload), _seconds(workload)
        with reached({name: BUG_SOURCES[name] for name in sought}) as concerned:
            clean = simulate(seed, seconds, options)
        simulated_s += clean.simulated_s
        for name in [name for name in sought if clean.ok and name in concerned]:
            with injected(name):
                report = simulate(seed, seconds, options)
            simulated_s += report.simulated_s
            if not report.ok:
                found[name] = _blamed(report, name)
    return Sweep(seed, found, simulated_s)


def hunting(workload: str) -> Options:
    """Return the options of a search for the bugs that need this workload; "" for all other bugs."""
    if workload == "backups":
        return Options(profile="backups")
    return replace(HUNTING, workloads=(workload,)) if workload else HUNTING


def _seconds(workload: str) -> float:
    return 1.2 if workload == "backups" else SECONDS


def _blamed(report: Report, name: str) -> Report:
    """Add the bug's name to the schedule of the report."""
    if report.schedule is not None:
        report.schedule = replace(report.schedule, bugs=(name,))
    return report


def hunt(bug: Bug, seeds: int = SEEDS, first: int = 1) -> Hunt:
    """Run seeds with this bug until an invariant is violated. Seeds that also fail without the bug do not count."""
    seconds = _seconds(bug.workload)
    for number in range(1, seeds + 1):
        seed = first + number - 1
        with injected(bug.name):
            report = simulate(seed, seconds, hunting(bug.workload))
        found = not report.ok and simulate(seed, seconds, hunting(bug.workload)).ok
        if found or number == seeds:
            return Hunt(bug, number, found, _blamed(report, bug.name))
    raise AssertionError("at least one seed is run")


def rehearse(bug: Bug) -> Hunt:
    """Play the scenario of this bug until it violates one of the bug's invariants."""
    assert bug.scenario is not None, f"{bug.name} has no scenario"
    with injected(bug.name):
        for number in range(1, PERFORMANCES + 1):
            report = play(bug.scenario, number, bug.stages)
            if report.broken in bug.invariants or number == PERFORMANCES:
                return Hunt(bug, number, report.broken in bug.invariants, report)
    raise AssertionError("at least one performance is given")


def known() -> str:
    """Return the names of all bugs, for error messages."""
    return ", ".join(sorted(bug.name for bug in BUGS))
