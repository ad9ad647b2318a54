"""Changes the registry: checks a request against the state, and writes its records. One change writes at a time.

A registration parses and compares before its turn, so that a slow schema delays no other subject. In its turn, it only
makes sure that the facts that it has used are still true.

A new id is stored as the highest one before a schema gets it. So the next process of the registry knows every id that
a write of this one may still bring to the topic, and so does a registry that starts after the schema was deleted.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import cast
from weakref import WeakValueDictionary

import msgspec
from msgspec.structs import replace

from .contexts import GLOBAL, context_of, split
from .contracts import VERSION, Contract
from .errors import Code, RegistryError
from .highest_id import read_highest_ids, write_highest_id
from .lookup import MAX_SCHEMA_BYTES, NO_CONTRACT, Candidate, Found, Lookup, inherited, predecessors
from .parsed_schemas import invalid
from .records import (
    SETTING_NAMES,
    Change,
    Config,
    Content,
    HighestId,
    Key,
    Mode,
    ModeSet,
    Version,
    highest_id_key,
    key_of,
)
from .schema_log import SchemaLog
from .subjects import LATEST, Subjects

HIGHEST_NUMBER = (1 << 31) - 1  # of ids and versions: a record has four bytes for the id

OnChange = Callable[[str, str, int, int], None]
"""Gets "registered" or "deleted", the subject, the version and the id."""
OnObjection = Callable[[str, int, int, str], None]
"""Gets the subject, the version and the id of a new version that Confluent's registry would refuse, and the reason."""


