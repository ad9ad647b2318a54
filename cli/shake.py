"""`run --shake`: runs the command again for each fault, each time with a new cluster."""

import argparse
import shlex
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ..cluster.cluster import Cluster
from ..cluster.config.settings import ClusterConfig
from ..testing.shake.engine import shake
from ..testing.shake.plan import Options
from ..testing.shake.runs import Command, Stage
from ..testing.shake.verdict import Run
from ..transport.clock import wall_ns
from .common.arguments import WrongUsage
from .common.ending_signals import interrupt_on_ending_signals


def options_of(arguments: argparse.Namespace) -> Options:
    given = {name: getattr(arguments, f"shake_{name}") for name in ("repeats", "without", "spare", "limit", "patience")}
    try:
        return Options(only=arguments.shake_fault, **{name: value for name, value in given.items() if value})
    except ValueError as error:
        raise WrongUsage(str(error)) from None


def clean_run(cluster: Cluster, code: int) -> Run:
    """Describe the run that has just ended."""
    brokers = len(cluster.formatted.config.brokers)
    return Run(cluster.requests(), code == 0, wall_ns() / 1e9, complaint=f"exit code {code}", brokers=brokers)


def shake_command(
    arguments: argparse.Namespace,
    words: list[str],
    config: ClusterConfig,
    environment: Callable[[Cluster], dict[str, str]],
    clean: Run,
) -> bool:
    """Print the report on standard error, and return whether it has a finding."""

    @contextmanager
    def launch(stage: Stage) -> Iterator[Command]:
        with Cluster(config=config) as cluster:
            stage.attach(cluster.formatted)
            yield Command(words, environment(cluster))

    def command(shot: str) -> str:
        before = arguments.given[: -len(arguments.words)]
        fault = [] if shot == arguments.shake_fault else [f"--shake-fault={shot}"]
        return shlex.join(["barnabas", *before, *fault, "--", *words])

    signal.signal(signal.SIGINT, signal.default_int_handler)  # the clean run has passed the signals on
    interrupt_on_ending_signals()
    outcome = shake(launch, options_of(arguments), clean, threading.Event())
    for finding in outcome.findings:
        if arguments.shake_fault:
            print(finding.run.output, end="", file=sys.stderr)
        print(f"\n{finding.text(command, '--shake-repeats')}\n", file=sys.stderr)
    print("shake:", "\n".join(outcome.lines()), file=sys.stderr)
    return bool(outcome.findings)
