"""`chaos`: inject a single fault into a running cluster, or run a scenario in a new cluster."""

import argparse
import secrets
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING

from ...cluster.directory.discovery import existing, find
from ...cluster.directory.own_secrets import own_access
from ..common.arguments import WrongUsage, data_of
from ..common.output import as_json, table
from ..common.partition_arguments import name, place
from ..parsers.chaos import RUNS

if TYPE_CHECKING:
    from ...cluster.faults.injector import FaultInjector, NodeFault
    from .verdict import RunVerdict


# --- One blow ---


def run_blow(arguments: argparse.Namespace) -> int:
    from ...client import Admin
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

    from ...cluster.faults.injector import FaultInjector
    from ..nodes import restart_in_a_child

    formatted = existing(data_of(arguments))

    def start(nodes: Sequence[int]) -> None:
        for node in nodes:
            restart_in_a_child(formatted.directory, node)

    return FaultInjector(formatted, start)


# --- Scenarios ---


def run_list(arguments: argparse.Namespace) -> int:
    from .scenario import load, shipped

    scenarios = [load(name) for name in shipped()]
    if arguments.json:
        as_json([{"name": scenario.name, "title": scenario.title} for scenario in scenarios])
    else:
        table(("SCENARIO", "WHAT IT DOES"), [(scenario.name, scenario.title) for scenario in scenarios])
    return 0


def run_scenario(arguments: argparse.Namespace) -> int:
    from ..bench import need_confluent_kafka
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
