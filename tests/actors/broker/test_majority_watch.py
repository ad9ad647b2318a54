"""Brokers and admin clients tell when the controllers have no majority, and only then."""

import pytest

from barnabas.actors.clients.commands import AlterCluster, DescribeCluster, Why
from barnabas.actors.events.broker import MajorityLost, MajorityRestored
from barnabas.simulation.world import Perfect
from support.worlds.cluster_world import MS, NODES, Cluster


class Describing(Cluster):
    def answered(self, token, answer):
        super().answered(token, answer)
        if token == "token":
            self.answers.append(answer)

    def describe(self):
        self.answers = []
        self.world.tell("admin", "admin", DescribeCluster("token", None, 10_000))
        self.until(lambda: bool(self.answers or self.failures), 11_000)
        return (self.answers or self.failures)[0]


class WithoutB1(Perfect):
    """b1 reaches clients, but no other node."""

    def delays(self, source, target, size, now):
        cut = source in NODES and target in NODES and (source == "b1") != (target == "b1")
        return () if cut else super().delays(source, target, size, now)

    broadcast_delays = delays


def lose_majority(cluster):
    active = cluster.active()
    other, survivor = (name for name in NODES if name != active)
    cluster.world.crash(other), cluster.world.crash(active)
    return survivor, other


def test_the_loss_is_told_within_ten_seconds_and_so_is_its_end():
    cluster = Describing().begin()
    survivor, other = lose_majority(cluster)
    cluster.until(lambda: bool(cluster.told(MajorityLost)), 8_000)
    [event] = cluster.told(MajorityLost)
    description = cluster.describe()
    assert (f"b{event.broker}", description.controller, description.majority_lost_at) == (survivor, -1, event.since)
    cluster.world.start(other)
    cluster.until(lambda: bool(cluster.told(MajorityRestored)))
    assert cluster.describe().majority_lost_at == -1
    assert len(cluster.told(MajorityLost)) == len(cluster.told(MajorityRestored)) == 1


def test_a_broker_that_starts_without_a_majority_says_why_it_describes_nothing():
    cluster = Describing().begin()
    survivor, _ = lose_majority(cluster)
    cluster.world.crash(survivor), cluster.world.start(survivor)
    assert "no majority of its controllers for" in cluster.describe().sentence


def test_a_change_without_a_majority_fails_with_the_cause():
    cluster = Describing().begin()
    lose_majority(cluster)
    cluster.world.tell("admin", "admin", AlterCluster.create_topic("token", "late", 1, 1, {}, 8_000))
    cluster.until(lambda: bool(cluster.failures), 9_000)
    [failure] = cluster.failures
    assert failure.why is Why.UNKNOWN_OUTCOME
    assert "does a majority of them run?" in failure.sentence


@pytest.mark.parametrize("seed", range(3))
def test_elections_and_a_long_pause_raise_no_alarm(seed):
    cluster = Describing(seed).begin()
    cluster.world.pause(cluster.active(), 12_000 * MS)
    cluster.run(14_000)
    cluster.world.crash(cluster.active())
    cluster.run(8_000)
    assert cluster.told(MajorityLost) == []


def test_one_broker_that_is_cut_off_does_not_speak_for_the_cluster():
    cluster = Describing().begin()
    cluster.world.network = WithoutB1()
    cluster.until(lambda: bool(cluster.told(MajorityLost)), 10_000)
    assert [event.broker for event in cluster.told(MajorityLost)] == [1]
    assert {cluster.describe().majority_lost_at for _ in range(10)} == {-1}
