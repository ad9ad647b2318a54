"""The state of the registry, computed from the records of `_schemas`. It does no I/O.

A write of a killed registry may reach the topic after its successor has read to the end. Such a record must not replace
a version, give an id a second meaning, or lower the highest id. So it is skipped. But compaction would keep it instead
of the earlier record with its key, so `overruled` has the record that must be written again.
"""

from __future__ import annotations

from collections import defaultdict
from typing import TypeVar

from msgspec.structs import replace

from .errors import Code, RegistryError
from .records import (
    HIGHEST_ID,
    Config,
    Content,
    HighestId,
    Key,
    Level,
    Mode,
    ModeSet,
    SubjectDeleted,
    Value,
    Version,
    key_of,
)

LATEST = -1
Outer = TypeVar("Outer")
Inner = TypeVar("Inner")


class Subjects:
    """All subjects with their versions and settings. In `configs` and `modes`, None stands for the whole registry."""

    def __init__(self) -> None:
        self.by_name: dict[str, dict[int, Version]] = {}  # the versions of each subject, in ascending order
        self.by_id: dict[int, dict[Key, Version]] = {}
        self.configs: dict[str | None, Config] = {}
        self.modes: dict[str | None, Mode] = {}
        self.default_level: Level = "BACKWARD"  # while no record sets one
        self.highest_id = 0
        self.overruled: dict[Key, Value | None] = {}
        self._by_content: dict[Content, dict[Key, Version]] = {}
        self._referrers: dict[tuple[str, int], dict[Key, Version]] = defaultdict(dict)
        self._reserved_id = 0  # in the newest record with the key HIGHEST_ID

    # --- Records ---

    def apply(self, key: Key, value: Value | None) -> None:
        """Apply the next record of the topic."""
        self.overruled.pop(key, None)
        if key == HIGHEST_ID:
            self._reserve(value.id if isinstance(value, HighestId) else 0)
        elif key.kind == "SCHEMA":
            self._replace(key, value if isinstance(value, Version) else None)
        elif isinstance(value, Config):
            self.configs[key.subject] = value
        elif isinstance(value, ModeSet):
            self.modes[key.subject] = value.mode
        elif isinstance(value, SubjectDeleted):
            for version in self.versions(key.subject or ""):
                if version.version <= value.version:
                    self._replace(key_of(version), replace(version, deleted=True))
        elif key.kind == "CONFIG":
            self.configs.pop(key.subject, None)
        elif key.kind == "MODE":
            self.modes.pop(key.subject, None)

    def _reserve(self, number: int) -> None:
        if number < self._reserved_id:
            self.overruled[HIGHEST_ID] = HighestId(self._reserved_id)
        self._reserved_id = max(self._reserved_id, number)
        self.highest_id = max(self.highest_id, number)

    def _replace(self, key: Key, new: Version | None) -> None:
        old = self.by_name.get(key.subject or "", {}).get(key.version)
        if new is not None:
            meant = self.with_id(new.id)
            if (old is not None and old.id != new.id) or (meant is not None and meant.content != new.content):
                self.overruled[key] = old
            else:
                self._add(key, new)
        elif old is not None:
            _discard(self.by_name, old.subject, old.version)
            _discard(self.by_id, old.id, key)
            _discard(self._by_content, old.content, key)
            for reference in old.references:
                _discard(self._referrers, (reference.subject, reference.version), key)

    def _add(self, key: Key, new: Version) -> None:
        versions = self.by_name.setdefault(new.subject, {})
        in_order = new.version in versions or new.version > next(reversed(versions), 0)
        versions[new.version] = new
        if not in_order:
            self.by_name[new.subject] = dict(sorted(versions.items()))
        self.by_id.setdefault(new.id, {})[key] = new
        self._by_content.setdefault(new.content, {})[key] = new
        for reference in new.references:
            self._referrers[reference.subject, reference.version][key] = new
        self.highest_id = max(self.highest_id, new.id)

    # --- Questions ---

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
        latest = self.require(subject, deleted=deleted)
        found = latest if number == LATEST else self.by_name[subject].get(number)
        if found is None or (found.deleted and not deleted):
            raise RegistryError(Code.VERSION_NOT_FOUND, f"Version {number} not found.")
        return found

    def with_id(self, number: int) -> Version | None:
        """Return one of the versions with this id."""
        return next(iter(self.by_id.get(number, {}).values()), None)

    def with_content(self, content: Content) -> list[Version]:
        """Return the versions of all subjects that have this schema, also deleted ones."""
        return list(self._by_content.get(content, {}).values())

    def referrers(self, version: Version) -> list[Version]:
        """Return the versions that refer to this one, also deleted ones."""
        return list(self._referrers.get((version.subject, version.version), {}).values())

    def level(self, subject: str | None) -> Level:
        own, common = self.configs.get(subject, Config()), self.configs.get(None, Config())
        return own.compatibility_level or common.compatibility_level or self.default_level

    def normalizes(self, subject: str) -> bool:
        own, common = self.configs.get(subject, Config()), self.configs.get(None, Config())
        return bool(common.normalize if own.normalize is None else own.normalize)

    def mode(self, subject: str | None) -> Mode:
        common = self.modes.get(None, "READWRITE")
        return common if common == "READONLY_OVERRIDE" else self.modes.get(subject, common)


def _discard(index: dict[Outer, dict[Inner, Version]], outer: Outer, inner: Inner) -> None:
    index.get(outer, {}).pop(inner, None)
    if not index.get(outer, True):
        del index[outer]
