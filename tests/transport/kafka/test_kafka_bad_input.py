"""Bytes at the socket of a real broker: frames in pieces, and input that is no request.

A test client sends what normal clients never send. In each case another client must still be served.
"""

from __future__ import annotations

import random
import struct
from collections.abc import Iterator

import pytest

from barnabas import Cluster
from barnabas.transport.kafka.api_keys import APIS
from barnabas.transport.kafka.codec import Header, write_request
from barnabas.transport.kafka.messages import (
    api_versions,
    metadata,
)
from support.kafka_client import Closed, KafkaClient, batch, produce_request, values

NONE = 0


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(brokers=1, isolation="thread") as running:
        yield running


@pytest.fixture
def client(cluster: Cluster) -> Iterator[KafkaClient]:
    with KafkaClient(cluster.kafka) as connected:
        yield connected


@pytest.fixture(scope="module")
def topic(cluster: Cluster) -> metadata.MetadataResponseTopic:
    with KafkaClient(cluster.kafka) as connected:
        return connected.create("there")


def is_served(cluster: Cluster, topic: metadata.MetadataResponseTopic) -> bool:
    """Return whether another client can write and read."""
    with KafkaClient(cluster.kafka) as other:
        written = other.produce("there", batch(b"still"))
        return written.error_code == NONE and values(other.fetch(topic, written.base_offset).records) == [b"still"]


def test_a_frame_may_come_in_any_pieces(client: KafkaClient) -> None:
    frame = b"".join(write_request(Header(APIS[18], 3, 1, "me"), api_versions.ApiVersionsRequest("a", "1")))
    for byte in frame:
        client.send(bytes([byte]))
    assert client.hear(Header(APIS[18], 3, 1, "me")).error_code == NONE
    found = client.create("pieces")
    large = batch(bytes(900_000))
    frame = b"".join(write_request(Header(APIS[0], 9, 2, "me"), produce_request("pieces", large)))
    for position in range(0, len(frame), 70_001):
        client.send(frame[position : position + 70_001])
    assert client.hear(Header(APIS[0], 9, 2, "me")).responses[0].partition_responses[0].error_code == NONE
    assert values(client.fetch(found).records) == [bytes(900_000)]


@pytest.mark.parametrize(
    "data",
    [
        b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
        (2**31 - 1).to_bytes(4) + b"x" * 100,
        (-1).to_bytes(4, signed=True),
        (9).to_bytes(4) + bytes(9),
        bytes(8),
        (50).to_bytes(4) + struct.pack(">hhi", 0, 9, 1) + b"\xff" * 42,
        (14).to_bytes(4) + struct.pack(">hhih", 3, 9, 1, -1) + b"\0\xff\xff\xff",
        (14).to_bytes(4) + struct.pack(">hhih", 2, 1, 1, -1) + b"\0\0\0\0",
        (10).to_bytes(4) + struct.pack(">hhih", 999, 0, 1, -1),
        (10).to_bytes(4) + struct.pack(">hhih", -5, 0, 1, -1),
        (10).to_bytes(4) + struct.pack(">hhih", 0, 2, 1, -1),
        (10).to_bytes(4) + struct.pack(">hhih", 3, 99, 1, -1),
        (10).to_bytes(4) + struct.pack(">hhih", 27, 1, 1, -1),
    ],
    ids=[
        "http", "2 GB", "negative", "too short", "zero", "lying varints", "lying array", "truncated",
        "unknown api", "negative api", "old produce", "new metadata", "between brokers",
    ],
)  # fmt: skip
def test_what_is_no_request_closes_its_connection_and_no_other(
    cluster: Cluster, client: KafkaClient, topic: metadata.MetadataResponseTopic, data: bytes
) -> None:
    client.send(data)
    assert client.is_closed()
    assert is_served(cluster, topic)


def test_random_bytes_close_their_connection_and_no_other(
    cluster: Cluster, topic: metadata.MetadataResponseTopic
) -> None:
    chance = random.Random(4)
    for _ in range(50):
        with KafkaClient(cluster.kafka) as client:
            client.send(b"\x7f" + chance.randbytes(200))
            assert client.is_closed()
    assert is_served(cluster, topic)


def test_a_client_that_leaves_in_the_middle_of_a_frame_costs_nothing(
    cluster: Cluster, topic: metadata.MetadataResponseTopic
) -> None:
    for sent in (1, 3, 4, 5, 100, 100_000):
        with KafkaClient(cluster.kafka) as client:
            client.send(((1 << 20).to_bytes(4) + bytes(100_000))[:sent])
    assert is_served(cluster, topic)


def test_replies_before_a_request_that_is_refused_still_leave(client: KafkaClient) -> None:
    frames = b"".join(write_request(Header(APIS[18], 3, 1, "me"), api_versions.ApiVersionsRequest()))
    client.send(frames + (10).to_bytes(4) + struct.pack(">hhih", 999, 0, 1, -1))
    assert client.hear(Header(APIS[18], 3, 1, "me")).error_code == NONE
    assert client.is_closed()


def test_requests_behind_one_that_is_refused_are_not_answered(client: KafkaClient) -> None:
    client.send((10).to_bytes(4) + struct.pack(">hhih", 999, 0, 1, -1))
    with pytest.raises(Closed):
        client.ask(api_versions.ApiVersionsRequest())
