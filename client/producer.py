"""The blocking producer: `send` returns a future with the outcome of a record."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from types import TracebackType
from typing import Self

from ..transport.clock import monotonic
from .arguments import MAX_INT32, Time, as_whole
from .delivery import FailedRecord as FailedRecord
from .delivery import RecordMetadata as RecordMetadata
from .delivery import SendFuture as SendFuture
from .errors import BufferFull, OperationTimeout
from .internals.producer_core import FEW, Headers, ProducerCore, each_pair
from .internals.signatures import checked
from .transaction import Transaction


@checked(without=("send", "send_many"))
class Producer(ProducerCore):
    """The blocking producer: `send` returns a future with the outcome of a record. `ProducerCore` describes the
    options. Several threads may share one. After a fork the child process needs a new one.

    Keys and values are bytes; text is encoded as UTF-8. The records of a partition keep the order of the calls.
    """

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
        """Send one record, and return a future with its outcome.

        Without `partition`, the key chooses the partition as in Kafka's clients; records without a key go to one
        partition after the other, batch by batch. Without `timestamp` (milliseconds since 1970, or a datetime) the
        record gets the timestamp of its batch. Blocks up to `max_block_ms` while the buffer is full. Raises BufferFull,
        Closed, ForkedClient, TypeError or ValueError. The future reports all other errors.
        """
        if topic is not self._topic:
            topic = self._checked_topic(topic)
        if partition is not None:
            partition = as_whole("partition", partition, 0, MAX_INT32)
        raw_key, raw_value, odd, size = self._record(value, key, headers, timestamp)
        future = SendFuture(self._outcomes, -1 if odd is None else odd[1], size)
        if not self._offer(topic, partition, raw_key, raw_value, odd, future):
            self._when_there_is_room(lambda: self._offer(topic, partition, raw_key, raw_value, odd, future))
        return future

    def send_many(self, topic: str, pairs: Iterable[tuple[bytes | str | None, bytes | str | None]]) -> list[SendFuture]:
        """Send many (key, value) pairs, and return one future for each. Blocks and raises like `send`.

        If the buffer has no room for a record, the producer still delivers the records before it. `BufferFull.handed`
        has their futures. After a TypeError or ValueError, records before the wrong one may be delivered too.
        """
        topic = self._checked_topic(topic)
        futures: list[SendFuture] = []
        rest = each_pair(pairs)
        most = FEW
        while True:
            rows, handed = self._record_many(rest, most)
            if not handed:
                return futures
            if not self._offer_all(topic, None, rows):
                try:
                    self._when_there_is_room(partial(self._offer_all, topic, None, rows))
                except BufferFull as full:
                    full.handed = futures
                    raise
            futures += handed
            most = self._next_many(rows.sizes)

    def transaction(self, timeout: float = 60.0) -> Transaction:
        """Return a transaction for `with`. Its start and its end each wait up to `timeout` seconds. Raises ValueError
        if the producer has no transactional id.
        """
        return Transaction(self, timeout)

    def flush(self, timeout: float | None = None) -> None:
        """Wait until each record that was sent before has an outcome. Failures are reported by the futures, not by this
        method.

        Raises OperationTimeout after `timeout` seconds (None: never). The producer goes on delivering the records.
        """
        if not self._begin_flush().wait(timeout):
            raise OperationTimeout(f"some records have no answer after {timeout} s: they may still be written")

    def close(self, timeout: float = 30.0) -> None:
        """Send the records that are still buffered, for up to `timeout` seconds. Records that are not sent by then
        fail. A second call does nothing.
        """
        self._close_and_wait(timeout)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        self.close()

    def _when_there_is_room(self, offer: Callable[[], bool]) -> None:
        end = monotonic() + self._max_block
        with self._changed:
            while not offer():
                left = end - monotonic()
                if left <= 0:
                    raise self._no_room()
                self._changed.wait(left)
