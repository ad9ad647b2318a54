"""A Kafka producer may begin at any sequence and has five requests in flight. Its sequences in the log are still
consecutive (P22) when the leader refuses the first requests and could accept the others (KAFKA-15591).
"""

from __future__ import annotations

import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Actor, Address, Context, Message, Payload, address
from barnabas.actors.messages.produce import Produce, ProduceBatch, Produced
from barnabas.simulation.swarm import Shape
from barnabas.storage.records.batch import Record, encode_batch, iter_headers
from support.worlds.cluster_world import Cluster

ORDINARY = Record(None, b"v")
YEAR_3000 = Record(None, b"v", timestamp=32_503_680_000_000)
TOO_LARGE = Record(None, bytes(2 << 20))


class KafkaProducer(Actor):
    """Sends the batches that the test names, whatever the answers to earlier ones were."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.errors: list[ErrorCode] = []
        cluster.client("kafka", "producer", self)
        cluster.world.start("kafka")

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        if isinstance(message, Produce):
            ctx.send(address(self.cluster.leader(), "broker"), message)
        elif isinstance(message, Produced):
            self.errors += [batch.error for batch in message.batches]

    def send(self, sequences: range, record: Record = ORDINARY) -> set[ErrorCode]:
        self.errors = []
        partition = self.cluster.replica(self.cluster.leader()).partition
        for sequence in sequences:
            data = encode_batch([record], producer_id=9999, producer_epoch=0, base_sequence=sequence)
            request = Produce(sequence, -1, 20_000, [ProduceBatch(partition, -1, Payload(data))], kafka_client=True)
            self.cluster.world.tell("kafka", "producer", request)
        self.cluster.until(lambda: len(self.errors) == len(sequences), 30_000)
        return set(self.errors)


@pytest.mark.parametrize(("first", "refused"), [(0, 1), (57, 1), (57, 4)])
def test_no_request_in_flight_overtakes_a_refused_one(first: int, refused: int) -> None:
    cluster = Cluster(shape=Shape(combined=False), min_insync=3).begin()
    producer, window = KafkaProducer(cluster), range(first, first + 5)
    leader, follower = cluster.leader(), cluster.followers()[0]
    cluster.world.crash(follower)
    cluster.until(lambda: len(cluster.isr(leader)) == 2, 20_000)
    assert producer.send(window[:refused]) == {ErrorCode.NOT_ENOUGH_REPLICAS}
    cluster.world.start(follower)
    cluster.until(cluster.whole, 20_000)
    assert producer.send(window[refused:]) == {ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER}
    assert producer.send(window) == {ErrorCode.NONE}
    cluster.lead_from(follower)
    assert producer.send(window) == {ErrorCode.NONE}, "the next leader knows all five as duplicates"
    [log] = cluster.logs()
    assert [header.base_sequence for _, header in iter_headers(log)] == list(window)


def test_nothing_waits_for_a_batch_that_is_refused_for_good() -> None:
    producer = KafkaProducer(Cluster().begin())
    assert producer.send(range(1), YEAR_3000) == {ErrorCode.INVALID_TIMESTAMP}
    assert producer.send(range(1, 5)) == {ErrorCode.NONE}


@pytest.mark.parametrize("repeated", [range(5), range(1, 5)], ids=["made smaller", "given up"])
def test_after_a_batch_that_is_too_large_the_producer_decides_what_comes_first(repeated: range) -> None:
    cluster = Cluster().begin()
    producer = KafkaProducer(cluster)
    assert producer.send(range(1), TOO_LARGE) == {ErrorCode.MESSAGE_TOO_LARGE}
    assert producer.send(range(1, 2)) == {ErrorCode.NOT_LEADER_OR_FOLLOWER}
    assert producer.send(range(2, 5)) == {ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER}
    assert producer.send(repeated) == {ErrorCode.NONE}
    [log] = cluster.logs()
    assert [header.base_sequence for _, header in iter_headers(log)] == list(repeated)


@pytest.mark.parametrize("first", [0, 57])
def test_a_batch_at_a_new_leader_does_not_overtake_those_that_are_still_at_the_old_one(first):
    """From 57 on: the producer has counted on in a topic that was deleted and created again."""
    cluster = Cluster(shape=Shape(combined=False)).begin()
    cluster.lead_from(cluster.followers()[0])
    producer, window = KafkaProducer(cluster), range(first, first + 5)
    assert producer.send(window[3:4]) == {ErrorCode.NOT_LEADER_OR_FOLLOWER}
    assert producer.send(window[4:]) == {ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER}
    assert producer.send(window) == {ErrorCode.NONE}
    [log] = cluster.logs()
    assert [header.base_sequence for _, header in iter_headers(log)] == list(window)
