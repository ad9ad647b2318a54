"""Sockets between node loops, and between a node loop and malicious peers. Everything uses free ports on loopback."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from queue import Queue

import pytest
import zmq

from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Address, Message, Payload, node_of
from barnabas.actors.messages.brokers import HeartbeatReply
from barnabas.actors.messages.envelope import VERSION, PeerBack, PeerGone, Reborn
from barnabas.actors.messages.metadata import MetadataUpdate
from barnabas.transport.endpoints import host_and_port
from barnabas.transport.node_loop import UNDECODABLE_FILE
from barnabas.transport.zmq_sockets import failure_detector, peers
from barnabas.transport.zmq_sockets.options import bind, new_context, new_socket
from barnabas.transport.zmq_sockets.peers import Peer
from barnabas.transport.zmq_sockets.send_budget import MAX_AGE, MAX_FRAME, MAX_MESSAGE, PEER_BYTES, Counters
from barnabas.transport.zmq_sockets.socket_monitor import KNOCK_EVERY, SocketEvent, SocketMonitor, is_gone
from support.real_clusters import eventually
from support.shells import (
    ANY_PORT,
    LIMIT,
    Mailbox,
    Running,
    Shout,
    Timer,
    answer_beats,
    beat,
    bulk,
    frames_of,
    raw,
    start,
)

NOWHERE = "tcp://127.0.0.1:1"
MIB = 1 << 20


class Later(Timer, frozen=True):
    """A timer for which a test waits when no other input is expected."""


# --- Requests and replies ---


def test_a_reply_goes_to_the_route_of_its_request_and_comes_from_the_endpoint_that_was_asked() -> None:
    with start(bind=ANY_PORT) as server, start() as client:
        sender, reply = client.ask(server.broker, 7)
        assert sender == server.broker
        assert reply == HeartbeatReply(7, ErrorCode.NONE)
        origin, request = server.box.hear()
        assert origin.startswith("@")
        assert request == beat(7)


def test_a_node_that_does_not_read_takes_few_large_requests_of_a_connection() -> None:
    with (
        zmq.Context() as context,
        new_socket(context, zmq.ROUTER, ANY_PORT) as node,
        new_socket(context, zmq.DEALER, ANY_PORT) as producer,
    ):
        producer.connect(bind(node, ANY_PORT, insecure=False))
        sent = [producer.send(bytes(MIB), copy=False, track=True) for _ in range(100)]
        sent[0].wait(60)
        with pytest.raises(zmq.NotDone):
            sent[-1].wait(0.5)
        assert [len(node.recv_multipart()[1]) for _ in sent] == [MIB] * 100


def test_a_payload_arrives_byte_for_byte_whatever_its_size() -> None:
    with start(bind=ANY_PORT) as server, start() as client:
        for size in (0, 1, 100_000, 200_000, 5 * MIB):
            data = os.urandom(size)
            client.say(server.broker, bulk(size, Payload(data)))
            _, heard = server.box.hear()
            assert isinstance(heard, MetadataUpdate)
            assert heard.records == Payload(data)


def test_what_waits_for_a_peer_that_is_not_there_yet_is_sent_when_it_comes() -> None:
    with socket.socket() as place:
        place.bind(("127.0.0.1", 0))
        endpoint = f"tcp://127.0.0.1:{place.getsockname()[1]}"
    with start() as client:
        client.say(Address(f"{endpoint}/broker"), beat(1))
        assert client.look(lambda ctx: client.shell.counters.sent) == 0
        with start(bind=endpoint) as server:
            assert server.box.hear()[1] == beat(1)


def test_a_reply_to_a_vanished_peer_is_counted_and_harms_nobody() -> None:
    with start(bind=ANY_PORT) as server, start() as other:
        with start() as client:
            client.ask(server.broker)
            route, _ = server.box.hear()
        while server.look(lambda ctx: server.shell.counters.unroutable) == 0:
            server.say(route, HeartbeatReply(2, ErrorCode.NONE))
        assert node_of(other.ask(server.broker)[0]) == server.endpoint


def test_a_route_that_nobody_ever_had_is_counted() -> None:
    with start(bind=ANY_PORT) as server:
        server.say(Address("@00ff/broker"), beat(1))
        assert server.look(lambda ctx: server.shell.counters.unroutable) == 1


@pytest.mark.parametrize(
    "endpoint", ["b1", "", "tcp://", "tcp://nonsense", "inproc://x", "ipc:///tmp/x", "tcp://127.0.0.1:x"]
)
def test_an_endpoint_that_cannot_be_is_counted(endpoint: str) -> None:
    with start() as client:
        client.say(Address(f"{endpoint}/broker"), beat(1))
        assert client.look(lambda ctx: client.shell.counters.unroutable) == 1


def test_a_message_for_the_life_before_a_restart_is_dropped_and_answered_with_reborn() -> None:
    with start() as client:
        with start(bind=ANY_PORT, life=11) as server:
            endpoint, there = server.endpoint, server.broker
            client.ask(there)
        with start(bind=endpoint, life=12) as server:
            client.say(there, beat(2))
            while server.look(lambda ctx: server.shell.node.dropped) == 0:
                pass
            while client.look(lambda ctx: client.shell.counters.received) < 2:
                pass  # from now on the client sends to the restarted node
            assert client.ask(there, 3)[1] == HeartbeatReply(3, ErrorCode.NONE)


# --- Broadcasts ---


def test_a_broadcast_reaches_the_subscribed_actor_from_the_publishers_node() -> None:
    with start(bind=ANY_PORT, broadcast=ANY_PORT) as publisher:
        news = publisher.shell.broadcast_endpoint
        with start(subscribe=[news], topics={"M": "broker"}) as subscriber:
            publisher.do(lambda ctx: ctx.set_timer(Shout("M", beat(9)), 0))
            sender, message = subscriber.box.hear()
            assert (sender, message) == (publisher.broker, beat(9))
            assert node_of(sender) != news


def test_a_broadcaster_may_be_learned_of_later_and_be_the_node_itself() -> None:
    with start(bind=ANY_PORT, broadcast=ANY_PORT, topics={"M": "broker"}) as node:
        node.do(lambda ctx: node.shell.subscribe(node.shell.broadcast_endpoint))
        node.do(lambda ctx: ctx.set_timer(Shout("M", beat(9)), 0))
        assert node.box.hear() == (node.broker, beat(9))


def test_other_topics_are_not_delivered_not_even_those_that_begin_alike() -> None:
    with start(bind=ANY_PORT, broadcast=ANY_PORT) as publisher, start(topics={"M": "broker"}) as subscriber:
        subscriber.do(lambda ctx: subscriber.shell.subscribe(publisher.shell.broadcast_endpoint))
        publisher.do(lambda ctx: ctx.set_timer(Shout("MX", beat(1)), 0))
        while subscriber.look(lambda ctx: subscriber.shell.counters.foreign) == 0:
            pass
        publisher.do(lambda ctx: ctx.set_timer(Shout("M", beat(2)), 0))
        assert subscriber.box.hear()[1] == beat(2)


# --- Peers that mean no good ---


def still_serves(server: Running, client: Running) -> bool:
    return client.ask(server.broker)[1] == HeartbeatReply(1, ErrorCode.NONE)


def malformed(server: Running) -> int:
    return int(server.look(lambda ctx: server.shell.counters.malformed))


GOOD = frames_of(beat(1))[0]


@pytest.mark.parametrize(
    "frames",
    [
        [b""],
        [b"", b""],
        [b"", GOOD],  # the format of a REQ socket
        [b"GET / HTTP/1.1\r\n\r\n"],
        [os.urandom(1000)],
        [b"\xdd\xff\xff\xff\xff"],  # an array that claims four billion elements
        [b"\x91" * 5000 + b"\x00"],  # nested deeper than any stack
        [GOOD[:-1]],
        [GOOD + b"\x00"],
        [GOOD, b"a payload that the envelope does not name"],
        [GOOD.replace(b"BrokerHeartbeat", b"BrokerHeartbeax")],
        [GOOD.replace(VERSION.encode(), b"9.9.9", 1)],  # another release
        [frames_of(bulk(1, Payload(bytes(MIB))))[0]],  # the payload is missing
        [b"x" * (5 * MIB)],
        [b"x"] * 10_000,
        [b""] * 60_000,
        [b"x" * (10 * MIB)] * 6,  # each frame is allowed, their sum is not
    ],
    ids=lambda frames: f"{len(frames)} frames, {len(frames[0])} bytes",
)
@pytest.mark.undecodable
def test_what_is_no_message_is_counted_and_dropped(frames: list[bytes]) -> None:
    with start(bind=ANY_PORT) as server, start() as client, raw(zmq.DEALER, server.endpoint) as peer:
        peer.send_multipart(frames)
        peer.send_multipart(frames_of(beat(5)))  # the node answers after all that, so no partial message remained
        assert server.box.hear()[1] == beat(5)
        assert malformed(server) == 1
        assert still_serves(server, client)


@pytest.mark.undecodable
def test_the_first_undecodable_message_of_each_route_is_reported() -> None:
    logged: list[str] = []
    with (
        start(bind=ANY_PORT, log=logged.append) as server,
        raw(zmq.DEALER, server.endpoint) as first,
        raw(zmq.DEALER, server.endpoint) as second,
    ):
        for peer, name in ((first, b"BrokerHeartbeax"), (second, b"BrokerHeartbea\n")):
            for frame in (GOOD.replace(b"BrokerHeartbeat", name), b"more", GOOD):
                peer.send(frame)
            assert server.box.hear()[1] == beat(1)
    assert len(logged) == 2 and "BrokerHeartbeax" in logged[0] and "\n" not in logged[1]
    assert Path(os.environ[UNDECODABLE_FILE]).read_text().splitlines() == logged


@pytest.mark.undecodable
def test_what_only_the_process_itself_may_say_does_not_come_from_outside() -> None:
    with start(bind=ANY_PORT) as server, raw(zmq.DEALER, server.endpoint) as peer:
        frame = frames_of(Reborn())[0].replace(b"\xa6Reborn", b"\xa8PeerGone")
        peer.send(frame)
        peer.send_multipart(frames_of(beat(5)))
        assert server.box.hear()[1] == beat(5)
        assert malformed(server) == 1


@pytest.mark.parametrize("kind", [zmq.REQ, zmq.PUSH, zmq.PUB, zmq.SUB, zmq.PAIR, zmq.ROUTER])
@pytest.mark.undecodable
def test_sockets_of_other_kinds_do_no_harm(kind: int) -> None:
    with start(bind=ANY_PORT, broadcast=ANY_PORT) as server, start() as client:
        for endpoint in (server.endpoint, server.shell.broadcast_endpoint):
            assert endpoint is not None
            with raw(kind, endpoint) as peer:
                if kind == zmq.SUB:
                    peer.setsockopt(zmq.SUBSCRIBE, b"")
                else:
                    peer.setsockopt(zmq.SNDTIMEO, 20)
                    with suppress(zmq.Again):
                        peer.send_multipart([GOOD, b"x"])
                assert still_serves(server, client)


@pytest.mark.parametrize(
    "data",
    [
        b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
        b"\x16\x03\x01\x02\x00\x01",
        b"\x00" * 100,
        b"\xff" * 4096,
        os.urandom(10_000),
    ],
    ids=["http", "tls", "zeros", "ones", "random"],
)
@pytest.mark.undecodable
def test_bytes_that_are_no_zeromq_do_no_harm(data: bytes) -> None:
    with start(bind=ANY_PORT) as server, start() as client:
        address = ("127.0.0.1", int(server.endpoint.rpartition(":")[2]))
        silent = [socket.create_connection(address) for _ in range(20)]
        for talker in silent[10:]:
            talker.sendall(data)
        assert still_serves(server, client)
        for one in silent:
            one.close()
        assert still_serves(server, client)


@pytest.mark.undecodable
def test_messages_of_a_connection_without_a_known_descriptor_are_dropped() -> None:
    logged: Queue[str] = Queue()
    with start(bind=ANY_PORT, log=logged.put) as server, start() as client:
        with socket.create_connection(("127.0.0.1", int(server.endpoint.rpartition(":")[2]))) as peer:
            for frame in (b"", GOOD.replace(VERSION.encode(), b"9.9.9", 1), GOOD):  # ZMTP 1.0 begins with an identity
                peer.sendall(bytes([len(frame) + 1, 0]) + frame)
            while "handshake" not in logged.get(timeout=LIMIT):
                pass
        assert malformed(server) == 2
        assert still_serves(server, client)


def test_a_frame_that_is_too_large_costs_its_sender_the_connection_and_nobody_else_anything() -> None:
    with start(bind=ANY_PORT) as server, start() as client, raw(zmq.DEALER, server.endpoint) as peer:
        with peer.get_monitor_socket(zmq.EVENT_DISCONNECTED) as monitor:
            assert still_serves(server, client)
            peer.send(b"x" * (MAX_FRAME + 1))
            assert monitor.poll(int(LIMIT * 1000)), "the connection ends"
            peer.disable_monitor()
        assert still_serves(server, client)


def test_what_no_peer_would_accept_is_not_sent() -> None:
    with start(bind=ANY_PORT) as server, start() as client:
        client.say(server.broker, bulk(1, Payload(bytes(MAX_FRAME + 1))))
        assert still_serves(server, client)
        assert client.look(lambda ctx: client.shell.counters.too_large) == 1
        assert MAX_FRAME < MAX_MESSAGE < PEER_BYTES


# --- Budgets ---


@contextmanager
def unconnected() -> Iterator[tuple[Peer, Counters]]:
    context = new_context()
    counters = Counters()
    peer = Peer(NOWHERE, new_socket(context, zmq.DEALER, NOWHERE), counters, 0.0)
    yield peer, counters
    peer.close(0)
    context.term()


def test_more_bytes_than_the_budget_of_a_peer_are_dropped_and_counted() -> None:
    frame = bytes(MIB)
    with unconnected() as (peer, counters):
        for _ in range(200):
            peer.send([frame], MIB, 0.0)
        assert counters.over_budget == 200 - PEER_BYTES // MIB


def test_what_has_waited_for_too_long_is_dropped_and_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(peers, "MAX_AGE", MAX_AGE)
    with unconnected() as (peer, counters):
        peer.send([b"x"], 1, 0.0)
        peer.send([b"x"], 1, 0.5)
        peer.expire(MAX_AGE - 0.01)
        assert counters.expired == 0
        peer.expire(MAX_AGE)
        assert counters.expired == 1
        assert peer.waiting


def test_waiting_messages_expire_by_themselves(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(peers, "MAX_AGE", MAX_AGE)
    with start() as client:
        client.say(Address(f"{NOWHERE}/broker"), beat(1))
        while client.look(lambda ctx: client.shell.counters.expired) == 0:
            pass


def test_an_idle_peer_is_forgotten_unless_it_is_watched() -> None:
    with start(bind=ANY_PORT) as idle, start(bind=ANY_PORT) as watched, start(watch=[watched.endpoint]) as client:
        client.ask(idle.broker)
        client.ask(watched.broker)

        def peers_after(seconds: float) -> set[str]:
            sockets = client.shell._sockets
            for line in sockets._peers.values():
                line.peer.used = sockets._loop.time() - seconds
            sockets._sweep_timer.cancel()
            sockets._sweep()
            return set(sockets._peers)

        assert client.look(lambda ctx: peers_after(0)) == {idle.endpoint, watched.endpoint}
        assert client.look(lambda ctx: peers_after(peers.IDLE_SECONDS + 1)) == {watched.endpoint}
        client.ask(idle.broker, 2)


def test_a_peer_that_does_not_read_holds_no_more_than_its_budget() -> None:
    with start(bind=ANY_PORT) as server, start() as client, raw(zmq.DEALER, server.endpoint) as peer:
        peer.setsockopt(zmq.RCVHWM, 1)
        peer.send_multipart(frames_of(beat(1)))
        route, _ = server.box.hear()
        server.say(route, bulk(1, Payload(bytes(MIB))), times=PEER_BYTES // MIB + 136)
        assert server.look(lambda ctx: server.shell.counters.over_budget) > 100
        assert still_serves(server, client)


def test_bulk_replies_do_not_delay_a_heartbeat() -> None:
    def reply(message: Message) -> Message | None:
        return bulk(1, Payload(data)) if isinstance(message, MetadataUpdate) else answer_beats(message)

    data = bytes(MIB)
    with start(Mailbox(reply), bind=ANY_PORT) as server, start(Mailbox(lambda m: bulk(1, None))) as greedy:
        greedy.say(server.broker, bulk(1, None), times=8)  # always eight replies of 1 MiB on their way
        with start() as client:
            overtaken = []  # the bulk replies that arrive while a heartbeat is answered
            for number in range(100):
                greedy.box.hear()
                before = greedy.box.heard.qsize()
                client.ask(server.broker, number)
                overtaken.append(greedy.box.heard.qsize() - before)
    assert statistics.median(overtaken) <= 8, "no more than were under way"
    assert sorted(overtaken)[-5] <= 24


# --- Death ---

CHILD = """
import sys
sys.path.insert(0, sys.argv[1])
from support.shells import *
from barnabas.transport.node_loop import NodeLoop
box = Mailbox(answer_beats)
disk = MemoryDisk(Random(1))
def say(shell):
    print(shell.endpoint, flush=True)
