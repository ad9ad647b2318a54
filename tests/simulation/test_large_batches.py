"""A batch that travels longer than a follower waits for its answer is still replicated, exactly once."""

from __future__ import annotations

from barnabas.actors.clients.commands import SendRecords
from barnabas.actors.clients.producer import ProducerActor, ProducerSettings
from barnabas.actors.events.broker import BadRecords
from barnabas.simulation.world import Perfect
from barnabas.storage.records.batch import Record
from support.worlds.cluster_world import MS, NODES, Cluster


class SlowForLargeMessages(Perfect):
    def delays(self, source, target, size, now):
        return (2_000 * MS if size > 1 << 20 and source in NODES else 100,)


def test_followers_take_a_large_batch_from_an_overdue_answer():
    cluster = Cluster().begin()
    cluster.world.network = SlowForLargeMessages()
    cluster.replica(cluster.leader()).max_message_bytes = 2 << 20
    cluster.client("large", "producer", ProducerActor(NODES, cluster, ProducerSettings(max_record_bytes=2 << 20)))
    cluster.world.start("large")
    for token in ("first", "second"):
        cluster.world.tell("large", "producer", SendRecords("orders", [Record(None, bytes(1_100_000))], [token], 0))
        cluster.until(lambda token=token: token in cluster.acked)
    cluster.produced()
    cluster.run(5_000)
    assert [cluster.replica(name).log.end for name in NODES] == [3, 3, 3]
    assert cluster.whole()
    assert not cluster.told(BadRecords)