class Changes:
    """The methods return when their records were read back. They raise RegistryError."""

    def __init__(
        self,
        log: SchemaLog,
        lookup: Lookup,
        directory: Path | None,
        on_change: OnChange,
        on_objection: OnObjection = lambda *objection: None,
    ) -> None:
        self._log, self._lookup, self._directory = log, lookup, directory
        self._on_change, self._on_objection = on_change, on_objection
        self._highest_ids = read_highest_ids(directory)
        self._lock = asyncio.Lock()
        self._registering: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()  # by subject

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[Subjects]:
        async with self._lock:
            await self._log.loaded.wait()
            self._log.begin_turn()
            if self._log.unsettled:  # this record follows the one that is in doubt, so the state is certain after it
                await self._reserve(self._log.subjects, "", 0)
            if self._log.subjects.overruled:
                await self._log.write(list(self._log.subjects.overruled.items()))
            yield self._log.subjects

    async def repair(self) -> None:
        """Write the records again that late ones would replace in a compaction."""
        async with self._turn():
            return

    # --- Registration ---

    async def register(self, subject: str, candidate: Candidate, number: int | None = None, version: int = 0) -> Found:
        """Return the version of the subject with this schema. `number` is the id, for the mode IMPORT. `version` may
        be the next one, or LATEST for a new version unless the latest has this schema; 0 leaves it open.
        """
        if not self._log.subjects.strict:
            version = max(0, version)
        if known := await self._registered(self._log.subjects, subject, candidate, number, version):
            return known
        async with self._registering.setdefault(subject, asyncio.Lock()):
            while True:
                await self._log.loaded.wait()
                subjects = self._log.subjects
                facts = _facts(subjects, subject, candidate)
                if known := await self._registered(subjects, subject, candidate, number, version):
                    return known
                new, objection = await self._checked(subjects, subject, candidate, number, version)
                async with self._turn() as now:
                    if _facts(now, subject, candidate) != facts:
                        continue
                    _check_no_shadow(subjects, new)
                    new = await self._with_id(subjects, new)
                    await self._log.write([(key_of(new), new), *_superseded(subjects, new)])
                    if subjects.by_name.get(subject, {}).get(new.version) == new:  # otherwise a late record was first
                        self._on_change("registered", subject, new.version, new.id)
                        if objection:
                            self._on_objection(subject, new.version, new.id, objection)
                        return Found(new)

    async def _registered(
        self, subjects: Subjects, subject: str, candidate: Candidate, number: int | None, version: int
    ) -> Found | None:
        """Return the version that makes a new one needless."""
        config, candidate = subjects.config(subject), _completed(subjects, subject, candidate)
        if config.defaults == config.overrides == NO_CONTRACT or number:
            found = await self._lookup.find(subjects, subject, candidate)
        else:
            contract = inherited(subjects, subject, candidate.contract)
            found = await self._lookup.find_with(subjects, subject, candidate, contract)
        if found is None:
            return None
        if number or (number == 0 and subjects.strict):
            return found if found.version.id == number and version in (0, LATEST, found.version.version) else None
        if version and subjects.strict:
            return found if version == LATEST and found.version == subjects.latest(subject) else None
        return found

    async def _checked(
        self, subjects: Subjects, subject: str, candidate: Candidate, number: int | None, version: int
    ) -> tuple[Version, str]:
        """Return the new version, which has an id only in an import, and why only Confluent's registry refuses it."""
        lookup, following = self._lookup, _following(subjects, subject)
        candidate = _completed(subjects, subject, candidate)
        subjects.require_readable(subject)
        subjects.require_readable_settings(subject)
        content = await lookup.content(subjects, subject, candidate)
        if not subjects.strict:
            await lookup.validate(subjects, subject, candidate, strict=False)
        if _writable(subjects, subject) == "IMPORT":
            if not number:
                sentence = f"Subject '{subject}' is in import mode: give the id of the schema."
                raise RegistryError(Code.NOT_PERMITTED, sentence)
            if candidate.kind == "PROTOBUF":  # the text of Confluent's registry stays, because its GUID is in records
                sent = candidate.kind, candidate.text, content[2]
                content = sent if await lookup.respelled(subjects, subject, sent) == candidate.text else content
            contract = candidate.contract.under(NO_CONTRACT)
            new = _version(subject, version if version > 0 else following, number, content, contract)
            return await lookup.as_written(subjects, new, candidate), ""
        if number:
            raise RegistryError(Code.NOT_PERMITTED, f"Subject '{subject}' is not in import mode: leave out the id.")
        if version not in (0, LATEST, following) or following > HIGHEST_NUMBER:
            raise invalid(f"its version cannot be {version or following}.")
        contract = inherited(subjects, subject, candidate.contract)
        if VERSION in contract.properties or (version and subjects.strict):
            contract = contract.numbered(following)
        new = await lookup.as_written(subjects, _version(subject, following, 0, content, contract), candidate)
        if not subjects.strict:
            await self._compare(subjects, new, strict=False)
        try:
            await self._check_like_confluent(subjects, new, candidate, number)
        except RegistryError as objection:
            if subjects.strict:
                raise
            return new, str(objection)
        return new, ""

    async def _check_like_confluent(
        self, subjects: Subjects, new: Version, sent: Candidate, number: int | None
    ) -> None:
        context, name = split(new.subject)
        if context == GLOBAL or name in ("__GLOBAL", "__EMPTY"):
            raise RegistryError(Code.INVALID_SUBJECT, f"The name of the subject '{new.subject}' is reserved.")
        if number == 0:
            raise RegistryError(Code.NOT_PERMITTED, f"Subject '{new.subject}' is not in import mode: leave out the id.")
        await self._lookup.validate(subjects, new.subject, sent, strict=True)
        await self._compare(subjects, new, strict=True)

    async def _compare(self, subjects: Subjects, new: Version, *, strict: bool) -> None:
        subject, earlier = new.subject, predecessors(subjects, new.subject, new.contract)
        if problems := await self._lookup.parsed.problems(subjects, subject, new.content, earlier, strict=strict):
            beginning = f"Schema being registered is incompatible with an earlier schema for subject '{subject}'"
            code = Code.INCOMPATIBLE_SCHEMA if strict else Code.INCOMPATIBLE
            raise RegistryError(code, f"{beginning} ({subjects.level(subject)}). {' '.join(problems)}")

    async def _with_id(self, subjects: Subjects, new: Version) -> Version:
        """Give a version the id and the text that its schema has in any subject of its context, or reserve an id."""
        context = context_of(new.subject)
        if new.id:
            _check_import(subjects, new)
            await self._reserve(subjects, context, new.id)
        if same := subjects.with_id(new.id, context) if new.id else subjects.twin(new):
            return replace(new, id=same.id, schema=same.schema, md5=same.md5)
        return replace(new, id=new.id or await self._new_id(subjects, context))

    async def _new_id(self, subjects: Subjects, context: str) -> int:
        """By default an id is new in all contexts, so a client that names no context never gets a wrong schema."""
        counted = [context] if subjects.strict else [*self._highest_ids, *subjects.highest_ids]
        number = max(self._highest(subjects, one) for one in counted) + 1
        if number > HIGHEST_NUMBER:
            raise RegistryError(Code.NOT_PERMITTED, "All ids are used.")
        await self._reserve(subjects, context, number)
        return number

    def _highest(self, subjects: Subjects, context: str) -> int:
        return max(self._highest_ids.get(context, 0), subjects.highest_ids.get(context, 0))

    async def _reserve(self, subjects: Subjects, context: str, number: int) -> None:
        self._highest_ids[context] = number = max(self._highest(subjects, context), number)
        try:
            write_highest_id(self._directory, number, context)
        except OSError as error:
            raise RegistryError(Code.STORE_FAILED, f"The id could not be stored: {error}") from None
        await self._log.reserve([(highest_id_key(context), HighestId(number))])

    # --- Deletion ---

    async def delete_subject(self, subject: str, *, permanent: bool) -> list[Version]:
        async with self._turn() as subjects:
            subjects.require(subject, deleted=True)
            alive = subjects.versions(subject)
            if permanent and alive:
                sentence = f"Subject '{subject}' was not deleted first before being permanently deleted."
                raise RegistryError(Code.SUBJECT_NOT_SOFT_DELETED, sentence)
            if not permanent and not alive:
                sentence = f"Subject '{subject}' was soft deleted. Set permanent=true to delete it permanently."
                raise RegistryError(Code.SUBJECT_SOFT_DELETED, sentence)
            versions = subjects.versions(subject, deleted=permanent)
            await self._delete(subjects, subject, versions, permanent=permanent)
            return versions

    async def delete_version(self, subject: str, number: int, *, permanent: bool) -> Version:
        async with self._turn() as subjects:
            version = subjects.version(subject, number, deleted=permanent or number > 0)
            named = f"Version {version.version} of subject '{subject}'"
            if permanent and not version.deleted:
                sentence = f"{named} was not deleted first before being permanently deleted."
                raise RegistryError(Code.VERSION_NOT_SOFT_DELETED, sentence)
            if not permanent and version.deleted:
                sentence = f"{named} was soft deleted. Set permanent=true to delete it permanently."
                raise RegistryError(Code.VERSION_SOFT_DELETED, sentence)
            await self._delete(subjects, subject, [version], permanent=permanent)
            return version

    async def _delete(self, subjects: Subjects, subject: str, versions: Sequence[Version], *, permanent: bool) -> None:
        _writable(subjects, subject)
        subjects.require_readable(subject)
        going = set(map(key_of, versions))
        for version in versions:
            for other in subjects.referrers(version):
                if key_of(other) not in going and (permanent or not other.deleted):
                    user = f"version {other.version} of '{other.subject}'{' (soft deleted)' if other.deleted else ''}"
                    sentence = f"One or more references exist to version {version.version}: {user} has one."
                    raise RegistryError(Code.STILL_REFERENCED, sentence)
        changes: list[Change] = [(key_of(one), None if permanent else replace(one, deleted=True)) for one in versions]
        if permanent:  # the ids of a topic that another registry has written have no record of their own yet
            await self._reserve(subjects, context_of(subject), 0)
        if permanent == subjects.strict and len(versions) == len(subjects.versions(subject, deleted=permanent)):
            changes += [(Key("CONFIG", subject), None), (Key("MODE", subject), None)]
        await self._log.write(changes)
        if permanent:
            self._lookup.forget([one for one in versions if not subjects.with_guid(one.guid)])
        for version in versions:
            self._on_change("deleted", subject, version.version, version.id)

    # --- Settings. None as the subject is the whole registry ---

    async def configure(self, subject: str | None, changed: Mapping[str, object] | None) -> Config:
        """Change these fields of `Config`, or remove all settings. Return the new ones."""
        async with self._turn() as subjects:
            _writable(subjects, subject)
            config = subjects.configs.get(subject, Config())
            if changed is not None:
                unknown = {**(config.unknown or {}), **cast("dict[str, object]", changed.get("unknown", {}))}
                replaced = [SETTING_NAMES.get(field) for field in changed]
                unknown = {name: value for name, value in unknown.items() if value is not None and name not in replaced}
                config = replace(config, **{**changed, "unknown": unknown or None})
            await self._log.write([(Key("CONFIG", subject), None if changed is None else config)])
            return config

    async def set_mode(self, subject: str | None, mode: Mode | None, *, force: bool = False) -> None:
        async with self._turn() as subjects:
            importing = mode == "IMPORT" != subjects.mode(subject)
            if importing and not force and any(map(subjects.latest, subjects.within(subject))):
                sentence = "Cannot import since found existing subjects: set force=true to import beside them."
                raise RegistryError(Code.NOT_PERMITTED, sentence)
            await self._log.write([(Key("MODE", subject), None if mode is None else ModeSet(mode))])


