"""CURVE at the sockets of a node: who is admitted, what the refused learn, and who gets a reply."""

import queue
from contextlib import contextmanager, suppress

import pytest
import zmq
from zmq.utils.monitor import recv_monitor_message

from barnabas.actors.kernel import Address, Incarnation, Payload
from barnabas.actors.messages.envelope import VERSION, Envelope
from barnabas.actors.messages.metadata import MetadataUpdate
from barnabas.transport.codec import Codec
from barnabas.transport.zmq_sockets import admission
from barnabas.transport.zmq_sockets.admission import Doorkeeper
from barnabas.transport.zmq_sockets.curve import CurveKeys, as_client
from barnabas.transport.zmq_sockets.handshakes import FINAL, Refusal
from barnabas.transport.zmq_sockets.send_budget import MAX_FRAME
from support.shells import ANY_PORT, LIMIT, Mailbox, Shout, beat, bulk, start

NODES = CurveKeys.new()
USER = CurveKeys.new(NODES.cluster)
STRANGER = CurveKeys.new(NODES.cluster)
OF_ANOTHER_CLUSTER = CurveKeys.new()


@pytest.fixture(autouse=True)
def short_wait(monkeypatch):
    monkeypatch.setattr(admission, "WAIT_SECONDS", 0.02)


@contextmanager
def secure(knows=USER.public.__eq__, box=None, **options):
    """A node with both sockets, and the queue of its refusals."""
    refused = queue.Queue()
    doorkeeper = Doorkeeper(knows, lambda host, cause: refused.put((host, cause)))
    options = {"bind": ANY_PORT, "broadcast": ANY_PORT} | options
    with start(box, keys=NODES, doorkeeper=doorkeeper, **options) as node:
        yield node, refused


@contextmanager
def client_of(endpoint, keys):
    """A client that connects at once, and the queue of what it learns about its handshakes."""
    told = queue.Queue()
    with start(keys=keys, watch=[endpoint], watch_all=True, on_refused=lambda _, refusal: told.put(refusal)) as client:
        yield client, told


@contextmanager
def raw(kind, endpoint, keys, routing_id=None):
    """A plain socket, and the event with which its handshake has ended."""
    with zmq.Context() as context, context.socket(kind) as socket:
        socket.linger, socket.rcvtimeo, socket.maxmsgsize = 0, int(LIMIT * 1000), 1 << 20
        as_client(socket, keys)
        if routing_id is not None:
            socket.routing_id = routing_id
        with socket.get_monitor_socket(FINAL | zmq.EVENT_HANDSHAKE_SUCCEEDED) as monitor:
            monitor.rcvtimeo = int(LIMIT * 1000)
            socket.connect(endpoint)
            event = recv_monitor_message(monitor)["event"]
            socket.disable_monitor()
        yield socket, event


@pytest.mark.parametrize(
    ("keys", "refusal", "host", "cause"),
    [
        (None, Refusal.NEEDS_KEY, "", "it needs an access file"),
        (STRANGER, Refusal.UNKNOWN_KEY, "127.0.0.1", "no user has its key"),
        (OF_ANOTHER_CLUSTER, Refusal.OTHER_CLUSTER, "", "the key of another cluster"),
    ],
)
def test_both_sides_know_why_a_stranger_is_refused(keys, refusal, host, cause):
    with secure() as (node, refused), client_of(node.endpoint, keys) as (client, told):
        client.say(node.broker, beat(1))
        assert told.get(timeout=LIMIT) is refusal
        report = refused.get(timeout=LIMIT)
        assert report[0] == host
        assert cause in report[1]
        assert node.look(lambda _: node.shell.counters.received) == 0


@pytest.mark.parametrize(("keys", "admitted"), [(NODES, True), (USER, False), (STRANGER, False)])
def test_only_nodes_get_the_broadcast(keys, admitted):
    with secure() as (node, refused):
        node.do(lambda ctx: ctx.set_timer(Shout("M", bulk(1, None)), 0))
        with raw(zmq.SUB, node.shell.broadcast_endpoint, keys) as (socket, event):
            socket.subscribe(b"")
            if admitted:
                assert socket.recv_multipart()[0] == b"M"
            else:
                assert event == zmq.EVENT_HANDSHAKE_FAILED_AUTH
                assert "only nodes" in refused.get(timeout=LIMIT)[1]


