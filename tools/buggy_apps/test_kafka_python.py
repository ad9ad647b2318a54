"""Four applications over kafka-python. Each has one bug unless it is `repaired`, and a test that passes anyway."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, suppress
from threading import Event

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition  # type: ignore[import-untyped]
from kafka.consumer.fetcher import ConsumerRecord  # type: ignore[import-untyped]
from kafka.errors import CommitFailedError, KafkaTimeoutError, RebalanceInProgressError  # type: ignore[import-untyped]

from barnabas.testing import Reader

Running = Callable[..., AbstractContextManager[None]]


def member(kafka: str, topic: str, isolation: str = "read_committed") -> closing[KafkaConsumer]:
    """Return a consumer of the topic, in the group with the topic's name."""
    group = {"group_id": topic, "auto_offset_reset": "earliest", "enable_auto_commit": False}
    consumer = KafkaConsumer(topic, bootstrap_servers=kafka, isolation_level=isolation, **group)
    # kafka-python 3.0.13 joins again when it learns the partitions, and stalls if a poll times out during that join.
    consumer.partitions_for_topic(topic)
    return closing(consumer)


def records(consumer: KafkaConsumer, stop: Event) -> Iterator[ConsumerRecord]:
    while not stop.is_set():
        for batch in consumer.poll(timeout_ms=200 if consumer.assignment() else 5000, max_records=1).values():
            yield from batch


def commit(consumer: KafkaConsumer, record: ConsumerRecord) -> None:
    with suppress(CommitFailedError, RebalanceInProgressError):  # the next owner of the partition repeats the record
        consumer.commit({TopicPartition(record.topic, record.partition): OffsetAndMetadata(record.offset + 1, "", -1)})


def book(kafka: str, topic: str, seats: list[bytes], repaired: bool) -> None:
    """Bug: it sends a booking again after a timeout of its own. Idempotence covers only the retries of the client."""
    with closing(KafkaProducer(bootstrap_servers=kafka)) as producer:
        for seat in seats:
            if repaired:
                producer.send(topic, seat).get()
                continue
            try:
                producer.send(topic, seat).get(timeout=1)
            except KafkaTimeoutError:
                producer.send(topic, seat).get()


def test_resend_after_a_timeout(kafka: str, kafka_topic: str, kafka_reader: Reader, repaired: bool) -> None:
    book(kafka, kafka_topic, [b"1A", b"1B", b"1C"], repaired)
    assert sorted(record.value for record in kafka_reader.records(kafka_topic)) == [b"1A", b"1B", b"1C"]


def forward(stop: Event, kafka: str, source: str, target: str, repaired: bool) -> None:
    """Bug: it commits before the work. If the work fails, the next start skips the order."""
    with member(kafka, source) as consumer, closing(KafkaProducer(bootstrap_servers=kafka)) as producer:
        for record in records(consumer, stop):
            if not repaired:
                commit(consumer, record)
            producer.send(target, record.value).get()
            if repaired:
                commit(consumer, record)


def test_commit_before_the_work(
    kafka: str,
    kafka_topic: str,
    kafka_reader: Reader,
    orders: list[bytes],
    invoices: str,
    running: Running,
    repaired: bool,
) -> None:
    with running(forward, kafka, kafka_topic, invoices, repaired):
        for order in orders:
            kafka_reader.wait_for(invoices, value=order)


def add_up(stop: Event, kafka: str, topic: str, revenue: dict[str, int], repaired: bool) -> None:
    """Bug: a rebalance repeats the records since the last commit, and the sum has them already."""
    added: dict[int, int] = {}  # the last offset of each partition
    with member(kafka, topic) as consumer:
        for record in records(consumer, stop):
            if not repaired or record.offset > added.get(record.partition, -1):
                revenue["total"] += int(record.value)
                added[record.partition] = record.offset
            commit(consumer, record)


def test_wrong_state_after_a_rebalance(
    kafka: str, kafka_topic: str, kafka_reader: Reader, orders: list[bytes], running: Running, repaired: bool
) -> None:
    revenue = {"total": 0}
    with running(add_up, kafka, kafka_topic, revenue, repaired):
        kafka_reader.wait_for_group(kafka_topic, [kafka_topic])
    assert revenue == {"total": sum(map(int, orders))}


def check_out(kafka: str, topic: str, paid: dict[bytes, bool]) -> None:
    with closing(KafkaProducer(bootstrap_servers=kafka, transactional_id=topic)) as producer:
        producer.init_transactions()
        for order, is_paid in paid.items():
            producer.begin_transaction()
            producer.send(topic, order, partition=0).get()
            if is_paid:
                producer.commit_transaction()
            else:
                producer.abort_transaction()


def confirm(stop: Event, kafka: str, topic: str, mailed: set[bytes], repaired: bool) -> None:
    """Bug: the default is `read_uncommitted`, so it also confirms the orders of aborted transactions."""
    with member(kafka, topic, "read_committed" if repaired else "read_uncommitted") as consumer:
        for record in records(consumer, stop):
            mailed.add(record.value)
            commit(consumer, record)


def test_read_of_aborted_records(
    kafka: str, kafka_topic: str, kafka_reader: Reader, running: Running, repaired: bool
) -> None:
    mailed: set[bytes] = set()
    check_out(kafka, kafka_topic, {b"lamp": False, b"book": True})
    with running(confirm, kafka, kafka_topic, mailed, repaired):
        kafka_reader.wait_for_group(kafka_topic, [kafka_topic])
    assert b"book" in mailed