def _writable(subjects: Subjects, subject: str | None) -> Mode:
    mode = subjects.mode(subject)
    if mode.startswith("READONLY"):
        who = "The registry" if subject is None else f"Subject '{subject}'"
        raise RegistryError(Code.NOT_PERMITTED, f"{who} is in read-only mode.")
    return mode


def _facts(subjects: Subjects, subject: str, candidate: Candidate) -> object:
    """Return all that the checks of a registration depend on."""
    needed = [subjects.referenced(reference, subject) for reference in candidate.references]
    return subjects, subjects.versions(subject, deleted=True), needed, subjects.config(subject), subjects.mode(subject)


def _completed(subjects: Subjects, subject: str, candidate: Candidate) -> Candidate:
    """Give a request without a schema that of the latest version. This is how a client changes only the contract."""
    latest = None if candidate.text else subjects.latest(subject)
    if latest is None or (candidate.contract == NO_CONTRACT and not subjects.strict):
        return candidate
    contract = candidate.contract.inheriting(latest.contract)
    return candidate._replace(
        kind=latest.schema_type, text=latest.schema, references=latest.references, contract=contract
    )


def _following(subjects: Subjects, subject: str) -> int:
    latest = subjects.latest(subject, deleted=True)
    return 1 if latest is None else latest.version + 1


