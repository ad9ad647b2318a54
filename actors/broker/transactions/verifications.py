"""Verifies the first batch of a transaction in a partition, before the leader appends it (KIP-890).

A batch that no open transaction includes would never get a marker, and would stop all readers of committed records.
So the leader asks the producer's coordinator. The batch waits for the answer, and later batches of the producer wait
behind it. The answer has the number of the transaction. It is void if the marker with that number has overtaken it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from ....storage.records.batch import BatchHeader
from ....storage.records.markers import TRANSACTIONAL_IDS
from ...coordinator.transaction_lookup import coordinator_of
from ...errors import ErrorCode
from ...kernel import Address, Context, Millis, Timer
from ...messages.envelope import Partition
from ...messages.produce import Produce, ProducedBatch
from ...messages.transactions import TransactionAnswer, VerifyTransaction
from ...replication.replica import Replica
from ..served_partitions import ServedPartitions
from .markers import Markers

RETRY_MS = 100
PATIENCE_MS = 3_000
"""How long a batch waits for the coordinator. Then it gets NOT_ENOUGH_REPLICAS, after which every client repeats it."""

MAX_WAITING_BYTES = 64 << 20  # of all batches that wait at one broker; their producers repeat further ones
_OVERHEAD_BYTES = 1_000  # of a batch that waits

_FINAL = {
    ErrorCode.PRODUCER_FENCED: ErrorCode.INVALID_PRODUCER_EPOCH,
    ErrorCode.INVALID_PRODUCER_ID_MAPPING: ErrorCode.INVALID_PRODUCER_ID_MAPPING,
    ErrorCode.TRANSACTION_ABORTABLE: ErrorCode.TRANSACTION_ABORTABLE,
    ErrorCode.POLICY_VIOLATION: ErrorCode.POLICY_VIOLATION,
}
"""The errors of the coordinator after which the leader does not ask again, and what the producer gets."""


class Verdict(NamedTuple):
    """The outcome of a verification. It holds only for the batches of this epoch."""

    producer_epoch: int
    refusal: ProducedBatch | None


Resume = Callable[[Address, Produce, Context, Verdict], None]
"""Handles a request with one batch that has waited."""


class VerificationTimer(Timer, frozen=True):
    """Time to ask the coordinator again, or to give up."""

    id: int


class _Verification:
    """A question to the coordinator, and the batches that wait for it."""

    def __init__(self, question: VerifyTransaction, partition: Partition, leader_epoch: int, deadline: Millis) -> None:
        self.question = question
        self.partition = partition
        self.leader_epoch = leader_epoch
        self.deadline = deadline
        self.waiting: list[tuple[Address, Produce]] = []


class Verifications:
    """The open verifications of one broker."""

    def __init__(self, served: ServedPartitions, markers: Markers, resume: Resume) -> None:
        self._served_partitions = served
        self._markers = markers
        self._resume = resume
        self._by_id: dict[int, _Verification] = {}
        self._by_producer: dict[tuple[Partition, int], _Verification] = {}
        self._bytes = 0

    def are_needed(self, header: BatchHeader, replica: Replica) -> bool:
        """Return whether a transactional batch must wait for the coordinator, or behind a batch that does."""
        if (replica.partition, header.producer_id) in self._by_producer:
            return True
        state, epoch = replica.log.producers.states.get(header.producer_id), header.producer_epoch
        # The check of its sequence refuses an old epoch.
        return state is None or epoch > state.epoch or (epoch == state.epoch and state.first_offset < 0)

    def hold(
        self, sender: Address, request: Produce, header: BatchHeader, replica: Replica, ctx: Context
    ) -> ProducedBatch | None:
        """Let a request with one batch wait for its verdict. Return a refusal if too many wait."""
        partition, producer_id, epoch = replica.partition, header.producer_id, header.producer_epoch
        verification = self._by_producer.get((partition, producer_id))
        size = len(request.batches[0].batch) + _OVERHEAD_BYTES
        if self._bytes and self._bytes + size > MAX_WAITING_BYTES:
            return _not_now(partition, "too many batches wait for their transaction coordinators")
        if verification is None:
            question = VerifyTransaction(
                ctx.random.getrandbits(62),
                request.transactional_id,
                producer_id,
                epoch,
                partition,
                add=request.adds_partitions,
            )
            verification = _Verification(question, partition, replica.leader_epoch, Millis(ctx.now + PATIENCE_MS))
            self._by_id[question.id] = self._by_producer[partition, producer_id] = verification
            self._ask(verification, ctx)
        self._bytes += size
        verification.waiting.append((sender, request))
        return None

    def answered(self, answer: TransactionAnswer, ctx: Context) -> None:
        """Handle a coordinator's answer. After an error that may pass, the timer asks again."""
        verification = self._by_id.get(answer.id)
        if verification is None:
            return
        if answer.error is ErrorCode.NONE:
            self._end(verification, self._confirm(verification, answer.number, ctx), ctx)
        elif error := _FINAL.get(answer.error):
            self._end(verification, ProducedBatch(verification.partition, error, reason=answer.reason), ctx)

    def on_timer(self, timer: VerificationTimer, ctx: Context) -> None:
        verification = self._by_id[timer.id]
        if ctx.now < verification.deadline:
            self._ask(verification, ctx)
        else:
            self._end(
                verification, _not_now(verification.partition, "the transaction coordinator does not answer"), ctx
            )

    def _ask(self, verification: _Verification, ctx: Context) -> None:
        question = verification.question
        coordinator = coordinator_of(question.producer_id, self._served_partitions.image)
        if coordinator is not None and ctx.levels.stored(ctx.disk) >= question.since_level:
            ctx.send(coordinator, question)
        ctx.set_timer(VerificationTimer(question.id), RETRY_MS)

    def _confirm(self, verification: _Verification, number: int, ctx: Context) -> ProducedBatch | None:
        """Return a refusal if the coordinator's consent does not hold any more."""
        partition, question = verification.partition, verification.question
        replica = self._served_partitions.find(partition, verification.leader_epoch, ctx)
        if not isinstance(replica, Replica):
            return _not_now(partition, "the leader has changed")
        state = replica.log.producers.states.get(question.producer_id)
        if state is None or state.epoch > question.producer_epoch:
            return None
        if state.number >= number:
            return ProducedBatch(partition, ErrorCode.INVALID_TXN_STATE, reason="the transaction has just ended")
        if state.first_offset >= 0 and state.epoch < question.producer_epoch:
            cause = "its marker is lost, and its producer has begun the next transaction"
            if not self._markers.abort(replica, question.producer_id, cause, ctx, number=number - 1):
                return _not_now(partition, "the previous transaction cannot be ended")
        return None

    def _end(self, verification: _Verification, refusal: ProducedBatch | None, ctx: Context) -> None:
        question = verification.question
        del self._by_id[question.id], self._by_producer[verification.partition, question.producer_id]
        ctx.cancel_timer(VerificationTimer(question.id))
        verdict = Verdict(question.producer_epoch, refusal)
        for sender, request in verification.waiting:
            self._bytes -= len(request.batches[0].batch) + _OVERHEAD_BYTES
            self._resume(sender, request, ctx, verdict)


