"""Nodes and clients of different releases refuse each other, and each side names both versions."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager

import msgspec
import pytest
import zmq

from barnabas import __version__
from barnabas.actors.messages.envelope import VERSION
from barnabas.client import Admin
from barnabas.client.errors import NoBrokers
from support.real_clusters import eventually
from support.shells import ANY_PORT, LIMIT, start


@pytest.mark.parametrize("version", [1, "9.0.0"])
def test_a_node_answers_another_release_with_its_version_and_logs_it_once(version: int | str) -> None:
    log: list[str] = []
    with start(bind=ANY_PORT, log=log.append) as node, zmq.Context() as context, context.socket(zmq.DEALER) as old:
        old.linger = 0
        old.connect(node.endpoint)
        for number in range(3):
            old.send(msgspec.msgpack.encode([version, "client/client", 5, "broker", 0, ["FetchLeadership", number]]))
            assert old.poll(LIMIT * 1000), "it is answered"
            assert msgspec.msgpack.decode(old.recv()) == [VERSION]
        named = "0.1.0" if version == 1 else version
        assert log == [
            f"refused a node or client that asked this one: it runs Barnabas {named}, and this is Barnabas "
            f"{__version__}. "
            "These releases speak different protocols."
        ]


@contextmanager
def later_release() -> Iterator[str]:
    """Start a node that answers as release 9.0.0 would. Return its address."""
    with zmq.Context() as context, context.socket(zmq.ROUTER) as router, context.socket(zmq.PAIR) as stop:
        port = router.bind_to_random_port("tcp://127.0.0.1")
        stop.bind("inproc://stop")

        def serve() -> None:
            with context.socket(zmq.PAIR) as stopped:
                stopped.connect("inproc://stop")
                poller = zmq.Poller()
                poller.register(router, zmq.POLLIN)
                poller.register(stopped, zmq.POLLIN)
                while stopped not in dict(poller.poll()):
                    route, *_ = router.recv_multipart()
                    router.send_multipart([route, msgspec.msgpack.encode(["9.0.0"])])

        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield f"127.0.0.1:{port}"
        finally:
            stop.send(b"")
            thread.join(LIMIT)


def test_a_client_names_both_versions() -> None:
    with later_release() as place, Admin(place) as admin:
        assert eventually(lambda: admin._runtime._leadership.why_silent, LIMIT), "the node has answered"
        with pytest.raises(NoBrokers) as refused:
            admin.list_topics(timeout=0.1)
    assert str(refused.value) == (
        f"this client cannot talk to the node at tcp://{place}: it runs Barnabas 9.0.0, and this is Barnabas "
        f"{__version__}. "
        "Install the same version"
    )
