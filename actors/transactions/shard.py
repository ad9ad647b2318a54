"""The transactions of one partition of `__transaction_state` during one leader epoch: carries out the decisions.

No marker leaves before its decision is committed, so a decision never changes once a partition has seen it. Each id
has at most one deadline: the timeout of its open transaction, or its expiry.

The producer gets the answer to `EndTransaction` before the markers are written. Its next request is held until they
are, which is much sooner than a client would repeat it after CONCURRENT_TRANSACTIONS.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from functools import partial

from ..coordinator.deadlines import Deadlines
from ..coordinator.runtime import DeferredReply
from ..coordinator.shard import Shard
from ..coordinator.transaction_lookup import new_producer_id
from ..errors import ErrorCode
from ..events.transactions import TransactionHoldsReaders
from ..kernel import Address, Context, Millis
from ..messages.coordinator_logs import TermBegan
from ..messages.envelope import Partition
from ..messages.produce import Produced
from ..messages.transactions import (
    CheckTransaction,
    OffsetsEnded,
    TransactionAnswer,
    TransactionsListed,
    TransactionState,
)
from ..metadata.broker_configs import TRANSACTION_TIMEOUT_BOUND, TRANSACTIONAL_ID_EXPIRATION
from ..metadata.follower import MetadataFollower
from ..time_keeper import TimeChange
from .decisions import Decider, Decision, Request, Situation
from .marker_channel import MarkerChannel
from .records import STATE, encode_entries
from .state import DECIDED, Transactions

HOLD_MS = 1_000
"""How long the requests of an id wait for its markers. Then they get CONCURRENT_TRANSACTIONS."""

MAX_WAITING = 100_000
"""How many requests may wait in one shard, for markers or for a commit. Further ones are asked to try again."""

RETRY_MS = 100  # after the log has refused a record

OBSERVED_MS = 3_600_000
"""A coordinator keeps the ids that it has loaded at least so long, because their age depends on another clock."""


class TransactionShard(Shard):
    """`partitions` is the number of partitions of `__transaction_state`."""

    def __init__(self, term: TermBegan, partitions: int, metadata: MetadataFollower, last_epoch: int) -> None:
        self.transactions = Transactions()
        super().__init__(term, self.transactions)
        self._partitions = partitions
        self._metadata = metadata
        self._last_epoch = last_epoch
        self._max_timeout_ms = int(metadata.image.broker_config(TRANSACTION_TIMEOUT_BOUND))
        self._expiration_ms = int(metadata.image.broker_config(TRANSACTIONAL_ID_EXPIRATION))
        self._markers = MarkerChannel(term.leader_epoch)
        self._uncommitted: deque[tuple[int, str]] = deque()  # decisions, by the end of their record
        self._deadlines: Deadlines[str] = Deadlines()
        self._held: dict[str, list[tuple[Address, Request]]] = {}
        self._held_until: Deadlines[str] = Deadlines()
        self._held_count = 0
        self._reported: dict[str, set[Partition]] = {}  # where an open transaction is known to hold readers back
        self.ending = 0  # the number of decided transactions that are not complete

    # --- Inputs ---

    def loaded(self, ctx: Context) -> None:
        """The state is complete and committed: finish the decisions of earlier coordinators, and start the timeouts."""
        for name, one in list(self.transactions.by_id.items()):
            if one.state in DECIDED:
                self.ending += 1
                self._send_markers(name, ctx)
            elif one.state is TransactionState.ONGOING:
                self._deadlines.set(name, Millis(ctx.now + _left_ms(one.timeout_ms, one.started_ms, ctx)))
            else:
                left = _left_ms(self._expiration_ms, one.updated_ms, ctx)
                self._deadlines.set(name, Millis(ctx.now + max(left, min(OBSERVED_MS, self._expiration_ms))))

    def serve(self, sender: Address, request: Request | CheckTransaction, ctx: Context) -> None:
        """Decide a request, as soon as the previous decision is applied."""
        if self.log.delayed + self._held_count >= MAX_WAITING:
            reason = "Too many requests wait at this coordinator: try again."
            ctx.send(sender, TransactionAnswer(request.id, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, reason))
        else:
            self.when_writable(partial(self._serve, sender, request), ctx)

    def markers_answered(self, answer: Produced | OffsetsEnded, ctx: Context) -> None:
        self._complete(self._markers.answered(answer), ctx)

    def committed(self, hw: int, leased: bool, ctx: Context) -> None:
        super().committed(hw, leased, ctx)
        while self._uncommitted and self._uncommitted[0][0] <= self.log.hw:
            self._send_markers(self._uncommitted.popleft()[1], ctx)

    def time_changed(self, change: TimeChange, ctx: Context) -> None:
        """After a skip all deadlines come sooner, even while timeouts are frozen. After a thaw timeouts begin again."""
        for name, at in list(self._deadlines.items()):
            one = self.transactions.by_id[name]
            if change.kind == "advance":
                self._deadlines.set(name, Millis(at - change.ms))
            elif change.kind == "thaw" and one.state is TransactionState.ONGOING:
                self._deadlines.set(name, Millis(ctx.now + one.timeout_ms))
        for name in self._deadlines.due(ctx.now):
            self.when_writable(partial(self._overdue, name, change.kind == "freeze"), ctx)

    def next_deadline(self) -> Millis | None:
        found = (self.log.next_timeout, self._deadlines.next(), self._held_until.next(), self._markers.retries.next())
        return min((at for at in found if at is not None), default=None)

    def on_deadline(self, late: bool, ctx: Context) -> None:
        super().on_deadline(late, ctx)
        self._complete(self._markers.repeat(self._metadata.image, ctx), ctx)
        for name in self._held_until.due(ctx.now):
            self._refuse_held(name, ErrorCode.CONCURRENT_TRANSACTIONS, "The previous transaction is still ending.", ctx)
        if late:  # a commit may have queued up while the process was paused
            return
        for name in self._deadlines.due(ctx.now):
            self.when_writable(partial(self._overdue, name, ctx.time.frozen), ctx)

    def drop(self, reason: str, ctx: Context) -> int:
        held = self._held_count
        for name in list(self._held):
            self._refuse_held(name, ErrorCode.NOT_COORDINATOR, reason, ctx)
        return held + super().drop(reason, ctx)

    # --- Deciding ---

    def _decider(self, name: str, ctx: Context) -> Decider:
        taken = self.transactions.id_of_producer
        situation = Situation(
            ctx.wall,
            self._metadata.image,
            self.log.leader_epoch,
            partial(new_producer_id, self.log.partition.index, self._partitions, taken, ctx.random),
            self._max_timeout_ms,
            self._last_epoch,
        )
        return Decider(self.transactions, name, situation)

    def _serve(self, sender: Address, request: Request | CheckTransaction, ctx: Context) -> None:
        if isinstance(request, CheckTransaction):
            name = self.transactions.id_of_producer.get(request.producer_id, "")
            decision = self._decider(name, ctx).check(request)
            if request.partition is not None and decision.answer and decision.answer.error is ErrorCode.NONE:
                self._report_holding(name, request.partition, ctx)
        else:
            name = request.transactional_id
            decision = self._decider(name, ctx).decide(request)

        def done(refusal: str, ctx: Context) -> None:
            if refusal:
                reason = f"The coordinator cannot write it now: {refusal}."
                ctx.send(sender, TransactionAnswer(request.id, ErrorCode.COORDINATOR_NOT_AVAILABLE, reason))
            elif decision.answer is not None:
                self.log.reply_when_committed(sender, decision.answer, ctx)
            else:
                assert not isinstance(request, CheckTransaction), "a check is always answered"
                self._hold(sender, request, ctx)

        self._write(decision, done, ctx)

    def _report_holding(self, name: str, partition: Partition, ctx: Context) -> None:
        """A leader has asked about a transaction that has been open there for some seconds."""
        one = self.transactions.by_id[name]
        open_ms = one.timeout_ms - _left_ms(one.timeout_ms, one.started_ms, ctx)
        known = partition in self._reported.get(name, ())
        if one.state is TransactionState.ONGOING and 10 * open_ms >= one.timeout_ms and not known:
            self._reported.setdefault(name, set()).add(partition)
            cause = f"its producer has not ended it; it times out after {one.timeout_ms / 1000:g} s"
            where = self._metadata.image.name(partition)
            ctx.emit(TransactionHoldsReaders(transactional_id=name, partition=where, open_ms=open_ms, cause=cause))

    def _overdue(self, name: str, frozen: bool, ctx: Context) -> None:
        one = self.transactions.by_id.get(name)
        if one is None or self._deadlines.at(name) is not None:  # a request was decided in between
            return
        if one.state is not TransactionState.ONGOING:
            if one.state not in DECIDED:
                self._write_or_repeat(name, self._decider(name, ctx).expire(), ctx)
        elif frozen:
            self._deadlines.set(name, Millis(ctx.now + one.timeout_ms))
        else:
            self._write_or_repeat(name, self._decider(name, ctx).time_out(one), ctx)

    def _write_or_repeat(self, name: str, decision: Decision, ctx: Context) -> None:
        def done(refusal: str, ctx: Context) -> None:
            if refusal or (name in self.transactions.by_id and decision.entries[-1].slot != STATE):
                self._deadlines.set(name, Millis(ctx.now + RETRY_MS))

        self._write(decision, done, ctx)

    # --- Writing ---

    def _write(self, decision: Decision, done: Callable[[str, Context], None], ctx: Context) -> None:
        """Append and apply the records of a decision. `done` gets the reason if nothing was written (KAFKA-5351)."""
        if not decision.entries:
            done("", ctx)
            return

        def written(error: ErrorCode, reason: str, ctx: Context) -> None:
            if error is not ErrorCode.NONE:
                done(reason or error.name, ctx)
                return
            for entry in decision.entries:
                self.transactions.apply(entry)
                if entry.slot == STATE:
                    self._state_changed(entry.transactional_id, ctx)
            if decision.event is not None:
                self.log.emit_when_committed(decision.event, ctx)
            done("", ctx)

        self.log.append(encode_entries(decision.entries, ctx.wall), written, ctx)

    def _state_changed(self, name: str, ctx: Context) -> None:
        one = self.transactions.by_id.get(name)
        if one is None:
            self._deadlines.drop(name)
        elif one.state in DECIDED:
            self._deadlines.drop(name)
            self._reported.pop(name, None)
            self._uncommitted.append((self.log.end, name))
            self.ending += 1
        else:
            lasts = one.timeout_ms if one.state is TransactionState.ONGOING else self._expiration_ms
            self._deadlines.set(name, Millis(ctx.now + lasts))

    # --- Ending ---

    def _send_markers(self, name: str, ctx: Context) -> None:
        one, participants = self.transactions.by_id[name], self.transactions.participants(name)
        self._complete(self._markers.begin(name, one, participants, self._metadata.image, ctx), ctx)

    def _complete(self, names: Iterable[str], ctx: Context) -> None:
        for name in names:
            self.when_writable(partial(self._write_completion, name), ctx)

    def _write_completion(self, name: str, ctx: Context) -> None:
        def done(refusal: str, ctx: Context) -> None:
            if refusal:
                self._markers.finish_later(name, self.transactions.by_id[name], ctx)
                return
            self.ending -= 1
            for sender, request in self._release(name):
                self.when_writable(partial(self._serve, sender, request), ctx)

        self._write(self._decider(name, ctx).complete(self.transactions.by_id[name]), done, ctx)

    # --- Requests that wait for markers ---

    def _hold(self, sender: Address, request: Request, ctx: Context) -> None:
        name = request.transactional_id
        if name not in self._held:
            self._held_until.set(name, Millis(ctx.now + HOLD_MS))
        self._held.setdefault(name, []).append((sender, request))
        self._held_count += 1

    def _release(self, name: str) -> list[tuple[Address, Request]]:
        held = self._held.pop(name, [])
        self._held_until.drop(name)
        self._held_count -= len(held)
        return held

    def _refuse_held(self, name: str, error: ErrorCode, reason: str, ctx: Context) -> None:
        for sender, request in self._release(name):
            ctx.send(sender, TransactionAnswer(request.id, error, reason))

    def _refuse(self, delayed: DeferredReply, error: ErrorCode, reason: str, ctx: Context) -> None:
        answer = delayed.what
        if delayed.to is not None and isinstance(answer, TransactionAnswer | TransactionsListed):
            ctx.send(delayed.to, type(answer)(answer.id, error, reason=reason))


def _left_ms(lasts_ms: int, since_wall: int, ctx: Context) -> int:
    """Return what is left of a period that began by another broker's clock, so that no move of the coordinator renews
    it.
    """
    age = max(0, ctx.wall - since_wall)
    return max(0, lasts_ms - age - ctx.time.skipped_since(ctx.now - age))
