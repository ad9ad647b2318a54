"""The topic `_schemas`: creates it, follows it, and writes to it. The state changes only by records that were read."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress

from ..client import AsyncAdmin, AsyncConsumer, AsyncProducer
from ..client.access import Bootstrap
from ..client.errors import BarnabasError, OffsetOutOfRange, TopicExists, UnknownTopic
from . import records
from .errors import Code, RegistryError
from .subjects import Subjects

TOPIC = "_schemas"
RECORD_BYTES = 16 << 20  # JSON may write one character of a schema as six
CONFIGS = {
    "cleanup.policy": "compact",
    "durability": "fsync",
    "max.message.bytes": str(2 * RECORD_BYTES),
    "message.timestamp.type": "LogAppendTime",
    "unclean.leader.election.enable": "false",
}
DELIVERY_MS = 30_000
RETRY_S = 0.05
PATIENCE_S = 2.0  # for one answer of the cluster


class Unusable(BarnabasError):
    """The topic exists, but cannot keep schemas, or is not the one that was read."""


def check_topic(name: str, partitions: int, policy: str | None) -> None:
    """Raise Unusable unless a topic with this `cleanup.policy` can keep schemas."""
    if partitions != 1:
        raise Unusable(f"the topic {name} has {partitions} partitions, expected one: delete it")
    if policy != "compact":
        advice = f"barnabas topic alter {name} --config cleanup.policy=compact"
        raise Unusable(f"the topic {name} would delete old schemas: run `{advice}`")


class SchemaLog:
    """`subjects` is complete while `loaded` is set. `replication` is for a new topic; -1: the cluster's default."""

    def __init__(self, bootstrap: Bootstrap, replication: int) -> None:
        self._bootstrap, self._replication = bootstrap, replication
        self.subjects = Subjects()
        self.cluster_id = ""  # for GET /v1/metadata/id
        self.loaded = asyncio.Event()
        self.obstacle = ""  # why the topic cannot be read or written; empty if it can
        self.unsettled = False  # the last write was not read back, and may still reach the topic
        self._producer: AsyncProducer | None = None
        self._position = 0
        self._overruled_before: dict[records.Key, records.Value | None] = {}  # in the last reading of the whole topic
        self._progress = asyncio.Event()

    async def follow(self) -> None:
        """Read the topic until this task is cancelled. If the topic was deleted, begin again."""
        while True:
            try:
                await self._prepare_topic()
                await self._read()
            except BarnabasError as error:
                self.obstacle = str(error)
            self.loaded.clear()
            self._progress.set()
            await asyncio.sleep(RETRY_S)

    async def _prepare_topic(self) -> None:
        async with AsyncAdmin(self._bootstrap) as admin:
            try:
                [topic] = await admin.describe_topics([TOPIC], timeout=PATIENCE_S)
            except UnknownTopic:
                with suppress(TopicExists):
                    await admin.create_topic(TOPIC, 1, self._replication, CONFIGS, PATIENCE_S)
                [topic] = await admin.describe_topics([TOPIC], timeout=PATIENCE_S)
        check_topic(TOPIC, len(topic.partitions), topic.configs.get("cleanup.policy"))

    async def _read(self) -> None:
        consumer = AsyncConsumer(self._bootstrap, assignments=[(TOPIC, 0)])
        self._producer = producer = AsyncProducer(
            self._bootstrap, linger_ms=0, max_record_bytes=RECORD_BYTES, delivery_timeout_ms=DELIVERY_MS
        )
        try:
            self._begin_reading()
            [end] = (await consumer.end_offsets([(TOPIC, 0)], timeout=PATIENCE_S)).values()
            while await consumer.position(TOPIC, 0) < end:
                await self._poll(consumer)
            if self._must_read_again():
                return
            self.obstacle = unreadable = ""
            self.loaded.set()
            while True:
                try:
                    await self._poll(consumer)
                    if self.obstacle == unreadable:
                        self.obstacle = ""
                except (UnknownTopic, OffsetOutOfRange, Unusable):
                    raise
                except BarnabasError as error:  # schemas are still served while the brokers are away
                    self.obstacle = unreadable = str(error)
                    await asyncio.sleep(RETRY_S)
        finally:
            try:
                await producer.close(0)
            finally:  # the end of the node's loop cancels this task a second time
                await consumer.close(0)

    def _begin_reading(self) -> None:
        self.subjects, self._position = Subjects(strict=self.subjects.strict), 0

    def _must_read_again(self) -> bool:
        """A record also looks late if a compaction has just removed the tombstone before it."""
        before, self._overruled_before = self._overruled_before, dict(self.subjects.overruled)
        return self.subjects.overruled not in ({}, before)

    async def _poll(self, consumer: AsyncConsumer) -> None:
        for record in await consumer.poll(PATIENCE_S, 2_000):
            if record.offset < self._position:
                raise Unusable(f"the topic {TOPIC} was created again")
            self._position = record.offset + 1
            self._apply(record.key, record.value)
        self._progress.set()

    def _apply(self, key: bytes | None, value: bytes | None) -> None:
        change = records.decode(key, value)
        if change is not None:
            self.subjects.apply(*change)

    # --- Changes. This log has one writer; `SharedLog` replaces these methods ---

    async def answer(self, call: Callable[[], Awaitable[object]]) -> object:
        """Run a call of the API."""
        return await call()

    def begin_turn(self) -> None:
        """Note that the next writes are decided on the present state."""

    async def reserve(self, changes: Sequence[records.Change]) -> None:
        """Store the highest id, at the latest together with the next write. Raises RegistryError."""
        await self.write(changes)

    async def write(self, changes: Sequence[records.Change]) -> None:
        """Write records, and return when they were read back. Raises RegistryError."""
        subjects, producer = self.subjects, self._producer
        assert producer is not None, "the topic was loaded"
        self.unsettled = True
        try:
            pairs = [records.encode(*change) for change in changes]
            written = await asyncio.gather(*await producer.send_many(TOPIC, pairs))
        except BarnabasError as error:
            self.obstacle = str(error)
            raise RegistryError(Code.STORE_FAILED, f"The change could not be stored: {error}") from None
        self.obstacle = ""
        end = max(place.offset for place in written) + 1
        while self._position < end and self.loaded.is_set() and self.subjects is subjects:
            self._progress.clear()
            await self._progress.wait()
        if not self.loaded.is_set() or self.subjects is not subjects:
            raise RegistryError(Code.UNAVAILABLE, f"The registry reads the topic {TOPIC} again: try again.")
        self.unsettled = False
