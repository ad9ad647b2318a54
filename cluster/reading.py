"""Reads topics and waits for groups in tests, with a time limit and a failure that shows what did arrive.

Each call opens native clients of its own. So any thread may call, no group is joined, and the calls are neither in the
log of Kafka requests nor hit by faults for Kafka clients.
"""

import sys
import threading
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import suppress
from contextvars import ContextVar
from functools import partial, wraps
from typing import Any, ParamSpec, TypeVar

from ..client import Admin, Consumer, ConsumerRecord
from ..client.access import Access
from ..client.arguments import FOREVER
from ..client.errors import NoBrokers, OperationTimeout, UnknownGroup, UnknownOutcome, UnknownTopic
from ..transport.clock import monotonic
from .decoding import Record, RecordDecoder

P = ParamSpec("P")
T = TypeVar("T")

STEP = 0.02  # seconds between two looks; no request waits for a commit or a marker
ATTEMPT = 2.0  # seconds for one request; it is repeated until the deadline
LAST_LOOK = 3.0  # seconds after the timeout to read what is there, so that a short timeout misses nothing
SHOWN_LINES = 10
SHOWN_CHARACTERS = 200

_NO_ANSWER = (NoBrokers, OperationTimeout, UnknownOutcome)
_cancelled: ContextVar[threading.Event] = ContextVar("cancelled")  # only in the thread of an asynchronous call


class Wildcard:
    """Matches every key or value. None would match only a missing key or a tombstone."""

    def __repr__(self) -> str:
        return "ANY"


ANY = Wildcard()
Wanted = str | bytes | int | float | bool | dict[str, Any] | list[Any] | Wildcard | None


