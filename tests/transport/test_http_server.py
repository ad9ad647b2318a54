"""The HTTP server on real sockets, without and with TLS. After each bad client, a good one must get its answer."""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress
from functools import partial

import pytest

from barnabas.transport import http_server
from barnabas.transport.errors import PortTaken
from barnabas.transport.http_server import (
    MAX_CONNECTIONS,
    MAX_HEAD,
    MAX_HELD,
    MAX_IDLE_MS,
    MAX_TRANSFER_MS,
    HttpServer,
    Request,
    Response,
)
from barnabas.transport.https_server import HttpsServer
from barnabas.transport.tls_stream import LINGER_S
from support.certificates import Authority
from support.limits import allow_descriptors, at_limit
from support.loop_clock import skip_ms, stop_clock

pytestmark = pytest.mark.timeout(120)

BODY = 4 << 20
LARGE = bytes(16 << 20)


def request(target="/", body=b"", method="POST", more=""):
    return f"{method} {target} HTTP/1.1\r\nHost: h\r\nContent-Length: {len(body)}\r\n{more}\r\n".encode() + body


class Client:
    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer

    async def response(self):
        head = await self.reader.readuntil(b"\r\n\r\n")
        length = int(head.partition(b"Content-Length: ")[2].partition(b"\r")[0] or 0)
        return int(head.split()[1]), await self.reader.readexactly(length)

    async def ask(self, data):
        self.writer.write(data)
        return await self.response()

    async def rest(self):
        with suppress(ConnectionError):
            return await self.reader.read()
        return b""


class Scene:
    def __init__(self, authority=None):
        self.logged, self.handled, self.clients, self.refused = [], [], [], []
        self.release = asyncio.Event()
        self.trust = authority and authority.client_context()
        common = (self.handle, self.refusal, BODY, self.logged.append)
        if authority is None:
            self.server = HttpServer(*common)
        else:
            context = authority.server_contexts().current
            self.server = HttpsServer(*common, context, lambda *refusal: self.refused.append(refusal))

    def refusal(self, status, sentence):
        return Response(status, sentence.encode(), "text/plain")

    async def handle(self, asked: Request):
        self.handled.append(asked.target)
        if asked.target == "/bug":
            raise KeyError("a bug")
        if asked.target == "/wait":
            await self.release.wait()
        said = f"{asked.method} {asked.target} {len(asked.body)}".encode()
        return Response(200, LARGE if asked.target == "/large" else said, "text/plain")

    async def client(self, data=b"", *, plain=False):
        port = int(self.server.address.split(":")[1])
        client = Client(*await asyncio.open_connection("127.0.0.1", port, ssl=None if plain else self.trust))
        self.clients.append(client)
        client.writer.write(data)
        return client

    async def serves(self):
        assert await (await self.client()).ask(request("/good", b"abc")) == (200, b"POST /good 3")

    async def after(self, millis):
        """Let time pass. A whole request takes long enough for both sides to read what the other has sent before."""
        await self.serves()
        skip_ms(millis)
        await self.serves()


async def until(condition):
    while not condition():  # noqa: ASYNC110  # the server has no event for its counters
        await asyncio.sleep(0)


@pytest.fixture(params=["http", pytest.param("https", marks=pytest.mark.long)])
def play(request, tmp_path):
    return partial(played, authority=Authority(tmp_path) if request.param == "https" else None)


def played(script, authority):
    async def run():
        stop_clock()
        scene, escaped = Scene(authority), []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: escaped.append(context))
        scene.server.bind("127.0.0.1:0")
        await scene.server.start()
        try:
            await script(scene)
            await scene.serves()
            scene.release.set()
            for client in scene.clients:
                client.writer.transport.abort()
            await until(lambda: not scene.server.connections)
            assert (scene.server.held, scene.server.waiting, escaped) == (0, {}, [])
            assert not [line for line in scene.logged if line.startswith("the connection")]
        finally:
            scene.server.close()

    asyncio.run(run())


