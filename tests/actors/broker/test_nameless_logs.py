"""A log whose `partition.metadata` is damaged concerns only its own partition."""

import pytest

from barnabas.actors.clients.commands import AlterCluster, SendRecords
from barnabas.actors.events.broker import LogQuarantined, ReplicaOffline
from barnabas.simulation.swarm import Shape
from barnabas.storage.disk.interface import flush_now
from barnabas.storage.records.batch import Record
from support.worlds.cluster_world import NODES, Cluster, lost


def write(cluster, partition, value):
    cluster.world.tell("p", "producer", SendRecords("alone", [Record(None, value.encode())], [value], partition))
    cluster.until(lambda: value in cluster.acked, 10_000)
    return cluster.acked[value]


def restart_with_empty_id(cluster, name, directory):
    """Return the former content of the file."""
    cluster.world.crash(name)
    disk, path = cluster.disk(name), f"{directory}/partition.metadata"
    content = disk.read(path, 0, 99)
    disk.replace(path, b"")
    flush_now(disk)
    cluster.world.start(name)
    return content


def test_the_only_replica_waits_for_its_file_while_the_other_partitions_serve():
    cluster = Cluster().begin()
    cluster.made = False
    cluster.world.tell(
        "admin", "admin", AlterCluster.create_topic("token", "alone", 6, 1, {"min.insync.replicas": "1"})
    )
    cluster.until(lambda: cluster.made)
    assert [write(cluster, index, f"first {index}") for index in range(6)] == [0] * 6
    [name] = (name for name in NODES if cluster.disk(name).list("alone-0"))
    content = restart_with_empty_id(cluster, name, "alone-0")
    assert [write(cluster, index, f"second {index}") for index in range(1, 6)] == [1] * 5
    cluster.run(3_000)
    [event] = cluster.told(ReplicaOffline)
    assert "alone-0/partition.metadata" in event.cause
    cluster.disk(name).replace("alone-0/partition.metadata", content)
    assert write(cluster, 0, "after the repair") == 1


@pytest.mark.parametrize("alone", [False, True])
def test_a_replica_is_copied_again_when_others_have_its_records(alone):
    cluster = Cluster().begin()
    cluster.produced(3)
    leader, others = cluster.leader(), cluster.followers()
    for name in others * alone:
        cluster.world.crash(name)
    restart_with_empty_id(cluster, leader, "orders-0")
    for name in others * alone:
        cluster.world.start(name)
    cluster.until(lambda: bool(cluster.told(LogQuarantined)) and cluster.whole(), 20_000)
    assert "orders-0/partition.metadata" in cluster.told(LogQuarantined)[0].cause
    assert lost(cluster) == []


@pytest.mark.parametrize("power_loss", [False, True], ids=["another leads", "others wait for its claim"])
def test_an_eligible_replica_is_copied_again_when_another_one_can_lead(power_loss):
    """Found by seeds 599100603712741 and 599100603712775: it stayed in the ELR, and so it waited for its file."""
    cluster = Cluster(min_insync=3, shape=Shape(combined=False)).begin()
    cluster.produced(3)
    leader, (nameless, other) = cluster.leader(), cluster.followers()
    cluster.world.crash(nameless)
    cluster.until(lambda: len(cluster.isr(leader)) == 2)
    for name in (leader, other) * power_loss:
        cluster.world.power_loss(name)
        cluster.machines.reboot(name)
    restart_with_empty_id(cluster, nameless, "orders-0")
    for name in (leader, other) * power_loss:
        cluster.world.start(name)
    cluster.until(lambda: bool(cluster.told(LogQuarantined)) and cluster.whole(), 20_000)
    assert cluster.told(ReplicaOffline)
    assert lost(cluster) == []


def test_an_eligible_replica_keeps_its_log_while_the_others_are_too_few_for_an_election():
    cluster = Cluster(min_insync=3, shape=Shape(combined=False)).begin()
    cluster.produced(3)
    leader, (nameless, other) = cluster.leader(), cluster.followers()
    cluster.world.crash(nameless)
    cluster.until(lambda: len(cluster.isr(leader)) == 2)
    for name in (leader, other):
        cluster.world.power_loss(name)
        cluster.machines.reboot(name)
    content = restart_with_empty_id(cluster, nameless, "orders-0")
    cluster.world.start(other)
    cluster.run(8_000)
    assert cluster.told(LogQuarantined) == []
    cluster.disk(nameless).replace("orders-0/partition.metadata", content)
    cluster.until(lambda: cluster.replica(nameless) is not None and cluster.replica(nameless).leading is not None)
