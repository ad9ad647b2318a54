"""The transaction coordinator of a broker: the `Coordinator` of `__transaction_state`.

This actor passes each request to the `TransactionShard` of its transactional id. It refuses a request if it has no such
shard, no lease, or not all records yet, and in a cluster below level 2.
"""

from __future__ import annotations

from collections.abc import Iterable

from ..coordinator.coordinator import Coordinator
from ..coordinator.shard import UNLEASED
from ..coordinator.transaction_lookup import index_of_producer
from ..errors import ErrorCode
from ..events.groups import CoordinatorFailed
from ..events.transactions import TransactionsLoaded
from ..kernel import Address, Context, Message, Millis
from ..messages.coordinator_logs import TermBegan
from ..messages.envelope import Partition
from ..messages.produce import Produced
from ..messages.transactions import (
    CheckTransaction,
    DescribeTransaction,
    InitTransactions,
    ListTransactions,
    OffsetsEnded,
    TransactionAnswer,
    TransactionRequest,
    TransactionsListed,
    TransactionState,
)
from ..metadata.internal_topics import TRANSACTIONS, partition_of
from ..time_keeper import TimeChange
from .decisions import LAST_EPOCH, Request
from .shard import TransactionShard
from .state import OPEN

MAX_IDS = 1_000_000
"""The most transactional ids at one broker. Flink uses a new id for each checkpoint, and an id stays for a week."""


class Refused(Exception):
    """This coordinator cannot serve a request now."""

    def __init__(self, error: ErrorCode, reason: str) -> None:
        super().__init__(reason)
        self.error, self.reason = error, reason


class TransactionCoordinator(Coordinator[TransactionShard]):
    """Coordinates the transactions of all `__transaction_state` partitions that this broker leads."""

    def __init__(self, last_epoch: int = LAST_EPOCH) -> None:
        super().__init__(TRANSACTIONS)
        self.last_epoch = last_epoch  # the simulator lowers it

    def settled(self) -> bool:
        return super().settled() and not any(shard.ending for shard in self.shards.values())

    def _dispatch(self, sender: Address, message: Message, ctx: Context) -> Iterable[TransactionShard | None] | None:
        match message:
            case DescribeTransaction() | ListTransactions():
                try:
                    return [self._describe(sender, message, ctx)]
                except Refused as refused:
                    ctx.send(sender, TransactionsListed(message.id, refused.error, reason=refused.reason))
                    return None
            case _ if isinstance(message, Request | CheckTransaction):
                try:
                    shard = self._shard_for(message, ctx)
                except Refused as refused:
                    ctx.send(sender, TransactionAnswer(message.id, refused.error, refused.reason))
                    return None
                shard.serve(sender, message, ctx)
                return [shard]
            case Produced() | OffsetsEnded():
                ending = [shard for shard in self.shards.values() if shard.ending]
                for shard in ending:
                    shard.markers_answered(message, ctx)
                return ending
            case TimeChange():
                for shard in self.shards.values():
                    if shard.log.loaded:
                        shard.time_changed(message, ctx)
                return self.shards.values()
            case _:
                return super()._dispatch(sender, message, ctx)

    def _shard_for(self, request: TransactionRequest | CheckTransaction, ctx: Context) -> TransactionShard:
        """Return the shard that serves a request. Raises `Refused`."""
        topic = self.metadata and self.metadata.image.topic(TRANSACTIONS)
        shard = None
        if topic and isinstance(request, CheckTransaction):
            shard = self.shards.get(Partition(topic.id, index_of_producer(request.producer_id, topic.partitions)))
        elif topic and isinstance(request, TransactionRequest):
            shard = self.shards.get(Partition(topic.id, partition_of(request.transactional_id, topic.partitions)))
        if shard is None:
            raise Refused(ErrorCode.NOT_COORDINATOR, "This broker does not coordinate the id: look up its coordinator.")
        self._need_ready([shard], ctx)
        is_new = isinstance(request, InitTransactions) and request.transactional_id not in shard.transactions.by_id
        if is_new and sum(len(each.transactions.by_id) for each in self.shards.values()) >= MAX_IDS:
            raise Refused(ErrorCode.POLICY_VIOLATION, f"A broker coordinates at most {MAX_IDS} transactional ids.")
        return shard

    def _need_ready(self, shards: Iterable[TransactionShard], ctx: Context) -> None:
        for shard in shards:
            assert self.metadata is not None, "the metadata comes before the first shard"
            if self.metadata.image.level < TransactionRequest.since_level:
                reason = "Transactions need cluster level 2: run `barnabas cluster upgrade`."
                raise Refused(ErrorCode.UNSUPPORTED_VERSION, reason)
            if not self._has_lease(ctx):
                raise Refused(ErrorCode.NOT_COORDINATOR, UNLEASED)
            if shard.unreadable:
                raise Refused(ErrorCode.COORDINATOR_NOT_AVAILABLE, shard.unreadable)
            if not shard.log.loaded or ctx.levels.stored(ctx.disk) < TransactionRequest.since_level:
                raise Refused(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "The coordinator is loading: try again.")

    def _describe(
        self, sender: Address, request: DescribeTransaction | ListTransactions, ctx: Context
    ) -> TransactionShard | None:
        if isinstance(request, ListTransactions):
            self._need_ready(self.shards.values(), ctx)
            wanted = [state for state in TransactionState if not request.states or state.value in request.states]
            shards, rest = self._part(request.start)
            found = [
                shard.transactions.describe(name, whole=False)
                for shard in shards
                for name, one in shard.transactions.by_id.items()
                if one.state in wanted
            ]
            ctx.send(sender, TransactionsListed(request.id, ErrorCode.NONE, found, rest=rest, start=request.start))
            return None
        shard, name = self._shard_for(request, ctx), request.transactional_id
        if name not in shard.transactions.by_id:
            raise Refused(ErrorCode.TRANSACTIONAL_ID_NOT_FOUND, "There is no such transactional id.")
        answer = TransactionsListed(request.id, ErrorCode.NONE, [shard.transactions.describe(name, whole=True)])
        shard.log.reply_when_committed(sender, answer, ctx)
        return shard

    # --- Shards ---

    def _new_shard(self, term: TermBegan) -> TransactionShard:
        assert self.metadata is not None, "the metadata comes before the first shard"
        partitions = self.metadata.image.topics[term.partition.topic].partitions
        return TransactionShard(term, partitions, self.metadata, self.last_epoch)

    def _on_loaded(self, shard: TransactionShard, ctx: Context) -> None:
        found = shard.transactions.by_id.values()
        ctx.emit(
            TransactionsLoaded(
                partition=f"{TRANSACTIONS}-{shard.log.partition.index}",
                epoch=shard.log.leader_epoch,
                ids=len(found),
                open=sum(one.state in OPEN for one in found),
                cause="it has read all committed records",
            )
        )
        shard.loaded(ctx)

    def _on_unreadable(self, shard: TransactionShard, ctx: Context) -> None:
        name = f"{TRANSACTIONS}-{shard.log.partition.index}"
        ctx.emit(CoordinatorFailed(partition=name, epoch=shard.log.leader_epoch, cause=shard.unreadable))

    def _on_removed(self, shard: TransactionShard, cause: str, ctx: Context) -> None:
        shard.drop("Another broker coordinates this transactional id now.", ctx)

    def _on_lease_regained(self, shard: TransactionShard, since: Millis, ctx: Context) -> None:
        """Timeouts are not extended: readers wait for the transaction, and an abort is always safe."""
