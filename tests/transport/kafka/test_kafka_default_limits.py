"""The Kafka listener at the default values of its limits. test_kafka_limits.py has more cases, with small values."""

from contextlib import ExitStack

import psutil
import pytest

from barnabas import Cluster
from barnabas.transport.kafka.api_keys import APIS
from barnabas.transport.kafka.codec import Header, write_request
from barnabas.transport.kafka.limits import MIB, SPARING, Limits
from barnabas.transport.kafka.messages.api_versions import ApiVersionsRequest
from support.kafka_client import KafkaClient, batch, produce_request
from support.kafka_stand_in import StandIn, fetch_request, filled_log, opened
from support.limits import allow_descriptors, at_limit
from support.real_clusters import eventually

DEFAULT = Limits()


@pytest.mark.heavy
@at_limit("BrokerSettings.max_connections")
def test_the_last_connection_is_served_and_the_next_one_is_closed():
    allow_descriptors(2 * DEFAULT.max_connections)  # a broker keeps half of them for its logs
    with Cluster(brokers=1) as cluster, ExitStack() as stack:
        broker = psutil.Process(cluster.process(1).pid)
        before = broker.memory_info().rss
        for _ in range(DEFAULT.max_connections // 100):
            clients = [stack.enter_context(KafkaClient(cluster.kafka)) for _ in range(100)]
            for client in clients:
                client.tell(ApiVersionsRequest(), 0)
            assert all(client.frame() for client in clients)
        assert stack.enter_context(KafkaClient(cluster.kafka)).is_closed()
        assert clients[-1].ask(ApiVersionsRequest()).error_code == 0
        assert broker.memory_info().rss - before < 128 * MIB


@pytest.mark.parametrize(
    ("sent", "limit_ms"), [(b"", DEFAULT.connections_max_idle_ms), ((1000).to_bytes(4), DEFAULT.stuck_ms)]
)
@at_limit("BrokerSettings.connections_max_idle_ms", "Limits.stuck_ms")
def test_a_silent_connection_is_closed_after_the_last_millisecond(sent, limit_ms):
    with opened() as place, place.client() as client:
        client.send(sent)
        assert eventually(lambda: bool(place.listener.connections.silent))
        assert place.counts("bytes_in", len(sent))
        [connection] = place.listener.connections.silent

        def closed_after(ms):
            place.running.look(lambda ctx: place.listener.connections.sweep(connection.active + ms / 1000))
            return connection.closing

        assert (closed_after(limit_ms - 1), closed_after(limit_ms + 1)) == (False, True)
        assert client.is_closed()


@pytest.mark.long
@at_limit("BrokerSettings.queued_max_request_bytes", memory_mib=640)
def test_requests_of_more_than_twice_the_budget_arrive_together_and_all_are_answered():
    count = 2 * DEFAULT.queued_max_request_bytes // MIB + 20
    allow_descriptors(2 * count + 500)
    header = Header(APIS[0], 9, 1, "test")
    frame = b"".join(write_request(header, produce_request("unknown", batch(bytes(MIB - 200)))))
    with opened(stuck_ms=600_000) as place, ExitStack() as stack:
        clients = [stack.enter_context(place.client()) for _ in range(count)]
        for number, client in enumerate(clients, 1):
            client.send(frame[:100])
            assert place.counts("bytes_in", 100 * number)
        assert place.serves(), "small requests do not wait"
        buffered = place.listener.state.budget.buffered
        for client in clients:
            client.send(frame[100:])
            assert client.hear(header).responses[0].name == "unknown"
        assert abs(buffered - DEFAULT.queued_max_request_bytes) <= MIB


@pytest.mark.long
@at_limit("BrokerSettings.queued_max_response_bytes", memory_mib=768)
def test_when_unread_answers_fill_the_budget_the_next_one_comes_whole_in_small_pieces():
    broker = StandIn(record_bytes=32 * MIB)
    with opened(broker) as place, ExitStack() as stack:
        while (owed := place.listener.state.budget.unread_bytes) <= DEFAULT.queued_max_response_bytes + 16 * MIB:
            last = stack.enter_context(place.client())
            last.tell(fetch_request())
            assert eventually(lambda: place.listener.state.budget.unread_bytes > owed + 16 * MIB)
        assert place.listener.state.budget.piece == SPARING
        log = broker.log = filled_log(4 * MIB)
        answer = stack.enter_context(place.client()).ask(fetch_request())
        assert answer.responses[0].partitions[0].records == log.read(0, 8 * MIB, limit=log.end)
        assert len(last.frame()) > 32 * MIB


@pytest.mark.long
@at_limit("BrokerSettings.fetch_max_bytes")
def test_an_answer_ends_with_the_last_batch_that_fits():
    with opened(StandIn(log=filled_log(DEFAULT.fetch_max_bytes + MIB))) as place, place.client() as client:
        records = client.ask(fetch_request()).responses[0].partitions[0].records
        assert 0 <= DEFAULT.fetch_max_bytes - len(records) < len(batch(bytes(100_000)))
