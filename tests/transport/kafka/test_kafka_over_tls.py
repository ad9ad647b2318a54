"""The tests of slow readers, lost connections and limits once more, over TLS and on both event loops.

This module takes their tests, and a fixture gives TLS to every listener and every `KafkaClient`.
"""

import select
import socket
import ssl
from functools import partial

import pytest
import test_kafka_limits
import test_kafka_lost_connections
import test_kafka_slow_readers
from msgspec.structs import replace

from barnabas import Cluster
from barnabas.cluster.config import local
from barnabas.cluster.config.overrides import with_listeners
from barnabas.transport.kafka.login.listener import LoginListener
from barnabas.transport.kafka.login.settings import LoginSettings
from barnabas.transport.tls_stream import TlsStream
from support import kafka_stand_in
from support.certificates import Authority
from support.kafka_client import KafkaClient
from support.logins import over_tls

pytestmark = pytest.mark.long

broker, small_buffers = test_kafka_lost_connections.broker, test_kafka_lost_connections.small_buffers


@pytest.mark.usefixtures("loop")
class TestOnBothLoops:
    """The tests with a stand-in for the broker. A broker in its own process chooses its event loop itself."""


for module in (test_kafka_limits, test_kafka_lost_connections, test_kafka_slow_readers):
    for name in [name for name in vars(module) if name.startswith("test_")]:
        if "filled_cluster" in getattr(module, name).__code__.co_names:
            globals()[name] = getattr(module, name)
        else:
            setattr(TestOnBothLoops, name, staticmethod(getattr(module, name)))


class LikePlain(ssl.SSLSocket):
    """Reports the end of its connection as a plain socket does, and can wait for bytes without taking them."""

    def recv(self, size, flags=0):
        if flags == socket.MSG_PEEK:
            return b"?" if select.select([self], [], [], self.gettimeout())[0] else b""
        return super().recv(size)

    def sendall(self, data):
        try:
            super().sendall(data)
        except ssl.SSLEOFError:
            raise ConnectionResetError from None

    def do_handshake(self):
        try:
            super().do_handshake()
        except (ssl.SSLEOFError, ConnectionError):
            self.refused = True  # the test finds the connection closed at its first use

    def read(self, *arguments):
        return b"" if hasattr(self, "refused") else super().read(*arguments)


@pytest.fixture(autouse=True)
def tls(tmp_path, monkeypatch):
    authority = Authority(tmp_path)
    context, connect = authority.client_context(), KafkaClient.__init__
    context.sslsocket_class = LikePlain

    def connect_with_tls(client, *arguments):
        connect(client, *arguments)
        over_tls(client, context)

    def cluster(brokers):
        config = with_listeners(local(brokers), [{"protocol": "SSL", **authority.server()._asdict()}])
        return Cluster(config=replace(config, nodes=tuple(replace(node, kafka="none") for node in config.nodes)))

    settings = LoginSettings(authority.server_contexts())
    monkeypatch.setattr(KafkaClient, "__init__", connect_with_tls)
    monkeypatch.setattr(kafka_stand_in, "SocketListener", partial(LoginListener, settings))
    monkeypatch.setattr(test_kafka_slow_readers, "Cluster", cluster)
    monkeypatch.setattr(TlsStream, "get_extra_info", lambda self, name: self.socket.get_extra_info(name), raising=False)
