"""The part of a transaction that never waits. `Transaction` and `AsyncTransaction` add the waiting."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from ...actors.clients.commands import AskCoordinator, BeginTransaction, Failure, FinishTransaction, Why
from ...actors.errors import ErrorCode
from ...actors.messages.offsets import NewOffset, OffsetsCommitted
from ...actors.messages.transactions import CommitOffsetsInTransaction
from ...transport.clock import monotonic
from ..errors import (
    BarnabasError,
    CommitOutcomeUnknown,
    NotAMember,
    OperationTimeout,
    ProducerFenced,
    Refused,
    TransactionAborted,
    UnknownOutcome,
    error_of,
)
from .core import Steps, no_result

if TYPE_CHECKING:
    from .producer_core import ProducerCore
    from .rebalance_handling import ReadPositions, RebalanceHandling


def no_transaction() -> BarnabasError:
    sentence = "a producer with a transactional id sends only inside `with producer.transaction():`"
    return Refused(sentence, ErrorCode.INVALID_TXN_STATE)


class TransactionCore:
    """One transaction of a producer. It can be entered once."""

    def __init__(self, producer: ProducerCore, timeout: float) -> None:
        if not producer._transactional_id:
            raise ValueError("this producer has no transactional id: give it one (transactional_id=...)")
        self._core = producer
        self._timeout = timeout
        self._entered = False
        self._deadline = 0.0
        self._offsets: dict[RebalanceHandling, ReadPositions] = {}

    def _begin(self) -> Steps[None]:
        core = self._core
        if self._entered or not core._in_transaction.acquire(blocking=False):
            raise ValueError("a producer has one transaction at a time, and a transaction is entered once")
        self._entered = True
        try:
            ms = int(self._timeout * 1000)
            yield from core._ask(lambda reply: BeginTransaction(reply, ms), self._timeout, no_result)
        except BaseException:
            core._in_transaction.release()
            raise
        core._transaction = self
        core._send_buffer.refuse(None)

    def _need_open(self) -> None:
        if self._core._transaction is not self:
            raise no_transaction()

    def _note_offsets(self, consumer: RebalanceHandling) -> None:
        from .rebalance_handling import RebalanceHandling  # a program without a consumer starts sooner

        self._need_open()
        if not isinstance(consumer, RebalanceHandling):
            raise TypeError(f"consumer is a Consumer or an AsyncConsumer, not {type(consumer).__name__}")
        self._offsets[consumer] = consumer._read_positions()

    def _end(self, *, commit: bool) -> Steps[None]:
        core = self._core
        core._send_buffer.refuse(no_transaction)
        core._transaction = None
        self._deadline = monotonic() + self._timeout
        try:
            yield from self._commit() if commit else self._abort()
        finally:
            core._in_transaction.release()

    def _abort(self) -> Steps[BarnabasError | None]:
        """Return an error and do not raise it, so that it hides no other. The transaction will never commit."""
        try:
            yield from self._finish(commit=False)
        except BarnabasError as error:
            return error
        return None

    def _commit(self) -> Steps[None]:
        try:
            for consumer, positions in self._offsets.items():
                yield from self._send_offsets(consumer, positions)
        except BarnabasError as error:
            if isinstance(fenced := (yield from self._abort()), ProducerFenced):
                raise fenced from None
            raise TransactionAborted(f"the transaction is aborted: {error}", error.code) from error
        try:
            yield from self._finish(commit=True)
        except (UnknownOutcome, OperationTimeout) as error:
            raise CommitOutcomeUnknown(str(error), error.code) from None
        for consumer, positions in self._offsets.items():
            consumer._positions_committed(positions)

    def _finish(self, *, commit: bool) -> Steps[None]:
        core, ms = self._core, self._left_ms
        core._guard.check()
        core._runtime.tell(core._wake)
        yield from core._ask(lambda reply: FinishTransaction(reply, commit, ms), self._left, no_result)

    def _send_offsets(self, consumer: RebalanceHandling, positions: ReadPositions) -> Steps[None]:
        """The member's epoch may rise while the request travels. Then it is sent again, if the partitions are still the
        member's own.
        """
        refusal: NotAMember | None = None
        epoch = None
        while True:
            member = yield from consumer._membership(self._left)
            consumer._need_unchanged(positions, member)
            if not positions.offsets:
                return
            if refusal is not None and member.epoch == epoch:
                raise refusal
            offsets = [
                NewOffset(member.partitions[at], offset, member.epochs[at].at(offset))
                for at, offset in positions.offsets.items()
            ]
            name, epoch = self._core._transactional_id, member.epoch
            request = CommitOffsetsInTransaction(
                0, member.group, -1, name, -1, -1, member.member, epoch, offsets, member.instance, add=True
            )
            ask = partial(AskCoordinator, request=request, timeout_ms=self._left_ms)
            try:
                yield from self._core._ask(ask, self._left, _all_taken)
            except NotAMember as error:
                refusal = error
            else:
                return

    @property
    def _left(self) -> float:
        return max(0.0, self._deadline - monotonic())

    @property
    def _left_ms(self) -> int:
        return int(self._left * 1000)


def _all_taken(answer: object) -> None:
    assert isinstance(answer, OffsetsCommitted)
    for part in answer.partitions:
        if part.error is not ErrorCode.NONE:
            raise error_of(Failure(Why.REFUSED, part.reason or f"an offset was refused: {part.error.name}", part.error))
