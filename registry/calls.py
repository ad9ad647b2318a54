"""Reads one call of the REST API: the parts of its path, its query and its body. Raises RegistryError."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, TypeVar, cast
from urllib.parse import parse_qsl, unquote

import msgspec

from .changes import HIGHEST_NUMBER
from .errors import Code, RegistryError
from .formats import FORMATS
from .lookup import Candidate
from .parsed_schemas import invalid
from .records import Kind, Reference
from .subjects import LATEST

T = TypeVar("T")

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
    """`path` has the decoded parts of the path. They are split first, because a subject may contain a slash."""

    def __init__(self, target: str, body: bytes, permit: Permit | None = None) -> None:
        self.permit = permit  # None: the client may do everything
        path, _, query = target.partition("?")
        try:
            self.path = [unquote(part, errors="strict") for part in path.split("/") if part]
        except UnicodeDecodeError:
            raise RegistryError(Code.BAD_REQUEST, "The path is not UTF-8.") from None
        self.query = dict(parse_qsl(query)) if query else {}
        self._body = body

    def flag(self, name: str) -> bool:
        return self.query.get(name, "").lower() == "true"

    def page(self, items: Sequence[T]) -> Sequence[T]:
        """Return the items that `offset` and `limit` ask for. A negative limit is none."""
        offset, limit = self._whole("offset", 0), self._whole("limit", -1)
        return items[max(0, offset) :][: None if limit < 0 else limit]

    def _whole(self, name: str, default: int) -> int:
        text = self.query.get(name, str(default))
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

    def candidate(self) -> tuple[Candidate, int, int]:
        """Return the schema of the body, and the id and the version that it asks for; 0 where it leaves them open."""
        body = self.body(SchemaBody)
        kind = body.schema_type or "AVRO"
        if kind not in FORMATS:
            raise invalid(f"its type is not one of {', '.join(FORMATS)}.")
        if not body.schema:
            raise invalid("the body has no schema.")
        if any((body.metadata or {}).values()) or any((body.rule_set or {}).values()):
            raise invalid("this registry keeps no metadata and no rules.")
        number, version = max(0, body.id or 0), max(0, body.version or 0)
        if max(number, version) > HIGHEST_NUMBER:
            raise invalid(f"its id or version is above {HIGHEST_NUMBER}.")
        return (
            Candidate(cast("Kind", kind), body.schema, body.references or (), self.flag("normalize")),
            number,
            version,
        )


def version_number(text: str) -> int:
    """Return the version in a path, or LATEST."""
    if text in ("latest", "-1"):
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
