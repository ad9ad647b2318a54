"""Counts the messages that replication needs for one write, in a simulation."""

from collections import Counter

import pytest

from barnabas.actors.clients.commands import SendRecords
from barnabas.actors.clients.producer import ProducerActor
from barnabas.actors.replication.fetch_sessions import HIGH_WATERMARK_DELAY_MS
from barnabas.storage.records.batch import Record
from support.worlds.cluster_world import MS, NODES, Cluster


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


def test_writes_that_arrive_in_one_turn_share_their_round_trip():
    cluster = Counting("os").begin()
    for name in "qrs":
        cluster.client(name, "producer", ProducerActor(NODES, cluster))
        cluster.world.start(name)

    def write(word):
        for name in "qrs":
            cluster.world.tell(name, "producer", SendRecords("orders", [Record(None, b"x")], [name + word], 0))
        cluster.until(lambda: all(name + word in cluster.acked for name in "qrs"))

    write("first")
    cluster.world.pause(cluster.leader(), 30 * MS)
    cluster.messages.clear()
    write("second")
    assert (cluster.messages["Produce"], cluster.messages["Fetched"]) == (3, 2)


def test_idle_followers_fetch_once_a_second_and_still_get_a_write_at_once():
    cluster = Counting("os").begin()
    cluster.produced()
    cluster.run(3_000)
    cluster.messages.clear()
    cluster.run(10_000)
    assert cluster.messages["Fetch"] == 2 * 10
    assert cluster.produced() < 20


def test_followers_learn_the_later_log_start_of_a_new_leader_without_a_write():
    cluster = Cluster().begin()
    cluster.produced(3)
    cluster.until(lambda: all(cluster.replica(name).hw == 3 for name in NODES))
    [state] = cluster.broker("b1").image.partitions.values()
    old, new, third = (f"b{broker}" for broker in state.replicas)
    cluster.replica(new).log.advance_start(2)  # as a leader does that dies before its followers hear of it
    cluster.world.crash(old)
    cluster.until(lambda: cluster.leader() == new)
    cluster.until(lambda: cluster.replica(third).log.start == 2, 500)
