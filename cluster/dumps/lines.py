"""The three kinds of lines in a dump, and their parser: the topic, a schema, and a record."""

from __future__ import annotations

from typing import Annotated, Any, Literal, NamedTuple
from uuid import UUID

import msgspec

from ...client import json_records
from ...client.arguments import MAX_INT32, MAX_INT64
from ...client.json_records import NoEvent, ParsedRecord
from ...registry import framing
from ...registry.formats.schema import InvalidSchema, InvalidValue, Schema
from ...registry.rest_client import Refused, StoredVersion
from ..node.registry_libraries import need_libraries

PARTS = ("key", "value")
Version = tuple[str, int]  # a subject, and the number of a version


class TopicLine(msgspec.Struct, forbid_unknown_fields=True):
    """The first line. `dump` is the number of the format."""

    dump: Literal[1]
    topic: str
    partitions: Annotated[int, msgspec.Meta(ge=1, le=MAX_INT32)]
    configs: dict[str, str | int] = {}


class DumpedSchema(StoredVersion, kw_only=True, omit_defaults=True):
    """A version of a subject, as the registry shows it."""

    guid: UUID | None = None  # None: the registry has no GUIDs
    metadata: dict[str, Any] | None = None
    rule_set: dict[str, Any] | None = None


class _SchemaLine(msgspec.Struct, forbid_unknown_fields=True):
    schema: DumpedSchema


class _Exact(msgspec.Struct):
    """The fields of a record that a dump reads more strictly, or more literally, than `produce` does."""

    timestamp: Annotated[int, msgspec.Meta(ge=0, le=MAX_INT64)] | None = None
    key_schema_id: int | None = None
    value_schema_id: int | None = None


class DumpedRecord(NamedTuple):
    """A record with its bytes as in the original cluster, and the schema of each part that has one."""

    record: ParsedRecord
    schemas: dict[str, Version]


def topic_of(line: bytes) -> TopicLine:
    """Parse the first line. Raises NoEvent with a sentence whose subject, the line, the caller adds."""
    fields = json_records.parse(line)
    if "dump" not in fields:
        raise NoEvent("does not begin a dump: `topic dump` writes one, and `produce --json` reads plain records")
    try:
        return msgspec.convert(fields, TopicLine)
    except msgspec.ValidationError as error:
        raise NoEvent(f"does not describe a topic in format 1: {error}") from None


class LineParser:
    """Parses the lines after the first. A schema comes before the schemas and records that need it."""

    def __init__(self, partitions: int) -> None:
        self.schemas: dict[Version, DumpedSchema] = {}
        self.by_id: dict[int, DumpedSchema] = {}  # each context has its own ids, so the latest line counts
        self._partitions = partitions
        self._parsed: dict[int, Schema] = {}

    def parse(self, line: bytes) -> DumpedRecord | None:
        """Return the record, or None after a schema. Raises NoEvent, like `topic_of`."""
        fields = json_records.parse(line)
        if "dump" in fields:
            raise NoEvent("begins a second dump, expected one topic in a file")
        try:
            if "schema" not in fields:
                return self._record(fields)
            self._add(msgspec.json.decode(line, type=_SchemaLine).schema)
        except msgspec.ValidationError as error:
            raise NoEvent(f"is not a {'schema' if 'schema' in fields else 'record'}: {error}") from None
        except Refused as error:
            raise NoEvent(str(error)) from None
        return None

    def version(self, subject: str, number: int | None, *, deleted: bool = False) -> StoredVersion:
        """Answer like a registry that has the schemas of the earlier lines."""
        if (found := self.schemas.get((subject, number or 0))) is None:
            raise Refused(f"refers to version {number} of {subject}, which no earlier line has", 404, 404)
        return found

    def _add(self, schema: DumpedSchema) -> None:
        if not 0 < schema.id <= MAX_INT32:
            raise NoEvent(f"has the schema id {schema.id}, expected 1 to {MAX_INT32}")
        if self.schemas.get((schema.subject, schema.version), schema) != schema:
            raise NoEvent(f"differs from an earlier line with version {schema.version} of {schema.subject}")
        framing.referenced_by(self, schema)
        self.schemas[schema.subject, schema.version] = self.by_id[schema.id] = schema
        self._parsed.pop(schema.id, None)

    def _record(self, fields: dict[str, object]) -> DumpedRecord:
        exact = msgspec.convert(fields, _Exact)
        given = zip(PARTS, (exact.key_schema_id, exact.value_schema_id), strict=True)
        ids = {part: number for part, number in given if number is not None}
        decoded = [part for part in ids if f"{part}_base64" not in fields]
        record = json_records.record_of(fields | {"timestamp": None}, decoded)._replace(timestamp=exact.timestamp)
        if (record.partition or 0) >= self._partitions:
            raise NoEvent(f"has partition {record.partition}, expected less than {self._partitions}")
        for part, number in ids.items():
            if number not in self.by_id:
                raise NoEvent(f"has the schema id {number}, which no earlier line has")
            if part in decoded:
                record = self._encoded(record, part, number)
            if framing.id_size(getattr(record, part), dict(record.headers).get(framing.ID_HEADERS[part])) is None:
                raise NoEvent(f"has a `{part}_schema_id`, but its {part} is not framed")
        return DumpedRecord(record, {part: (self.by_id[n].subject, self.by_id[n].version) for part, n in ids.items()})

    def _encoded(self, record: ParsedRecord, part: str, number: int) -> ParsedRecord:
        if framing.ID_HEADERS[part] in dict(record.headers):
            raise NoEvent(f"has the header {framing.ID_HEADERS[part]}, which needs `{part}_base64`")
        try:
            if number not in self._parsed:
                need_libraries()
                self._parsed[number] = framing.parsed(self, self.by_id[number])
            return changed(record, part, framing.prefix(number) + self._parsed[number].encode(getattr(record, part)))
        except (InvalidSchema, InvalidValue) as error:
            raise NoEvent(f"has a {part} that the schema {number} cannot encode: {error}") from None


def changed(record: ParsedRecord, part: str, data: bytes) -> ParsedRecord:
    """Return the record with another "key" or "value"."""
    return record._replace(key=data) if part == "key" else record._replace(value=data)
