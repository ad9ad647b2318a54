"""Runs all nodes of a cluster as threads of this process.

Each node is a thread with its own event loop. Its actors, sockets, ports, data directory and event file are the same as
those of a node that is a process, so any client can connect to it. The program and its nodes are not isolated from each
other: they share the interpreter lock, and the nodes end when the program ends. Failures work as follows:

  kill     an exception ends the loop: the node handles, writes and sends nothing more. Data that the operating system
           has already received is kept. A flush that has begun ends first, as in a process that is killed during a
           system call
  pause    the loop waits. Its sockets stay open and fill up, and ZeroMQ's own threads answer for it, as a kernel would
  isolate  see `links.cuts`
"""

import asyncio
import sys
import threading
from collections.abc import Callable, Collection, Iterator
from contextlib import closing, suppress
from functools import partial
from queue import Empty, SimpleQueue

from msgspec.structs import replace

from ...storage.disk.flush import System
from ...storage.disk.interface import FlushTask, StorageError
from ...storage.disk.real import RealDisk
from ...storage.identity import ForeignDirectory
from ...transport.clock import monotonic
from ...transport.errors import PortTaken, TransportError, with_advice
from ...transport.node_loop import Ending, NodeLoop
from ..directory.formatting import claim_directory
from ..directory.layout import LOG_FILE, ClusterRefused, FormattedCluster
from ..directory.rotating_log import RotatingLog, stamped
from ..faults.links.cuts import CutNode, Cuts
from .links_process import LinkThread
from .reports import NodeReport
from .start import finish, opened_node

PATIENCE = 30.0


class _Killed(StorageError):
    """Raised on the loop of a killed node. The loop treats it like a failed disk, and releases everything at once."""


class _Disk(RealDisk):
    """A disk that finishes its last flush before it closes, so that the next start can use the directory at once."""

    _flush_now: Callable[[], None] | None = None

    def start_flush(self) -> FlushTask:
        flush = super().start_flush()
        self._flush_now = flush.run = _once(flush.run)  # type: ignore[method-assign]
        return flush

    def close(self) -> None:
        if self._flush_now is not None:
            with suppress(StorageError):  # the flusher reports the error
                self._flush_now()
        super().close()


def _once(run: Callable[[], None]) -> Callable[[], None]:
    """Return a function that calls `run` only once. Other callers wait until that call has finished."""
    lock = threading.Lock()
    begun = False

    def once() -> None:
        nonlocal begun
        with lock:
            if not begun:
                begun = True
                run()

    return once


class NodeThread:
    """One node in its own thread, from its start to its end."""

    def __init__(
        self, formatted: FormattedCluster, node: int, number: int, cuts: Cuts, tell: Callable[[NodeReport], None]
    ) -> None:
        self.node = node
        self.number = number
        self._formatted = formatted
        self._cuts = cuts
        self._tell = tell
        self._loop: asyncio.AbstractEventLoop | None = None
        self._node_loop: NodeLoop | None = None
        self._running = threading.Event()  # set when the loop runs, or when the node has ended
        self._unpaused = threading.Event()  # cleared while the node is paused
        self._unpaused.set()
        self._killed = False
        self._thread = threading.Thread(target=self._live, name=f"barnabas node {node}", daemon=True)
        self._thread.start()

    # --- Called from any thread ---

    @property
    def alive(self) -> bool:
        return self._thread.is_alive()

    def wait(self, timeout: float) -> bool:
        """Wait up to `timeout` seconds for the node to end, and return whether it has ended."""
        self._thread.join(timeout)
        return not self.alive

    def finish(self) -> None:
        """Stop the node cleanly. A second call ends it at once, before it has handed over its partitions."""
        self._running.wait()
        if self._node_loop is not None:
            finish(self._node_loop, self.node, self._formatted)
        self._unpaused.set()

    def kill(self) -> None:
        """Kill the node, and return when it has ended."""
        self._running.wait()
        self._killed = True
        self._unpaused.set()
        self._post(self._die)
        assert self.wait(PATIENCE), f"node {self.node} does not end"

    def pause(self) -> None:
        """Pause the node, and return when it does nothing more."""
        self._running.wait()
        if self._unpaused.is_set():
            self._unpaused.clear()
            held = threading.Event()
            self._post(partial(self._hold, held))
            held.wait(PATIENCE)

    def resume(self) -> None:
        self._unpaused.set()

    @property
    def paused(self) -> bool:
        return not self._unpaused.is_set()

    def _post(self, action: Callable[[], None]) -> None:
        if self._loop is not None:
            with suppress(RuntimeError):  # the loop is closed: the node has ended
                self._loop.call_soon_threadsafe(action)

    # --- Called on the node's loop ---

    def _hold(self, held: threading.Event) -> None:
        held.set()
        self._unpaused.wait()
        self._die_if_killed()

    def _die(self) -> None:
        self._die_if_killed()

    def _die_if_killed(self) -> None:
        if self._killed:
            raise _Killed("it was killed")

    def _started(self, node_loop: NodeLoop) -> None:
        self._loop = asyncio.get_running_loop()
        self._running.set()

    # --- The node's thread ---

    def _live(self) -> None:
        text = ""
        try:
            text = self._serve()
        except TransportError as error:
            self._fail(with_advice(error), error.address if isinstance(error, PortTaken) else "")
        except (StorageError, ForeignDirectory, ClusterRefused) as error:
            self._fail(str(error))
        finally:
            self._running.set()
            self._report(NodeReport("ended", self.node, text))

    def _report(self, report: NodeReport) -> None:
        self._tell(replace(report, pid=self.number))

    def _fail(self, why: str, taken: str = "") -> None:
        self._report(NodeReport("failed", self.node, f"node {self.node} cannot start: {why}", taken=taken))

    def _serve(self) -> str:
        """Run the node until it ends. Return the reason, or an empty string if it stopped cleanly."""
        self._formatted = claim_directory(self._formatted, self.node)
        directory = self._formatted.config.data_of(self._formatted.config.node(self.node))
        with (
            closing(RotatingLog(directory / LOG_FILE)) as log,
            opened_node(
                self._formatted,
                self.node,
                system=System(),
                tell=self._report,
                log=lambda text: log.write(stamped(text)),
                on_start=self._started,
                sharers=len(self._formatted.config.nodes) + 1,  # the program needs descriptors too
                make_disk=_Disk,
                make_node=partial(CutNode, self._cuts),
            ) as (node_loop, _),
        ):
            self._node_loop = node_loop
            ended = node_loop.run()
        if ended.how in (Ending.CLOSED, Ending.STOPPED):
            return ""
        if not self._killed:
            sys.stderr.write(f"node {self.node} died: {ended.reason}; see {directory / LOG_FILE}\n")
        return ended.reason


