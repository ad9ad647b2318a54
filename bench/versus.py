"""Compares Barnabas with Apache Kafka on this machine, each with and without a flush before the acknowledgement.

Both clusters have three brokers and run for the whole time. They take turns at every measurement, so that a change in
the machine's speed affects both, and each goes first in every second round. Start, memory and failover are measured
once for each cluster.

A JVM gets faster for minutes, so Kafka gets load until it gains no more.

The consumer reads the same number of records from both clusters. Its own thread limits it, so the machine's speed at
that moment matters more than the brokers do. For this reason the clusters take turns several times in each round.
"""

import argparse
import statistics
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack
from functools import partial
from typing import NamedTuple, TypeVar

import msgspec

from ..cluster import Cluster
from ..storage.records import compiled
from .apache_kafka import ApacheKafka, KafkaUnavailable, class_path
from .machine import Machine, Moved, machine, print_json
from .traffic import SHAPES, Shape
from .versus_program import Program

RATES = (1_000, 10_000, 50_000)
KAFKA_PROPERTIES = {"log.segment.delete.delay.ms": "1000"}  # otherwise the topics of a whole minute fill the disk
KAFKA_HEAP = "1G"  # as in Kafka's start script
SETTLE_S = 2.0  # after a measurement: a cluster deletes its files in the background, which would slow down the other
READS = 6  # of each backlog
BACKLOG_PER_S = 200_000  # records, for each second of a measurement: all reads together take about that time
LEAST = 0.01  # figures have two decimals, and a very short measurement may find no processor time
GAIN = 1.03  # a rate that exceeds its best so far by less is no gain
ROUNDS_WITHOUT_GAIN = 3
DURABILITIES = ("os", "fsync")
RIVALS = {"Barnabas os": "Kafka", "Barnabas fsync": "Kafka flush"}

T = TypeVar("T")
Rounds = dict[str, dict[str, list[float]]]  # by figure and by column
Figures = dict[str, float]
Measurement = Callable[[Program, float], Figures]
Backlog = Callable[[int], AbstractContextManager[Callable[[], Moved]]]


class VersusReport(msgspec.Struct, frozen=True):
    """The output of `bench versus --json` and `bench transaction --json`."""

    machine: Machine
    seconds: float  # of each measurement
    kafka_skipped: str | None  # the reason; None if Apache Kafka was measured
    rounds: Rounds
    medians: dict[str, dict[str, float]]
    ratios: Rounds  # each value of Barnabas, divided by Kafka's of the same round
    warm_up_s: float = 0  # how long Apache Kafka had load before the first round
    compiled: bool = False  # Barnabas used its optional C extension


class _System(NamedTuple):
    ready_s: float
    columns: dict[str, Program]  # one for each durability


class Comparison:
    """The running clusters and their figures. Barnabas runs alone where Apache Kafka cannot run.

    `load` is repeated on Apache Kafka for `warm_up_s`; if that is None, until its rates gain no more.
    """

    def __init__(
        self,
        running: ExitStack,
        warm_up_s: float | None,
        load: Callable[[Program], Figures],
        durabilities: Sequence[str] = DURABILITIES,
    ) -> None:
        self._machine = machine()
        self._figures: Rounds = {}
        self._skipped: str | None = None
        self._warm_up_s = 0.0
        self.systems = [_barnabas(running, durabilities)]
        try:
            self.systems.append(_kafka(running, durabilities))
        except KafkaUnavailable as reason:
            self._skipped = str(reason)
        else:
            advice = "this takes minutes" if warm_up_s is None else "it may stay cold, which flatters Barnabas"
            print(f"Warming Apache Kafka up: {advice}.", file=sys.stderr)
            self._warm_up_s = warm_up(partial(load, next(iter(self.systems[1].columns.values()))), warm_up_s)

    def turns(self, rounds: int) -> Iterator[dict[str, Program]]:
        """Yield each pair of rivals of each round, by column and in the order of their turns."""
        for number in range(rounds):
            print(f"Round {number + 1} of {rounds}", file=sys.stderr)
            for pair in zip(*(system.columns.items() for system in self.systems), strict=True):
                yield dict(_in_turn(pair, number))

    def note(self, column: str, values: Figures) -> None:
        for figure, value in values.items():
            self._figures.setdefault(figure, {}).setdefault(column, []).append(round(value, 2))

    def report(self, seconds: float) -> VersusReport:
        medians = {
            figure: {column: round(statistics.median(values), 2) for column, values in columns.items()}
            for figure, columns in self._figures.items()
        }
        figures = self._figures
        return VersusReport(
            self._machine, seconds, self._skipped, figures, medians, ratios(figures), self._warm_up_s, compiled.IN_USE
        )


