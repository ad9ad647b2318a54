"""The base of all models: coroutines in simulated time, connections with timeouts, and the metadata of the cluster.

A conversation is a coroutine that awaits `ask` and `sleep`. It ends with the process of its host. A new conversation,
such as that with a transaction coordinator, needs only a coroutine and `find_coordinator`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Coroutine, Generator, Iterable, Sequence
from math import inf
from typing import Any, NamedTuple, NoReturn, TypeVar

from ...actors.errors import ErrorCode
from ...actors.kernel import Actor, Context
from ...transport.kafka.api_keys import APIS
from ...transport.kafka.codec import Header, read_response, write_request
from ...transport.kafka.login.account import Account
from ...transport.kafka.messages.find_coordinator import FindCoordinatorRequest
from ...transport.kafka.messages.metadata import MetadataRequest, MetadataRequestTopic
from ...transport.kafka.messages.sasl_authenticate import SaslAuthenticateRequest
from ...transport.kafka.messages.sasl_handshake import SaslHandshakeRequest
from ...transport.kafka.wire import Schema
from ..oracle import Violation
from ..world import Micros, World
from .libraries import Library

T = TypeVar("T")
Place = tuple[str, int]
"""A topic, and the index of a partition."""

BACKOFF_MS = 100
RENEW_AT = 0.85  # of the lifetime of a session, as in the Java client

NO_COORDINATOR = (
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
)

_APIS = {f"{api.name}Request": api for api in APIS.values()}


class Setup(NamedTuple):
    """The surroundings and the configuration of one model."""

    world: World
    host: str
    bootstrap: Sequence[str]
    library: Library
    timeout_ms: int  # `request.timeout.ms`
    account: Account | None = None  # None: the brokers demand no login


class Future:
    """A result that one coroutine awaits. Only the first result counts."""

    def __init__(self) -> None:
        self.waiting: Coroutine[Future, Any, object] | None = None

    def __await__(self) -> Generator[Future, Any, Any]:
        return (yield self)

    def resolve(self, result: object = None) -> None:
        waiting, self.waiting = self.waiting, None
        if waiting is not None:
            spawn(waiting, result)


def spawn(coroutine: Coroutine[Any, Any, object], result: object = None) -> None:
    """Run a coroutine until it waits."""
    try:
        coroutine.send(result).waiting = coroutine
    except StopIteration:
        return


class BrokerConnection:
    """A connection to one broker. When it ends or a request times out, all its requests get None."""

    def __init__(self, setup: Setup, broker: str, detours: dict[str, Micros]) -> None:
        self._setup, self._world, self._detours = setup, setup.world, detours
        self.stream = setup.world.streams.connect(setup.host, broker, self)
        self.in_flight: deque[tuple[Header, Micros, Future]] = deque()  # with their deadlines
        self._received = bytearray()
        self._correlation = 0
        self._watched = False

    def tell(self, request: Schema) -> Header:
        """Send a request, and expect no response."""
        api = _APIS[type(request).__name__]
        self._correlation += 1
        header = Header(
            api, self._setup.library.versions.get(api.name, api.newest), self._correlation, self._setup.host
        )
        self._write(header, request)
        return header

    def _write(self, header: Header, request: Schema) -> None:
        self.stream.write(b"".join(write_request(header, request)))

    def close(self) -> None:
        """Close the connection. The requests that were sent still arrive."""
        self.stream.close()

    def ask(self, request: Schema, wait_ms: int = 0) -> Future:
        """Send a request that the broker may hold for `wait_ms`. Await the result at once."""
        response = Future()
        deadline = self._world.now + 1000 * (wait_ms + self._setup.timeout_ms)
        detour = self._detours.pop(_APIS[type(request).__name__].name, None)
        self.stream.detour += detour or 0
        self.in_flight.append((self.tell(request), deadline, response))
        if detour is not None:
            self.stream.detour += 1000 * self._setup.timeout_ms  # the broker learns late that the client is gone
            self.stream.close()
        if not self._watched:
            self._watch()
        return response

    def _watch(self) -> None:
        self._watched = bool(self.in_flight) and not self.stream.is_closing()
        if not self._watched:
            return
        left = self.in_flight[0][1] - self._world.now
        if left <= 0:
            self.stream.abort()
        else:
            self._world.later(self.stream.host, min(left, 1000 * self._setup.timeout_ms), self._watch)

    def data_received(self, data: bytes) -> None:
        received = self._received
        received += data
        while len(received) >= 4 and len(received) >= (end := 4 + int.from_bytes(received[:4])):
            frame = bytes(received[4:end])
            del received[:end]
            header, _, response = self.in_flight.popleft()
            response.resolve(read_response(header, memoryview(frame)))

    def connection_lost(self) -> None:
        while self.in_flight:
            self.in_flight.popleft()[2].resolve(None)

    def pause_writing(self) -> None:
        """Requests wait in the stream."""

    def resume_writing(self) -> None:
        """Requests wait in the stream."""


class SaslConnection(BrokerConnection):
    """Logs in before its first request, and again before a request near the end of the session (KIP-368). Requests wait
    meanwhile. After a refusal the connection ends, and the model tries again as after any other end.
    """

    def __init__(self, setup: Setup, broker: str, detours: dict[str, Micros]) -> None:
        super().__init__(setup, broker, detours)
        self._renew_at: float = 0
        self._held: list[tuple[Header, Schema]] = []  # not empty during a login
        self._closes = False  # after the login

    def _write(self, header: Header, request: Schema) -> None:
        if not self._held and self._world.now < self._renew_at:
            super()._write(header, request)
            return
        self._held.append((header, request))
        if len(self._held) == 1:
            spawn(self._log_in())

    def close(self) -> None:
        self._closes = True
        if not self._held:
            super().close()

    async def _log_in(self) -> None:
        account = self._setup.account
        assert account is not None, "a model without an account has plain connections"
        tokens = account.tokens(f"{self._setup.host}-{self._world.now}")
        token, response = next(tokens), await self._ask_ahead(SaslHandshakeRequest(account.mechanism))
        while token is not None and response is not None and not response.error_code:
            response = await self._ask_ahead(SaslAuthenticateRequest(token))
            if response is not None and not response.error_code:
                token = tokens.send(bytes(response.auth_bytes))
        if token is not None:
            self.stream.close()
            return
        self._renew_at = self._world.now + RENEW_AT * 1000 * (response.session_lifetime_ms or inf)
        held, self._held = self._held, []
        for each in held:
            super()._write(*each)
        if self._closes:
            self.close()

    def _ask_ahead(self, request: Schema) -> Future:
        """Send a request of SASL. Its response comes before those of the requests that wait."""
        api, response = _APIS[type(request).__name__], Future()
        header, first_held = Header(api, api.newest, 0, self._setup.host), self._held[0][0].correlation
        sent = sum(asked.correlation < first_held for asked, _, _ in self.in_flight)
        self.in_flight.insert(sent, (header, self._world.now + 1000 * self._setup.timeout_ms, response))
        super()._write(header, request)
        if not self._watched:
            self._watch()
        return response


class Topic(NamedTuple):
    """A client's metadata of a topic."""

    id: bytes
    partitions: int


