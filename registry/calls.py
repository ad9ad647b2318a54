"""Reads one call of the REST API: the parts of its path, its query and its body. Raises RegistryError."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, TypeVar, cast
from urllib.parse import parse_qsl, unquote

import msgspec

from .changes import HIGHEST_NUMBER
from .contexts import context_of
from .contracts import Contract, Metadata, RuleSet
from .errors import Code, RegistryError
from .formats import FORMATS
from .lookup import MAX_SCHEMA_BYTES, NO_CONTRACT, Candidate
from .parsed_schemas import invalid
from .records import LEVELS, Kind, Reference
from .subjects import LATEST

T = TypeVar("T")

_SETTINGS = {
    "normalize": ("normalize", bool),
    "alias": ("alias", str),
    "compatibilityGroup": ("compatibility_group", str),
    "defaultMetadata": ("default_metadata", Metadata),
    "defaultRuleSet": ("default_rule_set", RuleSet),
    "overrideMetadata": ("override_metadata", Metadata),
    "overrideRuleSet": ("override_rule_set", RuleSet),
}
_FIXED_SETTINGS = {
    "aliasForDeks": "",
    "compatibilityPolicy": "STRICT",
    "validateFields": False,
    "validateNewSchemas": True,
    "validateRules": True,
}
"""Settings of Confluent's registry that a strict one stores and serves, each with the only value that it obeys."""

Permit = Callable[[str | None], Awaitable[None]]
"""Raises RegistryError unless the client may add a version to this subject. None: unless it may change everything."""


class SchemaBody(msgspec.Struct, rename="camel"):
    """The body of a call that brings a schema."""

    schema: str | None = None
    schema_type: str | None = None
    references: list[Reference] | None = None
    id: int | None = None
    version: int | None = None
    metadata: dict[str, Any] | None = None
    rule_set: dict[str, Any] | None = None


