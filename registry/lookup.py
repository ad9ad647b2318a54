"""Compares a schema from a request with the registered ones: is it there, and may it be added?"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from .contexts import context_of
from .contracts import Contract
from .errors import RegistryError
from .parsed_schemas import MAX_REFERENCES, Form, ParsedSchemas, invalid, missing
from .records import Content, Kind, Reference, Version
from .subjects import Subjects

MAX_SCHEMA_BYTES = 1 << 20  # Confluent's topic and its cloud service take about as much
NO_CONTRACT = Contract()


class Candidate(NamedTuple):
    """A schema as a client has sent it. Without a text, it stands for the schema of the latest version."""

    kind: Kind
    text: str
    references: Sequence[Reference]
    normalize: bool
    contract: Contract = NO_CONTRACT


class Found(NamedTuple):
    version: Version
    respelled: bool = False  # it has the same schema in another text


class Lookup:
    """The methods raise RegistryError for a schema that is not valid."""

    def __init__(self) -> None:
        self.parsed = ParsedSchemas()
        self._identities: dict[bytes, str] = {}  # by GUID. A new Avro version meets all, and few of them are cached

    def forget(self, versions: Sequence[Version]) -> None:
        """Free what is known about schemas that no subject has any more."""
        self.parsed.forget({one.schema for one in versions})
        for one in versions:
            self._identities.pop(one.guid, None)

    # --- Is it there? ---

    async def content(
        self, subjects: Subjects, subject: str, candidate: Candidate, *, deleted: bool = False
    ) -> Content:
        """Return the form that gives the schema its GUID. `deleted` allows references to deleted versions."""
        kind, _, references = sent = _as_sent(subjects, subject, candidate, deleted=deleted)
        if candidate.normalize or subjects.normalizes(subject):
            text, references = await self.parsed.text(subjects, subject, sent, "normalized"), _in_order(references)
        elif subjects.with_content(
            known := (kind, _without_blanks(candidate), references), NO_CONTRACT, context_of(subject)
        ):
            return known  # an earlier release has stored this spelling, and another subject gets the same id
        else:
            text = await self.parsed.text(subjects, subject, sent)
        if len(text.encode()) > MAX_SCHEMA_BYTES:  # a client must be able to send what the registry serves
            raise invalid(f"it has more than {MAX_SCHEMA_BYTES} bytes in the form in which the registry stores it.")
        return kind, text, references

    async def find(
        self, subjects: Subjects, subject: str, candidate: Candidate, *, deleted: bool = False
    ) -> Found | None:
        """Return the newest version of the subject that has this schema, with the contract that was sent or else with
        the one that a registration would give it.
        """
        sent = candidate.contract
        if found := await self.find_with(subjects, subject, candidate, sent, deleted=deleted):
            return found
        merged = inherited(subjects, subject, sent)
        return None if merged == sent else await self.find_with(subjects, subject, candidate, merged, deleted=deleted)

    async def find_with(
        self, subjects: Subjects, subject: str, candidate: Candidate, contract: Contract, *, deleted: bool = False
    ) -> Found | None:
        """Try the cheapest comparison first. So a subject that has one schema in two spellings also keeps both ids."""
        kind, _, references = sent = _as_sent(subjects, subject, candidate, deleted=True)
        versions = subjects.versions(subject, deleted=deleted)[::-1]
        normalize = candidate.normalize or subjects.normalizes(subject)

        def fits(one: Version) -> bool:
            return one.schema_type == kind and contract.finds(one.contract, one.version)

        def having(text: str, references: Sequence[Reference]) -> Version | None:
            for one in versions:
                if one.schema == text and one.references == references and fits(one):
                    return one
            return None

        if not normalize and (found := having(_without_blanks(candidate), references)):
            return Found(found)  # the usual look-up of a serializer needs no parsing
        _, text, references = await self.content(subjects, subject, candidate, deleted=True)
        if found := having(text, references):
            return Found(found)
        if not (versions := list(filter(fits, versions))):
            return None
        form: Form = "normalized" if normalize else "text"
        if kind == "AVRO":
            identity = await self.parsed.text(
                subjects, subject, (kind, text, references) if normalize else sent, "identity"
            )
            for one in versions:  # a schema without references may have those of the version written out
                if references in ((), one.references) and await self._identity(subjects, one) == identity:
                    return Found(one, respelled=True)
        elif kind == "PROTOBUF" and (found := having(await self.respelled(subjects, subject, sent, form), references)):
            return Found(found, respelled=True)
        for one in versions if normalize and not subjects.strict else ():  # it may be stored as it came
            if _in_order(one.references) == references and await self._stored_form(subjects, one, form) == text:
                return Found(one, respelled=True)
        return None

    async def as_written(self, subjects: Subjects, new: Version, candidate: Candidate) -> Version:
        """By default an Avro schema keeps the text of its first registration. The GUID stays that of Java's text, so
        the other spellings find its id.
        """
        if new.schema_type != "AVRO" or subjects.strict or candidate.normalize or subjects.normalizes(new.subject):
            return new
        text = await self.parsed.text(subjects, new.subject, ("AVRO", candidate.text, new.references), "spelling")
        if text == new.schema or len(text.encode()) > MAX_SCHEMA_BYTES:
            return new
        return replace(new, schema=text, md5=new.guid)

    async def respelled(self, subjects: Subjects, subject: str, content: Content, form: Form = "text") -> str:
        """Return the text that the other strictness stores, or nothing if it cannot read the schema."""
        with suppress(RegistryError):
            return await self.parsed.text(subjects, subject, content, form, respelled=True)
        return ""

    async def _identity(self, subjects: Subjects, version: Version) -> str:
        identity = self._identities.get(version.guid) or await self._stored_form(subjects, version, "identity")
        if not version.references:  # a GUID does not say what they lead to
            self._identities[version.guid] = identity
        return identity

    async def _stored_form(self, subjects: Subjects, version: Version, form: Form) -> str:
        with suppress(RegistryError):  # another registry may have stored what this one cannot parse
            return await self.parsed.text(subjects, version.subject, version.content, form)
        return ""

    # --- May it be added? ---

    async def validate(self, subjects: Subjects, subject: str, candidate: Candidate, *, strict: bool) -> None:
        """Raise RegistryError unless the schema is valid as a new one. `strict` asks for Confluent's verdict."""
        sent = _as_sent(subjects, subject, candidate, deleted=True)
        if why := await self.parsed.text(subjects, subject, sent, "objection" if strict else "flaw"):
            raise invalid(why)

    async def problems(
        self, subjects: Subjects, subject: str, content: Content, earlier: Sequence[Version] | None = None
    ) -> list[str]:
        """Say why the subject's level does not allow this schema after `earlier`; None: as its next version."""
        earlier = predecessors(subjects, subject, NO_CONTRACT) if earlier is None else earlier
        return await self.parsed.problems(subjects, subject, content, earlier, strict=subjects.strict)


