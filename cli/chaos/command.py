"""`chaos`: inject a single fault into a running cluster, or run a scenario in a new cluster."""

import argparse
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from ..common.arguments import Commands, Parser, WrongUsage, add_data, add_json, data_of, positive, seconds, whole
from ..common.partition_arguments import name, place
from . import protocol

if TYPE_CHECKING:
    from ...cluster.faults.injector import FaultInjector, NodeFault
    from .verdict import RunVerdict

RUNS = "barnabas-chaos"

EXAMPLES = """
    barnabas chaos kill leader:orders/0       kill -9 of the node that leads partition 0 of orders
    barnabas chaos stop controller            SIGSTOP: it does nothing, but its connections stay open
    barnabas chaos cut 1 2                    messages from node 1 no longer reach node 2
    barnabas chaos heal                       undo all faults
    barnabas chaos list                       the scenarios that come with Barnabas
    barnabas chaos run kill-leader            run one of them in a new cluster, and judge the result
    barnabas chaos run random --seconds 120 --seed 7 --json    random faults, the same ones for each seed
"""
NOTES = """A target is a node's id, leader:TOPIC/PARTITION, follower:TOPIC/PARTITION (in sync), replica:TOPIC/PARTITION
(any replica that is not the leader), coordinator:GROUP, transaction:ID (its coordinator), controller, broker (one that
is not a controller), producer, consumer, registry or random."""

VERBS = {
    "kill": "kill a node (kill -9)",
    "stop": "pause a node (SIGSTOP): it does nothing, but its connections stay open",
    "continue": "continue a paused node (SIGCONT)",
    "restart": "shut down a node, and start it again",
    "isolate": "drop all messages between a node and the others",
    "cut": "drop messages from one node to another",
    "slow": "delay all messages to and from a node",
    "reset": "close a node's connections to the others; it may reconnect",
    "fill-disk": "simulate a nearly full disk at a node",
    "slow-disk": "make each flush of a node slower",
    "hang-disk": "let a node's flushes never end",
    "fail-disk": "make a node's next flush fail, which ends the node",
    "clock": "make a node's wall clock wrong",
    "corrupt": "flip two bits in a log on a node's disk",
    "wipe": "kill a node and remove its data",
}

AT = {  # targets for the examples
    "stop": "controller",
    "continue": "2",
    "restart": "2",
    "cut": "1 2 --both",
    "slow": "2 --delay-ms 100 --jitter-ms 50",
    "reset": "random",
    "fill-disk": "follower:orders/0 --left-mb 10",
    "slow-disk": "2 --delay-ms 500",
    "clock": "2 --offset 3600",
    "corrupt": "follower:orders/0 orders/0",
    "wipe": "broker",
}


def register(commands: Commands) -> None:
    chaos = commands.add_parser(
        "chaos",
        help="inject faults into a cluster, and check that it keeps its promises",
        examples=EXAMPLES,
        notes=NOTES,
    )
    verbs = chaos.add_subparsers(metavar="COMMAND", required=True, title="commands")
    assert isinstance(verbs, Commands), "argparse returns our subclass"
    for verb, told in VERBS.items():
        example = f"barnabas chaos {verb} {AT.get(verb, 'leader:orders/0')}"
        _blow(verbs.add_parser(verb, help=told, examples=example, notes=NOTES), verb)
    protocol.register(verbs)
    heal = verbs.add_parser(
        "heal", help="undo all faults: continue, reconnect and restart nodes", examples="barnabas chaos heal"
    )
    add_data(heal)
    heal.set_defaults(run=run_heal)
    listing = verbs.add_parser(
        "list", help="list the scenarios that come with Barnabas", examples="barnabas chaos list --json"
    )
    add_json(listing)
    listing.set_defaults(run=run_list)
    run = verbs.add_parser(
        "run",
        help="run a scenario in a new cluster, and judge the result",
        examples="""
            barnabas chaos run kill-leader
            barnabas chaos run random --seconds 120 --seed 7 --json    random faults, the same ones for each seed
        """,
    )
    run.add_argument("scenario", metavar="SCENARIO", help="a name (`barnabas chaos list`) or a TOML file")
    run.add_argument("--seed", type=whole, metavar="N", help="seed that chooses the faults (default: random)")
    run.add_argument(
        "--seconds", type=seconds, metavar="S", help="how long to inject faults (default: as in the scenario)"
    )
    run.add_argument("--out", metavar="DIR", help=f"directory for history, events and verdict (default: {RUNS}/...)")
    run.add_argument("--keep", action="store_true", help="keep the nodes' data directories even after a good run")
    add_json(run)
    run.set_defaults(run=run_scenario)


