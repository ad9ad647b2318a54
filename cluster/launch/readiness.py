"""Waits for states of a cluster that no request can wait for."""

import time
from collections.abc import Callable
from functools import partial

from ...actors.messages.envelope import Partition
from ...client import Admin
from ...transport.clock import monotonic
from ..directory.layout import ClusterRefused

PATIENCE = 60.0  # seconds


def wait_until(condition: Callable[[], bool], otherwise: str) -> None:
    """Return when the condition holds. Raises ClusterRefused, with the words `otherwise`, if it never does."""
    began = monotonic()
    while not condition():
        waited = monotonic() - began
        if waited > PATIENCE:
            raise ClusterRefused(f"{otherwise} after {PATIENCE:g} s.")
        time.sleep(min(0.001 + waited / 10, 0.1))


def await_committed(admin: Admin) -> None:
    """Wait until the records that leaders have now are committed. A change of leaders could lose those of acks=1."""
    cluster = admin.describe_cluster()
    leaders = {Partition(topic.id, part.index): part.leader for topic in cluster.topics for part in topic.partitions}
    for broker in set(leaders.values()) - {-1}:
        logs = admin.describe_logs(broker)
        ends = {log.partition: log.end for log in logs if leaders.get(log.partition) == broker and log.hw < log.end}
        if ends:
            wait_until(partial(_committed, admin, broker, ends), f"the records of broker {broker} are not replicated")


def _committed(admin: Admin, broker: int, ends: dict[Partition, int]) -> bool:
    return all(log.hw >= min(log.end, ends[log.partition]) for log in admin.describe_logs(broker, list(ends)))


def await_in_sync(admin: Admin) -> None:
    """Wait until every partition has a leader and all its replicas are in sync."""

    def in_sync() -> bool:
        partitions = (partition for topic in admin.describe_cluster().topics for partition in topic.partitions)
        return all(found.leader != -1 and len(found.isr) == len(found.replicas) for found in partitions)

    wait_until(in_sync, "not all replicas are in sync")
