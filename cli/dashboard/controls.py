"""The actions of the dashboard on nodes of a local cluster.

Signals are sent at once. A separate command starts a node, because only a process without threads and sockets may fork
nodes. Its outcome is read when it has ended.
"""

from __future__ import annotations

import signal
import subprocess
from pathlib import Path

from ...cluster.directory.discovery import existing
from ...cluster.directory.process_registry import living
from ..nodes import restart_command
from .keys import Action

SIGNALS = {"kill": signal.SIGKILL, "stop": signal.SIGSTOP, "continue": signal.SIGCONT}
DONE = {"kill": "was killed (kill -9)", "stop": "was stopped (SIGSTOP)", "continue": "continues (SIGCONT)"}


class Controls:
    """Controls the processes of the cluster in one data directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._starting: dict[int, subprocess.Popen[str]] = {}

    def do(self, action: Action) -> str:
        """Execute the action. Return a sentence about the result."""
        node = action.node
        if action.verb == "restart":
            if node in self._starting:
                return f"Node {node} is being restarted already."
            self._starting[node] = subprocess.Popen(
                **restart_command(self._directory, node),
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
            return f"Node {node} is being restarted."
        for process in living(self._directory):
            if process.node == node and process.signal(SIGNALS[action.verb]):
                return f"Node {node}, process {process.pid}, {DONE[action.verb]}."
        if not existing(self._directory).is_here(node):
            return f"Node {node} is on another machine."
        return f"Node {node} is not running: r restarts it."

    def news(self) -> str:
        """Return the results of finished restarts, or an empty string."""
        for node, command in [*self._starting.items()]:
            if command.poll() is not None:
                del self._starting[node]
                output = command.communicate()[0].strip().removeprefix("barnabas: ")
                return output[:1].upper() + output[1:]
        return ""

    def close(self) -> None:
        """Wait for the commands that are still running."""
        for command in self._starting.values():
            command.communicate()
