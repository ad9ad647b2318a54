"""`records`, `wait_for` and `wait_for_group`, and `Cluster` with asyncio."""

import asyncio
import json
import threading

import confluent_kafka
import pytest

from barnabas import Cluster, Producer
from barnabas.client.errors import UnknownTopic
from barnabas.cluster import reading
from barnabas.cluster.decoding import _schemas_at
from barnabas.registry.framing import encoder
from barnabas.testing.topics import unique_name
from support.real_clusters import own_ports
from support.registry import record as avro_record


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=1, isolation="thread") as running:
        yield running


@pytest.fixture(autouse=True)
def _last_look_survives_a_stall(monkeypatch):
    monkeypatch.setattr(reading, "LAST_LOOK", 60)


@pytest.fixture
def topic(cluster):
    name = unique_name("t")
    cluster.create_topic(name, 2)
    return name


def send(cluster, topic, *values, key=None, partition=0):
    with cluster.producer(linger_ms=0) as producer:
        for sent in [producer.send(topic, value, key=key, partition=partition) for value in values]:
            sent.result(60)


def values(records):
    return [record.value for record in records]


def failure(call, *placed, **named):
    with pytest.raises(AssertionError) as raised:
        call(*placed, **named, timeout=0)
    return str(raised.value)


def test_records_are_in_the_order_of_partitions_and_begin_at_the_start_of_the_log(cluster, topic):
    assert cluster.records(topic) == []
    send(cluster, topic, "c", partition=1)
    send(cluster, topic, "a", "b")
    assert values(cluster.records(topic)) == [b"a", b"b", b"c"]
    with cluster.admin() as admin:
        admin.delete_records(topic, {0: 1, 1: None})
    assert values(cluster.records(topic)) == [b"b"]


def test_a_missing_topic_is_not_an_empty_one(cluster):
    with pytest.raises(UnknownTopic):
        cluster.records("typo")
    assert "there is no topic typo" in failure(cluster.wait_for, "typo")


def test_only_committed_transactions_count(cluster, topic):
    with Producer(cluster.access, transactional_id=topic) as producer:
        with producer.transaction() as transaction:
            transaction.send(topic, "kept", partition=0)
        assert values(cluster.records(topic)) == [b"kept"]
        with pytest.raises(KeyError), producer.transaction() as transaction:  # noqa: PT012
            transaction.send(topic, "aborted", partition=0).result(60)
            assert values(cluster.records(topic)) == [b"kept"]
            assert f"hides the records of {topic}-0 from offset 2" in failure(cluster.wait_for, topic, count=2)
            raise KeyError
    assert values(cluster.records(topic)) == [b"kept"]
    assert f"{topic}-0: the committed offset is missing, expected 1" in failure(cluster.wait_for_group, topic, topic)
    with cluster.admin() as admin:
        admin.set_group_offsets(topic, {(topic, 0): 0})
        assert "the committed offset is 0, expected 1" in failure(cluster.wait_for_group, topic)
        admin.set_group_offsets(topic, {(topic, 0): 1})  # two markers and an aborted record follow
    cluster.wait_for_group(topic)


def test_records_match_by_key_value_and_condition(cluster, topic):
    send(cluster, topic, "{broken", None, '{"n": 1}', key="7")
    send(cluster, topic, '{"n": 2}', '{"n": 1}', key="bob")

    def offsets(**wanted):
        return [record.offset for record in cluster.wait_for(topic, **wanted)]

    assert offsets(key="bob") == [3]
    assert offsets(value=None) == [1]
    assert offsets(value={"n": 1}, decode=True, count=2) == [2, 4]
    assert offsets(where=lambda record: record.value["n"] > 1, decode=True) == [3]
    with pytest.raises(TypeError):
        offsets(where=lambda record: record.value["n"])
    with pytest.raises(ValueError, match="needs decode=True"):
        offsets(value={"n": 1})
    broken, tombstone, *_ = cluster.records(topic, decode=True)
    assert (broken.key, broken.value, tombstone.value, tombstone.decode_error) == (b"7", b"{broken", None, "")


def test_a_timeout_shows_the_last_records_in_short(cluster, topic):
    send(cluster, topic, *map(str, range(20)), "x" * 500_000)
    message = failure(cluster.wait_for, topic, value=3, count=2, decode=True)
    assert f"{topic} had 1 of 2 records with value=3\n  records that arrived: 21, the last 10 are" in message
    assert "partition 0, offset 19: key=None, value=19\n" in message
    assert "(500,003 characters), not decoded: it is not JSON" in message
    assert len(message) < 1_500 and "event loop" not in message