def inherited(subjects: Subjects, subject: str, sent: Contract) -> Contract:
    """Return the contract of a new version: the one that was sent or the latest, between defaults and overrides."""
    config, latest = subjects.config(subject), subjects.latest(subject)
    return config.defaults.under(sent.inheriting(latest.contract) if latest else sent).under(config.overrides)


def predecessors(subjects: Subjects, subject: str, contract: Contract, only: Version | None = None) -> list[Version]:
    """Return the versions, of all or of this one, with which a new one must be compatible."""
    versions = [only] if only else subjects.versions(subject)
    if group := subjects.config(subject).compatibility_group:
        versions = [one for one in versions if one.contract.properties.get(group) == contract.properties.get(group)]
    return versions if subjects.level(subject).endswith("TRANSITIVE") else versions[-1:]


def _as_sent(subjects: Subjects, subject: str, candidate: Candidate, *, deleted: bool) -> Content:
    if not candidate.text:
        raise invalid("the body has no schema.")
    if len(candidate.text.encode()) > MAX_SCHEMA_BYTES:
        raise invalid(f"it has more than {MAX_SCHEMA_BYTES} bytes.")
    if len(candidate.references) > MAX_REFERENCES:
        raise invalid(f"it has more than {MAX_REFERENCES} references.")
    references = tuple(_pinned(subjects, subject, one, candidate.kind, deleted=deleted) for one in candidate.references)
    return candidate.kind, candidate.text, references


def _pinned(subjects: Subjects, subject: str, reference: Reference, kind: Kind, *, deleted: bool) -> Reference:
    """Return the reference with the number of its version in place of LATEST."""
    found = subjects.referenced(reference, subject)
    if found is None or (found.deleted and not deleted):
        raise missing(reference)
    if subjects.strict and context_of(found.subject) != (context_of(reference.subject) or context_of(subject)):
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
