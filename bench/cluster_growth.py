"""Measures how operations of a broker slow down as the cluster grows. `bench growth` runs them."""

import os
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from ..client.errors import BarnabasError
from ..cluster import Cluster
from ..cluster.directory.process_registry import living
from .machine import cpu_seconds, processes

PER_TOPIC = 1_000  # partitions
PATIENCE = 180.0
SMALL_TOPIC = 10  # partitions of the topic that is created and deleted
TIMES = 20  # the number of such topics, one after the other
TICK = 0.01  # seconds; the operating system counts processor time in these steps
ASK_EVERY = 0.01


def delete_topic(partitions: int) -> float:
    """Return the processor time in seconds that a broker needs to delete a topic of ten partitions. `partitions` is the
    number of other partitions.
    """
    with (
        tempfile.TemporaryDirectory(prefix="barnabas-bench-") as data,
        Cluster(brokers=1, data=Path(data) / "data") as cluster,
        cluster.admin() as admin,
    ):
        logs = cluster.directory / "node-1"
        for number, first in enumerate(range(0, partitions, PER_TOPIC)):
            admin.create_topic(f"other-{number}", min(PER_TOPIC, partitions - first), timeout=PATIENCE)
        _until(lambda: len(os.listdir(logs)) >= partitions)
        nodes, spent = processes(found.pid for found in living(cluster.directory)), 0.0
        for number in range(TIMES):
            name = f"gone-{number}"
            admin.create_topic(name, SMALL_TOPIC, timeout=PATIENCE)
            with cluster.producer() as producer:
                for partition in range(SMALL_TOPIC):
                    producer.send(name, b"value", partition=partition).result(PATIENCE)
            before = cpu_seconds(nodes)
            admin.delete_topic(name, timeout=PATIENCE)
            _until(partial(_gone, logs, name))
            spent += cpu_seconds(nodes) - before
    return max(spent, TICK) / TIMES


def _gone(logs: Path, topic: str) -> bool:
    return not any((logs / f"{topic}-{partition}").exists() for partition in range(SMALL_TOPIC))


def _until(done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not done():
        if time.monotonic() > deadline:
            raise BarnabasError(f"the broker has not done what was asked of it after {PATIENCE:g} s")
        time.sleep(ASK_EVERY)  # no event says when the broker has finished its work on the disk