def _blow(parser: Parser, verb: str) -> None:
    parser.add_argument("target", metavar="TARGET", help="a node's id, leader:TOPIC/P, controller, random ...")
    if verb == "cut":
        parser.add_argument(
            "other", metavar="OTHER", nargs="?", help="the node that gets no messages (default: all others)"
        )
        parser.add_argument("--both", action="store_true", help="also drop messages in the other direction")
        parser.add_argument("--deaf", action="store_true", help="drop only messages to the target, not from it")
    elif verb == "slow":
        parser.add_argument("--delay-ms", type=positive, default=100, metavar="N", help="default: 100")
        parser.add_argument(
            "--jitter-ms", type=whole, default=0, metavar="N", help="random additional delay up to this (default: 0)"
        )
        parser.add_argument(
            "--bytes-per-s", type=whole, default=0, metavar="N", help="limit of bytes per second (default: none)"
        )
    elif verb == "fill-disk":
        parser.add_argument("--left-mb", type=whole, default=32, metavar="N", help="free megabytes (default: 32)")
    elif verb == "slow-disk":
        parser.add_argument(
            "--delay-ms", type=positive, default=200, metavar="N", help="additional time per file (default: 200)"
        )
    elif verb == "hang-disk":
        parser.add_argument("--all-calls", action="store_true", help="also writes and reads, which block the node")
    elif verb == "clock":
        parser.add_argument("--offset", type=float, required=True, metavar="SECONDS", help="for example 3600 or -2.5")
    elif verb == "corrupt":
        parser.add_argument("partition", metavar="TOPIC:PARTITION", help="the partition, for example orders:0")
    parser.add_argument("--seed", type=whole, default=None, metavar="N", help="seed for random targets")
    add_data(parser)
    parser.set_defaults(run=run_blow, verb=verb)


# --- One blow ---


def run_blow(arguments: argparse.Namespace) -> int:
    from random import Random

    from ...client import Admin
    from ...cluster.directory.discovery import find
    from ...cluster.directory.own_secrets import own_access
    from .targets import FaultTarget, parse, resolve

    formatted = find(data_of(arguments))
    injector = _injector(arguments)
    targets = [parse(text) for text in (arguments.target, getattr(arguments, "other", None)) if text]
    for target in targets:
        if not isinstance(target, FaultTarget):
            raise WrongUsage(target)
    chance = Random(arguments.seed)
    with Admin(own_access(formatted)) as admin:
        nodes = [resolve(target, injector, admin, chance) for target in targets if isinstance(target, FaultTarget)]
    if arguments.verb == "continue":
        from ...cluster.faults.injector import NodeFault

        done = injector.undo(NodeFault("stop", nodes[0]))
        print(done or f"node {nodes[0]} is not running: `barnabas chaos heal` starts it again")
        return 0 if done else 1
    print(injector.inject(_made(arguments, nodes, chance.getrandbits(32))))
    return 0


def _made(arguments: argparse.Namespace, nodes: list[int], seed: int) -> "NodeFault":
    from ...cluster.faults.injector import ALL_NODES, NodeFault

    partition: str = getattr(arguments, "partition", "")
    return NodeFault(
        arguments.verb,
        nodes[0],
        nodes[1] if len(nodes) > 1 else ALL_NODES,
        getattr(arguments, "both", False),
        getattr(arguments, "deaf", False),
        delay_ms=getattr(arguments, "delay_ms", 0),
        jitter_ms=getattr(arguments, "jitter_ms", 0),
        bytes_per_s=getattr(arguments, "bytes_per_s", 0),
        left_bytes=getattr(arguments, "left_mb", 0) * 1_000_000,
        offset_ms=int(getattr(arguments, "offset", 0.0) * 1000),
        partition=name(place(partition)) if partition else "",
        seed=seed,
        all_calls=getattr(arguments, "all_calls", False),
    )


