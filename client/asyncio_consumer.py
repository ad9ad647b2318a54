"""The consumer for asyncio, with the same methods as `Consumer`."""

# The methods need their own `timeout`, because they also send it to the cluster. `asyncio.timeout` around a call would
# not do that.
# ruff: noqa: ASYNC109

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from types import TracebackType
from typing import Self

from ..actors.clients.commands import Start
from ..actors.messages.consume import EARLIEST, LATEST
from .arguments import Time, milliseconds
from .fetch_buffer import ConsumerRecord, TopicPartition
from .internals.asyncio_bridge import Bridge, OnLoop
from .internals.consumer_core import KNOWN_WITHIN, ConsumerCore
from .internals.positions import Where, start_at
from .internals.rebalance_handling import CLOSE_TIMEOUT
from .internals.signatures import checked


@checked()
class AsyncConsumer(ConsumerCore, OnLoop):
    """The consumer for asyncio. Options, arguments, exceptions and the order of records are those of `Consumer`;
    `ConsumerCore` describes the options.

    A consumer belongs to the event loop that first used it, and only one task may use it at a time. After a fork the
    child process needs a new one.
    """

    async def __aiter__(self) -> AsyncIterator[ConsumerRecord]:
        """Yield records until the consumer is closed. Raises the exceptions of `poll`.

        The application may leave the loop at any record. The next loop or `poll` continues with the following record.
        """
        while not self._guard.closed:
            if self._group is not None:
                await self._run_rebalance_callbacks()
            record = self._next()
            if record is not None:
                yield record
            elif self._load():
                await asyncio.sleep(0)  # let other tasks run, even if there are always more records
            else:
                await self._bridge.until(self._has_poll_work, None)

    async def poll(self, timeout: float = 1.0, max_records: int = 500) -> list[ConsumerRecord]:
        """Return the next records, those of each partition in order. Returns an empty list if none arrives within
        `timeout` seconds.

        If a partition cannot be read, `poll` raises the reason once, and other partitions are not affected:
        OffsetOutOfRange (with reset="error"), UnknownTopic, CorruptRecord, NoBrokers or Refused. `seek` continues the
        failed partition. Also raises Closed and ForkedClient.
        """
        bridge = self._bridge
        end = bridge.loop.time() + timeout
        while True:
            await self._run_rebalance_callbacks()
            taken = self._take(max_records)
            left = end - bridge.loop.time()
            if taken or max_records < 1 or left <= 0:
                return taken
            await bridge.until(self._has_poll_work, left)

    async def seek(self, topic: str, partition: int, to: Where) -> None:
        """Continue reading a partition at an offset, "earliest", "latest" or a datetime. Raises UnknownTopic if this
        consumer does not read the partition.
        """
        await self._seek(TopicPartition(topic, partition), start_at(to))

    async def seek_to_time(self, topic: str, partition: int, timestamp: Time) -> None:
        """Continue with the first record at or after a time (milliseconds since 1970, or a datetime). If there is no
        such record, continue at the end.
        """
        await self._seek(TopicPartition(topic, partition), Start(LATEST, milliseconds(timestamp)))

    async def position(self, topic: str, partition: int, timeout: float = 10.0) -> int:
        """Return the offset of the next record that the application will get. Raises OperationTimeout if the position
        does not become known in time, and UnknownTopic if this consumer can never read the partition.
        """
        place = await self._locate(topic, partition, timeout)
        with self._changed:
            return self._next_offset(place)

    async def lag(self, topic: str, partition: int, timeout: float = 10.0) -> int:
        """Return the number of offsets between the position and the latest known high watermark. Raises the exceptions
        of `position`.
        """
        place = await self._locate(topic, partition, timeout)
        with self._changed:
            return self._lag(place)

    async def beginning_offsets(
        self, partitions: Sequence[tuple[str, int]], timeout: float = 30.0
    ) -> dict[TopicPartition, int]:
        """Return the first offset of each partition. Raises UnknownTopic, NoBrokers or OperationTimeout."""
        return await self._bridge.answer(self._offsets(dict.fromkeys(partitions, EARLIEST), timeout))

    async def end_offsets(
        self, partitions: Sequence[tuple[str, int]], timeout: float = 30.0
    ) -> dict[TopicPartition, int]:
        """Return the offset after the last committed record of each partition. Raises the exceptions of
        `beginning_offsets`.
        """
        return await self._bridge.answer(self._offsets(dict.fromkeys(partitions, LATEST), timeout))

    async def offsets_for_times(
        self, times: Mapping[tuple[str, int], Time], timeout: float = 30.0
    ) -> dict[TopicPartition, int]:
        """Return the offset of the first record at or after each time, or -1 if there is no such record. Raises the
        exceptions of `beginning_offsets`.
        """
        asked = {place: milliseconds(when) for place, when in times.items()}
        return await self._bridge.answer(self._offsets(asked, timeout))

    async def commit(self, offsets: Mapping[tuple[str, int], int] | None = None, timeout: float = 10.0) -> None:
        """Commit these offsets for the group, or the positions in all partitions that this consumer reads (None).

        A committed offset is that of the next record to read. When this returns, every in-sync replica has the commit.
        Raises NotAMember if the group has assigned a partition to another member: then nothing was committed, and the
        other member may get the same records again. Raises UnknownOutcome if no answer came in time, and ValueError if
        the consumer has no group.
        """
        await self._bridge.answer(self._commit(offsets, timeout))

    async def committed(
        self, partitions: Sequence[tuple[str, int]], timeout: float = 10.0
    ) -> dict[TopicPartition, int | None]:
        """Return the committed offsets of the group: for each partition, the offset of the next record to read, or None
        if the group has not committed one.

        Raises UnknownTopic, OperationTimeout, and ValueError if the consumer has no group.
        """
        return await self._bridge.answer(self._committed(partitions, timeout))

    async def rewind(self, timeout: float = 120.0) -> None:
        """Go back to the committed offsets of the group, after a transaction that did not commit or may not have.

        It waits until no open transaction can change these offsets. Raises the exceptions of `committed`.
        """
        await self._bridge.steps(self._rewind(timeout))

    async def close(self, timeout: float = CLOSE_TIMEOUT) -> None:
        """Close the consumer. A second call does nothing.

        In a group, the consumer first commits its positions (with auto_commit) and leaves the group. `timeout` limits
        this, in seconds.
        """
        await self._close_and_await(timeout if self._group is not None else 0.0)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        await self.close()

    # --- Rebalances ---

    async def _run_rebalance_callbacks(self) -> None:
        """Call the application's callbacks for all rebalances that have happened. This comes before the application
        gets more records.
        """
        self._note_poll()
        while (waiting := self._next_rebalance()) is not None:
            rebalance, callback = waiting
            try:
                awaitable = callback(rebalance.places) if callback is not None and rebalance.places else None
                if awaitable is not None:
                    await awaitable
            finally:
                self._rebalanced(rebalance)

    # --- Waiting ---

    def _bridged(self, bridge: Bridge) -> None:
        with self._changed:
            self._fetch_buffer.listener = bridge.wake

    async def _seek(self, place: TopicPartition, to: Start) -> None:
        self._guard.check()
        if not await self._bridge.until(lambda: self._reads(place), KNOWN_WITHIN):
            raise self._not_read(place)
        self._move_position(place, to)

    async def _locate(self, topic: str, partition: int, timeout: float) -> TopicPartition:
        self._guard.check()
        place = TopicPartition(topic, partition)
        if not await self._bridge.until(lambda: self._located(place), timeout):
            raise self._not_located(place, timeout)
        return place
