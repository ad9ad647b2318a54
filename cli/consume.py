"""`consume TOPIC`: print the records of a topic."""

import argparse
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from ..client.errors import BarnabasError, OffsetOutOfRange
from .common.arguments import WrongUsage, access_of
from .common.awaited_topic import TOPIC_TIMEOUT_MS as TOPIC_TIMEOUT_MS
from .common.awaited_topic import awaited_topic
from .common.record_search import Search
from .common.registry_options import registry_option
from .common.templates import template
from .common.time_arguments import as_datetime
from .consume_hints import Hints

if TYPE_CHECKING:
    from ..client import Consumer, ConsumerRecord
    from ..client.internals.positions import Where


KNOWN_AFTER = 4.0
"""After this many seconds a client knows whether the topic exists."""

Line = Callable[["ConsumerRecord"], bytes]
Select = Callable[[list["ConsumerRecord"]], list["ConsumerRecord"]]


def run_consume(arguments: argparse.Namespace) -> int:
    if arguments.group is not None:
        alone = ("partition", "until", "to_end")
        for name in alone:
            if getattr(arguments, name):
                raise WrongUsage(
                    f"--{name.replace('_', '-')} cannot be used with --group: each member reads only its own partitions"
                )
    if (option := registry_option(arguments)) and not arguments.decode:
        raise WrongUsage(f"{option} needs --decode")
    start, last = _start(arguments)
    line = _line(arguments)
    search, unframe = Search(arguments.key, arguments.header, arguments.grep), None
    access = access_of(arguments)
    if arguments.decode:
        from .common.framed_records import decoder_of, decoding, unframed

        decoder = decoder_of(arguments)
        line, unframe = decoding(arguments, line, decoder), partial(unframed, decoder)
    from ..client import Consumer

    create = partial(Consumer, access, start=start, topic_timeout_ms=TOPIC_TIMEOUT_MS, isolation=arguments.isolation)
    if arguments.group is not None:
        consumer = create(arguments.topic, group=arguments.group)
    elif arguments.partition is None:
        consumer = create(arguments.topic)
    else:
        places = [(arguments.topic, partition) for partition in dict.fromkeys(arguments.partition)]
        consumer = create(assignments=places)
    hints = Hints(arguments, consumer)
    try:
        _print(consumer, arguments, partial(search.found, unframe=unframe), line, last, hints)
        hints.end()
    except KeyboardInterrupt:
        hints.end()
        raise
    except OffsetOutOfRange as error:  # the advice in the exception's own message is for programs
        what = str(error).partition(": seek")[0]
        raise OffsetOutOfRange(f"{what}: give another --offset, such as earliest or latest") from None
    finally:
        consumer.close()
    return 0


def _start(arguments: argparse.Namespace) -> "tuple[Where, int]":
    """Return the offset to start at, and the number of records to read before the end (0: not used)."""
    offset: str | None = arguments.offset
    given = [arguments.from_beginning, offset is not None, arguments.since is not None]
    if sum(given) > 1:
        raise WrongUsage("give one of --from-beginning, --offset and --since")
    if arguments.since is not None:
        return as_datetime(arguments.since), 0
    if offset is None:
        return ("earliest" if arguments.from_beginning else "latest"), 0
    if offset in ("earliest", "latest"):
        return offset, 0
    number = offset.removeprefix("-")
    if not (number.isascii() and number.isdecimal()):
        raise WrongUsage(f"--offset takes a number, -N, earliest or latest, not `{offset}`")
    if offset.startswith("-"):
        return "latest", int(number)
    if arguments.partition is None:
        raise WrongUsage("--offset with a number needs --partition, because each partition has its own offsets")
    return int(offset), 0


def _print(
    consumer: "Consumer", arguments: argparse.Namespace, select: Select, line: Line, last: int, hints: Hints
) -> None:
    from .common.progress import ProgressLine

    left: int | None = arguments.max_messages
    known = False  # whether the topic is known to exist
    heard = time.monotonic()
    ends = _ends(consumer, arguments, last)
    out = sys.stdout.buffer
    progress = ProgressLine("read", shown=not sys.stdout.isatty())
    while (left is None or left > 0) and (ends is None or _short_of(consumer, ends)):
        patience = 1.0
        if arguments.timeout is not None:
            wait = arguments.timeout if known else max(arguments.timeout, KNOWN_AFTER)
            patience = min(1.0, heard + wait - time.monotonic())
            if patience <= 0:
                if not known and not consumer.assignment():
                    _partitions(arguments)  # raises if the topic is missing: a busy consumer may not have said so yet
                break
        records = consumer.poll(patience, min(left, 500) if left and arguments.group is not None else 500)
        if not records:
            known = known or any(consumer.high_watermark(*place) >= 0 for place in consumer.assignment())
            continue
        if ends is not None:
            records = [record for record in records if record.offset < ends[record.topic, record.partition]]
        hints.see(records)
        printed = None
        try:
            for record in select(records)[:left]:
                shown = line(record) + b"\n"
                out.write(shown)
                progress.add(1, len(shown))
                printed = record
        except BarnabasError:  # the registry has failed; a group must not commit what was not printed
            for unread in reversed(records[records.index(printed) + 1 if printed else 0 :]):
                consumer.seek(unread.topic, unread.partition, unread.offset)
            raise
        if left is not None:
            left = arguments.max_messages - progress.count
        out.flush()
        heard = time.monotonic()
    progress.end()


def _ends(consumer: "Consumer", arguments: argparse.Namespace, last: int) -> dict[tuple[str, int], int] | None:
    """Return the end offset for each partition, or None to read without an end. With `last`, first seek back that many
    records from the current end.
    """
    until: int | None = arguments.until
    if not last and not arguments.to_end and until is None:
        return None
    places = [(arguments.topic, partition) for partition in arguments.partition or _partitions(arguments)]
    ends: dict[tuple[str, int], int] = dict(consumer.end_offsets(places).items())
    if last:
        for (topic, partition), begin in consumer.beginning_offsets(places).items():
            consumer.seek(topic, partition, max(begin, ends[topic, partition] - last))
    if until is not None:
        found = consumer.offsets_for_times(dict.fromkeys(places, as_datetime(until)))
        return {place: ends[place] if offset < 0 else offset for place, offset in found.items()}
    return ends if arguments.to_end else None


def _partitions(arguments: argparse.Namespace) -> list[int]:
    return [partition.index for partition in awaited_topic(arguments).partitions]


def _short_of(consumer: "Consumer", ends: dict[tuple[str, int], int]) -> bool:
    """Return whether there are unread records below these ends."""
    return any(end > 0 and consumer.position(topic, index) < end for (topic, index), end in ends.items())


def _line(arguments: argparse.Namespace) -> Line:
    """Format a record for the output."""
    if arguments.json:
        from .common.json_events import encode

        return encode
    if arguments.format is not None:
        return template(arguments.format)
    if arguments.key_separator is not None:
        between: bytes = arguments.key_separator
        return lambda record: (record.key or b"") + between + (record.value or b"")
    return lambda record: record.value or b""
