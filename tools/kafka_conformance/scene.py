"""Prepares the topics, records and groups that the requests of one API refer to, in the same way on both brokers."""

# ruff: noqa: C408  # the fields of requests read best as keywords

import secrets
import time
from collections.abc import Callable, Iterator
from functools import cache, cached_property
from typing import Any, get_args, get_type_hints

from principals import PASSWORD

from barnabas.bench.kafka_connection import BY_NAME, Closed, KafkaConnection
from barnabas.storage.records.batch import Record, encode_batch
from barnabas.transport.kafka.codec import messages

VALID, UNKNOWN, EMPTY, WRONG = REQUIRED = ("valid", "unknown name", "empty name", "wrong value")
"""The cases that every version of every API must have."""

Fields = dict[str, Any]
Cases = Iterator[tuple[str, Fields]]
"""The name of each case with the fields of its request. A request is answered before the next one is made."""

PREFIX = "conformance-"
TIMEOUT_MS = 15_000
PREPARATION_S = 120
UNKNOWN_ID = bytes(range(1, 17))
GROUP, TRANSACTION = 0, 1  # types of keys
NO_SUCH_ID = 105

COORDINATED = {
    *("JoinGroup", "SyncGroup", "Heartbeat", "LeaveGroup", "ConsumerGroupHeartbeat", "ConsumerGroupDescribe"),
    *("DescribeGroups", "DeleteGroups", "ListGroups", "OffsetCommit", "OffsetFetch", "OffsetDelete"),
    *("AddPartitionsToTxn", "AddOffsetsToTxn", "EndTxn", "TxnOffsetCommit", "DescribeTransactions", "ListTransactions"),
}
"""The APIs that clients send to the coordinator."""

_hints = cache(get_type_hints)


