"""Validates the JSON of an Avro schema, and builds its types and its normal form.

The normal form keeps all that has a meaning, also defaults, docs and unknown attributes. It has one spelling for each
name and each primitive, and sorted aliases.
"""

from __future__ import annotations

import math
import re

from ..json_text import Budget, Json, TooComplex, short, shown
from ..schema import InvalidSchema
from .encoding import TOO_LARGE, fits_as_default
from .model import NO_DEFAULT, PRIMITIVES, Field, Type

MAX_NAME = 500  # with its namespace, which each type inside repeats

# Wider than the specification: Java allows all letters, and Debezium writes a server's name into the namespace.
_NAME = re.compile(r"[^\W\d]\w*")
_FULL_NAME = re.compile(rf"(?:[^.\s]+\.)*{_NAME.pattern}")
_NAMED = ("record", "error", "enum", "fixed")
_USUAL_ORDER = ("order", "ascending")
_SHAPES = {str: "a string", list: "an array", int: "a whole number"}
_PRIMITIVE_TYPES = {kind: Type(kind) for kind in PRIMITIVES}


def parse_documents(document: Json, references: list[tuple[str, Json]]) -> tuple[Type, Json]:
    """Return the type and the normal form of a schema, which may use the named types of the references."""
    parser = _Parser()
    for name, other in references:
        parser.parse(other, f"the reference `{short(name)}`")
    return parser.parse(document, "the schema")


class _Parser:
    def __init__(self) -> None:
        self._named: dict[str, Type] = {}
        self._definitions: dict[str, Json] = {}  # the normal form of each named type
        self._own: set[str] = set()  # the names that the current document defines
        self._defaults: list[tuple[Field, str]] = []  # checked last, when recursive types are whole
        self._budget = Budget()

    def parse(self, document: Json, place: str) -> tuple[Type, Json]:
        self._own.clear()
        self._defaults.clear()
        parsed = self._type(document, "", place)
        for field, where in self._defaults:
            try:
                if not fits_as_default(field.type, field.default, self._budget):
                    field.default, field.has_wrong_default = NO_DEFAULT, True
            except (TooComplex, RecursionError):
                raise InvalidSchema(f"{where} has a wrong default: {TOO_LARGE}") from None
        return parsed

    def _type(self, given: Json, namespace: str, place: str) -> tuple[Type, Json]:
        if isinstance(given, list):
            return self._union(given, namespace, place)
        if isinstance(given, str):
            found = self._known(given, namespace, place)
            return found, _relative(found.label, namespace)
        if not isinstance(given, dict):
            raise InvalidSchema(f"{place} has {shown(given)} as a type, expected a name, an object or an array")
        kind = _attribute(given, "type", str, place)
        if kind in _NAMED:
            return self._definition(given, namespace, place)
        if kind in ("array", "map"):
            key = "items" if kind == "array" else "values"
            element, normal = self._type(_attribute(given, key, object, place), namespace, place)
            return Type(kind, parts=[element]), {**given, key: normal}
        found = self._known(kind, namespace, place)
        if kind == "bytes":
            found = Type(kind, decimal=_decimal(given, math.inf))
        label = _relative(found.label, namespace)
        return found, label if len(given) == 1 else {**given, "type": label}

    def _known(self, name: str, namespace: str, place: str) -> Type:
        found = _PRIMITIVE_TYPES.get(name) or self._named.get(_qualified(name, namespace)) or self._named.get(name)
        if found is None:
            raise InvalidSchema(f"{place} has the type `{short(name)}`, which is not defined before or in a reference")
        return found

    def _union(self, given: list[Json], namespace: str, place: str) -> tuple[Type, Json]:
        union, normals = Type("union"), []
        for position, branch in enumerate(given):
            if isinstance(branch, list):
                raise InvalidSchema(f"{place} has a union directly inside a union")
            part, normal = self._type(branch, namespace, place)
            if union.positions.setdefault(part.label, position) != position:
                raise InvalidSchema(f"{place} has a union with `{part.label}` twice")
            union.parts.append(part)
            normals.append(normal)
        return union, normals

    def _definition(self, given: dict[str, Json], outer: str, place: str) -> tuple[Type, Json]:
        stated = outer if given.get("namespace") is None else _attribute(given, "namespace", str, place)
        name = _qualified(_attribute(given, "name", str, place), stated)
        namespace, _, simple = name.rpartition(".")
        _check_name(name, place, dotted=True)
        if simple in PRIMITIVES:
            raise InvalidSchema(f"{place} defines `{name}`, which is the name of a primitive type")
        if name in self._own:
            raise InvalidSchema(f"{place} defines `{name}` a second time; use only its name there")
        self._own.add(name)
        kind = "record" if given["type"] == "error" else given["type"]
        place = f"the {kind} `{name}`"
        split = [alias.rpartition(".") for alias in _aliases(given, place)]
        aliases = frozenset((space if dot else namespace, alias) for space, dot, alias in split)
        defined = self._named[name] = Type(kind, name, aliases)
        normal = {key: value for key, value in given.items() if key not in ("namespace", "aliases")} | {"name": simple}
        if aliases:
            normal["aliases"] = sorted(alias if space == namespace else f"{space}.{alias}" for space, alias in aliases)
        if kind == "record":
            normal["fields"] = [
                self._field(field, defined, place) for field in _attribute(given, "fields", list, place)
            ]
        elif kind == "enum":
            _fill_enum(defined, given, place)
        else:
            _fill_fixed(defined, given, place)
        if self._definitions.setdefault(name, normal) != normal:
            raise InvalidSchema(f"{place} is defined differently in a reference")
        return defined, normal if namespace == outer else normal | {"namespace": namespace}

    def _field(self, given: Json, record: Type, place: str) -> Json:
        if not isinstance(given, dict):
            raise InvalidSchema(f"{place} has {shown(given)} as a field, expected an object")
        name = _attribute(given, "name", str, f"a field of {place}")
        _check_name(name, place)
        if name in record.fields:
            raise InvalidSchema(f"{place} has the field `{name}` twice")
        namespace, _, simple = record.name.rpartition(".")
        place = f"the field `{short(f'{simple}.{name}')}`"
        if str(given.get("order", "ignore")).lower() not in ("ascending", "descending", "ignore"):
            raise InvalidSchema(f"{place} has an `order` that is not ascending, descending or ignore")
        parsed, normal = self._type(_attribute(given, "type", object, place), namespace, place)
        field = record.fields[name] = Field(parsed, given.get("default", NO_DEFAULT), _aliases(given, place))
        if field.default is not NO_DEFAULT:
            self._defaults.append((field, place))
        rest = {key: value for key, value in given.items() if key != "aliases" and (key, value) != _USUAL_ORDER}
        return rest | {"type": normal} | ({"aliases": sorted(set(field.aliases))} if field.aliases else {})


