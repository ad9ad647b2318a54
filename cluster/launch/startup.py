"""Starts nodes, and waits until their brokers serve.

    started = start(formatted, launcher)       # all nodes, or some of them by their ids
    started.troubles                           # a sentence for each node that does not serve

A broker serves when its own metadata says that it is unfenced, it has a lease, and its ports accept clients. Brokers
and schema registries report to the launcher that they serve, so the start needs no client and does not poll.

A node that cannot start does not stop the others. It reports the reason, and the start continues while the other
controllers are a majority. Only at the first start of a cluster, one failure ends the whole start: the cluster has no
data yet that anybody needs, and most likely its configuration is wrong.

The start waits as long as nodes make progress (`start_progress`). It stops waiting when no node has reported anything
new for PATIENCE seconds. Nodes that are still alive then continue.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from pathlib import Path
from types import MappingProxyType
from typing import NamedTuple, Protocol

from ...transport.clock import monotonic
from ..directory.formatting import never_used
from ..directory.layout import LOG_FILE, ClusterRefused, FormattedCluster, PortsTaken
from ..directory.stored_voters import majority_test
from ..node.reports import NodeReport

PATIENCE = 30.0  # seconds without progress
NO_NODES: Mapping[int, int] = MappingProxyType({})


class Launching(Protocol):
    """Starts nodes and receives their reports: `ForkServer`, or `RemoteLauncher` in a process that cannot fork."""

    def start(self, node: int) -> int:
        """Start a node, and return its process id."""
        ...

    def reports(self, timeout: float | None = None) -> Iterator[NodeReport]:
        """Yield the reports of the nodes. Waits up to `timeout` seconds for the first one."""
        ...


class Started(NamedTuple):
    """The result of a start."""

    serving: tuple[int, ...]  # the nodes whose brokers serve
    troubles: tuple[str, ...]  # for each other node, a sentence that says why it does not serve
    ended: tuple[NodeReport, ...]  # the reports about nodes whose processes have ended
    early: Mapping[int, int] = NO_NODES  # the process ids of the nodes that wait for a majority of the controllers


def can_serve(formatted: FormattedCluster, running: Collection[int]) -> bool:
    """Whether these nodes have a broker and a majority of the voters."""
    return majority_test(formatted)(running) and any(node.id in running for node in formatted.config.brokers)


def start(
    formatted: FormattedCluster,
    launcher: Launching,
    nodes: Collection[int] = (),
    say: Callable[[str], None] = lambda text: None,
    clock: Callable[[], float] = monotonic,
    *,
    running: Collection[int] | None = None,
    early: Mapping[int, int] = NO_NODES,
) -> Started:
    """Start these nodes, or all nodes if none is given. Return when each of them serves or cannot start.

    Raises ClusterRefused if so many nodes cannot start that the others cannot serve without them. At the first start of
    a cluster, one such node is enough. After an exception, the caller ends the remaining nodes. `say` receives a
    sentence about each node that takes long.

    `running` has the other nodes that run, if the caller knows them. If no broker can serve with these, the start waits
    only until the nodes listen. Its result then has them in `early`, for the next start, which waits for them too.
    """
    chosen = [node.id for node in formatted.config.nodes if not nodes or node.id in nodes]
    first = all(never_used(formatted.config.data_of(node)) for node in formatted.config.nodes)
    startup = _Startup(formatted, {node: launcher.start(node) for node in chosen}, whole=not nodes, first=first)
    if running is not None:
        others = {node: pid for node, pid in early.items() if node in running and node not in chosen}
        startup.join(others, serves=can_serve(formatted, {*running, *chosen}))
    deadline = clock() + PATIENCE
    while startup.waiting and (rest := deadline - clock()) > 0:
        for report in launcher.reports(rest):
            if startup.hear(report):
                deadline = clock() + PATIENCE
            if report.kind == "progress" and report.node in startup.waiting:
                say(f"node {report.node} is starting: {report.text}")
    return startup.result()


class _Startup:
    """The state of nodes that start together, from their reports."""

    def __init__(self, formatted: FormattedCluster, started: dict[int, int], *, whole: bool, first: bool) -> None:
        self._formatted = formatted
        self._started = started  # node -> process id
        self._all_nodes = whole  # the start includes all nodes of the cluster
        self._first = first  # no node of the cluster has ever run
        self._brokers = {node.id for node in formatted.config.brokers} & started.keys()
        self._registries = {node.id for node in formatted.config.nodes if node.is_registry}
        self._failed: dict[int, str] = {}
        self._ended: list[NodeReport] = []
        self._progress: dict[int, str] = {}
        self.waiting = set(started)  # nodes that neither serve nor have ended; a failed node stays until it ends
        self._early: set[int] = set()  # nodes that cannot serve yet; the start waits only until they listen

    def join(self, earlier: Mapping[int, int], *, serves: bool) -> None:
        """Add nodes that listen since an earlier start. `serves`: the cluster has enough nodes now."""
        self._started |= earlier
        self._brokers |= earlier.keys() - self._registries
        if serves:
            self.waiting |= earlier.keys()
        else:
            self._early = self._brokers | (self._registries & self._started.keys())

    def hear(self, report: NodeReport) -> bool:
        """Process a report, and return whether it is about one of these nodes."""
        node = report.node
        if node not in self._started or (report.pid and report.pid != self._started[node]):
            return False
        if report.kind == "serving":
            self.waiting.discard(node)
            self._early.discard(node)
        elif report.kind == "listening" and (node in self._early or node not in self._brokers | self._registries):
            self.waiting.discard(node)
        elif report.kind == "progress":
            self._progress[node] = report.text
        elif report.kind == "failed":
            if self._all_nodes and report.taken in self._formatted.free:
                raise PortsTaken(_sentence(report.text))
            self._fail(node, report.text + self._other_ports(report.taken))
        elif report.kind == "ended":
            self._ended.append(report)
            self.waiting.discard(node)
            if node not in self._failed:
                how, log = report.text or "in good order", log_of(self._formatted, node)
                self._fail(node, f"node {node} ended while it started ({how}): see {log}")
        return True

    def _other_ports(self, taken: str) -> str:
        """A port that `up` was once given stays with the data, also in a copy. Return how to give it another one."""
        metrics = (node.metrics_endpoint for node in self._formatted.config.nodes)
        if any(endpoint is not None and endpoint.plain == taken for endpoint in metrics):
            return ". `barnabas up --metrics PORT` moves the metrics of all nodes"
        return ""

    def _fail(self, node: int, why: str) -> None:
        self._failed[node] = _sentence(why)
        if self._all_nodes and self._first:
            raise ClusterRefused(self._failed[node])
        if not self._all_nodes or can_serve(self._formatted, self._started.keys() - self._failed.keys()):
            return
        sentences = [self._failed[failed] for failed in sorted(self._failed)]
        if len(sentences) < len(self._started):
            sentences.append(f"The other nodes cannot serve without {'it' if len(sentences) == 1 else 'them'}.")
        raise ClusterRefused(" ".join(sentences))

    def result(self) -> Started:
        troubles = dict(self._failed)
        for node in self.waiting - self._failed.keys():
            doing = self._progress.get(node, "it does not listen yet")
            troubles[node] = (
                f"node {node} is running, but has made no progress for {PATIENCE:g} s ({doing}): see "
                f"{log_of(self._formatted, node)}."
            )
        serving = tuple(sorted(self._brokers - troubles.keys() - self._early))
        early = {node: self._started[node] for node in self._early - troubles.keys()}
        return Started(serving, tuple(troubles[node] for node in sorted(troubles)), tuple(self._ended), early)


def await_process(formatted: FormattedCluster, launcher: Launching, node: int, pid: int) -> None:
    """Return when one node listens. Whether it can serve depends on nodes that another launcher has started."""
    deadline = monotonic() + PATIENCE
    while (rest := deadline - monotonic()) > 0:
        for report in launcher.reports(rest):
            if report.kind == "listening":
                return
            if report.kind == "failed" and report.node == node:
                raise ClusterRefused(_sentence(report.text))
            if report.kind == "ended" and report.pid == pid:
                how = report.text or "in good order"
                raise ClusterRefused(f"node {node} ended while it started ({how}): see {log_of(formatted, node)}.")
    raise ClusterRefused(f"node {node} does not listen after {PATIENCE:g} s: see {log_of(formatted, node)}.")


def log_of(formatted: FormattedCluster, node: int) -> Path:
    """Return the path of a node's log file."""
    return formatted.config.data_of(formatted.config.node(node)) / LOG_FILE


def _sentence(text: str) -> str:
    return text if text.endswith((".", "?")) else f"{text}."
