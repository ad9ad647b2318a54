"""When a restarted broker counts as ready, and how long a broker takes to stop. All on simulated time."""

from barnabas.actors.broker.broker import Stop
from barnabas.simulation.network import NEVER, HostileNetwork, NetworkRates, both_ways
from barnabas.simulation.swarm import Shape
from support.worlds.cluster_world import NODES, Cluster, lost


def serves(cluster: Cluster, name: str) -> bool:
    broker = cluster.broker(name)
    return broker.serving and not broker.lifecycle.fenced


def test_a_restarted_broker_catches_up_until_it_is_in_sync_and_never_again():
    cluster = Cluster(shape=Shape(combined=False)).begin()
    leader, [name, _] = cluster.leader(), cluster.followers()
    cluster.world.crash(name)
    cluster.produced(5)
    usual, cut = cluster.world.network, HostileNetwork(NetworkRates(), cluster.world)
    cut.cut(both_ways([name], [leader]), NEVER)
    cluster.world.network = cut
    cluster.world.start(name)
    cluster.until(lambda: serves(cluster, name))
    assert cluster.broker(name).catching_up() == 1
    cluster.world.network = usual
    cluster.until(lambda: cluster.broker(name).catching_up() == 0, 20_000)
    assert int(name[1]) in cluster.isr(leader)
    cluster.world.network = cut
    cluster.produced(limit_ms=30_000)
    assert int(name[1]) not in cluster.isr(leader)
    assert cluster.broker(name).catching_up() == 0


def test_a_broker_that_has_been_in_sync_does_not_catch_up_also_if_nobody_asked_then():
    cluster = Cluster().begin()
    name = cluster.followers()[0]
    cluster.world.hosts[name].hung_until = NEVER
    cluster.produced(limit_ms=8_000)
    cluster.run(500)
    assert int(name[1]) not in cluster.isr(cluster.leader())
    assert cluster.broker(name).catching_up() == 0


def test_a_broker_does_not_wait_for_a_partition_without_a_leader():
    cluster = Cluster(shape=Shape(combined=False)).begin()
    first = cluster.followers()[0]
    for name in (*cluster.followers(), cluster.leader()):
        cluster.produced() if name == first else cluster.run(5_000)
        cluster.world.power_loss(name)
    cluster.run(5_000)
    cluster.world.start(first)
    cluster.until(lambda: serves(cluster, first))
    assert cluster.leader() == "nobody"
    assert cluster.broker(first).catching_up() == 0


def test_the_last_node_stops_when_its_lease_ends():
    cluster = Cluster().begin()
    cluster.produced(5)
    lease_ms = cluster.broker("b1").config.lease_ms
    for name in NODES:
        cluster.world.tell(name, "broker", Stop())
        cluster.until(lambda name=name: cluster.broker(name) is None, lease_ms + 200)
    cluster.machines.start()
    cluster.until(cluster.whole, 10_000)
    assert not lost(cluster)
