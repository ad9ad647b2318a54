"""Four applications over confluent-kafka. Each has one bug unless it is `repaired`, and a test that passes anyway."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, suppress
from threading import Event

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

from barnabas.testing import Reader

Running = Callable[..., AbstractContextManager[None]]


def member(kafka: str, topic: str) -> closing[Consumer]:
    """Return a consumer of the topic, in the group with the topic's name."""
    group = {"group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer({"bootstrap.servers": kafka, "fetch.wait.max.ms": 100, "heartbeat.interval.ms": 500, **group})
    consumer.subscribe([topic])
    return closing(consumer)


def messages(consumer: Consumer, stop: Event) -> Iterator[Message]:
    while not stop.is_set():
        if (message := consumer.poll(0.05)) is None:
            continue
        if (error := message.error()) is None:
            yield message
        elif error.fatal():
            raise KafkaException(error)


def place(message: Message, plus: int = 0) -> TopicPartition:
    topic, partition, offset = message.topic(), message.partition(), message.offset()
    assert topic is not None and partition is not None and offset is not None
    return TopicPartition(topic, partition, offset + plus)


def read_again(consumer: Consumer, message: Message) -> None:
    with suppress(KafkaException):  # the partition was revoked, and its next owner starts at the committed offset
        consumer.seek(place(message))


def commit(consumer: Consumer, message: Message, plus: int = 1) -> None:
    try:
        done = consumer.commit(offsets=[place(message, plus)], asynchronous=False)
    except KafkaException:
        done = None
    if not done or done[0].error:
        read_again(consumer, message)


def deliver(producer: Producer, topic: str, value: bytes | None) -> None:
    """Write a record, and raise an error unless the broker has it."""
    errors: list[KafkaError | None] = []
    producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    if (error := errors[0]) is not None:
        raise KafkaException(error)


def take_payments(kafka: str, topic: str, amounts: list[bytes], repaired: bool) -> None:
    """Bug: librdkafka retries without idempotence by default, so a lost acknowledgement doubles a payment."""
    producer = Producer({"bootstrap.servers": kafka, **({"enable.idempotence": True} if repaired else {})})
    for amount in amounts:
        deliver(producer, topic, amount)


def test_no_idempotence(kafka: str, kafka_topic: str, kafka_reader: Reader, repaired: bool) -> None:
    take_payments(kafka, kafka_topic, [b"10", b"20", b"30"], repaired)
    assert sorted(record.value for record in kafka_reader.records(kafka_topic)) == [b"10", b"20", b"30"]


def write_invoices(stop: Event, kafka: str, source: str, target: str, repaired: bool) -> None:
    """Bug: `flush` returns 0 also for a record that was refused. The commit then loses the order."""
    producer = Producer({"bootstrap.servers": kafka, "enable.idempotence": True})
    with member(kafka, source) as consumer:
        for message in messages(consumer, stop):
            if repaired:
                deliver(producer, target, message.value())
            else:
                producer.produce(target, message.value())
                producer.flush()
            commit(consumer, message)


def test_ignored_delivery_error(
    kafka: str,
    kafka_topic: str,
    kafka_reader: Reader,
    orders: list[bytes],
    invoices: str,
    running: Running,
    repaired: bool,
) -> None:
    with running(write_invoices, kafka, kafka_topic, invoices, repaired):
        kafka_reader.wait_for_group(kafka_topic, [kafka_topic])
    assert {record.value for record in kafka_reader.records(invoices)} == set(orders)


def ship(stop: Event, kafka: str, topic: str, send_parcel: Callable[[bytes | None], None], repaired: bool) -> None:
    """Bug: it commits the offset of the record, and not the next one. Each start ships the last order again."""
    with member(kafka, topic) as consumer:
        for message in messages(consumer, stop):
            send_parcel(message.value())
            commit(consumer, message, plus=1 if repaired else 0)


def test_commit_one_short(kafka: str, kafka_topic: str, orders: list[bytes], running: Running, repaired: bool) -> None:
    shipped = {order: Event() for order in orders}
    with running(ship, kafka, kafka_topic, lambda order: shipped[order].set(), repaired):
        assert all(parcel.wait(30) for parcel in shipped.values())


def retrying(call: Callable[..., object], *arguments: object) -> None:
    while True:
        try:
            call(*arguments)
            return
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def bill_once(stop: Event, kafka: str, source: str, target: str, repaired: bool) -> None:
    """Bug: it commits the offset outside the transaction. If that commit fails, the order is billed twice."""
    producer = Producer({"bootstrap.servers": kafka, "transactional.id": source})
    retrying(producer.init_transactions)
    with member(kafka, source) as consumer:
        for message in messages(consumer, stop):
            generation = consumer.consumer_group_metadata()
            producer.begin_transaction()
            try:
                deliver(producer, target, message.value())
                if repaired:
                    retrying(producer.send_offsets_to_transaction, [place(message, plus=1)], generation)
                retrying(producer.commit_transaction)
            except KafkaException as error:
                retrying(producer.abort_transaction)
                if not error.args[0].txn_requires_abort():
                    raise
                read_again(consumer, message)
                continue
            if not repaired:
                commit(consumer, message)


def test_commit_outside_the_transaction(
    kafka: str,
    kafka_topic: str,
    kafka_reader: Reader,
    orders: list[bytes],
    invoices: str,
    running: Running,
    repaired: bool,
) -> None:
    with running(bill_once, kafka, kafka_topic, invoices, repaired):
        kafka_reader.wait_for_group(kafka_topic, [kafka_topic])
    assert [record.value for record in kafka_reader.records(invoices)] == orders
