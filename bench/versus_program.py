"""The confluent-kafka program of `bench versus` and `bench transaction`, the same for Barnabas and for Apache Kafka.

Outside the shapes of `traffic`, the producer is idempotent. The consumer has `fetch.queue.backoff.ms=10`. All other
options have their defaults. Each measurement has a new topic with three replicas, which is deleted afterwards.

Shapes and latencies are measured twice with the same topic and producers, and only the second result counts. Even a
warm Apache Kafka is slower in the first seconds of a new load.
"""

import os
import signal
import sys
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from itertools import cycle

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from ..client.errors import BarnabasError
from .kafka_clients import UNPAUSED, consume_all, create_topic, send_for, send_records
from .latency import EVERY, TICK_S, Quantiles
from .machine import Meter, Moved, processes
from .traffic import HEADERS, JSON, Shape, events, send_singly

PARTITIONS = 6
TIMEOUT_S = 120

Settings = dict[str, str | int | bool]


class Program:
    """Measures one cluster. `pids` has the process id of each broker, and `configs` are those of all topics."""

    def __init__(self, bootstrap: str, pids: Mapping[int, int], configs: dict[str, str]) -> None:
        self._bootstrap = bootstrap
        self._pids = pids
        self._brokers = processes(pids.values())
        self._configs = configs
        self._errors: list[object] = []

    def produce(self, value_bytes: int, seconds: float) -> Moved:
        """Write as fast as possible."""
        with self._topic() as topic:
            return self._fill(topic, value_bytes, seconds)

    def traffic(self, shape: Shape, seconds: float) -> Moved:
        """Write events of this shape as fast as possible."""
        with self._topic(shape.partitions) as topic:
            producers = self._event_producers(topic, shape)
            self._send_events(producers, topic, shape, seconds)
            return self._send_events(producers, topic, shape, seconds)

    @contextmanager
    def backlog(self, records: int, *, of_events: bool = False) -> Iterator[Callable[[], Moved]]:
        """Fill a topic with events, or records of 100 B. Yield a function that reads them with a new consumer."""
        with self._topic() as topic:
            if of_events:
                self._send_events(self._event_producers(topic, JSON), topic, JSON, TIMEOUT_S, records)
            else:
                self._fill(topic, 100, TIMEOUT_S, records)
            yield partial(consume_all, self._bootstrap, topic, PARTITIONS, self._brokers, UNPAUSED)

    def _fill(self, topic: str, value_bytes: int, seconds: float, most: int = sys.maxsize) -> Moved:
        producer = self._producer(topic, only_errors=True)
        meter = Meter(self._brokers)
        produced = meter.moved(send_for(producer, topic, bytes(value_bytes), seconds, most))
        self._flush(producer)
        return produced

    def _event_producers(self, topic: str, shape: Shape) -> list[Producer]:
        settings: Settings = {"enable.idempotence": False, "compression.type": shape.compression}
        if shape.waiting_producers:
            settings["linger.ms"] = 0
        return [
            self._producer(topic, shape.partitions, settings, only_errors=not shape.waiting_producers)
            for _ in range(shape.waiting_producers or 1)
        ]

    def _send_events(
        self, producers: list[Producer], topic: str, shape: Shape, seconds: float, most: int = sys.maxsize
    ) -> Moved:
        records, meter = cycle(events()), Meter(self._brokers)
        if shape.waiting_producers:
            sent = send_singly(producers, topic, seconds)
        else:
            sent = send_records(producers[0], topic, records, seconds, most, HEADERS if shape.headers else None)
        for producer in producers:
            self._flush(producer)
        return meter.moved(sent)

    def latency(self, rate: int, seconds: float) -> Quantiles:
        """Write at a fixed rate. Each latency counts from the time when its record was due, as in `latency`."""
        with self._topic() as topic:
            producer = self._producer(topic)
            self._send_at_rate(producer, topic, rate, seconds)
            return self._send_at_rate(producer, topic, rate, seconds)

    def _send_at_rate(self, producer: Producer, topic: str, rate: int, seconds: float) -> Quantiles:
        times: list[float] = []

        def timed(due: float, error: object, message: object) -> None:
            times.append(time.monotonic() - due)
            self._delivered(error, message)

        value, began, sent = bytes(100), time.monotonic(), 0
        while sent < rate * seconds:
            due = began + sent / rate
            if due > time.monotonic():
                producer.poll(TICK_S)
                continue
            try:
                producer.produce(topic, value, on_delivery=self._delivered if sent % EVERY else partial(timed, due))
            except BufferError:
                producer.poll(TICK_S)
            else:
                sent += 1
        self._flush(producer)
        return Quantiles(times)

    def small_transactions(self, seconds: float) -> tuple[Quantiles, Quantiles]:
        """Run one transaction after the other, each with one record for each of three partitions.

        Return the times of the commits, which begin when the records are acknowledged, and those of the whole
        transactions. The latter include the wait for the markers of the transaction before.
        """
        commits: list[float] = []
        transactions: list[float] = []
        with self._topic() as topic:
            producer, end = self._producer(topic, transactional=True), time.monotonic() + seconds
            while (began := time.monotonic()) < end or not commits:
                producer.begin_transaction()
                for partition in range(3):
                    producer.produce(topic, bytes(100), partition=partition)
                self._flush(producer)
                written = time.monotonic()
                producer.commit_transaction(TIMEOUT_S)
                commits.append(time.monotonic() - written)
                transactions.append(time.monotonic() - began)
        return Quantiles(commits), Quantiles(transactions)

    def long_transactions(self, value_bytes: int, transaction_s: float, seconds: float) -> Moved:
        """Write as fast as possible, and commit after each `transaction_s` of sending."""
        with self._topic() as topic:
            producer = self._producer(topic, only_errors=True, transactional=True)
            meter, end, sent = Meter(self._brokers), time.monotonic() + seconds, 0
            while time.monotonic() < end or not sent:
                producer.begin_transaction()
                sent += send_for(producer, topic, bytes(value_bytes), transaction_s)
                producer.commit_transaction(TIMEOUT_S)
            return meter.moved(sent)

    def memory(self) -> int:
        """Return the bytes of physical memory that all brokers use."""
        return sum(broker.memory_info().rss for broker in self._brokers)

    def failover(self) -> float:
        """Kill a partition's leader, and return the seconds until the next acknowledgement. The broker stays dead."""
        with self._topic() as topic:
            producer = self._producer(topic)
            leader = producer.list_topics(topic, TIMEOUT_S).topics[topic].partitions[0].leader
            began = time.monotonic()
            os.kill(self._pids[leader], signal.SIGKILL)
            producer.produce(topic, b"after", partition=0)
            self._flush(producer)
            return time.monotonic() - began

    @contextmanager
    def _topic(self, partitions: int = PARTITIONS) -> Iterator[str]:
        topic = f"versus-{uuid.uuid4().hex}"
        create_topic(self._bootstrap, topic, partitions, 3, self._configs)
        yield topic
        admin = AdminClient({"bootstrap.servers": self._bootstrap, "log_level": 0})
        admin.delete_topics([topic])[topic].result(TIMEOUT_S)

    def _producer(
        self,
        topic: str,
        partitions: int = PARTITIONS,
        settings: Settings | None = None,
        *,
        only_errors: bool = False,
        transactional: bool = False,
    ) -> Producer:
        """Return a producer that already has its id and its connections."""
        producer = Producer(
            {
                "bootstrap.servers": self._bootstrap,
                "enable.idempotence": True,
                "linger.ms": 5,
                "delivery.report.only.error": only_errors,
                "on_delivery": self._delivered,
                "log_level": 0,
                **({"transactional.id": topic} if transactional else {}),
                **(settings or {}),
            }
        )
        if transactional:
            producer.init_transactions(TIMEOUT_S)
            producer.begin_transaction()
        for partition in range(partitions):
            producer.produce(topic, b"first", partition=partition)
        self._flush(producer)
        if transactional:
            producer.commit_transaction(TIMEOUT_S)
        return producer

    def _delivered(self, error: object, message: object) -> None:
        if error is not None:
            self._errors.append(error)

    def _flush(self, producer: Producer) -> None:
        if left := producer.flush(TIMEOUT_S):
            raise BarnabasError(f"{self._bootstrap} did not acknowledge {left} records within {TIMEOUT_S} s")
        if self._errors:
            raise BarnabasError(f"{self._bootstrap} refused {len(self._errors)} records: {self._errors[0]}")
