"""A transaction of the blocking producer."""

from __future__ import annotations

from collections.abc import Iterable
from types import TracebackType
from typing import TYPE_CHECKING, Self

from .arguments import Time
from .delivery import SendFuture
from .internals.core import wait_for_steps
from .internals.producer_core import Headers
from .internals.transaction_core import TransactionCore

if TYPE_CHECKING:
    from .consumer import Consumer
    from .producer import Producer


class Transaction(TransactionCore):
    """Records and offsets that count together or not at all. `Producer.transaction` creates one.

    The end of the `with` block commits, and an exception aborts. The commit waits for all records. It raises
    TransactionAborted if nothing counts, CommitOutcomeUnknown if the coordinator did not answer, and ProducerFenced if
    a newer producer has the transactional id.
    """

    def __init__(self, producer: Producer, timeout: float) -> None:
        super().__init__(producer, timeout)
        self._core: Producer = producer

    def __enter__(self) -> Self:
        wait_for_steps(self._begin())
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        wait_for_steps(self._end(commit=kind is None))

    def send(
        self,
        topic: str,
        value: bytes | str | None = None,
        key: bytes | str | None = None,
        *,
        headers: Headers = (),
        timestamp: Time | None = None,
        partition: int | None = None,
    ) -> SendFuture:
        """The same as `Producer.send`. If the record fails, the commit raises TransactionAborted."""
        self._need_open()
        return self._core.send(topic, value, key, headers=headers, timestamp=timestamp, partition=partition)

    def send_many(self, topic: str, pairs: Iterable[tuple[bytes | str | None, bytes | str | None]]) -> list[SendFuture]:
        """The same as `Producer.send_many`."""
        self._need_open()
        return self._core.send_many(topic, pairs)

    def commit_offsets(self, consumer: Consumer) -> None:
        """Commit the present positions of a consumer for its group, together with the transaction. Raises ValueError if
        the consumer has no group, or has `auto_commit`.
        """
        self._note_offsets(consumer)
