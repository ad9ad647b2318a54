"""Measures how much the seeds of `barnabas simulate --fresh` find. docs/internals/simulation.md has the results.

    python tools/search_strength/measure.py branches             the share of the branches that 300 seeds reach
    python tools/search_strength/measure.py mutations            which of 50 blind mutations they catch
    python tools/search_strength/measure.py mutations --draw 7 --only 3 18 --runs 300
    python tools/search_strength/measure.py faults               the time that they need for faults of our own

`branches` needs the package coverage, and is much faster from Python 3.14 on.

Each seed first runs without a change, and shows which of the changed statements it executes. Only those changes get a
run. Read each survivor: it is harmless, or the simulator lacks a check, a fault or a workload.
"""

from __future__ import annotations

import argparse
import os
import resource
import sys
from collections import Counter, deque
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Executor, Future, ProcessPoolExecutor, wait
from random import randrange
from typing import Any, NamedTuple

from branches import print_branches
from mutations import draw
from own_faults import OWN_FAULTS

from barnabas.cli.common.arguments import positive
from barnabas.cli.simulate.command import Ask, fresh_seeds, run_seed
from barnabas.simulation.historic_bugs.source_changes import Change, applied, reached
from barnabas.simulation.report import Report

MEMORY = 4 << 30  # of a process: a mutation may allocate without end

Changes = Mapping[str, Sequence[Change]]


def run_clean(seed: int, ask: Ask, changes: Changes) -> tuple[Report, set[str]]:
    """Run a seed as the code is. Also return the names of the changes that it reaches."""
    with reached(changes) as names:
        return run_seed(seed, ask), names


def run_changed(seed: int, ask: Ask, change: Sequence[Change]) -> Report:
    """Run a seed with one change."""
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY, MEMORY))
    with applied(change):
        return run_seed(seed, ask)


class Trial(NamedTuple):
    """Changes that a seed reaches."""

    names: list[str]
    clean: Report
    seeds: int  # so far
    cpu_s: float  # that they take without a change


class Hunt:
    """Prints each change when a seed fails with it, and at last those that have survived."""

    def __init__(self, changes: Changes, titles: Mapping[str, str], most_runs: int) -> None:
        self._living, self._titles, self._most_runs = dict(changes), titles, most_runs
        self._runs, self._differed = Counter[str](), Counter[str]()
        self._trials: deque[Trial] = deque()
        self._count, self._cpu_s = 0, 0.0

    def run(self, seeds: Iterator[int], ask: Ask, jobs: int) -> None:
        total = len(self._living)
        running: dict[Future[Any], Trial | None] = {}
        with ProcessPoolExecutor(jobs) as pool:
            while True:
                while len(running) < jobs and (started := self._start(pool, seeds, ask)):
                    running.update([started])
                if not running:
                    break
                for done in wait(running, return_when=FIRST_COMPLETED).done:
                    if trial := running.pop(done):
                        self._tried(trial, done.result())
                    else:
                        self._reached(*done.result())
        for name in self._living:
            print(f"SURVIVED {self._titles[name]}: {self._runs[name]} runs, {self._differed[name]} of them differed")
        print(f"{total - len(self._living)} of {total} caught by {self._count} seeds, which take {self._cpu_s:.0f} s")

    def _start(self, pool: Executor, seeds: Iterator[int], ask: Ask) -> tuple[Future[Any], Trial | None] | None:
        wanted = {name: change for name, change in self._living.items() if self._runs[name] < self._most_runs}
        while self._trials:
            trial = self._trials.popleft()
            if changes := [change for name in trial.names for change in wanted.get(name, ())]:
                return pool.submit(run_changed, trial.clean.seed, ask, changes), trial
        seed = next(seeds, None) if wanted else None
        return None if seed is None else (pool.submit(run_clean, seed, ask, wanted), None)

    def _reached(self, clean: Report, names: set[str]) -> None:
        self._count, self._cpu_s = self._count + 1, self._cpu_s + clean.cpu_s
        if not clean.ok:
            print(f"without a change, {clean.sentence()}", flush=True)
            return
        # Changes that seldom alter a run share one, unless they replace the same text. If it differs, it is halved.
        seldom = (name for name in sorted(names & self._living.keys()) if 8 * self._differed[name] < self._runs[name])
        together = list({self._living[name][0].stands: name for name in seldom}.values())
        for group in (together, *([name] for name in sorted(names.difference(together)))):
            self._trials.append(Trial(group, clean, self._count, self._cpu_s))

    def _tried(self, trial: Trial, report: Report) -> None:
        differs = report.trace != trial.clean.trace or not report.ok
        if differs and len(trial.names) > 1:
            self._trials.extend(trial._replace(names=trial.names[half::2]) for half in (0, 1))
            return
        self._runs.update(trial.names)
        self._differed.update(trial.names if differs else ())
        if not report.ok and (name := trial.names[0]) in self._living:
            del self._living[name]
            how = f"{report.broken} in seed {report.seed}, after {trial.seeds} seeds and {trial.cpu_s:.0f} s"
            print(f"caught {self._titles[name]}: {how}", flush=True)


def main() -> None:
    """Run the measure that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("measure", choices=("branches", "mutations", "faults"))
    parser.add_argument("--fresh", type=positive, default=300, help="the most seeds")
    parser.add_argument("--seconds", type=float, default=20, help="of each run, as in `barnabas simulate`")
    parser.add_argument("--jobs", type=positive, default=os.cpu_count())
    parser.add_argument(
        "--draw", type=int, default=randrange(10**6), help="the same number and code give the same mutations"
    )
    parser.add_argument("--count", type=positive, default=50, help="of the mutations")
    parser.add_argument("--only", nargs="+", metavar="NAME", help="the numbers of mutations, or the names of faults")
    parser.add_argument(
        "--runs", type=positive, default=sys.maxsize, help="give a change up after so many runs with it"
    )
    arguments = parser.parse_args()
    seeds = fresh_seeds(arguments.fresh)
    if arguments.measure == "branches":
        print_branches(seeds, arguments.seconds, arguments.jobs)
        return
    changes, titles = OWN_FAULTS, {name: name for name in OWN_FAULTS}
    if arguments.measure == "mutations":
        print(f"--draw {arguments.draw}")
        drawn = draw(arguments.draw, arguments.count)
        changes = {name: [each.change] for name, each in drawn.items()}
        titles = {name: f"{name} {each.sentence}" for name, each in drawn.items()}
    if unknown := {*(arguments.only or ())} - changes.keys():
        parser.error(f"--only takes {', '.join(changes)}, not {min(unknown)}")
    hunt = Hunt({name: changes[name] for name in arguments.only or changes}, titles, arguments.runs)
    hunt.run(iter(seeds), Ask(arguments.seconds), arguments.jobs)


if __name__ == "__main__":
    main()
