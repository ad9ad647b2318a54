"""The keywords of JSON Schema: the drafts that know each, and the shape of its value."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from ..json_text import Json
from .model import TYPES

ANY_DRAFT = 0  # without `$schema`, as pydantic writes: the keywords of all drafts count

_DRAFT = re.compile(r"https?://json-schema\.org/draft[-/](04|06|07|2019|2020)(-09|-12)?/schema#?")


class Shape(NamedTuple):
    name: str
    fits: Callable[[Json], bool]


def _is_schema(value: Json) -> bool:
    return isinstance(value, dict | bool)


def _is_number(value: Json) -> bool:
    return type(value) in (int, float)


def _are_names(value: Json) -> bool:
    return isinstance(value, list) and all(isinstance(name, str) for name in value) and len(set(value)) == len(value)


def _are_types(value: Json) -> bool:
    return value in TYPES or (_are_names(value) and bool(value) and all(name in TYPES for name in value))


def _object_of(name: str, fits: Callable[[Json], bool]) -> Shape:
    return Shape(f"an object of {name}", lambda value: isinstance(value, dict) and all(map(fits, value.values())))


SCHEMA = Shape("a schema", _is_schema)
SCHEMAS = Shape("an array of schemas", lambda value: isinstance(value, list) and bool(value))
NAMED_SCHEMAS = Shape("an object of schemas", lambda value: isinstance(value, dict))
_TEXT = Shape("a string", lambda value: isinstance(value, str))
_FLAG = Shape("true or false", lambda value: isinstance(value, bool))
_NUMBER = Shape("a number", _is_number)
_COUNT = Shape("a whole number from 0", lambda value: _is_number(value) and value >= 0 and value % 1 == 0)

REFERENCES = ("$ref", "$recursiveRef", "$dynamicRef")
ANNOTATIONS = ("title", "description", "format", "$schema", "$anchor", "$dynamicAnchor")

_SINCE_4 = {
    **dict.fromkeys(("$ref", "pattern", *ANNOTATIONS), _TEXT),
    **dict.fromkeys(("minimum", "maximum"), _NUMBER),
    **dict.fromkeys(("minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties"), _COUNT),
    **dict.fromkeys(("not", "additionalProperties", "additionalItems"), SCHEMA),
    **dict.fromkeys(("allOf", "anyOf", "oneOf"), SCHEMAS),
    **dict.fromkeys(("properties", "patternProperties", "definitions", "$defs"), NAMED_SCHEMAS),
    "type": Shape(f"one or several of {', '.join(TYPES)}", _are_types),
    "enum": Shape("an array", lambda value: isinstance(value, list)),
    "multipleOf": Shape("a number above 0", lambda value: _is_number(value) and value > 0),
    "uniqueItems": _FLAG,
    "required": Shape("an array of different strings", _are_names),
    "items": Shape("a schema or an array of schemas", lambda value: _is_schema(value) or SCHEMAS.fits(value)),
    "dependencies": _object_of("schemas or arrays of strings", lambda value: _is_schema(value) or _are_names(value)),
}
_EXCLUSIVE = ("exclusiveMinimum", "exclusiveMaximum")
_SINCE_6 = _SINCE_4 | {
    **dict.fromkeys(_EXCLUSIVE, _NUMBER),
    **dict.fromkeys(("contains", "propertyNames"), SCHEMA),
    "const": Shape("a value", lambda value: True),
    "$id": _TEXT,
}
_SINCE_7 = _SINCE_6 | dict.fromkeys(("if", "then", "else"), SCHEMA)
_SINCE_2019 = _SINCE_7 | {
    **dict.fromkeys(REFERENCES, _TEXT),
    **dict.fromkeys(("minContains", "maxContains"), _COUNT),
    **dict.fromkeys(("unevaluatedItems", "unevaluatedProperties"), SCHEMA),
    "dependentSchemas": NAMED_SCHEMAS,
    "dependentRequired": _object_of("arrays of strings", _are_names),
}
KEYWORDS: dict[int, dict[str, Shape]] = {
    4: _SINCE_4 | dict.fromkeys(_EXCLUSIVE, _FLAG) | {"id": _TEXT},
    6: _SINCE_6,
    7: _SINCE_7,
    2019: _SINCE_2019,
    2020: _SINCE_2019 | {"prefixItems": SCHEMAS, "items": SCHEMA},
    ANY_DRAFT: _SINCE_2019
    | {"prefixItems": SCHEMAS}
    | dict.fromkeys(_EXCLUSIVE, Shape("a number", lambda value: isinstance(value, int | float))),
}


def is_tolerated(shape: Shape, value: Json) -> bool:
    """Whether Confluent's registry takes a value that lacks its shape: an empty array, or one with a name twice."""
    if not isinstance(value, list) or not all(isinstance(name, str) for name in value):
        return False
    return shape.fits(list(set(value)) if value else [{}])


def draft_of(document: Json) -> int:
    named = _DRAFT.fullmatch(str(document.get("$schema"))) if isinstance(document, dict) else None
    return int(named[1]) if named else ANY_DRAFT
