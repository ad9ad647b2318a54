"""`simulate --bug NAME` and `simulate --bugs`: put historic bugs back, and check that seeds find them."""

import argparse
import os
import sys
from collections import deque
from collections.abc import Collection, Iterator
from concurrent.futures import Future, ProcessPoolExecutor
from pathlib import Path
from statistics import median

from msgspec.structs import replace

from ...simulation.historic_bugs.bug_table import BUGS
from ...simulation.historic_bugs.bugs import Hunt, Sweep, hunt, known, named, rehearse, sweep
from ..common.arguments import WrongUsage
from ..common.output import as_json, table


def run_bugs(arguments: argparse.Namespace) -> int:
    """Search for one bug or all of them. Return 1 if one is not found."""
    if arguments.trace or arguments.node or arguments.partition or arguments.shapes != "drawn":
        raise WrongUsage("--bug and --bugs choose their own runs; do not give --trace, --node, --partition or --shapes")
    wanted = [bug.name for bug in BUGS]
    if arguments.bug is not None:
        if named(arguments.bug) is None:
            raise WrongUsage(f"there is no bug {arguments.bug!r}; there are {known()}")
        wanted = [arguments.bug]
    hunts: list[Hunt] = []
    for each in _hunts(wanted, arguments):
        hunts.append(each)
        if not arguments.json:
            print(_line(each), flush=True)
        elif len(wanted) > 1:
            print(_line(each), file=sys.stderr, flush=True)
        report = each.report
        saved = each.found and arguments.bug is not None and not each.bug.rare  # a scenario records no schedule
        if saved and report is not None and report.schedule is not None:
            path = Path(arguments.save) / f"{each.bug.name}.jsonl"
            path.write_bytes(report.schedule.dump())
            if not arguments.json:
                print(f"{report.violations[0]}\nshrink: barnabas simulate --shrink {path}")
    hunts.sort(key=lambda hunt: wanted.index(hunt.bug.name))
    if arguments.json:
        as_json([_as_row(found) for found in hunts])
    elif len(hunts) > 1:
        table(
            ("BUG", "WHAT IT WAS", "HISTORY", "FOUND BY", "SEEDS"),
            [(h.bug.name, h.bug.what, h.bug.history, _by(h), _seeds(h)) for h in hunts],
        )
        seeds = [hunt.runs for hunt in hunts if hunt.found and not hunt.bug.rare]
        directed = sum(hunt.found and hunt.bug.rare for hunt in hunts)
        how = f"{len(seeds)} in {median(seeds or [0]):g} seeds in the median, {directed} by their scenarios"
        print(f"{len(seeds) + directed} of {len(hunts)} found: {how}")
    return 0 if all(found.found for found in hunts) else 1


def _hunts(names: list[str], arguments: argparse.Namespace) -> "Iterator[Hunt]":
    """Yield the results as bugs are found, and at the end those that were not found."""
    bugs = {name: bug for name in names if (bug := named(name)) is not None}
    for name in [name for name, bug in bugs.items() if bug.rare]:
        yield rehearse(bugs.pop(name))
    if len(bugs) <= 1:
        yield from (hunt(bug, arguments.at_most) for bug in bugs.values())
        return
    jobs = arguments.jobs or os.cpu_count() or 1
    for swept in _sweeps(bugs, arguments.at_most, jobs):
        for name, report in swept.found.items():
            if name in bugs:
                yield Hunt(bugs.pop(name), swept.seed, True, report)
    yield from (Hunt(bug, arguments.at_most, False, None) for bug in bugs.values())


def _sweeps(left: "Collection[str]", seeds: int, jobs: int) -> "Iterator[Sweep]":
    """Run the seeds in order, each with the bugs that are still `left` at its start."""
    if jobs == 1:
        for seed in range(1, seeds + 1):
            if left:
                yield _sweep(seed, [*left])
        return
    with ProcessPoolExecutor(jobs) as pool:
        coming: deque[Future[Sweep]] = deque()
        for seed in range(1, seeds + 1):
            if not left:
                break
            coming.append(pool.submit(_sweep, seed, [*left]))
            if len(coming) == jobs:
                yield coming.popleft().result()
        yield from (future.result() for future in coming)


def _sweep(seed: int, names: list[str]) -> "Sweep":
    """Run one seed. Return the result without large unused data, because it is sent between processes."""
    swept = sweep(seed, names)
    return replace(swept, found={name: replace(report, history=[]) for name, report in swept.found.items()})


def _by(hunt: "Hunt") -> str:
    return hunt.report.broken if hunt.found and hunt.report is not None else "NOT FOUND"


def _seeds(hunt: "Hunt") -> int | str:
    return "scenario" if hunt.bug.rare else hunt.runs


def _line(hunt: "Hunt") -> str:
    where = "its scenario" if hunt.bug.rare else f"{hunt.runs} seeds"
    how = f"found by {_by(hunt)} in {where}" if hunt.found else f"not found in {where}"
    return f"{hunt.bug.name}: {how}"


def _as_row(found: "Hunt") -> dict[str, object]:
    report = found.report
    return {
        "bug": found.bug.name,
        "what": found.bug.what,
        "history": found.bug.history,
        "row": found.bug.row,
        "found": found.found,
        "by": report.broken if report is not None else "",
        "scenario": found.bug.rare,
        "seeds": found.runs,
        "seed": report.seed if report is not None else None,
        "violations": report.violations[:3] if report is not None else [],
    }
