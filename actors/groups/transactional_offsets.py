"""Offsets inside a transaction. They become committed offsets if the transaction commits.

The group's coordinator first has the transaction coordinator verify that the group belongs to the producer's open
transaction. The answer has the number of this transaction. Only then does it check the member and write the offsets,
under keys of their own. `EndOffsets` takes the place of Kafka's marker: one batch replaces these records by committed
offsets, or deletes them.

Messages may be late, so each end also stores its number. A verification that names an ended number is void, and an end
never touches the offsets of a later transaction. Of two offsets for one partition the one that was written later wins,
as in Kafka.

An unclean election can lose an acknowledged end. So the coordinator asks about offsets that stay for long, and drops
those for which no end will come.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import NamedTuple, Protocol

from ..coordinator.deadlines import Deadlines
from ..coordinator.runtime import CoordinatorRuntime
from ..coordinator.transaction_lookup import coordinator_of, coordinator_of_key
from ..errors import ErrorCode
from ..events.groups import TransactionalOffsetsDropped
from ..kernel import Address, Context, Millis
from ..messages.coordinators import CoordinatorKind
from ..messages.envelope import Partition
from ..messages.offsets import CommitOffsets, FetchOffsets, OffsetsCommitted
from ..messages.transactions import (
    CheckTransaction,
    CommitOffsetsInTransaction,
    EndOffsets,
    OffsetsEnded,
    TransactionAnswer,
    VerifyTransaction,
)
from ..metadata.image import MetadataImage
from ..metadata.internal_topics import MAX_CHANGE_BYTES
from .classic_checks import check_generation, member_of
from .classic_group_requests import ClassicGroupRequests
from .coordinator_result import CoordinatorResult, CoordinatorShard, GroupRequestRefused, refusal
from .offsets import check_committer, checked_offsets, fetch
from .records import EndedKey, EndedValue, Entry, OffsetKey, TransactionalKey, TransactionalValue
from .settings import GroupCoordinatorSettings
from .state import Group, GroupStates

VERIFY_MS = 3_000
"""How long a commit waits for the transaction coordinator. Then the client gets an error, and asks again."""

CHECK_MS = 5_000
"""How often the coordinator asks about offsets whose transaction has not ended."""

REMEMBER_MS = 600_000
"""How long an ended number is kept. It must outlast the lease of a replaced transaction coordinator."""

MAX_TRANSACTIONAL_BYTES = MAX_CHANGE_BYTES * 3 // 8
"""The size of all offsets that a group has in open transactions. An end has at most two records for each of them, and
must fit into one batch.
"""

RECORD_BYTES = 128  # of one offset, without its metadata and the name of its group

PROOF = Entry(EndedKey("", -1), None)
"""A record without effect. It has no text of a client, and compaction keeps one copy."""

Producer = tuple[str, int]
"""A group and a producer id."""


class TransactionalShard(CoordinatorShard, Protocol):
    """The parts of `GroupCoordinatorShard` that transactions need."""

    states: GroupStates
    log: CoordinatorRuntime
    classic: ClassicGroupRequests
    settings: GroupCoordinatorSettings

    def check_room(self, group: Group) -> None:
        """Raise `GroupRequestRefused` if the group is new and the broker takes no more."""


class _Verification(NamedTuple):
    id: int
    sender: Address
    request: CommitOffsetsInTransaction


class TransactionalOffsets:
    """The transactions of the groups in one partition of `__consumer_offsets`."""

    def __init__(self, shard: TransactionalShard, image: Callable[[], MetadataImage], ctx: Context) -> None:
        self._shard = shard
        self._image = image
        self._verifying: dict[Producer, _Verification] = {}
        self._asked: dict[int, Callable[[TransactionAnswer, Context], None]] = {}  # by the id of the question
        self._check_ids: dict[Producer, int] = {}  # the newest question about each open transaction
        self._timeouts: Deadlines[Producer] = Deadlines()  # of verifications
        self._checks: Deadlines[Producer] = Deadlines()
        self._expiry: Deadlines[Producer] = Deadlines()  # of ended numbers
        for producer in shard.states.ended:
            self._expiry.set(producer, Millis(ctx.now + REMEMBER_MS))
        for group in shard.groups.values():
            for producer_id in group.transactional:
                self._checks.set((group.name, producer_id), Millis(ctx.now + CHECK_MS))

    # --- Commit ---

    def commit(self, sender: Address, request: CommitOffsetsInTransaction, ctx: Context) -> None:
        """Begin the verification. Raises `GroupRequestRefused`."""
        _check_level(ctx)
        if not request.transactional_id:
            raise GroupRequestRefused(ErrorCode.INVALID_REQUEST, "The commit needs a transactional id.")
        producer = (request.group, request.producer_id)
        coordinator = coordinator_of_key(CoordinatorKind.TRANSACTION, request.transactional_id, self._image())
        if coordinator is None:
            raise GroupRequestRefused(ErrorCode.COORDINATOR_NOT_AVAILABLE, "The transaction has no coordinator now.")
        earlier = self._verifying.get(producer)
        if earlier is not None and (earlier.sender, earlier.request) == (sender, request):
            return
        # Otherwise the late answer for an earlier commit could set an offset back.
        self._give_up(producer, ErrorCode.COORDINATOR_NOT_AVAILABLE, "A newer commit of the producer has come.", ctx)
        question = self._question(partial(self._verified, producer), ctx)
        self._verifying[producer] = _Verification(question, sender, request)
        self._timeouts.set(producer, Millis(ctx.now + VERIFY_MS))
        asker = (request.transactional_id, request.producer_id, request.producer_epoch)
        ctx.send(coordinator, VerifyTransaction(question, *asker, None, request.group, request.add))

    def _verified(self, producer: Producer, answer: TransactionAnswer, ctx: Context) -> None:
        _, sender, request = self._verifying.pop(producer)
        self._timeouts.drop(producer)
        try:
            decision = self._decide(sender, request, answer, ctx)
        except GroupRequestRefused as refused:
            self._shard.log.reply_when_committed(sender, refusal(request, refused.error, refused.reason), ctx)
            return
        self._shard.write(request.group, decision, ctx, None)
        self._checks.set(producer, Millis(ctx.now + CHECK_MS))

    def _decide(
        self, sender: Address, request: CommitOffsetsInTransaction, answer: TransactionAnswer, ctx: Context
    ) -> CoordinatorResult:
        if answer.error is not ErrorCode.NONE:
            raise GroupRequestRefused(_for_client(answer.error), answer.reason)
        if answer.number <= self._shard.states.ended.get((request.group, request.producer_id), -1):
            # Clients take INVALID_TXN_STATE as fatal. The next attempt gets the real cause, such as a timeout.
            raise GroupRequestRefused(ErrorCode.COORDINATOR_NOT_AVAILABLE, "The transaction has just ended: try again.")
        group = self._shard.groups.get(request.group) or Group(request.group)
        self._shard.check_room(group)
        self._check_member(group, request)
        chars = self._shard.settings.offset_metadata_chars
        offsets, outcomes = checked_offsets(group, request.offsets, self._shard.topics, ctx.wall, chars)
        values = {at: TransactionalValue(offset, answer.number, self._shard.log.end) for at, offset in offsets}
        _check_size(group, request.producer_id, values)
        entries = [Entry(TransactionalKey(group.name, request.producer_id, *at), value) for at, value in values.items()]
        return CoordinatorResult(entries, [(sender, OffsetsCommitted(request.id, ErrorCode.NONE, "", outcomes))])

    def _check_member(self, group: Group, request: CommitOffsetsInTransaction) -> None:
        """Unlike a plain commit, this one may come without a member, and during a rebalance (KIP-447)."""
        if not request.member and request.epoch < 0 and not request.instance:
            return
        live = self._shard.classic.live(group.name)
        if live is not None and live.members:
            member_of(live, request, request.member, request.instance)
            check_generation(live, request.epoch)
        else:
            plain = CommitOffsets(
                request.id, group.name, -1, request.member, request.epoch, request.offsets, request.instance
            )
            check_committer(group, plain)

    def _give_up(self, producer: Producer, error: ErrorCode, reason: str, ctx: Context) -> None:
        waiting = self._verifying.pop(producer, None)
        if waiting is not None:
            del self._asked[waiting.id]
            self._timeouts.drop(producer)
            ctx.send(waiting.sender, refusal(waiting.request, error, reason))

    # --- End ---

    def end(self, group: Group, sender: Address, request: EndOffsets, ctx: Context) -> None:
        """Commit or drop the offsets of a transaction. A repeated end is written too: only its commit proves that no
        other broker coordinates the group by now. Raises `GroupRequestRefused`.
        """
        _check_level(ctx)
        producer, entries = (group.name, request.producer_id), []
        for partition, value in group.transactional.get(request.producer_id, {}).items():
            if value.number == request.number and request.commit:
                entries.append(Entry(OffsetKey(group.name, *partition), value.offset))
                entries += [
                    Entry(TransactionalKey(group.name, other, *partition), None)
                    for other, offsets in group.transactional.items()
                    if partition in offsets and offsets[partition].position <= value.position
                ]
            elif value.number <= request.number:  # the end of an earlier transaction was lost, and its result with it
                entries.append(Entry(TransactionalKey(*producer, *partition), None))
        ended = max(request.number, self._shard.states.ended.get(producer, -1))
        entries.append(Entry(EndedKey(*producer), EndedValue(ended)))
        done = OffsetsEnded(request.id, ErrorCode.NONE, "")
        self._shard.write(group.name, CoordinatorResult(entries, [(sender, done)]), ctx, None)
        self._expiry.set(producer, Millis(ctx.now + REMEMBER_MS))

    def _forget(self, producer: Producer, ctx: Context) -> None:
        if producer in self._shard.states.ended and self._expiry.at(producer) is None:
            self._shard.write(
                producer[0],
                CoordinatorResult([Entry(EndedKey(*producer), None)]),
                ctx,
                lambda ctx: self._expiry.set(producer, Millis(ctx.now + REMEMBER_MS)),
            )

    # --- Stable offsets ---

    def fetch_stable(self, group: Group, sender: Address, request: FetchOffsets, ctx: Context) -> None:
        """Answer when a new `PROOF` is committed. A replaced coordinator may still have its lease, but it
        cannot commit. With its outdated offset, a member would compute committed outputs a second time.

        Raises `GroupRequestRefused`.
        """
        _check_level(ctx)
        answer = fetch(group, group.offsets, request)
        self._shard.write(group.name, CoordinatorResult([PROOF], [(sender, answer)]), ctx, None)

    # --- Lost ends ---

    def _open(self, producer: Producer) -> dict[Partition, TransactionalValue]:
        group = self._shard.groups.get(producer[0])
        return {} if group is None else group.transactional.get(producer[1], {})

    def _check(self, producer: Producer, ctx: Context) -> None:
        if producer in self._check_ids:
            self._asked.pop(self._check_ids.pop(producer), None)
        if not self._open(producer):
            return
        self._checks.set(producer, Millis(ctx.now + CHECK_MS))
        group, producer_id = producer
        if (coordinator := coordinator_of(producer_id, self._image())) is not None:
            question = self._question(partial(self._checked, producer, self._shard.log.end), ctx)
            self._check_ids[producer] = question
            ctx.send(coordinator, CheckTransaction(question, producer_id, None, group))

    def _checked(self, producer: Producer, asked_at: int, answer: TransactionAnswer, ctx: Context) -> None:
        """Drop only offsets that were written before the question: the others belong to a newer transaction."""
        lost = [partition for partition, value in self._open(producer).items() if value.position < asked_at]
        if answer.error is ErrorCode.INVALID_TXN_STATE and lost:
            group, producer_id = producer
            cause = "the transaction coordinator will send no end for them"
            event = TransactionalOffsetsDropped(group=group, producer_id=producer_id, offsets=len(lost), cause=cause)
            entries = [Entry(TransactionalKey(*producer, *partition), None) for partition in lost]
            self._shard.write(group, CoordinatorResult(entries, (), [event]), ctx, None)

    # --- Inputs ---

    def _question(self, then: Callable[[TransactionAnswer, Context], None], ctx: Context) -> int:
        """Return the id for a question. It is random, so that the answer to another shard or epoch never matches."""
        question = ctx.random.getrandbits(62)
        self._asked[question] = then
        return question

    def awaits(self, answer: TransactionAnswer) -> bool:
        return answer.id in self._asked

    def answered(self, answer: TransactionAnswer, ctx: Context) -> None:
        """Handle an answer of a transaction coordinator. No decision may be in the middle of its append."""
        then = self._asked.pop(answer.id, None)
        if then is not None:
            then(answer, ctx)

    def next_deadline(self) -> Millis | None:
        found = (self._timeouts.next(), self._checks.next(), self._expiry.next())
        return min((at for at in found if at is not None), default=None)

    def on_deadline(self, ctx: Context) -> None:
        for producer in self._timeouts.due(ctx.now):
            reason = "The transaction coordinator does not answer: try again."
            self._give_up(producer, ErrorCode.COORDINATOR_NOT_AVAILABLE, reason, ctx)
        for producer in self._checks.due(ctx.now):
            self._shard.when_writable(partial(self._check, producer), ctx)
        for producer in self._expiry.due(ctx.now):
            self._shard.when_writable(partial(self._forget, producer), ctx)

    def drop(self) -> list[tuple[Address, CommitOffsetsInTransaction]]:
        """The leader epoch is over: return the requests that have no answer yet."""
        return [(sender, request) for _, sender, request in self._verifying.values()]


def _check_level(ctx: Context) -> None:
    if ctx.levels.stored(ctx.disk) < TransactionalKey.since_level:
        reason = f"This broker has not reached cluster level {TransactionalKey.since_level}, which transactions need."
        raise GroupRequestRefused(ErrorCode.COORDINATOR_NOT_AVAILABLE, reason)


def _check_size(group: Group, producer_id: int, new: dict[Partition, TransactionalValue]) -> None:
    after = group.transactional | {producer_id: group.transactional.get(producer_id, {}) | new}
    each = RECORD_BYTES + len(group.name.encode())
    size = sum(each + len(value.offset.metadata.encode()) for offsets in after.values() for value in offsets.values())
    if size > MAX_TRANSACTIONAL_BYTES:
        reason = f"A group's offsets in open transactions have at most {MAX_TRANSACTIONAL_BYTES} bytes, not {size}."
        raise GroupRequestRefused(ErrorCode.INVALID_COMMIT_OFFSET_SIZE, reason)


def _for_client(error: ErrorCode) -> ErrorCode:
    """Return the error of a commit that the transaction coordinator has not verified."""
    if error is ErrorCode.PRODUCER_FENCED:
        return ErrorCode.INVALID_PRODUCER_EPOCH
    if error.retriable and error is not ErrorCode.CONCURRENT_TRANSACTIONS:
        return ErrorCode.COORDINATOR_NOT_AVAILABLE  # with NOT_COORDINATOR the client would doubt this broker
    return error
