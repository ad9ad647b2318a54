"""Changes the registry: checks a request against the state, and writes its records. One change writes at a time.

A registration parses and compares before its turn, so that a slow schema delays no other subject. In its turn, it only
makes sure that the facts that it has used are still true.

A new id is stored as the highest one before a schema gets it. So the next process of the registry knows every id that
a write of this one may still bring to the topic, and so does a registry that starts after the schema was deleted.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from weakref import WeakValueDictionary

from msgspec.structs import replace

from .errors import Code, RegistryError
from .highest_id import read_highest_id, write_highest_id
from .lookup import Candidate, Lookup
from .records import HIGHEST_ID, Change, Config, Content, HighestId, Key, Mode, ModeSet, Version, key_of
from .schema_log import SchemaLog
from .subjects import Subjects

HIGHEST_NUMBER = (1 << 31) - 1  # of ids and versions: a record has four bytes for the id

OnChange = Callable[[str, str, int, int], None]
"""Gets "registered" or "deleted", the subject, the version and the id."""


class Changes:
    """The methods return when their records were read back. They raise RegistryError."""

    def __init__(self, log: SchemaLog, lookup: Lookup, directory: Path | None, on_change: OnChange) -> None:
        self._log, self._lookup, self._directory, self._on_change = log, lookup, directory, on_change
        self._highest_id = read_highest_id(directory)
        self._lock = asyncio.Lock()
        self._registering: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()  # by subject

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[Subjects]:
        async with self._lock:
            await self._log.loaded.wait()
            self._log.begin_turn()
            if self._log.unsettled:  # this record follows the one that is in doubt, so the state is certain after it
                await self._reserve(self._log.subjects, 0)
            if self._log.subjects.overruled:
                await self._log.write(list(self._log.subjects.overruled.items()))
            yield self._log.subjects

    async def repair(self) -> None:
        """Write the records again that late ones would replace in a compaction."""
        async with self._turn():
            return

    # --- Registration ---

    async def register(self, subject: str, candidate: Candidate, number: int = 0, version: int = 0) -> Version:
        """Return the version of the subject with this schema. `number` and `version` are for the mode IMPORT."""

        async def registered(subjects: Subjects) -> Version | None:
            known = await self._lookup.find(subjects, subject, candidate)
            fits = known is not None and (not number or (number == known.id and version in (0, known.version)))
            return known if fits else None

        if known := await registered(self._log.subjects):
            return known
        async with self._registering.setdefault(subject, asyncio.Lock()):
            while True:
                await self._log.loaded.wait()
                subjects = self._log.subjects
                facts = _facts(subjects, subject, candidate)
                if known := await registered(subjects):
                    return known
                content = await self._lookup.content(subjects, subject, candidate)
                importing = _writable(subjects, subject) == "IMPORT"
                if not importing:
                    await self._check(subjects, subject, content, number, version)
                async with self._turn() as now:
                    if _facts(now, subject, candidate) != facts:
                        continue
                    if importing:
                        new = _imported(subjects, subject, content, number, version)
                        await self._reserve(subjects, new.id)
                    else:
                        given = await self._id_of(subjects, content)
                        new = _version(subject, _following(subjects, subject), given, content)
                    await self._log.write([(key_of(new), new)])
                    if subjects.by_name.get(subject, {}).get(new.version) == new:  # otherwise a late record was first
                        self._on_change("registered", subject, new.version, new.id)
                        return new

    async def _check(self, subjects: Subjects, subject: str, content: Content, number: int, version: int) -> None:
        following = _following(subjects, subject)
        if number:
            raise RegistryError(Code.NOT_PERMITTED, f"Subject '{subject}' is not in import mode: leave out the id.")
        if version not in (0, following) or following > HIGHEST_NUMBER:
            raise RegistryError(Code.INVALID_SCHEMA, f"Invalid schema: its version cannot be {version or following}.")
        level = subjects.level(subject)
        if problems := await self._lookup.problems(subjects, subject, content):
            beginning = f"Schema being registered is incompatible with an earlier schema for subject '{subject}'"
            raise RegistryError(Code.INCOMPATIBLE, f"{beginning} ({level}). {' '.join(problems)}")

    async def _id_of(self, subjects: Subjects, content: Content) -> int:
        """Return the id that the schema has in any subject, or reserve a new one."""
        if same := subjects.with_content(content):
            return same[0].id
        number = max(self._highest_id, subjects.highest_id) + 1
        if number > HIGHEST_NUMBER:
            raise RegistryError(Code.NOT_PERMITTED, "All ids are used.")
        await self._reserve(subjects, number)
        return number

    async def _reserve(self, subjects: Subjects, number: int) -> None:
        self._highest_id = max(self._highest_id, subjects.highest_id, number)
        try:
            write_highest_id(self._directory, self._highest_id)
        except OSError as error:
            raise RegistryError(Code.STORE_FAILED, f"The id could not be stored: {error}") from None
        await self._log.reserve([(HIGHEST_ID, HighestId(self._highest_id))])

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
        going = set(map(key_of, versions))
        for version in versions:
            for other in subjects.referrers(version):
                if key_of(other) not in going and (permanent or not other.deleted):
                    user = f"version {other.version} of '{other.subject}'{' (soft deleted)' if other.deleted else ''}"
                    sentence = f"One or more references exist to version {version.version}: {user} has one."
                    raise RegistryError(Code.STILL_REFERENCED, sentence)
        changes: list[Change] = [(key_of(one), None if permanent else replace(one, deleted=True)) for one in versions]
        if permanent:  # the ids of a topic that another registry has written have no record of their own yet
            await self._reserve(subjects, 0)
        elif len(versions) == len(subjects.versions(subject)):
            changes += [(Key("CONFIG", subject), None), (Key("MODE", subject), None)]
        await self._log.write(changes)
        if permanent:
            self._lookup.parsed.forget({one.schema for one in versions if not subjects.with_content(one.content)})
        for version in versions:
            self._on_change("deleted", subject, version.version, version.id)

    # --- Settings. None as the subject is the whole registry ---

    async def configure(self, subject: str | None, config: Config | None) -> None:
        """Change the settings that `config` has, or remove all."""
        async with self._turn() as subjects:
            _writable(subjects, subject)
            before = subjects.configs.get(subject, Config())
            if config is not None:
                normalize = before.normalize if config.normalize is None else config.normalize
                config = Config(config.compatibility_level or before.compatibility_level, normalize)
            await self._log.write([(Key("CONFIG", subject), config)])

    async def set_mode(self, subject: str | None, mode: Mode | None, *, force: bool = False) -> None:
        async with self._turn() as subjects:
            names = subjects.by_name if subject is None else [subject]
            if mode == "IMPORT" != subjects.mode(subject) and not force and any(map(subjects.latest, names)):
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
    names = {subject, *(reference.subject for reference in candidate.references)}
    versions = {name: subjects.versions(name, deleted=True) for name in names}
    return subjects, versions, subjects.level(subject), subjects.normalizes(subject), subjects.mode(subject)


def _following(subjects: Subjects, subject: str) -> int:
    latest = subjects.latest(subject, deleted=True)
    return 1 if latest is None else latest.version + 1


def _imported(subjects: Subjects, subject: str, content: Content, number: int, version: int) -> Version:
    if not number:
        raise RegistryError(Code.NOT_PERMITTED, f"Subject '{subject}' is in import mode: give the id of the schema.")
    meant, taken = subjects.with_id(number), subjects.by_name.get(subject, {}).get(version)
    if meant is not None and meant.content != content:
        raise RegistryError(Code.NOT_PERMITTED, f"Overwrite of the schema with id {number} is not permitted.")
    if taken is not None and taken.id != number:
        raise RegistryError(Code.NOT_PERMITTED, f"Version {version} of '{subject}' has the id {taken.id} already.")
    return _version(subject, version or _following(subjects, subject), number, content)


def _version(subject: str, version: int, number: int, content: Content) -> Version:
    kind, text, references = content
    return Version(subject=subject, version=version, id=number, schema_type=kind, references=references, schema=text)
