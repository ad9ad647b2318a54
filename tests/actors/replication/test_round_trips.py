"""Counts the messages that replication needs for one write, in a simulation."""

from collections import Counter

import pytest

from barnabas.actors.replication.fetch_sessions import HIGH_WATERMARK_DELAY_MS
from support.cluster_world import NODES, Cluster


class Counting(Cluster):
    def __init__(self, durability):
        self.messages = Counter()
        super().__init__(durability=durability)

    def sent(self, world, source, to, envelope):
        if envelope.to == "broker":
            self.messages[type(envelope.body).__name__] += 1


@pytest.mark.parametrize("durability", ["os", "fsync"])
def test_a_write_costs_one_round_trip_for_each_follower(durability):
    cluster = Counting(durability).begin()
    cluster.produced()
    cluster.messages.clear()
    assert cluster.produced(50) > HIGH_WATERMARK_DELAY_MS
    assert 2 * 50 <= cluster.messages["Fetch"] + cluster.messages["Synced"] <= 2 * 51


@pytest.mark.parametrize("durability", ["os", "fsync"])
def test_followers_learn_the_last_high_watermark_without_another_write(durability):
    cluster = Cluster(durability=durability).begin()
    cluster.produced(3)
    cluster.until(lambda: all(cluster.replica(name).hw == 3 for name in NODES), HIGH_WATERMARK_DELAY_MS + 10)
