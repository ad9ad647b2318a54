"""The producer for asyncio, with the same methods as `Producer`."""

# The methods need their own `timeout`, because they also send it to the cluster. `asyncio.timeout` around a call would
# not do that.
# ruff: noqa: ASYNC109

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from functools import partial
from types import TracebackType
from typing import Self

from ..actors.clients.record_columns import RecordColumns
from .arguments import MAX_INT32, Time, as_whole
from .asyncio_transaction import AsyncTransaction
from .delivery import FailedRecord, OnError, RecordMetadata, SendFuture
from .errors import BufferFull, OperationTimeout
from .internals.asyncio_bridge import Bridge, OnLoop
from .internals.producer_core import Headers, ProducerCore, each_pair, key_and_value
from .internals.signatures import checked

RUN = 256  # records that one task may send before other tasks get a turn


class _AsyncDelivery(SendFuture, gc=False, eq=False, kw_only=True):
    """The outcome of one `send`, together with the asyncio future that the application awaits."""

    outcome: asyncio.Future[RecordMetadata]


@checked(without=("send", "send_and_wait", "send_many"))
class AsyncProducer(ProducerCore, OnLoop):
    """The producer for asyncio. `ProducerCore` describes the options. `on_error` is called on the event loop.

    A producer belongs to the event loop that first used it. After a fork the child process needs a new one. The records
    of a partition keep the order of the calls, also if several tasks send.
    """

    # the tasks that wait for room in the buffer, in order; None until a task first waits
    _queue: asyncio.Lock | None = None
    _queued = 0
    _since = 0  # records sent since other tasks got a turn

    async def send(
        self,
        topic: str,
        value: bytes | str | None = None,
        key: bytes | str | None = None,
        *,
        headers: Headers = (),
        timestamp: Time | None = None,
        partition: int | None = None,
    ) -> asyncio.Future[RecordMetadata]:
        """Send one record as soon as the buffer has room, and return a future with its outcome.

            sent = await producer.send("orders", b"book")      # it is in the buffer: others may follow
            place = await sent                                 # it is written: topic, partition, offset, timestamp

        Raises BufferFull if the buffer has no room for `max_block_ms`, Closed, ForkedClient, TypeError or ValueError.
        The future raises all other errors. Cancelling the future does not cancel the record.
        """
        if topic is not self._topic:
            topic = self._checked_topic(topic)
        if partition is not None:
            partition = as_whole("partition", partition, 0, MAX_INT32)
        raw_key, raw_value, odd, size = self._record(value, key, headers, timestamp)
        bridge = self._bridge
        if self._queued or not self._reserve(size):
            await self._await_room(size)
        outcome: asyncio.Future[RecordMetadata] = bridge.loop.create_future()
        awaited = _AsyncDelivery(self._outcomes, -1 if odd is None else odd[1], size, outcome=outcome)
        rows = RecordColumns([raw_key], [raw_value], [awaited], [size], {} if odd is None else {0: odd})
        self._offer_all(topic, partition, rows, reserved=True)
        self._since += 1
        if self._since >= RUN:
            self._since = 0
            await asyncio.sleep(0)  # let other tasks run, even if the buffer always has room
        return outcome

    async def send_and_wait(
        self,
        topic: str,
        value: bytes | str | None = None,
        key: bytes | str | None = None,
        *,
        headers: Headers = (),
        timestamp: Time | None = None,
        partition: int | None = None,
    ) -> RecordMetadata:
        """Send one record and wait until it is written. Raises the exceptions of `SendFuture.result`."""
        sent = await self.send(topic, value, key, headers=headers, timestamp=timestamp, partition=partition)
        return await sent

    async def send_many(
        self, topic: str, pairs: Iterable[tuple[bytes | str | None, bytes | str | None]]
    ) -> list[asyncio.Future[RecordMetadata]]:
        """Send many (key, value) pairs, and return one future for each. Waits and raises like `send`.

        If the buffer has no room for a record, the producer still delivers the records before it. `BufferFull.handed`
        has their futures. After a TypeError or ValueError, records before the wrong one may be delivered too.
        """
        topic = self._checked_topic(topic)
        futures: list[asyncio.Future[RecordMetadata]] = []
        try:
            for key, value in map(key_and_value, each_pair(pairs)):
                futures.append(await self.send(topic, value, key))
        except BufferFull as full:
            full.handed = futures
            raise
        return futures

    def transaction(self, timeout: float = 60.0) -> AsyncTransaction:
        """Return a transaction for `async with`. Its start and its end each wait up to `timeout` seconds. Raises
        ValueError if the producer has no transactional id.
        """
        return AsyncTransaction(self, timeout)

    async def flush(self, timeout: float | None = None) -> None:
        """Wait until each record that was sent before has an outcome. Failures are reported by the futures, not by this
        method.

        Raises OperationTimeout after `timeout` seconds (None: never). The producer goes on delivering the records.
        """
        reply = self._begin_flush()
        if not await self._bridge.arrival(reply, timeout):
            raise OperationTimeout(f"some records have no answer after {timeout} s: they may still be written")

    async def close(self, timeout: float = 30.0) -> None:
        """Send the records that are still buffered, for up to `timeout` seconds. Records that are not sent by then
        fail. A second call does nothing.
        """
        await self._close_and_await(timeout)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        await self.close()

    # --- Internal ---

    async def _await_room(self, size: int) -> None:
        """Wait until the buffer has room for so many bytes. Tasks get room in the order of their calls."""

        def room() -> bool:
            self._guard.check()
            return self._reserve(size)

        if self._queue is None:
            self._queue = asyncio.Lock()
        bridge = self._bridge
        end = bridge.loop.time() + self._max_block
        self._queued += 1
        try:
            async with self._queue:
                if not await bridge.until(room, max(0.0, end - bridge.loop.time())):
                    raise self._no_room()
        finally:
            self._queued -= 1

    def _bridged(self, bridge: Bridge) -> None:
        self._outcomes.listener = lambda tokens: bridge.post(partial(self._resolve_futures, bridge, tokens))

    def _resolve_futures(self, bridge: Bridge, tokens: Sequence[object]) -> None:
        """Set the results of the asyncio futures. Runs on the event loop."""
        bridge.look()  # these records have left the buffer, so waiting tasks may find room
        for sent in tokens:
            assert isinstance(sent, _AsyncDelivery)
            outcome = sent.outcome
            if outcome.done():
                continue  # the application cancelled it
            error = sent.exception()
            if error is None:
                outcome.set_result(sent.result())
                continue
            outcome.set_exception(error)
            if self._keep:
                # `on_error` gets the exception. Reading it here stops asyncio from logging that nobody did
                outcome.exception()

    def _intercepted_by(self, on_error: OnError) -> OnError:
        def intercepted(failed: FailedRecord) -> None:
            bridge = self._bridge_made
            assert bridge is not None, "the bridge exists once a record was sent"
            bridge.post(partial(bridge.loop.call_soon, on_error, failed))

        return intercepted

    def _before_close(self) -> None:
        super()._before_close()
        if self._bridge_made is not None:
            self._bridge_made.wake()
