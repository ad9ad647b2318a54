"""Creates and deletes everything that a node keeps state for. Each round uses a new name, and removes what it can."""

from __future__ import annotations

import json
import threading
import urllib.request
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from itertools import count
from typing import Any

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from ledger import TOPIC

from barnabas import Cluster
from barnabas.client import acls_for

PAUSE_S = 2.0
PATIENCE_S = 30
SCRATCH = "scratch"


class Churn:
    """A round may fail while a node is killed. Failures are counted, and only a kind that mostly fails is wrong."""

    def __init__(self, cluster: Cluster, over: threading.Event) -> None:
        cluster.create_topic(SCRATCH, 3, configs={"retention.ms": 60_000, "segment.ms": 30_000})
        self._config = cluster.client_config("confluent-kafka") | {"log_level": 0}
        self._registry = cluster.client_config("schema-registry")
        self._metrics = cluster.metrics[1]
        self._admin = cluster.admin()
        self._kafka_admin = AdminClient(self._config)
        self._over = over
        self._rounds: Counter[str] = Counter()
        self._failed: Counter[str] = Counter()
        self._last_error: dict[str, str] = {}

    def loops(self) -> list[Callable[[], None]]:
        """Return one function for each kind of churn, to be run in a thread until the soak is over."""
        kinds = (self.topics, self.groups, self.users, self.transactions, self.schemas, self.scrapes)
        return [partial(self._repeat, kind) for kind in kinds]

    def _repeat(self, kind: Callable[[str], None]) -> None:
        for number in count():
            if self._over.wait(PAUSE_S):
                return
            self._rounds[kind.__name__] += 1
            try:
                kind(f"{kind.__name__}-{number}")
            except Exception as error:  # noqa: BLE001  three libraries, and each error is counted
                self._failed[kind.__name__] += 1
                self._last_error[kind.__name__] = f"; the last with {error!r}"

    def summary(self) -> list[str]:
        return [
            f"{kind}: {rounds} rounds, {self._failed[kind]} failed{self._last_error.get(kind, '')}"
            for kind, rounds in sorted(self._rounds.items())
        ]

    def failures(self) -> list[str]:
        return [f"most {kind} failed" for kind, rounds in self._rounds.items() if 2 * self._failed[kind] > rounds]

    # --- One round of each kind ---

    def topics(self, name: str) -> None:
        topic = NewTopic(name, 2, config={"cleanup.policy": "compact"})
        self._kafka_admin.create_topics([topic])[name].result(PATIENCE_S)
        try:
            _write(Producer(self._config | {"compression.type": "lz4"}), name)
        finally:
            self._kafka_admin.delete_topics([name])[name].result(PATIENCE_S)

    def groups(self, name: str) -> None:
        protocol = "consumer" if int(name[-1]) % 2 else "classic"
        with closing(Consumer(self._config | {"group.id": name, "group.protocol": protocol})) as consumer:
            consumer.subscribe([TOPIC])
            if not consumer.consume(1, PATIENCE_S):
                raise TimeoutError("no record arrived")
        self._kafka_admin.delete_consumer_groups([name])[name].result(PATIENCE_S)

    def users(self, name: str) -> None:
        with self._user(name) as login:
            _write(Producer(self._config | login), SCRATCH)

    @contextmanager
    def _user(self, name: str) -> Iterator[dict[str, Any]]:
        admin, acls = self._admin, acls_for(name, "write", topic=SCRATCH)
        admin.create_user(name, password=name)
        try:
            admin.create_acls(acls)
            admin.alter_quota({"producer_byte_rate": 1_000_000}, user=name)
            yield {"sasl.username": name, "sasl.password": name}
        finally:
            admin.alter_quota({"producer_byte_rate": None}, user=name)
            admin.delete_acls(acls)
            admin.delete_user(name)

    def transactions(self, name: str) -> None:
        producer = Producer(self._config | {"transactional.id": name})
        producer.init_transactions(PATIENCE_S)
        for end in (producer.commit_transaction, producer.abort_transaction):
            producer.begin_transaction()
            _write(producer, SCRATCH)
            end(PATIENCE_S)

    def schemas(self, name: str) -> None:
        record = {"type": "record", "name": "R", "fields": [{"name": name.replace("-", "_"), "type": "string"}]}
        with SchemaRegistryClient(self._registry) as registry:
            registry.register_schema(name, Schema(json.dumps(record), "AVRO"))
            registry.delete_subject(name)
            registry.delete_subject(name, permanent=True)

    def scrapes(self, _: str) -> None:
        with urllib.request.urlopen(f"{self._metrics}/metrics", timeout=PATIENCE_S) as page:
            page.read()


def _write(producer: Producer, topic: str) -> None:
    errors: list[object] = []
    producer.produce(topic, b"value", b"key", on_delivery=lambda error, _: errors.append(error))
    producer.flush(PATIENCE_S)
    if errors != [None]:
        raise TimeoutError(f"the record was not written: {errors}")
