"""Waits for states of a cluster that no request can wait for."""

import time
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial

from ...actors.messages.admin import DescribeConfigs
from ...actors.messages.envelope import Partition
from ...actors.messages.group_admin import GroupListing
from ...actors.metadata.internal_topics import GROUP_OFFSETS
from ...actors.metadata.topic_configs import TopicConfigs
from ...client import Admin
from ...client.errors import BarnabasError
from ...client.internals.admin_core import NO_ID
from ...client.internals.core import no_result
from ...transport.clock import monotonic
from ..directory.layout import ClusterRefused

PATIENCE = 60.0  # seconds
FAILOVER_PATIENCE = 10.0
ANSWER_PATIENCE = 5.0


def wait_until(condition: Callable[[], bool], otherwise: str, patience: float = PATIENCE) -> None:
    """Return when the condition holds. Raises ClusterRefused, with the words `otherwise`, if it never does."""
    began = monotonic()
    while not condition():
        waited = monotonic() - began
        if waited > patience:
            raise ClusterRefused(f"{otherwise} after {patience:g} s.")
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


def await_metadata(admin: Admin, patience: float = ANSWER_PATIENCE, silent: Collection[int] = ()) -> None:
    """Wait until each broker knows all that `admin` has changed or seen. Otherwise a Kafka client may hear that a new
    topic or user does not exist, and some clients then give up.

    The function does not ask the brokers in `silent`. It gives up on the others after `patience`, without an error.
    """
    with suppress(BarnabasError):
        brokers = admin._describe([], patience, lambda cluster: cluster.brokers).wait()
        serving = [each.broker for each in brokers if not each.fenced and each.broker not in silent]
        # Any request for metadata will do: the client repeats it until the answer is new enough.
        for request in [admin._query(DescribeConfigs(NO_ID, []), patience, no_result, broker) for broker in serving]:
            with suppress(BarnabasError):
                request.wait()


def catch_up(admin: Admin) -> None:
    """Let `admin` see the changes of other clients from now on, if a controller answers in time."""
    with suppress(BarnabasError):
        admin.describe_quorum(ANSWER_PATIENCE)  # its answer has the newest metadata offset


def await_in_sync(admin: Admin) -> None:
    """Wait until every partition has a leader and all its replicas are in sync."""

    def in_sync() -> bool:
        partitions = (partition for topic in admin.describe_cluster().topics for partition in topic.partitions)
        return all(found.leader != -1 and len(found.isr) == len(found.replicas) for found in partitions)

    wait_until(in_sync, "not all replicas are in sync")


def await_failover(admin: Admin, dead: Collection[int], running: Collection[int]) -> None:
    """Wait until running brokers have taken over the partitions and groups of dead ones. Other faults may prevent that,
    so the function gives up after a while, without an error.
    """

    def taken_over() -> bool:
        topics = admin.describe_cluster(FAILOVER_PATIENCE).topics
        places = [(topic, part) for topic in topics for part in topic.partitions if part.leader != -1]
        if any(node in dead for _, part in places for node in part.isr):
            return False
        logs = {
            (broker, log.partition): log
            for broker in {part.leader for _, part in places if part.leader in running}
            for log in admin.describe_logs(broker, timeout=FAILOVER_PATIENCE)
        }
        for topic, part in places:
            if part.leader not in running:
                continue
            key = part.leader, Partition(topic.id, part.index)
            if key not in logs or logs[key].leader_epoch < part.leader_epoch:
                return False
            commits = len(part.isr) >= TopicConfigs(topic.configs).effective_min_insync(len(part.replicas))
            if commits and logs[key].hw < ends.setdefault(key, logs[key].end):
                return False
        return True

    ends: dict[tuple[int, Partition], int] = {}  # when the leader was first seen: producers may go on writing
    with suppress(BarnabasError, ClusterRefused):
        wait_until(taken_over, "", FAILOVER_PATIENCE)
        loaded_groups(admin, FAILOVER_PATIENCE)


def loaded_groups(admin: Admin, timeout: float = PATIENCE) -> list[GroupListing]:
    """Return all groups, when their coordinators have loaded them."""
    used = any(topic.name == GROUP_OFFSETS for topic in admin.describe_cluster(timeout).topics)
    return admin.list_groups(timeout=timeout) if used else []
