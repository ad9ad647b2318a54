"""The work of `consume --decode`, `produce --schema` and the console. Commands import it only when they need it."""

from __future__ import annotations

import argparse
from codecs import BOM_UTF8
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from ...client import json_records
from ...cluster.node.registry_libraries import need_libraries
from ...registry.formats.schema import InvalidValue
from ...registry.framing import ID_HEADERS, Decoder, encoder
from .output import say
from .registry_options import registry_of

if TYPE_CHECKING:
    from ...client import ConsumerRecord

WARNINGS = 10  # about records that only look framed


def decoder_of(arguments: argparse.Namespace) -> Decoder:
    need_libraries()
    registry = registry_of(arguments)
    registry.call("GET", ["schemas", "types"], list[str])  # a wrong URL is refused before a group moves on
    return Decoder(registry)


def decoding(
    arguments: argparse.Namespace, line: Callable[[ConsumerRecord], bytes], decoder: Decoder | None = None
) -> Callable[[ConsumerRecord], bytes]:
    """Return a function like `line` that shows framed keys and values as JSON. Without a decoder, it makes one."""
    decoder = decoder or decoder_of(arguments)
    warned = 0

    def warn(record: ConsumerRecord, name: str, error: InvalidValue) -> None:
        nonlocal warned
        warned += 1
        if warned <= WARNINGS:
            place = f"offset {record.offset} of partition {record.partition}"
            last = "; further such records get no warning" if warned == WARNINGS else ""
            say(f"the {name} at {place} is shown as it is: {str(error).rstrip('.')}{last}")

    def decoded_line(record: ConsumerRecord) -> bytes:
        record, ids = decoded_record(decoder, record, partial(warn, record))
        return json_records.encode(record, ids) if arguments.json else line(record)

    return decoded_line


def decoded_record(
    decoder: Decoder, record: ConsumerRecord, on_invalid: Callable[[str, InvalidValue], None]
) -> tuple[ConsumerRecord, dict[str, int]]:
    """Return the record with JSON for a framed "key" or "value", and the schema ids of these."""
    ids, parts = {}, {"key": record.key, "value": record.value}
    for name in parts:
        try:
            if found := decoder.decode_part(record, name):
                ids[name], parts[name] = found
        except InvalidValue as error:
            on_invalid(name, error)
    return record._replace(key=parts["key"], value=parts["value"]), ids


def unframed(decoder: Decoder, record: ConsumerRecord, part: str) -> bytes | None:
    """Return the JSON of the "key" or the "value", or None if it has no schema that fits."""
    try:
        found = decoder.decode_part(record, part)
    except InvalidValue:
        return None
    return found and found[1]


class Framer:
    """Frames the keys and values for which the options name a subject."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        need_libraries()
        registry = registry_of(arguments)
        wanted = {"key": (arguments.key_schema, None), "value": (arguments.schema, arguments.schema_version)}
        self.encoders = {name: encoder(registry, *which) for name, which in wanted.items() if which[0] is not None}

    def framed(self, given: json_records.ParsedRecord, number: int) -> json_records.ParsedRecord:
        """A missing key and a tombstone stay as they are. A header with a schema id goes, because it would win."""
        parts = {"key": given.key, "value": given.value}
        for name, encode in self.encoders.items():
            try:
                parts[name] = None if (document := parts[name]) is None else encode(document.removeprefix(BOM_UTF8))
            except InvalidValue as error:
                raise json_records.NoEvent(f"the {name} of line {number} does not fit its schema: {error}") from None
        stale = {ID_HEADERS[name] for name in self.encoders}
        headers = [header for header in given.headers if header[0] not in stale]
        return given._replace(key=parts["key"], value=parts["value"], headers=headers)
