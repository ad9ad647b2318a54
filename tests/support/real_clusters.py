"""Runs commands and clusters as real processes, and checks that none of them remains.

Everything that a `Home` starts has a mark in its environment, which children inherit. At the end of a `home()` no
process with this mark may run, and no temporary file may exist. Otherwise the fixture removes them, and the test fails.
"""

import os
import signal
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from itertools import cycle, islice
from pathlib import Path
from random import SystemRandom
from typing import NamedTuple

import psutil  # type: ignore[import-untyped]

from barnabas.cluster.config.addresses import Endpoint, is_taken
from support import loaded_python
from support.loaded_python import MARK
from support.marked_processes import marked


class Result(NamedTuple):
    """The result of a command."""

    code: int
    out: str
    err: str


class Home:
    """A working directory with its own directory for temporary files."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.mark = uuid.uuid4().hex
        self.temporary = directory / "tmp"
        self.temporary.mkdir(exist_ok=True)
        self.env = {**os.environ, MARK: self.mark, "TMPDIR": str(self.temporary), "PYTHONUNBUFFERED": "1"}
        self.env.pop("BARNABAS_BOOTSTRAP", None)

    def barnabas(self, *words: object, given: str = "", timeout: float = 60.0) -> Result:
        """Run a command to its end, in a process that need not import Barnabas again."""
        return Result(*loaded_python.run([*map(str, words)], given, self.directory, self.env, timeout))

    def python(self, code: str) -> "subprocess.Popen[str]":
        """Start a program whose output can be read."""
        return self.begin(["-c", code])

    def begin(self, words: list[str]) -> "subprocess.Popen[str]":
        """Start an interpreter and return while it runs."""
        return subprocess.Popen(
            [sys.executable, *words],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            cwd=self.directory,
            env=self.env,
        )

    def left(self) -> "list[psutil.Process]":
        """Return the running processes with the mark."""
        return list(marked(MARK, self.mark))


@contextmanager
def home(directory: Path) -> Iterator[Home]:
    """Create a `Home`; see the description of this module."""
    made = Home(directory)
    try:
        yield made
        left = made.left()
        files = sorted(path.name for path in made.temporary.iterdir())
        assert not left, f"processes are left: {[process.cmdline() for process in left]}"
        assert not files, f"temporary files are left: {files}"
    finally:
        for process in made.left():
            os.kill(process.pid, signal.SIGKILL)


def own_ports(count: int, *, also_above: int = 0) -> list[Endpoint]:
    """Return free ports for a program that binds them later. Unlike those of `free_ports`, no cluster or other worker
    of this run takes them meanwhile. With `also_above=1000`, the same holds for the port that is so much higher.
    """
    assert also_above in (0, 1000)
    ports = _ports_of_worker()
    free = (port for port in ports if not any(is_taken(Endpoint("0.0.0.0", port + step)) for step in {0, also_above}))
    return [Endpoint("127.0.0.1", port) for port in islice(free, count)]


@cache
def _ports_of_worker() -> Iterator[int]:
    """The ports are below those that clusters choose, and below Kafka's usual ones, which tests replace in texts. Every
    second thousand is left out, for `also_above`.
    """
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    workers = int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1"))
    ports = [port for port in range(2_048 + worker, 7_000, workers) if port // 1000 % 2 == 0]
    return cycle(SystemRandom().sample(ports, len(ports)))  # another run on this machine has another order


def eventually(condition: object, timeout: float = 20.0) -> bool:
    """Wait until the condition holds. Return False after the time limit, so assert the result."""
    assert callable(condition)
    deadline = time.monotonic() + timeout
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.01)
    return True
