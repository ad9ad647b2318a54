"""Four applications over aiokafka. Each has one bug unless it is `repaired`, and a test that passes anyway."""

import asyncio

import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition  # type: ignore[import-untyped]
from aiokafka.errors import CommitFailedError, IllegalStateError  # type: ignore[import-untyped]
from confluent_kafka import Producer

from barnabas.testing import Reader


async def audit(kafka: str, topic: str, events: list[bytes], repaired: bool) -> None:
    """Bug: aiokafka's default is `acks=1`, so an acknowledged event can be lost with its leader."""
    settings = {"acks": "all", "enable_idempotence": True} if repaired else {}
    async with AIOKafkaProducer(bootstrap_servers=kafka, **settings) as producer:
        for event in events:
            await producer.send_and_wait(topic, event)


async def test_acks_1(kafka: str, kafka_topic: str, kafka_reader: Reader, repaired: bool) -> None:
    await audit(kafka, kafka_topic, [b"login", b"logout"], repaired)
    await kafka_reader.wait_for_async(kafka_topic, value="login")
    await kafka_reader.wait_for_async(kafka_topic, value="logout")


async def index(kafka: str, topic: str, known: set[bytes], repaired: bool) -> None:
    """Bug: a commit fails after a rebalance. Its error ends the task, and nothing reads the topic any more."""
    async with AIOKafkaConsumer(
        topic, bootstrap_servers=kafka, group_id=topic, auto_offset_reset="earliest", enable_auto_commit=False
    ) as consumer:
        async for record in consumer:
            known.add(record.value)
            try:
                await consumer.commit({TopicPartition(topic, record.partition): record.offset + 1})
            except (CommitFailedError, IllegalStateError):  # the next owner of the partition repeats the record
                if not repaired:
                    raise


async def test_end_at_a_failed_commit(
    kafka: str, kafka_topic: str, kafka_reader: Reader, orders: list[bytes], repaired: bool
) -> None:
    known: set[bytes] = set()
    task = asyncio.create_task(index(kafka, kafka_topic, known, repaired))
    try:
        await kafka_reader.wait_for_group_async(kafka_topic, [kafka_topic])
    finally:
        task.cancel()
        await asyncio.wait([task])
    assert known == set(orders)


async def track_clicks(kafka: str, topic: str, clicks: list[bytes], repaired: bool) -> None:
    """Bug: each click gets a producer of its own, with new connections and a new producer id."""
    for share in [clicks] if repaired else [[click] for click in clicks]:
        async with AIOKafkaProducer(bootstrap_servers=kafka, enable_idempotence=True) as producer:
            for click in share:
                await producer.send_and_wait(topic, click)


async def test_producer_for_each_record(kafka: str, kafka_topic: str, kafka_reader: Reader, repaired: bool) -> None:
    clicks = [b"page-%02d" % number for number in range(20)]
    await track_clicks(kafka, kafka_topic, clicks, repaired)
    assert sorted(record.value for record in await kafka_reader.records_async(kafka_topic)) == clicks


async def open_accounts(kafka: str, topic: str, names: list[bytes], repaired: bool) -> None:
    """Bug: an older part writes with librdkafka, which hashes keys differently. A key's events lose their order."""
    async with AIOKafkaProducer(bootstrap_servers=kafka, enable_idempotence=True) as producer:
        for name in names:
            await producer.send_and_wait(topic, b"opened", key=name)
    settings = {"partitioner": "murmur2_random"} if repaired else {}
    older = Producer({"bootstrap.servers": kafka, "enable.idempotence": True, **settings})
    errors: list[object] = []
    for name in names:
        older.produce(topic, b"credited", key=name, on_delivery=lambda error, _: errors.append(error))
    await asyncio.to_thread(older.flush)
    if any(error is not None for error in errors):
        raise RuntimeError(f"a credit was not delivered: {errors}")


@pytest.mark.kafka_topic(partitions=3)
async def test_two_partitioners(kafka: str, kafka_topic: str, kafka_reader: Reader, repaired: bool) -> None:
    names = [b"ann", b"bob", b"eve", b"joe"]
    await open_accounts(kafka, kafka_topic, names, repaired)
    events = sorted((record.key, record.value) for record in await kafka_reader.records_async(kafka_topic))
    assert events == [(name, event) for name in names for event in (b"credited", b"opened")]