def _check_no_shadow(subjects: Subjects, new: Version) -> None:
    """Refuse a version that readers of a stored one would get in its place, by a GUID or by a reference."""
    for other in subjects.with_guid(new.guid):
        if other.contract != new.contract:  # a GUID covers the strings of a contract, but not their places
            sentence = f"Version {other.version} of '{other.subject}' has this GUID with other metadata or rules."
            raise RegistryError(Code.NOT_PERMITTED, sentence)
    context, name = split(new.subject)
    if context and (plain := subjects.by_name.get(name, {}).get(new.version)):
        for other in subjects.referrers(plain):
            if context_of(other.subject) == context and any(to.subject == name for to in other.references):
                user = f"version {other.version} of '{other.subject}'"
                sentence = f"Version {new.version} of '{new.subject}' would replace '{name}' as a reference of {user}."
                raise RegistryError(Code.NOT_PERMITTED, sentence)


def _check_import(subjects: Subjects, new: Version) -> None:
    context = context_of(new.subject)
    meant, taken = subjects.with_id(new.id, context), subjects.by_name.get(new.subject, {}).get(new.version)
    unread = any(
        (context_of(key.subject or ""), one.id) == (context, new.id) for key, one in subjects.unreadable.items()
    )
    if unread or (meant is not None and not meant.has_schema_of(new)):
        raise RegistryError(Code.NOT_PERMITTED, f"Overwrite of the schema with id {new.id} is not permitted.")
    if taken is not None and taken.id != new.id:
        sentence = f"Version {new.version} of '{new.subject}' has the id {taken.id} already."
        raise RegistryError(Code.NOT_PERMITTED, sentence)


def _superseded(subjects: Subjects, new: Version) -> list[Change]:
    """Confluent's registry forgets a deleted version when its schema returns to the subject, if none needs it."""
    same = subjects.by_id.get((context_of(new.subject), new.id), {}) if subjects.strict else {}
    earlier = [one for one in same.values() if one.subject == new.subject and one.version < new.version]
    return [(key_of(one), None) for one in earlier if one.deleted and not subjects.referrers(one)]


def _version(subject: str, version: int, number: int, content: Content, contract: Contract) -> Version:
    if len(msgspec.json.encode(contract)) > MAX_SCHEMA_BYTES:
        raise invalid(f"its metadata and rules have more than {MAX_SCHEMA_BYTES} bytes.")
    kind, text, references = content
    plain = Version(subject=subject, version=version, id=number, schema_type=kind, references=references, schema=text)
    return replace(plain, metadata=contract.metadata, rule_set=contract.rule_set)
