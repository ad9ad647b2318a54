"""The part of the producer that never waits.

The application's thread puts records into a buffer (`send_buffer`), and the I/O thread takes them out. This costs a
lock and a future for each record. `send_many` takes the lock only once for up to 500 records.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice, repeat
from threading import Lock
from typing import cast

from ...actors.clients.commands import Flush, SendFrom
from ...actors.clients.producer import ProducerActor
from ...actors.clients.producer_callbacks import ProducerSettings
from ...actors.clients.record_columns import RECORD_OVERHEAD, Odd, RecordColumns, RecordHeaders, size_of
from ...storage.records.compression import COMPRESSIONS
from ..access import AccessFile, Bootstrap, chosen_access
from ..arguments import Time, as_bytes, as_pair, as_text, is_collection, milliseconds, wrong_type
from ..delivery import DeliveryCallbacks, FailedRecord, OnError, SendFuture
from ..errors import BarnabasError, BufferFull
from ..runtime import Runtime, endpoints
from .core import ClientCore, Reply, ReplyCallbacks
from .fork_guard import ForkGuard
from .send_buffer import NO_ROOM, WAKE, SendBuffer
from .transaction_core import no_transaction

Headers = Sequence[tuple[str, bytes | None]] | Mapping[str, bytes | None]

MANY = 500  # the most records that `send_many` puts into the buffer at once
FEW = 16  # records that `send_many` puts first, before it knows how large the records are
_ACKS = {"all": -1, -1: -1, "1": 1, 1: 1, "0": 0, 0: 0}


class ProducerCore(ClientCore):
    """The options of all producers, and everything that does not wait.

    bootstrap            the first brokers to contact: "host:port,host:port", or a sequence of these
    access               the access file for a secure cluster (default: $BARNABAS_ACCESS); it has addresses too
    acks                 which replicas must have a record before it counts as written: "all" in-sync replicas, only the
                         leader (1), or none (0)
    idempotent           write each record once and in order, even if the producer repeats requests (no effect with
                         acks=0)
    linger_ms            how long a batch waits for more records, in milliseconds
    batch_bytes          the size of a full batch, before compression; at most 1 MiB
    max_record_bytes     larger records fail at once; the topic's max.message.bytes must allow the size too
    buffer_bytes         `send` blocks while records without an outcome take so many bytes
    delivery_timeout_ms  each record has an outcome after so many milliseconds at the latest
    request_timeout_ms   how long the producer waits for a response before it repeats a request
    topic_timeout_ms     how long a topic may be unknown before its records fail
    max_block_ms         how long `send` waits for room in the buffer before it raises BufferFull
    compression          the compression of batches: "none", "gzip", "snappy", "lz4" or "zstd"
    on_error             called with a `FailedRecord` for each record that was not delivered; the record's future
                         reports the error too. The function must not block. Its exceptions are logged. It is not called
                         for errors that `send` itself raises
    transactional_id     the producer writes only in transactions, and fences all earlier producers with this id
    transaction_timeout_ms
                         the cluster aborts a transaction that is open for longer
    partitioner          how a key selects its partition: "murmur2_random" as in Kafka's Java client, or
                         "consistent_random" (CRC32) as in librdkafka and confluent-kafka
    """

    def __init__(
        self,
        bootstrap: Bootstrap | None = None,
        *,
        acks: int | str = "all",
        idempotent: bool = True,
        linger_ms: int = 5,
        batch_bytes: int = 256 << 10,
        max_record_bytes: int = 1 << 20,
        buffer_bytes: int = 32 << 20,
        delivery_timeout_ms: int = 120_000,
        request_timeout_ms: int = 3_000,
        topic_timeout_ms: int = 10_000,
        max_block_ms: int = 60_000,
        compression: str = "none",
        on_error: Callable[[FailedRecord], object] | None = None,
        access: AccessFile | None = None,
        runtime: Runtime | None = None,
        transactional_id: str = "",
        transaction_timeout_ms: int = 60_000,
        partitioner: str = "murmur2_random",
    ) -> None:
        if acks not in _ACKS:
            raise ValueError(f"acks is 'all', 1 or 0, not {acks!r}")
        if compression not in COMPRESSIONS:
            raise ValueError(f"compression is one of {', '.join(COMPRESSIONS)}, not {compression!r}")
        settings = ProducerSettings(
            acks=_ACKS[acks],
            idempotent=idempotent,
            linger_ms=linger_ms,
            batch_bytes=batch_bytes,
            # `send` already limits the buffer. The actor's own limit is higher, and only matters for memory that `send`
            # does not count. One record may be larger than the whole buffer.
            buffer_bytes=2 * buffer_bytes + batch_bytes + max_record_bytes,
            max_record_bytes=max_record_bytes,
            delivery_timeout_ms=delivery_timeout_ms,
            request_timeout_ms=request_timeout_ms,
            topic_timeout_ms=topic_timeout_ms,
            compression=COMPRESSIONS[compression],
            transactional_id=transactional_id,
            transaction_timeout_ms=transaction_timeout_ms,
            partitioner=partitioner,
        )
        access = chosen_access(bootstrap, access)
        places = endpoints(access.bootstrap)
        self._max_block = max_block_ms / 1000
        self._keep = on_error is not None  # whether each future keeps its record, for `on_error`
        self._send_buffer = send_buffer = SendBuffer(buffer_bytes)
        self._topic = ""  # the last topic that was checked
        guard = ForkGuard("producer")
        intercepted = None if on_error is None else self._intercepted_by(on_error)
        self._outcomes = outcomes = DeliveryCallbacks(guard, send_buffer, intercepted)
        self._changed = outcomes.changed
        self._wake = SendFrom(outcomes)
        self._transactional_id = transactional_id
        self._in_transaction = Lock()  # from the start of a transaction to the end of its commit
        self._transaction: object = None  # the one that takes records
        make: Callable[[], ProducerActor] = partial(ProducerActor, places, outcomes, settings)
        if transactional_id:
            # imported here, so that a producer without transactions starts sooner
            from ...actors.clients.transactional_producer import TransactionalProducerActor

            send_buffer.refuse(no_transaction)
            make = partial(TransactionalProducerActor, places, outcomes, ReplyCallbacks(), settings)
        self._open(guard, access, runtime, outcomes.end, make)

    def _intercepted_by(self, on_error: OnError) -> OnError:
        """Return `on_error` in a form that the I/O thread may call."""
        return on_error

    def _checked_topic(self, topic: str) -> str:
        """Check the name of a topic. Callers skip this while they get the same object as before."""
        self._topic = topic = as_text("topic", topic)
        return topic

    def _record(
        self,
        value: bytes | str | None,
        key: bytes | str | None,
        headers: Headers,
        timestamp: Time | None,
    ) -> tuple[bytes | None, bytes | None, Odd | None, int]:
        """Check a record. Return its key, its value, its headers and timestamp (None if it has neither), and its size
        in the buffer.
        """
        self._guard.check()
        if type(value) is not bytes:
            value = as_bytes("a value", value)
        if key is not None and type(key) is not bytes:
            key = as_bytes("a key", key)
        if headers or timestamp is not None:
            pairs = _pairs(headers) if headers else ()
            odd = pairs, -1 if timestamp is None else milliseconds(timestamp, "timestamp")
            return key, value, odd, size_of(key, value, pairs)
        return key, value, None, RECORD_OVERHEAD + len(value or b"") + len(key or b"")

    def _reserve(self, size: int) -> bool:
        """Reserve room in the buffer. Return False if there is not enough."""
        return self._send_buffer.reserve(size)

    def _offer(
        self,
        topic: str,
        partition: int | None,
        key: bytes | None,
        value: bytes | None,
        odd: Odd | None,
        future: SendFuture,
    ) -> bool:
        """Put a record into the buffer, and return whether there was room for it. Raises Closed."""
        index = -1 if partition is None else partition
        if self._keep:
            future.kept = (topic, index, key, value, odd)
        put = self._send_buffer.put(topic, index, key, value, future, future.size, odd)
        if put is WAKE:
            self._runtime.tell(self._wake)
        return put is not NO_ROOM

    def _offer_all(self, topic: str, partition: int | None, rows: RecordColumns, *, reserved: bool = False) -> bool:
        """Put records into the buffer: all of them, or none if there is not enough room. Return whether there was room.

        `reserved` means that `_reserve` was called for these records. Raises Closed.
        """
        index = -1 if partition is None else partition
        if self._keep:
            futures = cast(Sequence[SendFuture], rows.tokens)
            for place, (key, value, future) in enumerate(zip(rows.keys, rows.values, futures, strict=True)):
                future.kept = (topic, index, key, value, rows.odd.get(place))
        try:
            put = self._send_buffer.put_all(topic, index, rows, reserved=reserved)
        except BarnabasError:
            if reserved:
                self._send_buffer.give_back(sum(rows.sizes))
                with self._changed:
                    self._changed.notify_all()
            raise
        if put is WAKE:
            self._runtime.tell(self._wake)
        return put is not NO_ROOM

    def _record_many(self, pairs: Iterator[object], most: int) -> tuple[RecordColumns, list[SendFuture]]:
        """Take up to `most` records from the iterator, check them, and create their futures."""
        self._guard.check()
        keys: list[bytes | None] = []
        values: list[bytes | None] = []
        sizes: list[int] = []
        for pair in islice(pairs, most):
            key, value = pair if type(pair) is tuple and len(pair) == 2 else key_and_value(pair)
            if key is not None and type(key) is not bytes:
                key = as_bytes("a key", key)
            if type(value) is not bytes:
                value = as_bytes("a value", value)
            keys.append(key)
            values.append(value)
            sizes.append(RECORD_OVERHEAD + len(value or b"") + len(key or b""))
        futures = list(map(SendFuture, repeat(self._outcomes), repeat(-1), sizes))
        return RecordColumns(keys, values, futures, sizes), futures

    def _next_many(self, sizes: Sequence[int]) -> int:
        """Return how many records `send_many` should take next: if they are as large as the last ones, they fill at
        most a quarter of the buffer.
        """
        return max(1, min(MANY, self._send_buffer.limit // 4 * len(sizes) // sum(sizes)))

    def _no_room(self) -> BufferFull:
        return BufferFull(
            f"{self._send_buffer.pending} of {self._send_buffer.limit} bytes wait to be sent, and the buffer stayed "
            f"full for {self._max_block:g} s: is the cluster reachable? Send more slowly, or raise buffer_bytes"
        )

    def _begin_flush(self) -> Reply:
        self._guard.check()
        reply = self._new_reply()
        self._runtime.tell(self._wake)
        self._runtime.tell(Flush(reply))
        return reply

    def _fail_open_work(self, sentence: str) -> None:
        self._outcomes.fail_all(sentence)

    def _before_close(self) -> None:
        self._send_buffer.close()
        with self._changed:
            self._changed.notify_all()
        self._runtime.tell(self._wake)


def each_pair(pairs: object) -> Iterator[object]:
    """Return an iterator over the argument of `send_many`."""
    if not is_collection(pairs) or isinstance(pairs, Mapping):
        raise wrong_type("pairs", "a list or an iterator of (key, value)", pairs)
    return iter(pairs)


def key_and_value(pair: object) -> tuple[bytes | None, bytes | None]:
    """Check one record of `send_many`."""
    key, value = as_pair("an item of pairs", "a pair of key and value", pair)
    return as_bytes("a key", key), as_bytes("a value", value)


def _pairs(headers: object) -> RecordHeaders:
    if isinstance(headers, (dict, Mapping)):
        items = list(headers.items())
    elif is_collection(headers):
        items = [as_pair("a header", "a pair of name and value", header) for header in headers]
    else:
        raise wrong_type("headers", "a dict or a list of (name, value)", headers)
    return tuple([(as_text("a header's name", name), as_bytes("a header's value", value)) for name, value in items])