@pytest.mark.parametrize("keys", [None, OF_ANOTHER_CLUSTER])
def test_a_subscriber_without_the_public_key_of_the_cluster_gets_nothing(keys):
    with secure() as (node, refused):
        node.do(lambda ctx: ctx.set_timer(Shout("M", bulk(1, None)), 0))
        for _ in range(50):  # a peer that closes first leaves no report, and a subscriber without keys tries only once
            with start(keys=keys, subscribe=[node.shell.broadcast_endpoint], topics={"M": "broker"}) as stranger:
                report = None
                with suppress(queue.Empty):
                    report = refused.get(timeout=0.5)
                assert stranger.look(lambda _: stranger.shell.counters.broadcasts) == 0
            if report is not None:
                break
        assert report is not None


def test_a_key_that_the_node_learns_a_moment_later_is_never_refused(monkeypatch):
    monkeypatch.setattr(admission, "WAIT_SECONDS", LIMIT)
    answers = iter([None, False, False, True])
    with secure(lambda _: next(answers)) as (node, refused), raw(zmq.DEALER, node.endpoint, USER) as (_, event):
        assert event == zmq.EVENT_HANDSHAKE_SUCCEEDED
        assert refused.empty()


@pytest.mark.parametrize(("at_first", "refusal"), [(None, Refusal.NOT_LOADED), (False, Refusal.UNKNOWN_KEY)])
def test_a_refused_client_gets_in_when_the_node_knows_its_key(at_first, refusal):
    known = {USER.public: at_first}
    with secure(known.get) as (node, refused), client_of(node.endpoint, USER) as (_, told):
        assert told.get(timeout=LIMIT) is refusal
        assert refused.empty() == (at_first is None)
        known[USER.public] = True
        while told.get(timeout=LIMIT) is not None:
            pass


def test_requests_and_subscriptions_recover_when_an_open_peer_returns_as_a_secure_one():
    told = queue.Queue()
    with start(keys=NODES, topics={"M": "broker"}, on_refused=lambda _, refusal: told.put(refusal)) as client:
        with start(bind=ANY_PORT, broadcast=ANY_PORT) as open_node:
            places = {"bind": open_node.endpoint, "broadcast": open_node.shell.broadcast_endpoint}
            client.do(lambda _: client.shell.subscribe(places["broadcast"]))
            client.say(open_node.broker, beat(1))
            assert [told.get(timeout=LIMIT) for _ in range(2)] == [Refusal.NOT_SECURE] * 2
        with secure(**places) as (node, _):
            node.do(lambda ctx: ctx.set_timer(Shout("M", bulk(1, None)), 0))
            client.box.hear_only(MetadataUpdate)
            assert client.ask(node.broker)[0] == node.broker


def test_a_connection_that_claims_a_routing_id_gets_no_reply_to_the_earlier_one():
    request = Codec().encode(Envelope(VERSION, Address("client/client"), Incarnation(1), "broker", 0, beat(1)))
    with secure(box=Mailbox()) as (node, _), raw(zmq.DEALER, node.endpoint, NODES, b"same") as (first, _):
        first.send_multipart(request)
        earlier, _ = node.box.hear()
        with raw(zmq.DEALER, node.endpoint, NODES, b"same") as (second, _):
            second.send_multipart(request)
            later, _ = node.box.hear()
            assert later != earlier
            assert b"same".hex() not in earlier
            node.say(earlier, beat(7))
            node.say(later, beat(8))
            assert Codec().decode(second.recv_multipart()).body == beat(8)


@pytest.mark.long
def test_the_largest_frame_fits_with_its_encryption():
    with secure() as (node, _), start(keys=NODES) as client:
        client.ask(node.broker)
        client.say(node.broker, bulk(1, Payload(bytes(MAX_FRAME))))
        assert node.box.hear_only(MetadataUpdate)