def refusal_of(
    request: Produce, header: BatchHeader, replica: Replica, verdict: Verdict | None
) -> ProducedBatch | None:
    """Return the refusal of a batch that has the transactional flag or such a producer id, if it is known by now."""
    partition = replica.partition
    if not header.is_transactional:
        reason = f"producer {header.producer_id} has a transactional id, so it may write only in transactions"
        return ProducedBatch(partition, ErrorCode.INVALID_TXN_STATE, reason=reason)
    if not request.transactional_id:
        reason = "the batch is transactional, but the request has no transactional id"
        return ProducedBatch(partition, ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, reason=reason)
    if header.producer_id not in TRANSACTIONAL_IDS:
        reason = f"producer id {header.producer_id} is not from a transaction coordinator"
        return ProducedBatch(partition, ErrorCode.INVALID_PRODUCER_ID_MAPPING, reason=reason)
    if verdict is None:
        return None
    # Under V2 each transaction begins at sequence 0, also where an unknown producer may begin anywhere.
    gap = request.adds_partitions and header.base_sequence and header.producer_id not in replica.log.producers.states
    if gap and verdict.refusal is None:
        reason = f"producer {header.producer_id} began a transaction at sequence {header.base_sequence}"
        return ProducedBatch(partition, ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, reason=reason)
    return verdict.refusal


def _not_now(partition: Partition, reason: str) -> ProducedBatch:
    return ProducedBatch(partition, ErrorCode.NOT_ENOUGH_REPLICAS, reason=f"the batch cannot be verified: {reason}")
