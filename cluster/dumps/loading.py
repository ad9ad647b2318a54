"""Loads a dump: checks the whole file, registers its schemas, creates the topic, and then writes the records."""

from __future__ import annotations

import pickle
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import timedelta
from functools import partial
from os import PathLike
from tempfile import TemporaryFile
from typing import IO, NamedTuple

from ...actors.clients.record_columns import size_of
from ...client import Admin, FailedRecord, Producer
from ...client.access import Access
from ...client.arguments import EPOCH, config_texts
from ...client.errors import BarnabasError, BufferFull, TopicExists, UnknownOutcome, UnknownTopic
from ...client.json_records import NoEvent, ParsedRecord
from ...client.retention import is_expired
from ...client.user_text import NotText, read_user_lines
from ...registry.rest_client import RestClient
from ...storage.limits import MAX_BATCH
from .lines import DumpedRecord, LineParser, TopicLine, topic_of
from .schema_ids import NewIds

PATIENCE_MS = 30_000  # for the delivery of a record
# These configs would replace or refuse the timestamps of the records, so a new topic gets them after its records.
_LATER = ("message.timestamp.type", "message.timestamp.before.max.ms", "message.timestamp.after.max.ms")


class Loaded(NamedTuple):
    topic: str
    records: int
    schemas: int
    kept_for_ever: bool  # the topic got retention.ms=-1, because its records would have been deleted


class CheckedDump:
    """All lines of a dump, without a mistake. The records wait in `spool`, so the input may be a pipe of any size.
    Raises NoEvent.
    """

    topic: TopicLine

    def __init__(self, pieces: Iterable[bytes], spool: IO[bytes]) -> None:
        self.count = 0
        self.largest = 0  # bytes of a record
        self.oldest = 1 << 63  # timestamp
        self._spool = spool
        parser, number = None, 0
        try:
            for lines in read_user_lines(pieces):
                records = []
                for line in lines:
                    number += 1
                    if not line.strip():
                        continue
                    if parser is None:
                        self.topic = topic_of(line)
                        parser = LineParser(self.topic.partitions)
                    elif dumped := parser.parse(line):
                        records.append(dumped)
                        self._count(dumped.record)
                pickle.dump(records, spool)
        except NoEvent as error:
            raise NoEvent(f"line {number} {error}") from None
        except NotText as error:
            raise NoEvent(str(error)) from None
        if parser is None:
            raise NoEvent("the file is empty, expected a dump")
        self.parser = parser

    def _count(self, record: ParsedRecord) -> None:
        self.count += 1
        self.largest = max(self.largest, size_of(record.key, record.value, tuple(record.headers)))
        if record.timestamp is not None:
            self.oldest = min(self.oldest, record.timestamp)

    def records(self) -> Iterator[DumpedRecord]:
        end = self._spool.tell()
        self._spool.seek(0)
        while self._spool.tell() < end:
            yield from pickle.load(self._spool)


def load(
    access: Access,
    registry: Callable[[], RestClient],
    path: str | PathLike[str],
    topic: str | None,
    *,
    append: bool,
    replication: int = -1,
    configs: Mapping[str, str] = {},
) -> Loaded:
    """Load a dump into `topic` (None: the dump's own). `registry` is called only if the dump has schemas. Raises
    BarnabasError, whose sentence says how much was written.
    """
    with open(path, "rb") as file, TemporaryFile() as spool, Admin(access) as admin:
        try:
            dump = CheckedDump(iter(partial(file.read, 1 << 18), b""), spool)
            topic = dump.topic.topic if topic is None else topic
            effective = _configs_of_existing(admin, dump, topic, append=append)
            ids = NewIds(dump.parser, registry, dump.topic.topic, topic)
            wanted = config_texts({**dump.topic.configs, **configs})
            later = {name: wanted.pop(name) for name in _LATER if name in wanted and effective is None}
            if is_new := effective is None:
                admin.create_topic(topic, dump.topic.partitions, replication, wanted)
                effective = {entry.name: entry.value for entry in admin.describe_configs(topic)}
            if for_ever := is_new and "retention.ms" not in configs and is_expired(dump.oldest, effective):
                admin.alter_configs(topic, {"retention.ms": -1})
        except BarnabasError as error:
            error.args = (f"{str(error).rstrip('.')}; no record was written",)
            raise
        _write(access, dump, map(ids.mapped, dump.records()), topic, int(effective.get("max.message.bytes", MAX_BATCH)))
        if later:
            admin.alter_configs(topic, later)
    return Loaded(topic, dump.count, len(dump.parser.schemas), for_ever)


def _configs_of_existing(admin: Admin, dump: CheckedDump, topic: str, *, append: bool) -> dict[str, str] | None:
    """Return None if the topic does not exist. Raises if it exists and cannot take the dump."""
    try:
        [found] = admin.describe_topics([topic])
    except UnknownTopic:
        return None
    if not append:
        raise TopicExists(f"the topic {topic} exists already: delete it, choose another name, or append to it")
    if len(found.partitions) != dump.topic.partitions:
        raise BarnabasError(f"{topic} has {len(found.partitions)} partitions, and the dump {dump.topic.partitions}")
    if is_expired(dump.oldest, found.configs):
        raise BarnabasError(f"the dump has records that are older than the retention of {topic}: raise retention.ms")
    return found.configs


def _write(access: Access, dump: CheckedDump, records: Iterator[ParsedRecord], topic: str, batch_limit: int) -> None:
    errors: list[BarnabasError] = []
    sent = 0

    def failed(record: FailedRecord) -> None:
        errors.append(record.error)

    with Producer(
        access,
        batch_bytes=max(1, min(batch_limit, 256 << 10)),
        max_record_bytes=MAX_BATCH,
        compression="gzip" if dump.largest > batch_limit else "none",  # such a record was compressed before
        delivery_timeout_ms=PATIENCE_MS,
        on_error=failed,
    ) as producer:
        try:
            for key, value, headers, timestamp, partition in records:
                if errors:
                    break
                # The producer would refuse a small number as seconds. A dump has what the topic had.
                when = EPOCH + timedelta(milliseconds=timestamp) if timestamp and timestamp < 1 << 40 else timestamp
                producer.send(topic, value, key, headers=headers, timestamp=when, partition=partition)
                sent += 1
        except BufferFull as error:
            errors.append(error)
            sent += 1
        producer.flush()
    if errors:
        unknown = sum(isinstance(error, UnknownOutcome) for error in errors)
        raise BarnabasError(
            f"{str(errors[0]).rstrip('.')}; {topic} got only {sent - len(errors)} of the {dump.count} records"
            + (f", and perhaps {unknown} more" if unknown else "")
        )
