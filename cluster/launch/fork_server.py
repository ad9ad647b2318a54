"""The launcher: a process that imports the code of a node once, and forks a process for each node.

    launcher = ForkServer(formatted, run_forked)    # before this process has any thread or ZeroMQ context
    launcher.start(1)
    for report in launcher.reports(timeout=1.0): ...

A fork takes milliseconds, and the start of a Python interpreter a fifth of a second. But only a process without threads
and sockets can fork safely. `barnabas up` is such a process. A program with clients is not, so it starts a launcher as
a separate process, by running this module with the arguments `DATA DESCRIPTOR [temporary]`.

This launcher reads lines with `start N` from its standard input, and writes reports as JSON lines to the descriptor. It
also forks the proxy between the nodes, as node `LINKS`. When the program ends, the launcher's input ends too, and the
launcher ends all nodes. With `temporary`, it also removes the data directory, and writes a byte for each directory in
it that is gone, so that the program can wait for as long as it takes.

Each node leads a session of its own, so Ctrl-C reaches only the supervisor. Each node writes its reports to a pipe,
which closes when the node ends, so the launcher does not poll.
"""

import gc
import os
import select
import selectors
import shutil
import signal
import sys
import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec.structs import replace

from ...storage.disk.reserved_space import release_for_start
from ...transport.clock import monotonic
from ..config.link_ports import LINKS
from ..directory.layout import ClusterRefused, FormattedCluster, read_formatted
from ..directory.process_registry import kill, living, record
from ..node.reports import NodeReport

ENDING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def default_signals() -> None:
    """Set SIGCHLD back to its default. While a process ignores this signal, the kernel does not tell how its children
    ended.

    An ignored signal stays ignored in a new program (`trap '' CHLD` in a shell). Call this function before the first
    fork.
    """
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)


RunNode = Callable[[FormattedCluster, int, "ReportPipe"], int]
"""Runs a node in the forked process, and returns the exit code."""


