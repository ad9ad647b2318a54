"""Clients disappear while they read large answers. Only their own connections end, and the broker serves the others."""

from __future__ import annotations

import asyncio
import os
import socket
import struct
from random import Random

import pytest

from barnabas.transport.kafka.connection import Connection
from barnabas.transport.kafka.limits import WRITE_AHEAD
from barnabas.transport.kafka.messages import fetch
from barnabas.transport.kafka.metadata_view import uuid_of
from barnabas.transport.kafka.socket_listener import SocketProtocol
from support.kafka_client import KafkaClient
from support.kafka_stand_in import TOPIC, Opened, StandIn, filled_log, opened
from support.real_clusters import eventually

MIB = 1 << 20
ANSWER = 4 * MIB


def ask_for_much(place: Opened) -> KafkaClient:
    """Return a client that asked for a large answer and has read none of it."""
    client = place.client()
    partition = fetch.FetchPartition(0, partition_max_bytes=ANSWER)
    client.tell(fetch.FetchRequest(topics=[fetch.FetchTopic(topic_id=uuid_of(TOPIC), partitions=[partition])]))
    return client


def read(client: KafkaClient, size: int) -> None:
    while size > 0:
        size -= len(client.socket.recv(1 << 18)) or size


@pytest.fixture(params=["memory", "log"])
def broker(request: pytest.FixtureRequest, small_buffers: None) -> StandIn:
    """Return a broker that sends its large answers from memory, or from a log."""
    return StandIn(record_bytes=ANSWER) if request.param == "memory" else StandIn(log=filled_log(ANSWER))


@pytest.fixture
def small_buffers(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the socket buffers small. The loop asks for more data only when it has sent everything, so the next write
    goes to the socket at once and may fail at once.
    """
    made = SocketProtocol.connection_made

    def connection_made(connection: SocketProtocol, transport: asyncio.Transport) -> None:
        made(connection, transport)
        transport.set_write_buffer_limits(high=WRITE_AHEAD, low=0)
        transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 64 << 10)

    monkeypatch.setattr(SocketProtocol, "connection_made", connection_made)


@pytest.mark.long
def test_clients_that_vanish_while_they_are_answered_end_only_their_connections(loop: str, broker: StandIn) -> None:
    chance = Random(1)
    with opened(broker) as place:
        for _ in range(200):
            client = ask_for_much(place)
            read(client, chance.randrange(ANSWER // 2))
            if chance.random() < 0.5:  # a reset, as from a killed process with unread data
                client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            client.socket.close()
        assert place.running.ended is None
        assert place.serves()
        assert eventually(lambda: place.listener.state.budget.unread_bytes == 0), (
            "nothing is owed to a client that has gone"
        )


def test_a_connection_may_break_in_the_moment_in_which_its_client_reads_on(
    loop: str, broker: StandIn, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The event loop reports that the socket can take data again, but the next write fails."""
    resumed = Connection.resume_writing

    def broken(connection: Connection) -> None:
        with socket.socket(fileno=os.dup(connection.transport.get_extra_info("socket").fileno())) as same:
            same.shutdown(socket.SHUT_WR)
        resumed(connection)

    monkeypatch.setattr(Connection, "resume_writing", broken)
    with opened(broker) as place:
        with ask_for_much(place) as client:
            read(client, ANSWER)
        assert place.serves()
        assert eventually(lambda: place.listener.state.budget.unread_bytes == 0)


def test_a_connection_that_is_to_end_once_its_client_has_read_all_ends_once(loop: str, broker: StandIn) -> None:
    with opened(broker) as place, ask_for_much(place) as client:
        assert eventually(lambda: place.listener.state.budget.unread_bytes > 0)
        [connection] = place.listener.connections.by_route.values()
        place.running.do(lambda ctx: connection.close())
        client.frame()
        assert client.is_closed()
        assert place.serves()
