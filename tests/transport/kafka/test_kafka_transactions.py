"""Real Kafka clients use transactions on three nodes. The conformance check has the errors of each API and version."""

import asyncio
from contextlib import closing

import pytest

from barnabas import Cluster
from barnabas.actors.coordinator.coordinator import Coordinator
from barnabas.actors.errors import ErrorCode
from barnabas.actors.metadata.broker_configs import LIKE_KAFKA
from barnabas.actors.transactions.coordinator import TransactionCoordinator
from barnabas.transport.kafka.messages.end_txn import EndTxnRequest
from barnabas.transport.kafka.messages.find_coordinator import FindCoordinatorRequest
from barnabas.transport.kafka.messages.init_producer_id import InitProducerIdRequest
from barnabas.transport.kafka.messages.list_groups import ListGroupsRequest
from barnabas.transport.kafka.messages.list_transactions import ListTransactionsRequest
from support.kafka_client import KafkaClient, batch, produce_request
from support.limits import many_descriptors
from support.worlds import kafka_world
from support.worlds.kafka_world import ONE_NODE, KafkaCluster

pytestmark = many_descriptors

confluent = pytest.importorskip("confluent_kafka")
aiokafka = pytest.importorskip("aiokafka")
kafka = pytest.importorskip("kafka")

TIMEOUT_S = 60
PARTITIONS = range(3)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=3, isolation="thread", faults="allowed") as started:
        yield started


@pytest.fixture
def name(cluster, request):
    """The name of a new topic, and of the test's transactional id and group."""
    topic = request.node.name[-60:].replace("[", ".").replace("]", "")
    cluster.create_topic(topic, partitions=len(PARTITIONS))
    return topic


