"""Measures `barnabas backup create`: its time against `cp -r` and `sync`, its memory, and the commits beside it.

python tools/backups/speed.py [MEGABYTES ...]       default: 200 2000
"""

import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from random import randbytes
from statistics import median

from barnabas import Cluster, Producer

RUNS = 3


def start_backup(cluster: Cluster, place: Path) -> "subprocess.Popen[bytes]":
    command = [sys.executable, "-m", "barnabas", "backup", "create", str(place), "--data", str(cluster.directory)]
    return subprocess.Popen(command, stdout=subprocess.DEVNULL)


def timed_backup(cluster: Cluster, place: Path) -> tuple[float, float]:
    """Return the seconds, and the peak of its memory in MB."""
    began, peak = time.monotonic(), 0
    with start_backup(cluster, place) as process:
        status = Path(f"/proc/{process.pid}/status")
        while process.poll() is None:
            peak = max([peak, *(int(line.split()[1]) for line in status.read_text().splitlines() if "VmHWM" in line)])
            time.sleep(0.02)
    assert process.returncode == 0
    return time.monotonic() - began, peak / 1000


def timed_copy(cluster: Cluster, place: Path) -> float:
    began = time.monotonic()
    place.mkdir()
    subprocess.run(["cp", "-r", "--reflink=never", *cluster.directory.glob("node-1/data-*"), place], check=True)
    os.sync()
    return time.monotonic() - began


def commits(producer: Producer, goes_on: Callable[[], bool]) -> str:
    times = []
    while goes_on():
        with producer.transaction():
            producer.send("small", b"x").result()
            began = time.monotonic()
        times.append(1000 * (time.monotonic() - began))
    return f"median {median(times):.0f} ms, longest {max(times):.0f} ms of {len(times)}"


def measure(megabytes: int, directory: Path) -> None:
    place = directory / "place"
    with Cluster(brokers=1, data=directory / "data", topics={"data": 4, "small": 1}) as cluster:
        with cluster.producer() as producer:
            values = [(None, randbytes(1000)) for _ in range(1000)]
            for _ in range(megabytes):
                producer.send_many("data", values)
        copies, backups = [], []
        for _ in range(RUNS):
            os.sync()
            copies.append(timed_copy(cluster, place))
            shutil.rmtree(place)
            os.sync()
            backups.append(timed_backup(cluster, place))
            again = timed_backup(cluster, place)[0]
            shutil.rmtree(place)
        copy, backup = median(copies), median(seconds for seconds, _ in backups)
        print(
            f"{megabytes} MB: backup {backup:.2f} s, cp and sync {copy:.2f} s, rate {copy / backup:.2f} of it; "
            f"without new records {again:.2f} s; memory {max(peak for _, peak in backups):.0f} MB"
        )
        with Producer(cluster.access, transactional_id="commits", linger_ms=0) as producer:
            until = time.monotonic() + max(2, backup)
            print(f"  commits without a backup: {commits(producer, lambda: time.monotonic() < until)}")
            with start_backup(cluster, place) as process:
                print(f"  commits beside a backup: {commits(producer, lambda: process.poll() is None)}", flush=True)
            assert process.returncode == 0


if __name__ == "__main__":
    for size in map(int, sys.argv[1:] or ("200", "2000")):
        with tempfile.TemporaryDirectory() as temporary:
            measure(size, Path(temporary))
