"""`simulate`: run the actors in a simulated cluster with faults. The same seed gives the same run."""

import argparse
import os
import sys
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from ..common.arguments import Commands, WrongUsage, add_json, positive, seconds, whole

if TYPE_CHECKING:
    from ...simulation.report import Report
    from ...simulation.run import Options, Simulation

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

    def replay(self, seed: int) -> str:
        """Return the command that repeats the run of a seed."""
        shapes = " --shapes usual" if self.usual else ""
        transactions = " --transactions" if self.transactions else ""
        voters = " --voters" if self.voters else ""
        return f"barnabas simulate --seed {seed} --seconds {self.seconds:g}{shapes}{transactions}{voters}"


def register(commands: Commands) -> None:
    simulate = commands.add_parser(
        "simulate",
        help="simulate clusters with faults of nodes, networks and disks",
        examples="""
            barnabas simulate --seed 7                        one run; the same seed gives the same run
            barnabas simulate --seeds 20 --seconds 30         many runs, on all cores
            barnabas simulate --fresh 20 --seconds 30         the same with seeds that nobody has run
            barnabas simulate --seed 7 --trace --node b1      print each message
            barnabas simulate --replay seed-7.jsonl           repeat a failed run from its schedule
            barnabas simulate --shrink seed-7.jsonl           find a smaller schedule that still fails
            barnabas simulate --bugs                          put historic bugs back one by one, and find each
        """,
    )
    which = simulate.add_mutually_exclusive_group()
    which.add_argument("--seed", type=whole, metavar="N", help="run this seed (default: 1)")
    which.add_argument("--seeds", type=several, metavar="N|A:B", help="run the seeds 1 to N, or A to B")
    which.add_argument("--fresh", type=positive, metavar="N", help="run N random seeds that nobody has run before")
    which.add_argument("--replay", metavar="FILE", help="run the schedule in a file")
    which.add_argument("--shrink", metavar="FILE", help="find the smallest part of a schedule that still fails")
    which.add_argument("--history", metavar="FILE", help="check a history of client operations (JSON lines)")
    which.add_argument(
        "--bug", metavar="NAME", help="put a historic bug back into the code, and search a seed that finds it"
    )
    which.add_argument("--bugs", action="store_true", help="do the same with every known bug")
    simulate.add_argument("--seconds", type=seconds, default=60.0, metavar="S", help="simulated time (default: 60)")
    simulate.add_argument(
        "--shapes",
        choices=("usual", "drawn"),
        default="drawn",
        help="the cluster: brokers and controllers drawn by the seed, or three nodes that are both (default: drawn)",
    )
    simulate.add_argument(
        "--transactions", action="store_true", help="give every seed transactions (default: about a third of them)"
    )
    simulate.add_argument(
        "--voters",
        action="store_true",
        help="let voters join, leave and lose disks in every seed, under a light load (default: in a tenth of them)",
    )
    simulate.add_argument("--jobs", type=positive, metavar="N", help="seeds at the same time (default: one per core)")
    simulate.add_argument(
        "--at-most", type=positive, default=2000, metavar="N", help="seeds to look for each bug in (default: 2000)"
    )
    simulate.add_argument("--save", metavar="DIR", default=".", help="directory for the schedules of failed runs")
    simulate.add_argument("--trace", action="store_true", help="print one run, one line for each message")
    simulate.add_argument("--node", metavar="NODE", help="with --trace: only this node, as in b1")
    simulate.add_argument("--partition", metavar="P", help="with --trace: only this partition, as in t0-0")
    add_json(simulate)
    simulate.set_defaults(run=run_simulate)


def several(text: str) -> range:
    """Parse a range of seeds: 1 to N, or A to B."""
    first, colon, last = text.partition(":")
    seeds = range(whole(first), whole(last) + 1) if colon else range(1, positive(first) + 1)
    if not seeds:
        raise argparse.ArgumentTypeError(f"{text!r} is not a range of seeds")
    return seeds


def fresh_seeds(count: int) -> range:
    """Draw a range of seeds. They have 15 digits, so two draws practically never meet, and JSON keeps them exact."""
    from secrets import randbelow

    first = 10**14 + randbelow(8 * 10**14)
    return range(first, first + count)


def run_simulate(arguments: argparse.Namespace) -> int:
    if arguments.bug is not None or arguments.bugs:
        from .bugs import run_bugs

        return run_bugs(arguments)
    if arguments.history is not None:
        from .history import judge_file

        return judge_file(arguments.history, as_json=arguments.json)
    if arguments.fresh is not None:
        arguments.seeds = fresh_seeds(arguments.fresh)
    if arguments.trace and (arguments.seeds is not None or arguments.json or arguments.shrink is not None):
        raise WrongUsage("--trace needs one --seed or --replay, and cannot be used with --json")
    if not arguments.trace and (arguments.node or arguments.partition):
        raise WrongUsage("--node and --partition need --trace")
    if arguments.shrink is not None:
        from .schedule import run_shrink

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
        from ...simulation.report import summary
        from ..common.output import as_json

        as_json(summary(reports))
    elif len(reports) > 1:
        print(f"{len(reports)} seeds, {failed} failed")
    return 1 if failed else 0


def _failure(report: "Report", ask: Ask, arguments: argparse.Namespace) -> str:
    """Print a failed run: its configuration, the violations with their times, and the commands that repeat it."""
    from .schedule import save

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
        from .schedule import play

        yield play(arguments.replay, ask)
        return
    if arguments.seeds is None:
        if not arguments.json:
            print(f"simulating {arguments.seconds:g} s of a cluster with faults", flush=True)
        yield _one(1 if arguments.seed is None else arguments.seed, ask)
        return
    seeds = arguments.seeds
    if not arguments.json:
        which = f"--seeds {seeds[0]}:{seeds[-1]}"
        print(f"simulating {len(seeds)} times {arguments.seconds:g} s of clusters with faults ({which})", flush=True)
    jobs = min(arguments.jobs or os.cpu_count() or 1, len(seeds))
    if jobs == 1:
        yield from (_one(seed, ask) for seed in seeds)
        return
    from concurrent.futures import ProcessPoolExecutor

    with ProcessPoolExecutor(jobs) as pool:
        yield from pool.map(_one, seeds, [ask] * len(seeds))


def _one(seed: int, ask: Ask) -> "Report":
    from ...simulation.run import Options, simulate

    always = "transactions" if ask.transactions else ""
    options = Options(clusters=not ask.usual, beyond=not ask.usual and not always, always=always, voters=VOTERS_SHARE)
    if ask.voters:
        options = Options(clusters=not ask.usual, workloads=("voters", always) if always else ("voters",))
    return told(ask, options, lambda told: simulate(seed, ask.seconds, told))


def told(ask: Ask, options: "Options", run: "Callable[[Options], Report]") -> "Report":
    """Run a seed. With --trace print its configuration first, and then every message."""
    from msgspec.structs import replace

    from ...simulation.run_transcript import Story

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
