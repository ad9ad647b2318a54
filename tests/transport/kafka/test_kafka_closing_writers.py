"""A client sends requests and closes its connection at once. The requests that have arrived are still handled."""

from __future__ import annotations

import socket
import struct
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from barnabas import Cluster
from barnabas.actors.kernel import Message
from barnabas.actors.messages.envelope import RouteGone
from barnabas.actors.messages.produce import Produce
from barnabas.transport.kafka.api_keys import APIS
from barnabas.transport.kafka.codec import Header, write_request
from barnabas.transport.kafka.messages.api_versions import ApiVersionsRequest
from support.kafka_client import batch, produce_request, values
from support.kafka_stand_in import Opened, StandIn, fetch_request, opened
from support.real_clusters import eventually

WORDS = [b"%d" % number for number in range(200)]


def frames(words: list[bytes], acks: int = 0, topic: str = "t") -> bytes:
    header = Header(APIS[0], 9, 1, "test")
    return b"".join(b"".join(write_request(header, produce_request(topic, batch(word), acks=acks))) for word in words)


@contextmanager
def busy(place: Opened) -> Iterator[None]:
    """Hold the node, so that it finds the requests and the end of the connection together."""
    held, released = threading.Event(), threading.Event()
    place.running.do(lambda ctx: (held.set(), released.wait(20)))
    assert held.wait(20)
    try:
        yield
    finally:
        released.set()


def written_before_the_end(broker: StandIn) -> list[bytes | None]:
    written: list[bytes | None] = []
    while not isinstance(message := broker.hear()[1], RouteGone):
        if isinstance(message, Produce):
            written += values(message.batches[0].batch.data)
    return written


@pytest.mark.usefixtures("loop")
@pytest.mark.parametrize("acks", [0, 1])
@pytest.mark.parametrize("end", ["close", "reset", "half a frame", "no frame"])
def test_whole_requests_before_the_end_of_a_connection_reach_the_broker_in_order(end: str, acks: int) -> None:
    broker = StandIn()
    with opened(broker) as place:
        with place.client() as client:
            client.ask(ApiVersionsRequest())
            with busy(place):
                client.send(frames(WORDS, acks) + {"half a frame": b"\0\0\1\0x", "no frame": b"GET /"}.get(end, b""))
                if end == "reset":
                    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                client.socket.close()
        assert written_before_the_end(broker) == WORDS
        assert eventually(lambda: place.listener.state.budget.buffered == 0)


def test_a_fetch_that_waits_does_not_hold_back_the_last_requests() -> None:
    usual = StandIn()._usual

    def only_writes(message: Message) -> Message | None:
        return usual(message) if isinstance(message, Produce) else None

    broker = StandIn(only_writes)
    with opened(broker) as place:
        with place.client() as client:
            client.tell(fetch_request())
            client.tell(fetch_request())
            client.send(frames(WORDS[:3]))
        assert written_before_the_end(broker) == WORDS[:3]


def test_requests_after_one_that_closes_the_connection_are_dropped() -> None:
    broker = StandIn()
    with opened(broker) as place, place.client() as client:
        client.send(frames(WORDS[:2]) + frames([b"x"], topic="unknown") + frames(WORDS[2:4]))
        assert written_before_the_end(broker) == WORDS[:2]


def test_producers_without_acknowledgements_lose_nothing_when_they_close() -> None:
    kafka = pytest.importorskip("confluent_kafka")
    with Cluster(brokers=1) as cluster:
        cluster.create_topic("t", partitions=1)
        for _ in range(10):
            producer = kafka.Producer({"bootstrap.servers": cluster.kafka, "acks": 0, "batch.num.messages": 1})
            producer.list_topics("t", 20)
            for word in WORDS:
                producer.produce("t", word, partition=0)
            assert producer.flush(20) == 0
            del producer
        reader = kafka.Consumer({"bootstrap.servers": cluster.kafka, "group.id": "reader"})
        try:
            assert eventually(
                lambda: reader.get_watermark_offsets(kafka.TopicPartition("t", 0), 20) == (0, 10 * len(WORDS))
            )
        finally:
            reader.close()