NodeLoop(lambda endpoint: Node(endpoint, 77, disk, Random(1), {"broker": box}), bind=ANY_PORT, on_start=say).run()
"""


@contextmanager
def child() -> Iterator[tuple[subprocess.Popen[str], str]]:
    """Start a node in its own process. Return its endpoint."""
    here = str(Path(__file__).parents[2])
    with subprocess.Popen([sys.executable, "-c", CHILD, here], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            yield process, process.stdout.readline().strip()
        finally:
            process.kill()


def test_kill_9_of_a_peer_is_noticed() -> None:
    with child() as (process, endpoint), start(watch=[endpoint]) as watcher:
        watcher.ask(Address(f"{endpoint}/broker"))
        process.kill()
        sender, message = watcher.box.hear()
        assert isinstance(message, PeerGone)
        assert (sender, message.node, message.incarnation) == ("local", endpoint, 77)


def test_a_watched_peer_is_watched_without_ever_being_asked() -> None:
    with child() as (process, endpoint), start() as watcher:
        watcher.do(lambda ctx: watcher.shell.watch(endpoint))
        # when it has answered this request, the first connection certainly exists
        with start(watch=[endpoint]) as other:
            other.ask(Address(f"{endpoint}/broker"))
        watcher.ask(Address(f"{endpoint}/broker"))
        process.kill()
        assert watcher.box.hear_only(PeerGone)[1].node == endpoint


def test_a_connection_that_comes_back_is_told() -> None:
    with start() as watcher:
        with start(bind=ANY_PORT) as server:
            endpoint = server.endpoint
            watcher.do(lambda ctx: watcher.shell.watch(endpoint))
            watcher.ask(server.broker)
        assert watcher.box.hear_only(PeerGone)[1].node == endpoint
        with start(bind=endpoint):
            assert watcher.box.hear_only(PeerBack)[1].node == endpoint


def test_a_pause_is_no_death() -> None:
    with child() as (process, endpoint), start(watch=[endpoint]) as watcher:
        there = Address(f"{endpoint}/broker")
        watcher.ask(there)
        process.send_signal(signal.SIGSTOP)
        watcher.say(there, beat(2))
        watcher.do(lambda ctx: ctx.set_timer(Later(), 300))
        watcher.box.timers.get(timeout=LIMIT)
        process.send_signal(signal.SIGCONT)
        assert watcher.box.hear()[1] == HeartbeatReply(2, ErrorCode.NONE)


def test_closing_or_unwatching_gives_no_false_hint() -> None:
    with start(bind=ANY_PORT) as server, start(watch=[server.endpoint]) as watcher:
        watcher.ask(server.broker)
        watcher.look(lambda ctx: watcher.shell.unwatch(server.endpoint))
        server.end()
        watcher.do(lambda ctx: ctx.set_timer(Later(), int(5_000 * KNOCK_EVERY)))
        watcher.box.timers.get(timeout=LIMIT)
        assert watcher.box.heard.empty()


def knock(listener: socket.socket | None, endpoint: str, accepts: int = 0) -> bool:
    async def run() -> bool:
        async def stop_listening() -> None:
            for _ in range(accepts):
                accepted, _ = await asyncio.get_running_loop().sock_accept(listener)
                accepted.close()
            listener.close()

        task = asyncio.create_task(stop_listening()) if listener is not None and accepts else None
        gone = await is_gone(endpoint, lambda: True)
        if task is not None:
            await task
        return gone

    return asyncio.run(run())


def listening() -> tuple[socket.socket, str]:
    listener = socket.create_server(("127.0.0.1", 0))
    listener.setblocking(False)
    return listener, f"tcp://127.0.0.1:{listener.getsockname()[1]}"


def test_whoever_listens_is_not_gone() -> None:
    listener, endpoint = listening()
    with listener:
        assert not knock(listener, endpoint)


def test_whoever_refuses_twice_is_gone() -> None:
    listener, endpoint = listening()
    listener.close()
    assert knock(None, endpoint)


def test_the_proof_of_a_death_waits_for_at_most_25_ms(monkeypatch: pytest.MonkeyPatch) -> None:
    waits: list[float] = []

    async def note(seconds: float) -> None:
        waits.append(seconds)

    monkeypatch.setattr(asyncio, "sleep", note)
    listener, endpoint = listening()
    listener.close()
    assert knock(None, endpoint)
    assert 0 < sum(waits) <= 0.025


@pytest.mark.parametrize("accepts", [1, 2])
def test_the_dying_may_still_accept(accepts: int) -> None:
    listener, endpoint = listening()
    assert knock(listener, endpoint, accepts=accepts)


def test_a_connection_that_drops_during_a_probe_repeats_it(monkeypatch: pytest.MonkeyPatch) -> None:
    """The first probe proves nothing. It lasts until ZeroMQ has connected to a dying process, and that has ended."""
    dropped, probes, read = asyncio.Event(), [], SocketMonitor.read

    def noted(monitor: SocketMonitor) -> list[SocketEvent]:
        events = read(monitor)
        if probes and any(each.event == zmq.EVENT_DISCONNECTED for each in events):
            dropped.set()
        return events

    async def probe(endpoint: str, still_away: Callable[[], bool]) -> bool:
        probes.append(endpoint)
        if len(probes) > 1:
            return await is_gone(endpoint, still_away)
        await dropped.wait()
        return False

    monkeypatch.setattr(failure_detector, "is_gone", probe)
    with start() as watcher:
        with start(bind=ANY_PORT) as server:
            watcher.do(lambda ctx: watcher.shell.watch(server.endpoint))
            watcher.ask(server.broker)
        assert eventually(lambda: probes)
        watcher.look(lambda ctx: monkeypatch.setattr(SocketMonitor, "read", noted))
        with socket.create_server(host_and_port(server.endpoint)) as dying:
            dying.settimeout(LIMIT)
            connection, _ = dying.accept()
        connection.close()
        assert watcher.box.hear_only(PeerGone)[1].node == server.endpoint


def test_a_peer_that_has_come_back_is_not_gone() -> None:
    listener, endpoint = listening()
    listener.close()
    assert not asyncio.run(is_gone(endpoint, lambda: False))
