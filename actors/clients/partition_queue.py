"""The batches of one partition in a producer: waiting, in flight, and what an answer means for them.

An idempotent producer numbers its records per partition. The leader accepts each sequence number once and in order, and
answers a repeated batch with the offset of the first copy. So whenever the producer does not know whether a batch is
written, it sends the same bytes again to the current leader. The network may lose, duplicate and reorder messages;
these rules keep the log right:

- A batch keeps its sequence, its bytes and its producer id and epoch while it is in flight. At most five batches are in
  flight, counted from the oldest unacknowledged one, because a leader remembers only the last five batches of a
  producer.
- The first batch under a new producer id or epoch is sent alone: a leader that does not know the producer accepts any
  sequence as the first.
- An acknowledgement counts for any attempt. A refusal counts only for the current attempt, because an earlier attempt
  may have reached an outdated leader.
- OUT_OF_ORDER_SEQUENCE_NUMBER says that the leader lacks earlier records. If earlier batches were unacknowledged when
  this batch was sent, the network has reordered them: the batch waits until it is the first in flight, and is sent
  again. If it was already the first, acknowledged records are missing in the log.
- The sequence of a batch that was sent is never used for another batch. If the first batch in flight will never be
  written (the leader refused it, or its time is over and its outcome is unknown), the leader will not accept the
  batches behind it either. The partition then takes a higher producer epoch and starts again at sequence zero. The
  first record under the new epoch fences all older copies that are still in the network.

If the leader refused the first batch, nothing of it was written, and the batches behind it are sent again in order
under the new epoch. If its outcome is unknown, each of the batches behind it may have been written. Sending them again
could duplicate records, so they fail with an unknown outcome too. Batches that were never sent are not affected.

An acknowledgement of a later batch proves that the earlier batches under the same producer id and epoch are written. So
if the time of the first batch is over while a later one is acknowledged, the first one is reported as written with
offset -1 (unknown).

Without idempotence the leader cannot recognise repeated batches, so only one batch is in flight, to keep the order.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from ..errors import ErrorCode
from ..kernel import Millis
from ..messages.envelope import Partition
from .accumulator import Accumulator, Batch
from .commands import Failure, Why

MAX_IN_FLIGHT = 5  # brokers recognise repetitions of a producer's last five batches
MAX_EPOCH = 32_767  # an int16 in the header of a batch
SEQUENCE_MASK = 0x7FFFFFFF
_LASTING = (ErrorCode.KAFKA_STORAGE_ERROR, ErrorCode.NOT_ENOUGH_REPLICAS)  # these explain why later batches wait, too


class ProducerIdAndEpoch(NamedTuple):
    """The producer id and epoch under which batches are numbered."""

    producer_id: int
    epoch: int


class BatchAcked(NamedTuple):
    """A batch is in the log and begins at `base_offset` (-1: not known)."""

    batch: Batch
    base_offset: int


class BatchFailed(NamedTuple):
    """A batch was refused, has timed out, or has an unknown outcome."""

    batch: Batch
    failure: Failure


Outcome = BatchAcked | BatchFailed


class PartitionQueue:
    """The batches of one partition. Methods that complete batches return the outcomes, and the caller reports them."""

    def __init__(self, topic: str, partition: Partition, batch_bytes: int, *, idempotent: bool, acks: int) -> None:
        self.topic = topic
        self.partition = partition
        self.accumulator = Accumulator(partition, batch_bytes)
        self.in_flight: deque[Batch] = deque()  # ordered by sequence; the first one is never done
        self.identity: ProducerIdAndEpoch | None = None  # None: take the producer's before sending the next batch
        self.spent_id = -1  # a producer id that this partition must not use again
        self.not_before = Millis(0)
        self.attempt = 0
        self.last_error: Failure | None = None  # the last retriable error; None: a batch was acknowledged since
        self._idempotent = idempotent
        self._acks = acks
        self._next_sequence = 0
        self._identity_confirmed = False  # whether a batch under the current producer id and epoch was acknowledged
        self._last_acked = -1

    @property
    def busy(self) -> bool:
        """Whether any batch is waiting or in flight."""
        return bool(self.in_flight or self.accumulator.waiting)

    @property
    def unanswered(self) -> bool:
        """Whether a request with a batch of this partition is unanswered."""
        return any(batch.request is not None for batch in self.in_flight)

    # --- Requests ---

    def next_batch(self, now: Millis) -> Batch | None:
        """Return the next batch that may be sent: first those to repeat, then waiting ones. The caller then calls
        `sent`.
        """
        if now < self.not_before:
            return None
        for batch in self.in_flight:
            if batch.refusal is not None:
                return None
            if batch.done or batch.request is not None:
                continue
            if batch.held_back and batch is not self.in_flight[0]:
                return None
            return batch
        if self.in_flight and (
            not self._idempotent or not self._identity_confirmed or len(self.in_flight) >= MAX_IN_FLIGHT
        ):
            return None
        return self.accumulator.waiting[0] if self.accumulator.waiting else None

    def is_ready(self, batch: Batch) -> bool:
        """Whether the batch need not wait: neither for its linger time nor for other batches to the same leader."""
        return batch.base_sequence >= 0 or self.accumulator.is_full()

    def next_deadline(self, now: Millis) -> Millis | None:
        """Return the next time at which a linger time, a backoff or a deadline ends."""
        waiting = self.accumulator.waiting
        soonest = self.in_flight[0].deadline if self.in_flight else None
        if waiting:
            first = waiting[0]
            soonest = first.deadline if soonest is None else min(soonest, first.deadline)
            if now < first.due < soonest:
                soonest = first.due
        if now < self.not_before and (soonest is None or self.not_before < soonest):
            soonest = self.not_before
        return soonest

    def sent(self, batch: Batch, request: int) -> None:
        """The caller sends this batch now, with this request."""
        if batch.base_sequence < 0:
            assert self.accumulator.waiting[0] is batch, "batches leave the queue in order"
            self.accumulator.waiting.popleft()
            batch.base_sequence = self._next_sequence
            self._next_sequence = (self._next_sequence + len(batch)) & SEQUENCE_MASK
            self.in_flight.append(batch)
        assert len(self.in_flight) <= MAX_IN_FLIGHT, f"{len(self.in_flight)} batches in flight"
        batch.request = request
        batch.requests.append(request)
        batch.attempts += 1
        batch.held_back = False
        batch.sent_as_head = batch is self.in_flight[0]

    def begin_transaction(self, identity: ProducerIdAndEpoch) -> None:
        """Number the next batches from zero. The first need not go alone: a leader takes no other as the first."""
        assert not self.in_flight, "the batches of the previous transaction have their outcomes"
        self.identity, self._next_sequence, self._identity_confirmed = identity, 0, True

    def reroute(self) -> None:
        """The partition has a new leader: repeat all unacknowledged batches at once."""
        self.not_before = Millis(0)
        self.attempt = 0
        for batch in self.in_flight:
            if not batch.done:
                batch.request = None
                batch.held_back = False

    def request_lost(self, request: int) -> bool:
        """This request was not answered. Return True if a batch has to be sent again."""
        again = False
        for batch in self.in_flight:
            if batch.request == request and not batch.done:
                batch.request = None
                again = True
        return again

    # --- Answers ---

    def acknowledged(self, batch: Batch, base_offset: int) -> list[Outcome]:
        """Handle an acknowledgement of any attempt of this batch."""
        if batch.done or batch not in self.in_flight:
            return []
        batch.done = True
        batch.request = None
        self.attempt = 0
        self.last_error = None
        self._identity_confirmed = True
        self._last_acked = max(self._last_acked, base_offset + len(batch) - 1)
        return [BatchAcked(batch, base_offset), *self._remove_completed()]

    def refused(self, batch: Batch, refusal: Failure) -> list[Outcome]:
        """The leader will never accept this batch. The failure is reported once all earlier batches have an outcome."""
        batch.refusal = refusal
        batch.request = None
        return self._remove_completed()

    def out_of_order(self, batch: Batch, error: ErrorCode, log_start: int, reason: str) -> list[Outcome]:
        """The leader lacks the records before this batch, or does not know this producer (any more)."""
        batch.request = None
        fenced = error is ErrorCode.INVALID_PRODUCER_EPOCH
        if batch is not self.in_flight[0] or not batch.sent_as_head:
            batch.held_back = True
            return []
        # The leader has none of the batches in flight. Two cases are no error. With acks=1 a new leader may lack
        # acknowledged records. And retention may have deleted the last record of a producer, after which the leader
        # forgets the producer.
        forgotten = log_start > self._last_acked >= 0 and batch.attempts == 1
        if not fenced and (self._acks == 1 or forgotten):
            self._restart_sequences(new_id=False)
            return []
        sentence = (
            reason or f"the leader of {self.topic}-{self.partition.index} does not have records that it acknowledged"
        )
        return self._fail_in_flight(Failure(Why.UNKNOWN_OUTCOME, sentence, error), new_id=fenced)

    def expire(self, now: Millis) -> list[Outcome]:
        """Fail the batches whose deadline has passed."""
        outcomes: list[Outcome] = []
        while self.in_flight and self.in_flight[0].deadline <= now:
            head = self.in_flight[0]
            if any(batch.done for batch in self.in_flight):
                head.done = True
                outcomes += [BatchAcked(head, -1), *self._remove_completed()]
            else:
                outcomes += self._fail_in_flight(self._unanswered_failure(head), new_id=False)
        waiting = self.accumulator.waiting
        while waiting and waiting[0].deadline <= now:
            batch = waiting.popleft()
            outcomes.append(BatchFailed(batch, self._timeout_failure(batch)))
        return outcomes

    def plan_last_attempt(self, batch: Batch, now: Millis, margin_ms: int) -> list[Outcome]:
        """The leader has refused a batch for now. An attempt that is unanswered at the deadline would turn "not
        written" into "unknown", so the last attempt is `margin_ms` earlier. If this was that attempt, fail the batches
        whose last attempts would follow within the margin, too.
        """
        if not self.in_flight or batch is not self.in_flight[0] or batch.refusals != batch.attempts:
            return []
        if now < batch.deadline - margin_ms:
            self.not_before = Millis(min(self.not_before, batch.deadline - margin_ms))
            return []
        self.not_before = Millis(now + 1)  # reporting many failures takes time: look at the deadlines again first
        return self.expire(Millis(now + 2 * margin_ms))

    def fail_all(self, failure: Failure) -> list[Outcome]:
        """Fail all batches: with this failure, or with an unknown outcome if those in flight may have been written."""
        flying = Failure(Why.UNKNOWN_OUTCOME, failure.sentence, failure.error)
        if self.last_error is not None and all(batch.refusals == batch.attempts for batch in self.in_flight):
            flying = failure._replace(sentence=f"{failure.sentence}; {self._not_written(self.last_error).sentence}")
        outcomes = self._fail_in_flight(flying, new_id=False)
        outcomes += [BatchFailed(batch, failure) for batch in self.accumulator.waiting]
        self.accumulator.waiting.clear()
        return outcomes

    # --- Rules for sequences ---

    def _unanswered_failure(self, batch: Batch) -> Failure:
        """Return the failure of a batch whose deadline has passed. If the leader refused every attempt, the batch was
        certainly not written.
        """
        place = f"{self.topic}-{self.partition.index}"
        complaint = batch.last_error
        if complaint is not None and batch.refusals == batch.attempts:
            return self._not_written(complaint)
        why = "" if complaint is None else f" (the last answer was: {complaint.sentence})"
        sentence = (
            f"no answer for a batch of {place} in time{why}: it may have been written; "
            "read the end of the partition before sending it again"
        )
        return Failure(Why.UNKNOWN_OUTCOME, sentence)

    def _not_written(self, complaint: Failure) -> Failure:
        sentence = f"the records were not written to {self.topic}-{self.partition.index}: {complaint.sentence}"
        return Failure(Why.TIMED_OUT, sentence, complaint.error)

    def _timeout_failure(self, batch: Batch) -> Failure:
        place = f"{self.topic}-{self.partition.index}"
        if batch.attempts:
            return Failure(
                Why.UNKNOWN_OUTCOME,
                f"records for {place} were sent, but not acknowledged in time: they may have been written",
            )
        if self.last_error is not None and self.last_error.error in _LASTING:
            return self._not_written(self.last_error)
        sentence = f"{place} had no leader that took the records in time; they were not written: are its brokers up?"
        return Failure(Why.TIMED_OUT, sentence)

    def _remove_completed(self) -> list[Outcome]:
        """Remove completed batches from the front. If one was refused, restart the sequences for those behind it."""
        outcomes: list[Outcome] = []
        while self.in_flight:
            head = self.in_flight[0]
            if head.done:
                self.in_flight.popleft()
            elif head.refusal is not None:
                self.in_flight.popleft()
                outcomes.append(BatchFailed(head, head.refusal))
                self._restart_sequences(new_id=False)
            else:
                break
        return outcomes

    def _fail_in_flight(self, failure: Failure, *, new_id: bool) -> list[Outcome]:
        if not self.in_flight:
            return []
        outcomes: list[Outcome] = [
            BatchFailed(batch, batch.refusal or failure) for batch in self.in_flight if not batch.done
        ]
        self.in_flight.clear()
        self._restart_sequences(new_id=new_id)
        return outcomes

    def _restart_sequences(self, *, new_id: bool) -> None:
        """Take a new epoch and start again at sequence zero. The batches in flight wait again, in order."""
        while self.in_flight:
            batch = self.in_flight.pop()
            if not batch.done:
                batch.land()
                self.accumulator.waiting.appendleft(batch)
        self._next_sequence = 0
        self._identity_confirmed = False
        if self.identity is None:
            return
        if new_id or self.identity.epoch >= MAX_EPOCH:
            self.spent_id = self.identity.producer_id
            self.identity = None
        else:
            self.identity = ProducerIdAndEpoch(self.identity.producer_id, self.identity.epoch + 1)
