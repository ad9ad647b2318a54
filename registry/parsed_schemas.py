"""Parses schemas with their references, and remembers the results.

Parsing and comparing run in worker threads, so that the node answers other clients meanwhile. Large schemas
take turns, so that they use one thread and the memory of one parser, and small ones pass them.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from functools import partial
from typing import Literal, TypeVar
from weakref import WeakValueDictionary

from msgspec.structs import replace

from . import formats
from .errors import Code, RegistryError
from .formats.schema import InvalidSchema, Schema, Source
from .records import Content, Level, Reference, Version
from .subjects import Subjects

MAX_REFERENCES = 1_000  # large projects have some hundred files of Protobuf
MAX_REFERENCED_TEXT = 8 << 20  # characters; a parsed schema needs many times the memory of its text
CACHED_TEXT = 8 << 20  # characters of the remembered schemas and their references
PROTOBUF_COST = 30_000  # characters that a schema counts beside its text: it has a copy of each built-in import
OTHER_COST = 2_000
LARGE_TEXT = 32 << 10  # characters of a schema and its references

T = TypeVar("T")
Form = Literal["text", "spelling", "identity", "normalized", "flaw", "objection", "serialized", "resolved"]
"""A property of a schema, or a format that a request can ask for."""
_READY: dict[str, tuple[Form, ...]] = {"AVRO": ("spelling", "flaw", "objection"), "JSON": ("flaw", "objection")}
"""The forms that a parser has computed anyway, so that they need no further turn in a thread."""


def sources_of(subjects: Subjects, references: Sequence[Reference], subject: str = "") -> tuple[Source, ...]:
    """Return all schemas that these references of a subject need, each after those that it needs itself. Raises
    RegistryError.
    """

    def located(references: Sequence[Reference], subject: str) -> list[Reference]:
        found = [(one, subjects.referenced(one, subject)) for one in references]
        return [replace(one, subject=version.subject) if version else one for one, version in found]

    references = located(references, subject)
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
        size += len(reference.name) + len(version.schema)
        if len(begun) > MAX_REFERENCES:
            raise invalid(f"it needs more than {MAX_REFERENCES} other schemas.")
        if size > MAX_REFERENCED_TEXT:
            raise invalid(f"the schemas that it needs have more than {MAX_REFERENCED_TEXT} characters.")
        inners = located(version.references, version.subject)
        if any(inner in begun and inner not in sources for inner in inners):
            raise invalid(f"its references form a circle at '{reference.subject}'.")
        waiting += reversed(inners)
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


@dataclass
class _Entry:
    """One schema. The requests that need it at the same time share the work, and also a refusal."""

    size: int  # characters, with its references
    busy: asyncio.Lock = field(default_factory=asyncio.Lock)
    schema: Schema | None = None
    refusal: str = ""
    forms: dict[str, str] = field(default_factory=dict)

    def is_done(self) -> bool:
        return self.schema is not None or bool(self.refusal)


_Key = tuple[str, str, tuple[Source, ...], bool]


class ParsedSchemas:
    """The schemas that were used last. The text of a reference is part of the key, so no entry can be outdated.

    The methods raise RegistryError if a schema is not valid.
    """

    def __init__(self) -> None:
        self._entries: WeakValueDictionary[_Key, _Entry] = WeakValueDictionary()  # in use, or in the cache
        self._cache: OrderedDict[_Key, tuple[_Entry, int]] = OrderedDict()
        self._size = 0
        self._large = asyncio.Lock()

    async def text(
        self, subjects: Subjects, subject: str, content: Content, form: Form = "text", *, respelled: bool = False
    ) -> str:
        """Return a form of a schema in this subject. `respelled`: as the other strictness would spell it."""
        entry, schema = await self._parse(subjects, subject, content, strict=subjects.strict != respelled)
        if form not in entry.forms:
            async with entry.busy:
                if form not in entry.forms:
                    entry.forms[form] = await self._in_thread(entry.size, partial(_form, schema, form))
        return entry.forms[form]

    async def problems(
        self, subjects: Subjects, subject: str, content: Content, earlier: Sequence[Version], *, strict: bool
    ) -> list[str]:
        """Say why a schema is not compatible with these versions, for the newest one with which it is not. `strict`
        asks for the verdict of Confluent's registry.
        """
        if (level := subjects.level(subject)) == "NONE" or not earlier:
            return []
        ours, new = await self._parse(subjects, subject, content, strict=subjects.strict)
        for version in reversed(earlier):
            if version.schema_type != content[0]:
                return [f"Version {version.version} has the type {version.schema_type}, the new schema {content[0]}."]
            theirs, old = await self._parse(subjects, subject, version.content, strict=subjects.strict)
            compare = partial(_compare, new, old, version.version, level, strict=strict)
            if found := await self._in_thread(max(ours.size, theirs.size), compare):
                return found
        return []

    def forget(self, texts: set[str]) -> None:
        """Free the schemas that were stored with these texts, in whatever form they were sent."""
        for key, (entry, size) in list(self._cache.items()):
            assert entry.schema is not None, "only valid schemas are remembered"
            if not texts.isdisjoint((key[1], *entry.forms.values())):
                del self._cache[key]
                self._size -= size

    async def _parse(
        self, subjects: Subjects, subject: str, content: Content, *, strict: bool
    ) -> tuple[_Entry, Schema]:
        kind, text, references = content
        key = (kind, text, sources_of(subjects, references, subject) if references else (), strict)
        entry = self._entries.get(key)
        if entry is None:
            entry = self._entries[key] = _Entry(len(text) + sum(len(one.name) + len(one.text) for one in key[2]))
        if not entry.is_done():
            async with entry.busy:
                if not entry.is_done():
                    try:
                        entry.schema, entry.forms = await self._in_thread(entry.size, partial(_parse_whole, key))
                    except RegistryError as error:
                        entry.refusal = str(error)
                        del self._entries[key]  # a later request tries again: the compiler may have been killed
                    if entry.forms and kind != "PROTOBUF":  # the stored text is the same JSON, and is compared next
                        stored = entry.forms.get("spelling", entry.forms["text"])
                        self._entries.setdefault((kind, stored, key[2], strict), entry)
        if entry.schema is None:
            raise RegistryError(Code.INVALID_SCHEMA, entry.refusal)
        if key not in self._cache:
            size = (PROTOBUF_COST if kind == "PROTOBUF" else OTHER_COST) + entry.size + len(entry.schema.text)
            while self._cache and self._size + size > CACHED_TEXT:
                self._size -= self._cache.popitem(last=False)[1][1]
            self._cache[key] = (entry, size)
            self._size += size
        self._cache.move_to_end(key)
        return entry, entry.schema

    async def _in_thread(self, size: int, work: Callable[[], T]) -> T:
        async with self._large if size > LARGE_TEXT else nullcontext():
            try:
                return await asyncio.to_thread(work)
            except InvalidSchema as error:
                raise invalid(str(error)) from None


def _parse_whole(key: _Key) -> tuple[Schema, dict[str, str]]:
    kind, text, sources, strict = key
    schema = formats.read(kind, text, sources, strict=strict)
    return schema, {"text": schema.text} | {form: _form(schema, form) for form in _READY.get(kind, ())}


def _form(schema: Schema, form: Form) -> str:
    return schema.formatted(form) if form in ("serialized", "resolved") else str(getattr(schema, form))


def _compare(new: Schema, old: Schema, number: int, level: Level, *, strict: bool) -> list[str]:
    def reasons(reader: Schema, writer: Schema) -> list[str]:
        return reader.objections_reading(writer) if strict else reader.problems_reading(writer)

    found = []
    if not level.startswith("FORWARD"):
        found += [f"The new schema cannot read data of version {number}: {why}" for why in reasons(new, old)]
    if not level.startswith("BACKWARD"):
        found += [f"Version {number} cannot read data of the new schema: {why}" for why in reasons(old, new)]
    return found
