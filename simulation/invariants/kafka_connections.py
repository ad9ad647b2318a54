"""Checks the connections of Kafka clients.

K1   Each Produce request with acks=0 that the listener has read reaches the broker, also if the client closes at once.
     Only a connection that the listener itself closes, or whose session has expired, may lose requests.
K2   No client gets an error after which the real client gives up. The models in `kafka_clients` check this.
"""

from __future__ import annotations

from collections import Counter

from ...actors.messages.envelope import Envelope, RouteGone
from ...actors.messages.produce import Produce
from ...transport.kafka.codec import read_header, read_request
from ...transport.kafka.connection import PRODUCE
from ..oracle import Checker
from ..world import World
from ..world.listeners import SimulatedListener


class KafkaConnectionsChecker(Checker):
    """Compares the bytes of each connection that has ended with the messages that the broker got."""

    hears = (Produce, RouteGone)

    def __init__(self) -> None:
        self._produced: Counter[tuple[str, str]] = Counter()  # by broker and route

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        body, listener = envelope.body, world.hosts[target].listener
        if type(body) is Produce and body.kafka_client:
            self._produced[target, f"@{envelope.sender.rpartition('/')[0]}"] += 1
        elif type(body) is RouteGone and isinstance(listener, SimulatedListener):
            stream, got = listener.streams[body.route], self._produced.pop((target, body.route), 0)
            login = stream.connection.session.login
            expired = login is not None and listener.time() >= login.valid_until
            if not stream.connection.cut and not expired and (read := _writes_without_acks(bytes(stream.received))):
                self.premise("K1")
                if got != read:
                    client = stream.connection.session.host
                    self.violated("K1", f"{target} read {read} requests with acks=0 from {client}, and handled {got}")


def _writes_without_acks(data: bytes) -> int:
    """Count the whole Produce requests in the bytes of a client, if they have acks=0."""
    count, at = 0, 0
    while at + 4 <= len(data) and (end := at + 4 + int.from_bytes(data[at : at + 4])) <= len(data):
        frame, at = memoryview(data)[at + 4 : end], end
        if frame[:2] == PRODUCE:
            if not count and read_request(*read_header(frame)).acks != 0:
                return 0
            count += 1
    return count
