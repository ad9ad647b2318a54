"""Runs the launcher (`fork_server`) as a separate process, for a program that cannot fork safely."""

import fcntl
import os
import select
import subprocess
from collections.abc import Iterator
from pathlib import Path
from weakref import WeakSet

import msgspec

from ...transport.clock import monotonic
from ..directory.layout import ClusterRefused
from ..node.reports import NodeReport
from .child_interpreter import python_module
from .supervisor import START_TIMEOUT

CLOSE_PATIENCE = 30.0  # for a launcher that deletes nothing more and does not end

_remote: "WeakSet[RemoteLauncher]" = WeakSet()


def _let_go() -> None:
    """Release the launchers of the parent in a forked child. A launcher ends its nodes when its input closes, and a
    child that keeps this input open would keep the nodes alive.
    """
    for launcher in _remote:
        launcher.let_go()


os.register_at_fork(after_in_child=_let_go)


class RemoteLauncher:
    """A launcher in a separate process, which has no threads. The nodes end when this object is closed, or when this
    process ends.

    With `temporary`, the launcher then also removes the data directory.
    """

    def __init__(self, directory: Path, *, temporary: bool = False) -> None:
        self._answers, writing = os.pipe()
        channel = fcntl.fcntl(writing, fcntl.F_DUPFD_CLOEXEC, 3)  # not in the place of a closed standard stream
        os.close(writing)
        words = [str(directory), str(channel), *(["temporary"] if temporary else [])]
        try:
            self._process = subprocess.Popen(
                **python_module("cluster.launch.fork_server", *words),
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                pass_fds=[channel],
                start_new_session=True,
            )
        except BaseException:
            os.close(self._answers)
            raise
        finally:
            os.close(channel)
        assert self._process.stdin is not None
        self._commands = self._process.stdin.fileno()
        _remote.add(self)
        self._partial_line = b""
        self._waiting: list[NodeReport] = []

    def start(self, node: int) -> int:
        os.write(self._commands, f"start {node}\n".encode())
        deadline = monotonic() + START_TIMEOUT
        kept: list[NodeReport] = []
        while monotonic() < deadline:
            for report in self.reports(1.0):
                if report.kind == "started" and report.node == node:
                    # Earlier reports about this node are about an earlier process: drop them.
                    self._waiting = [other for other in kept if other.node != node] + self._waiting
                    return report.pid
                kept.append(report)
        raise ClusterRefused(f"node {node} was not started within {START_TIMEOUT:g} s: is the machine overloaded?")

    def reports(self, timeout: float | None = None) -> Iterator[NodeReport]:
        if not self._waiting and select.select([self._answers], [], [], timeout)[0]:
            data = os.read(self._answers, 1 << 16)
            if not data:
                raise ClusterRefused("the launcher of this cluster has ended, and its nodes with it: start it again.")
            *lines, self._partial_line = (self._partial_line + data).split(b"\n")
            self._waiting += [msgspec.json.decode(line, type=NodeReport) for line in lines]
        while self._waiting:
            yield self._waiting.pop(0)

    def let_go(self) -> None:
        """Release this launcher in a forked child, because it belongs to the parent."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        self._process.returncode = 0  # otherwise Popen warns about a process that is not our child

    def close(self) -> None:
        """End all nodes that are still running, and return when none is alive and a temporary directory is removed."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        while select.select([self._answers], [], [], CLOSE_PATIENCE)[0] and os.read(self._answers, 1 << 16):
            pass  # it still deletes directories
        self._process.wait(CLOSE_PATIENCE)
        os.close(self._answers)
