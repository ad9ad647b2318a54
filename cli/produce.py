"""`produce TOPIC`: write each line of standard input as a record.

Input and outcomes may arrive at any time, so the main thread waits for both. The client's I/O thread reports outcomes
by writing a byte to a pipe. So a failure is printed at once, even while a user at a terminal types nothing.
"""

from __future__ import annotations

import argparse
import os
import select
import sys
import threading
from collections import Counter, deque
from collections.abc import Container, Iterator
from contextlib import closing, suppress
from typing import TYPE_CHECKING

import msgspec

from ..client import user_text
from ..client.errors import BarnabasError, BufferFull, UnknownOutcome
from ..client.json_records import NoEvent, ParsedRecord, parse, record_of
from ..storage.limits import MAX_BATCH
from .common.arguments import WrongUsage, access_of
from .common.awaited_topic import TOPIC_TIMEOUT_MS as TOPIC_TIMEOUT_MS
from .common.output import counted, say
from .common.progress import ProgressLine
from .common.registry_options import registry_option
from .common.time_arguments import as_datetime

if TYPE_CHECKING:
    from ..client import FailedRecord, Producer, SendFuture
    from .common.framed_records import Framer


class _News:
    """The outcomes of records. The client's thread adds them, and the main thread reads them."""

    def __init__(self) -> None:
        self.sent = 0
        self.failed: Counter[type[BarnabasError]] = Counter()
        self.first: BarnabasError | None = None
        self.waiting, self._wake = os.pipe()  # readable when there are outcomes
        self._lock = threading.Lock()
        self._places: deque[SendFuture] = deque()  # the futures of sent records, if their offsets are printed
        os.set_blocking(self.waiting, False)
        os.set_blocking(self._wake, False)

    def close(self) -> None:
        """Close the pipe, after the client's thread has ended."""
        os.close(self.waiting)
        os.close(self._wake)

    def lost(self, record: FailedRecord) -> None:
        """Called by the producer for a failed record (an interceptor)."""
        with self._lock:
            self.failed[type(record.error)] += 1
            if self.first is None:
                self.first = record.error
                self._tell()

    def done(self, future: SendFuture) -> None:
        """Called when a future has its result."""
        if future.exception() is None:
            self._places.append(future)
            self._tell()

    def _tell(self) -> None:
        with suppress(BlockingIOError):  # the pipe is full, so the main thread wakes up anyway
            os.write(self._wake, b".")

    def hear(self) -> None:
        """Read the outcomes in the main thread, and print the known offsets."""
        with suppress(BlockingIOError):
            os.read(self.waiting, 1 << 16)
        if self._places:
            while self._places:
                place = self._places.popleft().result()
                print(msgspec.json.encode(place._asdict()).decode())
            sys.stdout.flush()


def run_produce(arguments: argparse.Namespace) -> int:
    headers = parse_headers(arguments.header)
    if arguments.keep_partitions and not arguments.json:
        raise WrongUsage("--keep-partitions needs --json: only JSON objects name a partition")
    if arguments.keep_partitions and arguments.partition is not None:
        raise WrongUsage("give --partition or --keep-partitions, not both")
    if arguments.whole and arguments.encoding not in (None, user_text.BINARY):
        raise WrongUsage("--whole changes no byte, so it takes no --encoding")
    _check_schema_options(arguments)
    with closing(_News()) as news:
        return _produce(arguments, headers, news)


