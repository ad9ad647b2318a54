"""The handler of Kafka's Produce requests holds back batches behind one that found no topic, but not for ever."""

from barnabas.actors.errors import ErrorCode
from barnabas.simulation.swarm import Shape
from barnabas.storage.records.batch import iter_headers
from support.kafka_client import batch
from support.worlds.cluster_world import NODES
from support.worlds.kafka_world import KafkaCluster


class Listener:
    """Sends the batches of one producer to one broker."""

    def __init__(self, cluster, node):
        self.cluster, self.node = cluster, node

    def send(self, sequence):
        data = batch(b"x", timestamp=1, producer_id=9999, producer_epoch=0, base_sequence=sequence)
        with self.cluster.connect(self.node) as client:
            return client.produce("orders", data).error_code


def test_a_producer_continues_at_a_new_leader_after_the_old_one_wrote_the_refused_batches():
    cluster = KafkaCluster(shape=Shape(combined=False))
    cluster.machines.start()
    cluster.until(lambda: all(cluster.listener(node).serving for node in NODES))
    listeners = {node: Listener(cluster, node) for node in NODES}
    assert {listener.send(0) for listener in listeners.values()} == {ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}
    cluster.create_topic()
    old, new = listeners[cluster.leader()], listeners[cluster.followers()[0]]
    assert old.send(1) == new.send(1) == ErrorCode.NOT_LEADER_OR_FOLLOWER, "it must not overtake batch 0"
    assert set(map(old.send, range(5))) == {ErrorCode.NONE}
    cluster.lead_from(new.node)
    assert set(map(new.send, range(5, 10))) == {ErrorCode.NOT_LEADER_OR_FOLLOWER}
    assert set(map(new.send, range(5, 10))) == {ErrorCode.NONE}
    [log] = cluster.logs()
    assert [header.base_sequence for _, header in iter_headers(log)] == list(range(10))