def _in_thread(method: Callable[P, T]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Return the twin of a method for asyncio. Its thread ends soon after the task is cancelled."""

    @wraps(method)
    async def call(*placed: P.args, **named: P.kwargs) -> T:
        import asyncio

        cancelled = threading.Event()

        def run() -> T:
            _cancelled.set(cancelled)
            return method(*placed, **named)

        try:
            return await asyncio.to_thread(run)
        finally:
            cancelled.set()

    return call


class Reader(ABC):
    """The methods with which tests read a cluster. `Cluster` and the fixture `kafka_reader` have them."""

    @abstractmethod
    def _source(self) -> tuple[Access, str | None]:
        """Return the access to the cluster, and the URL of its registry (None: it has none)."""

    def records(self, topic: str, *, decode: bool = False, timeout: float = 30.0) -> list[Record]:
        """Return the committed records that a topic has now, by partition and offset. Aborted records are left out,
        and a partition ends at its first open transaction. Raises UnknownTopic, and AssertionError if the topic cannot
        be read within `timeout` seconds. A `Record` has the fields of a `ConsumerRecord`.

        With `decode`, values are decoded with their registered schema or as JSON, and keys if they have a schema. A
        value that cannot be decoded stays bytes, and the record's `decode_error` says why.
        """
        __tracebackhide__ = True
        access, convert = self._source()[0], self._converter(decode)
        found: list[ConsumerRecord] = []
        with _Scan(access, topic) as scan:
            try:
                for raw in scan.to_end(monotonic() + max(timeout, LAST_LOOK)):
                    found.append(raw)  # noqa: PERF402 - the failure shows these
            except _NO_ANSWER as error:
                arrived = _arrived(len(found), [*map(convert, found[-SHOWN_LINES:])])
                raise _failure(f"{topic} could not be read to its end", timeout, [str(error), *arrived]) from None
        return [convert(raw) for raw in sorted(found, key=lambda raw: (raw.partition, raw.offset))]

    def wait_for(
        self,
        topic: str,
        *,
        key: Wanted = ANY,
        value: Wanted = ANY,
        count: int = 1,
        where: Callable[[Record], object] | None = None,
        decode: bool = False,
        timeout: float = 30.0,
    ) -> list[Record]:
        """Wait until a topic has `count` committed records that match, and return the first `count` of them. Records
        from before the call count too, and the topic need not exist yet. After `timeout` seconds, raise an
        AssertionError that shows what did arrive.

        A record matches if it has `key` and `value`, and `where(record)` is true. A str also matches its UTF-8 bytes,
        and `value=None` matches a tombstone. `decode` is as in `records`. If `where` raises TypeError or AttributeError
        for a tombstone or for a value that cannot be decoded, that record does not match.
        """
        __tracebackhide__ = True
        if count < 1:
            raise ValueError(f"count is 1 or more, not {count}: to see that a topic is empty, use `records`")
        if not decode and not all(isinstance(part, str | bytes | Wildcard | None) for part in (key, value)):
            raise ValueError("a key or value that is not str, bytes or None needs decode=True")
        access, convert = self._source()[0], self._converter(decode)
        matching: list[Record] = []
        latest: deque[Record] = deque(maxlen=SHOWN_LINES)
        with _Scan(access, topic) as scan:
            for raw in scan.follow(monotonic() + timeout):
                latest.append(record := convert(raw))
                if _is(key, record.key, raw.key) and _is(value, record.value, raw.value) and _holds(where, record):
                    matching.append(record)
                    if len(matching) == count:
                        return matching
        given = {"key": key, "value": value, "where": ANY if where is None else where}
        wanted = ", ".join(f"{name}={_short(part)}" for name, part in given.items() if part is not ANY)
        headline = f"{topic} had {len(matching)} of {count} records" + (wanted and f" with {wanted}")
        raise _failure(headline, timeout, [*scan.obstacles, *_arrived(scan.count, latest)])

    def wait_for_group(self, group: str, topics: Sequence[str] = (), *, timeout: float = 30.0) -> None:
        """Wait until a group has committed its offsets past all that `records` returns now for these topics. Without
        `topics`, they are those that the group reads or has offsets for. The group and the topics need not exist yet.
        After `timeout` seconds, raise an AssertionError that shows the partitions in which the group is behind.
        """
        __tracebackhide__ = True
        access, deadline = self._source()[0], monotonic() + timeout
        # The offset of each partition's last record. The end of the log will not do: markers and aborted records may
        # come before it, and most clients do not commit past them.
        last: dict[str, dict[int, int]] = {}
        with Admin(access) as admin:
            while True:
                try:
                    names = topics or _topics_of(admin, group)
                    for topic in set(names) - set(last):
                        with _Scan(access, topic) as scan:
                            there = scan.to_end(max(deadline, monotonic() + LAST_LOOK))
                            last[topic] = {raw.partition: raw.offset for raw in there}
                    offsets: dict[Any, int] = admin.group_offsets(group, ATTEMPT)
                    problems = [
                        f"{topic}-{index}: the committed offset is {offsets.get((topic, index), 'missing')}, "
                        f"expected {offset + 1}"
                        for topic in sorted(names)
                        for index, offset in sorted(last[topic].items())
                        if offsets.get((topic, index), -1) <= offset
                    ]
                    if not names:
                        problems = ["it reads no topic, and has committed nothing"]
                except (UnknownGroup, UnknownTopic, *_NO_ANSWER) as error:
                    problems = [str(error)]
                if not problems:
                    return
                if _is_over(deadline):
                    break
                time.sleep(STEP)
        if len(problems) > SHOWN_LINES:
            problems[SHOWN_LINES:] = [f"and {len(problems) - SHOWN_LINES} more partitions"]
        raise _failure(f"the group {group} had not caught up", timeout, problems)

    records_async = _in_thread(records)
    wait_for_async = _in_thread(wait_for)
    wait_for_group_async = _in_thread(wait_for_group)

    def _converter(self, decode: bool) -> Callable[[ConsumerRecord], Record]:
        return RecordDecoder(*self._source()).decode if decode else lambda raw: Record(*raw)


class _Scan:
    """One pass over the committed records of a topic, from its first record."""

    def __init__(self, access: Access, topic: str) -> None:
        self.count = 0  # of the records that were read
        self.obstacles: list[str] = []  # why there may be more records than were read
        self._access, self._topic = access, topic

    def __enter__(self) -> "_Scan":
        self._consumer = Consumer(
            self._access, self._topic, isolation="committed", reset="earliest", topic_timeout_ms=int(FOREVER * 1000)
        )
        return self

    def __exit__(self, *error: object) -> None:
        self._consumer.close()

    def follow(self, deadline: float) -> Iterator[ConsumerRecord]:
        """Yield records as they arrive until the deadline, and then the rest of those that are there."""
        while not _is_over(deadline):
            with suppress(UnknownTopic):  # it was deleted; the consumer waits for a new topic with this name
                yield from self._poll()
        try:
            yield from self.to_end(monotonic() + LAST_LOOK)
        except (UnknownTopic, *_NO_ANSWER) as error:
            self.obstacles.append(str(error))

    def to_end(self, deadline: float) -> Iterator[ConsumerRecord]:
        """Yield the records that are there now. Raises UnknownTopic, and one of `_NO_ANSWER` at the deadline."""
        with Admin(self._access) as admin:
            ends = _repeated(partial(self._ends, admin, deadline), deadline)
        for index, end in ends.items():
            while _repeated(partial(self._consumer.position, self._topic, index, ATTEMPT), deadline) < end:
                if _is_over(deadline):
                    raise OperationTimeout(f"{self._topic}-{index} was not read up to offset {end}")
                yield from (raw for raw in self._poll() if raw.offset < ends.get(raw.partition, 0))

    def _poll(self) -> list[ConsumerRecord]:
        records = self._consumer.poll(STEP)
        self.count += len(records)
        return records

    def _ends(self, admin: Admin, deadline: float) -> dict[int, int]:
        ends, self.obstacles = committed_ends(admin, self._consumer, self._topic, deadline, ATTEMPT)
        return ends


def committed_ends(
    admin: Admin, consumer: Consumer, topic: str, deadline: float, attempt: float
) -> tuple[dict[int, int], list[str]]:
    """Return the last stable offset of each partition, and sentences about the open transactions. The consumer reads
    committed records. `attempt` is the timeout of each request.
    """
    [description] = admin.describe_topics([topic], attempt)
    places = [(topic, partition.index) for partition in description.partitions]
    written = admin.list_offsets(places, "latest", attempt)
    stable = consumer.end_offsets(places, attempt)
    if any(stable[place] < end for place, end in written.items()):
        # A producer hears that its transaction has ended before the markers are written.
        while admin.list_transactions(["PrepareCommit", "PrepareAbort"], timeout=attempt):
            if _is_over(deadline):
                raise OperationTimeout("a transaction has ended, but its markers are not written")
            time.sleep(STEP)
        stable = consumer.end_offsets(places, attempt)
    obstacles = [
        f"an open transaction hides the records of {place.topic}-{place.partition} from offset {end} on"
        for place, end in sorted(stable.items())
        if end < written[place]
    ][:SHOWN_LINES]
    return {place.partition: end for place, end in stable.items()}, obstacles


def _is_over(deadline: float) -> bool:
    if (cancelled := _cancelled.get(None)) is not None and cancelled.is_set():
        raise InterruptedError("the task that waited was cancelled")
    return monotonic() >= deadline


def _repeated(request: Callable[[], T], deadline: float) -> T:
    while True:
        try:
            return request()
        except _NO_ANSWER:
            if _is_over(deadline):
                raise


def _topics_of(admin: Admin, group: str) -> list[str]:
    """Return the topics that a group reads or has offsets for. During a rebalance only the subscriptions name them."""
    subscribed = {topic for member in admin.describe_group(group, ATTEMPT).members for topic in member.topics}
    read = {row.topic for row in admin.group_lags(group, ATTEMPT)}
    return [*read.union(subscribed.intersection(admin.list_topics(ATTEMPT)))]


def _is(wanted: Wanted, decoded: object, raw: bytes | None) -> bool:
    return wanted is ANY or wanted == decoded or raw == (wanted.encode() if isinstance(wanted, str) else wanted)


def _holds(where: Callable[[Record], object] | None, record: Record) -> bool:
    try:
        return where is None or bool(where(record))
    except (TypeError, AttributeError):
        if record.value is None or record.decode_error:
            return False
        raise


def _short(part: object) -> str:
    text = repr(part)
    return text if len(text) <= SHOWN_CHARACTERS else f"{text[:SHOWN_CHARACTERS]}... ({len(text):,} characters)"


def _arrived(count: int, latest: Sequence[Record]) -> list[str]:
    lines = [f"records that arrived: {count}" + (f", the last {len(latest)} are" if count > len(latest) else "")]
    for record in latest:
        place = f"partition {record.partition}, offset {record.offset}"
        problem = record.decode_error and f", not decoded: {record.decode_error[:SHOWN_CHARACTERS]}"
        lines.append(f"  {place}: key={_short(record.key)}, value={_short(record.value)}{problem}")
    return lines


def _failure(headline: str, timeout: float, lines: list[str]) -> AssertionError:
    if (asyncio := sys.modules.get("asyncio")) is not None:
        with suppress(RuntimeError):
            asyncio.get_running_loop()
            lines = [*lines, "this call has blocked the event loop: await its twin whose name ends in `_async`"]
    return AssertionError("\n  ".join([f"after {timeout:g} s, {headline}", *lines]))
