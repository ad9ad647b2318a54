"""Traces one record through the cluster: a client that sends it and observes each place that it reaches.

    sent -> the leader has it -> followers have it -> it is on their disks -> the high watermark passes it
         -> the producer gets the acknowledgement -> a waiting consumer has it -> followers know that it is committed

The record has no special marks that change its way, so it is handled like any other record. The client asks each
replica again and again for its progress (`Measure` for this partition only). Before it sends the record, it starts a
read that waits at the leader. The callback object has a clock, and notes the time of each request and each answer. When
the answers show that the record has arrived everywhere, `done` is called. The client cannot know the exact time of an
event between two answers, and reports the interval.

There is one attempt only: if the leader changes meanwhile, or a node does not answer, the trace reports this.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from ...storage.records.batch import Record, encode_batch, iter_headers
from ..errors import ErrorCode
from ..kernel import Actor, Address, Context, Message, Millis, Payload, Timer, address
from ..messages.consume import Consume, Consumed, ConsumePartition
from ..messages.describe_cluster import Describe, Described, PartitionDescription
from ..messages.envelope import Denied, Partition
from ..messages.leadership import Leadership, LeadershipUpdate
from ..messages.metrics import Measure, Measured, ReplicaMeasure
from ..messages.produce import Produce, ProduceBatch, Produced
from .commands import ClientCommand, Close, Failure, Why
from .leadership_cache import LeadershipCache

AGAIN_MS = 100  # the pause before a request without an answer is repeated


class Trace(ClientCommand, frozen=True):
    """Send this value to a partition and trace it. Either `done` or `failed` is called once."""

    topic: str
    partition: int
    value: bytes
    timeout_ms: int


class TracerCallbacks(Protocol):
    """Receives the steps of a trace as they happen, and notes their times. None of these methods may raise."""

    def began(self, description: PartitionDescription) -> None:
        """The trace starts. `description` describes the partition and its replicas."""
        ...

    def asked(self, broker: int) -> None:
        """The client asks a replica for its progress."""
        ...

    def answered(self, broker: int, measure: ReplicaMeasure | None) -> None:
        """A replica has answered (None: the broker has no such replica)."""
        ...

    def sent(self) -> None:
        """The client has sent the record to the leader."""
        ...

    def acknowledged(self, offset: int) -> None:
        """The leader has confirmed that every in-sync replica has the record."""
        ...

    def consumed(self) -> None:
        """The consumer has received the record."""
        ...

    def done(self) -> None:
        """All replicas that can be reached have the record."""
        ...

    def failed(self, failure: Failure) -> None:
        """The trace has failed."""
        ...

    def closed(self) -> None:
        """The client has closed. No other callback follows."""
        ...


class TraceDue(Timer, frozen=True):
    """Time to repeat requests, or to give up."""


class TracerActor(Actor):
    """The tracing client. It handles one trace at a time."""

    def __init__(self, bootstrap: Sequence[str], callbacks: TracerCallbacks) -> None:
        self.leadership = LeadershipCache(bootstrap)
        self._callbacks = callbacks
        self._next_id = 0
        self._forget()

    def _forget(self) -> None:
        self._trace: Trace | None = None  # None: no trace is running
        self._deadline = Millis(0)
        self._partition: Partition | None = None  # None: the description of the topic has not arrived
        self._description: PartitionDescription | None = None
        # By broker: the id of the unanswered request, and when it was sent.
        self._in_flight: dict[int, tuple[int, Millis]] = {}
        self._measures: dict[int, ReplicaMeasure] = {}  # the newest answers
        self._silent: set[int] = set()  # replicas that do not answer
        self._offset = -1  # the offset of the record, after its acknowledgement
        self._read_from = -1  # the offset from which the consumer reads; -1: not yet
        self._sent = False
        self._consumed = False

    def on_start(self, ctx: Context) -> None:
        self._next_id = ctx.random.getrandbits(40)
        self.leadership.start(ctx)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case Trace():
                self._forget()
                self._trace, self._deadline = message, Millis(ctx.now + message.timeout_ms)
                self._describe_topic(ctx)
            case Leadership() | LeadershipUpdate():
                self.leadership.on_message(message, ctx)
            case Described() if self._trace is not None and self._description is None:
                self._on_description(message, ctx)
            case Measured() if self._trace is not None:
                self._on_measured(message, ctx)
            case Produced() if self._trace is not None:
                self._on_produced(message, ctx)
            case Consumed() if self._trace is not None:
                self._on_consumed(message, ctx)
            case Denied() if self._trace is not None:
                self._fail(Why.REFUSED, message.reason, ctx)
            case Close():
                self._callbacks.closed()
            case _:
                pass

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        if self.leadership.on_timer(timer, ctx) or not isinstance(timer, TraceDue) or self._trace is None:
            return
        if ctx.now >= self._deadline:
            self._fail(Why.TIMED_OUT, self._timeout_sentence(), ctx)
        elif self._description is None:
            self._describe_topic(ctx)
        else:
            ctx.set_timer(TraceDue(), AGAIN_MS)
            for broker in self._description.replicas:
                _, since = self._in_flight.get(broker, (-1, Millis(0)))
                if ctx.now - since >= AGAIN_MS:
                    self._silent.add(broker)
                    self._ask(broker, ctx)
            self._finish_if_seen(ctx)

    def _id(self) -> int:
        self._next_id += 1
        return self._next_id

    # --- Replicas ---

    def _describe_topic(self, ctx: Context) -> None:
        assert self._trace is not None
        ctx.send(self.leadership.any_broker(), Describe(self._id(), [self._trace.topic]))
        ctx.set_timer(TraceDue(), AGAIN_MS)

    def _on_description(self, description: Described, ctx: Context) -> None:
        trace = self._trace
        if trace is None or description.error is not ErrorCode.NONE or description.id != self._next_id:
            return
        found = next((topic for topic in description.topics if topic.name == trace.topic), None)
        if found is None or trace.partition >= len(found.partitions):
            known = f"it has partitions 0 to {len(found.partitions) - 1}" if found is not None else "create it first"
            self._fail(Why.UNKNOWN_TOPIC, f"there is no partition {trace.topic}-{trace.partition}: {known}", ctx)
            return
        partition = next(one for one in found.partitions if one.index == trace.partition)
        if partition.leader < 0:
            why = f"{trace.topic}-{trace.partition} has no leader: `barnabas explain` shows why"
            self._fail(Why.REFUSED, why, ctx)
            return
        self._description, self._partition = partition, Partition(found.id, partition.index)
        self._callbacks.began(partition)
        for broker in partition.replicas:
            self._ask(broker, ctx)
        ctx.set_timer(TraceDue(), AGAIN_MS)

    # --- Progress of the replicas ---

    def _ask(self, broker: int, ctx: Context) -> None:
        endpoint = self.leadership.brokers.get(broker)
        if endpoint is None or self._partition is None:
            return
        self._in_flight[broker] = (self._id(), ctx.now)
        self._callbacks.asked(broker)
        ctx.send(address(endpoint, "broker"), Measure(self._next_id, partitions=[self._partition]))

    def _on_measured(self, answer: Measured, ctx: Context) -> None:
        if self._in_flight.get(answer.broker, (-1, 0))[0] != answer.id or self._description is None:
            return
        self._silent.discard(answer.broker)
        measure = answer.replicas[0] if answer.replicas else None
        self._callbacks.answered(answer.broker, measure)
        if measure is not None:
            self._measures[answer.broker] = measure
        if answer.broker == self._description.leader and measure is not None and not self._sent:
            if not measure.leading:
                self._fail(Why.REFUSED, f"broker {answer.broker} is no longer the leader: try again", ctx)
                return
            self._send(measure.hw, ctx)
        self._finish_if_seen(ctx)
        if self._trace is not None:
            self._ask(answer.broker, ctx)

    # --- The record ---

    def _send(self, hw: int, ctx: Context) -> None:
        """Start a read that waits for the record, then send the record. It has no producer sequence, since it is sent
        only once.
        """
        trace, partition = self._trace, self._partition
        assert trace is not None and partition is not None
        self._sent = True
        self._read_from = hw
        self._consume(ctx)
        batch = encode_batch([Record(None, trace.value, (("trace", b"1"),), ctx.wall)])
        self._callbacks.sent()
        request = Produce(self._id(), -1, trace.timeout_ms, [ProduceBatch(partition, -1, Payload(batch))])
        ctx.send(self._leader(), request)

    def _leader(self) -> Address:
        assert self._description is not None
        return address(self.leadership.brokers[self._description.leader], "broker")

    def _on_produced(self, answer: Produced, ctx: Context) -> None:
        [batch] = answer.batches
        if batch.partition != self._partition:
            return
        if batch.error is not ErrorCode.NONE:
            reason = batch.reason or batch.error.name
            self._fail(Why.REFUSED, f"the leader did not take the record: {reason}", ctx)
            return
        self._offset = batch.base_offset
        self._callbacks.acknowledged(batch.base_offset)
        self._finish_if_seen(ctx)

    def _consume(self, ctx: Context) -> None:
        assert self._partition is not None and self._trace is not None
        part = ConsumePartition(self._partition, -1, self._read_from, 1 << 20)
        ctx.send(self._leader(), Consume(self._id(), self._trace.timeout_ms, 1, 1 << 20, [part]))

    def _on_consumed(self, answer: Consumed, ctx: Context) -> None:
        trace = self._trace
        [part] = answer.partitions
        if part.partition != self._partition or trace is None or self._consumed:
            return
        data = b"" if part.records is None else bytes(part.records.data)
        if trace.value in data:
            self._consumed = True
            self._callbacks.consumed()
            self._finish_if_seen(ctx)
            return
        for _, header in iter_headers(data):  # skip records that other producers wrote in the meantime
            self._read_from = header.next_offset
        if part.error is ErrorCode.NONE:
            self._consume(ctx)

    # --- Outcome ---

    def _finish_if_seen(self, ctx: Context) -> None:
        """Finish if every replica that answers has the record on disk and knows that it is committed."""
        if self._description is None or self._offset < 0 or not self._consumed:
            return
        for broker in self._description.replicas:
            measure = self._measures.get(broker)
            if broker in self._silent or (measure is None and broker not in self._description.isr):
                continue
            if measure is None or min(measure.durable, measure.hw) <= self._offset:
                return
        self._callbacks.done()
        self._end(ctx)

    def _timeout_sentence(self) -> str:
        """Return a sentence about the step that did not happen in time."""
        if self._description is None:
            return "no broker described this partition in time: is the cluster up?"
        if not self._sent:
            return f"broker {self._description.leader}, the leader, does not answer: try again after the next election"
        if self._offset < 0:
            return "the record was not acknowledged in time: it may still be written"
        return "not every in-sync replica reported the record in time"

    def _fail(self, why: Why, sentence: str, ctx: Context) -> None:
        self._callbacks.failed(Failure(why, sentence))
        self._end(ctx)

    def _end(self, ctx: Context) -> None:
        self._trace = None
        self._in_flight.clear()
        ctx.cancel_timer(TraceDue())
