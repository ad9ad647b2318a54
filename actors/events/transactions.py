"""The events about transactions. A producer's own commits and aborts write none, because there are too many."""

from __future__ import annotations

from ..kernel import Event


class TransactionsLoaded(Event, frozen=True):
    """A coordinator has loaded a partition of `__transaction_state` and now serves the transactional ids in it."""

    partition: str
    epoch: int
    ids: int
    open: int

    def sentence(self) -> str:
        return (
            f"the coordinator of {self.partition} is ready in epoch {self.epoch}: transactional ids {self.ids},"
            f" open transactions {self.open}"
        )


class TransactionHoldsReaders(Event, frozen=True):
    """A transaction with records in this partition has been open for some seconds, and for a tenth of its timeout."""

    transactional_id: str
    partition: str
    open_ms: int

    def sentence(self) -> str:
        return f"the transaction of {self.transactional_id!r} holds back the readers of {self.partition}"


class TransactionAborted(Event, frozen=True):
    """The coordinator aborted a transaction: after its timeout, for a new producer, or for an administrator."""

    transactional_id: str
    producer_id: int

    def sentence(self) -> str:
        return f"the transaction of {self.transactional_id!r} was aborted"


class TransactionAbortedInPartition(Event, frozen=True):
    """A leader aborted a transaction in one partition only: its marker was lost, or an administrator asked."""

    broker: int
    partition: str
    producer_id: int
    first_offset: int

    def sentence(self) -> str:
        return (
            f"broker {self.broker} aborted the records of producer {self.producer_id} in {self.partition} from offset"
            f" {self.first_offset} on"
        )
