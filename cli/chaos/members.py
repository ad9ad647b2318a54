"""Starts, stops and kills the members of a consumer group during a run. Each member is a process.

`churn` runs at the same time as the faults: at intervals it kills a member (kill -9) and starts another one, or it
starts or stops one normally. `ops` merges the files of all members, and adds a `crash` for each killed member.
"""

from __future__ import annotations

import subprocess
import threading
import time
from collections import defaultdict
from itertools import pairwise
from pathlib import Path
from random import Random

import msgspec

from ...client import Admin
from ...client.errors import BarnabasError
from ...cluster.launch.child_interpreter import python_module
from ...simulation.history import Op, load
from .member import Held, now_us
from .scenario import GROUP, TOPIC, MembersPart

SETTLED_WITHIN = 60.0


class Members:
    """The members of the group; see the description of this module."""

    def __init__(self, data: Path, part: MembersPart, directory: Path, seed: int) -> None:
        self._data = data  # of the cluster
        self._part = part
        self._directory = directory
        self._chance = Random(f"{seed}/members")
        self._living: dict[str, subprocess.Popen[bytes]] = {}
        self._count = 0
        self._crashes: list[Op] = []
        self._over = threading.Event()
        self._thread: threading.Thread | None = None
        self.killed = 0
        self.left = 0

    def start(self) -> None:
        """Start as many members as the scenario wants."""
        self._directory.mkdir(exist_ok=True)
        for _ in range(self._part.count):
            self._join()

    def churn(self) -> None:
        """Begin to kill, start and stop members."""
        if self._part.killed_every or self._part.changed_every:
            self._thread = threading.Thread(target=self._churn, name="members", daemon=True)
            self._thread.start()

    def calm(self) -> None:
        """Stop the churn, and return to the original number of members."""
        self._over.set()
        if self._thread is not None:
            self._thread.join()
        while len(self._living) < self._part.count:
            self._join()

    def stop(self) -> None:
        """Let all members leave."""
        self._over.set()
        for process in self._living.values():
            process.terminate()
        for process in self._living.values():
            try:
                process.wait(15)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        self._living.clear()

    def settled(self, admin: Admin) -> float | None:
        """Wait until the group is stable with all members. Return how many seconds that took, or None after the time
        limit.
        """
        began = time.monotonic()
        while (passed := time.monotonic() - began) < SETTLED_WITHIN:
            try:
                description = admin.describe_group(GROUP, timeout=3.0)
            except BarnabasError:
                description = None
            if (
                description is not None
                and description.state == "Stable"
                and len(description.members) == len(self._living)
            ):
                given = [
                    index for member in description.members for topic in member.assigned for index in topic.partitions
                ]
                if len(given) == len(set(given)) > 0:
                    return passed
            time.sleep(0.1)  # a group notifies only its members
        return None

    # --- Coming and going ---

    def _join(self) -> None:
        self._count += 1
        name = f"m{self._count}"
        history = str(self._directory / f"{name}.jsonl")
        command = python_module("cli.chaos.member", str(self._data), GROUP, TOPIC, name, history)
        self._living[name] = subprocess.Popen(**command, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def _churn(self) -> None:
        every = self._part.killed_every or self._part.changed_every
        while not self._over.wait(every):
            name = self._chance.choice(sorted(self._living))
            if self._part.killed_every:
                self._kill(name)
                self._join()
            elif len(self._living) > 1 and self._chance.random() < 0.5:
                self._leave(name)
            elif len(self._living) <= self._part.count:
                self._join()

    def _kill(self, name: str) -> None:
        process = self._living.pop(name)
        process.kill()
        process.wait()
        moment = now_us()
        self._crashes.append(Op(name, "crash", "", moment, moment))
        self.killed += 1

    def _leave(self, name: str) -> None:
        process = self._living.pop(name)
        process.terminate()
        process.wait(30)
        self.left += 1

    # --- What they saw ---

    def ops(self) -> tuple[list[Op], list[str]]:
        """Return the operations of all members, and a sentence for each partition that two members held at the same
        time.
        """
        lines: list[bytes] = []
        held: list[Held] = []
        for path in sorted(self._directory.glob("*.jsonl")):
            for line in path.read_bytes().split(b"\n"):
                if line.startswith(b'{"held"'):
                    held.append(msgspec.json.decode(line, type=Held))
                elif line.endswith(b"}"):  # a killed member may have written only part of its last line
                    lines.append(line)
        return load(b"\n".join(lines)) + self._crashes, overlaps(held, {op.process: op.done for op in self._crashes})


def overlaps(held: list[Held], crashed: dict[str, int]) -> list[str]:
    """Find partitions that two members held at the same time.

    A killed member holds nothing after its death. A member that lost a partition was removed from the group: it may
    still believe that it holds the partition, which is harmless as long as it cannot commit.
    """
    spans: dict[str, list[tuple[int, int, str]]] = defaultdict(list)
    begun: dict[tuple[str, str], int] = {}
    for change in sorted(held, key=lambda change: change.at):
        place = (change.process, change.key)
        if change.given:
            begun[place] = change.at
        elif place in begun:
            since = begun.pop(place)
            if not change.lost:
                spans[change.key].append((since, change.at, change.process))
    for (process, key), since in begun.items():
        spans[key].append((since, crashed.get(process, since), process))
    found = []
    for key, of_key in sorted(spans.items()):
        of_key.sort()
        for (_, until, one), (since, _, other) in pairwise(of_key):
            if since < until and one != other:
                found.append(f"{one} held {key} for {(until - since) / 1000:.0f} ms after {other} was given it")
    return found
