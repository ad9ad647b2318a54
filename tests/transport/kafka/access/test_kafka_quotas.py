"""Quotas of Kafka clients. The rates are exact, because the brokers run in simulated time."""

from itertools import count

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from msgspec.structs import replace

from barnabas import Cluster
from barnabas.actors import quota_meter
from barnabas.actors.clients.commands import AlterCluster
from barnabas.actors.messages.security import AlterQuota, QuotaEntity
from barnabas.actors.metadata.image import MetadataImage
from barnabas.actors.metadata.records import QuotaChanged
from barnabas.actors.quota_meter import QuotaMeter, limit_of
from barnabas.cluster.launch.readiness import await_metadata
from barnabas.transport.kafka.messages import fetch, metadata
from support.kafka_client import batch, produce_request
from support.worlds.kafka_world import KafkaCluster

ANYONE = QuotaEntity("")
RATE = "producer_byte_rate"


class Limited(KafkaCluster):
    def __init__(self, **limits):
        super().__init__()
        self.machines.first_level = 2
        self.begin({"retention.ms": "-1"}).limit(**limits)

    def limit(self, entity=ANYONE, **limits):
        request = AlterQuota(0, 0, entity, {name: rate and float(rate) for name, rate in limits.items()})
        self.world.tell("admin", "admin", AlterCluster("t", "q", lambda n, me: replace(request, id=n, client=me), 999))
        self.run(50)

    def seconds_of(self, work):
        began = self.world.now
        work()
        return (self.world.now - began) / 1e6


def write(client, size=10_000):
    return client.ask(produce_request("orders", batch(bytes(size), timestamp=1)))


def test_the_most_specific_quota_applies_and_a_default_gives_each_client_its_own():
    image = MetadataImage()
    order = [("ann", "app"), ("ann", ""), ("ann", None), ("", "app"), ("", ""), ("", None), (None, "app"), (None, "")]
    image.apply([QuotaChanged(QuotaEntity(*one), {RATE: rate}) for rate, one in enumerate(order, 1)], 0)
    assert limit_of(image, RATE, "User:ann", None).rate == 3
    for rate, (user, client) in enumerate(order, 1):
        limit = limit_of(image, RATE, "User:ann", "app")
        assert (limit.rate, limit.bucket) == (
            rate,
            (RATE, None if user is None else "ann", None if client is None else "app"),
        )
        image.apply([QuotaChanged(QuotaEntity(user, client), {})], image.end)
    assert limit_of(image, RATE, "User:ann", "app") is None


def test_client_ids_that_rest_are_forgotten_and_a_debt_is_not():
    image, clock = MetadataImage(), count()
    image.apply([QuotaChanged(QuotaEntity(None, ""), {RATE: 10.0})], 0)
    meter, debtor = QuotaMeter(lambda: next(clock)), limit_of(image, RATE, "", "debtor")
    meter.charge(debtor, 1e6)
    for number in range(5_000):
        meter.charge(limit_of(image, RATE, "", str(number)), 5)
    assert len(meter._buckets) <= quota_meter._FIRST_SWEEP and meter.charge(debtor, 0) > 0


def test_two_producers_that_ignore_the_pause_share_the_rate_of_their_user():
    cluster = Limited(producer_byte_rate=50_000)
    clients, pauses = [cluster.connect(cluster.leader()) for _ in range(2)], []
    seconds = cluster.seconds_of(lambda: pauses.extend(write(clients[n % 2]).throttle_time_ms for n in range(40)))
    assert pauses[:4] == [0] * 4 and all(pauses[6:]), "a full bucket has the bytes of one second"
    assert seconds == pytest.approx(40 * 10_150 / 50_000 - 1, abs=0.5)
    cluster.limit(producer_byte_rate=None)
    assert [write(clients[0]).throttle_time_ms for _ in range(9)] == [0] * 9


