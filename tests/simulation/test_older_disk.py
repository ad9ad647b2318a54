"""After a power failure of all replicas, an older disk with abandoned records must not win (Raft, figure 8)."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from barnabas.actors.clients.commands import SendRecords
from barnabas.actors.clients.producer import ProducerActor
from barnabas.actors.controller import isr_changes
from barnabas.simulation.network import NEVER, HostileNetwork, NetworkRates, both_ways
from barnabas.simulation.swarm import Shape
from barnabas.storage.records.batch import Record
from support.worlds.cluster_world import NODES, Cluster, lost


def state(cluster: Cluster, name: str):
    [found] = cluster.broker(name).image.partitions.values()
    return found


def restore_a_disk_with_abandoned_records(cluster: Cluster) -> None:
    """The third leader commits a record of the first one. The second leader never had it, and wrote another."""
    world = cluster.world
    cluster.client("q", "producer", ProducerActor(NODES, cluster))
    world.start("q")
    cluster.produced()
    first, second, third = (f"b{broker}" for broker in state(cluster, "b1").replicas)
    network = world.network = HostileNetwork(NetworkRates(), world)
    network.cut(both_ways([second], [first, third, "p"]), NEVER)
    [inherited] = cluster.produce()
    cluster.until(lambda: cluster.replica(third).log.durable_end == 2)
    world.crash(first)
    cluster.until(lambda: cluster.leader() == second)
    world.tell("q", "producer", SendRecords("orders", [Record(None, b"abandoned", (), -1)], ["abandoned"], 0))
    cluster.until(lambda: cluster.replica(second).log.durable_end == 2)
    backup = cluster.disk(second).snapshot()
    world.crash("q")
    world.crash(second)
    cluster.until(lambda: cluster.leader() == third)
    network.heal()
    world.start(second)
    cluster.until(lambda: inherited in cluster.acked, 10_000)
    for name in (second, third):
        world.power_loss(name)
        cluster.machines.reboot(name)
    cluster.disk(second).restore(backup)
    for name in (second, third):
        world.start(name)
    cluster.until(lambda: any(len(cluster.isr(name)) == 2 for name in (second, third)), 20_000)


@pytest.mark.parametrize("seed", range(3))
def test_a_record_that_a_later_leader_has_committed_survives(seed):
    cluster = Cluster(seed, shape=Shape(combined=False)).begin()
    restore_a_disk_with_abandoned_records(cluster)
    assert cluster.read_all() == cluster.acked == {"v0": 0, "v1": 1}


def test_a_controller_that_ignores_the_report_holds_up_no_write_but_elects_the_older_disk(monkeypatch):
    check = isr_changes._check
    monkeypatch.setattr(
        isr_changes, "_check", lambda image, broker, change: check(image, broker, replace(change, inherited=None))
    )
    cluster = Cluster(shape=Shape(combined=False)).begin()
    restore_a_disk_with_abandoned_records(cluster)
    assert lost(cluster) == ["v1"]


def test_a_single_failover_needs_no_report():
    cluster = Cluster().begin()
    cluster.produced()
    leader, survivor = cluster.leader(), cluster.followers()[0]
    [value] = cluster.produce()
    cluster.until(lambda: all(cluster.replica(name).log.end == 2 for name in NODES))
    cluster.world.crash(leader)
    cluster.until(lambda: value in cluster.acked)
    assert state(cluster, survivor).inherited is None
