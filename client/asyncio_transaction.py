"""A transaction of the producer for asyncio."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from types import TracebackType
from typing import TYPE_CHECKING, Self

from .arguments import Time
from .delivery import RecordMetadata
from .internals.producer_core import Headers
from .internals.transaction_core import TransactionCore

if TYPE_CHECKING:
    from .asyncio_consumer import AsyncConsumer
    from .asyncio_producer import AsyncProducer


class AsyncTransaction(TransactionCore):
    """The same as `Transaction`, for `async with`. `AsyncProducer.transaction` creates one."""

    def __init__(self, producer: AsyncProducer, timeout: float) -> None:
        super().__init__(producer, timeout)
        self._core: AsyncProducer = producer

    async def __aenter__(self) -> Self:
        await self._core._bridge.steps(self._begin())
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        await self._core._bridge.steps(self._end(commit=kind is None))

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
        """The same as `AsyncProducer.send`. If the record fails, the commit raises TransactionAborted."""
        self._need_open()
        return await self._core.send(topic, value, key, headers=headers, timestamp=timestamp, partition=partition)

    async def send_many(
        self, topic: str, pairs: Iterable[tuple[bytes | str | None, bytes | str | None]]
    ) -> list[asyncio.Future[RecordMetadata]]:
        """The same as `AsyncProducer.send_many`."""
        self._need_open()
        return await self._core.send_many(topic, pairs)

    async def commit_offsets(self, consumer: AsyncConsumer) -> None:
        """The same as `Transaction.commit_offsets`."""
        self._note_offsets(consumer)
