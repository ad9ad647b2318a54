"""Consumers close their connections in the middle of large answers, and no broker ends.

Some are plain connections, each of which leaves more than a megabyte unsent. The others are confluent-kafka's consumers
that close while they catch up. The test takes a few seconds. It can run longer with

    KAFKA_CLOSINGS_SECONDS=600 pytest -s tests/transport/kafka/test_kafka_closing_readers.py
"""

from __future__ import annotations

import os
import socket
import struct
import threading
import time
from random import Random

import psutil
import pytest

from barnabas import Cluster
from barnabas.cluster.directory.process_registry import living
from barnabas.transport.kafka.messages import fetch
from support.kafka_client import KafkaClient, batch

SECONDS = float(os.environ.get("KAFKA_CLOSINGS_SECONDS", "4"))
MIB = 1 << 20
ANSWER = 8 * MIB
SYSTEM = 5 * MIB
"""The bytes of an answer that the system may hold between broker and client, in both socket buffers."""

TOPIC, PARTITIONS = "closings", 6


class Closings:
    """The counts of all threads."""

    def __init__(self) -> None:
        self.raw = 0  # connections closed with more than a megabyte unsent
        self.consumers = 0
        self.failures: list[str] = []
        self.end = time.monotonic() + SECONDS


def close_raw(done: Closings, places: list[str], topic_id: bytes, seed: int) -> None:
    chance = Random(seed)
    while time.monotonic() < done.end:
        with KafkaClient(chance.choice(places)) as client:
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
            parts = [fetch.FetchPartition(index, partition_max_bytes=ANSWER) for index in range(PARTITIONS)]
            client.tell(fetch.FetchRequest(topics=[fetch.FetchTopic(topic_id=topic_id, partitions=parts)]))
            left = chance.randrange(int.from_bytes(client.socket.recv(4)) - SYSTEM - MIB)
            while left > 0:
                left -= len(client.socket.recv(min(64 << 10, left))) or left
            done.raw += 1
            if chance.random() < 0.5:  # a reset, as from a killed process
                client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def close_consumers(done: Closings, bootstrap: str, seed: int) -> None:
    from confluent_kafka import Consumer, TopicPartition

    chance = Random(seed)
    while time.monotonic() < done.end:
        consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": f"closings-{seed}"})
        consumer.assign([TopicPartition(TOPIC, index, 0) for index in range(PARTITIONS)])
        messages = consumer.consume(chance.randint(1, 500), 20.0)
        if not messages or messages[0].error():
            done.failures.append(f"a consumer got {messages and messages[0].error()}")
        consumer.close()
        done.consumers += 1


@pytest.mark.timeout(SECONDS + 120)
@pytest.mark.parametrize("brokers", [1, 3])
@pytest.mark.long
def test_no_broker_ends_while_consumers_close_in_the_middle_of_answers(brokers: int) -> None:
    pytest.importorskip("confluent_kafka")
    with Cluster(brokers=brokers) as cluster:
        cluster.create_topic(TOPIC, partitions=PARTITIONS)
        with KafkaClient(cluster.kafka) as client:
            topic = client.metadata(TOPIC)
        places = cluster.kafka.split(",")
        data = batch(*[bytes([number % 256]) * 1000 for number in range(900)])
        for place in places:  # a broker accepts only records for partitions that it leads
            with KafkaClient(place) as client:
                for index in range(PARTITIONS):
                    for _ in range(10):
                        if client.produce(TOPIC, data, index).error_code:
                            break
        before = {process.pid for process in living(cluster.directory)}
        done = Closings()
        threads = [
            *(threading.Thread(target=close_raw, args=(done, places, topic.topic_id, seed)) for seed in range(4)),
            *(threading.Thread(target=close_consumers, args=(done, cluster.kafka, seed)) for seed in range(2)),
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        after = {
            process.pid: psutil.Process(process.pid).memory_info().rss // MIB for process in living(cluster.directory)
        }
        print(f"{brokers} brokers: {done.raw} connections and {done.consumers} consumers closed; MiB: {after}")
        assert set(after) == before, "no process has ended"
        assert done.failures == []
        assert done.raw > 0 < done.consumers
        assert max(after.values()) < 400
