"""Schedules: all faults and client commands of a run with their times, so that the run can be repeated.

A seed changes its meaning as soon as the code uses one more random number. A schedule contains the random choices
themselves. The first line has the settings of the cluster and the network. Each further line is a step: a fault, or a
command of a workload, with its time in microseconds.

    {"format":1,"seconds":20.0,"found":"P5","swarm":{"seed":4711,"shape":{...},...}}
    [1000000,{"do":"crash","host":"b1","down_us":2100000}]
    [1003100,{"do":"send","process":"p1","topic":"t0","index":0,"number":17,"count":3}]

Other random choices still come from the seed, such as the delay of each message, and which unflushed data survives a
power failure. They use separate random numbers. So the same code replays a schedule exactly. Changed code gets the same
faults at the same times, on a similar network.

`tests/schedules` contains shortened schedules of runs that once violated an invariant. `docs/internals/simulation.md`
explains what a replay proves.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any, Literal, Union

import msgspec

from ..client.user_text import read_user_file
from .fault import Fault
from .moves import FAULTS
from .registry import commands
from .swarm import Swarm
from .workload import Command

FORMAT = 1


class Step(msgspec.Struct, frozen=True):
    """One line of a schedule."""

    at_us: int
    action: Fault | Command


class Schedule(msgspec.Struct, frozen=True):
    """A run that can be repeated."""

    swarm: Swarm
    seconds: float
    steps: tuple[Step, ...]
    found: str = ""  # the violated invariant or the anomaly; "" if there is none
    bugs: tuple[str, ...] = ()  # the historic bugs that were in the code

    def dump(self) -> bytes:
        """Encode the schedule as the lines of a file."""
        head = {
            "format": FORMAT,
            "seconds": self.seconds,
            "found": self.found,
            "bugs": self.bugs,
            "swarm": self.swarm,
        }
        lines = [head, *([step.at_us, step.action] for step in self.steps)]
        return b"".join(msgspec.json.encode(line) + b"\n" for line in lines)

    @staticmethod
    def load(lines: bytes) -> Schedule:
        """Decode the lines of a file. Raises ValueError with the number of an invalid line."""
        first, *others = lines.rstrip().splitlines() or [b""]
        number = 1
        try:
            head = msgspec.json.decode(first, type=_Head)
            decoder = msgspec.json.Decoder(tuple[int, _action()])  # type: ignore[misc]
            steps = []
            for line in others:
                number += 1
                steps.append(Step(*decoder.decode(line)))
        except msgspec.MsgspecError as error:
            raise ValueError(f"line {number}: {error}") from None
        return Schedule(head.swarm, head.seconds, tuple(steps), head.found, head.bugs)

    @staticmethod
    def read(path: Path) -> Schedule:
        """Read a schedule from a file. Raises OSError or ValueError."""
        return Schedule.load(read_user_file(path).encode())


class _Head(msgspec.Struct, kw_only=True):
    format: Literal[1]
    seconds: float
    found: str
    swarm: Swarm
    bugs: tuple[str, ...] = ()


def _action() -> Any:  # noqa: ANN401
    """Return the type of a step: any fault or command."""
    return Union[(*FAULTS, *commands())]
