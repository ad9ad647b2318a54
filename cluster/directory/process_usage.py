"""Reports which nodes of a cluster are alive on this machine, and how much processor time and memory they use.

    usages = ProcessUsages(formatted.directory)
    usages.sample()                            # node id -> ProcessUsage, also for dead nodes

The processor share covers the time since the last sample, so it is None in the first one. `sample(usage=False)` only
checks which nodes are alive, and repeats the other values of the last sample. This takes a tenth of a millisecond per
node.
"""

from pathlib import Path
from typing import NamedTuple

import psutil  # type: ignore[import-untyped]

from .process_registry import NodeProcess, recorded

DEAD = "dead"


class ProcessUsage(NamedTuple):
    """One node's process. Values that were not measured yet are None."""

    node: int
    pid: int  # that of the last process if the node is dead
    state: str  # running, paused or dead
    cpu: float | None = None  # share of one core since the last sample: 0.25 is a quarter
    memory: int | None = None  # bytes of physical memory
    threads: int | None = None
    descriptors: int | None = None  # open files and sockets


class ProcessUsages:
    """Measures the processes of one cluster; see the module's description."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._processes: dict[int, tuple[NodeProcess, psutil.Process]] = {}  # by node id
        self._used: dict[int, ProcessUsage] = {}  # the last sample, by process id

    def sample(self, *, usage: bool = True) -> dict[int, ProcessUsage]:
        """Return the usage of every node that has a record in this directory, sorted by node id."""
        return {record.node: self._figure(record, usage=usage) for record in recorded(self._directory)}

    def _figure(self, record: NodeProcess, *, usage: bool) -> ProcessUsage:
        dead = ProcessUsage(record.node, record.pid, DEAD)
        try:
            counted = self._processes.get(record.node, (None,))[0] == record
            process = self._process(record)
            status = process.status() if process is not None else psutil.STATUS_DEAD
            if process is None or status in (psutil.STATUS_ZOMBIE, psutil.STATUS_DEAD):
                return dead
            state = "paused" if status == psutil.STATUS_STOPPED else "running"
            known = self._used.get(record.pid, dead)
            if not usage:
                return known._replace(state=state)
            with process.oneshot():
                self._used[record.pid] = ProcessUsage(
                    record.node,
                    record.pid,
                    state,
                    process.cpu_percent() / 100 if counted else None,
                    process.memory_info().rss,
                    process.num_threads(),
                    process.num_fds(),
                )
            return self._used[record.pid]
        except psutil.NoSuchProcess:
            return dead

    def _process(self, record: NodeProcess) -> psutil.Process | None:
        """Return the process of this record, or None if its id now belongs to another process."""
        known = self._processes.get(record.node)
        if known is None or known[0] != record:
            process = psutil.Process(record.pid)
            if not record.alive():
                return None
            process.cpu_percent()  # the first call starts the measurement
            known = self._processes[record.node] = (record, process)
        return known[1]
