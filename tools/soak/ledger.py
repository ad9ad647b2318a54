"""Writes numbered records for the whole soak, and checks that each arrives once and in its order."""

from __future__ import annotations

import threading
import time

from confluent_kafka import Consumer, KafkaError, Message, Producer

from barnabas import Cluster

TOPIC, PARTITIONS = "ledger", 6
ROUNDS_PER_S = 25  # each writes one record to each partition
VALUE_BYTES = 2_000  # enough to fill the caches of a broker within minutes
PATIENCE_S = 60


class Ledger:
    """Call `write` and `read` in two threads. Both return after `over` is set."""

    def __init__(self, cluster: Cluster, over: threading.Event) -> None:
        cluster.create_topic(TOPIC, PARTITIONS, configs={"retention.ms": 300_000, "segment.bytes": 4 << 20})
        self.sent = [0] * PARTITIONS
        self.checked = [0] * PARTITIONS
        self._config = cluster.client_config("confluent-kafka") | {"log_level": 0}
        self._over = over
        self._written = threading.Event()
        self._wrong: list[str] = []

    def write(self) -> None:
        producer = Producer(self._config | {"enable.idempotence": True})
        try:
            while not self._over.wait(1 / ROUNDS_PER_S):
                for partition, number in enumerate(self.sent):
                    value = str(number).encode().ljust(VALUE_BYTES)
                    producer.produce(TOPIC, value, partition=partition, on_delivery=self._delivered)
                    self.sent[partition] += 1
                producer.poll(0)
            producer.flush(PATIENCE_S)
        finally:
            self._written.set()

    def _delivered(self, error: KafkaError | None, _: Message) -> None:
        if error is not None:
            self._wrong.append(f"a write failed: {error}")

    def read(self) -> None:
        consumer = Consumer(self._config | {"group.id": TOPIC, "auto.offset.reset": "earliest"})
        consumer.subscribe([TOPIC])
        offsets, deadline = [0] * PARTITIONS, time.monotonic() + PATIENCE_S
        while not self._written.is_set() or (self.checked != self.sent and time.monotonic() < deadline):
            for message in consumer.consume(500, 0.2):
                partition, offset, value = message.partition(), message.offset(), message.value()
                if message.error() or partition is None or offset is None or value is None:
                    continue
                deadline = time.monotonic() + PATIENCE_S
                if offset < offsets[partition]:
                    continue  # after a rebalance the consumer returns to its committed offset
                if int(value) != self.checked[partition]:
                    self._wrong.append(f"{TOPIC}-{partition} has {int(value)}, expected {self.checked[partition]}")
                offsets[partition], self.checked[partition] = offset + 1, int(value) + 1
        consumer.close()

    def failures(self) -> list[str]:
        missing = [f"written {self.sent}, but read {self.checked}"] * (self.checked != self.sent)
        return [*self._wrong[:10], *missing]
