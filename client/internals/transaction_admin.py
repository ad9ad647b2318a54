"""The part of the admin clients for transactions that never waits."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple, TypeVar

from ...actors.clients.commands import AskAllCoordinators, AskCoordinator
from ...actors.errors import ErrorCode
from ...actors.messages.transactions import (
    AbortTransaction,
    DescribeTransaction,
    TransactionDescription,
    TransactionRequest,
    TransactionsListed,
    TransactionState,
)
from ..arguments import WrongValue
from ..errors import Refused
from ..fetch_buffer import TopicPartition
from ..group_admin import names_of
from .admin_core import NO_ID, AdminCore
from .core import Steps, no_result

T = TypeVar("T")

STATES = {state.value.lower(): state for state in TransactionState}


class TransactionListing(NamedTuple):
    """A transactional id. Its last transaction began `started_ms` after 1970; None: it has had none."""

    transactional_id: str
    state: str
    producer_id: int
    started_ms: int | None


class TransactionDetails(NamedTuple):
    """A transactional id, and the partitions and groups of its transaction until that is complete."""

    transactional_id: str
    state: str
    producer_id: int
    started_ms: int | None
    producer_epoch: int
    timeout_ms: int
    partitions: list[TopicPartition]
    groups: list[str]


class TransactionAdmin(AdminCore):
    """The requests of the admin clients about transactions. Below their cluster level, a broker may not answer them."""

    def _list_transactions(self, states: Sequence[str], timeout: float) -> Steps[list[TransactionListing]]:
        for state in states:
            if state.lower() not in STATES:
                known = ", ".join(state.value for state in TransactionState)
                raise WrongValue(f"the state of a transaction is one of {known}, not {state!r}")
        wanted = [STATES[state.lower()].value for state in states]
        if not (yield from self._has_transactions(timeout)):
            return []
        ms = int(timeout * 1000)
        found = yield from self._ask(
            lambda reply: AskAllCoordinators(reply, wanted, [], ms, transactions=True), timeout, _descriptions
        )
        return [_listing(one) for one in found]

    def _describe_transaction(self, transactional_id: str, timeout: float) -> Steps[TransactionDetails]:
        [one] = yield from self._ask_about(DescribeTransaction(NO_ID, transactional_id), timeout, _descriptions)
        names = names_of((yield from self._describe_cluster(timeout))) if one.partitions else {}
        partitions = sorted(TopicPartition(names[topic], index) for topic, index in one.partitions if topic in names)
        return TransactionDetails(*_listing(one), one.producer_epoch, one.timeout_ms, partitions, sorted(one.groups))

    def _abort_transaction(self, transactional_id: str, timeout: float) -> Steps[None]:
        yield from self._ask_about(AbortTransaction(NO_ID, transactional_id), timeout, no_result)

    def _ask_about(self, request: TransactionRequest, timeout: float, read: Callable[[object], T]) -> Steps[T]:
        if not request.transactional_id:
            raise WrongValue("a transactional id cannot be empty")
        if not (yield from self._has_transactions(timeout)):
            sentence = f"transactions need cluster level {request.since_level}: run `barnabas cluster upgrade`"
            raise Refused(sentence, ErrorCode.UNSUPPORTED_VERSION)
        return (yield from self._ask(lambda reply: AskCoordinator(reply, request, int(timeout * 1000)), timeout, read))

    def _has_transactions(self, timeout: float) -> Steps[bool]:
        return (yield from self._describe([], timeout, lambda cluster: cluster.level >= TransactionRequest.since_level))


def _descriptions(answer: object) -> list[TransactionDescription]:
    assert isinstance(answer, TransactionsListed), "a question about transactions is answered with TransactionsListed"
    return answer.transactions


def _listing(one: TransactionDescription) -> TransactionListing:
    started_ms = one.started_ms if one.started_ms >= 0 else None
    return TransactionListing(one.transactional_id, one.state.value, one.producer_id, started_ms)
