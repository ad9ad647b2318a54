"""The port of the Kafka listener: when it accepts clients, and what an error of one socket costs."""

import errno
import socket

import pytest

from barnabas.transport import endpoints
from barnabas.transport.kafka import dispatcher, socket_listener
from barnabas.transport.kafka.connection import Connection
from barnabas.transport.kafka.messages.api_versions import ApiVersionsRequest
from support.kafka_client import KafkaClient
from support.kafka_stand_in import StandIn, fetch_request, opened

pytestmark = pytest.mark.usefixtures("loop")


def test_a_broker_that_does_not_serve_yet_refuses_clients_and_keeps_its_port():
    broker = StandIn()
    broker.serving = False
    with opened(broker) as place:
        with pytest.raises(ConnectionRefusedError):
            place.client()
        with pytest.raises(OSError, match="in use"):
            endpoints.reserve_port("127.0.0.1", int(place.listener.address.split(":")[1]))
        broker.serving = True
        place.turn()
        assert place.serves()


def test_the_connections_of_an_earlier_start_do_not_block_the_port():
    with opened() as place, place.client() as client:
        client.send(b"GET /")  # the broker closes first, so its side of the connection stays for a minute
        assert client.is_closed()
    endpoints.reserve_port("127.0.0.1", int(place.listener.address.split(":")[1])).close()


def test_a_port_is_taken_if_the_system_would_bind_it_beside_a_wildcard(monkeypatch):
    def as_on_macos(family, host, port, *, reuse):
        """Another program has *:9092."""
        if not reuse or not host:
            raise OSError(errno.EADDRINUSE, "Address already in use")
        return socket.socket()

    monkeypatch.setattr(endpoints, "_bound", as_on_macos)
    monkeypatch.setattr(endpoints, "BINDS_BESIDE_WILDCARD", True)
    with pytest.raises(OSError, match="in use"):
        endpoints.reserve_port("127.0.0.1", 9092)


def test_all_interfaces_mean_both_address_families():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("this system has no IPv6")
    with opened(host="*") as place:
        port = place.listener.address.removeprefix("*:")
        with KafkaClient(f"127.0.0.1:{port}") as four, KafkaClient(f"[::1]:{port}") as six:
            assert four.ask(ApiVersionsRequest(), 0).api_keys and six.ask(ApiVersionsRequest(), 0).api_keys
            assert {one.session.host for one in place.listener.connections.by_route.values()} == {"127.0.0.1", "::1"}


def test_all_interfaces_mean_ipv4_on_a_system_without_ipv6(monkeypatch):
    class OnlyIPv4(socket.socket):
        def __init__(self, family=socket.AF_INET, *more, **options):
            if family == socket.AF_INET6:
                raise OSError(errno.EAFNOSUPPORT, "Address family not supported by protocol")
            super().__init__(family, *more, **options)

    monkeypatch.setattr(socket, "socket", OnlyIPv4)
    with opened(host="*") as place, KafkaClient(place.listener.address.replace("*", "127.0.0.1")) as client:
        assert client.ask(ApiVersionsRequest(), 0).api_keys


def test_a_socket_that_refuses_its_options_does_not_end_the_node(monkeypatch):
    """macOS does that for a connection that was reset before `accept`."""
    with opened() as place:
        monkeypatch.setattr(socket_listener.socket, "SO_KEEPALIVE", -1)
        assert place.serves()


@pytest.mark.parametrize(
    ("owner", "name"), [(Connection, "_parse"), (Connection, "_push"), (dispatcher, "read_request")]
)
def test_an_exception_in_the_code_of_a_connection_ends_only_this_connection(monkeypatch, owner, name):
    def broken(*_):
        raise OSError(errno.EINVAL, "Invalid argument")

    with opened(StandIn(record_bytes=1 << 20)) as place, place.client() as other:
        with monkeypatch.context() as patch, place.client() as client:
            patch.setattr(owner, name, broken)
            client.tell(fetch_request())
            assert client.is_closed()
        assert other.ask(ApiVersionsRequest()).error_code == 0
        assert place.listener.state.counters.failed == 1
        assert any("Invalid argument" in line for line in place.log)
