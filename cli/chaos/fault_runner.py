"""Executes a plan: injects each fault at its time, undoes it later, and records both in a file.

One thread does everything in order. Resolving a target takes a few milliseconds, so the time of a fault is taken right
before its injection.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from heapq import heapify, heappop, heappush
from pathlib import Path
from random import Random

import msgspec

from ...client import Admin
from ...client.errors import BarnabasError
from ...cluster.directory.layout import ClusterRefused
from ...cluster.faults.injector import ALL_NODES, FaultInjector, NodeFault
from .plan import Planned
from .scenario import EVERYBODY, TOPIC
from .targets import FaultTarget, parse, resolve
from .workload import now_us

SLOWLY = ("restart", "elect-unclean")  # these faults take effect before the call returns


class InjectedFault(msgspec.Struct, omit_defaults=True):
    """A fault that was injected. Times in microseconds are of the history's clock, those in milliseconds of the wall
    clock.
    """

    blow: NodeFault
    target: str
    sentence: str
    at_us: int
    at_ms: int
    leads: list[str] = []  # the partitions that the node led at that time
    undone_us: int = -1  # -1: the runner did not undo it
    undone: str = ""  # the sentence that tells how it was undone, or why that was refused
    in_force_us: int = -1  # -1: the fault took effect at once

    @property
    def counts_us(self) -> int:
        """The time from which sent records count as affected."""
        return max(self.at_us, self.in_force_us)


class FaultRunner:
    """Executes the faults of a plan; see the description of this module."""

    def __init__(self, injector: FaultInjector, admin: Admin, path: Path, say: Callable[[str], None]) -> None:
        self.struck: list[InjectedFault] = []
        self.refused: list[str] = []
        self._injector = injector
        self._admin = admin
        self._path = path
        self._say = say

    def carry_out(self, planned: Sequence[Planned], began: float, seconds: float) -> None:
        """Inject and undo all faults, at their times after `began` (of the monotonic clock). Returns when the impact is
        over.
        """
        waiting: list[tuple[float, int, Planned | InjectedFault]] = [
            (blow.at, n, blow) for n, blow in enumerate(planned)
        ]
        heapify(waiting)
        number = len(planned)
        while waiting:
            at, _, what = heappop(waiting)
            time.sleep(max(0.0, began + at - time.monotonic()))
            if isinstance(what, InjectedFault):
                self._undo(what)
                continue
            struck = self._strike(what)
            if struck is not None:
                number += 1
                heappush(waiting, (max(what.until, at), number, struck))
        time.sleep(max(0.0, began + seconds - time.monotonic()))

    def write(self) -> None:
        """Write the list of faults beside the history."""
        self._path.write_bytes(b"".join(msgspec.json.encode(struck) + b"\n" for struck in self.struck))

    def _strike(self, planned: Planned) -> InjectedFault | None:
        fault, chance = planned.fault, Random(planned.seed)
        try:
            node = self._find(planned.target, chance)
            other = self._find(fault.other, chance)
            leads = self._led_by(node)
            blow = fault.blow(node, other, planned.seed)
            at_us, at_ms = now_us(), time.time_ns() // 1_000_000
            sentence = self._injector.inject(blow)
            in_force_us = at_us if blow.do in SLOWLY else now_us()
        except ClusterRefused as error:
            self.refused.append(f"{fault.do} {planned.target}: {error}")
            self._say(f"refused: {error}")
            return None
        self._say(sentence)
        self.struck.append(InjectedFault(blow, planned.target, sentence, at_us, at_ms, leads, in_force_us=in_force_us))
        return self.struck[-1]

    def _find(self, target: str, chance: Random) -> int:
        if target in ("", EVERYBODY):
            return ALL_NODES
        found = parse(target)
        assert isinstance(found, FaultTarget), "the scenario was checked when it was read"
        return resolve(found, self._injector, self._admin, chance)

    def _led_by(self, node: int) -> list[str]:
        try:
            [description] = self._admin.describe_topics([TOPIC], timeout=2.0)
        except BarnabasError:
            return []
        led = [partition.index for partition in description.partitions if node in (ALL_NODES, partition.leader)]
        return [f"{TOPIC}-{index}" for index in led]

    def _undo(self, struck: InjectedFault) -> None:
        try:
            struck.undone = self._injector.undo(struck.blow)
        except ClusterRefused as error:
            struck.undone = f"refused: {error}"
            self.refused.append(f"to undo {struck.blow.do} of node {struck.blow.node}: {error}")
        struck.undone_us = now_us()
        if struck.undone:
            self._say(struck.undone)
