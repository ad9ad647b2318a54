"""A closed connection is freed at once, and not by a later collection of reference cycles."""

import asyncio
import gc
import ssl
from contextlib import suppress

import pytest

from barnabas.transport.http_server import HttpConnection, HttpServer, Response
from barnabas.transport.https_server import HttpsServer
from barnabas.transport.kafka.connection import Connection
from barnabas.transport.kafka.login.login import Login
from barnabas.transport.kafka.login.settings import LoginSettings
from barnabas.transport.kafka.messages.api_versions import ApiVersionsRequest
from barnabas.transport.tls_stream import TlsStream
from support.certificates import Authority
from support.kafka_stand_in import opened
from support.logins import log_in, over_tls
from support.real_clusters import eventually


@pytest.fixture
def alive():
    """Turn the collector off. Returns a function that lists the parts of connections that were made since."""
    gc.collect()
    gc.disable()
    kinds = (Connection, Login, TlsStream, HttpConnection)

    def parts():
        return [each for each in gc.get_objects() if issubclass(type(each), kinds)]

    earlier = parts()
    yield lambda: [type(each) for each in parts() if each not in earlier]
    gc.enable()


@pytest.mark.parametrize("tls", [False, True])
@pytest.mark.parametrize("password", [None, "right", "wrong"])
def test_a_connection_of_a_kafka_client(tmp_path, alive, tls, password):
    authority = Authority(tmp_path)
    sasl = {"mechanisms": ("PLAIN",), "users": {"ann": "right"}, "failure_delay_ms": 0} if password else {}
    login = LoginSettings(authority.server_contexts() if tls else None, **sasl) if tls or sasl else None
    with opened(login=login) as place:
        with over_tls(place.client(), authority.client_context()) if tls else place.client() as client:
            client.ask(ApiVersionsRequest())
            assert Connection in alive()
            if password:
                log_in(client, "PLAIN", "ann", password)
        if tls:
            with place.client() as client, pytest.raises(ssl.SSLError):
                over_tls(client, Authority(tmp_path, "other").client_context())
        assert eventually(lambda: not alive())


@pytest.mark.parametrize("tls", [False, True])
@pytest.mark.parametrize("sent", [b"GET / HTTP/1.0\r\n\r\n", b"nonsense\r\n\r\n"])
def test_a_connection_to_the_registry_or_the_metrics(tmp_path, alive, tls, sent):
    authority = Authority(tmp_path)

    async def handle(request):
        return Response(200, b"", "text/plain")

    async def run():
        common = (handle, lambda status, sentence: Response(status, b"", "text/plain"), 0, print)
        server = HttpsServer(*common, authority.server_contexts().current, print) if tls else HttpServer(*common)
        server.bind("127.0.0.1:0")
        await server.start()
        try:
            trust = authority.client_context() if tls else None
            reader, writer = await asyncio.open_connection(*server.address.split(":"), ssl=trust)
            writer.write(sent)
            assert (await reader.readline()).startswith(b"HTTP/1.1 ")
            writer.close()
            with suppress(OSError):
                await writer.wait_closed()
            assert await asyncio.to_thread(eventually, lambda: not alive())
        finally:
            server.close()

    asyncio.run(run())
