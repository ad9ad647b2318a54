"""Parses schemas with their references, and remembers the results.

Parsing and comparing run in worker threads, so that the node answers other clients meanwhile.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Sequence

from . import formats
from .errors import Code, RegistryError
from .formats.schema import InvalidSchema, Schema, Source
from .records import Content, Level, Reference, Version
from .subjects import Subjects

MAX_REFERENCES = 1_000  # large projects have some hundred files of Protobuf
MAX_REFERENCED_TEXT = 8 << 20  # characters; a parsed schema needs many times the memory of its text
CACHED_TEXT = 8 << 20  # characters of the remembered schemas and their references
ENTRY_COST = {
    "PROTOBUF": 30_000
}  # characters that a schema counts beside its text: it has a copy of each built-in import
OTHER_ENTRY_COST = 2_000


def sources_of(subjects: Subjects, references: Sequence[Reference]) -> tuple[Source, ...]:
    """Return all schemas that these references need, each after those that it needs itself. Raises RegistryError."""
    sources: dict[Reference, Source] = {}
    begun: set[Reference] = set()
    waiting = list(reversed(references))
    size = 0
    while waiting:
        reference = waiting[-1]
        version = subjects.by_name.get(reference.subject, {}).get(reference.version)
        if version is None:
            raise missing(reference)
        if reference in begun:
            sources.setdefault(waiting.pop(), Source(reference.name, version.schema))
            continue
        begun.add(reference)
        size += len(version.schema)
        if len(begun) > MAX_REFERENCES:
            raise invalid(f"it needs more than {MAX_REFERENCES} other schemas.")
        if size > MAX_REFERENCED_TEXT:
            raise invalid(f"the schemas that it needs have more than {MAX_REFERENCED_TEXT} characters.")
        if any(inner in begun and inner not in sources for inner in version.references):
            raise invalid(f"its references form a circle at '{reference.subject}'.")
        waiting += reversed(version.references)
    last = {reference.name: reference for reference in sources}
    for reference in references:  # if a name stands for two versions, the schema's own comes last, and so counts
        if last[reference.name] != reference:
            sources[reference] = sources.pop(reference)
    return tuple(sources.values())


def invalid(sentence: str) -> RegistryError:
    return RegistryError(Code.INVALID_SCHEMA, f"Invalid schema: {sentence}")


def missing(reference: Reference) -> RegistryError:
    return invalid(
        f"its reference '{reference.name}' to version {reference.version} of '{reference.subject}' is not found."
    )


class ParsedSchemas:
    """The schemas that were parsed last. The text of a reference is part of the key, so no entry can be outdated."""

    def __init__(self) -> None:
        self._cache: OrderedDict[tuple[str, str, tuple[Source, ...]], tuple[Schema, int]] = OrderedDict()
        self._size = 0

    async def parse(self, subjects: Subjects, content: Content) -> Schema:
        """Raises RegistryError if the schema is not valid."""
        kind, text, references = content
        key = (kind, text, sources_of(subjects, references))
        if key not in self._cache:
            try:
                schema = await asyncio.to_thread(_parse_whole, *key)
            except InvalidSchema as error:
                raise invalid(str(error)) from None
            size = (
                ENTRY_COST.get(kind, OTHER_ENTRY_COST)
                + len(text)
                + len(schema.text)
                + sum(len(source.text) for source in key[2])
            )
            while self._cache and self._size + size > CACHED_TEXT:
                self._size -= self._cache.popitem(last=False)[1][1]
            if key not in self._cache:  # another request may have been faster
                self._cache[key] = (schema, size)
                self._size += size
        self._cache.move_to_end(key)
        return self._cache[key][0]

    async def problems(
        self, subjects: Subjects, content: Content, earlier: Sequence[Version], level: Level
    ) -> list[str]:
        """Say why a schema is not compatible with these versions, for the newest one with which it is not."""
        new = await self.parse(subjects, content)
        for version in reversed(earlier) if level != "NONE" else ():
            if version.schema_type != content[0]:
                return [f"Version {version.version} has the type {version.schema_type}, the new schema {content[0]}."]
            old = await self.parse(subjects, version.content)
            try:
                found = await asyncio.to_thread(_compare, new, old, version.version, level)
            except InvalidSchema as error:
                raise invalid(str(error)) from None
            if found:
                return found
        return []


def _parse_whole(kind: str, text: str, sources: tuple[Source, ...]) -> Schema:
    schema = formats.parse(kind, text, sources)
    _ = schema.text  # a format may compute it at its first use
    return schema


def _compare(new: Schema, old: Schema, number: int, level: Level) -> list[str]:
    found = []
    if not level.startswith("FORWARD"):
        found += [f"The new schema cannot read data of version {number}: {why}" for why in new.problems_reading(old)]
    if not level.startswith("BACKWARD"):
        found += [f"Version {number} cannot read data of the new schema: {why}" for why in old.problems_reading(new)]
    return found
