"""Applies Avro's rules of schema resolution: can a reader read all that a writer may write?

The rules leave no choice, since a union's branch is chosen by its kind and name alone. So each pair of types is checked
once, from a queue, and recursive types need nothing special.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from itertools import islice

from ..json_text import PROBLEMS_TOLD, TOO_COMPLEX, Budget, TooComplex, problem, short
from .model import NO_DEFAULT, Type

_PROMOTIONS = {
    "int": ("long", "float", "double"),
    "long": ("float", "double"),
    "float": ("double",),
    "string": ("bytes",),
    "bytes": ("string",),
}


def problems(reader: Type, writer: Type) -> list[str]:
    try:
        return list(islice(_Resolution().problems(reader, writer), PROBLEMS_TOLD))
    except TooComplex:
        return [TOO_COMPLEX]


class _Resolution:
    def __init__(self) -> None:
        self._waiting: deque[tuple[Type, Type, str]] = deque()
        self._seen: set[tuple[Type, Type]] = set()  # pairs of named types
        self._budget = Budget()

    def problems(self, reader: Type, writer: Type) -> Iterator[str]:
        self._waiting.append((reader, writer, "the schema"))
        while self._waiting:
            yield from self._pair(*self._waiting.popleft())

    def _pair(self, reader: Type, writer: Type, place: str) -> Iterator[str]:
        self._budget.spend()
        if writer.kind == "union":
            for branch in writer.parts:
                yield from self._pair(reader, branch, place)
        elif reader.kind == "union":
            if chosen := self._branch(reader, writer):
                yield from self._pair(chosen, writer, place)
            else:
                yield problem(
                    place,
                    "MISSING_UNION_BRANCH",
                    f"the reader's union {reader} has no branch for the writer's {writer}",
                )
        elif _matches(reader, writer):
            yield from self._contents(reader, writer, place)
        elif reader.kind == writer.kind:
            yield problem(
                place, "NAME_MISMATCH", f"the reader's {reader} has no alias for the writer's name {writer.name}"
            )
        else:
            yield problem(place, "TYPE_MISMATCH", f"the reader's {reader} cannot read the writer's {writer}")

    def _branch(self, union: Type, writer: Type) -> Type | None:
        position = union.positions.get(writer.label)
        if position is not None and _matches(union.parts[position], writer):
            return union.parts[position]
        self._budget.spend(len(union.parts))
        return next((branch for branch in union.parts if _matches(branch, writer)), None)

    def _contents(self, reader: Type, writer: Type, place: str) -> Iterator[str]:
        if reader.name:
            if (reader, writer) in self._seen:
                return
            self._seen.add((reader, writer))
        self._budget.spend(len(reader.fields) + len(writer.symbols))
        if reader.parts:
            self._waiting.append((reader.parts[0], writer.parts[0], place))
        if reader.size != writer.size:
            yield problem(
                place,
                "FIXED_SIZE_MISMATCH",
                f"the reader's {reader} has {reader.size} bytes, the writer's {writer.size}",
            )
        if reader.decimal and writer.decimal and reader.decimal != writer.decimal:
            yield problem(
                place,
                "TYPE_MISMATCH",
                f"the reader's decimal{reader.decimal} is not the writer's decimal{writer.decimal}",
            )
        missing = [symbol for symbol in writer.symbols if symbol not in reader.positions]
        if missing and not reader.has_default:
            yield problem(
                place,
                "MISSING_ENUM_SYMBOLS",
                f"the reader's {reader} has no default, and lacks {short(', '.join(missing))}",
            )
        for name, field in reader.fields.items():
            self._budget.spend(len(field.aliases))
            place = f"the field `{short(f'{_simple(reader.name)}.{name}')}`"
            written = next((writer.fields[known] for known in (name, *field.aliases) if known in writer.fields), None)
            if written is not None:
                self._waiting.append((field.type, written.type, place))
            elif field.default is NO_DEFAULT:
                lack = "a default that does not fit its type" if field.has_wrong_default else "no default"
                yield problem(
                    place, "READER_FIELD_MISSING_DEFAULT_VALUE", f"the writer lacks it, and the reader has {lack}"
                )


def _matches(reader: Type, writer: Type) -> bool:
    if reader.kind != writer.kind:
        return reader.kind in _PROMOTIONS.get(writer.kind, ())
    namespace, _, name = writer.name.rpartition(".")
    return _simple(reader.name) == name or (namespace, name) in reader.aliases


def _simple(name: str) -> str:
    return name.rpartition(".")[2]
