"""Measures how the time of an operation grows with the size of its data.

Ten times more data should take ten times longer. Each operation in `OPERATIONS` is measured at three sizes, each ten
times as large as the one before. Only the operation itself is timed, without the preparation of its data. The exponent
is computed from the two larger sizes, where fixed costs matter little. An exponent of 1 means that the time is
proportional to the size, 2 means quadratic, and 0 means independent of the size.

To add an operation, write a function that takes a size and returns seconds, and add it to `OPERATIONS`.
"""

import argparse
import math
from collections.abc import Callable, Sequence
from typing import NamedTuple

import msgspec

from .cluster_growth import delete_topic
from .group_growth import describe_group, join_group
from .machine import Machine, machine, print_json
from .storage_growth import compact_keys, forget_producers

STEP = 10  # the factor between two sizes
SIZES = 3


class Operation(NamedTuple):
    """An operation to measure. `measure` prepares data of the given size, and returns the seconds that the operation
    took.
    """

    name: str
    unit: str  # the things that the size counts
    largest: int  # the default for the largest size
    wanted: float  # the largest acceptable exponent
    measure: Callable[[int], float]


OPERATIONS = (
    Operation("compaction", "keys", 1_000_000, 1.1, compact_keys),
    Operation("group-describe", "partitions", 10_000, 1.1, describe_group),
    Operation("group-join", "members", 1_000, 1.1, join_group),
    Operation("producers", "producer ids", 100_000, 1.1, forget_producers),
    Operation("topic-deletion", "partitions", 10_000, 0.5, delete_topic),
)


class Growth(msgspec.Struct, frozen=True):
    """The times of one operation at each size, and their growth."""

    operation: str
    unit: str
    sizes: list[int]
    seconds: list[float]
    exponent: float  # the time grows as the size to this power
    wanted: float  # the largest acceptable exponent

    def sentence(self) -> str:
        """Return the result as one line of text."""
        times = ", ".join(f"{size:,}: {_time(spent)}" for size, spent in zip(self.sizes, self.seconds, strict=True))
        verdict = "" if self.exponent <= self.wanted else f", more than the {self.wanted:g} that is wanted"
        return f"{self.operation} by {self.unit}: {times}; exponent {self.exponent:.2f}{verdict}"


class GrowthReport(msgspec.Struct, frozen=True):
    """The output of `bench growth --json`."""

    machine: Machine
    operations: list[Growth]


def grow(operation: Operation, largest: int | None = None) -> Growth:
    """Measure one operation. `largest` replaces the operation's default for the largest size."""
    sizes = sizes_up_to(largest or operation.largest)
    seconds = [operation.measure(size) for size in sizes]
    growth = exponent(sizes[-2:], seconds[-2:])
    return Growth(operation.name, operation.unit, sizes, seconds, round(growth, 2), operation.wanted)


def sizes_up_to(largest: int) -> list[int]:
    """Return the sizes to measure. The last one is `largest`."""
    return [max(1, largest // STEP**power) for power in reversed(range(SIZES))]


def exponent(sizes: Sequence[int], costs: Sequence[float]) -> float:
    """Return the exponent with which the cost grows from the first size to the last."""
    return math.log(costs[-1] / costs[0]) / math.log(sizes[-1] / sizes[0])


def run(arguments: argparse.Namespace) -> int:
    """Run `barnabas bench growth`. Returns the exit code."""
    quiet: bool = arguments.json
    chosen = [operation for operation in OPERATIONS if operation.name in (arguments.operations or [operation.name])]
    on, found = machine(), []
    for operation in chosen:
        growth = grow(operation, arguments.largest)
        found.append(growth)
        if not quiet:
            print(growth.sentence(), flush=True)
    if quiet:
        print_json(GrowthReport(on, found))
    else:
        print(on.sentence())
    return 0


def _time(seconds: float) -> str:
    return f"{seconds:.1f} s" if seconds >= 1 else f"{seconds * 1000:.1f} ms"
