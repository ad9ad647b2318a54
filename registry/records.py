"""The records of the topic `_schemas`, in the JSON that Confluent's registry and Karapace use.

Compaction compares keys as bytes, so the order of a key's fields never changes. The highest id has the type NOOP, which
those registries skip.
"""

from __future__ import annotations

from typing import Literal, NamedTuple, get_args

import msgspec

Level = Literal[
    "NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"
]  # fmt: skip
Kind = Literal["AVRO", "JSON", "PROTOBUF"]
Mode = Literal["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"]
LEVELS: tuple[Level, ...] = get_args(Level)
MODES: tuple[Mode, ...] = get_args(Mode)


class Reference(msgspec.Struct, frozen=True):
    """A version of a subject that a schema needs, and its name in this schema."""

    name: str
    subject: str
    version: int


Content = tuple[Kind, str, tuple[Reference, ...]]
"""The format, the text and the references of a schema. One id stands for one content."""


class Version(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """A version of a subject. Without `deleted`, this is also its form in answers."""

    subject: str
    version: int
    id: int
    schema_type: Kind = "AVRO"
    references: tuple[Reference, ...] = ()
    schema: str
    deleted: bool = False

    @property
    def content(self) -> Content:
        return self.schema_type, self.schema, self.references


class Config(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True):
    """The settings of a subject or of the registry. None: not set here."""

    compatibility_level: Level | None = None
    normalize: bool | None = None


class ModeSet(msgspec.Struct, frozen=True):
    mode: Mode


class SubjectDeleted(msgspec.Struct, frozen=True):
    """Other registries delete all versions up to this one softly with one record. This one only reads such records."""

    version: int


class HighestId(msgspec.Struct, frozen=True):
    id: int


Value = Version | Config | ModeSet | SubjectDeleted | HighestId


class Key(NamedTuple):
    kind: str
    subject: str | None = None  # None: the whole registry
    version: int = 0


HIGHEST_ID = Key("NOOP", "barnabas.highest.id")
Change = tuple[Key, Value | None]
"""A record. None is a tombstone."""


class _StoredKey(msgspec.Struct):
    keytype: str
    subject: str | None = None
    version: int = 0


_KEYS = msgspec.json.Decoder(_StoredKey)
_VALUES: dict[str, msgspec.json.Decoder[Value]] = {
    "SCHEMA": msgspec.json.Decoder(Version),
    "CONFIG": msgspec.json.Decoder(Config),
    "MODE": msgspec.json.Decoder(ModeSet),
    "DELETE_SUBJECT": msgspec.json.Decoder(SubjectDeleted),
    "NOOP": msgspec.json.Decoder(HighestId),
}


def key_of(version: Version) -> Key:
    return Key("SCHEMA", version.subject, version.version)


def encode(key: Key, value: Value | None) -> tuple[bytes, bytes | None]:
    """Return the key and the value of a record."""
    rest = {"version": key.version, "magic": 1} if key.kind == "SCHEMA" else {"magic": 0}
    stored = msgspec.to_builtins(value)
    if isinstance(value, Version):
        stored["deleted"] = value.deleted
    named = msgspec.json.encode({"keytype": key.kind, "subject": key.subject, **rest})
    return named, None if value is None else msgspec.json.encode(stored)


def decode(key: bytes | None, value: bytes | None) -> Change | None:
    """Return the meaning of a record, or None if it has none for this registry."""
    try:
        stored = _KEYS.decode(key or b"")
        found = Key(stored.keytype, stored.subject, stored.version)
        if found.kind not in _VALUES or (found.kind == "NOOP" and found != HIGHEST_ID):
            return None
        meaning = None if value is None else _VALUES[found.kind].decode(value)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None
    return None if isinstance(meaning, Version) and key_of(meaning) != found else (found, meaning)
