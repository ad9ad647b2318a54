"""Measures the time from a stopped cluster to the first acknowledged write, and the cost of an idle cluster.

The start is measured as a user sees it: the command `up --detach`, then the command `produce` with one record and
acks=all, each in its own process. The topic already exists, as in a cluster that is started again. The idle cluster has
one topic of 6 partitions and no clients. Its cost is the processor time and the proportional memory (PSS) of all its
processes.
"""

import argparse
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import msgspec
import psutil  # type: ignore[import-untyped]

from ..client.errors import BarnabasError
from ..cluster import Cluster
from ..cluster.directory.process_registry import living
from ..cluster.launch.supervisor import stop
from .machine import cpu_seconds, print_json
from .single_request import single_requests


class StartReport(msgspec.Struct, frozen=True):
    """The output of `bench start --json`."""

    up_s: list[float]
    produce_s: list[float]
    median_s: float  # `up` and `produce` together
    down_s: list[float]


class IdleReport(msgspec.Struct, frozen=True):
    """The output of `bench idle --json`."""

    seconds: float
    cpu_percent: float  # all nodes together, in percent of one core
    pss_mb: float
    request_p50_ms: dict[str, float]  # see `single_request`


def start(times: int) -> StartReport:
    """Start a cluster, write one record and stop the cluster, several times with the same data."""
    directory = Path(tempfile.mkdtemp(prefix="barnabas-bench-"))
    data = ["--data", str(directory / "data")]
    ups: list[float] = []
    writes: list[float] = []
    downs: list[float] = []
    try:
        barnabas(["up", "--detach", *data])
        barnabas(["topic", "create", "bench", *data])
        barnabas(["down", *data])
        for _ in range(times):
            ups.append(barnabas(["up", "--detach", *data]))
            writes.append(barnabas(["produce", "bench", *data], b"an event\n"))
            downs.append(barnabas(["down", *data]))
    finally:
        stop(directory / "data", 0.0)
        shutil.rmtree(directory)
    both = [up + write for up, write in zip(ups, writes, strict=True)]
    return StartReport(ups, writes, round(statistics.median(both), 3), downs)


def idle(seconds: float) -> IdleReport:
    """Measure a cluster with one topic of 6 partitions and no clients."""
    with Cluster(brokers=3) as cluster:
        cluster.create_topic("idle", partitions=6)
        processes = [psutil.Process(found.pid) for found in living(cluster.directory)]
        time.sleep(5.0)  # wait for the remaining work of the start
        before, began = cpu_seconds(processes), time.monotonic()
        time.sleep(seconds)
        spent, passed = cpu_seconds(processes) - before, time.monotonic() - began
        pss = sum(map(memory_of, processes))
        requests = single_requests(cluster, min(seconds / 4, 3.0))
    return IdleReport(round(passed, 1), round(100 * spent / passed, 2), round(pss / 1e6, 1), requests)


def memory_of(process: psutil.Process) -> int:
    """Return the proportional memory of a process. Only Linux has it; elsewhere shared pages count in full."""
    return int(process.memory_full_info().pss if psutil.LINUX else process.memory_info().rss)


def barnabas(words: list[str], given: bytes = b"", timeout: float = 60.0) -> float:
    """Run a command, and return its duration in seconds. Raises BarnabasError if it fails."""
    # Python may write its bytecode cache, as in an installed package.
    kept = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    began = time.monotonic()
    done = subprocess.run(
        [sys.executable, "-P", "-m", "barnabas", *words],
        input=given,
        env=kept,
        capture_output=True,
        timeout=timeout,
        check=False,
    )
    if done.returncode != 0:
        raise BarnabasError(f"`barnabas {' '.join(words)}` failed: {done.stderr.decode().strip()}")
    return round(time.monotonic() - began, 3)


def run_start(arguments: argparse.Namespace) -> int:
    """Run `barnabas bench start`. Returns the exit code."""
    report = start(arguments.times)
    if arguments.json:
        print_json(report)
    else:
        print(
            f"up and one write: median {report.median_s:.2f} s of {len(report.up_s)} (up "
            f"{statistics.median(report.up_s):.2f} s, produce {statistics.median(report.produce_s):.2f} s, down "
            f"{statistics.median(report.down_s):.2f} s)"
        )
    return 0


def run_idle(arguments: argparse.Namespace) -> int:
    """Run `barnabas bench idle`. Returns the exit code."""
    report = idle(arguments.seconds)
    if arguments.json:
        print_json(report)
    else:
        kind = "PSS" if psutil.LINUX else "RSS"
        print(f"idle for {report.seconds:.0f} s: {report.cpu_percent:.1f} % of one core, {report.pss_mb:.0f} MB {kind}")
        for kind, median in report.request_p50_ms.items():
            print(f"a single write, durability {kind}: p50 {median} ms")
    return 0
