"""Native clients and commands work with the address of a Kafka port. The opposite mistake disturbs no broker."""

from __future__ import annotations

import socket
import subprocess
import sys
from contextlib import suppress

import pytest

import barnabas
from barnabas.client.errors import NoBrokers
from barnabas.transport.kafka.messages.api_versions import ApiVersionsRequest
from barnabas.transport.wrong_port import Redirection
from support.kafka_client import KafkaClient


def test_clients_and_commands_find_the_native_port():
    with barnabas.Cluster(brokers=1, isolation="thread") as cluster:
        with barnabas.Admin(cluster.kafka) as admin:
            admin.create_topic("orders")
        with barnabas.Producer(cluster.kafka) as producer:
            producer.send("orders", b"one").result()
        with barnabas.Consumer(cluster.kafka, "orders", group="g", start="earliest") as consumer:
            assert next(iter(consumer)).value == b"one"
        command = [sys.executable, "-m", "barnabas", "topic", "list", "--bootstrap", cluster.kafka]
        assert "orders" in subprocess.run(command, capture_output=True, text=True, check=True).stdout


def test_the_error_names_a_native_port_that_cannot_be_reached():
    """As with a container that publishes only its Kafka port."""
    with socket.create_server(("127.0.0.1", 0)) as kafka, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
        with barnabas.Producer(f"127.0.0.1:{kafka.getsockname()[1]}", topic_timeout_ms=100) as producer:
            producer.send("orders", b"")
            with kafka.accept()[0] as connection, suppress(ConnectionError):
                redirection = Redirection(port)
                while data := connection.recv(1000):  # until the client has left
                    connection.sendall(redirection.answer(len(data)))
            with pytest.raises(NoBrokers, match=f"for Kafka clients.*127.0.0.1:{port}"):
                producer.send("orders", b"").result()


def test_a_kafka_client_at_the_native_port_does_not_fill_the_logs():
    with barnabas.Cluster(brokers=1) as cluster:
        logs = [next(cluster.directory.rglob(name)) for name in ("node.log", "events.jsonl")]
        before = sum(log.read_text().count("\n") for log in logs)
        for _ in range(200):
            with KafkaClient(cluster.bootstrap) as client, suppress(ConnectionError):
                client.tell(ApiVersionsRequest())
                assert int.from_bytes(client.socket.recv(4), signed=True) in (0, -16777216)  # as the manual says
        cluster.create_topic("orders", 1)
        assert sum(log.read_text().count("\n") for log in logs) < before + 50