def warm_up(load: Callable[[], Figures], seconds: float | None) -> float:
    """Repeat the load for this time; with None, until several rounds in a row have no gain in any rate of records.
    Return the seconds that it took.
    """
    began, without_gain = time.monotonic(), 0
    best: Figures = {}
    while without_gain < ROUNDS_WITHOUT_GAIN if seconds is None else time.monotonic() < began + seconds:
        without_gain += 1
        for figure, value in load().items():
            if figure.endswith("records/s") and value > GAIN * best.get(figure, 0):
                best[figure], without_gain = value, 0
    return round(time.monotonic() - began, 1)


def measure(
    rounds: int,
    seconds: float,
    warm_up_s: float | None,
    durabilities: Sequence[str] = DURABILITIES,
    *,
    only_traffic: bool = False,
) -> VersusReport:
    """Measure both systems, or Barnabas alone where Apache Kafka cannot run."""
    with ExitStack() as running:
        # The JVM must also compile its code for idempotent producers, which no shape of traffic has.
        warming = _TRAFFIC if only_traffic else [*_TRAFFIC, _small_records]
        comparison = Comparison(running, warm_up_s, partial(_load, warming, seconds), durabilities)
        note = comparison.note
        for programs in comparison.turns(rounds):
            _take_turns(comparison, programs, _TRAFFIC, seconds)
            for column, figures in _consume_events(programs, seconds).items():
                note(column, figures)
            if not only_traffic:
                _take_turns(comparison, programs, _EQUAL_RECORDS, seconds)
                for column, rate in consume_in_turn(programs, seconds).items():
                    note(column, {"consume 100 B, records/s": rate})
        for system in () if only_traffic else comparison.systems:
            column, program = next(iter(system.columns.items()))
            note(column, {"time to ready, s": system.ready_s, "memory, MB": program.memory() / 1e6})
            note(column, {"kill -9 to the next acknowledgement, s": program.failover()})
    return comparison.report(seconds)


def _take_turns(
    comparison: Comparison, programs: Mapping[str, Program], measurements: Sequence[Measurement], seconds: float
) -> None:
    for measurement in measurements:
        for column, program in programs.items():
            time.sleep(min(SETTLE_S, seconds))
            comparison.note(column, measurement(program, seconds))


def ratios(rounds: Rounds) -> Rounds:
    """Divide each value of Barnabas by that of its rival in the same round."""
    return {
        figure: {
            ours: [
                round(value / max(other, LEAST), 3) for value, other in zip(columns[ours], columns[rival], strict=True)
            ]
            for ours, rival in RIVALS.items()
            if rival in columns
        }
        for figure, columns in rounds.items()
    }


def consume_in_turn(programs: Mapping[str, Program], seconds: float) -> dict[str, float]:
    """Read a backlog of each cluster several times. Return the records per second of all reads, by column."""
    reads = _read_in_turn({column: program.backlog for column, program in programs.items()}, seconds)
    return {column: _rate(moved) for column, moved in reads.items()}


def _consume_events(programs: Mapping[str, Program], seconds: float) -> dict[str, Figures]:
    backlogs = {column: partial(program.backlog, of_events=True) for column, program in programs.items()}
    return {column: _rate_and_cost("consume JSON", moved) for column, moved in _read_in_turn(backlogs, seconds).items()}


