"""A model of Kafka's producers, with five requests in flight on each connection.

With acks=all it is idempotent. It repeats a batch until the batch is written, because `delivery.timeout.ms` is longer
than a run. So a correct cluster never tells it that its oldest batch is out of order: librdkafka would stop then, and
the Java client would begin a new epoch, in which it may write the batch twice.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import msgspec

from ...actors.clients.commands import Close, SendRecords
from ...actors.clients.producer_callbacks import ProducerCallbacks
from ...actors.errors import ErrorCode
from ...actors.kernel import Address, Context, Message, Millis
from ...storage.records.batch import encode_batch
from ...transport.kafka.messages.init_producer_id import InitProducerIdRequest
from ...transport.kafka.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from .client import BACKOFF_MS, NO_COORDINATOR, BrokerConnection, KafkaClient, Place, Setup, by_topic, spawn

IN_FLIGHT = 5

TIMESTAMP = Millis(0)
"""The time of all records. Clocks jump by years, and like Kafka a broker refuses records from its future."""


class Batch(msgspec.Struct, eq=False):
    """A batch without an outcome."""

    place: Place
    command: SendRecords
    number: int  # counts the batches of the partition
    sequence: int
    data: bytes = b""  # empty until the batch is sent
    at: BrokerConnection | None = None  # where its response is awaited
    oldest: bool = False  # all earlier batches had been acknowledged when it was last sent


class KafkaProducer(KafkaClient):
    """Each `SendRecords` becomes one batch. After `Close` it closes its connections when it has sent everything."""

    def __init__(self, setup: Setup, callbacks: ProducerCallbacks | None, acks: int, compression: int = 0) -> None:
        super().__init__(setup)
        self._callbacks = callbacks  # None: no application waits for acknowledgements
        self._transactional_id: str | None = None
        self._acks, self._compression = acks, compression
        self._identity = (-1, -1)  # producer id and epoch
        self._queues: dict[Place, list[Batch]] = {}
        self._next: dict[Place, tuple[int, int]] = {}  # the number and the sequence of the next batch
        self._resting: set[Place] = set()  # partitions that wait after an error
        self._closing = False

    def on_start(self, ctx: Context) -> None:
        super().on_start(ctx)
        if self._acks == -1 and self._transactional_id is None:
            spawn(self._get_id())

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        if isinstance(message, SendRecords):
            self._enqueue(message)
        self._closing = isinstance(message, Close)
        self.proceed()

    def _enqueue(self, command: SendRecords) -> None:
        place = (command.topic, command.partition)
        number, sequence = self._next.get(place, (0, 0))
        self._next[place] = (number + 1, sequence + len(command.records))
        self._queues.setdefault(place, []).append(Batch(place, command, number, sequence))

    async def _get_id(self) -> None:
        while (response := await self.any_broker().ask(InitProducerIdRequest(None))) is None or response.error_code:
            if response is not None and response.error_code not in NO_COORDINATOR:
                self.give_up("InitProducerId", response.error_code)
            await self.sleep(BACKOFF_MS)
        self._identity = (response.producer_id, response.producer_epoch)
        self.proceed()

    def proceed(self) -> None:
        if self._acks == -1 and self._identity[0] < 0:
            return
        while request := self._next_request():
            spawn(self._send(*request))
        if self._closing and not any(self._queues.values()):
            self._closing = False
            self.disconnect()

    def _next_request(self) -> tuple[str, list[Batch]] | None:
        """Return a leader whose connection has room, and the batches for one request."""
        ready: dict[str, list[Batch]] = {}
        for place, queue in self._queues.items():
            if queue and place not in self._resting and (leader := self.leader(place)):
                batch = self._next_batch(queue, self.connections.get((leader, "")))
                if batch is not None and len(self.connection(leader).in_flight) < IN_FLIGHT:
                    ready.setdefault(leader, []).append(batch)
        if not ready:
            return None
        leader, batches = next(iter(ready.items()))
        return leader, [self.random.choice(batches)] if self.library.one_batch_a_request else batches

    def _next_batch(self, queue: list[Batch], leader: BrokerConnection | None) -> Batch | None:
        # A broker recognises only the last five batches of a producer, and later ones may be acknowledged first.
        window = [batch for batch in queue[:IN_FLIGHT] if batch.number < queue[0].number + IN_FLIGHT]
        position = next((position for position, batch in enumerate(window) if batch.at is None), None)
        # A real client takes back all requests of a connection that has ended, before it sends on the next one.
        if position is None or any(batch.at and batch.at.stream.is_closing() for batch in window):
            return None
        batch = window[position]
        if self.library.drains:
            waits = any(later.at for later in window[position:]) or any(e.at is not leader for e in window[:position])
        else:
            waits = position > 0 and bool(batch.data)
        return None if waits else batch

    async def _send(self, leader: str, batches: Sequence[Batch]) -> None:
        connection = self.connection(leader)
        for batch in batches:
            batch.at, batch.oldest = connection, self._queues[batch.place][0] is batch
            batch.data = batch.data or self._encode(batch)
        topics = by_topic((batch.place[0], PartitionProduceData(batch.place[1], batch.data)) for batch in batches)
        data = [TopicProduceData(*each) for each in topics]
        request = ProduceRequest(self._transactional_id, self._acks, self.setup.timeout_ms, data)
        if self._acks == 0:
            if connection.tell(request).correlation == 1:
                self.refresh()  # perhaps the last connection was closed because the leader has changed
            for batch in batches:
                self._written(batch, -1)
            return
        response = await connection.ask(request)
        topic_responses = () if response is None else response.responses
        results = {(topic.name, each.index): each for topic in topic_responses for each in topic.partition_responses}
        for batch in batches:
            batch.at = None
            result = None if response is None else results[batch.place]
            if result is not None and not result.error_code:
                self._written(batch, result.base_offset)
            else:
                self._repeat(batch, result)
        self.proceed()

    def _encode(self, batch: Batch) -> bytes:
        producer, epoch = self._identity
        return encode_batch(
            batch.command.records,
            timestamp=TIMESTAMP,
            producer_id=producer,
            producer_epoch=epoch,
            base_sequence=batch.sequence if producer >= 0 else -1,
            transactional=self._transactional_id is not None,
            compression=self._compression,
        )

    def _written(self, batch: Batch, offset: int) -> None:
        self._queues[batch.place].remove(batch)
        if self._callbacks is not None:
            self._callbacks.acknowledged(batch.command.tokens, *batch.place, offset, TIMESTAMP)

    def _repeat(self, batch: Batch, result: Any) -> None:  # noqa: ANN401  # None: the connection has ended
        if result is not None:
            error = result.error_code
            after_a_gap = error == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER and not batch.oldest
            if error not in self.library.repeated_writes and not after_a_gap:
                what = f"sequence {batch.sequence} of {batch.place[0]}-{batch.place[1]} ({result.error_message})"
                self.give_up(what, error)
            if result.current_leader is not None:
                self.learn(batch.place, result.current_leader.leader_id, result.current_leader.leader_epoch)
        self.refresh()
        if batch.place not in self._resting:
            self._resting.add(batch.place)
            spawn(self._rest(batch.place))

    async def _rest(self, place: Place) -> None:
        await self.sleep(BACKOFF_MS)
        self._resting.remove(place)
        self.proceed()