class Scene:
    """Connections to broker 1, which leads all topics of the scene, and to the coordinator of all groups and
    transactions. All names begin with `prefix`, so scenes do not disturb each other.
    """

    def __init__(self, address: str, coordinator: str) -> None:
        self._address, self._coordinator = address, coordinator
        self._connections: dict[str, KafkaConnection] = {}
        self._names = 0
        self.prefix = f"{PREFIX}{secrets.token_hex(4)}-"
        self.unknown = f"{self.prefix}unknown"
        self.now_ms = int(time.time() * 1000)

    def close(self) -> None:
        for connection in self._connections.values():
            connection.socket.close()

    def ask(self, api: str, version: int = -1, /, **fields: object) -> Any:  # noqa: ANN401  # one class per API
        """Return the response, or None if the broker closes the connection instead."""
        coordinated = api in COORDINATED or (api == "InitProducerId" and fields.get("transactional_id"))
        return self.ask_at(self._coordinator if coordinated else self._address, api, version, fields)

    def ask_at(self, place: str, api: str, version: int, fields: Fields, user: str = "") -> Any:  # noqa: ANN401
        """With a `user`, a new connection logs in first. A scene has only one user."""
        request = _build(_hints(messages(BY_NAME[api]).read_request)["return"], fields)
        if place not in self._connections:
            self._connections[place] = KafkaConnection(place)
            if user:
                self.ask_at(place, "SaslHandshake", -1, dict(mechanism="PLAIN"))
                answer = self.ask_at(place, "SaslAuthenticate", -1, dict(auth_bytes=f"\0{user}\0{PASSWORD}".encode()))
                assert not answer.error_code, f"{user} cannot log in: {answer}"
        try:
            return self._connections[place].ask(request, version)
        except Closed:
            self._connections.pop(place).socket.close()
            return None

    def until(self, done: Callable[[Any], object], api: str, place: str = "", /, **fields: object) -> Any:  # noqa: ANN401
        """Repeat a request until its response shows that an earlier change has taken effect. Without `place`, ask as
        `ask` does.
        """
        deadline = time.monotonic() + PREPARATION_S
        while not done(response := self.ask_at(place, api, -1, fields) if place else self.ask(api, **fields)):
            if time.monotonic() > deadline:
                raise TimeoutError(f"{api} is still answered with {response}")
            time.sleep(0.01)
        return response

    def new_name(self) -> str:
        self._names += 1
        return f"{self.prefix}new{self._names:03}"

    def names(self, valid: str) -> list[tuple[str, str]]:
        """Return the three required cases that differ only in a name."""
        return [(VALID, valid), (UNKNOWN, self.unknown), (EMPTY, "")]

    def new_topic(self, configs: dict[str, str] | None = None) -> str:
        """Create a topic with one partition, and wait until its leader serves and the coordinator knows it."""
        name = self.new_name()
        entries = [dict(name=key, value=value) for key, value in (configs or {}).items()]
        placed = dict(num_partitions=-1, replication_factor=-1, assignments=[dict(broker_ids=[1])])
        self.ask("CreateTopics", topics=[dict(name=name, configs=entries) | placed])
        end = [dict(name=name, partitions=[dict(timestamp=-1)])]
        self.until(lambda found: not found.topics[0].partitions[0].error_code, "ListOffsets", replica_id=-1, topics=end)
        named = dict(topics=[dict(name=name)], allow_auto_topic_creation=False)
        self.until(lambda found: not found.topics[0].error_code, "Metadata", self._coordinator, **named)
        return name

    @cached_property
    def topic(self) -> str:
        """A topic with one batch of three records, from an idempotent producer."""
        name = self.new_topic()
        records = self.batch(producer_id=self.new_producer(), producer_epoch=0, base_sequence=0)
        data = [dict(name=name, partition_data=[dict(records=records)])]
        self.ask("Produce", acks=-1, timeout_ms=TIMEOUT_MS, topic_data=data)
        return name

    @cached_property
    def compacted(self) -> str:
        return self.new_topic({"cleanup.policy": "compact"})

    def topic_id(self, name: str) -> bytes:
        """Return the id of a topic. The unknown name has an unknown id, and the empty name has zeros."""
        if name == self.unknown:
            return UNKNOWN_ID
        metadata = self.ask("Metadata", topics=[dict(name=name)], allow_auto_topic_creation=False)
        return bytes(metadata.topics[0].topic_id)

    def new_producer(self) -> int:
        answer = self.until(lambda given: not given.error_code, "InitProducerId", transactional_id=None)
        return int(answer.producer_id)

    def batch(self, **header: int) -> bytes:
        """Return a batch of three records, of which the second has no key."""
        records = [Record(b"k", b"a"), Record(None, b"b"), Record(b"k", b"c")]
        fields: dict[str, Any] = {"timestamp": self.now_ms, **header}
        return encode_batch(records, **fields)

    def await_coordinator(self) -> None:
        """Wait until the broker coordinates in all partitions of both internal topics."""
        names = [f"{self.prefix}{number}" for number in range(500)]
        self.find_coordinator(GROUP)
        groups = [dict(group_id=name) for name in names]
        self.until(lambda found: not any(group.error_code for group in found.groups), "OffsetFetch", groups=groups)
        self.find_coordinator(TRANSACTION)
        self.until(
            lambda found: all(state.error_code == NO_SUCH_ID for state in found.transaction_states),
            "DescribeTransactions",
            transactional_ids=names,
        )

    def find_coordinator(self, key_type: int) -> None:
        """Have the internal topic for groups or transactions created."""
        keys = dict(key_type=key_type, coordinator_keys=[self.unknown])
        self.until(lambda found: not found.coordinators[0].error_code, "FindCoordinator", **keys)


def _build(kind: Any, value: Any) -> Any:  # noqa: ANN401
    """Make a structure from nested dictionaries and lists. A field that it does not have raises KeyError."""
    if isinstance(value, list):
        return [_build(kind, element) for element in value]
    if not isinstance(value, dict):
        return value
    while arguments := get_args(kind):  # list[X] | None
        kind = arguments[0]
    return kind(**{name: _build(_hints(kind)[name], inner) for name, inner in value.items()})
