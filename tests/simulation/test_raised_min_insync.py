"""A leader must judge its ISR by the same min.insync.replicas as the controller, also if its metadata is old."""

from __future__ import annotations

from barnabas.actors.clients.commands import AlterCluster
from barnabas.actors.messages.admin import AlterConfigs, ConfigChange
from barnabas.actors.messages.metadata import MetadataRange, MetadataUpdate
from barnabas.simulation.swarm import Shape
from support.worlds.cluster_world import Cluster, lost


def set_min_insync(cluster, value):
    changes = [ConfigChange("min.insync.replicas", "set", str(value))]
    command = AlterCluster("t", "orders", lambda *ids: AlterConfigs(*ids, "topic", "orders", changes))
    cluster.world.tell("admin", "admin", command)


def leader_has_missed_the_change(monkeypatch):
    """The ISR grows to two of the three that are now necessary, and the dead third replica stays eligible. The leader
    knows this only from the answer to its proposal. Returns the cluster, the leader, the second and the third.
    """
    cluster = Cluster(shape=Shape(combined=False)).begin()
    cluster.produced()
    leader, (second, third) = cluster.leader(), cluster.followers()
    for name, left in ((second, 2), (third, 1)):
        cluster.world.crash(name)
        cluster.until(lambda left=left: len(cluster.isr(leader)) == left)
    broker = cluster.broker(leader)
    with monkeypatch.context() as no_proposals:
        no_proposals.setattr(broker.isr_maintenance, "propose", lambda ctx: None)
        no_proposals.setattr(broker.isr_proposals, "poll", lambda *_: None)
        cluster.world.start(second)
        cluster.until(lambda: bool(broker.isr_proposals.waiting))
        handle = broker.on_message

        def without_metadata(sender, message, ctx):
            if not isinstance(message, MetadataUpdate | MetadataRange):
                handle(sender, message, ctx)

        monkeypatch.setattr(broker, "on_message", without_metadata)
        set_min_insync(cluster, 3)
        cluster.until(lambda: cluster.replica(second).min_insync == 3)
    cluster.until(lambda: len(cluster.isr(leader)) == 2)
    assert cluster.replica(leader).min_insync == 2
    return cluster, leader, second, third


def test_nothing_is_committed_without_a_replica_that_is_still_eligible(monkeypatch):
    cluster, leader, second, third = leader_has_missed_the_change(monkeypatch)
    cluster.produce()
    cluster.run(300)
    for name in (second, leader):
        cluster.world.crash(name)
    cluster.world.start(third)
    cluster.until(lambda: cluster.replica(third) is not None and cluster.replica(third).leading is not None, 20_000)
    for name in (second, leader):
        cluster.world.start(name)
    cluster.until(lambda: cluster.whole() and "v1" in cluster.acked, 20_000)
    assert lost(cluster) == []


def test_older_metadata_does_not_bring_the_old_value_back_but_newer_metadata_does(monkeypatch):
    cluster, leader, _, _ = leader_has_missed_the_change(monkeypatch)
    leading = cluster.replica(leader).leading
    leading.commit(leading.isr[:1], leading.partition_epoch - 1, 2)
    assert not leading.enough
    monkeypatch.undo()
    set_min_insync(cluster, 2)
    cluster.produced()
    assert leading.enough
