"""Makes the lines of a dump from a topic and its schemas."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import suppress

import msgspec

from ...actors.messages.admin import ConfigSource
from ...client import Admin, ConsumerRecord, json_records
from ...client.access import Access
from ...client.offset_ranges import RangeConsumer
from ...registry import framing
from ...registry.contexts import context_of
from ...registry.formats.schema import InvalidValue
from ...registry.rest_client import Refused, RestClient
from ...transport.clock import monotonic
from ..node.registry_libraries import need_libraries
from ..reading import committed_ends
from .lines import PARTS, DumpedSchema, LineParser, TopicLine

PATIENCE = 30.0  # seconds without an answer


class DumpWriter:
    """`warn` gets a sentence about each thing that the dump lacks. `registry` None: the cluster has none."""

    def __init__(self, access: Access, registry: RestClient | None, topic: str, warn: Callable[[str], None]) -> None:
        self.records = 0
        self._access, self._registry, self._topic, self._warn = access, registry, topic, warn
        self._decoder = None if registry is None else framing.Decoder(registry)
        self._written = LineParser(1 << 31)  # reads the lines as a load will
        self._ids: dict[tuple[int, str], DumpedSchema] = {}  # by the id in a record, and the subject of its part
        self._unknown = 0  # keys and values that look framed, and have no schema

    def lines(self) -> Iterator[bytes]:
        """Yield the lines without their ends: the records that are committed now, by partition and offset."""
        topic = self._topic
        with Admin(self._access) as admin:
            partitions = len(admin.describe_topics([topic])[0].partitions)
            configs = admin.describe_configs(topic)
            with RangeConsumer(self._access, topic, partitions) as consumer:
                ends, obstacles = committed_ends(admin, consumer, topic, monotonic() + PATIENCE, PATIENCE)
                starts = admin.list_offsets([(topic, index) for index in ends], "earliest")
                own: dict[str, str | int] = {one.name: one.value for one in configs if one.source is ConfigSource.TOPIC}
                yield msgspec.json.encode(TopicLine(1, topic, partitions, own))
                yield from self._own_subjects()
                for (_, index), start in sorted(starts.items()):
                    for records in consumer.read({index: range(start, ends[index])}, PATIENCE):
                        for record in records:
                            yield from self._record(record)
        for obstacle in obstacles:
            self._warn(obstacle)
        if self._unknown:
            reason = "no registry is known (--registry)" if self._registry is None else "no schema fits them"
            self._warn(f"{self._unknown} keys or values look framed, but {reason}: a load will not map their ids")

    def _own_subjects(self) -> Iterator[bytes]:
        """Producers may ask for the latest version, so the dump also has the versions that no record uses."""
        for subject in [f"{self._topic}-{part}" for part in PARTS]:
            try:
                numbers = self._registry.versions(subject) if self._registry else []
            except Refused as error:
                if error.status != 404:
                    raise
            else:
                for number in numbers:
                    yield from self._schema(subject, number)

    def _schema(self, subject: str, number: int) -> Iterator[bytes]:
        """Yield the lines of a version and its references, unless the dump has them."""
        assert self._registry is not None, "only a registry names versions"
        if (subject, number) not in self._written.schemas:
            schema = self._registry.call("GET", ["subjects", subject, "versions", number], DumpedSchema, deleted=True)
            for other in framing.referenced_by(self._registry, schema):
                yield from self._schema(other.subject, other.version)
            yield self._schema_line(schema)

    def _schema_line(self, schema: DumpedSchema) -> bytes:
        self._written.parse(line := msgspec.json.encode({"schema": schema}))
        return line

    def _record(self, record: ConsumerRecord) -> Iterator[bytes]:
        fields = json_records.fields_of(record)
        del fields["topic"], fields["offset"]
        if record.timestamp < 0:
            del fields["timestamp"]
        for part in PARTS:
            data, header = getattr(record, part), dict(record.headers).get(framing.ID_HEADERS[part])
            if framing.id_size(data, header) is None:
                continue
            if (found := self._decoded(record, part)) is None:
                self._unknown += 1
                continue
            number, document = found
            yield from self._schema_with(number, f"{self._topic}-{part}")
            fields.pop(part, None)
            fields.pop(f"{part}_base64", None)
            fields |= self._framed(part, data, number, document if header is None else None)
        self.records += 1
        yield msgspec.json.encode(fields)

    def _decoded(self, record: ConsumerRecord, part: str) -> tuple[int, bytes] | None:
        """Binary data, such as a large integer, may begin like a frame. Only data that fits its schema counts."""
        if self._decoder is not None:
            if not (self._ids or self._unknown):
                need_libraries()
            with suppress(InvalidValue):
                return self._decoder.decode_part(record, part)
        return None

    def _schema_with(self, number: int, subject: str) -> Iterator[bytes]:
        assert self._registry is not None, "only a registry decodes"
        if (number, subject) not in self._ids:
            uses = self._registry.uses(number, subject)
            version = next((use for use in uses if use in self._written.schemas), uses[0])
            yield from self._schema(*version)
            self._ids[number, subject] = self._written.schemas[version]
        meant, latest = self._ids[number, subject], self._written.by_id[number]
        if context_of(meant.subject) != context_of(latest.subject):
            yield self._schema_line(meant)

    def _framed(self, part: str, data: bytes, number: int, document: bytes | None) -> dict[str, object]:
        """Return readable JSON if a load makes the same bytes from it, and otherwise base64."""
        if document is not None and b"\n" not in document and b"\r" not in document:
            readable = {part: msgspec.Raw(document), f"{part}_schema_id": number}
            with suppress(json_records.NoEvent):
                if (again := self._written.parse(msgspec.json.encode(readable))) and getattr(
                    again.record, part
                ) == data:
                    return readable
        return {f"{part}_base64": b64encode(data).decode(), f"{part}_schema_id": number}
