"""Nodes follow host names. The names come from a table of the test, and lead to loopback addresses."""

import sys
import threading

import pytest

from barnabas.actors.kernel import Address
from barnabas.transport.zmq_sockets import host_names
from support.real_clusters import eventually
from support.shells import ANY_PORT, Shout, beat, start


@pytest.fixture
def hosts(monkeypatch):
    """Maps a name to a function that returns its addresses."""
    table = {}
    monkeypatch.setattr(host_names, "look_up", lambda name: table.get(name, list)())
    monkeypatch.setattr(host_names, "KNOWN_SECONDS", 0.01)
    monkeypatch.setattr(host_names, "UNKNOWN_SECONDS", 0.01)
    return table


def named(endpoint):
    return endpoint.replace("127.0.0.1", "peer.test")


def test_a_look_up_that_hangs_delays_only_the_messages_for_its_name(hosts):
    answered = threading.Event()
    hosts["peer.test"] = lambda: answered.wait() and ["127.0.0.1"]
    with start(bind=ANY_PORT) as slow, start(bind=ANY_PORT) as other, start() as client:
        there = Address(named(slow.broker))
        client.say(there, beat(1))
        assert client.ask(other.broker)[0] == other.broker
        answered.set()
        assert client.ask(there, 2)[0] == there
    assert eventually(lambda: all("peer.test" not in thread.name for thread in threading.enumerate()))


@pytest.mark.skipif(sys.platform != "linux", reason="needs a second loopback address")
def test_requests_and_subscriptions_follow_a_name_although_its_old_address_still_answers(hosts):
    with start(bind=ANY_PORT, broadcast=ANY_PORT) as old:
        ports = (old.endpoint, old.shell.broadcast_endpoint)
        bind, broadcast = (each.replace("127.0.0.1", "127.0.0.2") for each in ports)
        with (
            start(bind=bind, broadcast=broadcast) as new,
            start(subscribe=[named(ports[1])], topics={"M": "broker"}) as client,
        ):
            for node, address in ((old, "127.0.0.1"), (new, "127.0.0.2")):
                hosts["peer.test"] = lambda address=address: [address]
                node.do(lambda ctx: ctx.set_timer(Shout("M", beat(9)), 0))
                while client.box.hear() != (node.broker, beat(9)):
                    pass
                while node.box.hear()[1] != beat(3):  # a message for the earlier node is dropped
                    client.say(Address(named(old.broker)), beat(3))
