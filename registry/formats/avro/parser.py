"""Validates the JSON of an Avro schema, and builds its types.

It accepts what Avro's Java library accepts with its checks of namespaces and defaults turned off. A failure of these
checks becomes the objection, since Confluent's registry turns them on for a new schema.
"""

from __future__ import annotations

import math
import re
from typing import NamedTuple

from ..json_text import Budget, Json, TooComplex, short, shown
from ..schema import InvalidSchema
from .encoding import BITS, FLOATS, NOT_FINITE, NUMERAL, TOO_LARGE, fits_as_default
from .model import NO_DEFAULT, PRIMITIVES, Field, Type
from .printer import same_definition

MAX_NAME = 500  # with its namespace, which each type inside repeats

# Wider than the specification: Java allows all letters, and Debezium writes a server's name into the namespace.
_NAME = re.compile(r"[^\W\d]\w*")
_FULL_NAME = re.compile(rf"(?:[^.\s]+\.)*{_NAME.pattern}")
_STRICT_NAME = re.compile(r"(?:[A-Za-z_]\w*\.)*[A-Za-z_]\w*", re.ASCII)
_NAMED = ("record", "error", "enum", "fixed")
_OF_TYPES = frozenset(("type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"))
_OF_FIELDS = frozenset(("name", "type", "doc", "default", "order", "aliases"))
_SHAPES = {str: "a string", list: "an array", int: "a whole number"}
_JAVAS_SHAPES: dict[str, tuple[type, ...]] = {
    "null": (type(None),),
    "boolean": (bool,),
    "array": (list,),
    "map": (dict,),
    "record": (dict,),
    **dict.fromkeys(FLOATS, (int, float)),
}
_PRIMITIVE_TYPES = {kind: Type(kind) for kind in PRIMITIVES}


class Parsed(NamedTuple):
    root: Type
    referenced: list[Type]  # the named types that the references define
    objection: str
    is_reordered: bool  # a type is used before its definition
    is_repetitive: bool  # the schema itself defines a type twice


def parse_documents(document: Json, references: list[tuple[str, Json]]) -> Parsed:
    parser = _Parser()
    for name, other in references:
        parser.parse(other, f"the reference `{short(name)}`")
    referenced = list(parser.named.values())
    root = parser.parse(document, "the schema")
    repeated = {one.name for one in parser.repeated} - {one.name for one in referenced}
    return Parsed(root, referenced, parser.objection, parser.is_reordered, bool(repeated))


