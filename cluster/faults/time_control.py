"""Carries `cluster.advance`, `freeze` and `thaw` to the nodes; `actors.controlled_time` explains their effect.

A test appends each change as a line to one file, which all nodes read. So a node that is paused or dead gets the change
later. Each node confirms how many bytes it has applied, as the length of a file of its own.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import Literal

import msgspec
from msgspec.structs import replace

from ...actors.time_keeper import TimeChange
from ...transport.clock import monotonic, monotonic_ns, wall_ns
from ..directory.layout import ClusterRefused

CHANGES = "time.jsonl"
PATIENCE = 30.0
MARGIN = 0.003  # seconds around a change: clocks count whole milliseconds, and must tell before from after


class TimeControl:
    """The side of the test. `running` returns the nodes that are neither dead nor paused."""

    def __init__(self, directory: Path, running: Callable[[], Iterable[int]]) -> None:
        self._directory = directory
        self._running = running

    def advance(self, ms: int, *, sessions: bool) -> None:
        self._change("advance", ms, sessions)

    def freeze(self) -> None:
        if not self.frozen:
            self._change("freeze")

    def thaw(self) -> None:
        if self.frozen:
            self._change("thaw")

    @property
    def frozen(self) -> bool:
        kinds = [change.kind for change in _read(self._directory / CHANGES, 0)[0] if change.kind != "advance"]
        return kinds[-1:] == ["freeze"]

    def _change(self, kind: Literal["advance", "freeze", "thaw"], ms: int = 0, sessions: bool = False) -> None:
        """Return when all running nodes have applied the change."""
        time.sleep(MARGIN)
        change = TimeChange(kind, wall_ns() // 1_000_000, ms, sessions)
        time.sleep(MARGIN)
        with (self._directory / CHANGES).open("ab", buffering=0) as file:
            file.write(msgspec.json.encode(change) + b"\n")
            end = file.tell()
        deadline = monotonic() + PATIENCE
        while late := [node for node in self._running() if _size(_confirmed(self._directory, node)) < end]:
            if monotonic() > deadline:
                raise ClusterRefused(f"node {late[0]} did not {kind} within {PATIENCE:g} s: see its node.log.")
            time.sleep(0.005)


class TimeFile:
    """The side of a node: its `TimeSource`."""

    def __init__(self, directory: Path, node: int, settled: Callable[[], bool]) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self.settled = settled
        self._changes = directory / CHANGES
        self._confirmed = _confirmed(directory, node)
        self._position = 0

    def take(self) -> list[TimeChange]:
        changes, self._position = _read(self._changes, self._position)
        offset = round((monotonic_ns() - wall_ns()) / 1_000_000)
        return [replace(change, at=change.at + offset) for change in changes]

    def confirm(self) -> None:
        with suppress(OSError), self._confirmed.open("ab") as file:  # the test reports a missing confirmation
            file.truncate(self._position)


def _read(path: Path, position: int) -> tuple[list[TimeChange], int]:
    """Return the changes in the complete lines from this position on, and the position after them."""
    if _size(path) <= position:
        return [], position
    changes = []
    with suppress(FileNotFoundError), path.open("rb") as file:
        file.seek(position)
        for line in file.read().split(b"\n")[:-1]:
            position += len(line) + 1
            with suppress(msgspec.DecodeError):  # a full disk has cut the line short
                changes.append(msgspec.json.decode(line, type=TimeChange))
    return changes, position


def _confirmed(directory: Path, node: int) -> Path:
    return directory / f"node-{node}.time"


def _size(path: Path) -> int:
    try:
        return path.stat().st_size
    except FileNotFoundError:
        return 0
