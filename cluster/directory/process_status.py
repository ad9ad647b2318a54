"""Asks the operating system when a process started, and whether it still runs.

Most commands ask this before their first output. On Linux two small files have the answer, and reading them is much
faster than importing psutil, which answers on other systems.
"""

import os
import sys
from pathlib import Path
from typing import Literal, NamedTuple

State = Literal["running", "paused", "dead"]

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


class ProcessStatus(NamedTuple):
    """The start time and the state of a process."""

    created: float  # seconds since 1970
    state: State
    since_boot: str = ""  # the boot and the ticks at the start, which no step of the clock changes; only on Linux


def status_of(pid: int) -> ProcessStatus | None:
    """Return the status of a process, or None if no process has this id."""
    return from_proc(pid) if sys.platform == "linux" else from_psutil(pid)


def from_proc(pid: int) -> ProcessStatus | None:
    """`status_of` for Linux. proc_pid_stat(5) describes the fields."""
    try:
        line = Path(f"/proc/{pid}/stat").read_bytes()
    except (FileNotFoundError, ProcessLookupError):
        return None
    fields = line.rpartition(b")")[2].split()  # the name of the program may contain spaces and parentheses
    letter, threads, ticks = fields[0], int(fields[17]), int(fields[19])
    booted = int(Path("/proc/stat").read_bytes().partition(b"\nbtime ")[2].split()[0])
    state = _state(threads, zombie=letter == b"Z", stopped=letter == b"T")
    return ProcessStatus(booted + ticks / os.sysconf("SC_CLK_TCK"), state, f"{boot_id()}:{ticks}")


def boot_id() -> str:
    """Return an id that changes at each boot of this machine, or an empty string if the system has none."""
    try:
        return _BOOT_ID.read_text("ascii").strip()
    except OSError:
        return ""


def from_psutil(pid: int) -> ProcessStatus | None:
    """`status_of` for any system."""
    import psutil  # type: ignore[import-untyped]

    try:
        process = psutil.Process(pid)
        created, status = process.create_time(), process.status()
        zombie = status == psutil.STATUS_ZOMBIE
        threads = process.num_threads() if zombie else 1  # macOS refuses to count the threads of other users
    except psutil.NoSuchProcess:
        return None
    return ProcessStatus(created, _state(threads, zombie=zombie, stopped=status == psutil.STATUS_STOPPED))


def _state(threads: int, *, zombie: bool, stopped: bool) -> State:
    # While the kernel still executes a thread, for example in a flush, a zombie keeps the lock of the data directory.
    if zombie and threads <= 1:
        return "dead"
    return "paused" if stopped else "running"
