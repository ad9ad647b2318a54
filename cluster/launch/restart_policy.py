"""Restarts nodes that have ended, if the cluster file says `restart = "always"`.

    record_supervisor(directory)               # so that `barnabas down` and `barnabas restart` find this process
    Supervision(formatted, launcher, say).run()

The process that started the nodes is their supervisor. It restarts a node 0.1 s after it has ended. Each further
restart waits twice as long, up to 30 s. After a node has run for 60 s, its next delay is 0.1 s again. The reason why a
node ended does not matter, unless the cluster is being stopped: `barnabas down` marks the cluster as stopping before it
ends the nodes.

SIGUSR1 makes the supervisor start all waiting nodes at once (`barnabas restart`). The supervisor ends when no node is
running and none waits for a restart. It always restarts the proxy between the nodes, because without the proxy no node
reaches another.
"""

import os
import signal
import socket
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path

from ...transport.clock import monotonic
from ..config.addresses import Endpoint
from ..config.link_ports import LINKS
from ..config.settings import NodeConfig
from ..directory.layout import LOG_FILE, ClusterRefused, FormattedCluster
from ..directory.process_registry import SUPERVISOR, NodeProcess, failure_of, links_of, living, record, stopping
from ..node.reports import NodeReport
from .fork_server import ForkServer

FIRST_DELAY = 0.1  # seconds
MOST_DELAY = 30.0  # a node returns soon after the cause of its failures is gone
CALM = 60.0  # a node that ran for so long has recovered
START_TIMEOUT = 30.0
AGAIN = 0.1


class BackOff:
    """The delay before a node is restarted. It doubles each time."""

    def __init__(self) -> None:
        self._next = FIRST_DELAY

    def delay(self, lived: float) -> float:
        """Return the delay for a node that has ended after running for `lived` seconds."""
        if lived >= CALM:
            self._next = FIRST_DELAY
        delay, self._next = self._next, min(2 * self._next, MOST_DELAY)
        return delay


class Supervision:
    """See the module's description. Use it in the process that has the launcher, on the main thread."""

    def __init__(
        self,
        formatted: FormattedCluster,
        launcher: ForkServer,
        say: Callable[[str], None],
        ended: Iterable[NodeReport] = (),
    ) -> None:
        """`ended` has the launcher's reports about nodes that could not start."""
        self._formatted = formatted
        self._launcher = launcher
        self._say = say
        self._back_offs: dict[int, BackOff] = {}
        self._started_at = {node: monotonic() for node in (LINKS, *(node.id for node in formatted.config.nodes))}
        self._restart_at: dict[int, float] = {}  # node id -> time of its next start
        self._waking, waker = os.pipe()
        os.set_blocking(self._waking, False)
        os.set_blocking(waker, False)
        launcher.listen(self._waking)
        signal.signal(signal.SIGUSR1, lambda number, frame: self._hasten())
        signal.set_wakeup_fd(waker, warn_on_full_buffer=False)
        for report in ended:
            self._ended(report)

    def run(self) -> None:
        """Restart nodes until none is left. An interrupt ends this method, but not the nodes."""
        while self._launcher.nodes_running or self._restart_at.keys() - {LINKS}:
            if self._restart_at and stopping(self._formatted.directory):
                self._restart_at.clear()
                continue
            rest = max(0.0, min(self._restart_at.values()) - monotonic()) if self._restart_at else None
            for report in self._launcher.reports(rest):
                self._heard(report)
            with suppress(BlockingIOError):
                os.read(self._waking, 4096)
            self._start_due()

    def _heard(self, report: NodeReport) -> None:
        if report.kind == "failed":
            self._say(report.text)
        elif report.kind == "serving":
            self._say(f"node {report.node} serves")
        elif report.kind == "ended":
            self._ended(report)

    def _ended(self, report: NodeReport) -> None:
        node = report.node
        who = "the proxy of the links" if node == LINKS else f"node {node}"
        how = f"{who} ended: {report.text or 'in good order'}"
        self._launcher.follow_changes()
        config = self._launcher.formatted.config
        restarts = node == LINKS or any(each.id == node and config.restarts(each) for each in config.nodes)
        if not restarts or stopping(self._formatted.directory):
            self._say(how)
            return
        lived = monotonic() - self._started_at[node]
        delay = self._back_offs.setdefault(node, BackOff()).delay(lived)
        self._restart_at[node] = monotonic() + delay
        self._say(f"{how}; it is started again in {delay:.1f} s")

    def _start_due(self) -> None:
        now = monotonic()
        for node in sorted(node for node, due in self._restart_at.items() if due <= now):
            del self._restart_at[node]
            self._launcher.follow_changes()
            if self._lives(node) or node not in (LINKS, *(each.id for each in self._launcher.formatted.config.nodes)):
                continue  # another process has already started it, or has removed it
            self._started_at[node] = now
            self._launcher.start(node)

    def _lives(self, node: int) -> bool:
        if node == LINKS:
            return links_of(self._formatted.directory) is not None
        return any(process.node == node for process in living(self._formatted.directory))

    def _hasten(self) -> None:
        """Also start the nodes that a command has added: only `_start_due` knows whether they run."""
        self._launcher.follow_changes()
        config = self._launcher.formatted.config
        added = [node.id for node in config.nodes if config.restarts(node) and node.id not in self._started_at]
        self._restart_at.update(dict.fromkeys(added, 0.0))
        for node in self._restart_at:
            self._restart_at[node] = 0.0


def record_supervisor(directory: Path) -> None:
    """Record this process as the supervisor of the cluster."""
    record(directory, SUPERVISOR, os.getpid())


def await_restart(formatted: FormattedCluster, node: NodeConfig, supervisor: NodeProcess, before: int) -> NodeProcess:
    """Let the supervisor restart a node, and return when the node listens. `before` is the id of the ended process."""
    deadline = monotonic() + START_TIMEOUT
    while monotonic() < deadline and supervisor.signal(signal.SIGUSR1):
        for process in living(formatted.directory):
            if process.node == node.id and process.pid != before and listens(node.endpoint):
                return process
        time.sleep(AGAIN)  # there is no event when another process writes a record
    log = formatted.config.data_of(node) / LOG_FILE
    why = failure_of(formatted.directory, node.id)
    raise ClusterRefused(why or f"node {node.id} was not started again within {START_TIMEOUT:g} s: see {log}.")


def listens(endpoint: Endpoint) -> bool:
    """Whether a process accepts connections at this address."""
    try:
        socket.create_connection((endpoint.host.strip("[]"), endpoint.port), timeout=AGAIN).close()
    except OSError:
        return False
    return True
