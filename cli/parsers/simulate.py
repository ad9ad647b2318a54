"""The options of `simulate`."""

import argparse

from ..common.arguments import Commands, add_json, positive, seconds, whole
from . import on_demand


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
        "--transactions", action="store_true", help="give every seed transactions (default: about a quarter of them)"
    )
    simulate.add_argument(
        "--voters",
        action="store_true",
        help="let voters join, leave and lose disks in every seed, under a light load (default: a tenth of full runs)",
    )
    simulate.add_argument(
        "--profile",
        choices=("quorum", "replication", "compaction", "groups", "transactions", "backups"),
        help="make every seed a small run whose faults aim at this part (default: even seeds take five in turn)",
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
    simulate.set_defaults(run=on_demand("simulate.command", "run_simulate"))


def several(text: str) -> range:
    """Parse a range of seeds: 1 to N, or A to B."""
    first, colon, last = text.partition(":")
    seeds = range(whole(first), whole(last) + 1) if colon else range(1, positive(first) + 1)
    if not seeds:
        raise argparse.ArgumentTypeError(f"{text!r} is not a range of seeds")
    return seeds
