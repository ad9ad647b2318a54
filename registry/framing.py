"""Converts between JSON and the registry's framing: a zero byte, the schema id in four bytes, and the encoded value.

A record may instead have its schema in a header: a byte 1 and the GUID, or the zero byte and the id. For Protobuf, the
header also has the position of the message, which otherwise begins the encoded value.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from functools import lru_cache
from graphlib import CycleError, TopologicalSorter
from uuid import UUID

from msgspec.structs import replace

from ..client.errors import BarnabasError
from . import formats
from .contexts import context_of, qualified, split
from .formats.schema import InvalidSchema, InvalidValue, Schema, Source
from .records import Reference
from .rest_client import Refused, RestClient, StoredSchema, StoredVersion

_HEADER = struct.Struct(">bi")
_GUID_HEADER = struct.Struct(">b16s")
ID_HEADERS = {"key": "__key_schema_id", "value": "__value_schema_id"}


def encoder(registry: RestClient, subject: str, number: int | None) -> Callable[[bytes], bytes]:
    """Return a function that frames JSON with a version of a subject, and raises InvalidValue."""
    version = registry.version(subject, number)
    try:
        schema = _parsed(registry, version)
    except InvalidSchema as error:
        raise BarnabasError(f"version {version.version} of {subject} cannot be used: {error}") from None
    header = _HEADER.pack(0, version.id)
    return lambda document: header + schema.encode(document)


class Decoder:
    def __init__(self, registry: RestClient) -> None:
        self._registry = registry
        self._schema = lru_cache(maxsize=1_000)(self._fetch)
        self._id_of = lru_cache(maxsize=1_000)(registry.id_of)

    def decode(self, data: bytes | None, header: bytes | None = None, subject: str = "") -> tuple[int, bytes] | None:
        """Return the schema id and the JSON, or None if the bytes are not framed. Raises InvalidValue if they only look
        framed, and BarnabasError if the registry fails. `subject` helps to find the context of an id.
        """
        if data is None:
            return None
        framing = data if header is None else header
        if header is not None and len(header) >= _GUID_HEADER.size and header[0] == 1:
            guid, size = UUID(bytes=_GUID_HEADER.unpack_from(header)[1]), _GUID_HEADER.size
            if (place := self._id_of(guid)) is None:
                raise InvalidValue(f"the registry has no schema with the GUID {guid}")
            number, subject = place
        elif len(framing) >= _HEADER.size and framing[0] == 0 and (number := _HEADER.unpack_from(framing)[1]) > 0:
            size = _HEADER.size
        elif header is None:
            return None
        else:
            raise InvalidValue("its header has neither a GUID nor an id of a schema")
        schema = self._schema(number, subject)
        if isinstance(schema, str):
            raise InvalidValue(schema)
        return number, schema.decode(framing[size:] + (b"" if header is None else data))

    def _fetch(self, number: int, subject: str) -> Schema | str:
        """Return a schema, or the reason why there is none."""
        try:
            return _parsed(self._registry, self._registry.with_id(number, subject))
        except InvalidSchema as error:
            return f"the schema {number} cannot be used: {error}"
        except Refused as error:
            if error.status != 404:
                raise
            return f"the registry has no schema with the id {number}"


def _parsed(registry: RestClient, stored: StoredSchema) -> Schema:
    def references(of: StoredSchema) -> list[Reference]:
        return [replace(one, subject=qualified(one.subject, context_of(of.subject))) for one in of.references]

    needed: dict[Reference, StoredVersion] = {}
    waiting = references(stored)
    for reference in waiting:
        if reference not in needed:
            needed[reference] = _referenced(registry, reference)
            waiting += references(needed[reference])
    order = TopologicalSorter({reference: references(version) for reference, version in needed.items()})
    try:
        sources = [Source(reference.name, needed[reference].schema) for reference in order.static_order()]
        return formats.read(stored.schema_type, stored.schema, sources)
    except CycleError:
        raise InvalidSchema("its references form a circle") from None


def _referenced(registry: RestClient, reference: Reference) -> StoredVersion:
    """A schema in a context may also refer to a subject of the default context."""
    context, name = split(reference.subject)
    try:
        return registry.version(reference.subject, reference.version, deleted=True)
    except Refused as error:
        if error.status != 404 or not context:
            raise
    return registry.version(name, reference.version, deleted=True)
