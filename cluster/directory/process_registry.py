"""Records the processes of a cluster in its data directory.

Each start of a node writes `DATA/run/node-N.json`, with the process id and the start time of the process. The
supervisor has `supervisor.json`, and the proxy between the nodes has `links.json`. The operating system reuses process
ids. So a record is valid only while a process with the same id and the same start time is alive.

A zombie does not count as alive. It is a process that has ended, but whose parent has not asked for its exit code; in
some containers zombies stay for ever. A node that ends because of a failure leaves the reason in
`DATA/run/node-N.failure`.
"""

import os
import select
import signal
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from ...transport.clock import monotonic
from ..config.link_ports import LINKS
from .process_status import status_of

STOP_PATIENCE = 15.0
"""The seconds that a process gets to end after SIGTERM."""

RUN = "run"
CONTROL = f"{RUN}/control"  # what tests share with the nodes; each start of the whole cluster empties it
STOPPING = "stopping"
SUPERVISOR = LINKS - 1  # in place of a node id, which is never negative: the process that restarts nodes
AGAIN = 0.1  # seconds between two SIGTERM to the same process

_OTHERS = {SUPERVISOR: "supervisor.json", LINKS: "links.json"}


class NodeProcess(msgspec.Struct, frozen=True):
    """The record of one process, as in `DATA/run/node-N.json`."""

    node: int
    pid: int
    created: float  # the start time, in seconds since 1970
    place: str = ""  # the directory of this record, from `_place`; empty: an earlier version wrote it
    since_boot: str = ""  # see `ProcessStatus`; empty: only `created` is known

    def alive(self) -> bool:
        return self.state() != "dead"

    def state(self) -> str:
        """Return "running", "paused" or "dead"."""
        status = status_of(self.pid)
        if status is None:
            return "dead"
        same = status.since_boot == self.since_boot if self.since_boot else abs(status.created - self.created) < 1.0
        return status.state if same else "dead"

    def signal(self, number: signal.Signals) -> bool:
        """Send a signal. Returns False if the process is not alive."""
        if not self.alive():
            return False
        try:
            os.kill(self.pid, number)
        except ProcessLookupError:
            return False
        return True


def record(directory: Path, node: int, pid: int) -> NodeProcess:
    """Write the record of a process that has just started. The file is replaced atomically."""
    path = _path(directory, node)
    path.parent.mkdir(exist_ok=True)
    status = status_of(pid)  # None: the process has ended already
    created, since_boot = (0.0, "") if status is None else (status.created, status.since_boot)
    found = NodeProcess(node, pid, created, _place(path.parent), since_boot)
    temporary = path.with_suffix(".new")
    temporary.write_bytes(msgspec.json.encode(found))
    temporary.replace(path)
    return found


def _path(directory: Path, node: int) -> Path:
    return directory / RUN / (_OTHERS.get(node) or f"node-{node}.json")


def recorded(directory: Path) -> list[NodeProcess]:
    """Return the records of all nodes, sorted by node id, whether their processes are alive or not."""
    found = [_read(path) for path in directory.joinpath(RUN).glob("node-*.json")]
    return sorted((process for process in found if process is not None), key=lambda process: process.node)


def _read(path: Path) -> NodeProcess | None:
    try:
        found = msgspec.json.decode(path.read_bytes(), type=NodeProcess)
        return found if found.place in ("", _place(path.parent)) else None
    except (FileNotFoundError, NotADirectoryError, msgspec.MsgspecError):
        return None  # missing or incomplete, so it identifies no process


def _place(directory: Path) -> str:
    """Identify a directory by its inode: a moved directory keeps its identity, and a copy gets another one.

    The copy of a running cluster contains records of the original's processes. It must not treat them as its own.
    """
    found = directory.stat()
    return f"{found.st_dev}:{found.st_ino}"


def living(directory: Path) -> list[NodeProcess]:
    """Return the processes of this cluster's nodes that are alive, sorted by node id."""
    return [process for process in recorded(directory) if process.alive()]


def running_nodes(directory: Path) -> list[int]:
    """Return the nodes of this cluster that are neither dead nor paused."""
    return [process.node for process in recorded(directory) if process.state() == "running"]


def supervisor_of(directory: Path) -> NodeProcess | None:
    """Return the process that restarts the nodes of this cluster, or None if it is not alive."""
    return _other(directory, SUPERVISOR)


def links_of(directory: Path) -> NodeProcess | None:
    """Return the process of the proxy between the nodes of this cluster, or None if it is not alive."""
    return _other(directory, LINKS)


def _other(directory: Path, which: int) -> NodeProcess | None:
    found = _read(_path(directory, which))
    return found if found is not None and found.alive() else None


def forget(directory: Path) -> None:
    """Remove the records of processes that are not alive."""
    for process in recorded(directory):
        if not process.alive():
            _path(directory, process.node).unlink(missing_ok=True)
    if links_of(directory) is None:
        _path(directory, LINKS).unlink(missing_ok=True)
    supervisor = supervisor_of(directory)
    if supervisor is None or supervisor.pid == os.getpid():
        _path(directory, SUPERVISOR).unlink(missing_ok=True)
        directory.joinpath(RUN, STOPPING).unlink(missing_ok=True)