def _fill_enum(enum: Type, given: dict[str, Json], place: str) -> None:
    enum.symbols = _attribute(given, "symbols", list, place)
    for position, symbol in enumerate(enum.symbols):
        _check_name(symbol, place)
        if enum.positions.setdefault(symbol, position) != position:
            raise InvalidSchema(f"{place} has the symbol `{symbol}` twice")
    enum.has_default = given.get("default") is not None
    if enum.has_default and given["default"] not in enum.symbols:
        raise InvalidSchema(f"{place} has the default {shown(given['default'])}, which is not one of its symbols")


def _fill_fixed(fixed: Type, given: dict[str, Json], place: str) -> None:
    fixed.size = _attribute(given, "size", int, place)
    if isinstance(fixed.size, bool) or not 0 <= fixed.size < 1 << 31:
        raise InvalidSchema(f"{place} has the size {shown(fixed.size)}, expected a number of bytes")
    fixed.decimal = _decimal(given, (8 * fixed.size - 1) * math.log10(2))


def _decimal(given: dict[str, Json], digits: float) -> tuple[int, int] | None:
    """Return the precision and scale of a decimal. The specification says to ignore a logical type that is invalid."""
    precision, scale = given.get("precision"), given.get("scale", 0)
    if given.get("logicalType") != "decimal" or type(precision) is not int or type(scale) is not int:
        return None
    return (precision, scale) if 0 <= scale <= precision and 0 < precision <= min(digits, 1 << 31) else None


def _attribute(given: dict[str, Json], key: str, shape: type, place: str) -> Json:
    if key not in given:
        raise InvalidSchema(f"{place} has no `{key}`")
    if not isinstance(given[key], shape):
        raise InvalidSchema(f"{place} has {shown(given[key])} as `{key}`, expected {_SHAPES[shape]}")
    return given[key]


def _aliases(given: dict[str, Json], place: str) -> list[str]:
    """An alias may be any string, so that a schema can correct an invalid name."""
    aliases: list[str] = _attribute(given, "aliases", list, place) if "aliases" in given else []
    if not all(isinstance(alias, str) for alias in aliases):
        raise InvalidSchema(f"{place} has an alias that is not a string")
    return aliases


def _check_name(name: object, place: str, *, dotted: bool = False) -> None:
    if isinstance(name, str) and len(name) > MAX_NAME:
        raise InvalidSchema(f"{place} has a name of more than {MAX_NAME} characters")
    if not isinstance(name, str) or not (_FULL_NAME if dotted else _NAME).fullmatch(name):
        raise InvalidSchema(f"{place} has the name {shown(name)}, expected letters, digits and _, and no digit first")


def _relative(name: str, namespace: str) -> str:
    space, _, simple = name.rpartition(".")
    return simple if space == namespace else name


def _qualified(name: str, namespace: str) -> str:
    return name if "." in name or not namespace else f"{namespace}.{name}"
