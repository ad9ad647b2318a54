"""The fixtures that the tests of the applications share."""

from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import AbstractContextManager, contextmanager
from threading import Event, Thread

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic  # type: ignore[attr-defined]


@pytest.fixture(params=["bug", "twin"])
def repaired(request: pytest.FixtureRequest) -> bool:
    """Each test runs twice: with the application that has the bug, and with its repaired twin."""
    return bool(request.param == "twin")


@pytest.fixture
def orders(kafka: str, kafka_topic: str) -> list[bytes]:
    """The values of three records that are in `kafka_topic` before the application starts."""
    values = [b"10", b"20", b"30"]
    errors: list[object] = []
    producer = Producer({"bootstrap.servers": kafka, "enable.idempotence": True})
    for value in values:
        producer.produce(kafka_topic, value, partition=0, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(30) == 0 and all(error is None for error in errors), errors
    return values


@pytest.fixture
def invoices(kafka: str, kafka_topic: str) -> str:
    """The name of a second topic, for the output."""
    name = f"{kafka_topic}-invoices"
    admin = AdminClient({"bootstrap.servers": kafka})
    admin.create_topics([NewTopic(name, 1)])[name].result(30)
    return name


@pytest.fixture
def running() -> Callable[..., AbstractContextManager[None]]:
    """`with running(service, *arguments)` runs `service(stop, *arguments)` in a thread, and raises its error."""

    @contextmanager
    def running(service: Callable[..., None], *arguments: object) -> Iterator[None]:
        stop, result = Event(), Future[None]()

        def run() -> None:
            try:
                service(stop, *arguments)
                result.set_result(None)
            except Exception as error:  # noqa: BLE001 - the test raises it
                result.set_exception(error)

        Thread(target=run, daemon=True).start()
        try:
            yield
        finally:
            stop.set()
            result.result(60)

    return running
