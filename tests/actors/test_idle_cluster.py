"""An idle cluster sends half as many heartbeats, and is still ready for a failure at every moment."""

from collections import Counter

import pytest

from barnabas.simulation.network import HostileNetwork, NetworkRates, both_ways
from support.worlds.cluster_world import MS, NODES, Cluster


class Idle(Cluster):
    def __init__(self, phase_ms=0):
        self.messages = Counter()
        super().__init__()
        self.begin().run(3_000 + phase_ms)
        self.messages.clear()

    def sent(self, world, source, to, envelope):
        if envelope.to == "controller":
            self.messages[type(envelope.body).__name__] += 1

    def node(self, name):
        return self.world.hosts[name].node


def test_brokers_and_voters_speak_twice_a_second():
    cluster = Idle()
    cluster.run(10_000)
    assert cluster.messages == {"BrokerHeartbeat": 3 * 2 * 20, "Fetch": 2 * 20, "Fetched": 2 * 20}


@pytest.mark.parametrize("phase_ms", range(0, 500, 50))
def test_a_controller_that_is_cut_off_is_replaced_without_a_gap_in_the_leases_of_others(phase_ms):
    cluster = Idle(phase_ms)
    old = cluster.active()
    others = [name for name in NODES if name != old]
    cluster.world.network = HostileNetwork(NetworkRates(stream=False), cluster.world)
    cluster.world.network.cut(both_ways([old], others), cluster.world.now + 60_000 * MS)
    cut_at = cluster.world.times(cluster.world.hosts[old])[0]
    cluster.run(600)
    assert not cluster.node(old).actors["controller"].raft.confirmed(cut_at + 1_160)
    for _ in range(400):
        cluster.run(10)
        assert all(cluster.broker(name).lifecycle.holds_lease(cluster.node(name).now) for name in others)
    assert cluster.active() in others
