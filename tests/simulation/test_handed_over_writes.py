"""A leader that hands over tells a producer that is not idempotent the true fate of its write, so none is doubled."""

from __future__ import annotations

import pytest

from barnabas.actors.broker.broker import Stop
from barnabas.actors.broker.produce_purgatory import DOUBT_MS
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Actor, Payload, address
from barnabas.actors.messages.produce import Produce, ProduceBatch, Produced
from barnabas.simulation.network import NEVER, HostileNetwork, NetworkRates, both_ways
from barnabas.simulation.swarm import Shape
from barnabas.storage.disk.interface import DiskFull
from support.logs import batch
from support.seeds import seeds
from support.worlds.cluster_world import MS, Cluster


class Writer(Actor):
    """Sends one batch with acks=all to the present leader, as a Kafka client does, and never repeats it."""

    def __init__(self, cluster: Cluster, **numbering) -> None:
        self.cluster, self.to, self.answers = cluster, cluster.leader(), []
        self.batch = ProduceBatch(cluster.replica(self.to).partition, -1, Payload(bytes(batch("open", **numbering))))
        cluster.client("w", "producer", self)
        cluster.world.start("w")

    def on_start(self, ctx) -> None:
        ctx.send(address(self.to, "broker"), Produce(1, -1, 30_000, [self.batch], kafka_client=True))

    def on_message(self, sender, message, ctx) -> None:
        if isinstance(message, Produced):
            self.answers += message.batches

    def answer(self):
        self.cluster.until(lambda: bool(self.answers), 10_000)
        self.cluster.run(2 * DOUBT_MS)
        [answer] = self.answers
        assert self.cluster.leader() != self.to and len(self.cluster.broker(self.to).writes.purgatory) == 0
        return answer


def with_hung_leader(seed: int = 1) -> Cluster:
    cluster = Cluster(seed, shape=Shape(combined=False)).begin()
    cluster.produced()
    cluster.world.hosts[cluster.leader()].hung_until = NEVER
    return cluster


def cut_off(cluster: Cluster, name: str) -> HostileNetwork:
    network = cluster.world.network = HostileNetwork(NetworkRates(), cluster.world)
    network.cut(both_ways([name], cluster.followers()), NEVER)
    return network


@pytest.mark.parametrize("seed", seeds(1, 3))
def test_a_write_that_the_new_leader_commits_is_acknowledged(seed):
    cluster = with_hung_leader(seed)
    writer = Writer(cluster)
    for at_ms in range(100, 6_000, 5):  # the old leader's fetches bring records that it cannot flush
        cluster.world.at(at_ms * MS, cluster.produce)
    answer = writer.answer()
    assert (answer.error, answer.base_offset) == (ErrorCode.NONE, cluster.read_all()["open"])


def test_an_idempotent_producer_is_sent_to_the_new_leader():
    cluster = with_hung_leader()
    answer = Writer(cluster, pid=7, sequence=0).answer()
    assert (answer.error, f"b{answer.leader}") == (ErrorCode.NOT_LEADER_OR_FOLLOWER, cluster.leader())


def test_a_write_that_the_new_leader_lacks_is_refused_although_another_record_is_committed_at_its_offset():
    cluster = with_hung_leader()
    first, second = cluster.leader(), cluster.followers()[0]
    network = cut_off(cluster, first)
    writer = Writer(cluster)
    cluster.until(lambda: cluster.leader() != first, 10_000)
    cluster.produced(limit_ms=DOUBT_MS // 2)
    assert cluster.broker(first).writes.purgatory.in_doubt and cluster.replica(second).log.end == 2
    network.heal()
    assert writer.answer().error is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert cluster.read_all() == {"v0": 0, "v1": 1}


def test_an_old_leader_that_cannot_reach_the_new_one_does_not_keep_the_producer_waiting():
    cluster = with_hung_leader()
    first = cluster.leader()
    cut_off(cluster, first)
    writer = Writer(cluster)
    cluster.until(lambda: bool(cluster.broker(first).writes.purgatory.in_doubt), 10_000)
    cluster.until(lambda: bool(writer.answers), DOUBT_MS + 200)
    answer = writer.answer()
    assert (answer.error, f"b{answer.leader}") == (ErrorCode.NOT_LEADER_OR_FOLLOWER, cluster.leader())


def test_a_write_below_the_start_of_the_new_leaders_log_is_refused_also_if_the_old_log_must_keep_it(monkeypatch):
    def full(offset):
        raise DiskFull("no room for the new start")

    cluster = with_hung_leader()
    first, others = cluster.leader(), [cluster.replica(name) for name in cluster.followers()]
    network = cut_off(cluster, first)
    writer = Writer(cluster)
    cluster.until(lambda: cluster.leader() != first, 10_000)
    cluster.produced(limit_ms=DOUBT_MS // 2)
    cluster.until(lambda: all(replica.hw == 2 for replica in others))
    for replica in others:
        replica.log.advance_start(2)
    monkeypatch.setattr(cluster.replica(first).log, "advance_start", full)
    network.heal()
    assert writer.answer().error is ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.mark.parametrize(("hang_ms", "error"), [(400, ErrorCode.NONE), (2_000, ErrorCode.NOT_LEADER_OR_FOLLOWER)])
def test_a_leader_that_stops_answers_its_last_write_first(hang_ms, error):
    cluster = Cluster(shape=Shape(combined=False)).begin()
    cluster.produced()
    for name in cluster.followers():
        cluster.world.hosts[name].hung_until = cluster.world.now + hang_ms * MS
    writer = Writer(cluster)
    cluster.until(lambda: cluster.replica(writer.to).log.end == 2)
    cluster.world.tell(writer.to, "broker", Stop())
    cluster.until(lambda: cluster.broker(writer.to) is None, DOUBT_MS + 1_000)
    cluster.run(100)
    assert [answer.error for answer in writer.answers] == [error]
