"""Measures the throughput of confluent-kafka, the fastest Kafka client for Python, through the Kafka listener.

It uses acks=all, no compression, three replicas, and librdkafka's defaults except for linger.ms. Brokers and client
share the machine, and their processor time is reported separately. Other Kafka brokers can be measured in the same way
through their address, but then their processor time is unknown.

    produce   send as fast as the client accepts records, and count the failed ones
    consume   read all of these records from the beginning, with assigned partitions
    unpaused  the same with fetch.queue.backoff.ms=10
    groups    the time from the creation of a consumer to its first record, in new groups with both group protocols

A consumer that needs the highest throughput should set fetch.queue.backoff.ms. By default librdkafka fetches until
100,000 messages are queued (`queued.min.messages`), and then does not fetch from the partition for a second. With
records of 100 B the queue is empty long before that, with any broker. So the default measures mainly this pause.
"""

import argparse
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import nullcontext
from functools import partial
from itertools import islice, repeat

import msgspec
import psutil  # type: ignore[import-untyped]
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic  # the type stubs of the admin module lack this class

from ..client.errors import BarnabasError
from ..cluster import Cluster
from ..cluster.directory.process_registry import living
from .machine import Machine, Meter, Moved, machine, print_json

TOPIC = "bench-kafka"
GROUPS_TOPIC = "bench-kafka-groups"
GROUPS = 5  # new groups for each protocol
UNPAUSED: dict[str, str | int | float | bool] = {"fetch.queue.backoff.ms": 10}
WARM_UP_S = 2.0
CHUNK = 1_000  # the number of records to send before the clock is read again


class KafkaLoad(msgspec.Struct, frozen=True):
    """The records to send."""

    seconds: float = 20.0
    value_bytes: int = 100
    partitions: int = 6
    linger_ms: int = 5
    bootstrap: str = ""  # the address of another broker; if empty, the benchmark starts a cluster of three brokers


class KafkaReport(msgspec.Struct, frozen=True):
    """The output of `bench kafka --json`."""

    machine: Machine
    load: KafkaLoad
    produced: Moved
    consumed: Moved
    consumed_unpaused: Moved  # with fetch.queue.backoff.ms=10
    first_classic_ms: list[float]  # empty for other brokers
    first_consumer_ms: list[float]  # until the first record of a new group with group.protocol=consumer
    failed: int


def measure(load: KafkaLoad) -> KafkaReport:
    """Produce for the given time, then consume all of these records."""
    found = machine()
    with nullcontext() if load.bootstrap else Cluster(brokers=3) as cluster:
        brokers: list[psutil.Process] = []
        if cluster is not None:
            brokers = [psutil.Process(process.pid) for process in living(cluster.directory)]
        bootstrap = load.bootstrap if cluster is None else cluster.kafka
        for topic in (TOPIC, GROUPS_TOPIC):
            create_topic(bootstrap, topic, load.partitions, 1 if cluster is None else 3, {})
        classic, new = ([], []) if cluster is None else _groups(bootstrap)
        produced, failed = produce_for(bootstrap, load, brokers, {})
        consumed = consume_all(bootstrap, TOPIC, load.partitions, brokers, {})
        unpaused = consume_all(bootstrap, TOPIC, load.partitions, brokers, UNPAUSED)
    return KafkaReport(found, load, produced, consumed, unpaused, classic, new, failed)


def create_topic(bootstrap: str, topic: str, partitions: int, replication: int, configs: dict[str, str]) -> None:
    """Create a topic in any Kafka cluster. Raises BarnabasError."""
    admin = AdminClient({"bootstrap.servers": bootstrap, "log_level": 0})
    try:
        admin.create_topics([NewTopic(topic, partitions, replication, config=configs)])[topic].result(30)
    except KafkaException as error:
        raise BarnabasError(f"{bootstrap} did not create the topic {topic}: {error.args[0].str()}") from None


