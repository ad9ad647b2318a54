"""Applies Avro's rules of schema resolution: can a reader read all that a writer may write?

The rules leave no choice, since a union's branch is chosen by its kind and name alone. So each pair of types is checked
once, from a queue, and recursive types need nothing special.

Confluent's registry asks Avro's Java library, which differs in four ways. It ignores decimals, and counts a wrong
default. It refuses a field that matches two of the writer's. It tries each branch of a union whose name matches.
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


def problems(reader: Type, writer: Type, *, like_java: bool = False) -> list[str]:
    try:
        return list(islice(_Resolution(like_java, Budget(), set()).problems(reader, writer), PROBLEMS_TOLD))
    except (TooComplex, RecursionError):
        return [TOO_COMPLEX]


class _Resolution:
    def __init__(self, like_java: bool, budget: Budget, seen: set[tuple[Type, Type]]) -> None:
        self._like_java = like_java
        self._waiting: deque[tuple[Type, Type, str]] = deque()
        self._seen = seen  # pairs of named types
        self._budget = budget
        self._rivals: dict[Type, dict[str, list[Type]]] = {}  # of each union, the branches that answer to a simple name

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
        if self._like_java and writer.name and len(rivals := self._rivals_for(union, writer)) > 1:
            return next((branch for branch in rivals if self._can_read(branch, writer)), rivals[0])
        position = union.positions.get(writer.label)
        if position is not None and _matches(union.parts[position], writer):
            return union.parts[position]
        self._budget.spend(len(union.parts))
        return next((branch for branch in union.parts if _matches(branch, writer)), None)

    def _rivals_for(self, union: Type, writer: Type) -> list[Type]:
        if union not in self._rivals:
            self._rivals[union] = {}
            for branch in union.parts:
                self._budget.spend(1 + len(branch.aliases))
                for name in {_simple(branch.name), *(alias for _, alias in branch.aliases)}:
                    self._rivals[union].setdefault(name, []).append(branch)
        rivals = self._rivals[union].get(_simple(writer.name), [])
        self._budget.spend(len(rivals) // 4)
        return sorted((one for one in rivals if _matches(one, writer)), key=lambda one: one.name != writer.name)

    def _can_read(self, reader: Type, writer: Type) -> bool:
        self._budget.spend(len(self._seen) // 16)
        return not any(_Resolution(True, self._budget, self._seen.copy()).problems(reader, writer))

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
        if reader.decimal and writer.decimal and reader.decimal[1] != writer.decimal[1] and not self._like_java:
            yield problem(
                place,
                "TYPE_MISMATCH",
                f"the reader's decimal{reader.decimal} has another scale than the writer's decimal{writer.decimal}",
            )
        missing = [symbol for symbol in writer.symbols if symbol not in reader.positions]
        if missing and reader.default is None:
            yield problem(
                place,
                "MISSING_ENUM_SYMBOLS",
                f"the reader's {reader} has no default, and lacks {short(', '.join(missing))}",
            )
        for name, field in reader.fields.items():
            self._budget.spend(len(field.aliases))
            place = f"the field `{short(f'{_simple(reader.name)}.{name}')}`"
            written = [known for known in (name, *field.aliases) if known in writer.fields]
            if len(written) > 1 and self._like_java:
                both = f"`{short(written[0])}` and `{short(written[1])}`"
                yield problem(place, "AMBIGUOUS_ALIAS", f"with its aliases it matches the writer's {both}")
            elif written:
                self._waiting.append((field.type, writer.fields[written[0]].type, place))
            elif field.default is NO_DEFAULT and not (self._like_java and "default" in field.stated):
                lack = "a default that does not fit its type" if "default" in field.stated else "no default"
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
