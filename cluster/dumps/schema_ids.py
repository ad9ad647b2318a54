"""Registers the schemas of a dump, and gives its records the ids that these schemas have in the new registry."""

from __future__ import annotations

from collections.abc import Callable
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise

import msgspec
from msgspec.structs import replace

from ...client.errors import BarnabasError
from ...client.json_records import ParsedRecord
from ...registry import framing
from ...registry.rest_client import Refused, RestClient
from .lines import PARTS, DumpedRecord, DumpedSchema, LineParser, Version, changed


class NewIds:
    """The subjects of `old_topic` become those of `new_topic`. Raises BarnabasError."""

    def __init__(self, dump: LineParser, registry: Callable[[], RestClient], old_topic: str, new_topic: str) -> None:
        self._new: dict[Version, DumpedSchema] = {}
        if not dump.schemas:
            return
        client = registry()
        renamed = {f"{old_topic}-{part}": f"{new_topic}-{part}" for part in PARTS}
        needs = {
            version: [(other.subject, other.version) for other in framing.referenced_by(dump, schema)]
            for version, schema in dump.schemas.items()
        }
        for version in _in_order(needs):
            schema = dump.schemas[version]
            references = tuple(
                replace(reference, subject=self._new[other].subject, version=self._new[other].version)
                for reference, other in zip(schema.references, needs[version], strict=True)
            )
            subject = renamed.get(schema.subject, schema.subject)
            self._new[version] = _registered(client, replace(schema, subject=subject, references=references))

    def mapped(self, dumped: DumpedRecord) -> ParsedRecord:
        record = dumped.record
        for part, version in dumped.schemas.items():
            name, new = framing.ID_HEADERS[part], self._new[version]
            if dict(record.headers).get(name) is None:
                record = changed(record, part, framing.with_id(getattr(record, part), new.id, None))
            else:
                headers = [
                    (key, framing.with_id(value, new.id, new.guid) if key == name and value else value)
                    for key, value in record.headers
                ]
                record = record._replace(headers=headers)
        return record


def _in_order(needs: dict[Version, list[Version]]) -> list[Version]:
    """A version comes after its references, and after the earlier versions of its subject."""
    order = TopologicalSorter(needs)
    for earlier, later in pairwise(sorted(needs)):
        if earlier[0] == later[0]:
            order.add(later, earlier)
    try:
        return list(order.static_order())
    except CycleError:
        raise BarnabasError("a schema of the dump refers to a later version of its own subject") from None


def _registered(registry: RestClient, schema: DumpedSchema) -> DumpedSchema:
    body = msgspec.to_builtins(schema)
    for name in ("subject", "version", "id", "guid"):
        body.pop(name, None)
    try:
        registry.call("POST", ["subjects", schema.subject, "versions"], dict[str, object], body)
        return registry.call("POST", ["subjects", schema.subject], DumpedSchema, body)
    except Refused as error:
        raise BarnabasError(f"the registry refuses version {schema.version} of {schema.subject}: {error}") from None
