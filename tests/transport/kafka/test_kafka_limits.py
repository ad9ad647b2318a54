"""The limits of the Kafka listener: bytes, connections and time, and errors in our own code.

The broker is a stand-in whose answers a test controls. The limits are small here. A client that exceeds one must lose
only its own connection, and a normal client beside it checks that.
"""

from __future__ import annotations

import gc
import os
import socket
from contextlib import ExitStack

import psutil
import pytest

from barnabas.actors.kernel import Message
from barnabas.actors.messages.consume import Consume, Consumed, OffsetsFound
from barnabas.transport.kafka.api_keys import APIS
from barnabas.transport.kafka.codec import Header, write_request
from barnabas.transport.kafka.limits import READ_AHEAD_BYTES, WRITE_AHEAD, Limits
from barnabas.transport.kafka.messages import api_versions
from barnabas.transport.kafka.wire import MAX_STRING
from barnabas.transport.node_loop import Ending
from support.kafka_client import Closed, batch, produce_request
from support.kafka_stand_in import Opened, StandIn, fetch_request, filled_log, opened
from support.limits import allow_descriptors, at_limit
from support.real_clusters import eventually

MIB = 1 << 20


# --- Connections


def test_connections_beyond_the_limit_are_closed_and_places_that_are_left_are_taken() -> None:
    with opened(max_connections=3) as place, ExitStack() as stack:
        clients = [stack.enter_context(place.client()) for _ in range(3)]
        for client in clients:
            assert client.ask(api_versions.ApiVersionsRequest()).error_code == 0
        with place.client() as fourth:
            assert fourth.is_closed()
        assert place.listener.state.counters.refused == 1
        assert "a Kafka client's connection was closed (refused): there are 3 already, see max.connections" in place.log
        clients[0].socket.close()
        assert eventually(lambda: _served(place))


def test_connections_that_never_ask_for_anything_keep_nobody_out() -> None:
    with opened(max_connections=3) as place, ExitStack() as stack:
        host, port = place.listener.address.split(":")
        idle = [stack.enter_context(socket.create_connection((host, int(port)), timeout=20)) for _ in range(3)]
        assert place.counts("accepted", 3)
        assert eventually(lambda: _served(place)), "as soon as they are old enough to be strangers"
        assert place.listener.state.counters.idle == 1
        idle[0].settimeout(20)
        assert idle[0].recv(1) == b"", "the oldest one has gone"


def _served(place: Opened) -> bool:
    try:
        return place.serves()
    except (Closed, OSError):
        return False


def test_a_connection_that_asks_for_nothing_is_closed_after_its_time() -> None:
    with opened(manual_clock=True, connections_max_idle_ms=200, sweep_ms=20) as place, place.client() as client:
        assert client.ask(api_versions.ApiVersionsRequest()).error_code == 0
        place.advance(201)
        assert client.is_closed()
        assert place.counts("idle")
        assert place.serves()


def test_a_request_that_waits_is_not_idle() -> None:
    silent = StandIn(lambda message: None)
    with opened(silent, manual_clock=True, connections_max_idle_ms=300, sweep_ms=10) as place, place.client() as client:
        client.tell(fetch_request())
        silent.hear_only(Consume)
        with place.client() as idle:
            assert place.counts("accepted", 2)
            place.advance(301)
            assert idle.is_closed(), "which shows that the time is over"
        client.socket.settimeout(0.1)
        with pytest.raises(TimeoutError):
            client.socket.recv(1)


def test_a_frame_that_does_not_go_on_is_given_up() -> None:
    with opened(stuck_ms=200, sweep_ms=20) as place, place.client() as slow, place.client() as client:
        slow.send((1000).to_bytes(4) + bytes(10))
        assert slow.is_closed()
        assert place.counts("stuck")
        assert client.ask(api_versions.ApiVersionsRequest()).error_code == 0, "who is between requests is not stuck"