def forget_control(directory: Path) -> None:
    """Remove protocol faults, logged requests and changes of time. No node may be running."""
    import shutil  # commands that only look for a cluster do not need its compression libraries

    shutil.rmtree(directory / CONTROL, ignore_errors=True)


def forget_myself(directory: Path, node: int) -> None:
    """Remove the record of a node that runs in this process, shortly before the process ends."""
    _path(directory, node).unlink(missing_ok=True)


def record_failure(directory: Path, node: int, why: str) -> None:
    """Store why a node failed, so that later commands can show the reason. A full disk causes no further error."""
    path = _failure(directory, node)
    with suppress(OSError):
        path.parent.mkdir(exist_ok=True)
        path.write_text(why, "utf-8")


def failure_of(directory: Path, node: int) -> str | None:
    """Return why this node has failed since its last start. None if it has not failed, or could not store it."""
    try:
        return _failure(directory, node).read_text("utf-8") or None
    except OSError:
        return None


def forget_failure(directory: Path, node: int) -> None:
    """Remove the stored failure of a node, because the node starts again."""
    with suppress(OSError):
        _failure(directory, node).unlink(missing_ok=True)


def _failure(directory: Path, node: int) -> Path:
    return directory / RUN / f"node-{node}.failure"


def mark_stopping(directory: Path) -> None:
    """Mark the cluster as stopping. From now on no process restarts its nodes, until the supervisor has ended."""
    path = directory / RUN / STOPPING
    path.parent.mkdir(exist_ok=True)
    path.touch()


def stopping(directory: Path) -> bool:
    """Whether the cluster is being stopped."""
    return directory.joinpath(RUN, STOPPING).exists()


def terminate(
    processes: Iterable[NodeProcess],
    patience: float,
    hopeful: Callable[[Sequence[NodeProcess]], bool] = lambda left: True,
) -> list[NodeProcess]:
    """End processes with SIGTERM, and with SIGKILL after `patience` seconds. Return those that had to be killed. On
    return, none of the processes is alive.

    After the first SIGTERM, a broker hands over the leadership of its partitions before it ends. `hopeful` says whether
    the remaining processes can still do this. If they cannot, or after half of `patience`, the function repeats
    SIGTERM, and then the brokers end at once. It repeats the signal several times, because the system may merge
    signals.
    """
    left = [process for process in processes if process.alive()]
    for process in left:
        process.signal(signal.SIGTERM)
        process.signal(signal.SIGCONT)  # a paused process cannot handle SIGTERM
    began = monotonic()
    while left and (passed := monotonic() - began) < patience:
        if hopeful(left) and passed < patience / 2:
            _wait_for_any(left, patience / 2 - passed)
        else:
            _wait_for_any(left, min(AGAIN, patience - passed))
            for process in left:
                process.signal(signal.SIGTERM)
        left = [process for process in left if process.alive()]
    kill(left)
    return left


def kill(processes: Iterable[NodeProcess]) -> None:
    """Kill processes with SIGKILL, and return when none of them is alive."""
    running = [process for process in processes if process.signal(signal.SIGKILL)]
    left = wait_gone(running, 30.0)
    assert not left, f"the system does not end the processes {[process.pid for process in left]}"


def wait_gone(processes: Iterable[NodeProcess], timeout: float) -> list[NodeProcess]:
    """Wait until all processes have ended. Return those that are still alive after `timeout` seconds."""
    deadline = monotonic() + timeout
    left = [process for process in processes if process.alive()]
    while left and (rest := deadline - monotonic()) > 0:
        _wait_for_any(left, rest)
        left = [process for process in left if process.alive()]
    return left


def _wait_for_any(processes: Sequence[NodeProcess], timeout: float) -> None:
    """Return when one of the processes may have ended, or after the timeout."""
    descriptors: list[int] = []
    try:
        for process in processes:
            descriptor = _pidfd(process.pid)
            if descriptor is None:  # the process has ended, or this is not Linux: check again soon
                time.sleep(min(max(timeout, 0.0), 0.02))
                return
            descriptors.append(descriptor)
        if all(process.alive() for process in processes):  # no descriptor belongs to a later process
            select.select(descriptors, [], [], max(timeout, 0.0))
    finally:
        for descriptor in descriptors:
            os.close(descriptor)


def _pidfd(pid: int) -> int | None:
    opener = getattr(os, "pidfd_open", None)
    if opener is None:
        return None
    try:
        return int(opener(pid))
    except ProcessLookupError:
        return None
    except OSError:  # the kernel does not support it
        return None


def write_status_file(path: Path, status: msgspec.Struct) -> None:
    """Replace a file in RUN in which a node tells commands about its work."""
    temporary = path.with_name(f"{path.name}-new")
    with suppress(OSError):  # a full disk must not end the node
        path.parent.mkdir(exist_ok=True)
        temporary.write_bytes(msgspec.json.encode(status))
        temporary.replace(path)