class Call:
    """`path` has the decoded parts of the path. They are split first, because a subject may contain a slash. A path
    that begins with `/contexts/NAME` has that part in `context`.
    """

    def __init__(self, target: str, body: bytes, permit: Permit | None = None, *, strict: bool = False) -> None:
        self.permit = permit  # None: the client may do everything
        path, _, query = target.partition("?")
        try:
            self.path = [unquote(part, errors="strict") if "%" in part else part for part in path.split("/") if part]
        except UnicodeDecodeError:
            raise RegistryError(Code.BAD_REQUEST, "The path is not UTF-8.") from None
        self.context: str | None = None  # None: the path names none
        if len(self.path) > 2 and self.path[0] == "contexts":
            self.context, self.path = context_name(self.path[1]), self.path[2:]
        self._pairs = parse_qsl(query, keep_blank_values=True) if query else []
        self.query = dict(self._pairs)
        self._body, self._strict = body, strict

    def flag(self, name: str) -> bool:
        return name in self.query and self.query[name].lower() == "true"

    def repeated(self, name: str) -> list[str]:
        return [value for key, value in self._pairs if key == name]

    def page(self, items: Sequence[T]) -> Sequence[T]:
        """Return the items that `offset` and `limit` ask for. A limit below 1 is none."""
        offset, limit = self._whole("offset", 0), self._whole("limit", -1)
        return items[max(0, offset) :][: None if limit < 1 else limit]

    def _whole(self, name: str, default: int) -> int:
        text = self.query.get(name) or str(default)
        if not re.fullmatch(r"-?[0-9]{1,10}", text):
            raise RegistryError(Code.BAD_REQUEST, f"The parameter {name} is not a whole number.")
        return int(text)

    def body(self, kind: type[T]) -> T:
        try:
            return msgspec.json.decode(self._body, type=kind)
        except msgspec.ValidationError as error:
            raise RegistryError(Code.BAD_REQUEST, f"The body does not fit this call: {error}.") from None
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise RegistryError(Code.BAD_REQUEST, f"The body is not JSON: {error}.") from None

    def candidate(self) -> tuple[Candidate, int | None, int]:
        """Return the schema of the body, the id that it asks for or None, and the version or 0."""
        body = self.body(SchemaBody)
        kind = body.schema_type or "AVRO"
        if kind not in FORMATS:
            raise invalid(f"its type is not one of {', '.join(FORMATS)}.")
        if max(body.id or 0, body.version or 0) > HIGHEST_NUMBER:
            raise invalid(f"its id or version is above {HIGHEST_NUMBER}.")
        contract = NO_CONTRACT
        if body.metadata is not None or body.rule_set is not None:
            metadata = self._field("metadata", body.metadata, Metadata, Code.INVALID_SCHEMA)
            contract = Contract(metadata, self._field("ruleSet", body.rule_set, RuleSet, Code.INVALID_SCHEMA))
        candidate = Candidate(
            cast("Kind", kind), body.schema or "", body.references or (), self.flag("normalize"), contract
        )
        return candidate, None if body.id is None or body.id < 0 else body.id, max(LATEST, body.version or 0)

    def settings(self) -> dict[str, object]:
        """Return the fields of `Config` that the body changes. If strict, a null removes a setting."""
        if len(self._body) > MAX_SCHEMA_BYTES:
            raise RegistryError(Code.INVALID_LEVEL, f"The settings have more than {MAX_SCHEMA_BYTES} bytes.")
        changed: dict[str, object] = {}
        fixed: dict[str, object] = {}
        wrong_level = RegistryError(
            Code.INVALID_LEVEL, f"Invalid compatibility level. Valid values are {', '.join(LEVELS)}."
        )
        for name, value in self.body(dict[str, Any]).items():
            if value is None and not self._strict:
                continue
            if name == "compatibility":
                changed["compatibility_level"] = level = None if value is None else str(value).upper()
                if level not in (*LEVELS, None):
                    raise wrong_level
            elif name in _SETTINGS:
                field, kind = _SETTINGS[name]
                changed[field] = self._field(
                    name, value, kind, Code.BAD_REQUEST if kind is bool else Code.INVALID_LEVEL
                )
            elif name in _FIXED_SETTINGS and self._strict:
                only = _FIXED_SETTINGS[name]
                fixed[name] = self._field(name, value, type(only), Code.BAD_REQUEST)
                if fixed[name] not in (only, None):
                    sentence = f"This registry has the setting {name} only as {msgspec.json.encode(only).decode()}."
                    raise RegistryError(Code.INVALID_LEVEL, sentence)
            elif value and not self._strict:
                sentence = f"This registry has no setting {name!r:.100}: it has compatibility, {', '.join(_SETTINGS)}."
                raise RegistryError(Code.INVALID_LEVEL, sentence)
        if not changed and not self._strict:
            raise wrong_level
        if alias := changed.get("alias"):
            new_subject(str(alias))
        return changed | {"unknown": fixed}

    def _field(self, name: str, value: object, kind: type[T], code: Code) -> T | None:
        if value is None:
            return None
        try:
            filled = {key: one for key, one in value.items() if one} if isinstance(value, dict) else value
            found = msgspec.convert(filled, kind)
            fault = next(found.faults(), "") if isinstance(found, RuleSet) else ""
        except msgspec.ValidationError as error:
            fault = f"{error!s:.300}"
        if fault:
            code = Code.INVALID_RULES if kind is RuleSet and self._strict else code
            raise RegistryError(code, f"The field {name} is not valid: {fault}.")
        return found


def context_name(text: str) -> str:
    """Return the context that a path names, with or without its dot and its colons."""
    name = text.removeprefix(":").removesuffix(":")
    if ":" in name:
        raise RegistryError(Code.BAD_REQUEST, f"The context {text!a} is not valid: its name has a colon.")
    return context_of(f":.{name.removeprefix('.')}:")


def version_number(text: str) -> int:
    """Return the version in a path, or LATEST."""
    if text.lower() in ("latest", "-1"):
        return LATEST
    if not re.fullmatch(r"[0-9]{1,10}", text) or not 1 <= int(text) <= HIGHEST_NUMBER:
        sentence = f"The specified version '{text}' is not a valid version id: give 1 to {HIGHEST_NUMBER}, or latest."
        raise RegistryError(Code.INVALID_VERSION, sentence)
    return int(text)


def new_subject(name: str) -> str:
    """Return the name if a subject may have it."""
    if re.search(r"[\x00-\x1f\x7f-\x9f]", name):
        raise RegistryError(Code.INVALID_SUBJECT, f"The subject {name!a} is not valid: it has control characters.")
    return name
