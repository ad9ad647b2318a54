"""The topic of a registry that knows only Kafka's port of the brokers, and may share the topic with others of its kind.

They need no leader, because the broker appends a change only at the offset that its registry has read up to. This
offset is the epoch of a producer id that all of them use, and each batch has the sequence 0. A broker takes one such
batch for each epoch, and none of an earlier epoch (KIP-98). So of two changes that were decided on the same state, only
one reaches the topic, however long the other one is under way. The registry that has lost runs its call again.

The broker forgets the producer after `producer.id.expiration.ms` without a change, and other registries do not use it.
Then the rule in `subjects.py` still holds: the first record for an id counts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import NamedTuple

from ..actors.errors import ErrorCode
from ..client.errors import BarnabasError
from ..storage.records.batch import Record, decode_batch, encode_batch, iter_headers
from ..storage.records.errors import InvalidBatch
from ..transport.clock import monotonic, wall_ns
from ..transport.kafka.messages.create_topics import CreatableTopic, CreatableTopicConfig, CreateTopicsRequest
from ..transport.kafka.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from ..transport.kafka.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from ..transport.kafka.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from ..transport.kafka.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponseTopic
from ..transport.kafka.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from . import records
from .errors import Code, RegistryError
from .kafka_link import KafkaLink, Login
from .schema_log import CONFIGS, TOPIC, SchemaLog, Unusable, check_topic

PAUSE_S = 0.25  # after a failure
CATCH_UP_S = 1.0  # then a call is answered from what was read
BROKERS_S = 10.0  # a new topic waits so long for the other brokers of the bootstrap servers
WAIT_MS = 2_000  # of a broker, for records or for its followers
FETCH_BYTES = 1 << 20
EPOCHS = 1 << 14  # for one producer id; an epoch has 15 bits
EARLIEST, LATEST = -2, -1
_TOPIC_RESOURCE = 2
_Pairs = list[tuple[bytes | None, bytes | None]]
_TAKEN = (ErrorCode.INVALID_PRODUCER_EPOCH, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER)
_GONE = (ErrorCode.UNKNOWN_TOPIC_ID, ErrorCode.OFFSET_OUT_OF_RANGE)


class Store(NamedTuple):
    """Where the schemas are, and what a new topic begins with."""

    servers: tuple[str, ...]
    login: Login = Login()
    topic: str = TOPIC
    replication: int = 3  # or one replica for each broker, if they are fewer
    level: records.Level = "BACKWARD"  # while no record sets one


class _Overtaken(RegistryError):
    """Another record has got the offset of this change, which was not stored."""


class SharedLog(SchemaLog):
    """`say` gets a sentence if a new topic has fewer replicas than wanted."""

    def __init__(self, store: Store, say: Callable[[str], None]) -> None:
        super().__init__("", store.replication)
        self._store, self._say = store, say
        self._reading, self._writing, self._asking = (KafkaLink(store.login) for _ in range(3))
        self._brokers: dict[int, str] = {}
        self._leader, self._leader_epoch, self._topic_id = "", -1, b""
        self._create_at = float("inf")  # even with fewer brokers
        self._following = False  # the last fetch has succeeded
        self._decided_at = (self.subjects, 0)  # the reading and the offset on which the next write was decided
        self._reserved: list[records.Change] = []
        self._echo: _Pairs | None = None  # read during a write; None: there is none

    # --- The topic

    async def follow(self) -> None:
        try:
            await super().follow()
        finally:
            for link in (self._reading, self._writing, self._asking):
                link.close()

    async def _prepare_topic(self) -> None:
        if self.obstacle:
            await asyncio.sleep(PAUSE_S)
        place, topic = await self._describe()
        if topic.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            await self._create(place)
            place, topic = await self._describe()
        self._find_leader(topic)
        wanted = DescribeConfigsResource(_TOPIC_RESOURCE, self._store.topic, ["cleanup.policy"])
        [result] = (await self._reading.ask(place, DescribeConfigsRequest([wanted]))).results
        self._check("described", result.error_code, result.error_message)
        check_topic(self._store.topic, len(topic.partitions), next((each.value for each in result.configs), None))
        self._topic_id = topic.topic_id

    async def _describe(self) -> tuple[str, MetadataResponseTopic]:
        """Return the first broker that answers, and what it knows of the topic. A failed leader is asked last."""
        request = MetadataRequest([MetadataRequestTopic(name=self._store.topic)], allow_auto_topic_creation=False)
        places, troubles = dict.fromkeys([*self._store.servers, *self._brokers.values()]), []
        for place in sorted(places, key=lambda place: place == self._leader):
            try:
                answer = await self._reading.ask(place, request)
            except BarnabasError as error:
                troubles.append(str(error))
            else:
                self._brokers = {each.node_id: f"{each.host}:{each.port}" for each in answer.brokers}
                self.cluster_id = answer.cluster_id or ""
                return place, answer.topics[0]
        raise BarnabasError("; ".join(troubles))

    async def _create(self, place: str) -> None:
        name, replicas = self._store.topic, min(self._replication, len(self._brokers))
        self._create_at = min(self._create_at, monotonic() + BROKERS_S)
        if replicas < min(self._replication, len(self._store.servers)) and monotonic() < self._create_at:
            raise BarnabasError(f"more brokers may start, and get replicas of the new topic {name}")
        for unknown in ("", "durability"):  # Apache Kafka refuses this config
            configs = [CreatableTopicConfig(key, value) for key, value in CONFIGS.items() if key != unknown]
            request = CreateTopicsRequest([CreatableTopic(name, 1, replicas, configs=configs)], WAIT_MS)
            [result] = (await self._reading.ask(place, request)).topics
            if result.error_code != ErrorCode.INVALID_CONFIG:
                break
        if result.error_code != ErrorCode.TOPIC_ALREADY_EXISTS:
            self._check("created", result.error_code, result.error_message)
            if replicas < self._replication:
                self._say(f"the new topic {name} has {replicas} of {self._replication} replicas, one for each broker")

    def _find_leader(self, topic: MetadataResponseTopic) -> None:
        self._check("found", topic.error_code)
        first = next((each for each in topic.partitions if each.partition_index == 0), None)
        if first is None or first.leader_id not in self._brokers:
            raise BarnabasError(f"the topic {self._store.topic} has no leader")
        self._leader, self._leader_epoch = self._brokers[first.leader_id], first.leader_epoch

    def _check(self, done: str, number: int, reason: str | None = None) -> None:
        """Raise BarnabasError for an error code."""
        if number:
            code = next((each for each in ErrorCode if each == number), ErrorCode.UNKNOWN_SERVER_ERROR)
            sentence = f"the topic {self._store.topic} cannot be {done}: {(reason or code.name).removesuffix('.')}"
            raise (Unusable if code in _GONE else BarnabasError)(sentence, code)

    # --- Reading

    async def _read(self) -> None:
        highest_ids = self.subjects.highest_ids  # clients remember ids, even if the topic was deleted
        self._begin_reading()
        self.subjects.default_level, self.subjects.highest_ids = self._store.level, highest_ids
        self._position, end = await self._offset(EARLIEST), await self._offset(LATEST)
        while self._position < end:
            await self._fetch()
        if self._must_read_again():
            return
        self.obstacle, self._following = "", True
        self.loaded.set()
        while True:
            try:
                if not self._following:
                    await asyncio.sleep(PAUSE_S)
                    await self._reconnect()
                await self._fetch()
            except Unusable:
                raise
            except BarnabasError as error:  # schemas are still served while the brokers are away
                self.obstacle, self._following = str(error), False

    async def _reconnect(self) -> None:
        _, topic = await self._describe()
        if topic.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise Unusable(f"the topic {self._store.topic} was deleted")
        self._find_leader(topic)
        await self._offset(LATEST)  # a new leader refuses this until it knows what is committed
        self.obstacle, self._following = "", True

    async def _offset(self, which: int) -> int:
        request = ListOffsetsRequest(-1, 0, [ListOffsetsTopic(self._store.topic, [ListOffsetsPartition(0, -1, which)])])
        [found] = (await self._asking.ask(self._leader, request)).topics[0].partitions
        self._check("read", found.error_code)
        return int(found.offset)

    async def _fetch(self) -> None:
        """Name the leader's epoch. Otherwise a broker of Apache Kafka goes on answering as a follower (KIP-392)."""
        partition = FetchPartition(0, self._leader_epoch, self._position, partition_max_bytes=FETCH_BYTES)
        topics = [FetchTopic(topic_id=self._topic_id, partitions=[partition])]
        answer = await self._reading.ask(self._leader, FetchRequest(max_wait_ms=WAIT_MS, min_bytes=1, topics=topics))
        self._check("read", answer.error_code)
        for found in (each for topic in answer.responses for each in topic.partitions):  # none if a quota is exceeded
            self._check("read", found.error_code)
            try:
                self._take(memoryview(found.records or b""))
            except InvalidBatch as error:
                if self._position == partition.fetch_offset:  # Apache Kafka may cut any batch but the first
                    raise BarnabasError(f"the topic {self._store.topic} cannot be read: {error}") from None
        self._progress.set()

    def _take(self, batches: memoryview) -> None:
        for start, header in iter_headers(batches):
            for record in () if header.is_control else decode_batch(batches[start : start + header.size]):
                if record.offset >= self._position:
                    self._apply(record.key, record.value)
                    if self._echo is not None:
                        self._echo.append((record.key, record.value))
            self._position = header.next_offset

    async def _await_progress(self) -> None:
        self._progress.clear()
        await self._progress.wait()

    # --- Changes

    async def answer(self, call: Callable[[], Awaitable[object]]) -> object:
        """Read to the end first, so that a client finds here what another registry has just confirmed. Otherwise
        never say that something does not exist: a consumer would give up its record.
        """
        while True:
            current = self._following and await self._catch_up()
            await self.loaded.wait()
            try:
                return await call()
            except _Overtaken:
                pass
            except RegistryError as error:
                if current or error.status != 404:
                    raise
                if not self._following:
                    sentence = f"The registry may lack the newest changes: {self.obstacle}"
                    raise RegistryError(Code.UNAVAILABLE, sentence) from None
                await asyncio.sleep(PAUSE_S)

    async def _catch_up(self) -> bool:
        with suppress(BarnabasError, TimeoutError):
            async with asyncio.timeout(CATCH_UP_S):
                end = await self._offset(LATEST)
                while self._position < end:
                    await self._await_progress()
                return True
        return False

    def begin_turn(self) -> None:
        self._decided_at, self._reserved = (self.subjects, self._position), []

    async def reserve(self, changes: Sequence[records.Change]) -> None:
        self._reserved += changes

    async def write(self, changes: Sequence[records.Change]) -> None:
        """Write all records or none. The same batch may be sent again and again: only one gets the offset."""
        pairs = [records.encode(*change) for change in (*self._reserved, *changes)]
        subjects, offset = self._decided_at
        echo: _Pairs = []
        self._echo, self._reserved, self.unsettled = echo, [], True
        try:
            while self.loaded.is_set() and (self.subjects, self._position) == (subjects, offset):
                await self._offer(pairs, offset)
                with suppress(TimeoutError):
                    async with asyncio.timeout(PAUSE_S):
                        while self._position == offset:
                            await self._await_progress()
        finally:
            self._echo = None
        self.unsettled = False
        if self.subjects is not subjects or echo[: len(pairs)] != pairs:
            raise _Overtaken(Code.UNAVAILABLE, "Another registry has changed the topic: try again.")
        self._decided_at = (subjects, offset + len(pairs))
        if self._following:
            self.obstacle = ""

    async def _offer(self, pairs: Sequence[tuple[bytes, bytes | None]], offset: int) -> None:
        """Send the batch for this offset. Only the topic tells whether it has got it. Raises RegistryError."""
        own = 1 << 62 | int.from_bytes(self._topic_id[:5]) << 20  # above all given ids, and new for a new topic
        batch = encode_batch(
            [Record(*pair) for pair in pairs],
            timestamp=wall_ns() // 1_000_000,
            producer_id=own + offset // EPOCHS,
            producer_epoch=offset % EPOCHS,
            base_sequence=0,
        )
        request = ProduceRequest(
            None, -1, WAIT_MS, [TopicProduceData(self._store.topic, [PartitionProduceData(0, batch)])]
        )
        try:
            [result] = (await self._writing.ask(self._leader, request)).responses[0].partition_responses
            self._check("written", 0 if result.error_code in _TAKEN else result.error_code, result.error_message)
        except BarnabasError as error:
            self.obstacle = str(error)
            if error.code is not ErrorCode.NONE and not error.code.retriable:
                raise RegistryError(Code.STORE_FAILED, f"The change could not be stored: {error}") from None