def test_idle_connections_cost_little_and_disturb_nobody() -> None:
    """The test uses a thousand connections. `KAFKA_CONNECTIONS=9500` needs 20,000 descriptors, because both ends are in
    this process.
    """
    wanted = int(os.environ.get("KAFKA_CONNECTIONS", "1000"))
    allow_descriptors(2 * wanted + 500)
    with opened() as place, ExitStack() as stack:
        gc.collect()
        before = psutil.Process().memory_info().rss
        host, port = place.listener.address.split(":")
        for _ in range(wanted):
            stack.enter_context(socket.create_connection((host, int(port)), timeout=30))
        assert place.counts("accepted", wanted)
        each = (psutil.Process().memory_info().rss - before) / wanted
        assert each < 16_000, f"{each:.0f} bytes for each connection, both ends"
        assert place.serves()


@pytest.mark.usefixtures("loop")
def test_a_small_reply_does_not_wait_until_the_client_has_acknowledged_the_one_before() -> None:
    with opened() as place, place.client() as client:
        assert client.ask(api_versions.ApiVersionsRequest()).error_code == 0
        [connection] = place.listener.connections.by_route.values()
        assert connection.transport.get_extra_info("socket").getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY) != 0


# --- Bytes


def test_a_length_is_believed_only_as_far_as_bytes_have_come() -> None:
    with opened() as place, ExitStack() as stack:
        clients = [stack.enter_context(place.client()) for _ in range(20)]
        for client in clients:
            client.send((100 * MIB).to_bytes(4) + bytes(100))
        assert eventually(lambda: place.listener.state.budget.buffered == 20 * MIB), "and not two gigabytes"
        assert place.serves()
        for client in clients:
            client.socket.close()
        assert eventually(lambda: place.listener.state.budget.buffered == 0)


def test_frames_beyond_the_budget_wait_until_there_is_room() -> None:
    with opened(queued_max_request_bytes=2 * MIB - 1) as place, place.client() as first, place.client() as second:
        for client in (first, second):
            client.send((MIB + 1000).to_bytes(4) + bytes(100))
        assert eventually(lambda: place.listener.state.budget.full)
        with place.client() as third:
            header = third.tell(produce_request("t", batch(bytes(900_000))))
            assert eventually(lambda: len(place.listener.state.budget.starved) == 1)
            assert place.serves(), "small requests are served meanwhile"
            first.socket.close()
            assert third.hear(header).responses[0].partition_responses[0].base_offset == 7


def test_a_frame_that_grows_beyond_the_budget_costs_its_connection() -> None:
    with opened(queued_max_request_bytes=3 * MIB) as place, place.client() as greedy:
        with pytest.raises((ConnectionError, TimeoutError)):
            greedy.send((90 * MIB).to_bytes(4) + bytes(90 * MIB))
        assert place.counts("over_budget")
        assert eventually(lambda: place.listener.state.budget.buffered == 0)
        assert place.serves()


def test_who_does_not_read_its_replies_has_its_next_request_wait() -> None:
    broker = StandIn(record_bytes=4 * MIB)
    with opened(broker) as place, place.client() as deaf:
        for _ in range(12):
            deaf.tell(fetch_request())
        assert eventually(lambda: place.listener.state.budget.unread_bytes > WRITE_AHEAD)
        assert place.listener.state.budget.unread_bytes < 5 * MIB, "one reply, and not twelve"
        assert place.serves()
        assert broker.heard.qsize() < 8
        for number in range(1, 13):
            deaf.correlation = number
            assert len(deaf.frame()) > 4 * MIB
        assert eventually(lambda: place.listener.state.budget.unread_bytes == 0)


def test_who_sends_ahead_is_read_no_further() -> None:
    silent = StandIn(lambda message: None)
    with opened(silent) as place, place.client() as eager, place.client() as other:
        eager.tell(fetch_request())
        silent.hear_only(Consume)
        eager.socket.settimeout(1.0)
        frames = b"".join(write_request(Header(APIS[0], 9, 1, "me"), produce_request("t", batch(bytes(100_000))))) * 500
        with pytest.raises(TimeoutError):
            eager.send(frames)
        assert place.listener.state.budget.buffered < READ_AHEAD_BYTES + 4 * MIB
        assert other.ask(api_versions.ApiVersionsRequest()).error_code == 0


