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
from pathlib import Path
from typing import NamedTuple

import psutil  # type: ignore[import-untyped]

MARK = "BARNABAS_TEST"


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
        """Run a command to its end."""
        done = subprocess.run(
            [sys.executable, "-m", "barnabas", *map(str, words)],
            input=given,
            capture_output=True,
            text=True,
            cwd=self.directory,
            env=self.env,
            timeout=timeout,
            check=False,
        )
        return Result(done.returncode, done.stdout, done.stderr)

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
        found = []
        for process in psutil.process_iter():
            try:
                if process.environ().get(MARK) == self.mark and process.status() != psutil.STATUS_ZOMBIE:
                    found.append(process)
            except (psutil.NoSuchProcess, psutil.AccessDenied):
                continue
        return found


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


def eventually(condition: object, timeout: float = 20.0) -> bool:
    """Wait until the condition holds. Return False after the time limit, so assert the result."""
    assert callable(condition)
    deadline = time.monotonic() + timeout
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.01)
    return True