def test_a_task_waits_for_a_topic_and_a_partition_that_come_later(cluster):
    async def main():
        loop, seen = asyncio.get_running_loop(), asyncio.Event()
        waiting = asyncio.create_task(
            cluster.wait_for_async("late", count=2, where=lambda _: loop.call_soon_threadsafe(seen.set), timeout=600)
        )
        assert "blocked the event loop" in failure(cluster.wait_for, "late")
        await asyncio.sleep(0)
        cluster.create_topic("late", 1)
        send(cluster, "late", "a")
        await asyncio.wait_for(seen.wait(), 60)
        with cluster.admin() as admin:
            admin.add_partitions("late", 2)
        send(cluster, "late", "b", partition=1)
        assert values(await asyncio.wait_for(waiting, 60)) == [b"a", b"b"]

    asyncio.run(main())


def test_the_thread_of_a_cancelled_wait_ends(cluster, topic):
    async def main():
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(cluster.wait_for_async(topic, timeout=120), 0.05)

    running = threading.Thread(target=asyncio.run, args=[main()])  # `run` waits for the threads of its loop
    running.start()
    running.join(60)
    assert not running.is_alive()


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_group_of_kafka_clients_is_behind_until_it_commits(cluster, topic, protocol):
    send(cluster, topic, "a")
    assert topic in failure(cluster.wait_for_group, topic).splitlines()[1]  # the group does not exist
    options = {"group.id": topic, "group.protocol": protocol, "enable.auto.commit": False}
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.kafka, "auto.offset.reset": "earliest"} | options)
    try:
        consumer.subscribe([topic])
        message = consumer.poll(60)
        assert failure(cluster.wait_for_group, topic).endswith("-0: the committed offset is missing, expected 1")
        consumer.commit(message)
        asyncio.run(cluster.wait_for_group_async(topic))
    finally:
        consumer.close()


def test_async_with_serves_at_a_fixed_port_and_repr_says_so():
    [place] = own_ports(1)
    cluster = Cluster(1, isolation="thread", kafka_port=place.port)

    async def main():
        async with cluster:
            assert repr(cluster) == f"<Cluster brokers=1, kafka='{place.plain}', directory='{cluster.directory}'>"
            cluster.kill(1)
            assert repr(cluster).endswith("dead or paused: [1]>")

    asyncio.run(main())
    assert repr(cluster) == "<Cluster brokers=1, not running>"


def test_a_cancelled_start_leaves_no_cluster():
    cluster = Cluster(1, isolation="thread")

    async def main():
        starting = asyncio.create_task(cluster.__aenter__())
        await asyncio.sleep(0)
        starting.cancel()
        with pytest.raises(asyncio.CancelledError):
            await starting

    asyncio.run(main())
    assert "not running" in repr(cluster)


@pytest.mark.long
def test_a_secure_cluster_is_read_with_its_schemas_and_after_the_death_of_a_leader(monkeypatch):
    with Cluster(secure=True, registry=True, topics={"orders": 1}) as cluster:
        registry = _schemas_at(cluster.registry, cluster.access)._registry
        registry.call("POST", ["subjects", "s", "versions"], dict, {"schema": avro_record("Order", "n")})
        framed = encoder(registry, "s", None)(json.dumps({"n": 5}).encode())
        send(cluster, "orders", framed, b"\0\0\0\0\x63?", "[1]", key=framed)
        order, unknown, plain = cluster.records("orders", decode=True)
        assert (order.key, order.value, plain.value) == ({"n": 5}, {"n": 5}, [1])
        assert unknown.decode_error == "the registry has no schema with the id 99"

        cluster.kill(cluster.leader("orders", 0))
        assert len(cluster.records("orders")) == len(cluster.wait_for("orders", count=3)) == 3

        for node in cluster.alive():
            cluster.kill(node)
        monkeypatch.setattr(reading, "LAST_LOOK", 0)
        monkeypatch.setattr(reading, "ATTEMPT", 0.1)
        assert "orders could not be read to its end" in failure(cluster.records, "orders")
        assert "had 0 of 1 records" in failure(cluster.wait_for, "orders")
        assert "had not caught up" in failure(cluster.wait_for_group, "billing")
