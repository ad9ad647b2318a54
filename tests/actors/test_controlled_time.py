"""Skipped time and frozen timeouts in a simulated cluster."""

from random import Random

import pytest

from barnabas.actors.controlled_time import ControlledTime
from barnabas.actors.events.controller import BrokerFencedEvent
from barnabas.actors.time_keeper import TimeChange
from support.worlds.cluster_world import MS, NODES, Cluster, lost

HOUR = 3_600_000


def nodes(cluster):
    return {name: cluster.world.hosts[name].node for name in NODES}


def advance(cluster, ms):
    cluster.run(300)
    for name, node in nodes(cluster).items():
        node.time.skip(node.now, ms)
        cluster.world.tell(name, "broker", TimeChange("advance", node.now, ms))
    cluster.run(5)


def freeze(cluster):
    for node in nodes(cluster).values():
        node.time.frozen = True


def test_only_later_skips_add_to_an_age():
    random = Random(1)
    for _ in range(2000):
        skips = sorted((random.randrange(100), random.randrange(50)) for _ in range(random.randrange(4)))
        time = ControlledTime()
        for skip in skips:
            time.skip(*skip)
        born, limit = random.randrange(100), random.randrange(200)
        age = 100 - born + sum(ms for at, ms in skips if born < at)
        assert (100 - born > time.real_ms(limit, 100)) == (age > limit)
        assert time.real_ms(-1, 100) == -1


def test_records_expire_by_the_time_skipped_since_their_write():
    cluster = Cluster().begin({"retention.ms": str(10 * HOUR), "segment.ms": str(HOUR)})
    log = cluster.replica(cluster.leader()).log
    starts = []
    for _ in range(3):
        cluster.produced(2)
        advance(cluster, 6 * HOUR)
        starts.append(log.start)
    assert starts == [0, 2, 4]
    assert cluster.told(BrokerFencedEvent) == []


def test_every_replica_forgets_a_producer_after_a_day():
    cluster = Cluster().begin()
    cluster.produced()
    for hours, known in ((23, 1), (2, 0)):
        advance(cluster, hours * HOUR)
        assert [len(cluster.replica(name).log.producers.states) for name in NODES] == [known] * 3


@pytest.mark.parametrize("paused", ["controller", "others", "all"])
def test_pauses_change_nothing_while_frozen(paused):
    cluster = Cluster().begin()
    cluster.produced()
    cluster.run(2_000)
    freeze(cluster)
    cluster.events.clear()
    active = cluster.active()
    chosen = [name for name in NODES if paused == "all" or (name == active) == (paused == "controller")]
    for name in chosen:
        cluster.world.pause(name, 20_000 * MS)
    [value] = cluster.produce()
    cluster.run(19_900)
    for name, node in nodes(cluster).items():
        assert name in chosen or cluster.broker(name).lifecycle.holds_lease(node.now)
    cluster.run(200)
    for node in nodes(cluster).values():
        node.time.thaw(node.now)
    cluster.run(8_000)
    assert (cluster.events, value in cluster.acked) == ([], True)
    cluster.world.pause(active, 20_000 * MS)
    cluster.until(lambda: cluster.told(BrokerFencedEvent), 15_000)


def test_a_killed_node_is_replaced_while_frozen():
    cluster = Cluster().begin()
    cluster.produced()
    freeze(cluster)
    cluster.world.crash(cluster.active())
    cluster.produced()
    assert lost(cluster) == []
