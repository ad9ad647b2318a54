"""Compares Barnabas with Apache Kafka on this machine, each with and without a flush before the acknowledgement.

Both clusters have three brokers and run for the whole time. They take turns at every measurement, so that a change in
the machine's speed affects both, and each goes first in every second round. Start, memory and failover are measured
once for each cluster.

The consumer reads the same number of records from both clusters. Its own thread limits it, so the machine's speed at
that moment matters more than the brokers do. For this reason the clusters take turns several times in each round.
"""

import argparse
import statistics
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from typing import NamedTuple, TypeVar

import msgspec

from ..cluster import Cluster
from .apache_kafka import ApacheKafka, KafkaUnavailable, class_path
from .machine import Machine, machine, print_json
from .versus_program import Program

RATES = (1_000, 10_000, 50_000)
KAFKA_PROPERTIES = {"log.segment.delete.delay.ms": "1000"}  # otherwise the topics of a whole minute fill the disk
KAFKA_HEAP = "1G"  # as in Kafka's start script
SETTLE_S = 2.0  # after a measurement: a cluster deletes its files in the background, which would slow down the other
READS = 6  # of each backlog
BACKLOG_PER_S = 200_000  # records, for each second of a measurement: all reads together take about that time
RIVALS = {"Barnabas os": "Kafka", "Barnabas fsync": "Kafka flush"}

T = TypeVar("T")
Rounds = dict[str, dict[str, list[float]]]  # by figure and by column


class VersusReport(msgspec.Struct, frozen=True):
    """The output of `bench versus --json` and `bench transaction --json`."""

    machine: Machine
    seconds: float  # of each measurement
    kafka_skipped: str | None  # the reason; None if Apache Kafka was measured
    rounds: Rounds
    medians: dict[str, dict[str, float]]
    ratios: Rounds  # each value of Barnabas, divided by Kafka's of the same round


class _System(NamedTuple):
    ready_s: float
    columns: dict[str, Program]  # the first one does not wait for flushes


class Comparison:
    """The running clusters and their figures. Barnabas runs alone where Apache Kafka cannot run.

    `load` is repeated on Apache Kafka for `warm_up_s`.
    """

    def __init__(self, running: ExitStack, warm_up_s: float, load: Callable[[Program], object]) -> None:
        self._machine = machine()
        self._figures: Rounds = {}
        self._skipped: str | None = None
        self.systems = [_barnabas(running)]
        try:
            self.systems.append(_kafka(running, warm_up_s, load))
        except KafkaUnavailable as reason:
            self._skipped = str(reason)

    def turns(self, rounds: int) -> Iterator[dict[str, Program]]:
        """Yield each pair of rivals of each round, by column and in the order of their turns."""
        for number in range(rounds):
            for pair in zip(*(system.columns.items() for system in self.systems), strict=True):
                yield dict(_in_turn(pair, number))

    def note(self, column: str, values: dict[str, float]) -> None:
        for figure, value in values.items():
            self._figures.setdefault(figure, {}).setdefault(column, []).append(round(value, 2))

    def report(self, seconds: float) -> VersusReport:
        medians = {
            figure: {column: round(statistics.median(values), 2) for column, values in columns.items()}
            for figure, columns in self._figures.items()
        }
        return VersusReport(self._machine, seconds, self._skipped, self._figures, medians, ratios(self._figures))


def measure(rounds: int, seconds: float, warm_up_s: float) -> VersusReport:
    """Measure both systems, or Barnabas alone where Apache Kafka cannot run."""
    with ExitStack() as running:
        comparison = Comparison(running, warm_up_s, partial(_warm_up, seconds))
        note = comparison.note
        for programs in comparison.turns(rounds):
            for measurement in _MEASUREMENTS:
                for column, program in programs.items():
                    time.sleep(min(SETTLE_S, seconds))
                    note(column, measurement(program, seconds))
            for column, rate in consume_in_turn(programs, seconds).items():
                note(column, {"consume 100 B, records/s": rate})
        for system in comparison.systems:
            column, program = next(iter(system.columns.items()))
            note(column, {"time to ready, s": system.ready_s, "memory, MB": program.memory() / 1e6})
            note(column, {"kill -9 to the next acknowledgement, s": program.failover()})
    return comparison.report(seconds)


