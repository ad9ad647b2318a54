"""Compares a schema from a request with the registered ones: is it there, and may it be added?"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from .errors import RegistryError
from .parsed_schemas import MAX_REFERENCES, ParsedSchemas, invalid, missing
from .records import Content, Kind, Reference, Version
from .subjects import LATEST, Subjects

MAX_SCHEMA_BYTES = 1 << 20  # Confluent's topic and its cloud service take about as much


class Candidate(NamedTuple):
    """A schema as a client has sent it."""

    kind: Kind
    text: str
    references: Sequence[Reference]
    normalize: bool


class Lookup:
    """The methods raise RegistryError for a schema that is not valid."""

    def __init__(self) -> None:
        self.parsed = ParsedSchemas()

    async def content(
        self, subjects: Subjects, subject: str, candidate: Candidate, *, deleted: bool = False
    ) -> Content:
        """Return the form in which the schema is stored. `deleted` allows references to deleted versions."""
        if len(candidate.text.encode()) > MAX_SCHEMA_BYTES:
            raise invalid(f"it has more than {MAX_SCHEMA_BYTES} bytes.")
        if len(candidate.references) > MAX_REFERENCES:
            raise invalid(f"it has more than {MAX_REFERENCES} references.")
        references = tuple(_pinned(subjects, one, candidate.kind, deleted=deleted) for one in candidate.references)
        form = "normalized" if candidate.normalize or subjects.normalizes(subject) else ""
        if not form and subjects.with_content(known := (candidate.kind, _without_blanks(candidate), references)):
            return known  # the usual look-up of a serializer needs no parsing
        text = await self.parsed.text(subjects, (candidate.kind, candidate.text, references), form)
        if len(text.encode()) > MAX_SCHEMA_BYTES:  # a client must be able to send what the registry serves
            raise invalid(f"it has more than {MAX_SCHEMA_BYTES} bytes in the form in which the registry stores it.")
        return candidate.kind, text, _in_order(references) if form else references

    async def find(
        self, subjects: Subjects, subject: str, candidate: Candidate, *, deleted: bool = False
    ) -> Version | None:
        """Return the newest version of the subject that has this schema."""
        content = await self.content(subjects, subject, candidate, deleted=True)
        same = [
            one for one in subjects.with_content(content) if one.subject == subject and (deleted or not one.deleted)
        ]
        if same or not (candidate.normalize or subjects.normalizes(subject)):
            return max(same, key=lambda one: one.version, default=None)
        for version in reversed(subjects.versions(subject, deleted=deleted)):  # it may be stored as it came
            if (version.schema_type, _in_order(version.references)) == (content[0], content[2]):
                with suppress(RegistryError):  # another registry may have stored what this one cannot parse
                    if await self.parsed.text(subjects, version.content, "normalized") == content[1]:
                        return version
        return None

    async def problems(self, subjects: Subjects, subject: str, content: Content) -> list[str]:
        """Say why the subject's level of compatibility does not allow this schema as its next version."""
        level, latest = subjects.level(subject), subjects.latest(subject)
        earlier = subjects.versions(subject) if level.endswith("TRANSITIVE") or latest is None else [latest]
        return await self.parsed.problems(subjects, content, earlier, level)


def _pinned(subjects: Subjects, reference: Reference, kind: Kind, *, deleted: bool) -> Reference:
    """Return the reference with the number of its version in place of LATEST."""
    versions = subjects.by_name.get(reference.subject, {})
    found = subjects.latest(reference.subject) if reference.version == LATEST else versions.get(reference.version)
    if found is None or (found.deleted and not deleted):
        raise missing(reference)
    if found.schema_type != kind:
        raise invalid(f"its reference '{reference.name}' has the type {found.schema_type}, expected {kind}.")
    return replace(reference, version=found.version)


def _without_blanks(candidate: Candidate) -> str:
    """Return JSON without the blanks between its tokens, as it is stored. Other text stays as it is."""
    try:
        return msgspec.json.format(candidate.text, indent=-1)
    except (msgspec.DecodeError, RecursionError):
        return candidate.text


def _in_order(references: Sequence[Reference]) -> tuple[Reference, ...]:
    return tuple(sorted(set(references), key=lambda one: (one.name, one.subject, one.version)))
