"""Judges a change of a Protobuf schema by the rules of Confluent's registry, which compares what is written.

These rules differ from those in compatibility.py. Oneofs match by their names. A label counts only if both sides have
one. Groups and extensions are ignored, and so is the type of a field that moves into or out of a oneof.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import NamedTuple

from ..json_text import MAX_STEPS, PROBLEMS_TOLD, TOO_COMPLEX, Budget, TooComplex, problem, short
from .compatibility import ENCODINGS
from .compiler import ROOT
from .names import SCALARS, Names, Symbol, entry_types
from .syntax import Element


class _Type(NamedTuple):
    kind: str  # scalar, map or message
    name: str  # the encoding of a scalar, or the name of a message without its package
    symbol: Symbol | None = None  # of a message that is defined
    parts: tuple[_Type, ...] = ()  # of a map


def objections_reading(reader: Names, writer: Names) -> list[str]:
    try:
        return list(islice(_Comparison(reader, writer).objections(), PROBLEMS_TOLD))
    except TooComplex:
        return [TOO_COMPLEX]


class _Comparison:
    def __init__(self, reader: Names, writer: Names) -> None:
        self._reader, self._writer = reader, writer
        self._budget = Budget(2 * MAX_STEPS)
        self._waiting: list[tuple[Symbol, Symbol]] = []
        self._seen: set[tuple[Symbol, Symbol]] = set()

    def objections(self) -> Iterator[str]:
        ours, theirs = self._reader.files[ROOT], self._writer.files[ROOT]
        if ours.name != theirs.name:
            sentence = f"it is '{short(ours.name)}' for the reader and '{short(theirs.name)}' for the writer"
            yield problem("the package", "PACKAGE_CHANGED", f"{sentence}, but must stay")
        yield from self._nested(ours, theirs, self._reader.packages[ROOT], self._writer.packages[ROOT])
        for reader, writer in self._waiting:  # grows meanwhile
            assert reader.element and writer.element, "only messages wait"
            self._budget.spend(len(reader.element.members) + len(writer.element.members))
            for field, rule, sentence in self._message(reader.element, writer.element, reader, writer):
                yield problem(f"{short(reader.full_name())}.{short(field.name)} = {field.number}", rule, sentence)
            yield from self._nested(reader.element, writer.element, reader, writer)

    def _compare_later(self, reader: Symbol, writer: Symbol) -> None:
        if reader is not writer and (reader, writer) not in self._seen:
            self._seen.add((reader, writer))
            self._waiting.append((reader, writer))

    def _nested(self, ours: Element, theirs: Element, reader: Symbol, writer: Symbol) -> Iterator[str]:
        readable = {message.name for message in ours.of("message")}
        for message in theirs.of("message"):
            if message.name in readable:
                self._compare_later(reader.children[message.name], writer.children[message.name])
            elif not message.is_map_entry:
                place = short(writer.children[message.name].full_name())
                yield problem(place, "MESSAGE_REMOVED", "the reader lacks this message")

    def _message(
        self, ours: Element, theirs: Element, reader: Symbol, writer: Symbol
    ) -> Iterator[tuple[Element, str, str]]:
        read, written = _fields(ours), _fields(theirs)
        old_oneofs = {oneof.name: _fields(oneof) for oneof in theirs.of("oneof")}
        in_oneofs = {number for fields in old_oneofs.values() for number in fields}
        pairs = []
        for name, members in {oneof.name: _fields(oneof) for oneof in ours.of("oneof")}.items():
            moved = [field for number, field in members.items() if written.pop(number, None)]
            if len(moved) > 1 or (moved and not in_oneofs.isdisjoint(members)):
                rule = "MULTIPLE_FIELDS_MOVED_TO_ONEOF" if len(moved) > 1 else "FIELD_MOVED_TO_EXISTING_ONEOF"
                yield moved[-1], rule, f"it shares the oneof {short(name)} with a field that the writer may also set"
            for number, field in old_oneofs.get(name, {}).items():
                if number in members:
                    pairs.append((members[number], field))
                else:
                    yield field, "ONEOF_FIELD_REMOVED", f"the reader's oneof {short(name)} lacks it"
        for number, field in (written | read).items():
            if number in read and number in written:
                pairs.append((field, written[number]))
            elif field.label == "required":
                rule, side = ("ADDED", "writer") if number in read else ("REMOVED", "reader")
                yield field, f"REQUIRED_FIELD_{rule}", f"it is required, and the {side} lacks it"
        for field, old in pairs:
            new_type = self._type(self._reader, reader, field.types)
            old_type = self._type(self._writer, writer, old.types)
            is_number = new_type.kind == "scalar" and new_type.name != "string"
            if rule := self._types(new_type, old_type):
                both = (short(", ".join(one.types)) for one in (field, old))
                yield field, rule, "the reader has {} and the writer {}".format(*both)
            elif is_number and field.label and old.label and field.label != old.label:
                sentence = f"it is {field.label} for the reader and {old.label} for the writer"
                yield field, "FIELD_NUMERIC_LABEL_CHANGED", sentence

    def _type(self, names: Names, scope: Symbol, types: tuple[str, ...], *, in_map: bool = False) -> _Type:
        if len(types) == 2:
            return _Type("map", "", parts=tuple(self._type(names, scope, (one,), in_map=True) for one in types))
        [name] = types
        symbol = None if name in SCALARS else names.find(name, scope, self._budget)
        if symbol and symbol.element and symbol.element.kind == "enum":
            return _Type("scalar", ENCODINGS["enum"])
        if symbol is None:
            return _Type("scalar", ENCODINGS.get(name, name)) if name in SCALARS else _Type("message", name)
        if not in_map and (entry := entry_types(symbol)):
            return self._type(names, symbol, entry)
        local = symbol.full_name(package=False)
        self._budget.spend(len(local) // 64)
        return _Type("message", local, symbol)

    def _types(self, read: _Type, written: _Type) -> str:
        """Return the rule that the change of a type breaks, or nothing."""
        if read.kind != written.kind:
            return "FIELD_KIND_CHANGED"
        if read.name != written.name:
            return "FIELD_SCALAR_KIND_CHANGED" if read.kind == "scalar" else "FIELD_NAMED_TYPE_CHANGED"
        if read.symbol and written.symbol:
            self._compare_later(read.symbol, written.symbol)
        return next(filter(None, map(self._types, read.parts, written.parts)), "")


def _fields(owner: Element) -> dict[int, Element]:
    return {field.number: field for field in owner.of("field")}