def consumer_of(cluster, name, isolation="read_committed"):
    config = {"group.id": name, "isolation.level": isolation, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    return closing(confluent.Consumer({"bootstrap.servers": cluster.kafka, "enable.auto.commit": False, **config}))


def read(cluster, name, isolation="read_committed", partitions=PARTITIONS):
    """Return the sorted values up to the end that this isolation level shows."""
    with consumer_of(cluster, name, isolation) as consumer:
        consumer.assign([confluent.TopicPartition(name, index, 0) for index in partitions])
        values, ended = [], set()
        while len(ended) < len(partitions):
            message = consumer.poll(TIMEOUT_S)
            if message.error():
                assert message.error().code() == confluent.KafkaError._PARTITION_EOF
                ended.add(message.partition())
            else:
                values.append(message.value().decode())
        return sorted(values)


def committed_offset(cluster, name):
    with consumer_of(cluster, name) as consumer:
        return consumer.committed([confluent.TopicPartition(name, 0)], TIMEOUT_S)[0].offset


def new_producer(cluster, name, **config):
    """Return a producer of librdkafka. It has its epoch only when all markers of its id are written."""
    producer = confluent.Producer(
        {"bootstrap.servers": cluster.kafka, "transactional.id": name, "client.id": name, "log_level": 0, **config}
    )
    producer.init_transactions(TIMEOUT_S)
    return producer


def begin(producer, value, *topics, partitions=PARTITIONS):
    producer.begin_transaction()
    for topic in topics:
        producer.list_topics(topic, TIMEOUT_S)  # librdkafka would look for it after a second
        for index in partitions:
            producer.produce(topic, value, partition=index)
    assert not producer.flush(TIMEOUT_S)


def assert_only_the_commit_counts(cluster, name):
    """The test has committed "yes" with offset 1, aborted "no" with offset 2, and was fenced with "zombie"."""
    assert read(cluster, name) == ["yes"] * 3
    assert read(cluster, name, "read_uncommitted") == ["no"] * 3 + ["yes"] * 3 + ["zombie"] * 3
    assert committed_offset(cluster, name) == 1


def test_confluent_kafka_commits_aborts_and_is_fenced(cluster, name):
    producer = new_producer(cluster, name)
    with consumer_of(cluster, name) as consumer:
        group = consumer.consumer_group_metadata()
    for offset, value, end in ((1, "yes", producer.commit_transaction), (2, "no", producer.abort_transaction)):
        begin(producer, value, name)
        producer.send_offsets_to_transaction([confluent.TopicPartition(name, 0, offset)], group, TIMEOUT_S)
        end(TIMEOUT_S)
    begin(producer, "zombie", name)
    new_producer(cluster, name)
    with pytest.raises(confluent.KafkaException) as raised:
        producer.commit_transaction(TIMEOUT_S)
    assert raised.value.args[0].fatal() and raised.value.args[0].code() == confluent.KafkaError._FENCED
    assert_only_the_commit_counts(cluster, name)


def test_aiokafka_commits_aborts_and_is_fenced(cluster, name):
    async def write(producer, value):
        await producer.begin_transaction()
        await asyncio.gather(*(producer.send_and_wait(name, value, partition=index) for index in PARTITIONS))

    async def run():
        options = {"bootstrap_servers": cluster.kafka, "transactional_id": name}
        async with aiokafka.AIOKafkaProducer(**options) as producer:
            for offset, value, end in (
                (1, b"yes", producer.commit_transaction),
                (2, b"no", producer.abort_transaction),
            ):
                await write(producer, value)
                await producer.send_offsets_to_transaction({aiokafka.TopicPartition(name, 0): offset}, name)
                await end()
            await write(producer, b"zombie")
            async with aiokafka.AIOKafkaProducer(**options):
                with pytest.raises(aiokafka.errors.ProducerFenced):
                    await producer.commit_transaction()
        options = {"bootstrap_servers": cluster.kafka, "isolation_level": "read_committed", "fetch_max_wait_ms": 10}
        async with aiokafka.AIOKafkaConsumer(name, auto_offset_reset="earliest", **options) as consumer:
            ends, values = await consumer.end_offsets(list(consumer.assignment())), []
            while [partition for partition, end in ends.items() if await consumer.position(partition) < end]:
                values += [one.value for some in (await consumer.getmany(timeout_ms=50)).values() for one in some]
            return values

    assert asyncio.run(asyncio.wait_for(run(), TIMEOUT_S)) == [b"yes"] * 3
    assert_only_the_commit_counts(cluster, name)


def test_kafka_python_commits_aborts_and_is_fenced(cluster, name):
    def write(value):
        producer.begin_transaction()
        for sent in [producer.send(name, value, partition=index) for index in PARTITIONS]:
            sent.get(TIMEOUT_S)

    with closing(kafka.KafkaProducer(bootstrap_servers=cluster.kafka, transactional_id=name)) as producer:
        producer.init_transactions()
        for offset, value, end in ((1, b"yes", producer.commit_transaction), (2, b"no", producer.abort_transaction)):
            write(value)
            offsets = {kafka.TopicPartition(name, 0): kafka.OffsetAndMetadata(offset, "", -1)}
            producer.send_offsets_to_transaction(offsets, name)
            end()
        write(b"zombie")
        new_producer(cluster, name)
        with pytest.raises(kafka.errors.ProducerFencedError):
            producer.commit_transaction()
    assert_only_the_commit_counts(cluster, name)


def test_a_transaction_holds_readers_back_until_its_timeout(cluster, name):
    slow = new_producer(cluster, name, **{"transaction.timeout.ms": 600_000})
    begin(slow, "late", name)
    with cluster.producer() as plain:
        plain.send(name, b"plain", partition=0).result()
    assert read(cluster, name) == []
    cluster.advance(seconds=601)
    assert read(cluster, name) == ["plain"]
    with pytest.raises(confluent.KafkaException) as raised:
        slow.commit_transaction(TIMEOUT_S)
    assert raised.value.args[0].code() == confluent.KafkaError._FENCED


@pytest.mark.long
@pytest.mark.parametrize("api", ["AddPartitionsToTxn", "AddOffsetsToTxn", "TxnOffsetCommit", "EndTxn"])
def test_a_request_whose_answer_is_an_error_or_lost_is_sent_again(cluster, name, api):
    faults = [
        cluster.faults.error(api, "COORDINATOR_LOAD_IN_PROGRESS", client_id=name),
        cluster.faults.disconnect(api, client_id=name),
    ]
    producer = new_producer(cluster, name)
    begin(producer, "once", name)
    with consumer_of(cluster, name) as consumer:
        group = consumer.consumer_group_metadata()
    producer.send_offsets_to_transaction([confluent.TopicPartition(name, 0, 1)], group, TIMEOUT_S)
    producer.commit_transaction(TIMEOUT_S)
    new_producer(cluster, name)
    assert [fault.hits for fault in faults] == [1, 1]
    assert (read(cluster, name), committed_offset(cluster, name)) == (["once"] * 3, 1)


def test_a_transaction_commits_although_one_of_its_topics_is_deleted(cluster, name):
    cluster.create_topic("doomed", partitions=len(PARTITIONS))
    producer = new_producer(cluster, name)
    begin(producer, "kept", name, "doomed")
    cluster.delete_topic("doomed")
    producer.commit_transaction(TIMEOUT_S)
    new_producer(cluster, name)
    assert read(cluster, name) == ["kept"] * 3


def test_an_epoch_at_its_limit_becomes_a_new_producer_id(monkeypatch):
    monkeypatch.setattr(TransactionCoordinator.__init__, "__defaults__", (2,))
    with Cluster(brokers=1, isolation="thread") as cluster, KafkaClient(cluster.kafka) as client:
        cluster.create_topic("t", partitions=1)
        zombie = [new_producer(cluster, "t") for _ in range(3)][-1]
        begin(zombie, "zombie", "t", partitions=[0])
        given = client.ask(InitProducerIdRequest("t", 60_000))
        with pytest.raises(confluent.KafkaException):
            zombie.commit_transaction(TIMEOUT_S)
        producers = [(given.producer_id, given.producer_epoch)]
        for value in "abcd":  # as Java's producer does under KIP-890
            producer_id, epoch = producers[-1]
            records = batch(
                value.encode(), producer_id=producer_id, producer_epoch=epoch, base_sequence=0, transactional=True
            )
            request = produce_request("t", records)
            request.transactional_id = "t"
            assert not client.ask(request, 12).responses[0].partition_responses[0].error_code
            ended, again = (client.ask(EndTxnRequest("t", producer_id, epoch, True), 5) for _ in range(2))
            assert ended == again and ended.error_code == ErrorCode.NONE
            producers.append((ended.producer_id, ended.producer_epoch))
        assert {epoch for _, epoch in producers} == {0, 1, 2} and len(set(producers)) == len(producers)
        new_producer(cluster, "t")
        assert read(cluster, "t", partitions=[0]) == list("abcd")


@pytest.mark.parametrize(
    ("configs", "error"), [({}, ErrorCode.PRODUCER_FENCED), ({LIKE_KAFKA: "true"}, ErrorCode.INVALID_TXN_STATE)]
)
def test_a_commit_after_the_timeout_is_refused_under_kip_890(configs, error):
    cluster = KafkaCluster(shape=ONE_NODE)
    cluster.machines.static_configs |= configs
    cluster.started().add_topic("t")
    with cluster.connect("b1") as client:
        client.ask(FindCoordinatorRequest(key_type=1, coordinator_keys=["t"]))
        cluster.run(100)
        given = client.ask(InitProducerIdRequest("t", 1_000))
        producer_id, epoch = given.producer_id, given.producer_epoch
        records = kafka_world.batch(
            b"late", producer_id=producer_id, producer_epoch=epoch, base_sequence=0, transactional=True
        )
        request = produce_request("t", records)
        request.transactional_id = "t"
        assert not client.ask(request, 12).responses[0].partition_responses[0].error_code
        cluster.run(1_100)
        assert client.ask(EndTxnRequest("t", producer_id, epoch, True), 5).error_code == error


def test_a_transaction_goes_on_in_a_topic_that_was_deleted_and_created(cluster, name):
    producer = new_producer(cluster, name)
    begin(producer, "gone", name)
    cluster.delete_topic(name)
    cluster.create_topic(name, partitions=len(PARTITIONS))
    for partition in PARTITIONS:
        producer.produce(name, "first", partition=partition)
    producer.commit_transaction(TIMEOUT_S)
    begin(producer, "second", name)
    producer.commit_transaction(TIMEOUT_S)
    new_producer(cluster, name)  # a commit is answered before its markers are written
    assert read(cluster, name) == ["first"] * 3 + ["second"] * 3


def test_long_lists_are_collected_from_one_shard_at_a_time(monkeypatch):
    parts, part = [], Coordinator._part
    monkeypatch.setattr(Coordinator, "_part", lambda *given: parts.append(part(*given)) or parts[-1])
    names = [f"n{number:02}" for number in range(20)]
    with Cluster(brokers=1, isolation="thread") as cluster, KafkaClient(cluster.kafka) as client:
        cluster.create_topic("t", partitions=1)
        new_producer(cluster, names[0])
        for name in names:
            while client.ask(InitProducerIdRequest(name, 60_000)).error_code:
                pass  # its shard is loading
            with consumer_of(cluster, name) as consumer:
                consumer.commit(offsets=[confluent.TopicPartition("t", 0, 0)], asynchronous=False)
        listed = client.ask(ListTransactionsRequest()).transaction_states
        assert sorted(found.transactional_id for found in listed) == names
        assert [found.group_id for found in client.ask(ListGroupsRequest()).groups] == names
        with cluster.admin() as admin:
            assert [found.transactional_id for found in admin.list_transactions()] == names
            assert [found.group for found in admin.list_groups()] == names
    assert {len(shards) for shards, _ in parts} == {1}
