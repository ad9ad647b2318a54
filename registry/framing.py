"""Converts between JSON and the registry's framing: a zero byte, the schema id in four bytes, and the encoded value."""

from __future__ import annotations

import struct
from collections.abc import Callable
from functools import lru_cache
from graphlib import CycleError, TopologicalSorter

from ..client.errors import BarnabasError
from . import formats
from .formats.schema import InvalidSchema, InvalidValue, Schema, Source
from .records import Reference, Version
from .rest_client import Refused, RestClient, StoredSchema

_HEADER = struct.Struct(">bi")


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

    def decode(self, data: bytes | None) -> tuple[int, bytes] | None:
        """Return the schema id and the JSON, or None if the bytes are not framed. Raises InvalidValue if they only look
        framed, and BarnabasError if the registry fails.
        """
        if data is None or len(data) < _HEADER.size:
            return None
        magic, number = _HEADER.unpack_from(data)
        if magic != 0 or number <= 0:
            return None
        schema = self._schema(number)
        if isinstance(schema, str):
            raise InvalidValue(schema)
        return number, schema.decode(data[_HEADER.size :])

    def _fetch(self, number: int) -> Schema | str:
        """Return a schema, or the reason why there is none."""
        try:
            return _parsed(self._registry, self._registry.with_id(number))
        except InvalidSchema as error:
            return f"the schema {number} cannot be used: {error}"
        except Refused as error:
            if error.status != 404:
                raise
            return f"the registry has no schema with the id {number}"


def _parsed(registry: RestClient, stored: StoredSchema | Version) -> Schema:
    needed: dict[Reference, Version] = {}
    waiting = list(stored.references)
    for reference in waiting:
        if reference not in needed:
            needed[reference] = registry.version(reference.subject, reference.version, deleted=True)
            waiting += needed[reference].references
    order = TopologicalSorter({reference: version.references for reference, version in needed.items()})
    try:
        sources = [Source(reference.name, needed[reference].schema) for reference in order.static_order()]
        return formats.parse(stored.schema_type, stored.schema, sources)
    except CycleError:
        raise InvalidSchema("its references form a circle") from None