class EmbeddedCluster:
    """The nodes of a cluster as threads. `start` and `reports` work like those of a launcher, but with numbers of
    threads instead of process ids.
    """

    def __init__(self, formatted: FormattedCluster) -> None:
        self.formatted = formatted
        self.cuts = Cuts()
        self._links: LinkThread | None = None
        self._threads: dict[int, NodeThread] = {}
        self._count = 0
        self._reports: SimpleQueue[NodeReport] = SimpleQueue()

    def start_links(self) -> None:
        """Start the proxy between the nodes if this cluster has one, and return when it listens."""
        if self.formatted.links is None or (self._links is not None and self._links.alive):
            return
        self._links = LinkThread(self.formatted)

    def start(self, node: int) -> int:
        """Start a node in a new thread, and return the number of that thread."""
        assert node not in self._threads or not self._threads[node].alive, f"node {node} is already running"
        self._count += 1
        self._threads[node] = NodeThread(self.formatted, node, self._count, self.cuts, self._reports.put)
        return self._count

    def reports(self, timeout: float | None = None) -> Iterator[NodeReport]:
        """Yield the reports of the nodes. Waits up to `timeout` seconds for the first one."""
        with suppress(Empty):
            yield self._reports.get(timeout=timeout)
            while True:
                yield self._reports.get_nowait()

    def life(self, node: int) -> NodeThread:
        """Return the thread of a running node. Raises ClusterRefused if the node is not running."""
        life = self._threads.get(node)
        if life is None or not life.alive:
            raise ClusterRefused(f"node {node} is not running: start it again with restart({node}).")
        return life

    def alive(self) -> list[int]:
        return sorted(life.node for life in self._threads.values() if life.alive)

    def end(
        self, nodes: Collection[int], patience: float, hopeful: Callable[[Collection[int]], bool] = lambda left: True
    ) -> None:
        """Stop these nodes cleanly, as `process_registry.terminate` does, and kill the remaining ones after `patience`
        seconds.
        """
        left = [life for life in self._threads.values() if life.node in nodes and life.alive]
        for life in left:
            life.finish()
        began = monotonic()
        repeated = False
        while left and monotonic() - began < patience:
            if not repeated and (not hopeful([life.node for life in left]) or monotonic() - began > patience / 2):
                repeated = True
                for life in left:
                    life.finish()
            left[0].wait(0.02)
            left = [life for life in left if life.alive]
        for life in left:
            life.kill()

    def kill_all(self) -> None:
        for life in self._threads.values():
            life.kill()
        if self._links is not None:
            self._links.close()
