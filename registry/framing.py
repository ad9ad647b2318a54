"""Converts between JSON and the registry's framing: a zero byte, the schema id in four bytes, and the encoded value.

A record may instead have its schema in a header: a byte 1 and the GUID, or the zero byte and the id. For Protobuf, the
header also has the position of the message, which otherwise begins the encoded value.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from functools import lru_cache
from graphlib import CycleError, TopologicalSorter
from typing import TYPE_CHECKING, Protocol
from uuid import UUID

from msgspec.structs import replace

from ..client.errors import BarnabasError
from . import formats
from .contexts import context_of, qualified, split
from .formats.schema import InvalidSchema, InvalidValue, Schema, Source
from .records import Reference
from .rest_client import Refused, RestClient, StoredSchema, StoredVersion

if TYPE_CHECKING:
    from ..client import ConsumerRecord

_HEADER = struct.Struct(">bi")
_GUID_HEADER = struct.Struct(">b16s")
ID_HEADERS = {"key": "__key_schema_id", "value": "__value_schema_id"}


class Versions(Protocol):
    """A registry, or a dump."""

    def version(self, subject: str, number: int | None, *, deleted: bool = False) -> StoredVersion: ...


def prefix(number: int) -> bytes:
    return _HEADER.pack(0, number)


def id_size(data: bytes | None, header: bytes | None) -> int | None:
    """Return how many bytes of the header, or else of the data, name a schema. None: they name none."""
    if data is None:
        return None
    if header is not None and len(header) >= _GUID_HEADER.size and header[0] == 1:
        return _GUID_HEADER.size
    framing = data if header is None else header
    has_id = len(framing) >= _HEADER.size and framing[0] == 0 and _HEADER.unpack_from(framing)[1] > 0
    return _HEADER.size if has_id else None


def with_id(framing: bytes, number: int, guid: UUID | None) -> bytes:
    """Let framed data, or a header, name another schema. A GUID stays a GUID if the schema has one."""
    if framing[0] == 0:
        return prefix(number) + framing[_HEADER.size :]
    return (_GUID_HEADER.pack(1, guid.bytes) if guid else prefix(number)) + framing[_GUID_HEADER.size :]


def encoder(registry: RestClient, subject: str, number: int | None) -> Callable[[bytes], bytes]:
    """Return a function that frames JSON with a version of a subject, and raises InvalidValue."""
    version = registry.version(subject, number)
    try:
        schema = parsed(registry, version)
    except InvalidSchema as error:
        raise BarnabasError(f"version {version.version} of {subject} cannot be used: {error}") from None
    header = prefix(version.id)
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
        framing, size = data if header is None else header, id_size(data, header)
        if size == _GUID_HEADER.size:
            guid = UUID(bytes=_GUID_HEADER.unpack_from(framing)[1])
            if (place := self._id_of(guid)) is None:
                raise InvalidValue(f"the registry has no schema with the GUID {guid}")
            number, subject = place
        elif size is not None:
            number = _HEADER.unpack_from(framing)[1]
        elif header is None:
            return None
        else:
            raise InvalidValue("its header has neither a GUID nor an id of a schema")
        schema = self._schema(number, subject)
        if isinstance(schema, str):
            raise InvalidValue(schema)
        return number, schema.decode(framing[size:] + (b"" if header is None else data))

    def decode_part(self, record: ConsumerRecord, part: str) -> tuple[int, bytes] | None:
        """Like `decode`, for the "key" or the "value" of a record."""
        return self.decode(getattr(record, part), dict(record.headers).get(ID_HEADERS[part]), f"{record.topic}-{part}")

    def _fetch(self, number: int, subject: str) -> Schema | str:
        """Return a schema, or the reason why there is none."""
        try:
            return parsed(self._registry, self._registry.with_id(number, subject))
        except InvalidSchema as error:
            return f"the schema {number} cannot be used: {error}"
        except Refused as error:
            if error.status != 404:
                raise
            return f"the registry has no schema with the id {number}"


def referenced_by(registry: Versions, stored: StoredSchema) -> list[StoredVersion]:
    """Return the version for each reference of a schema. Raises Refused."""
    return [_referenced(registry, reference) for reference in _references(stored)]


def _references(of: StoredSchema) -> list[Reference]:
    return [replace(one, subject=qualified(one.subject, context_of(of.subject))) for one in of.references]


def parsed(registry: Versions, stored: StoredSchema) -> Schema:
    """Raises InvalidSchema."""
    needed: dict[Reference, StoredVersion] = {}
    waiting = _references(stored)
    for reference in waiting:
        if reference not in needed:
            needed[reference] = _referenced(registry, reference)
            waiting += _references(needed[reference])
    order = TopologicalSorter({reference: _references(version) for reference, version in needed.items()})
    try:
        sources = [Source(reference.name, needed[reference].schema) for reference in order.static_order()]
        return formats.read(stored.schema_type, stored.schema, sources)
    except CycleError:
        raise InvalidSchema("its references form a circle") from None


def _referenced(registry: Versions, reference: Reference) -> StoredVersion:
    """A schema in a context may also refer to a subject of the default context."""
    context, name = split(reference.subject)
    try:
        return registry.version(reference.subject, reference.version, deleted=True)
    except Refused as error:
        if error.status != 404 or not context:
            raise
    return registry.version(name, reference.version, deleted=True)
