"""Ends transactions whose marker was acknowledged and then lost.

This can happen with `durability=os` or after an unclean election. The coordinator has then forgotten the transaction,
and readers of committed records would wait for ever. So the leader asks about each transaction that stays open for
some seconds, and aborts it if the coordinator does not know it.
"""

from __future__ import annotations

from typing import NamedTuple

from ...coordinator.transaction_lookup import coordinator_of
from ...errors import ErrorCode
from ...kernel import Context, Millis
from ...messages.envelope import Partition
from ...messages.transactions import CheckTransaction, TransactionAnswer
from ...replication.replica import Replica
from ..served_partitions import ServedPartitions
from .markers import Markers

CHECK_MS = 3_000
FORGET_MS = 60_000


class _Question(NamedTuple):
    at: Millis
    partition: Partition
    leader_epoch: int
    producer_id: int
    first_offset: int


class HangingTransactions:
    """Watches the open transactions in the partitions that one broker leads."""

    def __init__(self, served: ServedPartitions, markers: Markers) -> None:
        self._served_partitions = served
        self._markers = markers
        self._seen: dict[Partition, tuple[Millis, dict[int, int]]] = {}  # the open transactions at the last look
        self._questions: dict[int, _Question] = {}

    def review(self, replica: Replica, ctx: Context) -> None:
        """Ask about the transactions of a leader that were already open at the last look."""
        partition, now_open = replica.partition, replica.log.producers.open
        seen_at, seen = self._seen.get(partition, (None, {}))
        if seen_at is not None and ctx.now - seen_at < CHECK_MS:
            return
        self._seen[partition] = (ctx.now, dict(now_open))
        for producer_id, first_offset in seen.items():
            coordinator = coordinator_of(producer_id, self._served_partitions.image)
            if coordinator is not None and now_open.get(producer_id) == first_offset:
                request = ctx.random.getrandbits(62)
                self._questions[request] = _Question(
                    ctx.now, partition, replica.leader_epoch, producer_id, first_offset
                )
                ctx.send(coordinator, CheckTransaction(request, producer_id, partition))

    def answered(self, answer: TransactionAnswer, ctx: Context) -> None:
        question = self._questions.pop(answer.id, None)
        if question is None or answer.error is not ErrorCode.INVALID_TXN_STATE:
            return
        replica = self._served_partitions.find(question.partition, question.leader_epoch, ctx)
        if (
            isinstance(replica, Replica)
            and replica.log.producers.open.get(question.producer_id) == question.first_offset
        ):
            self._markers.abort(replica, question.producer_id, "its coordinator does not know it any more", ctx)

    def tick(self, now: Millis) -> None:
        """Forget unanswered questions, and partitions without open transactions."""
        if self._seen or self._questions:
            self._seen = {partition: seen for partition, seen in self._seen.items() if now - seen[0] < FORGET_MS}
            self._questions = {request: each for request, each in self._questions.items() if now - each.at < FORGET_MS}
