"""The records of the topic `_schemas`, in the JSON that Confluent's registry and Karapace use.

Compaction compares keys as bytes, so the order of a key's fields never changes. The highest id has the type NOOP, which
those registries skip. A record of theirs may have more than this registry knows. Further fields are written back with
the record. A version that cannot be read is not served, but keeps its id and its place. A setting that cannot be read
counts as a further field, and an unknown mode as READONLY.
"""

from __future__ import annotations

from hashlib import md5
from typing import Literal, NamedTuple, get_args

import msgspec

from .contexts import context_of
from .contracts import Contract, Metadata, RuleSet, hashed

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
"""The format, the text and the references of a schema. In a context, one id stands for one content and contract."""


def guid_of(content: Content, contract: tuple[Metadata | None, RuleSet | None]) -> bytes:
    """Return the 16 bytes that name a schema in all contexts. Confluent's registry computes the same ones."""
    digest = md5(content[1].encode(), usedforsecurity=False)
    for reference in content[2]:
        digest.update(f"{reference.name}{reference.subject}".encode() + (reference.version % (1 << 32)).to_bytes(4))
    for part in contract:
        if part is not None:
            digest.update(b"\1" + b"".join(hashed(part)))
    return digest.digest()


class Version(
    msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True, forbid_unknown_fields=True
):
    """A version of a subject."""

    subject: str
    version: int
    id: int
    md5: bytes | None = None  # the GUID, if the text is not in Java's spelling or Confluent has encrypted metadata
    schema_type: Kind = "AVRO"
    references: tuple[Reference, ...] = ()
    metadata: Metadata | None = None
    rule_set: RuleSet | None = None
    schema: str
    deleted: bool = False
    unknown: dict[str, msgspec.Raw] | None = None  # further fields of the record

    @property
    def content(self) -> Content:
        return self.schema_type, self.schema, self.references

    @property
    def contract(self) -> Contract:
        return Contract(self.metadata, self.rule_set)

    @property
    def guid(self) -> bytes:
        return self.md5 or guid_of(self.content, (self.metadata, self.rule_set))

    def has_schema_of(self, other: Version) -> bool:
        """Say whether both may have one id: they differ at most in the spelling of their text."""
        if (self.schema_type, self.references, self.contract) != (other.schema_type, other.references, other.contract):
            return False
        return self.schema == other.schema or (bool(self.md5 or other.md5) and self.guid == other.guid)


class Unreadable(msgspec.Struct, frozen=True):
    """A version that another registry has written, in a format or with a rule that this one does not know."""

    id: int


class Config(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True):
    """The settings of a subject, of a context or of the registry. None: not set here."""

    compatibility_level: Level | None = None
    normalize: bool | None = None
    alias: str | None = None
    compatibility_group: str | None = None  # a property: only versions with the same value are compared
    default_metadata: Metadata | None = None
    default_rule_set: RuleSet | None = None
    override_metadata: Metadata | None = None
    override_rule_set: RuleSet | None = None
    unknown: dict[str, msgspec.Raw] | None = None  # further fields of the record, which have no effect

    @property
    def unreadable(self) -> list[str]:
        """The settings to which another registry has given a value that this one does not know."""
        return [name for name in self.unknown or () if name in SETTING_NAMES.values()]

    @property
    def defaults(self) -> Contract:
        return Contract(self.default_metadata, self.default_rule_set)

    @property
    def overrides(self) -> Contract:
        return Contract(self.override_metadata, self.override_rule_set)


SETTING_NAMES = dict(zip(Config.__struct_fields__[:-1], Config.__struct_encode_fields__, strict=False))
"""The name in JSON of each setting."""


class ModeSet(msgspec.Struct, frozen=True):
    mode: Mode


class SubjectDeleted(msgspec.Struct, frozen=True):
    """Other registries delete all versions up to this one softly with one record. This one only reads such records."""

    version: int


class SubjectsCleared(msgspec.Struct, frozen=True):
    """Confluent's registry forgets the versions that were deleted softly before an import. This one only reads that."""


class HighestId(msgspec.Struct, frozen=True):
    id: int


Value = Version | Unreadable | Config | ModeSet | SubjectDeleted | SubjectsCleared | HighestId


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
_VERSIONS = msgspec.json.Decoder(Version)
_FIELDS = msgspec.json.Decoder(dict[str, msgspec.Raw])
_VALUES: dict[str, type[Value]] = {
    "SCHEMA": Version,
    "CONFIG": Config,
    "MODE": ModeSet,
    "DELETE_SUBJECT": SubjectDeleted,
    "CLEAR_SUBJECT": SubjectsCleared,
    "NOOP": HighestId,
}
_NULL = msgspec.Raw(b"null")


def highest_id_key(context: str) -> Key:
    return Key("NOOP", f"{context}{HIGHEST_ID.subject}")


def key_of(version: Version) -> Key:
    return Key("SCHEMA", version.subject, version.version)


def fields_of(value: Value) -> dict[str, object]:
    """Return the fields that are set, with their names in JSON."""
    fields: dict[str, object] = dict(_FIELDS.decode(msgspec.json.encode(value)))
    if fields.pop("unknown", None) and isinstance(value, Version | Config):
        fields |= value.unknown or {}
    return fields


def encode(key: Key, value: Value | None) -> tuple[bytes, bytes | None]:
    """Return the key and the value of a record."""
    rest = {"version": key.version, "magic": 1} if key.kind == "SCHEMA" else {"magic": 0}
    named = msgspec.json.encode({"keytype": key.kind, "subject": key.subject, **rest})
    if value is None:
        return named, None
    deleted = {"deleted": value.deleted} if isinstance(value, Version) else {}
    return named, msgspec.json.encode(fields_of(value) | deleted)


def decode(key: bytes | None, value: bytes | None) -> Change | None:
    """Return the meaning of a record, or None if it has none for this registry."""
    try:
        stored = _KEYS.decode(key or b"")
        found = Key(stored.keytype, stored.subject, stored.version)
        if found.kind not in _VALUES or (
            found.kind == "NOOP" and found != highest_id_key(context_of(found.subject or ""))
        ):
            return None
        meaning = None if value is None else _value(found.kind, value)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
        return None
    return None if isinstance(meaning, Version) and key_of(meaning) != found else (found, meaning)


def _value(keytype: str, data: bytes) -> Value:
    kind = _VALUES[keytype]
    if kind is Version:
        try:
            if (usual := _VERSIONS.decode(data)).unknown is None:
                return usual
        except msgspec.ValidationError:
            pass  # it has further fields, or nulls
    if kind is ModeSet and not _fits(data, ModeSet) and "mode" in _FIELDS.decode(data):
        return ModeSet("READONLY")
    if kind not in (Version, Config):
        return msgspec.json.decode(data, type=kind)
    fields = {name: value for name, value in _FIELDS.decode(data).items() if value != _NULL}
    known = [name for name in kind.__struct_encode_fields__[:-1] if name in fields]
    if kind is Config:
        known = [name for name in known if _fits(msgspec.json.encode({name: fields[name]}), Config)]
    if unknown := {name: fields.pop(name) for name in list(fields) if name not in known}:
        fields["unknown"] = msgspec.Raw(msgspec.json.encode(unknown))
    try:
        return msgspec.json.decode(msgspec.json.encode(fields), type=kind)
    except msgspec.ValidationError:
        return msgspec.json.decode(data, type=Unreadable)


def _fits(data: bytes, kind: type[Value]) -> bool:
    try:
        msgspec.json.decode(data, type=kind)
    except msgspec.ValidationError:
        return False
    return True
