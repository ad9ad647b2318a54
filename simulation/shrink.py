"""Shortens a failing schedule until only the steps remain that cause the failure.

The shrinker removes parts of the schedule, and keeps each change after which the same invariant still fails. It begins
with whole workloads, because this makes all later runs cheaper. Then come faults, requests, servers, clients and
partitions, then the random delays and losses of network, disks and clocks, and finally the duration of faults. For
lists it uses Zeller's ddmin: it removes halves, quarters and so on, until it cannot remove any single element. All of
this is repeated until nothing changes, or until the limit of runs is reached.

If an invariant failed while faults were injected, the run need not repair them. Then the schedule, and each run, ends
at the moment of the failure.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext

import msgspec
from msgspec.structs import replace

from .fault import Fault
from .network import NetworkRates
from .report import Report
from .run import Options, replay
from .schedule import Schedule, Step
from .swarm import Shape, Swarm, Times

RUNS = 600
SHORTEST_US = 20_000


class Shrunk(msgspec.Struct, frozen=True):
    """The shortest schedule that was found, and the report of its run."""

    schedule: Schedule
    report: Report
    runs: int


def shrink(
    schedule: Schedule,
    tell: Callable[[str], None] = lambda line: None,
    runs: int = RUNS,
    around: Callable[[], AbstractContextManager[object]] = nullcontext,
) -> Shrunk | None:
    """Shorten a schedule. Return None if it does not fail. `around` is a context manager for each run, which can put
    bugs into the code.
    """
    return _Shrinker(tell, runs, around).shrink(schedule)


class _Shrinker:
    def __init__(
        self, tell: Callable[[str], None], runs: int, around: Callable[[], AbstractContextManager[object]]
    ) -> None:
        self._tell = tell
        self._left = runs
        self._used = 0
        self._around = around  # returns the context in which each run takes place
        self._broken = ""  # the violation that a smaller schedule must still show
        self._settle = True  # False: a run ends after the safety phase
        self._best: Report | None = None

    def shrink(self, schedule: Schedule) -> Shrunk | None:
        report = self._run(schedule)
        if report.ok:
            return None
        self._broken, self._best = report.broken, report
        schedule = self._ended(schedule, report)
        before = -1
        while before != self._size(schedule) and self._left > 0:
            before = self._size(schedule)
            for passed in (self._workloads, self._faults, self._commands, self._smaller, self._kinder, self._shorter):
                schedule = passed(schedule)
            self._tell(f"{describe(schedule)}, {self._used} runs")
        return Shrunk(replace(schedule, found=self._broken), self._best, self._used)

    # --- Runs ---

    def _run(self, schedule: Schedule) -> Report:
        self._left -= 1
        self._used += 1
        with self._around():
            return replay(schedule, Options(settle=self._settle, converge_s=30))

    def _fails(self, schedule: Schedule) -> bool:
        """Return whether the schedule still violates the same invariant."""
        if self._left <= 0:
            return False
        report = self._run(schedule)
        if report.broken != self._broken:
            return False
        self._best = report
        return True

    def _ended(self, schedule: Schedule, report: Report) -> Schedule:
        """Remove everything after the violation."""
        at = report.broken_at_us
        if at is None or at > schedule.seconds * 1e6:
            return schedule
        steps = tuple(step for step in schedule.steps if step.at_us <= at)
        ended = replace(schedule, seconds=(at + 1) / 1e6, steps=steps)
        self._settle = False
        if self._fails(ended):
            return ended
        self._settle = True
        return schedule

    @staticmethod
    def _size(schedule: Schedule) -> int:
        return len(msgspec.json.encode(schedule.swarm)) + len(schedule.dump())

    # --- Passes ---

    def _workloads(self, schedule: Schedule) -> Schedule:
        """Remove workloads, with all their commands."""
        for name in sorted(schedule.swarm.workloads):
            others = {other: settings for other, settings in schedule.swarm.workloads.items() if other != name}
            without = replace(schedule, swarm=replace(schedule.swarm, workloads=others))
            if self._fails(without):
                schedule = without
        return schedule

    def _faults(self, schedule: Schedule) -> Schedule:
        return self._fewer(schedule, lambda step: isinstance(step.action, Fault))

    def _commands(self, schedule: Schedule) -> Schedule:
        return self._fewer(schedule, lambda step: not isinstance(step.action, Fault))

    def _fewer(self, schedule: Schedule, chosen: Callable[[Step], bool]) -> Schedule:
        """Remove some of the chosen steps, with Zeller's ddmin."""
        parts = 2
        while True:
            some = [step for step in schedule.steps if chosen(step)]
            if not some or parts > 2 * len(some):
                return schedule
            size = max(1, len(some) // parts)
            for begin in range(0, len(some), size):
                gone = set(map(id, some[begin : begin + size]))
                smaller = replace(schedule, steps=tuple(step for step in schedule.steps if id(step) not in gone))
                if self._fails(smaller):
                    schedule, parts = smaller, max(parts - 1, 2)
                    break
            else:
                if size == 1:
                    return schedule
                parts *= 2

    def _smaller(self, schedule: Schedule) -> Schedule:
        """Reduce the numbers of servers, clients, topics and partitions as far as possible."""
        for field, least in (
            ("producers", 1), ("unsafe_producers", 0), ("consumers", 1), ("topics", 1), ("partitions", 1),
            ("brokers", 1), ("controllers", 1),
        ):  # fmt: skip
            shape = schedule.swarm.shape
            for number in range(least, getattr(shape, field)):
                if field in ("brokers", "controllers") and (shape.combined or number < shape.replication):
                    continue
                smaller = self._shaped(schedule, replace(shape, **{field: number}))
                if self._fails(smaller):
                    schedule = smaller
                    break
        return schedule

    @staticmethod
    def _shaped(schedule: Schedule, shape: Shape) -> Schedule:
        return replace(schedule, swarm=replace(schedule.swarm, shape=shape))

    def _kinder(self, schedule: Schedule) -> Schedule:
        """Remove the random delays and losses of network, disks and clocks: all at once, or one after the other."""
        swarm = schedule.swarm
        plain = NetworkRates(stream=swarm.network.stream)
        for swarms in (
            [replace(swarm, network=NetworkRates(), times=Times())],
            [replace(swarm, network=plain)],
            self._one_by_one(schedule, "network", plain),
            [replace(swarm, times=Times())],
            self._one_by_one(schedule, "times", Times()),
        ):
            for kinder in swarms:
                if kinder != schedule.swarm and self._fails(replace(schedule, swarm=kinder)):
                    schedule = replace(schedule, swarm=kinder)
        return schedule

    @staticmethod
    def _one_by_one(schedule: Schedule, part: str, plain: msgspec.Struct) -> Iterator[Swarm]:
        for field in msgspec.structs.fields(plain):
            rates = getattr(schedule.swarm, part)
            if getattr(rates, field.name) != getattr(plain, field.name):
                changed = replace(rates, **{field.name: getattr(plain, field.name)})
                yield replace(schedule.swarm, **{part: changed})

    def _shorter(self, schedule: Schedule) -> Schedule:
        """Halve the duration of faults, and remove links from lists."""
        for place, step in enumerate(schedule.steps):
            for fault in _lesser(step.action):
                steps = list(schedule.steps)
                steps[place] = Step(step.at_us, fault)
                shorter = replace(schedule, steps=tuple(steps))
                if self._fails(shorter):
                    schedule = shorter
                    break
        return schedule


def _lesser(action: object) -> Iterator[Fault]:
    if not isinstance(action, Fault):
        return
    for field in msgspec.structs.fields(action):
        value = getattr(action, field.name)
        if field.name.endswith("_us") and value > SHORTEST_US:
            yield replace(action, **{field.name: value // 2})
        if field.name == "hold" and value:
            yield replace(action, hold=False)
        if field.name == "reset" and value:
            yield replace(action, reset=())
        if field.name == "links" and len(value) > 1:
            for half in (value[: len(value) // 2], value[len(value) // 2 :]):
                yield replace(action, links=half)


def describe(schedule: Schedule) -> str:
    """Describe the size of a schedule."""
    faults = sum(isinstance(step.action, Fault) for step in schedule.steps)
    requests, brokers = len(schedule.steps) - faults, schedule.swarm.shape.brokers
    return f"{faults} faults, {requests} requests in {schedule.seconds:.2f} s on {brokers} brokers"


def faults_of(schedule: Schedule) -> Sequence[str]:
    """Return the faults of a schedule, as one line each."""
    return [
        f"{step.at_us / 1e6:11.6f}  {step.action.kind:<16} {step.action.sentence()}"
        for step in schedule.steps
        if isinstance(step.action, Fault)
    ]
