"""The handler of Kafka's Produce requests holds back batches behind one that found no topic, but not for ever."""

from barnabas.actors.broker.refused_batches import RefusedBatches
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Actor, address
from barnabas.actors.messages.produce import Produce, Produced
from barnabas.simulation.swarm import Shape
from barnabas.storage.records.batch import iter_headers
from barnabas.transport.kafka.api_keys import APIS
from barnabas.transport.kafka.apis.produce import produce
from barnabas.transport.kafka.codec import Header
from barnabas.transport.kafka.metadata_view import MetadataView
from barnabas.transport.kafka.refusal_log import RefusalLog
from barnabas.transport.kafka.request_context import RequestContext
from support.cluster_world import NODES, Cluster
from support.kafka_client import batch, produce_request


class Listener(Actor):
    """Runs the real handler for a simulated broker, without sockets."""

    def __init__(self, cluster, node):
        self.cluster, self.node, self.answers = cluster, node, []
        self.refused, self.refusals = RefusedBatches(), RefusalLog(print)
        cluster.client(f"kafka-{node}", "producer", self)
        cluster.world.start(f"kafka-{node}")

    def said(self, context, actor, message):
        self.cluster.world.tell(f"kafka-{self.node}", "producer", message)

    def on_message(self, sender, message, ctx):
        if isinstance(message, Produce):
            ctx.send(address(self.node, "broker"), message)
        elif isinstance(message, Produced):
            self.answers.append(message)

    def send(self, sequence):
        self.now = self.cluster.world.now / 1e6
        self.view = MetadataView(self.cluster.broker(self.node), int(self.node[1:]), "cluster", "PLAINTEXT")
        data = batch(b"x", timestamp=1, producer_id=9999, producer_epoch=0, base_sequence=sequence)
        handler = produce(produce_request("orders", data), RequestContext(self, "", 1, Header(APIS[0], 9, 1, "test")))
        try:
            handler.send(None)
            while True:
                self.cluster.until(lambda: bool(self.answers))
                handler.send(self.answers.pop())
        except StopIteration as finished:
            return finished.value.responses[0].partition_responses[0].error_code


def test_a_producer_continues_at_a_new_leader_after_the_old_one_wrote_the_refused_batches():
    cluster = Cluster(shape=Shape(combined=False))
    cluster.machines.start()
    cluster.run(100)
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
