"""The metadata of a version, and its rules, which clients run. The registry only stores and merges them.

Each struct brings itself into one form, so that equal meanings compare equal. None stands for an empty field. An
unknown field is refused, because a rule that is served in part may leave data unencrypted.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Literal, NamedTuple, TypeVar

import msgspec

T = TypeVar("T")

VERSION = "confluent:version"  # the property that repeats the number of the version
_MIGRATING = ("UPGRADE", "DOWNGRADE", "UPDOWN")


class _Part(msgspec.Struct, rename="camel", omit_defaults=True, forbid_unknown_fields=True):
    pass


class Metadata(_Part):
    tags: dict[str, tuple[str, ...]] | None = None
    properties: dict[str, str] | None = None
    sensitive: tuple[str, ...] | None = None

    def __post_init__(self) -> None:
        self.tags = _by_key({path: _as_set(tags) or () for path, tags in (self.tags or {}).items()})
        self.properties, self.sensitive = _by_key(self.properties), _as_set(self.sensitive)

    def under(self, upper: Metadata) -> Metadata:
        return Metadata(
            (self.tags or {}) | (upper.tags or {}),
            (self.properties or {}) | (upper.properties or {}),
            (self.sensitive or ()) + (upper.sensitive or ()),
        )


class Rule(_Part):
    name: str
    doc: str | None = None
    kind: Literal["TRANSFORM", "CONDITION"] | None = None
    mode: Literal["UPGRADE", "DOWNGRADE", "UPDOWN", "WRITE", "READ", "WRITEREAD"] | None = None
    type: str | None = None
    tags: tuple[str, ...] | None = None
    params: dict[str, str] | None = None
    expr: str | None = None
    on_success: str | None = None
    on_failure: str | None = None
    disabled: bool | None = None

    def __post_init__(self) -> None:
        self.kind, self.mode, self.disabled = self.kind or "TRANSFORM", self.mode or "WRITEREAD", bool(self.disabled)
        self.tags, self.params = _as_set(self.tags), _by_key(self.params)
        self.doc, self.expr = self.doc or None, self.expr or None
        self.on_success, self.on_failure = self.on_success or None, self.on_failure or None

    def fault(self, *, migrating: bool) -> str:
        if not re.fullmatch(r"[^\W\d][\w-]{0,255}", self.name):
            return "needs a name of up to 256 letters, digits, _ and - that begins with a letter or _"
        if not self.type:
            return "has no type"
        if migrating != (self.mode in _MIGRATING):
            return f"has the mode {self.mode}, which is {'not' if migrating else 'only'} for migration rules"
        if self.mode not in ("WRITEREAD", "UPDOWN") and "," in f"{self.on_success}{self.on_failure}":
            return "has two actions, but only one direction"
        return ""


class RuleSet(_Part):
    migration_rules: tuple[Rule, ...] | None = None
    domain_rules: tuple[Rule, ...] | None = None
    encoding_rules: tuple[Rule, ...] | None = None
    enable_at: Literal["ALL", "CLIENT", "GATEWAY", "SERVER", "NONE"] | None = None

    def __post_init__(self) -> None:
        self.migration_rules, self.domain_rules, self.encoding_rules = (rules or None for rules in self.lists)

    @property
    def lists(self) -> tuple[tuple[Rule, ...], ...]:
        return self.migration_rules or (), self.domain_rules or (), self.encoding_rules or ()

    @property
    def types(self) -> set[str | None]:
        return {rule.type for rules in self.lists for rule in rules}

    def under(self, upper: RuleSet) -> RuleSet:
        migration, domain, encoding = map(_replaced, self.lists, upper.lists)
        return RuleSet(migration, domain, encoding, upper.enable_at or self.enable_at)

    def faults(self) -> Iterator[str]:
        names = set()
        for rules in self.lists:
            for rule in rules:
                migrating = rules is self.migration_rules
                if fault := "is there twice" if rule.name in names else rule.fault(migrating=migrating):
                    yield f"the rule {rule.name!r:.300} {fault}"
                names.add(rule.name)


class Contract(NamedTuple):
    """In a request, a part that is None is inherited from the latest version, and an empty one is not."""

    metadata: Metadata | None = None
    rule_set: RuleSet | None = None

    @property
    def properties(self) -> Mapping[str, str]:
        return (self.metadata and self.metadata.properties) or {}

    def inheriting(self, earlier: Contract) -> Contract:
        return Contract(self.metadata or earlier.metadata, self.rule_set or earlier.rule_set)

    def under(self, upper: Contract) -> Contract:
        """Merge two contracts. Of two tags, properties or rules with one name, the upper one stays."""
        metadata = (self.metadata or Metadata()).under(upper.metadata or Metadata())
        rule_set = (self.rule_set or RuleSet()).under(upper.rule_set or RuleSet())
        return Contract(None if metadata == Metadata() else metadata, None if rule_set == RuleSet() else rule_set)

    def numbered(self, version: int) -> Contract:
        return self.under(Contract(Metadata(properties={VERSION: str(version)})))

    def finds(self, stored: Contract, version: int) -> bool:
        """Say whether this is the contract of a stored version. Either may lack the number of the version."""
        if self == stored:
            return True
        fits = self.properties.get(VERSION) in (None, stored.properties.get(VERSION, str(version)))
        return fits and self.numbered(0) == stored.numbered(0)


def hashed(value: object) -> Iterator[bytes]:
    """Return the bytes that a part of a contract adds to a GUID: its strings in order, and a 1 for true."""
    if isinstance(value, str):
        yield value.encode()
    elif value is True:
        yield b"\1"
    elif isinstance(value, _Part):
        yield from hashed(msgspec.structs.astuple(value))
    elif isinstance(value, dict | tuple):
        for inner in value.items() if isinstance(value, dict) else value:
            yield from hashed(inner)


def _as_set(names: Iterable[str] | None) -> tuple[str, ...] | None:
    return tuple(sorted(set(names or ()))) or None


def _by_key(pairs: Mapping[str, T] | None) -> dict[str, T] | None:
    return dict(sorted((pairs or {}).items())) or None


def _replaced(lower: tuple[Rule, ...], upper: tuple[Rule, ...]) -> tuple[Rule, ...]:
    names = {rule.name for rule in upper}
    return (*(rule for rule in lower if rule.name not in names), *upper)
