"""Measures how much the seeds of `barnabas simulate --fresh` find. docs/internals/simulation.md has the results.

    python tools/search_strength/measure.py branches             the share of the branches that 300 seeds reach
    python tools/search_strength/measure.py mutations            which of 50 blind mutations they catch
    python tools/search_strength/measure.py mutations --draw 7 --only 3 18 --runs 300
    python tools/search_strength/measure.py faults               the time that they need for faults of our own

`branches` needs the package coverage, and is much faster from Python 3.14 on.

Each seed first runs without a change, and shows which of the changed statements it executes. Only those changes get a
run of their own. Read each survivor: it is harmless, or the simulator lacks a check, a fault or a workload.
"""

from __future__ import annotations

import argparse
import os
import resource
import sys
from collections import Counter
from collections.abc import Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from random import randrange
from typing import NamedTuple

from branches import print_branches
from mutations import draw
from own_faults import OWN_FAULTS

from barnabas.cli.simulate.command import Ask, fresh_seeds, run_seed
from barnabas.simulation.historic_bugs.source_changes import Change, applied, reached
from barnabas.simulation.report import Report

MEMORY = 4 << 30  # of a process: a mutation may allocate without end

Changes = Mapping[str, Sequence[Change]]


class Sweep(NamedTuple):
    """The runs of one seed."""

    clean: Report
    changed: dict[str, Report]


def sweep(seed: int, ask: Ask, changes: Changes) -> Sweep:
    """Run a seed as the code is, and then with each change that it reaches."""
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY, MEMORY))
    with reached(changes) as names:
        clean = run_seed(seed, ask)
    changed = {}
    for name in sorted(names) if clean.ok else ():
        with applied(changes[name]):
            changed[name] = run_seed(seed, ask)
    return Sweep(clean, changed)


def hunt(changes: Changes, titles: Mapping[str, str], arguments: argparse.Namespace) -> None:
    """Print each change when a seed fails with it, and at last those that have survived."""
    seeds, ask, living = iter(arguments.seeds), Ask(arguments.seconds), dict(changes)
    runs, differed, count, cpu_s = Counter[str](), Counter[str](), 0, 0.0
    running: set[Future[Sweep]] = set()
    with ProcessPoolExecutor(arguments.jobs) as pool:
        while True:
            wanted = {name: change for name, change in living.items() if runs[name] < arguments.runs}
            while wanted and len(running) < arguments.jobs and (seed := next(seeds, None)) is not None:
                running.add(pool.submit(sweep, seed, ask, wanted))
            if not running:
                break
            done, running = wait(running, return_when=FIRST_COMPLETED)
            for clean, changed in (each.result() for each in done):
                count, cpu_s = count + 1, cpu_s + clean.cpu_s
                if not clean.ok:
                    print(f"without a change, {clean.sentence()}", flush=True)
                for name, report in changed.items():
                    runs[name] += 1
                    differed[name] += report.trace != clean.trace
                    if not report.ok and living.pop(name, None):
                        how = f"{report.broken} in seed {report.seed}, after {count} seeds and {cpu_s:.0f} s"
                        print(f"caught {titles[name]}: {how}", flush=True)
    for name in living:
        print(f"SURVIVED {titles[name]}: reached by {runs[name]} seeds, changed {differed[name]} of them")
    print(f"{len(changes) - len(living)} of {len(changes)} caught by {count} seeds, which take {cpu_s:.0f} processor s")


def main() -> None:
    """Run the measure that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("measure", choices=("branches", "mutations", "faults"))
    parser.add_argument("--fresh", type=int, default=300, help="the most seeds")
    parser.add_argument("--seconds", type=float, default=20, help="of each run, as in `barnabas simulate`")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--draw", type=int, default=randrange(10**6), help="the same number gives the same mutations")
    parser.add_argument("--count", type=int, default=50, help="of the mutations")
    parser.add_argument("--only", nargs="+", metavar="NAME", help="the numbers of mutations, or the names of faults")
    parser.add_argument("--runs", type=int, default=sys.maxsize, help="give a change up after so many runs with it")
    arguments = parser.parse_args()
    arguments.seeds = fresh_seeds(arguments.fresh)
    if arguments.measure == "branches":
        print_branches(arguments.seeds, arguments.seconds, arguments.jobs)
        return
    changes, titles = OWN_FAULTS, {name: name for name in OWN_FAULTS}
    if arguments.measure == "mutations":
        print(f"--draw {arguments.draw}")
        drawn = draw(arguments.draw, arguments.count)
        changes = {name: [each.change] for name, each in drawn.items()}
        titles = {name: f"{name} {each.sentence}" for name, each in drawn.items()}
    if unknown := {*(arguments.only or ())} - changes.keys():
        parser.error(f"--only takes {', '.join(changes)}, not {min(unknown)}")
    hunt({name: changes[name] for name in arguments.only or changes}, titles, arguments)


if __name__ == "__main__":
    main()