def _read_in_turn(backlogs: Mapping[str, Backlog], seconds: float) -> dict[str, list[Moved]]:
    reads: dict[str, list[Moved]] = {column: [] for column in backlogs}
    records = int(BACKLOG_PER_S * seconds)
    with ExitStack() as topics:
        readers = [(column, topics.enter_context(backlog(records))) for column, backlog in backlogs.items()]
        time.sleep(min(SETTLE_S, seconds))
        for number in range(READS):
            for column, read in _in_turn(readers, number):
                reads[column].append(read())
    return reads


def _rate(runs: Sequence[Moved]) -> int:
    return round(statistics.harmonic_mean([run.records_per_s for run in runs]))


def _rate_and_cost(what: str, runs: Sequence[Moved]) -> Figures:
    cost = statistics.mean(run.broker_cpu_s_per_million or 0 for run in runs)
    return {f"{what}, records/s": _rate(runs), f"{what}, brokers' CPU s per million": cost}


def _in_turn(pair: Sequence[T], number: int) -> Sequence[T]:
    return pair[::-1] if number % 2 else pair


def _barnabas(running: ExitStack, durabilities: Sequence[str]) -> _System:
    began = time.monotonic()
    cluster = running.enter_context(Cluster(brokers=3))
    ready_s = time.monotonic() - began
    pids = {node: cluster.process(node).pid for node in cluster.nodes}
    columns = {f"Barnabas {kind}": Program(cluster.kafka, pids, {"durability": kind}) for kind in durabilities}
    return _System(ready_s, columns)


def _kafka(running: ExitStack, durabilities: Sequence[str]) -> _System:
    class_path()  # the download does not belong to the start
    began = time.monotonic()
    kafka = running.enter_context(ApacheKafka(3, KAFKA_PROPERTIES, heap=KAFKA_HEAP, sessions=True))
    configs = {"os": {}, "fsync": {"flush.messages": "1"}}
    columns = {RIVALS[f"Barnabas {kind}"]: Program(kafka.bootstrap, kafka.pids, configs[kind]) for kind in durabilities}
    return _System(time.monotonic() - began, columns)


def _load(measurements: Sequence[Measurement], seconds: float, program: Program) -> Figures:
    figures = _consume_events({"": program}, seconds)[""]
    for measurement in measurements:
        figures |= measurement(program, seconds)
    return figures


def _traffic(shape: Shape, program: Program, seconds: float) -> Figures:
    return _rate_and_cost(f"produce {shape.name}", [program.traffic(shape, seconds)])


def _small_records(program: Program, seconds: float) -> Figures:
    return {"produce 100 B, records/s": program.produce(100, seconds).records_per_s}


def _large_records(program: Program, seconds: float) -> Figures:
    produced = program.produce(1_000, seconds)
    return {"produce 1 KB, MB/s": produced.records_per_s / 1_000}


def _latency(rate: int, program: Program, seconds: float) -> Figures:
    times = program.latency(rate, seconds)
    return {f"latency at {rate:,}/s, p{share}, ms": times.at(share / 100) for share in (50, 99)}


_TRAFFIC: list[Measurement] = [partial(_traffic, shape) for shape in SHAPES]
_EQUAL_RECORDS: list[Measurement] = [
    _small_records,
    _large_records,
    *(partial(_latency, rate) for rate in RATES),
]


def _spread(values: list[float]) -> str:
    return f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})"


def run(arguments: argparse.Namespace) -> int:
    """Run `barnabas bench versus`. Returns the exit code."""
    durabilities = [arguments.durability] if arguments.durability else DURABILITIES
    report = measure(
        arguments.rounds, arguments.seconds, arguments.warm_up, durabilities, only_traffic=arguments.traffic
    )
    show(report, as_json=arguments.json)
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
        print(f"\nKafka was warmed up for {report.warm_up_s:.0f} s.")
        print("Barnabas divided by Kafka in the same round: median (lowest to highest)")
        for figure, by_column in report.ratios.items():
            print(figure.ljust(width), *(f"  {column} {_spread(values)}" for column, values in by_column.items()))
    print(f"Barnabas ran {'with' if report.compiled else 'without'} its C extension.")
    print(report.machine.sentence())
