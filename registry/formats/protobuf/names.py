"""Resolves the names in the tree of a .proto text, as Confluent's registry does.

A file sees the types of all references and of all well-known files, also without an import. From the names follow the
normal form of a file, and a repaired file that protoc accepts.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache

from google.protobuf import descriptor_pb2 as pb
from google.protobuf.message import Message

from ..json_text import MAX_NESTING, MAX_STEPS, Budget, TooComplex, short
from ..schema import InvalidSchema
from .compiler import ROOT
from .syntax import Element, Option, Value, read_file
from .well_known import CONFLUENT_TEXTS, well_known_texts

SCALARS = frozenset(name.removeprefix("TYPE_").lower() for name in pb.FieldDescriptorProto.Type.keys())  # noqa: SIM118
SCALARS -= {"message", "enum", "group"}
_OPTIONS: dict[str, type[Message]] = {
    "file": pb.FileOptions,
    "message": pb.MessageOptions,
    "field": pb.FieldOptions,
    "oneof": pb.OneofOptions,
    "enum": pb.EnumOptions,
    "value": pb.EnumValueOptions,
    "service": pb.ServiceOptions,
    "rpc": pb.MethodOptions,
    "extensions": pb.ExtensionRangeOptions,
}
_TYPES = ("message", "enum")


@dataclass(eq=False, slots=True)
class Symbol:
    """A package, a type, or an extension. Symbols form a tree, so that a long name is not repeated in its members."""

    name: str = ""
    parent: Symbol | None = None  # None above all packages
    element: Element | None = None  # None for a package
    path: str = ""  # of the file that defines it
    children: dict[str, Symbol] = field(default_factory=dict)

    def outwards(self) -> Iterator[Symbol]:
        symbol: Symbol | None = self
        while symbol is not None:
            yield symbol
            symbol = symbol.parent

    def full_name(self, *, package: bool = True) -> str:
        return ".".join(reversed([one.name for one in self.outwards() if one.parent and (package or one.element)]))

    def child(self, name: str) -> Symbol:
        return self.children.get(name) or self.children.setdefault(name, Symbol(name, self))


class Names:
    """The names of some files, by the paths of their imports. If two files define a name, the later one counts."""

    def __init__(self, files: Mapping[str, Element]) -> None:
        self.files = files
        self._top = Symbol()
        self.packages: dict[str, Symbol] = {}
        for path, file in files.items():
            package = self._top
            if file.name.count(".") > MAX_NESTING:
                raise InvalidSchema(f"the package is nested more than {MAX_NESTING} deep")
            for part in filter(None, file.name.split(".")):
                package = package.child(part)
            self.packages[path] = package
            self._define(file, package, path)

    def _define(self, owner: Element, scope: Symbol, path: str) -> None:
        extensions = [member for extend in owner.of("extend") for member in extend.members]
        for element in (*extensions, *owner.of(*_TYPES)):
            if owner.kind == "file" and element.name in scope.children and scope.children[element.name].path == path:
                raise InvalidSchema(f"`{short(element.name)}` is defined twice")
            symbol = scope.children[element.name] = Symbol(element.name, scope, element, path)
            self._define(element, symbol, path)

    def find(self, name: str, scope: Symbol, budget: Budget, kinds: tuple[str, ...] = _TYPES) -> Symbol | None:
        parts = name.removeprefix(".").split(".")
        for start in [self._top] if name.startswith(".") else scope.outwards():
            symbol: Symbol | None = start
            for part in parts:
                budget.spend()
                if not (symbol := symbol and symbol.children.get(part)):
                    break
            if symbol and symbol.element and symbol.element.kind in kinds:
                return symbol
        if name in SCALARS or self is (known := _well_known()):
            return None
        nearest = known._top
        for outer in reversed([one for one in scope.outwards() if one.parent]):
            if outer.name not in nearest.children:
                break
            nearest = nearest.children[outer.name]
        return known.find(name, nearest, budget, kinds)


@cache
def _well_known() -> Names:
    files = {}
    for path, text in {
        **{path: file.read_text() for path, file in well_known_texts().items()},
        **CONFLUENT_TEXTS,
    }.items():
        with suppress(InvalidSchema):  # a file of an edition, which Confluent does not know
            files[path] = read_file(text)
    return Names(files)


class Rewriter:
    """Makes changed copies of files."""

    def __init__(self, names: Names) -> None:
        self._names = names
        self._importable = {ROOT, *names.files, *well_known_texts(), *CONFLUENT_TEXTS}
        self._budget = Budget(4 * MAX_STEPS)
        self._needed: dict[str, None] = {}  # the paths of the files whose names are used
        self._has_dropped = False

    def normalized(self) -> Element:
        """Return the schema with full names, and with all lists sorted whose order means nothing."""
        file = self._rewritten(ROOT, normalize=True)
        return replace(file, label="" if file.label == "proto2" else file.label)

    def repaired(self, path: str) -> Element | None:
        """Add the imports that a file needs, and drop unknown imports and options. Return None if nothing changes."""
        self._needed, self._has_dropped = {}, False
        file = self._rewritten(path, normalize=False)
        kept = [one for one in file.members if one.kind != "import" or one.name in self._importable]
        imported = {path, *(one.name for one in file.of("import"))}
        added = [Element("import", other) for other in self._needed if other not in imported]
        is_changed = self._has_dropped or added or len(kept) < len(file.members)
        return replace(file, members=kept + added) if is_changed else None

    def _rewritten(self, path: str, *, normalize: bool) -> Element:
        try:
            return self._copy(self._names.files[path], self._names.packages[path], normalize)
        except TooComplex:
            raise InvalidSchema("the schema is too complex: its names are too long or nested too deeply") from None

    def _copy(self, element: Element, scope: Symbol, normalize: bool) -> Element:
        if element.kind == "message":
            scope = scope.children.get(element.name, scope)
        found = [self._type(name, scope, element) for name in element.types]
        members = [self._copy(member, scope, normalize) for member in element.members]
        known = [option for option in element.options if self._is_known(option, scope, element.kind)]
        self._has_dropped |= len(known) < len(element.options)
        if not normalize:
            return replace(element, options=known, members=members)
        label, types = element.label, element.types
        if len(found) == 1 and found[0] and (entry := entry_types(found[0])):
            label, types, found = "", entry, [self._type(name, found[0], element) for name in entry]
        types = tuple(self._in_full(name, symbol) for name, symbol in zip(types, found, strict=True))
        options = [(name.replace("(.", "("), _sorted(value)) for name, value in element.options]
        options.sort(key=lambda option: option[0])
        members = sorted((one for one in members if not one.is_map_entry), key=_position)
        return replace(element, label=label, types=types, options=options, members=members)

    def _in_full(self, name: str, symbol: Symbol | None) -> str:
        full = f"{'stream ' * name.startswith('stream ')}.{symbol.full_name()}" if symbol else name
        self._budget.spend(len(full) // 8)
        return full

    def _type(self, name: str, scope: Symbol, user: Element) -> Symbol | None:
        if name in SCALARS:
            return None
        symbol = self._find(name.removeprefix("stream "), scope, _TYPES)
        if symbol is None and (user.kind, len(user.types)) != ("field", 2):  # Confluent does not check maps
            raise InvalidSchema(f"`{short(user.name or user.kind)}` has the type `{short(name)}`, which is not defined")
        return symbol

    def _is_known(self, option: Option, scope: Symbol, kind: str) -> bool:
        name = option[0]
        if name.startswith("("):
            return self._find(name[1 : name.index(")")], scope, ("field",)) is not None
        built_in = name.partition(".")[0] in _OPTIONS[kind].DESCRIPTOR.fields_by_name if kind in _OPTIONS else False
        return built_in or (kind == "field" and name in ("default", "json_name"))

    def _find(self, name: str, scope: Symbol, kinds: tuple[str, ...]) -> Symbol | None:
        if symbol := self._names.find(name, scope, self._budget, kinds):
            self._needed[symbol.path] = None
        return symbol


def entry_types(symbol: Symbol) -> tuple[str, ...]:
    """Return the types of the key and the value if the symbol is the entry of a map."""
    if not (symbol.element and symbol.element.is_map_entry):
        return ()
    types = {member.name: member.types[0] for member in symbol.element.members[:2] if member.kind == "field"}
    return (types["key"], types["value"]) if types.keys() == {"key", "value"} else ()


def _position(member: Element) -> tuple[int, str]:
    """Messages stay in their order, since a record names its message by its position."""
    if member.kind == "oneof":
        return min((inner.number for inner in member.members), default=0), ""
    return member.number, member.name if member.kind in ("import", "value", "reserved", "extensions") else ""


def _sorted(value: Value) -> Value:
    if isinstance(value, dict):
        return {key: _sorted(value[key]) for key in sorted(value) if value[key] != []}
    if isinstance(value, list):
        return _sorted(value[0]) if len(value) == 1 else [_sorted(inner) for inner in value]
    return value