def _produce(arguments: argparse.Namespace, headers: list[tuple[str, bytes | None]], news: _News) -> int:
    access = access_of(arguments)
    framer = None
    if arguments.schema or arguments.key_schema:
        from .common.framed_records import Framer

        framer = Framer(arguments)
    from ..actors.clients.producer_callbacks import MAX_REQUEST
    from ..client import Producer

    timeout_ms = int(arguments.timeout * 1000)
    producer = Producer(
        access,
        acks=arguments.acks,
        compression=arguments.compression,
        linger_ms=arguments.linger_ms,
        buffer_bytes=arguments.buffer_bytes,
        # The topic decides, unless its refusal would never be heard.
        max_record_bytes=MAX_REQUEST if str(arguments.acks) == "0" else MAX_BATCH,
        delivery_timeout_ms=timeout_ms,
        topic_timeout_ms=min(timeout_ms, TOPIC_TIMEOUT_MS),
        # longer than the delivery timeout, because the reason of a failed record says more than a full buffer
        max_block_ms=timeout_ms + 5_000,
        on_error=news.lost,
        partitioner=arguments.partitioner,
    )
    progress = ProgressLine("sent", shown=not sys.stdin.isatty())
    refusal: Exception | None = None
    try:
        try:
            _send_all(producer, news, arguments, headers, progress, framer)
        except (BarnabasError, user_text.NotText) as error:
            refusal = error
        producer.flush()  # also after a bad line: the lines before it are written, and counted
    finally:
        producer.close(arguments.timeout)
        progress.end()
    news.hear()
    return _account(arguments.topic, news, refusal)


def _check_schema_options(arguments: argparse.Namespace) -> None:
    if arguments.schema_version and not arguments.schema:
        raise WrongUsage("--schema-version needs --schema")
    if (option := registry_option(arguments)) and not (arguments.schema or arguments.key_schema):
        raise WrongUsage(f"{option} needs --schema or --key-schema")
    if arguments.key_schema and not (arguments.json or arguments.key_separator or arguments.key is not None):
        raise WrongUsage("--key-schema needs keys: give --key, --key-separator or --json")


def parse_headers(texts: list[str]) -> list[tuple[str, bytes | None]]:
    found: list[tuple[str, bytes | None]] = []
    for text in texts:
        name, equals, value = text.partition("=")
        if not equals or not name:
            raise WrongUsage(f"--header takes NAME=VALUE, not `{text}`")
        found.append((name, os.fsencode(value)))
    return found


def _send_all(
    producer: Producer,
    news: _News,
    arguments: argparse.Namespace,
    headers: list[tuple[str, bytes | None]],
    progress: ProgressLine,
    framer: Framer | None,
) -> None:
    """Send records until the input ends or a record fails. Raises BarnabasError for a line that is not a record."""
    if sys.stdin.isatty() and sys.stderr.isatty():
        print("type one record per line; Ctrl-D ends", file=sys.stderr, flush=True)
    plain = not (arguments.json or headers or arguments.places or framer)
    plain = plain and arguments.time is arguments.partition is None
    may_be_blank = not arguments.json and arguments.key_separator is None
    if arguments.schema and arguments.null != b"":
        may_be_blank = False
    warnings = None
    if arguments.json:
        from .copy_warnings import CopyWarnings

        warnings = CopyWarnings(arguments)
    before = 0
    for lines in _input(arguments, news):
        if news.first is not None:  # reading has stopped, perhaps within a line
            return
        pairs = []
        try:
            for number, line in enumerate(lines, before + 1):
                if not (may_be_blank or line.strip() or (arguments.key_separator and arguments.key_separator in line)):
                    continue
                if plain:  # sending many at once is cheaper
                    pairs.append(_pair(line, number, arguments))
                else:
                    given, fields = _given(line, number, arguments, framer.encoders if framer else ())
                    given = framer.framed(given, number) if framer else given
                    _send_one(producer, news, given, arguments, headers)
                    if warnings is not None:
                        warnings.check(fields, given, number)
        finally:
            try:
                news.sent += len(producer.send_many(arguments.topic, pairs))
            except BufferFull as full:
                news.sent += len(full.handed)
                raise
        before += len(lines)
        progress.add(len(lines), sum(map(len, lines)))