class ReportPipe:
    """A node's end of the pipe to its launcher. If the launcher has ended, reports are dropped without an error."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._open = True
        self._lock = threading.Lock()  # another thread reports the progress of a start

    def tell(self, report: NodeReport) -> None:
        with self._lock:
            if not self._open:
                return
            try:
                os.write(self._descriptor, msgspec.json.encode(report) + b"\n")
            except (BrokenPipeError, BlockingIOError):
                self._open = False
                os.close(self._descriptor)


class _Child:
    def __init__(self, node: int, pid: int, descriptor: int) -> None:
        self.node = node
        self.pid = pid
        self.descriptor = descriptor
        self.rest = b""  # the incomplete last line that was read from it


class ForkServer:
    """Forks nodes and receives their reports. Only a process without threads may use it."""

    def __init__(self, formatted: FormattedCluster, run: RunNode) -> None:
        default_signals()
        self.formatted = formatted
        self._run = run
        self._children: dict[int, _Child] = {}  # by descriptor
        self._selector = selectors.DefaultSelector()
        self._ready: deque[NodeReport] = deque()

    def start(self, node: int) -> int:
        """Fork a process for one node, and return its process id."""
        before = signal.pthread_sigmask(signal.SIG_BLOCK, ENDING)  # no interrupt between fork and record
        try:
            return self._fork(node)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)

    def follow_changes(self) -> None:
        """Take over the nodes and roles that commands have changed since this launcher was created."""
        with suppress(ClusterRefused):  # the nodes can run without the file
            stored = read_formatted(self.formatted.directory)
            if stored is not None and stored.cluster_id == self.formatted.cluster_id:
                self.formatted = stored

    def _fork(self, node: int) -> int:
        if node != LINKS:
            release_for_start(str(self.formatted.config.data_of(self.formatted.config.node(node))))
        reading, writing = os.pipe()
        os.set_blocking(writing, False)  # a launcher that does not read must not block a node
        sys.stdout.flush()
        sys.stderr.flush()
        pid = os.fork()
        if pid == 0:
            os.close(reading)
            os._exit(self._be_node(node, writing))
        os.close(writing)
        record(self.formatted.directory, node, pid)
        self._children[reading] = _Child(node, pid, reading)
        self._selector.register(reading, selectors.EVENT_READ)
        self._ready.append(NodeReport("started", node, pid=pid))
        return pid

    @property
    def running(self) -> list[int]:
        """The process ids of all children that have not ended, the proxy included."""
        return [child.pid for child in self._children.values()]

    @property
    def nodes_running(self) -> bool:
        """Whether any node has not ended. The proxy does not count."""
        return any(child.node != LINKS for child in self._children.values())

    def listen(self, descriptor: int) -> None:
        """Let `reports` return early when this descriptor is readable."""
        self._selector.register(descriptor, selectors.EVENT_READ)

    def reports(self, timeout: float | None = None) -> Iterator[NodeReport]:
        """Yield the reports that have arrived. Waits up to `timeout` seconds for the first one (None: no limit)."""
        if not self._ready:
            for key, _ in self._selector.select(timeout):
                child = self._children.get(key.fd)
                if child is not None:
                    self._read(child)
        while self._ready:
            yield self._ready.popleft()

    def _read(self, child: _Child) -> None:
        data = os.read(child.descriptor, 1 << 16)
        if not data:
            self._reap(child)
            return
        *lines, child.rest = (child.rest + data).split(b"\n")
        self._ready += [replace(msgspec.json.decode(line, type=NodeReport), pid=child.pid) for line in lines]

    def _reap(self, child: _Child) -> None:
        self._selector.unregister(child.descriptor)
        os.close(child.descriptor)
        del self._children[child.descriptor]
        _, status = os.waitpid(child.pid, 0)
        self._ready.append(NodeReport("ended", child.node, _how(os.waitstatus_to_exitcode(status)), child.pid))

    def end(self) -> None:
        """Kill all children that have not ended. The cluster is not needed any more, so a clean stop is unnecessary."""
        for pid in self.running:
            os.kill(pid, signal.SIGKILL)
        deadline = monotonic() + 10
        while self.running and monotonic() < deadline:
            for _ in self.reports(1.0):
                pass

    def _be_node(self, node: int, writing: int) -> int:
        """Run a node in the forked child, after closing everything that belongs to the launcher. Must not raise."""
        try:
            os.setsid()
            for number in ENDING:
                signal.signal(number, signal.SIG_DFL)
            signal.pthread_sigmask(signal.SIG_SETMASK, ())  # a node must receive SIGTERM, even if its parent blocks it
            self._selector.close()
            for descriptor in self._children:
                os.close(descriptor)
            return self._run(self.formatted, node, ReportPipe(writing))
        except BaseException:  # noqa: BLE001  a fork must never return into its parent's code
            sys.excepthook(*sys.exc_info())
            sys.stderr.flush()
            return 70


def _how(code: int) -> str:
    """Describe an exit code in words. Empty for exit code 0."""
    if code == 0:
        return ""
    if code < 0:
        names = {each.value: each.name for each in signal.Signals}  # most real-time signals have no name
        return f"killed by {names.get(-code, f'signal {-code}')}"
    return f"exit code {code}"


def main() -> int:
    """Run the launcher as a separate process; see the module's description."""
    gc.disable()  # imports make many objects and no garbage
    from ..node.process import run_forked

    gc.freeze()  # nor is there any to look for among them at the end
    gc.enable()
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the parent; this process ends after it
    sys.stdout.flush()
    os.dup2(int(sys.argv[2]), 1)  # only now, so that nothing that Python or an import prints is taken for a report
    os.close(int(sys.argv[2]))
    formatted = read_formatted(Path(sys.argv[1]))
    if formatted is None:
        raise ClusterRefused(f"there is no cluster in {sys.argv[1]}")
    launcher = ForkServer(formatted, run_forked)
    launcher.listen(0)
    commands = b""
    while True:
        for report in launcher.reports():
            if report.kind == "progress" and not _writable():
                continue  # the program reads reports only while it waits for a start
            with suppress(BrokenPipeError):  # the program has ended, so the input ends too
                os.write(1, msgspec.json.encode(report) + b"\n")
        if _readable():
            data = os.read(0, 4096)
            if not data:
                break
            *lines, commands = (commands + data).split(b"\n")
            for line in lines:
                launcher.start(int(line.removeprefix(b"start ")))
    launcher.end()
    if sys.argv[3:] == ["temporary"]:
        kill(living(formatted.directory))  # those that `barnabas restart` or `broker add` has started
        delete(formatted.directory, _tell_deleted)
    return 0


def delete(directory: Path, deleted: Callable[[], None]) -> None:
    """Delete a directory with everything in it, and call `deleted` after each directory. Errors are ignored."""
    for path, _, _ in os.walk(directory, topdown=False):
        shutil.rmtree(path, ignore_errors=True)
        deleted()


def _tell_deleted() -> None:
    if _writable():
        with suppress(BrokenPipeError):  # the program has ended
            os.write(1, b".")


def _readable() -> bool:
    return bool(select.select([0], [], [], 0)[0])


def _writable() -> bool:
    return bool(select.select([], [1], [], 0)[1])


if __name__ == "__main__":
    sys.exit(main())
