"""Runs group members as processes, collects their events, and sends records for them."""

from __future__ import annotations

import math
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from typing import NamedTuple

from ..client import Producer
from ..client.errors import BarnabasError
from ..cluster.launch.child_interpreter import python_module

PATIENCE = 60.0
EVERY = 0.005
"""Seconds between two sent records. The partitions take turns."""

SIGNS = {"assigned": 1, "revoked": -1, "lost": -1}
"""How an event of a member changes the number of its partitions."""


class MemberEvent(NamedTuple):
    """One event, as a member has printed it."""

    what: str
    at: float
    words: list[str]


class MemberProcess:
    """The process of one group member, and its events."""

    def __init__(self, bootstrap: str, topic: str, group: str) -> None:
        self.told: list[MemberEvent] = []
        self.stopped: list[tuple[float, float]] = []  # start and end of each pause
        self.killed_at = math.inf
        self._process = subprocess.Popen(
            **python_module("bench.group_member", bootstrap, topic, group),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self._process.stdout is not None, "the process was started with a pipe"
        if self._process.stdout.readline().strip() != "ready":
            raise BarnabasError("a member did not start")
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def join(self) -> float:
        """Let the member join the group. Returns the time."""
        assert self._process.stdin is not None, "the process was started with a pipe"
        self._process.stdin.write("go\n")
        self._process.stdin.flush()
        return time.monotonic()

    def pause(self) -> None:
        """Pause the process with SIGSTOP."""
        self.stopped.append((time.monotonic(), math.inf))
        self._process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Resume the process with SIGCONT."""
        self._process.send_signal(signal.SIGCONT)
        self.stopped[-1] = (self.stopped[-1][0], time.monotonic())

    def kill(self) -> float:
        """Kill the process with SIGKILL. Returns the time."""
        self.killed_at = time.monotonic()
        self.end()
        return self.killed_at

    def end(self) -> None:
        """Kill the process, and wait until it and its reader thread have ended."""
        self._process.kill()
        self._process.wait()
        self._reader.join()
        for pipe in (self._process.stdin, self._process.stdout):
            if pipe is not None:
                pipe.close()

    @property
    def share(self) -> int:
        """The number of partitions that the member owns."""
        return sum(SIGNS[told.what] * len(told.words) for told in list(self.told) if told.what in SIGNS)

    @property
    def changed_at(self) -> float:
        """The time of the last change of the member's partitions."""
        return max((told.at for told in list(self.told) if told.what in SIGNS), default=0.0)

    def served(self, since: float = 0.0) -> dict[int, float]:
        """Return the partitions of which the member got records after `since`, with the time of the first record."""
        found: dict[int, float] = {}
        for told in list(self.told):
            if told.what == "read" and told.at > since:
                found.setdefault(int(told.words[0]), told.at)
        return found

    def _read(self) -> None:
        assert self._process.stdout is not None, "the process was started with a pipe"
        for line in self._process.stdout:
            if not line.endswith("\n"):
                return  # the process was killed in the middle of a line
            what, at, *words = line.split()
            self.told.append(MemberEvent(what, float(at), words))


class RecordFlow(threading.Thread):
    """Sends a record every few milliseconds. The partitions take turns."""

    def __init__(self, producer: Producer, topic: str, partitions: int, every: float = EVERY) -> None:
        super().__init__(name="flow", daemon=True)
        self._producer, self._topic, self._partitions = producer, topic, partitions
        self._every = every
        self._over = threading.Event()

    def run(self) -> None:
        began, number = time.monotonic(), 0
        while not self._over.wait(max(0.0, began + number * self._every - time.monotonic())):
            self._producer.send(self._topic, str(number), partition=number % self._partitions)
            number += 1

    def stop(self) -> None:
        self._over.set()
        self.join()


def until(condition: Callable[[], bool], seconds: float = PATIENCE) -> None:
    """Wait until the condition holds. Raises BarnabasError after the timeout."""
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise BarnabasError(f"the group did not settle within {seconds:g} s")
        time.sleep(0.005)
