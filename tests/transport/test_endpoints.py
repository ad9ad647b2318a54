"""Parsing of addresses, with and without a scheme."""

import errno
import socket

import pytest

from barnabas.cluster.config.addresses import Endpoint, is_taken
from barnabas.transport.endpoints import host_and_port
from barnabas.transport.errors import PortTaken
from barnabas.transport.zmq_sockets.options import bind


@pytest.mark.parametrize(
    ("endpoint", "host", "port"),
    [
        ("tcp://127.0.0.1:9092", "127.0.0.1", 9092),
        ("kafka.example:1", "kafka.example", 1),
        ("tcp://[::1]:80", "::1", 80),
    ],
)
def test_an_endpoint_is_a_host_and_a_port(endpoint: str, host: str, port: int) -> None:
    assert host_and_port(endpoint) == (host, port)


def test_a_port_that_another_program_has_at_all_addresses_is_taken_on_macos(monkeypatch):
    """There, only a bind to the same wildcard fails."""

    def bind_as_macos(_, place):
        if place == ("", 9092):
            raise OSError(errno.EADDRINUSE, "Address already in use")

    monkeypatch.setattr(socket.socket, "bind", bind_as_macos)
    for module in ("endpoints", "zmq_sockets.options"):
        monkeypatch.setattr(f"barnabas.transport.{module}.BINDS_BESIDE_WILDCARD", True)
    assert [is_taken(Endpoint("127.0.0.1", port)) for port in (9092, 9093)] == [True, False]
    with pytest.raises(PortTaken):
        bind(None, "tcp://127.0.0.1:9092", insecure=False)
