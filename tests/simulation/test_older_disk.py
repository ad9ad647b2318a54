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
        isr_changes,
        "_check",
        lambda image, broker, change, replaced: check(image, broker, replace(change, inherited=None), replaced),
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


def abandon_a_record(cluster: Cluster, client: str, leader: str, end: int) -> None:
    cluster.client(client, "producer", ProducerActor(NODES, cluster))
    cluster.world.start(client)
    cluster.world.tell(client, "producer", SendRecords("orders", [Record(None, b"?", (), -1)], [client], 0))
    cluster.until(lambda: cluster.replica(leader).log.durable_end == end)
    cluster.world.crash(client)


@pytest.mark.parametrize("seed", [3, 10])
def test_a_follower_counts_only_when_its_abandoned_records_cannot_come_back(seed):
    cluster = Cluster(seed, shape=Shape(combined=False)).begin()
    world = cluster.world
    witness, older, last = (f"b{number}" for number in state(cluster, "b1").replicas)
    for name in (witness, older):
        world.crash(name)
        cluster.until(lambda name=name: cluster.leader() not in (name, "nobody"))
    for name in (witness, older):
        world.start(name)
    cluster.until(cluster.whole, 20_000)
    cluster.produced()
    network = world.network = HostileNetwork(NetworkRates(), world)
    network.cut(both_ways([older], [last, witness, "p"]), NEVER)
    [value] = cluster.produce()
    cluster.until(lambda: cluster.replica(witness).log.durable_end == cluster.replica(last).log.durable_end == 2)

    world.crash(last)
    cluster.until(lambda: cluster.leader() == witness)
    world.start(last)
    cluster.until(lambda: len(cluster.isr(witness)) == 3)
    network.cut(both_ways([witness], [last]), NEVER)
    abandon_a_record(cluster, "x", witness, 3)  # after the value
    world.crash(witness)
    cluster.until(lambda: cluster.leader() == older)
    abandon_a_record(cluster, "y", older, 2)  # in its place, in a later epoch
    backup = cluster.disk(older).snapshot()
    world.crash(older)
    cluster.until(lambda: cluster.leader() == last)

    for name in (older, witness):
        world.start(name)
    cluster.until(lambda: cluster.replica(witness) is not None and cluster.replica(witness).log.durable_end == 3)
    network.heal()
    cluster.until(lambda: cluster.replica(witness).log.end == 2, 10_000)
    world.hosts[witness].hung_until = world.now + 2_000_000  # the flush of the truncation
    cluster.until(lambda: value in cluster.acked and len(cluster.isr(last)) == 3, 10_000)
    assert world.now >= world.hosts[witness].hung_until

    for name in NODES:
        world.power_loss(name)
        cluster.machines.reboot(name)
        world.hosts[name].hung_until = 0
    cluster.disk(older).restore(backup)
    cluster.run(5_000)
    for name in (witness, older):
        world.start(name)
    cluster.run(3_000)
    world.start(last)
    cluster.until(cluster.whole, 20_000)
    assert lost(cluster) == []
