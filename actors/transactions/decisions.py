"""Decides the requests for a transactional id. It reads the state and returns records and an answer.

    Empty, Complete --add--> Ongoing --end, timeout, fence--> PrepareCommit or PrepareAbort --markers--> Complete

A deposed coordinator may not know of its successor yet, and its state may be old. So an answer that the asker takes as
final always comes with a record, if only `PROOF`, and leaves when that is committed. An outdated "this partition is in
the transaction" needs no proof: the partition compares the transaction's number with that of its last marker.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from ..errors import ErrorCode
from ..events.transactions import TransactionAborted
from ..messages.envelope import Partition
from ..messages.transactions import (
    AbortTransaction,
    AddToTransaction,
    CheckTransaction,
    EndTransaction,
    InitTransactions,
    TransactionAnswer,
    VerifyTransaction,
)
from ..messages.transactions import TransactionState as State
from ..metadata.image import MetadataImage
from ..metadata.internal_topics import INTERNAL_TOPICS
from .records import NOBODY, PROOF, STATE, Addition, Entry, Participant, Producer, Transaction
from .state import DECIDED, Transactions

LAST_EPOCH = 32_766
"""The highest epoch of a client. The next one is kept for the markers that fence it."""

MAX_ID_CHARS = 1_000  # the ids of Kafka Streams and Flink have about a hundred, and each stays in memory for a week
MAX_PARTICIPANTS = 100_000  # partitions and groups in one transaction
DELETED_AT_ONCE = 1_000  # keys in one batch, when an id expires

_COMMITTED = (State.PREPARE_COMMIT, State.COMPLETE_COMMIT)
_ABORTED = (State.PREPARE_ABORT, State.COMPLETE_ABORT)

Request = InitTransactions | AddToTransaction | EndTransaction | AbortTransaction | VerifyTransaction


class Decision(NamedTuple):
    """A request that gets no answer is decided again when the markers of its id are written."""

    entries: Sequence[Entry] = ()
    answer: TransactionAnswer | None = None
    event: TransactionAborted | None = None


_WAIT = Decision()


class Situation(NamedTuple):
    """Everything outside of the state on which a decision depends."""

    wall: int
    image: MetadataImage
    leader_epoch: int
    new_producer_id: Callable[[], int]
    max_timeout_ms: int
    last_epoch: int


class Decider:
    """Makes one decision about one transactional id."""

    def __init__(self, transactions: Transactions, name: str, situation: Situation) -> None:
        self._transactions = transactions
        self._name = name
        self._situation = situation

    def decide(self, request: Request) -> Decision:
        one = self._transactions.by_id.get(self._name)
        if isinstance(request, InitTransactions):
            return self._init(request, one)
        if isinstance(request, AbortTransaction):
            return self._abort_for_administrator(request, one)
        asker = Producer(request.producer_id, request.producer_epoch)
        if one is None or asker.id not in (one.producer.id, one.previous.id) or asker.id < 0:
            reason = f"Producer id {asker.id} does not belong to this transactional id, or the id has expired."
            return _refusal(request, ErrorCode.INVALID_PRODUCER_ID_MAPPING, reason)
        if isinstance(request, EndTransaction):
            return self._end(request, one, asker)
        if asker != one.producer:
            return _fenced(request, one, asker)
        if isinstance(request, AddToTransaction):
            return self._add(request, one, [*request.partitions, *request.groups])
        participant = request.partition or request.group
        if request.add:
            return self._add(request, one, [participant])
        if one.state is State.ONGOING and participant in self._transactions.participants(self._name).members:
            return Decision(answer=_success(request, one))
        if one.state is State.ONGOING and self._may_replace_deleted(request.partition):
            return self._add(request, one, [participant])
        reason = "The producer has no open transaction that includes this partition or group."
        return _refusal(request, ErrorCode.TRANSACTION_ABORTABLE, reason)

    def check(self, request: CheckTransaction) -> Decision:
        """Say whether a marker is still to come."""
        if (request.partition or request.group) in self._transactions.participants(self._name).members:
            return Decision(answer=TransactionAnswer(request.id, ErrorCode.NONE))
        return _refusal(request, ErrorCode.INVALID_TXN_STATE, "The coordinator knows no such open transaction.")

    # --- Decisions without a request ---

    def time_out(self, one: Transaction) -> Decision:
        """Abort a transaction that has run too long. Its producer may recover with `InitTransactions`."""
        return self._abort(one, one.producer, f"it was open for longer than its timeout of {one.timeout_ms} ms")

    def complete(self, one: Transaction) -> Decision:
        """All markers are committed."""
        state = State.COMPLETE_COMMIT if one.state is State.PREPARE_COMMIT else State.COMPLETE_ABORT
        return Decision([self._entry(replace(one, state=state, in_markers=NOBODY))])

    def expire(self) -> Decision:
        """Delete an id that nobody has used for long. An id with many additions needs several decisions."""
        slots = self._transactions.slots.get(self._name, 0)
        return Decision([Entry(self._name, slot, None) for slot in range(slots - 1, STATE - 1, -1)[:DELETED_AT_ONCE]])

    # --- Requests ---

    def _init(self, request: InitTransactions, one: Transaction | None) -> Decision:
        asker = Producer(request.producer_id, request.producer_epoch)
        if invalid := self._invalid(request):
            return Decision(answer=invalid)
        if one is None:
            first = Producer(self._situation.new_producer_id(), 0)
            return self._write(request, Transaction(first, request.timeout_ms, previous=asker, nonce=request.nonce))
        repeated = one.nonce == request.nonce != 0 if asker == NOBODY else asker == one.previous
        if not repeated and asker not in (NOBODY, one.producer):
            return _fenced(request, one, asker)
        if one.state in DECIDED:
            return _WAIT
        if repeated and asker != NOBODY and one.state is State.COMPLETE_ABORT:  # its producer recovers
            return self._write(request, replace(one, state=State.EMPTY, timeout_ms=request.timeout_ms, started_ms=-1))
        if repeated:  # perhaps a late copy, after which its producer has gone on
            return Decision([PROOF], _success(request, one))
        if one.state is State.ONGOING and asker == NOBODY:
            return self._abort(replace(one, nonce=0), NOBODY, "a new producer has taken its id")
        if one.state is State.ONGOING:
            return self._abort(one, asker, "its producer recovers from an error")
        one = replace(one, producer=self._raised(one.producer), previous=asker, nonce=request.nonce)
        return self._write(request, replace(one, state=State.EMPTY, timeout_ms=request.timeout_ms, started_ms=-1))

    def _invalid(self, request: InitTransactions) -> TransactionAnswer | None:
        most = self._situation.max_timeout_ms
        if not 0 < len(self._name) <= MAX_ID_CHARS:
            reason = f"A transactional id has 1 to {MAX_ID_CHARS} characters, this one has {len(self._name)}."
            return TransactionAnswer(request.id, ErrorCode.INVALID_REQUEST, reason)
        if (request.producer_id == -1) != (request.producer_epoch == -1):
            return TransactionAnswer(request.id, ErrorCode.INVALID_REQUEST, "Name a producer id and an epoch, or none.")
        if not 0 < request.timeout_ms <= most:
            reason = f"The timeout must be 1 to {most} ms (transaction.max.timeout.ms), not {request.timeout_ms}."
            return TransactionAnswer(request.id, ErrorCode.INVALID_TRANSACTION_TIMEOUT, reason)
        return None

    def _may_replace_deleted(self, partition: Partition | None) -> bool:
        """Kafka's clients add a partition by its name, and not again when its topic was deleted and created.

        A coordinator that has forgotten the name refuses, and the producer aborts. If the new topic is not known yet,
        `_add` asks the leader to try again.
        """
        if partition is None:
            return False
        image = self._situation.image
        names = {
            image.last_name(each.topic)
            for each in self._transactions.participants(self._name).members
            if not isinstance(each, str) and each.index == partition.index and each.topic not in image.topics
        }
        topic = image.topics.get(partition.topic)
        return bool(names) if topic is None else topic.name in names

    def _add(self, request: Request, one: Transaction, wanted: list[Participant]) -> Decision:
        if one.state in DECIDED:
            return _WAIT
        image, present = self._situation.image, self._transactions.participants(self._name)
        new = [each for each in dict.fromkeys(wanted) if each not in present.members]
        if any(not isinstance(each, str) and each not in image.partitions for each in new):
            reason = "The coordinator does not know a partition of the request: it is deleted, or very new."
            return Decision(answer=TransactionAnswer(request.id, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, reason))
        if any(not isinstance(each, str) and image.topics[each.topic].name in INTERNAL_TOPICS for each in new):
            reason = "A transaction cannot include an internal topic: only coordinators may write to it."
            return Decision(answer=TransactionAnswer(request.id, ErrorCode.INVALID_TOPIC_EXCEPTION, reason))
        if len(present.members) + len(new) > MAX_PARTICIPANTS:
            reason = f"A transaction has at most {MAX_PARTICIPANTS} partitions and groups."
            return Decision(answer=TransactionAnswer(request.id, ErrorCode.POLICY_VIOLATION, reason))
        entries = []
        if one.state is not State.ONGOING:
            # With the leader epoch, numbers rise even if an unclean election has cut the coordinator's log.
            number = max(one.number + 1, self._situation.leader_epoch << 32)
            one = replace(one, state=State.ONGOING, number=number, started_ms=self._situation.wall)
            entries.append(self._entry(one))
        if new:
            entries.append(Entry(self._name, present.additions, Addition(one.number, image.end, new)))
        return Decision(entries, _success(request, one))

    def _end(self, request: EndTransaction, one: Transaction, asker: Producer) -> Decision:
        if asker == one.producer and one.state is State.ONGOING:
            state = State.PREPARE_COMMIT if request.commit else State.PREPARE_ABORT
            decided = replace(one, state=state, in_markers=asker)
            return self._write(request, self._with_raised_epoch(decided, asker) if request.raises_epoch else decided)
        if asker == one.producer and request.raises_epoch:
            if one.state in DECIDED:
                return _WAIT
            if not request.commit:  # the producer cannot know whether one of its batches has begun a transaction
                one = replace(one, state=State.COMPLETE_ABORT, producer=self._raised(asker), previous=asker)
                return self._write(request, one)
            return _refusal(request, ErrorCode.INVALID_TXN_STATE, "The producer has no open transaction.")
        repeats = one.previous if request.raises_epoch else one.producer
        if asker != repeats or (asker != one.producer and one.state not in _COMMITTED + _ABORTED):
            return _fenced(request, one, asker)
        if one.state in (_COMMITTED if request.commit else _ABORTED):
            return Decision([PROOF], _success(request, one))
        reason = f"The transaction is in the state {one.state.value}."
        if request.commit and asker != one.producer:  # the abort has raised the epoch: name the new one
            return Decision([PROOF], TransactionAnswer(request.id, ErrorCode.INVALID_TXN_STATE, reason, *one.producer))
        return _refusal(request, ErrorCode.INVALID_TXN_STATE, reason)

    def _abort_for_administrator(self, request: AbortTransaction, one: Transaction | None) -> Decision:
        if one is None:
            return _refusal(request, ErrorCode.TRANSACTIONAL_ID_NOT_FOUND, "There is no such transactional id.")
        if one.state is not State.ONGOING:
            reason = f"It has no transaction that can be aborted: its state is {one.state.value}."
            return _refusal(request, ErrorCode.INVALID_TXN_STATE, reason)
        aborted = self._abort(one, one.producer, "an administrator asked for it")
        return aborted._replace(answer=_success(request, one))

    # --- Parts of decisions ---

    def _abort(self, one: Transaction, previous: Producer, cause: str) -> Decision:
        aborted = self._with_raised_epoch(replace(one, state=State.PREPARE_ABORT), previous)
        event = TransactionAborted(transactional_id=self._name, producer_id=one.producer.id, cause=cause)
        return Decision([self._entry(aborted)], event=event)

    def _with_raised_epoch(self, decided: Transaction, previous: Producer) -> Transaction:
        old = decided.producer
        return replace(
            decided, producer=self._raised(old), previous=previous, in_markers=Producer(old.id, old.epoch + 1)
        )

    def _raised(self, producer: Producer) -> Producer:
        if producer.epoch < self._situation.last_epoch:
            return Producer(producer.id, producer.epoch + 1)
        return Producer(self._situation.new_producer_id(), 0)

    def _entry(self, one: Transaction) -> Entry:
        return Entry(self._name, STATE, replace(one, updated_ms=self._situation.wall))

    def _write(self, request: Request, one: Transaction) -> Decision:
        return Decision([self._entry(one)], _success(request, one))


def _success(request: Request, one: Transaction) -> TransactionAnswer:
    return TransactionAnswer(request.id, ErrorCode.NONE, "", *one.producer, one.number)


def _refusal(request: Request | CheckTransaction, error: ErrorCode, reason: str) -> Decision:
    return Decision([PROOF], TransactionAnswer(request.id, error, reason))


def _fenced(request: Request, one: Transaction, asker: Producer) -> Decision:
    cause = "its transaction has ended" if asker == one.previous else "a newer producer has the transactional id"
    return _refusal(request, ErrorCode.PRODUCER_FENCED, f"Epoch {asker.epoch} of the producer is over: {cause}.")
