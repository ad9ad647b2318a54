"""Prints the types of a schema in the spelling of Avro's Java library, and computes the identity of a schema.

The spelling has one order of the attributes that Avro knows, and the shortest form of each name and primitive. A named
type is defined where it is first used.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ..json_text import Json, digest, dump
from ..schema import InvalidSchema
from .model import PRIMITIVES, Field, Type

_KINDS = frozenset((*PRIMITIVES, "record", "enum", "array", "map", "union", "fixed"))
_LOGICAL_FIRST = {"logicalType": 0, "precision": 1, "scale": 2}


def print_schema(root: Type, elsewhere: Iterable[Type] = (), *, normalize: bool = False) -> str:
    """The types in `elsewhere` are only named, since a reference defines them."""
    defined = set(elsewhere)

    def named(inner: Type, outer: str) -> Json:
        if inner in defined:
            namespace, _, simple = inner.name.rpartition(".")
            return simple if namespace == outer and simple not in _KINDS else inner.name
        defined.add(inner)
        return printer.definition(inner, outer)

    printer = _Printer(named, sort=normalize, fractions=normalize)
    try:
        return dump(printer.type(root, ""))
    except RecursionError:
        raise InvalidSchema("the schema is nested too deeply if each type is defined at its first use") from None


def identity_of(root: Type) -> str:
    """Number the named types in the order of their first use, so that the place of a definition does not count."""
    numbers: dict[Type, int] = {}
    waiting: list[Type] = []

    def named(inner: Type, outer: str) -> int:
        if inner not in numbers:
            numbers[inner] = len(waiting)
            waiting.append(inner)
        return numbers[inner]

    printer = _Printer(named, sort=True)
    parts = [printer.type(root, "")]
    parts += [printer.definition(inner, "") for inner in waiting]  # grows meanwhile
    return digest(dump(parts))


def same_definition(one: Type, other: Type) -> bool:
    """Whether a name may be defined in both ways. As in Java, docs and aliases may differ."""

    def essence(defined: Type) -> str:
        printed = _Printer(lambda inner, _: id(inner), sort=True).definition(defined, "")
        for part in (printed, *printed.get("fields", ())):
            part.pop("doc", None)
            part.pop("aliases", None)
        return dump(printed)

    return essence(one) == essence(other)


class _Printer:
    def __init__(self, named: Callable[[Type, str], Json], *, sort: bool, fractions: bool = False) -> None:
        self._named = named  # gets a named type and the namespace around it
        self._sort = sort  # aliases, and the keys of properties and defaults
        self._fractions = fractions  # the default 0 of a double becomes 0.0

    def type(self, given: Type, outer: str) -> Json:
        if given.name:
            return self._named(given, outer)
        parts = [self.type(part, outer) for part in given.parts]
        if given.kind == "union":
            return parts
        if not parts and not given.properties:
            return given.kind
        element = {"items" if given.kind == "array" else "values": parts[0]} if parts else {}
        return {"type": given.kind, **element, **self._value(given.properties)}

    def definition(self, given: Type, outer: str) -> Json:
        namespace, _, simple = given.name.rpartition(".")
        printed: Json = {"type": "error" if given.is_error else given.kind, "name": simple}
        if namespace != outer:
            printed["namespace"] = namespace
        if given.doc is not None:
            printed["doc"] = given.doc
        if given.kind == "record":
            printed["fields"] = [self._field(name, field, namespace) for name, field in given.fields.items()]
        elif given.kind == "enum":
            printed["symbols"] = given.symbols
            if given.default is not None:
                printed["default"] = given.default
        else:
            printed["size"] = given.size
        aliases = [alias if space == namespace else f"{space}.{alias}" for space, alias in given.aliases]
        return printed | self._value(given.properties) | self._aliases(aliases)

    def _field(self, name: str, field: Field, namespace: str) -> Json:
        printed = {"name": name, "type": self.type(field.type, namespace)}
        printed |= {key: self._value(value) for key, value in field.stated.items()}
        if self._fractions and field.type.kind in ("float", "double") and type(field.default) is int:
            printed["default"] = float(field.default)
        return printed | self._aliases(field.aliases) | self._value(field.properties)

    def _aliases(self, aliases: list[str]) -> Json:
        return {"aliases": sorted(aliases) if self._sort else aliases} if aliases else {}

    def _value(self, value: Json) -> Json:
        if self._sort and isinstance(value, dict):
            keys = sorted(value, key=lambda key: (_LOGICAL_FIRST.get(key, 3), key))
            return {key: self._value(value[key]) for key in keys}
        return [self._value(inner) for inner in value] if self._sort and isinstance(value, list) else value