# --- Mistakes of our own


def test_a_request_that_cannot_be_translated_costs_its_connection_and_leaves_a_trace() -> None:
    """A bug in the listener, here an unexpected type of answer, must not let clients end brokers."""
    broker = StandIn(lambda message: OffsetsFound(0, []) if isinstance(message, Consume) else None)
    with opened(broker) as place, place.client() as client, place.client() as other:
        client.tell(fetch_request())
        assert client.is_closed()
        assert place.listener.state.counters.failed == 1
        assert any("AssertionError: Fetch expected Consumed, found OffsetsFound" in line for line in place.log)
        assert other.ask(api_versions.ApiVersionsRequest()).error_code == 0


def test_an_exception_out_of_an_actor_ends_the_node() -> None:
    def broken(message: Message) -> Message | None:
        if isinstance(message, Consume):
            raise ZeroDivisionError("a bug of the broker")
        return None

    with opened(StandIn(broken), ends=Ending.BUG) as place, place.client() as client:
        client.tell(fetch_request())
        assert client.is_closed()
        assert place.running.wait().reason == "ZeroDivisionError: a bug of the broker"


def test_an_answer_for_a_client_that_has_left_is_dropped() -> None:
    silent = StandIn(lambda message: None)
    with opened(silent) as place:
        with place.client() as client:
            client.tell(fetch_request())
            sender, message = silent.hear_only(Consume)
        assert isinstance(message, Consume)
        assert eventually(lambda: place.running.look(lambda ctx: len(place.listener.connections.by_route)) == 0)
        place.running.say(sender, Consumed(message.id, []))
        assert place.running.look(lambda ctx: place.listener.pending) is False
        assert place.listener.state.counters.failed == 0


# --- At the last byte


@pytest.mark.long
@at_limit("BrokerSettings.socket_request_max_bytes", memory_mib=1024)
def test_the_largest_request_is_answered() -> None:
    most = Limits().socket_request_max_bytes
    with opened() as place, place.client() as client:
        header = client.tell(produce_request("t", batch(b"x")))
        client.hear(header)
        overhead = sum(map(len, write_request(header, produce_request("t", bytes(4 * MIB))))) - 4 * MIB - 4
        frame = b"".join(write_request(header, produce_request("t", batch(b"x").ljust(most - overhead))))
        assert int.from_bytes(frame[:4]) == most
        client.send(frame)
        assert client.hear(header).responses[0].partition_responses[0].base_offset == 7
        client.send((most + 1).to_bytes(4))
        assert client.is_closed()


@at_limit("wire.MAX_STRING")
def test_the_longest_string_is_read() -> None:
    longest = "t" * MAX_STRING
    with opened() as place, place.client() as client:
        header = client.tell(produce_request(longest, batch(b"x")))
        assert client.hear(header).responses[0].name == longest
        body = b"".join(write_request(header, produce_request(longest, batch(b"x"))))[4:]
        longer = body.replace(b"\x80\x80\x02t", b"\x81\x80\x02tt")  # the length is a varint
        client.send(len(longer).to_bytes(4) + longer)
        assert client.is_closed()
        assert eventually(lambda: f"longer than {MAX_STRING}" in " ".join(place.log))


@pytest.mark.parametrize("less", [0, 1])
def test_an_answer_has_the_batches_that_fit_into_fetch_max_bytes(less: int) -> None:
    size = len(batch(bytes(100_000)))
    with opened(StandIn(log=filled_log(MIB)), fetch_max_bytes=3 * size - less) as place, place.client() as client:
        assert len(client.ask(fetch_request()).responses[0].partitions[0].records) // size == 3 - less