@pytest.mark.parametrize("rate", [None, 1_000_000])
def test_a_removed_or_raised_quota_ends_a_long_pause(rate):
    cluster = Limited(producer_byte_rate=100)
    log = cluster.replica(cluster.leader()).log
    client = cluster.connect(cluster.leader())
    assert write(client).throttle_time_ms > 90_000
    client.tell(produce_request("orders", batch(bytes(10), timestamp=1), acks=0))
    cluster.run(5_000)
    assert log.end == 1, "the pause goes on while the quota stays"
    cluster.limit(producer_byte_rate=rate)
    cluster.run(2_100)
    assert log.end == 2


def test_the_quota_of_another_client_id_slows_nobody():
    cluster = Limited(entity=QuotaEntity(None, "other"), producer_byte_rate=1)
    client = cluster.connect(cluster.leader())
    assert [write(client).throttle_time_ms for _ in range(3)] == [0] * 3


def test_writes_without_acknowledgement_wait_and_are_not_lost_when_their_client_closes():
    cluster = Limited(producer_byte_rate=100)
    log = cluster.replica(cluster.leader()).log
    with cluster.connect(cluster.leader()) as client:
        for _ in range(5):
            client.tell(produce_request("orders", batch(bytes(1_000), timestamp=1), acks=0))
        cluster.run(1_000)
        assert log.end == 1
    cluster.until(lambda: log.end == 5)
    assert cluster.listener(cluster.leader()).core.state.budget.buffered == 0


def test_a_consumer_reads_at_its_rate_in_pieces_of_one_second():
    cluster = Limited(consumer_byte_rate=25_000)
    client = cluster.connect(cluster.leader())
    for _ in range(20):
        write(client)
    topic_id, answers = client.metadata("orders").topic_id, []

    def read():
        for offset in range(0, 20, 2):
            wanted = fetch.FetchTopic(
                topic_id=topic_id, partitions=[fetch.FetchPartition(0, -1, offset, partition_max_bytes=1 << 20)]
            )
            answers.append(client.ask(fetch.FetchRequest(min_bytes=1, topics=[wanted])))

    assert cluster.seconds_of(read) == pytest.approx(9 * 20_150 / 25_000 - 1, abs=0.2)
    assert {len(answer.responses[0].partitions[0].records) // 10_000 for answer in answers} == {2}
    assert answers[-1].throttle_time_ms == pytest.approx(806, abs=10)


def test_a_client_gets_its_share_of_the_brokers_time():
    cluster = Limited(request_percentage=10)
    state, ticks = cluster.listener("b1").core.state, count()
    state.quota_meter = QuotaMeter(lambda: cluster.world.now / 1e6 + next(ticks) * 0.01)  # each reading takes 10 ms
    client, request = cluster.connect("b1"), metadata.MetadataRequest(topics=[])
    pauses = [client.ask(request).throttle_time_ms for _ in range(30)]
    assert pauses[0] == 0 and all(pauses[10:])


@pytest.mark.long
def test_librdkafka_hears_of_the_pauses_and_loses_nothing():
    pauses = []
    with Cluster(3, isolation="thread") as cluster, cluster.admin() as admin:
        admin.create_topic("orders", 1)
        admin.alter_quota({RATE: 100_000, "consumer_byte_rate": 100_000}, client_id="slow")
        await_metadata(admin)
        settings = {"bootstrap.servers": cluster.kafka, "client.id": "slow", "throttle_cb": pauses.append}
        producer = Producer(settings | {"batch.size": 20_000})
        for _ in range(30):
            producer.produce("orders", bytes(10_000))
        assert producer.flush(60) == 0 and any(pause.throttle_time for pause in pauses)
        pauses.clear()
        consumer = Consumer(settings | {"group.id": "g"})
        consumer.assign([TopicPartition("orders", 0, 0)])
        assert [record.offset() for record in consumer.consume(30, 60)] == [*range(30)]
        consumer.close()
        assert any(pause.throttle_time for pause in pauses)
