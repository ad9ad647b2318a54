"""Clients that read an answer slowly use little memory of the broker, and get the whole answer.

The broker reads an answer from the log while the client takes it. So the tests check the memory of the broker, and the
content of the answer when much has happened before its last byte is sent.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import psutil
import pytest

from barnabas import Cluster
from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.partial_reads import CheckRecords
from barnabas.cluster.directory.process_registry import living
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.transport.kafka.codec import Header
from barnabas.transport.kafka.messages import fetch
from barnabas.transport.kafka.metadata_view import uuid_of
from support.kafka_client import Closed, KafkaClient, batch
from support.kafka_stand_in import TOPIC, Opened, StandIn, filled_log, opened
from support.real_clusters import eventually

MIB = 1 << 20
ANSWER = 8 * MIB


def fetch_request(topic_id: bytes = uuid_of(TOPIC)) -> fetch.FetchRequest:
    partition = fetch.FetchPartition(0, partition_max_bytes=ANSWER)
    return fetch.FetchRequest(topics=[fetch.FetchTopic(topic_id=topic_id, partitions=[partition])])


def records(client: KafkaClient, header: Header) -> bytes:
    return bytes(client.hear(header).responses[0].partitions[0].records)


@contextmanager
def slow(place: str) -> Iterator[KafkaClient]:
    """Return a client with small socket buffers, so that the broker soon has to wait for it."""
    with KafkaClient(place) as client:
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
        yield client


def is_over(place: Opened) -> None:
    """Wait until the time limit for a started request has passed."""
    with place.client() as half:
        half.send((1000).to_bytes(4) + bytes(10))
        assert half.is_closed()


def test_a_client_that_pauses_gets_its_whole_answer(loop: str) -> None:
    log = filled_log(4 * ANSWER)
    whole = bytes(log.read(0, 1 << 30, limit=log.end))
    with opened(StandIn(log=log), stuck_ms=200, sweep_ms=20) as place, slow(place.listener.address) as client:
        header = client.tell(fetch_request())
        assert eventually(lambda: place.listener.state.budget.unread_bytes > 0)
        is_over(place)
        assert records(client, header) == whole
        assert eventually(lambda: place.listener.state.budget.unread_bytes == 0)
        assert place.serves()


def test_an_answer_that_is_not_read_costs_a_piece_of_memory(loop: str) -> None:
    with opened(StandIn(log=filled_log(4 * ANSWER))) as place, ExitStack() as stack:
        for _ in range(10):
            stack.enter_context(slow(place.listener.address)).tell(fetch_request())
        connections = place.listener.connections.by_route
        assert eventually(lambda: sum(connection.blocked > 0 for connection in [*connections.values()]) == 10)
        assert max(connection.blocked for connection in connections.values()) <= MIB
        assert place.serves()


def test_more_is_read_at_once_while_few_clients_are_slow(loop: str) -> None:
    with opened(StandIn(record_bytes=3 * ANSWER)) as place:
        assert place.listener.state.budget.read_at_once == 4 * MIB
        with slow(place.listener.address) as client:
            client.tell(fetch_request())
            assert eventually(lambda: place.listener.state.budget.unread_bytes > 16 * MIB)
            assert place.listener.state.budget.read_at_once == MIB
        assert eventually(lambda: place.listener.state.budget.read_at_once == 4 * MIB)


@pytest.mark.long
def test_beyond_the_budget_clients_get_smaller_pieces_and_none_is_closed(loop: str) -> None:
    log = filled_log(4 * ANSWER)
    whole = bytes(log.read(0, 1 << 30, limit=log.end))
    with opened(StandIn(log=log), queued_max_response_bytes=1) as place, ExitStack() as stack:
        before = (place.listener.state.budget.piece, place.listener.state.budget.read_at_once)
        clients = [stack.enter_context(slow(place.listener.address)) for _ in range(5)]
        headers = [client.tell(fetch_request()) for client in clients]
        assert eventually(lambda: place.listener.state.budget.unread_bytes > 0)
        assert max(place.listener.state.budget.piece, place.listener.state.budget.read_at_once) < min(before)
        assert [records(client, header) == whole for client, header in zip(clients, headers, strict=True)] == [True] * 5


def test_an_answer_that_nobody_reads_ends_with_the_idle_time(loop: str) -> None:
    """Kafka has no other limit for this case."""
    broker = StandIn(log=filled_log(4 * ANSWER))
    with (
        opened(broker, manual_clock=True, connections_max_idle_ms=300, sweep_ms=20) as place,
        slow(place.listener.address) as client,
    ):

        def ends_after_the_idle_time() -> bool:
            """The time begins again whenever the system takes more of the answer into its buffers."""
            place.advance(301)
            return place.listener.state.counters.idle == 1

        client.tell(fetch_request())
        assert eventually(lambda: place.listener.state.budget.unread_bytes > 0)
        assert eventually(ends_after_the_idle_time)
        assert eventually(
            lambda: not place.listener.state.budget.unread_bytes and not place.listener.connections.by_route
        )


def test_damage_ends_the_connection_before_the_answer_is_complete_and_the_broker_hears_of_it(loop: str) -> None:
    log = filled_log(4 * ANSWER)
    broker = StandIn(log=log)
    with opened(broker) as place, slow(place.listener.address) as client:
        client.tell(fetch_request())
        assert eventually(lambda: place.listener.state.budget.unread_bytes > 0)

        def damage(ctx: object) -> None:
            assert isinstance(log.disk, MemoryDisk)
            log.disk.corrupt(log.segments[0].path, log.segments[0].size - 1, 0)

        place.running.look(damage)
        received = 0
        while (piece := _received(client)) > 0:
            received += piece
        assert 0 < received < log.bytes_in
        _, told = broker.hear_only(CheckRecords)
        assert told == CheckRecords("t-0", log.end - 1)
        assert place.listener.state.counters.unreadable == 1
        assert place.serves()


def _received(client: KafkaClient) -> int:
    try:
        return len(client.socket.recv(1 << 20))
    except ConnectionError:
        return 0


# --- Brokers of their own


@contextmanager
def filled_cluster() -> Iterator[tuple[Cluster, KafkaClient, bytes]]:
    """Return a broker, a client, and the id of a topic with more records than one answer can have."""
    with Cluster(brokers=1) as cluster, KafkaClient(cluster.kafka) as client:
        topic = client.create("t")
        for number in range(10):
            assert client.produce("t", batch(*[bytes([number]) * 1000] * 900)).error_code == 0
        yield cluster, client, topic.topic_id


@pytest.mark.timeout(300)
@pytest.mark.long
def test_two_hundred_clients_that_do_not_read_stay_within_the_memory_of_a_broker() -> None:
    with filled_cluster() as (cluster, client, topic_id), ExitStack() as stack:
        whole = records(client, client.tell(fetch_request(topic_id)))
        assert len(whole) > 0.9 * ANSWER
        [broker] = [psutil.Process(process.pid) for process in living(cluster.directory)]
        clients = [stack.enter_context(KafkaClient(cluster.kafka)) for _ in range(200)]
        assert records(client, client.tell(fetch_request(topic_id))) == whole  # the connections are accepted by now
        broker.suspend()  # it finds all requests at once
        try:
            headers = [client.tell(fetch_request(topic_id)) for client in clients]
        finally:
            broker.resume()
        for other in clients:
            assert other.socket.recv(1, socket.MSG_PEEK), "its answer has begun"
        assert broker.memory_info().rss < 400 * MIB
        assert records(client, client.tell(fetch_request(topic_id))) == whole, "others are served"
        assert broker.memory_info().rss < 400 * MIB
        for other, header in zip(clients, headers, strict=True):
            assert records(other, header) == whole
        assert broker.memory_info().rss < 400 * MIB


def test_an_answer_outlives_its_topic() -> None:
    with filled_cluster() as (cluster, client, topic_id), slow(cluster.kafka) as reader:
        whole = records(client, client.tell(fetch_request(topic_id)))
        header = reader.tell(fetch_request(topic_id))
        assert reader.socket.recv(1, socket.MSG_PEEK)
        cluster.delete_topic("t")
        assert eventually(lambda: not [*cluster.directory.glob("node-1/t-0*")]), "its log is deleted"
        assert records(reader, header) == whole


def test_a_log_that_turns_out_damaged_in_the_middle_of_an_answer_is_not_served_any_more() -> None:
    with filled_cluster() as (cluster, client, topic_id), slow(cluster.kafka) as reader:
        reader.tell(fetch_request(topic_id))
        assert reader.socket.recv(1, socket.MSG_PEEK)
        [path] = cluster.directory.glob("node-1/t-0/*.log")
        with path.open("r+b") as file:
            file.seek(7 * MIB)
            file.write(b"damage")
        with pytest.raises(Closed):
            reader.frame()
        assert eventually(lambda: [*cluster.directory.glob("node-1/t-0.*-damaged")]), "the log is set aside"
        assert client.ask(fetch_request(topic_id)).responses[0].partitions[0].error_code != ErrorCode.NONE
