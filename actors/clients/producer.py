"""The producer actor: takes records, sends them in batches, and reports an outcome for each record.

This module connects four others. `accumulator.py` collects records into batches. `send_scheduler.py` decides when a
batch is sent. `partition_queue.py` tracks the batches in flight, and ensures that no record is lost, duplicated or
reordered. `leadership_cache.py` knows the leaders. This module distributes records to partitions, sends one `Produce`
request per leader with a batch of each partition, and handles answers and timeouts.

When the leader of a partition changes, the producer sends the unacknowledged batches to the new leader at once, without
waiting for the request to the old one. With acks=0 a batch counts as acknowledged (offset -1) as soon as it is handed
to the network.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from ...storage.limits import MAX_BATCH
from ..errors import NOT_AUTHORIZED, ErrorCode
from ..kernel import Actor, Address, Context, Message, Millis, Payload, Timer, node_of
from ..messages.envelope import Partition, PeerBack, PeerGone, Reborn
from ..messages.leadership import Leadership, LeadershipUpdate
from ..messages.produce import GiveProducerId, Produce, ProduceBatch, Produced, ProducedBatch, ProducerIdGiven
from .accumulator import BATCH_OVERHEAD, Batch
from .commands import Close, Failure, Flush, RecordSource, SendFrom, SendRecords, SendRows, Why
from .in_flight_requests import IncompleteBatches, InFlightRequest, InFlightRequests, RecordsAwaitingTopic
from .leadership_cache import LeadershipCache, backoff_ms, denied_topics, may_appear
from .partition_queue import BatchAcked, Outcome, PartitionQueue, ProducerIdAndEpoch
from .partition_queues import PartitionQueues, RoutedRecords
from .producer_callbacks import MAX_REQUEST, ProducerCallbacks, ProducerDescription, ProducerSettings
from .record_columns import RecordColumns, rows_of
from .send_scheduler import ReadyQueue, SendScheduler

INTAKE_MS = 2  # between two reads of the send buffer while records arrive: at most a third of the usual linger time
FAR_AHEAD_MS = 60_000  # a timestamp further in the future may exceed a topic's message.timestamp.after.max.ms
LAST_ANSWER_MS = 250  # a leader with a full disk gets the last attempt at most so long before the deadline
_NOT_YET = -1  # the id of a request that is still being built

_IN_PLACE = frozenset(
    {
        ErrorCode.REQUEST_TIMED_OUT,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        ErrorCode.THROTTLING_QUOTA_EXCEEDED,
        ErrorCode.CORRUPT_MESSAGE,
    }
)
_NOT_WRITTEN = frozenset(
    {
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.THROTTLING_QUOTA_EXCEEDED,
        ErrorCode.CORRUPT_MESSAGE,
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.UNKNOWN_LEADER_EPOCH,
    }
)
"""Errors that a leader reports before it appends anything. NOT_LEADER is not among them: a deposed leader may also
report it for records that it has appended.
"""
_SEQUENCE = frozenset(
    {
        ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode.UNKNOWN_PRODUCER_ID,
        ErrorCode.INVALID_PRODUCER_EPOCH,
    }
)
_LARGE = frozenset({ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE})


class ProducerWakeUp(Timer, frozen=True):
    """A linger time, a backoff or a deadline is over."""


class RequestDue(Timer, frozen=True):
    """A `Produce` request was not answered in time."""

    id: int


class IdentityDue(Timer, frozen=True):
    """Time to ask for a producer id (again)."""


class CloseDue(Timer, frozen=True):
    """The time for sending the last records before closing is over."""


class IntakeDue(Timer, frozen=True):
    """Time to read the send buffer again."""


class ProducerActor(Actor):
    """One producer with one producer id, for any number of topics."""

    def __init__(
        self, bootstrap: Sequence[str], callbacks: ProducerCallbacks, settings: ProducerSettings | None = None
    ) -> None:
        self.settings = settings or ProducerSettings()
        self.leadership = LeadershipCache(bootstrap)
        self._callbacks = callbacks
        self._idempotent = self.settings.numbered
        self._transactional = bool(self.settings.transactional_id)
        self._identity: ProducerIdAndEpoch | None = None  # None: not assigned yet
        self._identity_asked = -1  # the id of the open request for a producer id; -1: none
        self._identity_since = 0  # the first of the requests for which one answer is enough
        self._identity_attempt = 0
        self._partition_queues = PartitionQueues(self.leadership, self.settings)
        # Of the partition queues with waiting or unacknowledged batches.
        self._scheduler = SendScheduler(self.leadership)
        self._unresolved: dict[str, list[RecordsAwaitingTopic]] = {}
        self._requests = InFlightRequests()
        self._incomplete = IncompleteBatches()
        self._send_buffer: RecordSource | None = None  # None: the application does not use one
        self._buffer_read_at = Millis(0)  # when the send buffer was last read
        self._buffer_wait_ms = 0  # how long the records that are being read may have waited in the send buffer
        self._buffered = 0
        self._next_id = 0
        self._wake_at: Millis | None = None
        self._closing = False
        self._closed = False

    def on_start(self, ctx: Context) -> None:
        self._next_id = ctx.random.getrandbits(40)
        self.leadership.start(ctx)
        if self._idempotent:
            self._ask_identity(ctx)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case Produced():
                self._on_produced(message, ctx)
            case SendFrom(send_buffer):
                self._send_buffer = send_buffer
                self._drain_send_buffer(ctx)
            case SendRecords(topic, records, tokens, partition):
                self._on_send(SendRows(topic, rows_of(records, tokens), partition), ctx)
            case Leadership() | LeadershipUpdate():
                self._on_leaders_changed(self.leadership.on_message(message, ctx), ctx)
                for topic in denied_topics(message, self._unresolved):
                    self._give_up_topic(topic, until=math.inf)
            case ProducerIdGiven():
                self._on_identity(message, ctx)
            case PeerGone(node=node):
                self._on_node_lost(node)
                self.leadership.on_peer_gone(node, ctx)
            case PeerBack(node=node):
                self._on_node_lost(node)
            case Reborn():
                self._on_node_lost(node_of(sender))
            case Flush(token):
                self._on_flush(token, ctx)
            case Close(timeout_ms):
                self._on_close(timeout_ms, ctx)
            case _:
                return
        self._send_and_set_timer(ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        if self.leadership.on_timer(timer, ctx):
            return
        match timer:
            case ProducerWakeUp():
                self._wake_at = None
                self._expire(ctx)
            case RequestDue(id):
                self._on_request_due(id, ctx)
            case IntakeDue():
                self._drain_send_buffer(ctx)
            case IdentityDue():
                self._ask_identity(ctx)
            case CloseDue():
                self._fail_all(Failure(Why.CLOSED, "the producer was closed before these records could be sent"))
        self._send_and_set_timer(ctx)

    def describe(self) -> ProducerDescription:
        return ProducerDescription(
            self._identity.producer_id if self._identity else -1,
            self._buffered,
            len(self._requests),
            sum(len(partition_queue.accumulator.waiting) for partition_queue in self._scheduler),
            sum(len(partition_queue.in_flight) for partition_queue in self._scheduler),
        )

    # --- Incoming records ---

    def _drain_send_buffer(self, ctx: Context) -> bool:
        """Read the send buffer, up to the limit for one turn of the event loop. Return True if there were records."""
        pause = min(INTAKE_MS, self.settings.linger_ms // 2)  # 0: the application sends `SendFrom` for new records
        commands = self._send_buffer.drain(again=pause > 0) if self._send_buffer is not None else ()
        # Records may have waited in the buffer since the last read; this time counts as linger time.
        self._buffer_wait_ms = min(pause, ctx.now - self._buffer_read_at)
        self._buffer_read_at = ctx.now
        for command in commands:
            self._on_send(command, ctx)
        self._buffer_wait_ms = 0
        if commands:
            ctx.set_timer(IntakeDue(), max(1, pause))
        return bool(commands)

    def _on_send(self, command: SendRows, ctx: Context) -> None:
        if self._closing:
            self._callbacks.failed(command.rows.tokens, Failure(Why.CLOSED, "the producer is closed"))
            return
        partition_queues = self._partition_queues.of_topic(command.topic, ctx)
        if partition_queues is not None:
            self._accept(command, partition_queues, ctx.now + self.settings.delivery_timeout_ms, ctx)
            return
        if not may_appear(command.topic):
            self._callbacks.failed(command.rows.tokens, self._unknown_topic_failure(command.topic))
            return
        size = sum(command.rows.sizes)
        if self._buffered + size > self.settings.buffer_bytes:
            self._callbacks.failed(command.rows.tokens, self._buffer_full_failure())
            return
        self._buffered += size
        deadline = Millis(ctx.now + self.settings.topic_timeout_ms)
        waiting = RecordsAwaitingTopic(command, deadline, self._incomplete.new(), size)
        self._unresolved.setdefault(command.topic, []).append(waiting)
        self.leadership.want(command.topic, ctx)

    def _accept(
        self, command: SendRows, partition_queues: list[PartitionQueue], deadline: int, ctx: Context
    ) -> list[int]:
        """Put records into batches, and return the serial numbers of these batches."""
        fixed, rows = command.partition, command.rows
        if fixed >= len(partition_queues):
            sentence = f"{command.topic} has {len(partition_queues)} partitions, there is no partition {fixed}"
            self._callbacks.failed(rows.tokens, Failure(Why.REFUSED, sentence, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
            return []
        if (
            max(rows.sizes) > self.settings.max_record_bytes
            or self._buffered + sum(rows.sizes) > self.settings.buffer_bytes
        ):
            admitted = self._admitted(rows)
            if not admitted:
                return []
            rows = rows.pick(admitted)
        if fixed >= 0:
            return self._fill(RoutedRecords(partition_queues[fixed], rows), deadline, ctx)
        serials: list[int] = []
        for share in self._partition_queues.route(command.topic, rows, ctx):
            serials += self._fill(share, deadline, ctx)
        return serials

    def _admitted(self, rows: RecordColumns) -> list[int]:
        """Return the positions of the records that fit into the buffer. The others fail."""
        admitted: list[int] = []
        refused: list[object] = []
        room = self.settings.buffer_bytes - self._buffered
        for place, (token, size) in enumerate(zip(rows.tokens, rows.sizes, strict=True)):
            if size > self.settings.max_record_bytes:
                self._too_large(token, size)
            elif size > room:
                refused.append(token)
            else:
                room -= size
                admitted.append(place)
        if refused:
            self._callbacks.failed(refused, self._buffer_full_failure())
        return admitted

    def _fill(self, share: RoutedRecords, deadline: int, ctx: Context) -> list[int]:
        """Put the records of one partition into its last batch, and into new batches when that is full. Return the
        serial numbers of these batches.
        """
        partition_queue, routed = share
        queue = partition_queue.accumulator
        serials: list[int] = []
        for ahead, rows in routed.split_at_time(ctx.wall + FAR_AHEAD_MS):
            sizes = rows.sizes
            start = 0
            while start < len(sizes):
                stop = start + queue.room_at_hand(sizes[start:], ahead)
                batch = queue.with_room(sizes[start], ahead)
                if batch is None:
                    due = Millis(ctx.now + self.settings.linger_ms - self._buffer_wait_ms)
                    batch = Batch(self._incomplete.new(), partition_queue.partition, due, Millis(deadline), ctx.wall)
                    batch.future_timestamps = ahead
                    queue.open(batch)
                    self._scheduler.batch_opened(partition_queue, due)
                self._buffered += batch.add(rows.part(start, stop))
                serials.append(batch.serial)
                start = stop
        return serials

    def _resolve(self, ctx: Context) -> None:
        """Topics have become known: put the records that waited for them into batches."""
        for topic in [topic for topic in self._unresolved if topic in self.leadership.topics]:
            partition_queues = self._partition_queues.of_topic(topic, ctx)
            assert partition_queues is not None, "the topic is known"
            for waiting in self._unresolved.pop(topic):
                self._buffered -= waiting.size
                deadline = waiting.deadline - self.settings.topic_timeout_ms + self.settings.delivery_timeout_ms
                serials = self._accept(waiting.command, partition_queues, deadline, ctx)
                if self._incomplete.renumber(waiting.serial, serials) or self._closing:
                    for partition_queue in partition_queues:
                        partition_queue.accumulator.flush()
                    self._scheduler.recheck_all()
                self._mark_complete(waiting.serial)

    def _buffer_full_failure(self) -> Failure:
        limit = self.settings.buffer_bytes
        return Failure(Why.BUFFER_FULL, f"{limit} bytes of records are waiting to be sent: wait, or raise buffer_bytes")

    def _too_large(self, token: object, size: int) -> None:
        sentence = f"a record of about {size} bytes is larger than {self.settings.max_record_bytes} (max_record_bytes)"
        self._callbacks.failed([token], Failure(Why.TOO_LARGE, sentence, ErrorCode.MESSAGE_TOO_LARGE))

    # --- Outgoing batches ---

    def _send_and_set_timer(self, ctx: Context) -> None:
        """Send all batches that may be sent now, then set the timer for the next one."""
        if self._closed:
            return
        while self._send_due(ctx) and self.settings.acks == 0:
            pass  # with acks=0 no batch stays in flight, so more may be sent
        self._set_timer(ctx)
        if self._closing and not self._incomplete:
            self._closed = True
            ctx.cancel_timer(CloseDue())
            self._callbacks.closed()

    def _send_due(self, ctx: Context) -> bool:
        """Send the batches that may be sent now. Return True if there were any."""
        bundles: dict[Address, list[dict[Partition, Batch]]] = {}
        epochs: dict[Partition, int] = {}
        for leaving in self._scheduler.ready(ctx.now):
            self._collect(leaving, bundles, epochs, ctx)
        for to, requests in bundles.items():
            for batches in requests:
                self._send(to, batches, epochs, ctx)
        return bool(bundles)

    def _collect(
        self,
        leaving: ReadyQueue,
        bundles: dict[Address, list[dict[Partition, Batch]]],
        epochs: dict[Partition, int],
        ctx: Context,
    ) -> None:
        partition_queue, route, partial = leaving
        if route is None:
            self._retry_later(partition_queue, ctx)
            self.leadership.refresh(ctx)
            return
        place = 0
        while (batch := partition_queue.next_batch(ctx.now)) is not None and (
            partial or partition_queue.is_ready(batch)
        ):
            if not self._ensure_producer_id(partition_queue, ctx):
                return
            epochs[partition_queue.partition] = route.epoch
            partition_queue.sent(batch, _NOT_YET)
            writer = partition_queue.identity or (-1, -1)
            encoded = batch.encoded or batch.encode(*writer, self.settings.compression, self._transactional)
            if len(encoded) > MAX_BATCH:
                sentence = f"a batch of {len(encoded)} bytes is larger than {MAX_BATCH}"
                self._report(
                    partition_queue.refused(batch, Failure(Why.TOO_LARGE, sentence, ErrorCode.MESSAGE_TOO_LARGE))
                )
                continue
            # A request has at most one batch per partition, in order, and stays within the size limit.
            requests = bundles.setdefault(route.to, [])
            while place < len(requests) and not _fits(requests[place], partition_queue.partition, len(encoded)):
                place += 1
            if place == len(requests):
                requests.append({})
            requests[place][partition_queue.partition] = batch
            place += 1

    def _send(self, to: Address, batches: dict[Partition, Batch], epochs: dict[Partition, int], ctx: Context) -> None:
        self._next_id += 1
        request_id, settings = self._next_id, self.settings
        wire: list[ProduceBatch] = []
        for partition, batch in batches.items():
            assert batch.encoded is not None, "a batch is encoded before it is sent"
            batch.request = batch.requests[-1] = request_id
            wire.append(ProduceBatch(partition, epochs[partition], Payload(batch.encoded)))
        request = Produce(
            request_id,
            settings.acks,
            settings.request_timeout_ms,
            wire,
            transactional_id=settings.transactional_id,
            adds_partitions=self._transactional,
        )
        ctx.send(to, request)
        if settings.acks == 0:
            for partition, batch in batches.items():
                self._report(self._partition_queues.by_partition[partition].acknowledged(batch, -1))
            return
        self._requests.add(request_id, to, batches, ctx.now)
        ctx.set_timer(RequestDue(request_id), settings.request_timeout_ms)

    def _set_timer(self, ctx: Context) -> None:
        """Set the timer for the next linger time, backoff or deadline that ends."""
        soonest = self._scheduler.next_wakeup(ctx.now)
        for waiting in self._unresolved.values():
            soonest = waiting[0].deadline if soonest is None else min(soonest, waiting[0].deadline)
        if soonest is None or soonest == self._wake_at:
            return
        self._wake_at = soonest
        ctx.set_timer(ProducerWakeUp(), max(0, soonest - ctx.now))

    def _retry_later(self, partition_queue: PartitionQueue, ctx: Context) -> None:
        partition_queue.not_before = Millis(ctx.now + backoff_ms(partition_queue.attempt, ctx))
        partition_queue.attempt += 1

    # --- Answers ---

    def _on_produced(self, message: Produced, ctx: Context) -> None:
        request = self._requests.get(message.id)
        if request is None:
            return
        if not request.answered:
            request.answered = True
            self._scheduler.on_response(request.to, ctx.now - request.sent_at)
        for answer in message.batches:
            self._scheduler.recheck(answer.partition)
            batch = request.batches.get(answer.partition)
            partition_queue = self._partition_queues.by_partition.get(answer.partition)
            if (
                batch is not None
                and partition_queue is not None
                and message.id in batch.requests[batch.retired_attempts :]
            ):
                self._report(self._on_batch_answer(partition_queue, batch, request, message.id, answer, ctx))
        if all(batch.request != message.id for batch in request.batches.values()):
            ctx.cancel_timer(RequestDue(message.id))

    def _on_batch_answer(
        self,
        partition_queue: PartitionQueue,
        batch: Batch,
        request: InFlightRequest,
        request_id: int,
        answer: ProducedBatch,
        ctx: Context,
    ) -> list[Outcome]:
        error = answer.error
        if error in (ErrorCode.NONE, ErrorCode.DUPLICATE_SEQUENCE_NUMBER):
            batch.append_time = answer.append_time
            return partition_queue.acknowledged(batch, answer.base_offset)
        if answer.leader >= 0 and self.leadership.hint(answer.partition, answer.leader, answer.leader_epoch):
            partition_queue.reroute()
            self._scheduler.recheck_all()
        if batch.request != request_id:
            return []  # only an answer to the current attempt may refuse the batch
        if error in _SEQUENCE and self._idempotent:
            outcomes = partition_queue.out_of_order(batch, error, answer.log_start, answer.reason)
            if not batch.held_back:
                self._retry_later(partition_queue, ctx)
            return outcomes
        if error.retriable:
            batch.last_error = partition_queue.last_error = Failure(Why.REFUSED, answer.reason or error.name, error)
            batch.refusals += answer.refused or error in _NOT_WRITTEN
            batch.request = None
            route = self.leadership.route(partition_queue.partition)
            if error in _IN_PLACE or route is None or route.to == request.to:
                self._retry_later(partition_queue, ctx)
            if error not in _IN_PLACE:
                self.leadership.refresh(ctx)
            if error is ErrorCode.KAFKA_STORAGE_ERROR:
                margin_ms = min(LAST_ANSWER_MS, self.settings.delivery_timeout_ms // 20)
                return partition_queue.plan_last_attempt(batch, ctx.now, margin_ms)
            return []
        sentence = (
            answer.reason
            or f"{partition_queue.topic}-{partition_queue.partition.index} refused the batch: {error.name}"
        )
        why = Why.TOO_LARGE if error in _LARGE else Why.REFUSED
        return partition_queue.refused(batch, Failure(why, sentence, error))

    def _on_request_due(self, request_id: int, ctx: Context) -> None:
        request = self._requests.get(request_id)
        if request is None:
            return
        partition_queues = [self._partition_queues.by_partition[partition] for partition in request.batches]
        again = [partition_queue.request_lost(request_id) for partition_queue in partition_queues]
        if any(again):
            self._scheduler.recheck_all()
            self.leadership.refresh(ctx)

    def _on_node_lost(self, node: str) -> None:
        """Requests to this node are lost: send their batches again to the current leaders."""
        for request_id, request in self._requests.sent_to(node):
            for partition in request.batches:
                self._partition_queues.by_partition[partition].request_lost(request_id)
        self._scheduler.recheck_all()

    def _on_leaders_changed(self, partitions: list[Partition], ctx: Context) -> None:
        for partition in partitions:
            partition_queue = self._partition_queues.by_partition.get(partition)
            if partition_queue is None:
                continue
            if self.leadership.was_deleted(partition.topic):
                self._report(
                    partition_queue.fail_all(
                        Failure(Why.UNKNOWN_TOPIC, f"the topic {partition_queue.topic} was deleted")
                    )
                )
                self._partition_queues.forget(partition_queue)
                self._scheduler.forget(partition)
            else:
                partition_queue.reroute()
        self._scheduler.recheck_all()
        self._resolve(ctx)

    # --- Producer id ---

    def _ensure_producer_id(self, partition_queue: PartitionQueue, ctx: Context) -> bool:
        """Whether this partition has a producer id (or needs none)."""
        if not self._idempotent or partition_queue.identity is not None:
            return True
        if self._identity is not None and self._identity.producer_id != partition_queue.spent_id:
            partition_queue.identity = self._identity
            return True
        self._identity = None
        if self._identity_asked < 0:
            self._ask_identity(ctx)
        return False

    def _ask_identity(self, ctx: Context) -> None:
        if self._identity is not None:
            return
        self._next_id += 1
        if self._identity_asked < 0:
            self._identity_since = self._next_id
        self._identity_asked = self._next_id
        ctx.send(self.leadership.any_broker(), GiveProducerId(self._next_id))
        ctx.set_timer(IdentityDue(), backoff_ms(self._identity_attempt, ctx, least=100))
        self._identity_attempt += 1

    def _on_identity(self, message: ProducerIdGiven, ctx: Context) -> None:
        # The answer to any request of the current series is enough; otherwise the producer would ask slow brokers again
        # and again. An answer to an older request may contain a producer id that was already given up.
        asked = self._identity_asked >= 0 and message.id >= self._identity_since
        if asked and message.error in NOT_AUTHORIZED:
            self._fail_without_id(message.error, ctx)
        if not asked or message.error is not ErrorCode.NONE:
            return  # the timer asks again
        self._identity = ProducerIdAndEpoch(message.producer_id, message.producer_epoch)
        self._identity_asked = -1
        self._identity_attempt = 0
        self._scheduler.recheck_all()
        ctx.cancel_timer(IdentityDue())

    def _fail_without_id(self, error: ErrorCode, ctx: Context) -> None:
        """The user may write no topic, so it gets no producer id. A later record asks again."""
        self._identity_asked = -1
        ctx.cancel_timer(IdentityDue())
        for partition_queue in [*self._partition_queues.by_partition.values()]:
            if partition_queue.identity is None:
                sentence = f"this user may not WRITE topic {partition_queue.topic!r}: `barnabas acl explain` says why"
                self._report(partition_queue.fail_all(Failure(Why.REFUSED, sentence, error)))

    # --- Outcomes ---

    def _report(self, outcomes: list[Outcome]) -> None:
        for outcome in outcomes:
            batch = outcome.batch
            self._requests.batch_done(batch)
            self._buffered -= batch.size - BATCH_OVERHEAD
            partition_queue = self._partition_queues.by_partition[batch.partition]
            if isinstance(outcome, BatchAcked):
                offset = outcome.base_offset
                self._callbacks.acknowledged(
                    batch.tokens,
                    partition_queue.topic,
                    batch.partition.index,
                    offset,
                    batch.timestamp,
                    batch.append_time,
                )
            else:
                self._callbacks.failed(batch.tokens, outcome.failure)
            self._mark_complete(batch.serial)

    def _mark_complete(self, serial: int) -> None:
        for token in self._incomplete.complete(serial):
            self._callbacks.flushed(token)

    def _expire(self, ctx: Context) -> None:
        for partition_queue in self._scheduler.overdue(ctx.now):
            self._report(partition_queue.expire(ctx.now))
        for topic in [*self._unresolved]:
            self._give_up_topic(topic, until=ctx.now)

    def _give_up_topic(self, topic: str, until: float) -> None:
        """Fail the records that wait for this unknown topic, up to this deadline."""
        waiting = self._unresolved[topic]
        while waiting and waiting[0].deadline <= until:
            late = waiting.pop(0)
            self._buffered -= late.size
            self._callbacks.failed(late.command.rows.tokens, self._unknown_topic_failure(topic))
            self._mark_complete(late.serial)
        if not waiting:
            del self._unresolved[topic]
            self.leadership.unwant(topic)

    def _unknown_topic_failure(self, topic: str) -> Failure:
        if may_appear(topic) and not self.leadership.answered_about(topic):
            return self.leadership.unreachable()
        return self.leadership.no_topic(topic, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)

    # --- Flush and close ---

    def _flush_all(self, ctx: Context) -> None:
        while self._drain_send_buffer(ctx):
            pass  # a flush includes all records that the application has already put into the send buffer
        for partition_queue in self._scheduler:
            partition_queue.accumulator.flush()
        self._scheduler.recheck_all()

    def _on_flush(self, token: object, ctx: Context) -> None:
        self._flush_all(ctx)
        if not self._incomplete.flush(token):
            self._callbacks.flushed(token)

    def _on_close(self, timeout_ms: int, ctx: Context) -> None:
        self._flush_all(ctx)
        self._closing = True
        ctx.set_timer(CloseDue(), timeout_ms)

    def _fail_all(self, failure: Failure) -> None:
        for partition_queue in self._scheduler:
            self._report(partition_queue.fail_all(failure))
        for topic in [*self._unresolved]:
            for waiting in self._unresolved.pop(topic):
                self._buffered -= waiting.size
                self._callbacks.failed(waiting.command.rows.tokens, failure)
                self._mark_complete(waiting.serial)


def _fits(batches: dict[Partition, Batch], partition: Partition, size: int) -> bool:
    if partition in batches:
        return False
    taken = sum(len(batch.encoded) for batch in batches.values() if batch.encoded is not None)
    return not batches or taken + size <= MAX_REQUEST
