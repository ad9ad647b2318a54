"""The state of the registry, computed from the records of `_schemas`. It does no I/O.

A write of a killed registry may reach the topic after its successor has read to the end. Such a record must not replace
a version, give an id a second meaning, or lower the highest id. So it is skipped. But compaction would keep it instead
of the earlier record with its key, so `overruled` has the record that must be written again. This registry stores the
highest id before its first version. Up to that record the topic is another registry's: its import may replace a
version, and a second meaning of an id stays in the topic as unreadable.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import TypeVar

from msgspec.structs import astuple, replace

from .contexts import GLOBAL, context_of, qualified, split
from .contracts import Contract
from .errors import Code, RegistryError
from .records import (
    Config,
    Content,
    HighestId,
    Key,
    Level,
    Mode,
    ModeSet,
    Reference,
    SubjectDeleted,
    SubjectsCleared,
    Unreadable,
    Value,
    Version,
    guid_of,
    key_of,
)

LATEST = -1
_NO_CONFIG = Config()
Outer = TypeVar("Outer")
Inner = TypeVar("Inner")


class Subjects:
    """All subjects with their versions and settings. In `configs` and `modes`, None stands for the whole registry."""

    def __init__(self, *, strict: bool = False) -> None:
        self.by_name: dict[str, dict[int, Version]] = {}  # the versions of each subject, in ascending order
        self.by_id: dict[tuple[str, int], dict[Key, Version]] = {}  # by context and id
        self.unreadable: dict[Key, Unreadable] = {}
        self.configs: dict[str | None, Config] = {}
        self.modes: dict[str | None, Mode] = {}
        self.default_level: Level = "BACKWARD"  # while no record sets one
        self.strict = strict  # `like = "kafka"`: verdicts and error codes are those of Confluent's registry
        self.highest_ids = {"": 0}  # by context
        self.overruled: dict[Key, Value | None] = {}
        self._by_guid: dict[bytes, dict[Key, Version]] = {}
        self._unhashed: dict[Key, Version] = {}  # not yet in `_by_guid`, so that the start computes no GUID
        self._referrers: dict[tuple[str, int], dict[Key, Version]] = defaultdict(dict)  # by the name within a context
        self._reserved: dict[Key, int] = {}  # in the newest record of the highest id, for each context

    # --- Records ---

    def apply(self, key: Key, value: Value | None) -> None:
        """Apply the next record of the topic."""
        if self.overruled:
            self.overruled.pop(key, None)
        if key.kind == "SCHEMA":
            self._replace(key, value if isinstance(value, (Version, Unreadable)) else None)
        elif key.kind == "NOOP":
            self._reserve(key, value.id if isinstance(value, HighestId) else 0)
        elif isinstance(value, Config):
            self.configs[key.subject] = value
        elif isinstance(value, ModeSet):
            self.modes[key.subject] = value.mode
        elif isinstance(value, SubjectDeleted):
            for version in self.versions(key.subject or ""):
                if version.version <= value.version:
                    self._replace(key_of(version), replace(version, deleted=True))
        elif isinstance(value, SubjectsCleared):
            for version in [one for name in self.within(key.subject) for one in self.versions(name, deleted=True)]:
                if version.deleted:
                    self._replace(key_of(version), None)
        elif key.kind == "CONFIG":
            self.configs.pop(key.subject, None)
        elif key.kind == "MODE":
            self.modes.pop(key.subject, None)

    def _reserve(self, key: Key, number: int) -> None:
        if number < self._reserved.get(key, 0):
            self.overruled[key] = HighestId(self._reserved[key])
        else:
            self._reserved[key] = number
            self._count(context_of(key.subject or ""), number)

    def _count(self, context: str, number: int) -> None:
        if number > self.highest_ids.get(context, -1):
            self.highest_ids[context] = number

    def _replace(self, key: Key, new: Version | Unreadable | None) -> None:
        subject = key.subject or ""
        context, old = context_of(subject), self.by_name[subject].get(key.version) if subject in self.by_name else None
        if isinstance(new, Version):
            meant = self.with_id(new.id, context)
            contradicts = meant is not None and meant.content != new.content
            replaces = old is not None and old.id != new.id
            if (contradicts or replaces) if self._reserved else (replaces and self.mode(key.subject) != "IMPORT"):
                self.overruled[key] = old
                return
            if contradicts:
                new = Unreadable(new.id)
        if self.unreadable:
            self.unreadable.pop(key, None)
        if old is not None:
            self._remove(key, old, context, keep_place=isinstance(new, Version))
        if new is not None:
            self._count(context, new.id)
        if isinstance(new, Version):
            self._add(key, new, context)
        elif new is not None:
            self.unreadable[key] = new

    def _remove(self, key: Key, old: Version, context: str, *, keep_place: bool) -> None:
        if not keep_place:
            _discard(self.by_name, old.subject, old.version)
        _discard(self.by_id, (context, old.id), key)
        if self._unhashed.pop(key, None) is None:
            _discard(self._by_guid, old.guid, key)
        for reference in old.references:
            _discard(self._referrers, (split(reference.subject)[1], reference.version), key)

    def _add(self, key: Key, new: Version, context: str) -> None:
        versions = self.by_name.setdefault(new.subject, {})
        in_order = new.version in versions or new.version > next(reversed(versions), 0)
        versions[new.version] = new
        if not in_order:
            self.by_name[new.subject] = dict(sorted(versions.items()))
        self.by_id.setdefault((context, new.id), {})[key] = new
        self._unhashed[key] = new
        for reference in new.references:
            self._referrers[split(reference.subject)[1], reference.version][key] = new

    # --- Names ---

    def full_name(self, subject: str, context: str) -> str:
        """Return the name under which a subject is stored. Earlier releases have stored `:.:a` as it was written."""
        return subject if subject.startswith(":.") and subject in self.by_name else qualified(subject, context)

    def behind_alias(self, subject: str) -> str:
        config = self.configs.get(subject)
        return qualified(config.alias, context_of(subject)) if config and config.alias else subject

    def namesakes(self, subject: str) -> Iterator[str]:
        """Return the subject and, if it names no context, those with its name in other contexts. A client that has
        only the topic or a reference does not know the context.
        """
        yield subject
        if subject and not context_of(subject):
            yield from sorted(
                name for context in self.highest_ids if context and (name := context + subject) in self.by_name
            )

    def within(self, scope: str | None) -> list[str]:
        """Return the subjects of the registry, of a context, or the one with this name."""
        if scope in (None, GLOBAL):
            return list(self.by_name)
        return [name for name in self.by_name if scope in (name, context_of(name))]

    # --- Versions ---

    @property
    def highest_id(self) -> int:
        return max(self.highest_ids.values())

    def versions(self, subject: str, *, deleted: bool = False) -> list[Version]:
        """Return the versions of a subject, the oldest first. `deleted` includes those that were deleted softly."""
        return [version for version in self.by_name.get(subject, {}).values() if deleted or not version.deleted]

    def latest(self, subject: str, *, deleted: bool = False) -> Version | None:
        newest_first = reversed(self.by_name.get(subject, {}).values())
        return next((version for version in newest_first if deleted or not version.deleted), None)

    def require(self, subject: str, *, deleted: bool = False) -> Version:
        """Return the latest version. Raises RegistryError if the subject has none."""
        latest = self.latest(subject, deleted=deleted)
        if latest is None:
            raise RegistryError(Code.SUBJECT_NOT_FOUND, f"Subject '{subject}' not found.")
        return latest

    def version(self, subject: str, number: int, *, deleted: bool = False) -> Version:
        """Return a version by its number or as LATEST. Raises RegistryError."""
        if self.unreadable:
            self.require_readable(subject, number)
        latest = self.require(subject, deleted=deleted)
        if self.strict and number == LATEST:
            deleted, latest = False, self.latest(subject) or latest
        found = latest if number == LATEST else self.by_name[subject].get(number)
        if found is None or (found.deleted and not deleted):
            raise RegistryError(Code.VERSION_NOT_FOUND, f"Version {number} not found.")
        return found

    def require_readable(self, subject: str, number: int = LATEST) -> None:
        """Raise RegistryError if this version is unreadable, or for LATEST any version of the subject."""
        for key in self.unreadable:
            if key.subject == subject and number in (LATEST, key.version):
                what = f"Version {key.version} of '{subject}' was written by another registry"
                raise RegistryError(Code.NOT_PERMITTED, f"{what}, and this one cannot read it. It stays in the topic.")

    def with_id(self, number: int, context: str = "") -> Version | None:
        """Return one of the versions with this id."""
        versions = self.by_id.get((context, number))
        return next(iter(versions.values())) if versions else None

    def with_guid(self, guid: bytes) -> list[Version]:
        """Return the versions of all contexts with this GUID, also deleted ones."""
        for key, version in self._unhashed.items():
            self._by_guid.setdefault(version.guid, {})[key] = version
        self._unhashed.clear()
        return list(self._by_guid.get(guid, {}).values())

    def with_content(self, content: Content, contract: Contract, context: str) -> Version | None:
        """Return one of the versions in a context that have this schema, also a deleted one."""
        same = self.with_guid(guid_of(content, contract))
        wanted = content, contract, context
        return next((one for one in same if (one.content, one.contract, context_of(one.subject)) == wanted), None)

    def twin(self, new: Version) -> Version | None:
        """Return a version in its context whose id a new one must get, also a deleted one."""
        context = context_of(new.subject)
        others = (one for one in self.with_guid(new.guid) if context_of(one.subject) == context)
        return self.with_content(new.content, new.contract, context) or next(filter(new.has_schema_of, others), None)

    def referenced(self, reference: Reference, subject: str) -> Version | None:
        """Return the version that a schema of this subject means: in its own context, or else by the plain name."""
        for name in (qualified(reference.subject, context_of(subject)), reference.subject):
            versions = self.by_name.get(name, {})
            if found := self.latest(name) if reference.version == LATEST else versions.get(reference.version):
                return found
        return None

    def referrers(self, version: Version) -> list[Version]:
        """Return the versions that refer to this one, also deleted ones."""
        others = self._referrers.get((split(version.subject)[1], version.version), {}).values()
        return [one for one in others if any(self.referenced(to, one.subject) == version for to in one.references)]

    # --- Settings. None as the subject is the whole registry ---

    def _scopes(self, subject: str | None) -> tuple[str | None, ...]:
        """Return whose settings hold for a subject, the nearest first. In Confluent's registry, the settings without
        a name are only those of the default context.
        """
        context = context_of(subject or "")
        return (subject, context or None, GLOBAL) if self.strict else (subject, context or None, None, GLOBAL)

    def config(self, subject: str | None) -> Config:
        """Return the settings that hold: each from the nearest scope that has it, or if strict, all from one scope."""
        if not self.configs:
            return _NO_CONFIG
        found = [self.configs[scope] for scope in self._scopes(subject) if scope in self.configs]
        if self.strict or len(found) < 2:
            return found[0] if found else _NO_CONFIG
        columns = zip(*map(astuple, found), strict=True)
        return Config(*(next((value for value in column if value is not None), None) for column in columns))

    def require_readable_settings(self, subject: str) -> None:
        """Raise RegistryError if a setting is unreadable: a new version might lack a rule that it demands."""
        for scope in self._scopes(subject):
            for name in self.configs.get(scope, _NO_CONFIG).unreadable:
                what = f"The setting {name} of {repr(scope) if scope else 'the registry'}"
                sentence = f"{what} was written by another registry, and this one cannot read it: set it again."
                raise RegistryError(Code.NOT_PERMITTED, sentence)

    def level(self, subject: str | None) -> Level:
        return self.config(subject).compatibility_level or self.default_level

    def normalizes(self, subject: str) -> bool:
        return bool(self.config(subject).normalize)

    def mode(self, subject: str | None) -> Mode:
        found = [self.modes[scope] for scope in self._scopes(subject) if scope in self.modes]
        if not self.strict and "READONLY_OVERRIDE" in found:
            return "READONLY_OVERRIDE"
        return found[0] if found else "READWRITE"


def _discard(index: dict[Outer, dict[Inner, Version]], outer: Outer, inner: Inner) -> None:
    index.get(outer, {}).pop(inner, None)
    if not index.get(outer, True):
        del index[outer]
