"""A model of Kafka's consumers without a group: one fetch at a time for each leader, and ListOffsets."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import msgspec

from ...actors.clients.commands import Assign, Failure, LookUp, Why
from ...actors.clients.consumer_callbacks import Chunk, ConsumerCallbacks
from ...actors.errors import ErrorCode
from ...actors.kernel import Address, Context, Message
from ...actors.messages.consume import EARLIEST
from ...storage.records.batch import decode_batch, iter_headers
from ...transport.kafka.messages.fetch import FetchPartition, FetchRequest, FetchTopic, PartitionData
from ...transport.kafka.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic
from .client import BACKOFF_MS, KafkaClient, Place, Setup, by_topic, spawn

MAX_WAIT_MS = 300

_REPEATED = (
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.UNKNOWN_TOPIC_ID,
    ErrorCode.LEADER_NOT_AVAILABLE,
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.FENCED_LEADER_EPOCH,
    ErrorCode.UNKNOWN_LEADER_EPOCH,
    ErrorCode.OFFSET_NOT_AVAILABLE,
    ErrorCode.KAFKA_STORAGE_ERROR,
)
"""Not OFFSET_OUT_OF_RANGE: a real consumer would jump to another offset."""

_ABORT_KEY = bytes(4)  # of a control record: version 0, type 0


class _Position(msgspec.Struct, eq=False):
    """An assigned partition."""

    place: Place
    generation: int
    offset: int  # negative: a timestamp of ListOffsets
    busy: bool = False  # a request is in flight, or the partition waits after an error


class KafkaConsumer(KafkaClient):
    """Takes `Assign` and `LookUp`."""

    def __init__(self, setup: Setup, callbacks: ConsumerCallbacks) -> None:
        super().__init__(setup)
        self._callbacks = callbacks
        self.positions: dict[Place, _Position] = {}
        self._fetching: set[str] = set()
        # Gets each partition of a response. None: the isolation level is `read_uncommitted`.
        self.read_committed: Callable[[Place, PartitionData], None] | None = None
        self.trimmed: set[str] = set()  # topics that lose records: it goes to their start if its position is gone

    @property
    def _isolation(self) -> int:
        return int(self.read_committed is not None)

    def on_start(self, ctx: Context) -> None:
        super().on_start(ctx)
        self._partition_bytes = ctx.random.choice((4_000, 1 << 20))

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case Assign(assignments):
                self.positions.clear()
                for each in assignments:
                    self.read((each.topic, each.partition), each.generation, each.start.offset)
                self.proceed()
            case LookUp(token, queries):
                spawn(self._look_up(token, {(topic, index): timestamp for topic, index, timestamp in queries}))

    def read(self, place: Place, generation: int, offset: int, *, paused: bool = False) -> None:
        """Add or replace a partition. Call `proceed` afterwards."""
        self.positions[place] = _Position(place, generation, offset, paused)

    def proceed(self) -> None:
        ready: dict[str, list[_Position]] = {}
        for position in self.positions.values():
            if position.busy or (leader := self.leader(position.place)) is None:
                continue
            if position.offset < 0:
                spawn(self._begin(position))
            elif leader not in self._fetching:
                ready.setdefault(leader, []).append(position)
        for leader, positions in ready.items():
            spawn(self._fetch(leader, positions))

    # --- Fetch ---

    async def _fetch(self, leader: str, positions: list[_Position]) -> None:
        self._fetching.add(leader)
        self.random.shuffle(positions)
        for position in positions:
            position.busy = True
        parts = by_topic((each.place[0], self._wanted(each)) for each in positions)
        topics = [FetchTopic(name, self.topics[name].id, partitions) for name, partitions in parts]
        request = FetchRequest(max_wait_ms=MAX_WAIT_MS, min_bytes=1, isolation_level=self._isolation, topics=topics)
        response = await self.connection(leader).ask(request, MAX_WAIT_MS)
        self._fetching.remove(leader)
        if response is not None and response.error_code:
            self.give_up("Fetch", response.error_code)
        names = {topic.id: name for name, topic in self.topics.items()}
        results = {
            (topic.topic or names[topic.topic_id], each.partition_index): each
            for topic in (() if response is None else response.responses)
            for each in topic.partitions
        }
        for position in positions:
            result = None if response is None else results[position.place]
            if result is not None and result.current_leader is not None:
                self.learn(position.place, result.current_leader.leader_id, result.current_leader.leader_epoch)
            gone = result is not None and result.error_code == ErrorCode.OFFSET_OUT_OF_RANGE
            if gone and position.place[0] in self.trimmed:
                position.offset = EARLIEST
                spawn(self._rest(position))
            elif self._failed(f"offset {position.offset}", position.place, result):
                spawn(self._rest(position))
            elif self.positions.get(position.place) is position:
                position.busy = False
                self._take(position, result)
        self.proceed()

    def _wanted(self, position: _Position) -> FetchPartition:
        place = position.place
        return FetchPartition(
            place[1], self.leader_epoch(place), position.offset, partition_max_bytes=self._partition_bytes
        )

    def _take(self, position: _Position, result: Any) -> None:  # noqa: ANN401
        chunk = Chunk(*position.place, position.generation, position.offset, result.high_watermark)
        records = result.records or b""
        if self.read_committed is not None:
            self.read_committed(position.place, result)
        coming = sorted(result.aborted_transactions or (), key=lambda aborted: -aborted.first_offset)
        hidden: set[int] = set()  # producer ids
        for at, header in iter_headers(records):
            batch = bytes(records[at : at + header.size])
            while coming and coming[-1].first_offset <= header.last_offset:
                hidden.add(coming.pop().producer_id)
            if header.is_control:
                if decode_batch(batch)[0].key == _ABORT_KEY:
                    hidden.discard(header.producer_id)
            elif not (header.is_transactional and header.producer_id in hidden):
                chunk.batches.append(batch)
            chunk.next = position.offset = header.next_offset
        if chunk.next != chunk.first:
            self._callbacks.fetched(chunk)

    def _failed(self, what: str, place: Place, result: Any) -> bool:  # noqa: ANN401  # None: no response
        """Return whether the request for a partition must be repeated."""
        if result is not None and not result.error_code:
            return False
        if result is not None and result.error_code not in _REPEATED:
            self.give_up(f"{what} of {place[0]}-{place[1]}", result.error_code)
        self.refresh()
        return True

    async def _rest(self, position: _Position) -> None:
        await self.sleep(BACKOFF_MS)
        position.busy = False
        self.proceed()

    # --- ListOffsets ---

    async def _begin(self, position: _Position) -> None:
        position.busy = True
        found = await self._list_offsets({position.place: position.offset})
        if not found:
            await self._rest(position)
            return
        position.offset, position.busy = found[position.place][0], False
        self._callbacks.progressed(*position.place, position.generation, position.offset, -1)
        self.proceed()

    async def _look_up(self, token: object, timestamps: dict[Place, int]) -> None:
        found = await self._list_offsets(timestamps)
        if len(found) == len(timestamps):
            self._callbacks.offsets(token, found)
        else:
            await self.sleep(BACKOFF_MS)
            self._callbacks.lookup_failed(token, Failure(Why.TIMED_OUT, "not all leaders answered"))

    async def _list_offsets(self, timestamps: dict[Place, int]) -> dict[Place, tuple[int, int]]:
        """Ask each leader once. Return the offsets and timestamps that were found."""
        found = {}
        for leader, places in by_topic((self.leader(place), place) for place in timestamps):
            if leader is None:
                continue
            asked = ((at[0], ListOffsetsPartition(at[1], self.leader_epoch(at), timestamps[at])) for at in places)
            request = ListOffsetsRequest(-1, self._isolation, [ListOffsetsTopic(*each) for each in by_topic(asked)])
            response = await self.connection(leader).ask(request, MAX_WAIT_MS)
            if response is None:
                self.refresh()
                continue
            for topic in response.topics:
                for each in topic.partitions:
                    place = (topic.name, each.partition_index)
                    if not self._failed("ListOffsets", place, each):
                        found[place] = (each.offset, each.timestamp)
        return found