def produce_for(
    bootstrap: str, load: KafkaLoad, brokers: list[psutil.Process], settings: dict[str, str | int | float | bool]
) -> tuple[Moved, int]:
    """Write to TOPIC for the time of the load. Return the result, and the number of failed records."""
    failures: list[object] = []
    producer = Producer(
        {
            "bootstrap.servers": bootstrap,
            "acks": "all",
            "linger.ms": load.linger_ms,
            "delivery.report.only.error": True,
            "on_delivery": lambda error, _: failures.append(error),
            "queue.buffering.max.messages": 1_000_000,
            **settings,
        }
    )
    value = (b"0123456789abcdef" * (load.value_bytes // 16 + 1))[: load.value_bytes]
    send_for(producer, TOPIC, value, WARM_UP_S)
    meter = Meter(brokers)
    return meter.moved(send_for(producer, TOPIC, value, load.seconds)), len(failures)


def send_for(producer: Producer, topic: str, value: bytes, seconds: float, most: int = sys.maxsize) -> int:
    """Send as many records as the producer accepts in this time, up to `most`, and flush them. Return their number."""
    return send_records(producer, topic, repeat((None, value)), seconds, most)


def send_records(
    producer: Producer,
    topic: str,
    records: Iterator[tuple[bytes | None, bytes]],
    seconds: float,
    most: int = sys.maxsize,
    headers: list[tuple[str, str | bytes | None]] | None = None,
) -> int:
    """Like `send_for`, with these keys and values."""
    end, sent = time.monotonic() + seconds, 0
    produce = partial(producer.produce, headers=headers) if headers else producer.produce
    while time.monotonic() < end and sent < most:
        for key, value in islice(records, min(CHUNK, most - sent)):
            try:
                produce(topic, value, key)
            except BufferError:  # the local queue is full, because the brokers are slower than the producer
                producer.poll(0.01)
            else:
                sent += 1
        producer.poll(0)
    producer.flush(120)
    return sent


def consume_all(
    bootstrap: str, topic: str, count: int, brokers: list[psutil.Process], settings: dict[str, str | int | float | bool]
) -> Moved:
    """Read the `count` partitions of a topic from the beginning to the end."""
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": TOPIC, "enable.auto.commit": False, **settings})
    partitions = [TopicPartition(topic, index, 0) for index in range(count)]
    expected = sum(consumer.get_watermark_offsets(partition, timeout=30)[1] for partition in partitions)
    meter = Meter(brokers)
    consumer.assign(partitions)
    read = 0
    while read < expected:
        # Waits for this number of records, at most 10 s.
        messages = consumer.consume(min(10_000, expected - read), 10.0)
        if not messages:
            raise TimeoutError(f"{read} of {expected} records came, then none for 10 s")
        read += len(messages)
    moved = meter.moved(read)
    consumer.close()
    return moved


def _groups(bootstrap: str) -> tuple[list[float], list[float]]:
    producer = Producer({"bootstrap.servers": bootstrap, "acks": "all"})
    producer.produce(GROUPS_TOPIC, b"first", partition=0)
    producer.flush(30)
    _first(bootstrap, "the first one, which has the topic of groups made", "classic")
    classic = [_first(bootstrap, f"classic-{number}", "classic") for number in range(GROUPS)]
    return classic, [_first(bootstrap, f"consumer-{number}", "consumer") for number in range(GROUPS)]


def _first(bootstrap: str, group: str, protocol: str) -> float:
    began = time.monotonic()
    consumer = Consumer(
        {"bootstrap.servers": bootstrap, "group.id": group, "group.protocol": protocol, "auto.offset.reset": "earliest"}
    )
    consumer.subscribe([GROUPS_TOPIC])
    message = consumer.poll(30)
    passed = time.monotonic() - began
    consumer.close()
    if message is None or message.error() is not None:
        raise TimeoutError(f"no first record of a {protocol} group: {message and message.error()}")
    return round(passed * 1000, 1)


def run(arguments: argparse.Namespace) -> int:
    """Run `barnabas bench kafka`. Returns the exit code."""
    load = KafkaLoad(
        arguments.seconds, arguments.size, arguments.partitions, arguments.linger_ms, arguments.brokers or ""
    )
    report = measure(load)
    if arguments.json:
        print_json(report)
        return 1 if report.failed else 0
    print(report.machine.sentence())
    results = {
        "produced": report.produced,
        "consumed": report.consumed,
        "consumed with fetch.queue.backoff.ms=10": report.consumed_unpaused,
    }
    for what, moved in results.items():
        brokers = moved.broker_cpu_s_per_million
        print(
            f"{what} {moved.records} records of {load.value_bytes} B: {moved.records_per_s} records/s; CPU seconds per "
            f"million: client {moved.client_cpu_s_per_million}" + ("" if brokers is None else f", brokers {brokers}")
        )
    for protocol, times in (("classic", report.first_classic_ms), ("consumer", report.first_consumer_ms)):
        if times:
            print(f"first record of a new group, group.protocol={protocol}: p50 {statistics.median(times):.0f} ms")
    if report.failed:
        print(f"{report.failed} failed", file=sys.stderr)
    return 1 if report.failed else 0