def ratios(rounds: Rounds) -> Rounds:
    """Divide each value of Barnabas by that of its rival in the same round."""
    return {
        figure: {
            ours: [round(value / other, 3) for value, other in zip(columns[ours], columns[rival], strict=True)]
            for ours, rival in RIVALS.items()
            if rival in columns
        }
        for figure, columns in rounds.items()
    }


def consume_in_turn(programs: Mapping[str, Program], seconds: float) -> dict[str, float]:
    """Read a backlog of each cluster several times. Return the records per second of all reads, by column."""
    rates: dict[str, list[int]] = {column: [] for column in programs}
    records = int(BACKLOG_PER_S * seconds)
    with ExitStack() as topics:
        readers = [(column, topics.enter_context(program.backlog(records))) for column, program in programs.items()]
        time.sleep(min(SETTLE_S, seconds))
        for number in range(READS):
            for column, read in _in_turn(readers, number):
                rates[column].append(read().records_per_s)
    return {column: round(statistics.harmonic_mean(values)) for column, values in rates.items()}


def _in_turn(pair: Sequence[T], number: int) -> Sequence[T]:
    return pair[::-1] if number % 2 else pair


def _barnabas(running: ExitStack) -> _System:
    began = time.monotonic()
    cluster = running.enter_context(Cluster(brokers=3))
    ready_s = time.monotonic() - began
    pids = {node: cluster.process(node).pid for node in cluster.nodes}
    columns = {f"Barnabas {kind}": Program(cluster.kafka, pids, {"durability": kind}) for kind in ("os", "fsync")}
    return _System(ready_s, columns)


def _kafka(running: ExitStack, warm_up_s: float, load: Callable[[Program], object]) -> _System:
    class_path()  # the download does not belong to the start
    began = time.monotonic()
    kafka = running.enter_context(ApacheKafka(3, KAFKA_PROPERTIES, heap=KAFKA_HEAP, sessions=True))
    ready = time.monotonic()
    default = Program(kafka.bootstrap, kafka.pids, {})
    while time.monotonic() < ready + warm_up_s:
        load(default)
    flushing = Program(kafka.bootstrap, kafka.pids, {"flush.messages": "1"})
    return _System(ready - began, {"Kafka": default, "Kafka flush": flushing})


def _warm_up(seconds: float, program: Program) -> None:
    for measurement in _MEASUREMENTS:
        measurement(program, seconds)
    consume_in_turn({"Kafka": program}, seconds)


def _small_records(program: Program, seconds: float) -> dict[str, float]:
    return {"produce 100 B, records/s": program.produce(100, seconds).records_per_s}


def _large_records(program: Program, seconds: float) -> dict[str, float]:
    produced = program.produce(1_000, seconds)
    return {"produce 1 KB, MB/s": produced.records_per_s / 1_000}


def _latency(rate: int, program: Program, seconds: float) -> dict[str, float]:
    times = program.latency(rate, seconds)
    return {f"latency at {rate:,}/s, p{share}, ms": times.at(share / 100) for share in (50, 99)}


_MEASUREMENTS: list[Callable[[Program, float], dict[str, float]]] = [
    _small_records,
    _large_records,
    *(partial(_latency, rate) for rate in RATES),
]


def _spread(values: list[float]) -> str:
    return f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})"


def run(arguments: argparse.Namespace) -> int:
    """Run `barnabas bench versus`. Returns the exit code."""
    show(measure(arguments.rounds, arguments.seconds, arguments.warm_up), as_json=arguments.json)
    return 0


def show(report: VersusReport, *, as_json: bool) -> None:
    """Print the medians, and the ratios to Apache Kafka."""
    if report.kafka_skipped is not None:
        print(f"Apache Kafka is skipped: {report.kafka_skipped}", file=sys.stderr)
    if as_json:
        print_json(report)
        return
    columns = list(next(iter(report.medians.values())))
    width = max(map(len, report.medians))
    print(" " * width, *(f"{column:>15}" for column in columns))
    for figure, medians in report.medians.items():
        cells = (f"{medians[column]:,}" if column in medians else "-" for column in columns)
        print(figure.ljust(width), *(f"{cell:>15}" for cell in cells))
    if report.kafka_skipped is None:
        print("\nBarnabas divided by Kafka in the same round: median (lowest to highest)")
        for figure, by_column in report.ratios.items():
            print(figure.ljust(width), *(f"  {column} {_spread(values)}" for column, values in by_column.items()))
    print(report.machine.sentence())
