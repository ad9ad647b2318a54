"""The producer actor with a transactional id. It follows the rules of KIP-890 (V2).

The application sends `BeginTransaction`, records, perhaps `AskCoordinator` with `CommitOffsetsInTransaction`, and
`FinishTransaction`. The first batch of a partition adds the partition to the transaction. Each transaction has an epoch
of its own, and its sequences start at zero. So no late message of one transaction can reach the next.

If one record fails, the transaction cannot commit: all its other records fail too, and it is aborted. If the producer
does not know how a transaction has ended, it recovers before the next one: `InitTransactions` with its id and epoch
aborts what is still open, and fails if another producer has taken the transactional id.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from msgspec.structs import replace

from ..errors import ErrorCode
from ..kernel import Address, Context, Message, Millis, Timer, node_of
from ..messages.coordinators import CoordinatorsFound
from ..messages.envelope import Denied, Partition, PeerBack, PeerGone, Reborn
from ..messages.groups import GroupReply
from ..messages.transactions import CommitOffsetsInTransaction, EndTransaction, InitTransactions, TransactionAnswer
from .commands import AskCoordinator, BeginTransaction, Close, Failure, FinishTransaction, Why
from .coordinator_requests import CoordinatorRequestCallbacks, CoordinatorRequests
from .partition_queue import PartitionQueue, ProducerIdAndEpoch
from .producer import ProducerActor
from .producer_callbacks import ProducerCallbacks, ProducerSettings

UNASKED_INIT_MS = 60_000
"""The timeout of a recovery for which no command waits. Readers may wait for the transaction that it aborts."""

_ENDED = "it was open for too long, or an administrator ended it"


class CommandDue(Timer, frozen=True):
    """The timeout of the first command is over."""


class _Watched:
    """Passes the outcomes of records on, and keeps the first failure."""

    def __init__(self, callbacks: ProducerCallbacks) -> None:
        self.first_failure: Failure | None = None
        self._failed = callbacks.failed
        self.acknowledged, self.flushed, self.closed = callbacks.acknowledged, callbacks.flushed, callbacks.closed

    def failed(self, tokens: Sequence[object], failure: Failure) -> None:
        self.first_failure = self.first_failure or failure
        self._failed(tokens, failure)


class TransactionalProducerActor(ProducerActor):
    """`results` gets the outcome of each `BeginTransaction`, `FinishTransaction` and `AskCoordinator`.

    A commit fails with `Why.ABORTED` if none of it counts, and with `Why.UNKNOWN_OUTCOME` if it may have succeeded.
    """

    def __init__(
        self,
        bootstrap: Sequence[str],
        callbacks: ProducerCallbacks,
        results: CoordinatorRequestCallbacks,
        settings: ProducerSettings,
    ) -> None:
        self._records = _Watched(callbacks)
        super().__init__(bootstrap, self._records, settings)
        self._results = results
        self._coordinators = CoordinatorRequests(self.leadership, self)
        self._nonce = 0
        self._commands: deque[tuple[BeginTransaction | FinishTransaction, Millis]] = deque()  # with their deadlines
        self._asked: InitTransactions | EndTransaction | None = None  # the request without an answer
        self._answer: Message | Failure | None = None  # to `_asked`, until `_settle` handles it
        self._unsure = True  # the epoch may be over, or a transaction may be open that the application has left
        self._open = False  # the application may send records
        self._used = False  # something of this transaction was sent
        self._used_queues: list[PartitionQueue] = []
        self._fenced: Failure | None = None
        self._aborted: Failure | None = None  # for the commit that waits: it is reported after the recovery

    def on_start(self, ctx: Context) -> None:
        super().on_start(ctx)
        self._coordinators.start(ctx)
        self._nonce = ctx.random.getrandbits(62) | 1
        self._recover(UNASKED_INIT_MS, ctx)

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        match message:
            case TransactionAnswer() | GroupReply():
                self._coordinators.on_reply(message, ctx)
            case BeginTransaction() | FinishTransaction():
                self._flush_all(ctx)
                self._commands.append((message, Millis(ctx.now + message.timeout_ms)))
            case AskCoordinator():
                self._used = True
                self._flush_all(ctx)
                self._coordinators.ask(self._in_transaction(message), ctx)
            case CoordinatorsFound():
                self._coordinators.on_found(message, ctx)
            case Denied():
                self._coordinators.on_denied(message, ctx)
            case _:
                if isinstance(message, PeerGone | PeerBack | Reborn):
                    self._coordinators.on_peer_gone(
                        node_of(sender) if isinstance(message, Reborn) else message.node, ctx
                    )
                elif isinstance(message, Close):
                    self._leave()
                super().on_message(sender, message, ctx)
                return
        self._send_and_set_timer(ctx)

    def on_timer(self, timer: Timer, ctx: Context) -> None:
        if self._coordinators.on_timer(timer, ctx):
            self._send_and_set_timer(ctx)
        else:
            super().on_timer(timer, ctx)

    # --- Changes to the plain producer ---

    def _ask_identity(self, ctx: Context) -> None:
        """The transaction coordinator gives the producer id."""

    def _ensure_producer_id(self, partition_queue: PartitionQueue, ctx: Context) -> bool:
        if not self._open:
            self._doom(Failure(Why.REFUSED, "the producer has no open transaction", ErrorCode.INVALID_TXN_STATE))
        elif partition_queue.identity is None and partition_queue.spent_id < 0:
            assert self._identity is not None, "a transaction begins with a producer id"
            partition_queue.begin_transaction(self._identity)
            self._used_queues.append(partition_queue)
            self._used = True
        elif partition_queue.identity != self._identity:  # the queue has started its sequences again
            self._doom(
                Failure(Why.REFUSED, f"the leader of {partition_queue.topic} has lost records of the transaction")
            )
        return self._records.first_failure is None

    def _on_leaders_changed(self, partitions: list[Partition], ctx: Context) -> None:
        super()._on_leaders_changed(partitions, ctx)
        self._coordinators.on_leadership_change(partitions, ctx)

    def _send_and_set_timer(self, ctx: Context) -> None:
        super()._send_and_set_timer(ctx)
        if self._records.first_failure is not None and self._incomplete:
            self._fail_records()
            super()._send_and_set_timer(ctx)
        self._settle(ctx)

    # --- Commands ---

    def _settle(self, ctx: Context) -> None:
        """Work on the commands in order, as far as they need not wait."""
        while not self._closing:
            if self._asked is not None and self._answer is not None:
                asked, answer, self._asked, self._answer = self._asked, self._answer, None, None
                self._on_answer(asked, answer, ctx)
            elif not self._commands or not self._advance(*self._commands[0], ctx):
                return

    def _advance(self, command: BeginTransaction | FinishTransaction, deadline: Millis, ctx: Context) -> bool:
        """Take the next step for the first command. Return False if it waits now."""
        left = max(0, deadline - ctx.now)
        if self._asked is not None and not left and isinstance(command, BeginTransaction):
            late = Failure(Why.TIMED_OUT, "the transaction coordinator did not answer in time: are enough brokers up?")
            self._finish(late if self.leadership.answered else self.leadership.unreachable())
        elif self._asked is not None or (
            isinstance(command, FinishTransaction) and self._awaits_records(command, left)
        ):
            if left:
                ctx.set_timer(CommandDue(), left)
            return False
        elif self._fenced is not None:
            self._end_records()
            self._finish(self._fenced)
        elif self._aborted is not None:
            if self._unsure and left:
                self._recover(left, ctx)  # it tells a timeout from a newer producer
            else:
                self._finish(self._aborted)
        elif isinstance(command, BeginTransaction):
            self._begin(left, ctx)
        else:
            self._end(command, left, ctx)
        return True

    def _awaits_records(self, command: FinishTransaction, left_ms: int) -> bool:
        if command.commit and self._incomplete and not left_ms:
            self._doom(Failure(Why.TIMED_OUT, "some records were not acknowledged in time"))
        return command.commit and bool(self._incomplete) and self._records.first_failure is None

    def _begin(self, left_ms: int, ctx: Context) -> None:
        self._unsure = self._unsure or self._used
        self._end_records()
        if self._unsure:
            self._recover(left_ms, ctx)
        else:
            self._open, self._records.first_failure = True, None
            self._finish(None)

    def _end(self, command: FinishTransaction, left_ms: int, ctx: Context) -> None:
        failure, used = self._records.first_failure, self._used
        if command.commit and failure is not None:
            # If a newer producer has raised the epoch, the recovery finds that out.
            cause = _ENDED if failure.error is ErrorCode.INVALID_PRODUCER_EPOCH else failure.sentence
            self._aborted = Failure(Why.ABORTED, f"the transaction is aborted: {cause}", failure.error)
        self._end_records()
        if used:
            assert self._identity is not None, "a transaction begins with a producer id"
            commit = command.commit and failure is None
            self._ask(EndTransaction(0, self.settings.transactional_id, *self._identity, commit, True), left_ms, ctx)
        else:
            self._finish(self._aborted)

    def _finish(self, failure: Failure | None) -> None:
        command, _ = self._commands.popleft()
        self._aborted = None
        if failure is None:
            self._results.answered(command.token, command)
        else:
            self._results.failed(command.token, failure)

    def _leave(self) -> None:
        """The application closes the producer. The coordinator ends an open transaction after its timeout."""
        closed = Failure(Why.CLOSED, "the producer was closed")
        while self._commands:
            committing = isinstance(self._asked, EndTransaction) and self._asked.commit
            self._finish(closed._replace(why=Why.UNKNOWN_OUTCOME) if committing else closed)
        self._coordinators.close(closed)
        self._doom(closed)

    # --- Records ---

    def _doom(self, failure: Failure) -> None:
        self._records.first_failure = self._records.first_failure or failure

    def _fail_records(self) -> None:
        cause = self._records.first_failure
        sentence = "the transaction is aborted" if cause is None else f"the transaction cannot commit: {cause.sentence}"
        self._fail_all(Failure(Why.ABORTED, sentence))

    def _end_records(self) -> None:
        """No further record belongs to this transaction."""
        self._fail_records()
        for partition_queue in self._used_queues:
            partition_queue.identity, partition_queue.spent_id = None, -1
        self._used_queues.clear()
        self._open = self._used = False

    # --- The coordinator ---

    def _in_transaction(self, command: AskCoordinator) -> AskCoordinator:
        assert isinstance(command.request, CommitOffsetsInTransaction), "the application sends only offsets"
        assert self._identity is not None, "a transaction begins with a producer id"
        producer_id, epoch = self._identity
        return replace(command, request=replace(command.request, producer_id=producer_id, producer_epoch=epoch))

    def _recover(self, timeout_ms: int, ctx: Context) -> None:
        settings, identity = self.settings, self._identity or (-1, -1)
        request = InitTransactions(
            0, settings.transactional_id, settings.transaction_timeout_ms, *identity, self._nonce
        )
        self._ask(request, timeout_ms, ctx)

    def _ask(self, request: InitTransactions | EndTransaction, timeout_ms: int, ctx: Context) -> None:
        self._asked, self._unsure = request, True
        self._coordinators.ask(AskCoordinator(self, request, timeout_ms), ctx)

    def answered(self, token: object, answer: Message) -> None:
        if token is self:
            self._answer = answer
        else:
            self._results.answered(token, answer)

    def failed(self, token: object, failure: Failure) -> None:
        if token is self:
            self._answer = failure
        else:
            self._results.failed(token, failure)

    def _on_answer(self, asked: InitTransactions | EndTransaction, answer: Message | Failure, ctx: Context) -> None:
        if isinstance(answer, TransactionAnswer):
            self._identity, self._unsure = ProducerIdAndEpoch(answer.producer_id, answer.producer_epoch), False
            if isinstance(asked, EndTransaction):
                self._finish(self._aborted)
            return
        assert isinstance(answer, Failure), "the coordinator's answer is a TransactionAnswer"
        if isinstance(asked, InitTransactions):
            if answer.error is ErrorCode.PRODUCER_FENCED:
                sentence = f"a newer producer has the transactional id {asked.transactional_id!r}: close this one"
                self._fenced = Failure(Why.REFUSED, sentence, answer.error)
            elif self._commands and (answer.why is Why.REFUSED or ctx.now >= self._commands[0][1]):
                self._finish(self._aborted or answer)
        elif answer.why is Why.REFUSED:
            sentence = _ENDED if answer.error is ErrorCode.INVALID_TXN_STATE else answer.sentence
            self._aborted = self._aborted or Failure(
                Why.ABORTED, f"the transaction is aborted: {sentence}", answer.error
            )
        else:
            sentence = f"the transaction may have been committed: {answer.sentence}"
            self._finish(Failure(Why.UNKNOWN_OUTCOME, sentence, answer.error) if asked.commit else self._aborted)
            self._recover(UNASKED_INIT_MS, ctx)
