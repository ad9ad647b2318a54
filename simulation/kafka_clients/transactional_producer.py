"""A model of Kafka's transactional producers, with the protocol V1, or with V2 (KIP-890) as in the Java client.

Under V1 it adds each partition and group before it writes there. If it aborts while a batch that it has sent is not
acknowledged, it asks for a new epoch, so that the batch cannot arrive in the next transaction. Under V2 each EndTxn
returns a new epoch. Sequence numbers begin at 0 in each epoch.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NoReturn, Protocol

from ...actors.clients.commands import SendRecords
from ...actors.errors import ErrorCode
from ...storage.records.batch import Record
from ...transport.kafka.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from ...transport.kafka.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnTopic
from ...transport.kafka.messages.end_txn import EndTxnRequest
from ...transport.kafka.messages.init_producer_id import InitProducerIdRequest
from ...transport.kafka.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
)
from ...transport.kafka.wire import Schema
from ..transaction_history import PIPELINE, Identity, Member, MustAbort, Session, SessionLost, Transaction
from ..world import Micros
from .client import BACKOFF_MS, NO_COORDINATOR, Future, Place, Setup, by_topic
from .producer import Batch, KafkaProducer

GROUP_KEY, TRANSACTION_KEY = 0, 1  # the key types of FindCoordinator

_REPEATED = (*NO_COORDINATOR, ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
_FENCED = (ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_EPOCH, ErrorCode.INVALID_PRODUCER_ID_MAPPING)
_NOT_IN_TRANSACTION = (ErrorCode.INVALID_TXN_STATE, ErrorCode.TRANSACTION_ABORTABLE)
_FORMER_MEMBER = (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.ILLEGAL_GENERATION, ErrorCode.FENCED_INSTANCE_ID)


class EpochObserver(Protocol):
    """Is told when an epoch of the producer begins and ends."""

    def identified(self, session: Session, identity: Identity, asked: Micros) -> None: ...

    def fenced(self, session: Session, identity: Identity) -> None: ...


class TransactionalProducer(KafkaProducer):
    """A `TransactionalClient`."""

    _session: Session
    _transaction: Transaction

    def __init__(self, setup: Setup, transactional_id: str, timeout_ms: int, observer: EpochObserver) -> None:
        super().__init__(setup, None, acks=-1)
        self._transactional_id = self._id = transactional_id
        self._timeout_ms = timeout_ms
        self._observer = observer
        self._coordinators: dict[int, str] = {}  # by key type
        self._added: set[Place | str] = set()  # the partitions and the group of the transaction
        self._failure: type[Exception] | None = None  # None: batches may be sent
        self._changed = Future()

    async def init(self, session: Session) -> None:
        await self._drop_batches()
        self._session, self._identity = session, (-1, -1)
        await self._new_epoch()

    async def begin(self, transaction: Transaction) -> None:
        self._transaction, transaction.identity = transaction, self._identity
        self._added, self._failure = set(), None

    async def send(self, place: Place, records: Sequence[Record]) -> None:
        self._raise_failure()
        if place not in self._added and not self.library.raises_epochs:
            topics = [AddPartitionsToTxnTopic(place[0], [place[1]])]
            await self._insist(AddPartitionsToTxnRequest(self._id, *self._identity, topics))
        self._added.add(place)
        self._enqueue(SendRecords(place[0], records, (), place[1]))
        self.proceed()

    async def commit_offsets(self, member: Member) -> None:
        if not self.library.raises_epochs:
            await self._insist(AddOffsetsToTxnRequest(self._id, *self._identity, PIPELINE))
        self._added.add(PIPELINE)
        name, offsets = self._transaction.name, self._transaction.offsets.items()
        parts = by_topic(
            (at[0], TxnOffsetCommitRequestPartition(at[1], offset, member.leader_epochs[at], name))
            for at, offset in offsets
        )
        topics = [TxnOffsetCommitRequestTopic(*each) for each in parts]
        request = TxnOffsetCommitRequest(self._id, PIPELINE, *self._identity, member.epoch, member.name, None, topics)
        await self._insist(request)

    async def flush(self) -> None:
        await self._until(lambda: self._failure is not None or not any(self._queues.values()))
        self._raise_failure()

    async def commit(self, *, patient: bool) -> None:
        await self._end(commit=True, patient=patient)

    async def abort(self) -> None:
        unacknowledged = await self._drop_batches()
        await self._end(commit=False, patient=True)
        if unacknowledged and not self.library.raises_epochs:
            await self._new_epoch()

    # --- Coordinators ---

    async def _new_epoch(self) -> None:
        asked = self.world.now
        self._adopt(await self._insist(InitProducerIdRequest(self._id, self._timeout_ms, *self._identity)), asked)

    def _adopt(self, response: Any, asked: Micros) -> None:  # noqa: ANN401
        self._identity = (response.producer_id, response.producer_epoch)
        self._next.clear()
        self._observer.identified(self._session, self._identity, asked)

    async def _end(self, *, commit: bool, patient: bool) -> None:
        if not self._added:
            return
        asked = self.world.now
        while (response := await self._ask(EndTxnRequest(self._id, *self._identity, commit))) is None:
            self._transaction.unanswered += 1
            if not patient:
                raise SessionLost
        if self.library.raises_epochs:
            self._adopt(response, asked)

    async def _insist(self, request: Schema) -> Any:  # noqa: ANN401
        while (response := await self._ask(request)) is None:
            pass
        return response

    async def _ask(self, request: Schema) -> Any:  # noqa: ANN401
        """Return a response without an error, or None after a pause if the request must be repeated."""
        kind = GROUP_KEY if isinstance(request, TxnOffsetCommitRequest) else TRANSACTION_KEY
        if kind not in self._coordinators:
            self._coordinators[kind] = await self.find_coordinator(PIPELINE if kind == GROUP_KEY else self._id, kind)
        response = await self.connection(self._coordinators[kind], f"coordinator {kind}").ask(request)
        error = ErrorCode.NOT_COORDINATOR if response is None else _error(response)
        if not error:
            return response
        if error not in _REPEATED:
            self._refused(request, error)
        if error in (ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_NOT_AVAILABLE):
            del self._coordinators[kind]
        await self.sleep(BACKOFF_MS)
        return None

    def _refused(self, request: Schema, error: int) -> NoReturn:
        api = type(request).__name__.removesuffix("Request")
        if error in _FENCED and self._identity[0] >= 0:
            self._observer.fenced(self._session, self._identity)
            raise SessionLost
        if api == "TxnOffsetCommit" and error in (*_FORMER_MEMBER, ErrorCode.TRANSACTION_ABORTABLE):
            raise MustAbort
        too_late = isinstance(request, EndTxnRequest) and request.committed and self.library.raises_epochs
        if too_late and error in _NOT_IN_TRANSACTION:  # under V2 the abort after a timeout looks like its own
            raise MustAbort
        if api != "InitProducerId" and error == ErrorCode.INVALID_TXN_STATE and self._transaction.torn:
            raise SessionLost
        self.give_up(api, error, "T10" if api == "EndTxn" and self._transaction.unanswered else "K2")

    # --- Batches ---

    def proceed(self) -> None:
        if self._failure is None:
            super().proceed()
        self._changed.resolve()

    def _repeat(self, batch: Batch, result: Any) -> None:  # noqa: ANN401
        error = ErrorCode.NONE if result is None else result.error_code
        if error in _FENCED:
            self._observer.fenced(self._session, self._identity)
        if error in _FENCED and not self.library.raises_epochs:
            self._failure = SessionLost
        elif error in _FENCED or error in _NOT_IN_TRANSACTION:
            self._failure = self._failure or MustAbort
        else:
            super()._repeat(batch, result)

    def _raise_failure(self) -> None:
        if self._failure is not None:
            raise self._failure

    async def _drop_batches(self) -> bool:
        """Send no more batches, and wait for those in flight. Return whether one was sent and not acknowledged."""
        self._failure = self._failure or MustAbort
        await self._until(lambda: not any(batch.at for queue in self._queues.values() for batch in queue))
        left = [queue[0] for queue in self._queues.values() if queue]
        self._next.update((batch.place, (batch.number, batch.sequence)) for batch in left)
        self._queues.clear()
        return any(batch.data for batch in left)

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            self._changed = Future()
            await self._changed


def _error(response: Any) -> int:  # noqa: ANN401
    """Return the error of a response, or that of its first partition."""
    if hasattr(response, "error_code"):
        return int(response.error_code)
    if hasattr(response, "topics"):
        return max(int(each.error_code) for topic in response.topics for each in topic.partitions)
    return int(response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code)
