"""Measures how a reassignment of partitions affects producers: first a broker is added, then another one is removed.

Three brokers have three replicas of each partition, and a producer writes to all partitions at a steady rate with
acks=all. The benchmark runs the same commands as an operator, each in its own process: `broker add`, `reassign execute`
and `broker decommission 1`. Then it reads all records back. The run fails if a write failed, a record was lost, or a
replica moved that the hash ring did not have to move.

The hash ring has two guarantees. A new broker in a cluster of N gets at most 1.5/(N+1) of all replicas, and no replica
moves between the other brokers. When a broker is removed, only its own replicas move.
"""

import argparse
import shutil
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

import msgspec

from ..client import Admin, Consumer, Producer
from ..client.errors import BarnabasError
from ..cluster.directory.discovery import find
from ..cluster.launch.supervisor import stop
from .delivery_audit import AuditedFlow, DeliveryVerdict
from .machine import Machine, machine, print_json
from .start import barnabas

TOPIC = "moves"
BROKERS = 3
REPLICATION = 3
BEFORE = 5.0  # seconds of traffic before the first change and after the last one
PATIENCE = 60.0

Sets = list[frozenset[int]]


class ReassignmentStep(msgspec.Struct, frozen=True):
    """One of the two changes."""

    command: str
    seconds: float
    moved: int  # replicas that are on another broker now
    share: float  # the share of all replicas that moved
    promised: float  # the largest share that the hash ring allows
    others: int  # replicas that moved between other brokers; the hash ring allows none
    gap_ms: float  # the longest time between two acknowledgements during the change

    @property
    def good(self) -> bool:
        return self.share <= self.promised and not self.others


class MovesReport(msgspec.Struct, frozen=True):
    """The output of `bench moves --json`."""

    machine: Machine
    partitions: int
    rate: int
    steps: list[ReassignmentStep]
    load: dict[int, int]  # broker -> number of its replicas at the end
    verdict: DeliveryVerdict

    @property
    def good(self) -> bool:
        return self.verdict.good and not self.verdict.failed and all(step.good for step in self.steps)


class _Traffic(threading.Thread):
    """Sends records at a fixed rate, without waiting for acknowledgements. The partitions take turns."""

    def __init__(self, flow: AuditedFlow, partitions: int, rate: int, size: int) -> None:
        super().__init__(name="traffic", daemon=True)
        self._flow = flow
        self._partitions = partitions
        self._every = 1 / rate
        self._value = bytes(size)
        self._over = threading.Event()

    def run(self) -> None:
        began, number = time.monotonic(), 0
        while not self._over.wait(max(0.0, began + number * self._every - time.monotonic())):
            try:
                self._flow.send(self._value, partition=number % self._partitions)
            except BarnabasError as error:
                self._flow.failures.append(str(error))
            number += 1

    def stop(self) -> None:
        self._over.set()
        self.join()


def moves(partitions: int, rate: int, size: int, progress: Callable[[str], None] = lambda line: None) -> MovesReport:
    """Run the benchmark in a temporary cluster."""
    on = machine()
    directory = Path(tempfile.mkdtemp(prefix="barnabas-bench-"))
    data = ["--data", str(directory / "data")]
    try:
        barnabas(["up", "--detach", *data])
        bootstrap = find(directory / "data").bootstrap
        with Admin(bootstrap) as admin, Producer(bootstrap) as producer:
            admin.create_topic(TOPIC, partitions, REPLICATION)
            flow = AuditedFlow(producer, TOPIC)
            traffic = _Traffic(flow, partitions, rate, size)
            traffic.start()
            try:
                time.sleep(BEFORE)
                barnabas(["broker", "add", *data])
                came = BROKERS + 1
                steps = [_step(["reassign", "execute", *data], admin, flow, came, 1.5 / came)]
                progress(_sentence(steps[-1]))
                own = sum(1 in members for members in _sets(admin)) / (partitions * REPLICATION)
                steps.append(_step(["broker", "decommission", "1", *data], admin, flow, 1, own))
                progress(_sentence(steps[-1]))
                time.sleep(BEFORE)
            finally:
                traffic.stop()
            producer.flush(PATIENCE)
            sets = _sets(admin)
            with Consumer(bootstrap, [TOPIC]) as consumer:
                verdict = flow.judge(consumer, partitions)
    finally:
        stop(directory / "data", 0.0)
        shutil.rmtree(directory)
    load = {broker: sum(broker in members for members in sets) for broker in range(1, BROKERS + 2)}
    return MovesReport(on, partitions, rate, steps, load, verdict)


def _step(words: list[str], admin: Admin, flow: AuditedFlow, who: int, promised: float) -> ReassignmentStep:
    before, began = _sets(admin), time.monotonic()
    seconds = barnabas(words, timeout=600.0)
    until = time.monotonic()
    flow.await_acknowledged_from(flow.sent, PATIENCE)
    after = _sets(admin)
    moved = sum(len(then - now) for now, then in zip(before, after, strict=True))
    others = sum(len((then ^ now) - {who}) - len(then - now) for now, then in zip(before, after, strict=True))
    total = sum(map(len, before))
    gap = round(1000 * flow.longest_gap(began, until), 1)
    return ReassignmentStep(
        " ".join(words[:-2]), seconds, moved, round(moved / total, 4), round(promised, 4), others, gap
    )


def _sets(admin: Admin) -> Sets:
    [topic] = admin.describe_topics([TOPIC])
    return [frozenset(part.replicas) for part in topic.partitions]


def _sentence(step: ReassignmentStep) -> str:
    return (
        f"{step.command}: {step.seconds:.1f} s, {step.moved} replicas moved ({100 * step.share:.1f} %, promised were "
        f"{100 * step.promised:.1f} % at most), {step.others} of them between others; {step.gap_ms:.0f} ms without an "
        "acknowledgement at most"
    )


def run(arguments: argparse.Namespace) -> int:
    """Run `barnabas bench moves`. Returns the exit code."""
    quiet: bool = arguments.json
    report = moves(arguments.partitions, arguments.rate, arguments.size, (lambda line: None) if quiet else _say)
    if quiet:
        print_json(report)
    else:
        verdict = report.verdict
        _say(f"replicas: {', '.join(f'broker {broker} {count}' for broker, count in report.load.items())}")
        _say(
            f"sent {verdict.sent}, acknowledged {verdict.acknowledged}, failed {verdict.failed}, lost {verdict.lost}, "
            f"duplicated {verdict.duplicated}, out of order {verdict.out_of_order}"
        )
        _say(report.machine.sentence())
    return 0 if report.good else 1


def _say(line: str) -> None:
    print(line, flush=True)