class KafkaClient(Actor):
    """One process of a client."""

    def __init__(self, setup: Setup) -> None:
        self.setup, self.world, self.library = setup, setup.world, setup.library
        self.host = setup.world.hosts[setup.host]
        self.connections: dict[tuple[str, str], BrokerConnection] = {}  # by broker and purpose
        # By API: its next request is late by this time. The client gives the connection up at once, as after a timeout.
        self.detours: dict[str, Micros] = {}
        self.wanted: dict[str, None] = {}  # the topics in Metadata requests
        self.topics: dict[str, Topic] = {}
        self._leaders: dict[Place, tuple[int, int]] = {}  # broker id and leader epoch
        self._brokers: dict[int, str] = {}
        self._refreshing = False

    def on_start(self, ctx: Context) -> None:
        self.random = ctx.random

    def proceed(self) -> None:
        """Send what has become possible. Called after each attempt to get metadata."""

    def give_up(self, what: str, error: int, promise: str = "K2") -> NoReturn:
        """End the run, because the real client would pass this error to its application."""
        sentence = f"{self.setup.host} got {ErrorCode(error).name} for {what}"
        raise Violation(promise, sentence, self.world.now, self.world.steps)

    def sleep(self, ms: int) -> Future:
        """Return a future that ends after this time, unless it is resolved before."""
        over = Future()
        self.world.later(self.host, 1000 * ms, over.resolve)
        return over

    # --- Connections ---

    def connection(self, broker: str, purpose: str = "") -> BrokerConnection:
        """Return the connection to a broker, and open it if necessary. Coordinators have connections of their own."""
        found = self.connections.get((broker, purpose))
        if found is None or found.stream.is_closing():
            kind = BrokerConnection if self.setup.account is None else SaslConnection
            found = self.connections[broker, purpose] = kind(self.setup, broker, self.detours)
        return found

    def disconnect(self) -> None:
        """Close all connections. The bytes that were written still arrive."""
        for connection in self.connections.values():
            connection.close()

    def stall(self, duration: Micros) -> None:
        """Read no responses for a while."""
        for connection in self.connections.values():
            connection.stream.pause_reading()
            self.world.later(self.host, duration, connection.stream.resume_reading)

    def any_broker(self) -> BrokerConnection:
        return self.connection(self.random.choice(self.setup.bootstrap))

    async def find_coordinator(self, key: str, key_type: int = 0) -> str:
        """Return the broker that coordinates a group, or a key of another type."""
        while True:
            response = await self.any_broker().ask(FindCoordinatorRequest(key_type=key_type, coordinator_keys=[key]))
            if response is not None:
                [found] = response.coordinators
                if not found.error_code:
                    return str(found.host)
                if found.error_code not in NO_COORDINATOR:
                    self.give_up("FindCoordinator", found.error_code)
            await self.sleep(BACKOFF_MS)

    # --- Metadata ---

    def leader(self, place: Place) -> str | None:
        """Return the leader of a partition. If none is known, ask for metadata and return None."""
        leader = self._brokers.get(self._leaders.get(place, (-1, -1))[0])
        if leader is None:
            self.wanted[place[0]] = None
            self.refresh()
        return leader

    def leader_epoch(self, place: Place) -> int:
        return self._leaders.get(place, (-1, -1))[1]

    def learn(self, place: Place, leader: int, epoch: int) -> None:
        """Note a leader, unless a newer one is known (KIP-320)."""
        if epoch >= self._leaders.get(place, (-1, 0))[1]:
            self._leaders[place] = (leader, epoch)

    def refresh(self) -> None:
        """Ask for metadata, unless this has just been done."""
        if not self._refreshing:
            self._refreshing = True
            spawn(self._refresh())

    async def _refresh(self) -> None:
        topics = [MetadataRequestTopic(name=name) for name in self.wanted]
        response = await self.any_broker().ask(MetadataRequest(topics, allow_auto_topic_creation=False))
        if response is not None:
            self._brokers.update((broker.node_id, broker.host) for broker in response.brokers)
            for topic in response.topics:
                if len(topic.partitions) > self.topics.get(topic.name, Topic(b"", 0)).partitions:
                    self.topics[topic.name] = Topic(topic.topic_id, len(topic.partitions))
                for partition in topic.partitions:
                    self.learn((topic.name, partition.partition_index), partition.leader_id, partition.leader_epoch)
            self.proceed()
        await self.sleep(BACKOFF_MS)
        self._refreshing = False
        self.proceed()


def by_topic(items: Iterable[tuple[T, Any]]) -> list[tuple[T, list[Any]]]:
    """Group the entries of a request by their topics."""
    grouped: dict[T, list[Any]] = {}
    for topic, item in items:
        grouped.setdefault(topic, []).append(item)
    return list(grouped.items())