class _Parser:
    def __init__(self) -> None:
        self.named: dict[str, Type] = {}
        self.objection = ""
        self.is_reordered = False
        self._awaited: dict[str, tuple[Type, str]] = {}  # used and not yet defined, each with its refusal
        self.repeated: list[Type] = []  # second definitions; checked last, when recursive types are whole
        self._defaults: list[tuple[Field, str]] = []  # likewise
        self._budget, self._javas_budget = Budget(), Budget()

    def parse(self, document: Json, place: str) -> Type:
        self.repeated.clear()
        self._defaults.clear()
        parsed = self._type(document, "", place)
        for _, refusal in self._awaited.values():
            raise InvalidSchema(refusal)
        for again in self.repeated:
            if not same_definition(self.named[again.name], again):
                raise InvalidSchema(f"{place} defines `{again.name}` a second time, but it was defined differently")
        for field, where in self._defaults:
            self._check_default(field, where)
        return parsed

    def _check_default(self, field: Field, place: str) -> None:
        try:
            if not self.objection and not _java_takes_default(field, self._javas_budget):
                self.objection = f"{place} has the default {shown(field.default)}, expected {field.type}"
        except (TooComplex, RecursionError):
            self.objection = f"{place} has a wrong default: {TOO_LARGE}"
        try:
            if not fits_as_default(field.type, field.default, self._budget):
                field.default = NO_DEFAULT
        except (TooComplex, RecursionError):
            raise InvalidSchema(f"{place} has a wrong default: {TOO_LARGE}") from None

    def _type(self, given: Json, namespace: str, place: str) -> Type:
        if isinstance(given, list):
            return self._union(given, namespace, place)
        if isinstance(given, str):
            return self._known(given, namespace, place)
        if not isinstance(given, dict):
            raise InvalidSchema(f"{place} has {shown(given)} as a type, expected a name, an object or an array")
        kind = _attribute(given, "type", str, place)
        if kind in _NAMED:
            return self._definition(given, namespace, place)
        if kind not in ("array", "map", *PRIMITIVES):
            return self._known(kind, namespace, place)
        parsed = Type(kind, properties=_without(given, _OF_TYPES))
        if kind in ("array", "map"):
            element = _attribute(given, "items" if kind == "array" else "values", object, place)
            parsed.parts.append(self._type(element, namespace, place))
        elif kind == "bytes":
            parsed.decimal = _decimal(given, math.inf)
        return parsed

    def _known(self, name: str, namespace: str, place: str) -> Type:
        full = _qualified(name, namespace)
        if found := _PRIMITIVE_TYPES.get(name) or self.named.get(full) or self.named.get(name):
            return found
        refusal = f"{place} has the type `{short(name)}`, which neither the schema nor a reference defines"
        if not name or len(full) > MAX_NAME:
            raise InvalidSchema(refusal)
        self.is_reordered = True
        return self._awaited.setdefault(full, (Type("record", full), refusal))[0]

    def _union(self, given: list[Json], namespace: str, place: str) -> Type:
        union = Type("union")
        for position, branch in enumerate(given):
            if isinstance(branch, list):
                raise InvalidSchema(f"{place} has a union directly inside a union")
            part = self._type(branch, namespace, place)
            if union.positions.setdefault(part.label, position) != position:
                raise InvalidSchema(f"{place} has a union with `{short(part.label)}` twice")
            union.parts.append(part)
        return union

    def _definition(self, given: dict[str, Json], outer: str, place: str) -> Type:
        stated = outer if given.get("namespace") is None else _attribute(given, "namespace", str, place)
        name = _qualified(_attribute(given, "name", str, place), stated)
        self._check_name(name, place, dotted=True)
        if name in PRIMITIVES:
            raise InvalidSchema(f"{place} defines `{name}`, which is the name of a primitive type")
        defined = self._awaited.pop(name)[0] if name in self._awaited else Type("record", name)
        if self.named.setdefault(name, defined) is not defined:
            self.repeated.append(defined)
        defined.is_error = given["type"] == "error"
        defined.kind = "record" if defined.is_error else given["type"]
        defined.doc = given["doc"] if isinstance(given.get("doc"), str) else None
        defined.properties = _without(given, _OF_TYPES)
        place, namespace = f"the {defined}", name.rpartition(".")[0]
        for space, dot, alias in (alias.rpartition(".") for alias in _aliases(given, place)):
            self._object_to_name(alias, place)
            defined.aliases[space if dot else namespace, alias] = None
        if defined.kind == "record":
            for field in _attribute(given, "fields", list, place):
                self._field(field, defined, place)
        elif defined.kind == "enum":
            self._fill_enum(defined, given, place)
        else:
            _fill_fixed(defined, given, place)
        return self.named[name]

    def _field(self, given: Json, record: Type, place: str) -> None:
        if not isinstance(given, dict):
            raise InvalidSchema(f"{place} has {shown(given)} as a field, expected an object")
        name = _attribute(given, "name", str, f"a field of {place}")
        self._check_name(name, place)
        if name in record.fields:
            raise InvalidSchema(f"{place} has the field `{name}` twice")
        namespace, _, simple = record.name.rpartition(".")
        place = f"the field `{short(f'{simple}.{name}')}`"
        order = str(given.get("order", "ascending")).lower()
        if order not in ("ascending", "descending", "ignore"):
            raise InvalidSchema(f"{place} has an `order` that is not ascending, descending or ignore")
        parsed = self._type(_attribute(given, "type", object, place), namespace, place)
        default: Json = given.get("default", NO_DEFAULT)
        is_quoted = parsed.kind in FLOATS and isinstance(default, str) and NUMERAL.fullmatch(default)
        if is_quoted and math.isfinite(float(default)):
            default = float(default)
        stated: Json = {"doc": given["doc"]} if isinstance(given.get("doc"), str) else {}
        field = record.fields[name] = Field(
            parsed, default, _aliases(given, place), stated, _without(given, _OF_FIELDS)
        )
        if default is not NO_DEFAULT:
            stated["default"] = default
            self._defaults.append((field, place))
        if order != "ascending":
            stated["order"] = order

    def _fill_enum(self, enum: Type, given: dict[str, Json], place: str) -> None:
        enum.symbols = _attribute(given, "symbols", list, place)
        for position, symbol in enumerate(enum.symbols):
            self._check_name(symbol, place)
            if enum.positions.setdefault(symbol, position) != position:
                raise InvalidSchema(f"{place} has the symbol `{symbol}` twice")
        enum.default = enum.properties.pop("default", None)
        if enum.default is not None and enum.default not in enum.symbols:
            raise InvalidSchema(f"{place} has the default {shown(enum.default)}, which is not one of its symbols")

    def _check_name(self, name: object, place: str, *, dotted: bool = False) -> None:
        if isinstance(name, str) and len(name) > MAX_NAME:
            raise InvalidSchema(f"{place} has a name of more than {MAX_NAME} characters")
        if not isinstance(name, str) or not (_FULL_NAME if dotted else _NAME).fullmatch(name):
            raise InvalidSchema(
                f"{place} has the name {shown(name)}, expected letters, digits and _, and no digit first"
            )
        self._object_to_name(name, place)

    def _object_to_name(self, name: str, place: str) -> None:
        if not self.objection and not _STRICT_NAME.fullmatch(name):
            self.objection = f"{place} has the name {shown(name)}, expected A-Z, a-z, digits and _, and no digit first"


def _java_takes_default(field: Field, budget: Budget) -> bool:
    budget.spend()
    if "default" not in field.stated:
        return False
    default = field.stated["default"]
    return (field.type.kind in FLOATS and default in NOT_FINITE) or _java_takes(field.type, default, budget)


def _java_takes(expected: Type, value: Json, budget: Budget) -> bool:
    """Java checks less than a reader needs: any string passes as a symbol, or as the bytes of a fixed."""
    budget.spend()
    kind = expected.kind
    if kind == "union":
        return any(_java_takes(part, value, budget) for part in expected.parts)
    if kind in BITS:
        return type(value) is int and max(value, ~value).bit_length() < BITS[kind]
    if type(value) not in _JAVAS_SHAPES.get(kind, (str,)):
        return False
    if kind in ("array", "map"):
        return all(_java_takes(expected.parts[0], one, budget) for one in (value.values() if kind == "map" else value))
    return all(
        _java_takes(field.type, value[name], budget) if name in value else _java_takes_default(field, budget)
        for name, field in expected.fields.items()
    )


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
    return list(dict.fromkeys(aliases))


def _without(given: dict[str, Json], keys: frozenset[str]) -> dict[str, Json]:
    return {key: value for key, value in given.items() if key not in keys}


def _qualified(name: str, namespace: str) -> str:
    return name if "." in name or not namespace else f"{namespace}.{name}"
