"""The idempotent producers of the three Python Kafka clients go on when their topic is deleted and created again."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager

import pytest
from msgspec.structs import replace

from barnabas import Cluster
from barnabas.cluster.config.loading import BrokerSettings, local
from support.real_clusters import eventually

Write = Callable[[str, list[bytes]], None]  # sends small batches, and waits for all acknowledgements
PATIENCE = 100


@contextmanager
def confluent(servers: str) -> Iterator[Write]:
    settings = {"bootstrap.servers": servers, "enable.idempotence": True, "batch.num.messages": 2}
    producer = pytest.importorskip("confluent_kafka").Producer(settings)

    def write(topic: str, values: list[bytes]) -> None:
        errors = []
        for value in values:
            producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
        producer.flush(PATIENCE)
        assert errors == [None] * len(values)

    yield write


@contextmanager
def kafka_python(servers: str) -> Iterator[Write]:
    kafka = pytest.importorskip("kafka")
    with closing(kafka.KafkaProducer(bootstrap_servers=servers, enable_idempotence=True, batch_size=100)) as producer:

        def write(topic: str, values: list[bytes]) -> None:
            for future in [producer.send(topic, value) for value in values]:
                future.get(PATIENCE)

        yield write


@contextmanager
def aiokafka(servers: str) -> Iterator[Write]:
    module = pytest.importorskip("aiokafka")

    async def started() -> object:
        made = module.AIOKafkaProducer(bootstrap_servers=servers, enable_idempotence=True, max_batch_size=100)
        await made.start()
        return made

    async def write(topic: str, values: list[bytes]) -> None:
        await asyncio.gather(*[await producer.send(topic, value) for value in values])

    with asyncio.Runner() as runner:
        producer = runner.run(started())
        try:
            yield lambda topic, values: runner.run(asyncio.wait_for(write(topic, values), PATIENCE))
        finally:
            runner.run(producer.stop())


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    config = replace(local(2), broker=BrokerSettings(auto_create_topics_enable=False))
    with Cluster(config=config, isolation="thread") as made:
        yield made


@pytest.mark.long
@pytest.mark.parametrize("client", [confluent, kafka_python, aiokafka])
def test_each_new_topic_gets_its_records_once_and_in_order(cluster: Cluster, client: Callable) -> None:
    topic = client.__name__
    with client(cluster.kafka) as write:
        for life in range(3):
            cluster.create_topic(topic)
            values = [b"%d-%d" % (life, number) for number in range(20)]
            write(topic, values)
            assert read(cluster, topic, len(values)) == values
            cluster.delete_topic(topic)


def read(cluster: Cluster, topic: str, count: int) -> list[bytes]:
    records = []
    with cluster.consumer(topic) as consumer:
        assert eventually(lambda: records.extend(consumer.poll(1)) or len(records) >= count, timeout=PATIENCE)
    return [record.value for record in records]