def _send_one(
    producer: Producer,
    news: _News,
    given: ParsedRecord,
    arguments: argparse.Namespace,
    headers: list[tuple[str, bytes | None]],
) -> None:
    future = producer.send(
        arguments.topic,
        given.value,
        given.key,
        headers=[*given.headers, *headers],
        timestamp=given.timestamp if arguments.time is None else as_datetime(arguments.time),
        partition=given.partition if arguments.keep_partitions else arguments.partition,
    )
    news.sent += 1
    if arguments.places:
        future.add_done_callback(news.done)


def _given(
    line: bytes, number: int, arguments: argparse.Namespace, documents: Container[str]
) -> tuple[ParsedRecord, dict[str, object]]:
    """Return the record, and the JSON object of its line."""
    if not arguments.json:
        key, value = _pair(line, number, arguments)
        return ParsedRecord(key, value, [], None, None), {}
    try:
        given = record_of(fields := parse(line), documents)
    except NoEvent as error:
        raise NoEvent(f"line {number} {error}") from None
    if arguments.key is not None:
        given = given._replace(key=arguments.key)
    return given._replace(value=None) if given.value == arguments.null else given, fields


def _pair(line: bytes, number: int, arguments: argparse.Namespace) -> tuple[bytes | None, bytes | None]:
    """Split a line into key and value."""
    key: bytes | None = arguments.key
    if arguments.key_separator is not None:
        first, found, line = line.partition(arguments.key_separator)
        if not found:
            raise NoEvent(f"line {number} has no key separator `{repr(os.fsdecode(arguments.key_separator))[1:-1]}`")
        key = first if key is None else key
    return key, None if line == arguments.null else line


def _input(arguments: argparse.Namespace, news: _News) -> Iterator[list[bytes]]:
    """Return the lines of standard input as they arrive, or the whole input. Ends early when a record has failed."""
    if arguments.whole:
        return _whole(_read(news))
    guessed = False

    def on_guess(number: int) -> None:
        nonlocal guessed
        if not guessed:
            guessed = True
            say(
                f"line {number} is not UTF-8, so such lines are read as Windows-1252; "
                "--encoding names another encoding, or `binary`"
            )

    lines = user_text.read_user_lines(_read(news), arguments.encoding, on_guess)
    return lines if arguments.null == b"" or arguments.encoding == user_text.BINARY else _without_empty_end(lines)


def _whole(pieces: Iterator[bytes]) -> Iterator[list[bytes]]:
    data = bytearray()
    for piece in pieces:
        data += piece
        if len(data) > user_text.MAX_LINE_BYTES:
            raise NoEvent(f"a record of more than {user_text.MAX_LINE_BYTES} bytes is too large for every topic")
    yield [bytes(data)]


def _without_empty_end(groups: Iterator[list[bytes]]) -> Iterator[list[bytes]]:
    """Drop the empty lines after the last line with text, which editors leave there. Other empty lines are records."""
    held, begun = 0, False
    for lines in groups:
        end = len(lines)
        begun = begun or any(lines)
        while begun and end and not lines[end - 1]:
            end -= 1
        if end:
            yield [b""] * held + lines[:end]
            held = 0
        held += len(lines) - end


def _read(news: _News) -> Iterator[bytes]:
    """Read standard input as it arrives, and handle outcomes meanwhile."""
    source = sys.stdin.fileno()
    while news.first is None:
        ready, _, _ = select.select([news.waiting, source], [], [])
        if news.waiting in ready:
            news.hear()
        if source in ready:
            data = os.read(source, 1 << 16)
            if not data:
                return
            yield data


def _account(topic: str, news: _News, refusal: Exception | None) -> int:
    errors = [error for error in (news.first, refusal) if error is not None]
    for error in errors:
        say(error)
    count, unknown = news.sent - news.failed.total(), news.failed[UnknownOutcome]
    if count or unknown or not errors:
        more = f"; {unknown} more may have been written" if unknown else ""
        print(f"{counted(count, 'record')} written to {topic}{more}", file=sys.stderr)
    return 1 if errors else 0
