"""`simulate`: run the actors in a simulated cluster with faults. The same seed gives the same run."""

import argparse
import os
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from secrets import randbelow
from typing import NamedTuple

from msgspec.structs import replace

from ...simulation.never_happened import never_happened
from ...simulation.profiles import profile_of
from ...simulation.report import Report, summary
from ...simulation.run import Options, Simulation, simulate
from ...simulation.run_transcript import Story
from ..common.arguments import WrongUsage
from ..common.output import as_json
from .bugs import run_bugs
from .history import judge_file
from .schedule import play, run_shrink, save

VOTERS_SHARE = 0.1


class Ask(NamedTuple):
    """The options for each seed. They are sent to other processes."""

    seconds: float
    usual: bool = False  # `--shapes usual`
    aloud: bool = False  # print the run while it happens
    trace: bool = False
    node: str | None = None
    partition: str | None = None
    transactions: bool = False
    voters: bool = False
    profile: str | None = None

    def replay(self, seed: int) -> str:
        """Return the command that repeats the run of a seed."""
        shapes = " --shapes usual" if self.usual else ""
        transactions = " --transactions" if self.transactions else ""
        voters = " --voters" if self.voters else ""
        profile = f" --profile {self.profile}" if self.profile else ""
        return f"barnabas simulate --seed {seed} --seconds {self.seconds:g}{shapes}{transactions}{voters}{profile}"


def fresh_seeds(count: int) -> range:
    """Draw a range of seeds. They have 15 digits, so two draws practically never meet, and JSON keeps them exact."""
    first = 10**14 + randbelow(8 * 10**14)
    return range(first, first + count)


def run_simulate(arguments: argparse.Namespace) -> int:
    if arguments.bug is not None or arguments.bugs:
        return run_bugs(arguments)
    if arguments.history is not None:
        return judge_file(arguments.history, as_json=arguments.json)
    if arguments.fresh is not None:
        arguments.seeds = fresh_seeds(arguments.fresh)
    if arguments.trace and (arguments.seeds is not None or arguments.json or arguments.shrink is not None):
        raise WrongUsage("--trace needs one --seed or --replay, and cannot be used with --json")
    if not arguments.trace and (arguments.node or arguments.partition):
        raise WrongUsage("--node and --partition need --trace")
    if arguments.profile and (arguments.transactions or arguments.voters or arguments.shapes == "usual"):
        raise WrongUsage(
            "--profile chooses the cluster and the workloads, so leave out --shapes, --transactions and --voters"
        )
    if arguments.shrink is not None:
        return run_shrink(arguments.shrink)
    ask = Ask(
        arguments.seconds,
        arguments.shapes == "usual",
        arguments.seeds is None and not arguments.json,
        arguments.trace,
        arguments.node,
        arguments.partition,
        arguments.transactions,
        arguments.voters,
        arguments.profile,
    )
    reports: list[Report] = []
    for report in _reports(arguments, ask):
        reports.append(report)
        if not report.ok:
            failure = _failure(report, ask, arguments)
            print(failure, file=sys.stderr if arguments.json else sys.stdout, flush=True)
        elif not arguments.json:
            print(report.sentence(), flush=True)
    failed = sum(not report.ok for report in reports)
    if arguments.json:
        as_json({**summary(reports), "never_happened": never_happened(reports)._asdict()})
    else:
        if len(reports) > 1:
            print(f"{len(reports)} seeds, {failed} failed")
        if arguments.fresh is not None:
            print(never_happened(reports).text())
    return 1 if failed else 0


def _failure(report: "Report", ask: Ask, arguments: argparse.Namespace) -> str:
    """Print a failed run: its configuration, the violations with their times, and the commands that repeat it."""
    lines = [report.sentence()]
    lines += [f"  {violation}" for violation in report.violations[1:20]]
    if not ask.aloud:
        lines.append(report.swarm.describe())
    lines += ["  last faults", *(f"    {fault}" for fault in report.log[-8:])]
    if arguments.replay is not None:
        return "\n".join(lines)
    path = save(report, arguments.save)
    lines.append(f"  again:  {ask.replay(report.seed)}")
    lines.append(f"  read:   {ask.replay(report.seed)} --trace [--node b1] [--partition t0-0]")
    lines.append(f"  keep:   barnabas simulate --replay {path}")
    lines.append(f"  shrink: barnabas simulate --shrink {path}")
    return "\n".join(lines)


def _reports(arguments: argparse.Namespace, ask: Ask) -> "Iterator[Report]":
    if arguments.replay is not None:
        yield play(arguments.replay, ask)
        return
    if arguments.seeds is None:
        if not arguments.json:
            print(f"simulating {arguments.seconds:g} s of a cluster with faults", flush=True)
        yield run_seed(1 if arguments.seed is None else arguments.seed, ask)
        return
    seeds = arguments.seeds
    if not arguments.json:
        which = f"--seeds {seeds[0]}:{seeds[-1]}"
        print(f"simulating {len(seeds)} times {arguments.seconds:g} s of clusters with faults ({which})", flush=True)
    jobs = min(arguments.jobs or os.cpu_count() or 1, len(seeds))
    if jobs == 1:
        yield from (run_seed(seed, ask) for seed in seeds)
        return
    with ProcessPoolExecutor(jobs) as pool:
        yield from pool.map(run_seed, seeds, [ask] * len(seeds))


def run_seed(seed: int, ask: Ask) -> "Report":
    """Run a seed as the command does."""
    always = "transactions" if ask.transactions else ""
    options = Options(clusters=not ask.usual, beyond=not ask.usual and not always, always=always, voters=VOTERS_SHARE)
    if ask.voters:
        options = Options(clusters=not ask.usual, workloads=("voters", always) if always else ("voters",))
    elif not (ask.usual or always) and (profile := ask.profile or profile_of(seed)):
        options = Options(profile=profile)
    return told(ask, options, lambda told: simulate(seed, ask.seconds, told))


def told(ask: Ask, options: "Options", run: "Callable[[Options], Report]") -> "Report":
    """Run a seed. With --trace print its configuration first, and then every message."""
    stories: list[Story] = []

    def start(simulation: "Simulation") -> None:
        if ask.aloud:  # printed first, so that it is known even if the run fails
            print(simulation.swarm.describe(), flush=True)
        if ask.trace:
            stories.append(Story(simulation, print, ask.node, ask.partition))

    report = run(replace(options, on_start=start))
    for story in stories:
        story.finish()
    schedule = None if report.ok else report.schedule
    return replace(report, history=[], schedule=schedule)  # do not send large unused data between processes
