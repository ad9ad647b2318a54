"""Injects disk and clock faults into running nodes, if the cluster file allows this.

    inject(formatted, 2, Injection(room_bytes=0))        # node 2 behaves as if its disk were full
    inject(formatted, 2, Injection())                    # node 2 behaves normally again

Filling a real disk or changing a real clock needs root rights or a separate machine. Instead, a cluster file with
`faults = "allowed"` lets its nodes simulate these faults. `DATA/node-ID/faults.json` describes the faults, and SIGUSR2
tells the node that the file has changed. Each node reports its injected faults in its events and its log, so that
nobody takes a test for a real failure.

Without `faults = "allowed"` nodes have neither the signal handler nor the disk that simulates faults, and `inject`
raises ClusterRefused.
"""

import signal
from pathlib import Path

import msgspec

from ...storage.disk.failing import InjectedSystem
from ...transport.clock import shift_wall
from ..directory.layout import ClusterRefused, FormattedCluster
from ..directory.process_registry import CONTROL, living

FAULTS_FILE = "faults.json"
RULES, REQUESTS = "faults", "requests"  # in the control directory


class Injection(msgspec.Struct, frozen=True, omit_defaults=True):
    """The faults that a node simulates. The defaults mean no faults."""

    room_bytes: int | None = None  # free space on the disk; None: the real free space
    flush_delay_ms: int = 0  # added to the duration of each flush
    fail_flush: bool = False  # the next flush fails, and ends the node
    clock_ms: int = 0  # added to the node's wall clock
    hung: bool = False  # flushes do not end
    all_calls: bool = False  # with `hung`: writes and reads do not end either

    def sentence(self) -> str:
        """Describe the faults in words. Empty if there are none."""
        told = []
        if self.room_bytes is not None:
            told.append(f"its disk has {self.room_bytes} bytes left")
        if self.flush_delay_ms:
            told.append(f"each flush of a file takes {self.flush_delay_ms} ms longer")
        if self.hung:
            told.append("all calls of its disk hang" if self.all_calls else "its flushes hang")
        if self.fail_flush:
            told.append("its next flush fails")
        if self.clock_ms:
            told.append(f"its clock is {abs(self.clock_ms)} ms {'fast' if self.clock_ms > 0 else 'slow'}")
        return " and ".join(told)


NOTHING = Injection()


def allowed(formatted: FormattedCluster) -> bool:
    """Whether the cluster file allows injected faults."""
    return formatted.config.cluster.faults == "allowed"


def _check_allowed(formatted: FormattedCluster) -> None:
    if not allowed(formatted):
        raise ClusterRefused(
            f"the nodes of the cluster in {formatted.directory} cannot be told to fail: start it with "
            '`faults = "allowed"` in [cluster], or as an argument of Cluster.'
        )


def control_directory(formatted: FormattedCluster) -> Path:
    """Return the directory that tests share with all nodes. Raises ClusterRefused if faults are not allowed."""
    _check_allowed(formatted)
    return formatted.directory / CONTROL


def request_directory(formatted: FormattedCluster) -> Path:
    """Return the directory of the request log. Raises ClusterRefused if faults are not allowed."""
    return control_directory(formatted) / REQUESTS


def injected(directory: Path) -> Injection:
    """Return the faults that were last injected into the node with this data directory."""
    try:
        return msgspec.json.decode(directory.joinpath(FAULTS_FILE).read_bytes(), type=Injection)
    except (FileNotFoundError, msgspec.MsgspecError):
        return NOTHING


def inject(formatted: FormattedCluster, node: int, what: Injection) -> None:
    """Inject these faults into a node, also after restarts. Raises ClusterRefused if the cluster does not allow it."""
    _check_allowed(formatted)
    directory = formatted.config.data_of(formatted.config.node(node))
    path = directory / FAULTS_FILE
    if what == NOTHING:
        path.unlink(missing_ok=True)
    else:
        directory.mkdir(parents=True, exist_ok=True)
        temporary = path.with_suffix(".new")
        temporary.write_bytes(msgspec.json.encode(what))
        temporary.replace(path)
    for process in living(formatted.directory):
        if process.node == node:
            process.signal(signal.SIGUSR2)


class InjectionWatcher:
    """Simulates the injected faults inside the node. The node's disk makes its system calls through `system`."""

    def __init__(self, directory: Path) -> None:
        self.system = InjectedSystem()
        self._directory = directory
        self._present = NOTHING

    def obey(self) -> str | None:
        """Apply the faults in the file. Return them in words (empty: no faults any more), or None if nothing has
        changed.
        """
        told = injected(self._directory)
        if told == self._present:
            return None
        if told.room_bytes != self._present.room_bytes:
            self.system.room = told.room_bytes
        self.system.flush_delay = told.flush_delay_ms / 1000
        self.system.fail_flush = told.fail_flush
        self.system.hangs = (lambda: injected(self._directory).hung) if told.hung else None
        self.system.all_calls_hang = told.all_calls
        shift_wall(told.clock_ms)
        self._present = told
        return told.sentence()