def run_heal(arguments: argparse.Namespace) -> int:
    for sentence in _injector(arguments).heal() or ["there are no faults to undo"]:
        print(sentence)
    return 0


def _injector(arguments: argparse.Namespace) -> "FaultInjector":
    """Return the injector for the cluster of the data directory. It starts nodes as `barnabas restart` does."""

    from ...cluster.directory.discovery import existing
    from ...cluster.faults.injector import FaultInjector
    from ..nodes import restart_in_a_child

    formatted = existing(data_of(arguments))

    def start(nodes: Sequence[int]) -> None:
        for node in nodes:
            restart_in_a_child(formatted.directory, node)

    return FaultInjector(formatted, start)


# --- Scenarios ---


def run_list(arguments: argparse.Namespace) -> int:
    from ..common.output import as_json, table
    from .scenario import load, shipped

    scenarios = [load(name) for name in shipped()]
    if arguments.json:
        as_json([{"name": scenario.name, "title": scenario.title} for scenario in scenarios])
    else:
        table(("SCENARIO", "WHAT IT DOES"), [(scenario.name, scenario.title) for scenario in scenarios])
    return 0


def run_scenario(arguments: argparse.Namespace) -> int:
    import secrets

    from ..bench import need_confluent_kafka
    from ..common.output import as_json
    from .run import new_directory, run
    from .scenario import load

    scenario = load(arguments.scenario)
    if scenario.pipeline.count:
        need_confluent_kafka()
    if arguments.seconds is not None:
        scenario = scenario.lasting(arguments.seconds)
    seed = secrets.randbelow(1_000_000) if arguments.seed is None else arguments.seed
    directory = Path(arguments.out) if arguments.out else new_directory(scenario.name, Path(RUNS))
    if directory.exists():
        raise WrongUsage(f"`{directory}` exists already, expected a directory that can be made for this run")
    if not arguments.json:
        print(f"{scenario.name}: {scenario.title} (seed {seed})", flush=True)
    verdict = run(scenario, seed, directory, _progress(quiet=arguments.json), keep=arguments.keep)
    if arguments.json:
        as_json(verdict)
    else:
        _show(verdict)
    return 0 if verdict.valid else 1


def _progress(*, quiet: bool) -> "Callable[[str], None]":
    """Return where the sentences of a run go: with --json to standard error, and only if that is a terminal."""

    def say(sentence: str) -> None:
        if not quiet:
            print(sentence, flush=True)
        elif sys.stderr.isatty():
            print(sentence, file=sys.stderr, flush=True)

    return say


def _show(verdict: "RunVerdict") -> None:
    from ..common.output import table

    print()
    table(
        ("FAULT", "NODE", "AIMED AT", "AT", "NOTICED", "NEXT ACK", "FIRST REACTION"),
        [
            (
                blow.do,
                blow.node or "-",
                blow.target or "-",
                f"{blow.at_s:.1f} s",
                "-" if blow.detected_ms is None else f"{blow.detected_ms} ms",
                "none" if blow.next_ack_ms is None else f"{blow.next_ack_ms:.0f} ms",
                blow.noticed_as or "-",
            )
            for blow in verdict.blows
        ],
    )
    print()
    table(
        ("CHECK", "HOLDS", "FOUND"),
        [(claim.name, "yes" if claim.holds else "NO", claim.found) for claim in verdict.claims],
    )
    print()
    print(
        f"sent {verdict.sent}, acknowledged {verdict.acknowledged}, failed {verdict.failed}, unknown "
        f"{verdict.unknown}; lost {verdict.lost}, duplicated {verdict.duplicated}, otherwise wrong {verdict.reordered}"
    )
    print(
        f"longest pause in a partition {verdict.longest_pause_ms:.0f} ms; p99 {verdict.p99_normal_ms:.0f} ms before "
        f"the faults, {verdict.p99_impact_ms:.0f} ms during them"
    )
    for example in verdict.examples:
        print(f"  {example}")
    print(f"verdict: {'good' if verdict.valid else 'NOT GOOD'}; history, events and figures in {verdict.directory}")