def test_one_connection_serves_requests_of_every_usual_form(play):
    async def script(scene):
        client = await scene.client()
        assert await client.ask(request("/a%2Fb?c=d", method="GET")) == (200, b"GET /a%2Fb?c=d 0")
        assert await client.ask(request(body=bytes(BODY))) == (200, b"POST / %d" % BODY)
        assert await client.ask(request("/large")) == (200, LARGE)
        chunked = b"PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n"
        assert await client.ask(chunked) == (200, b"PUT / 3")
        assert await client.ask(request(body=b"ab", more="Expect: 100-continue\r\n")[:-2]) == (100, b"")
        assert await client.ask(b"ab") == (200, b"POST / 2")
        assert await client.ask(request(more="Connection: Upgrade\r\nUpgrade: h2c\r\n")) == (200, b"POST / 0")
        client.writer.write(request(method="HEAD", more="Connection: close\r\n"))
        assert (await client.rest()).endswith(b"Content-Length: 8\r\nConnection: close\r\n\r\n")
        old = await scene.client(b"GET / HTTP/1.0\r\n\r\n")
        if old.writer.can_write_eof():
            old.writer.write_eof()
        assert (await old.rest()).endswith(b"GET / 0")

    play(script)


@pytest.mark.parametrize(
    ("data", "status"),
    [
        (b"\x16\x03\x01\x02\x00\x01", 400),  # TLS
        (b"hello\r\n\r\n", 400),
        (b"GET / HTTP/1.1\r\n\r\n", 400),
        (b"GET /\xff HTTP/1.1\r\nHost: h\r\n\r\n", 400),
        (b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: -1\r\n\r\n", 400),
        (b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: " + b"9" * 5000 + b"\r\n\r\n", 400),
        (b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: gzip\r\n\r\n", 501),
        (b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n", 400),
        (b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 99999999999\r\n\r\n", 413),
        (request(body=bytes(BODY + 1)), 413),
        (b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\nfffffff\r\n" + bytes(BODY + 1), 413),
    ],
    ids=lambda value: repr(value)[-40:],
)
def test_a_broken_or_oversized_request_is_refused_with_a_sentence(play, data, status):
    async def script(scene):
        client = await scene.client(data)
        found, sentence = await client.response()
        assert (found, sentence[:4], await client.rest(), scene.handled) == (status, b"The ", b"", [])

    play(script)


@at_limit("http_server.MAX_HEAD", memory_mib=64)
def test_a_long_head_is_refused_whether_it_ends_or_not(play):
    async def script(scene):
        assert (await (await scene.client()).ask(request("/" + "a" * (MAX_HEAD - 100))))[0] == 200
        for data in request("/" + "a" * MAX_HEAD), request(more="a: b\r\n" * MAX_HEAD), b"G" * (4 << 20):
            assert (await (await scene.client()).ask(data))[0] == 431

    play(script)


def test_a_pipelining_client_gets_one_answer_and_is_told_to_send_the_rest_again(play):
    async def script(scene):
        answers = await (await scene.client(request() * 100_000)).rest()
        assert (answers.count(b"HTTP/1.1 200"), b"Connection: close" in answers, scene.handled) == (1, True, ["/"])

    with at_limit(memory_mib=64):
        play(script)


@at_limit("http_server.MAX_TRANSFER_MS", "http_server.MAX_IDLE_MS", memory_mib=128)
def test_slow_clients_lose_their_connections_but_a_slow_handler_does_not(play):
    async def script(scene):
        patient, deaf = await scene.client(request("/wait")), await scene.client(request("/large"))
        await until(lambda: len(scene.handled) == 2)
        silent, dripping = await scene.client(), await scene.client(b"GET /")
        unfinished = await scene.client(request(body=b"abc")[:-1])
        answers = asyncio.gather(dripping.response(), unfinished.response())
        await scene.after(MAX_TRANSFER_MS / 2)
        assert not answers.done()
        dripping.writer.write(b"a")
        await scene.after(MAX_TRANSFER_MS / 2)
        assert ([status for status, _ in answers.result()], scene.server.held) == ([408, 408], 0)
        assert len(await deaf.rest()) < len(LARGE)
        assert not silent.reader.at_eof()
        await scene.after(MAX_IDLE_MS - MAX_TRANSFER_MS)
        assert silent.reader.at_eof()
        scene.release.set()
        assert await patient.response() == (200, b"POST /wait 0")

    play(script)


@at_limit("http_server.MAX_CONNECTIONS", memory_mib=192)
def test_a_new_client_takes_the_place_of_the_slowest(play):
    """With TLS, asyncio's buffers for the clients take 64 MiB of the cap."""

    async def script(scene):
        busy = await scene.client(request("/wait"))
        slow = [await scene.client(b"GET /") for _ in range(MAX_CONNECTIONS - 1)]
        await scene.serves()
        assert (await slow[0].response())[0] == 503
        assert len(scene.server.connections) == MAX_CONNECTIONS
        assert await slow[1].ask(b" HTTP/1.1\r\nHost: h\r\n\r\n") == (200, b"GET / 0")
        scene.release.set()
        assert (await busy.response())[0] == 200

    allow_descriptors(1024)
    play(script)


@at_limit("http_server.MAX_HELD", memory_mib=512)
def test_unfinished_bodies_and_unread_responses_share_a_budget(play):
    async def script(scene):
        unfinished = request(body=bytes(BODY))[:-1]
        for _ in range(MAX_HELD // BODY + 2):
            await (await scene.client(unfinished)).writer.drain()
        assert (await scene.clients[0].response())[0] == 503
        for count in range(1, 13):
            await scene.client(request("/large"))
            await until(lambda count=count: len(scene.handled) == count)
            assert scene.server.held <= MAX_HELD

    play(script)


def test_a_response_beyond_the_whole_budget_is_refused_with_a_sentence(play, monkeypatch):
    async def script(scene):
        status, sentence = await (await scene.client()).ask(request("/large"))
        assert (status, b"ask for a part" in sentence) == (500, True)

    monkeypatch.setattr(http_server, "MAX_HELD", len(LARGE) - 1)
    play(script)


def test_a_failed_handler_costs_one_request(play):
    async def script(scene):
        client = await scene.client()
        assert (await client.ask(request("/bug")))[0] == 500
        assert "KeyError: 'a bug'" in scene.logged[0]
        assert (await client.ask(request()))[0] == 200
        (await scene.client(request("/wait"))).writer.close()

    play(script)


def test_a_taken_port_is_named():
    with socket.create_server(("127.0.0.1", 0)) as other:
        address = f"127.0.0.1:{other.getsockname()[1]}"
        with pytest.raises(PortTaken, match=f"cannot listen for HTTP at {address}: address already in use"):
            Scene().server.bind(address)


def test_stalled_handshakes_end_and_take_no_place_of_a_client_that_was_served(tmp_path):
    async def script(scene):
        served = await scene.client()
        assert (await served.ask(request()))[0] == 200
        for _ in range(2 * MAX_CONNECTIONS):
            await scene.client(b"\x16\x03\x01", plain=True)
        await scene.serves()
        assert len(scene.server.connections) == MAX_CONNECTIONS
        assert (await served.ask(request()))[0] == 200
        stalled = await scene.client(b"\x16\x03\x01", plain=True)
        await scene.after(MAX_TRANSFER_MS)
        assert stalled.reader.at_eof()
        assert ("127.0.0.1", "the TLS handshake was not complete after 10 s") in scene.refused
        without_tls = await scene.client(request(), plain=True)
        await scene.after(LINGER_S * 1000)
        assert await without_tls.rest() == b""
        assert scene.refused[-1] == ("127.0.0.1", "the client has no TLS, expected a URL with https://")

    allow_descriptors(2048)
    played(script, Authority(tmp_path))


def test_a_foreign_page_is_refused_and_a_program_is_served_under_any_name(play):
    async def script(scene):
        for status, method, host, more in (
            (403, "POST", "localhost:1", "Origin: https://shop.example\r\nContent-Type: text/plain\r\n"),
            (403, "POST", "localhost:1", "Origin: http://localhost:2\r\n"),
            (403, "POST", "localhost:1", "Origin: null\r\n"),
            (403, "POST", "shop.example:1", "Origin: http://shop.example:1\r\n"),
            (403, "GET", "localhost:1", "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: script\r\n"),
            (200, "GET", "localhost:1", "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: document\r\n"),
            (200, "POST", "127.0.0.1:1", "Origin: http://127.0.0.1:1\r\n"),
            (200, "POST", "node:1", "Origin: https://ui.example\r\nSec-Fetch-Site: same-origin\r\n"),
            (200, "POST", "shop.example", ""),
        ):
            asked = f"{method} /{status} HTTP/1.1\r\nHost: {host}\r\n{more}\r\n".encode()
            assert (await (await scene.client()).ask(asked))[0] == status, asked
        assert scene.handled == ["/200"] * 4

    play(script)
