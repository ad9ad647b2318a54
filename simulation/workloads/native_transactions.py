"""Gives the native transactional producer the interface that the applications of the workload `transactions` use."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from ...actors.clients.commands import AskCoordinator, BeginTransaction, Failure, FinishTransaction, SendRecords, Why
from ...actors.clients.producer_callbacks import ProducerSettings
from ...actors.clients.transactional_producer import TransactionalProducerActor
from ...actors.errors import ErrorCode
from ...actors.kernel import Message, Millis
from ...actors.messages.envelope import Partition
from ...actors.messages.offsets import NewOffset
from ...actors.messages.transactions import CommitOffsetsInTransaction
from ...storage.records.batch import Record
from ..kafka_clients.client import Future
from ..kafka_clients.producer import TIMESTAMP
from ..transaction_history import PIPELINE, Member, MustAbort, OutcomeUnknown, Place, Session, SessionLost, Transaction
from .transaction_applications import Writer

PATIENT_MS = 6_000
HASTY_MS = 5


class NativeClient:
    """A `TransactionalClient`, and the callbacks of its `actor`. A fenced native producer has no further session."""

    _transaction: Transaction

    def __init__(self, writer: Writer, timeout_ms: int) -> None:
        self._writer = writer
        self._run = writer.workload.run
        settings = ProducerSettings(
            delivery_timeout_ms=30_000, transactional_id=writer.transactional_id, transaction_timeout_ms=timeout_ms
        )
        self.actor = TransactionalProducerActor(self._run.machines.brokers, _Records(self._settled), self, settings)
        self._unsettled = 0  # records
        self._flushed = Future()
        self._had_session = False

    async def init(self, session: Session) -> None:
        if self._had_session:
            await self._writer.die()
        self._had_session = True
        await self._begin()

    async def begin(self, transaction: Transaction) -> None:
        self._transaction = transaction
        await self._begin()

    async def send(self, place: Place, records: Sequence[Record]) -> None:
        self._unsettled += len(records)
        stamped = [record._replace(timestamp=TIMESTAMP) for record in records]
        self._writer.tell("producer", SendRecords(place[0], stamped, [object() for _ in records], place[1]))

    async def commit_offsets(self, member: Member) -> None:
        transaction, ids = self._transaction, {name: topic for topic, name in self._run.metadata.topics.items()}
        offsets = [
            NewOffset(Partition(ids[topic], index), offset, member.leader_epochs[topic, index], transaction.name)
            for (topic, index), offset in transaction.offsets.items()
        ]
        name = self._writer.transactional_id
        request = CommitOffsetsInTransaction(
            0, PIPELINE, -1, name, -1, -1, member.name, member.epoch, offsets, add=True
        )
        if await self._ask(lambda token: AskCoordinator(token, request, PATIENT_MS)):
            raise MustAbort

    async def flush(self) -> None:
        if self._unsettled:
            self._flushed = Future()
            await self._flushed

    async def commit(self, *, patient: bool) -> None:
        failure = await self._ask(lambda token: FinishTransaction(token, True, PATIENT_MS if patient else HASTY_MS))
        if failure is not None:
            raise MustAbort if failure.why is Why.ABORTED else OutcomeUnknown

    async def abort(self) -> None:
        await self._ask(lambda token: FinishTransaction(token, False, PATIENT_MS))

    async def _begin(self) -> None:
        while failure := await self._ask(lambda token: BeginTransaction(token, PATIENT_MS)):
            assert failure.why is not Why.REFUSED, f"{self._writer.name} cannot begin: {failure.sentence}"

    async def _ask(self, command: Callable[[Future], Message]) -> Failure | None:
        outcome = Future()
        self._writer.tell("producer", command(outcome))
        failure: Failure | None = await outcome
        if failure is not None and failure.why is Why.REFUSED and failure.error is ErrorCode.PRODUCER_FENCED:
            raise SessionLost
        return failure

    # --- Callbacks ---

    def answered(self, token: object, answer: Message) -> None:
        self._resume(token, None)

    def failed(self, token: object, failure: Failure) -> None:
        self._resume(token, failure)

    def _settled(self, records: int) -> None:
        self._unsettled -= records
        if not self._unsettled:
            self._resume(self._flushed, None)

    def _resume(self, future: object, failure: Failure | None) -> None:
        assert isinstance(future, Future), "every token is a future"
        self._run.world.later(self._writer.host, 0, partial(future.resolve, failure))


class _Records:
    """Counts the records that get an outcome."""

    def __init__(self, settled: Callable[[int], None]) -> None:
        self._settled = settled

    def acknowledged(
        self,
        tokens: Sequence[object],
        topic: str,
        partition: int,
        base_offset: int,
        timestamp: Millis,
        append_time: int = -1,
    ) -> None:
        self._settled(len(tokens))

    def failed(self, tokens: Sequence[object], failure: Failure) -> None:
        self._settled(len(tokens))

    def flushed(self, token: object) -> None:
        """Never called: this workload does not need this response."""

    def closed(self) -> None:
        """Never called: this workload does not need this response."""
