"""A parsed JSON Schema: a graph of nodes in one dialect, without references."""

from __future__ import annotations

from collections.abc import Iterator
from fractions import Fraction

from ..json_text import Budget, Json, dump

TYPES = ("null", "boolean", "integer", "number", "string", "array", "object")
BRANCHES = ("allOf", "anyOf", "oneOf")


class Node(dict[str, Json]):
    """The keywords of draft 2020-12 that restrict a value, with nodes as subschemas.

    A reference is a member of `allOf`, so the graph may have circles. `type` is a frozenset, `required` is sorted,
    and `enum`, which also stands for `const`, maps the `identity` of each value to the value.
    """

    __slots__ = ("draft", "given", "has_default", "place", "target")

    def __init__(self, place: str, **keywords: object) -> None:
        super().__init__(keywords)
        self.place = place
        self.has_default = False
        self.given: Json = {}  # the schema as it is written
        self.draft = 0
        self.target: Node | None = None  # of its `$ref`, if it has one

    def __hash__(self) -> int:  # type: ignore[override]
        return id(self)

    def __eq__(self, other: object) -> bool:
        return self is other

    def __repr__(self) -> str:
        return self.place

    def in_place(self) -> Iterator[Node]:
        """Return the subschemas that apply to the same value as this node."""
        for keyword in BRANCHES:
            yield from self.get(keyword, ())
        yield from (self[keyword] for keyword in ("not", "if", "then", "else") if keyword in self)
        yield from self.get("dependentSchemas", {}).values()


ANYTHING = Node("true")
NOTHING = Node("false", type=frozenset())


def identity(value: Json) -> str:
    """Return a text that is the same for equal values. 1 equals 1.0, but not true."""
    return dump(_whole(value), sort=True)


def _whole(value: Json) -> Json:
    if isinstance(value, dict):
        return {key: _whole(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return [_whole(inner) for inner in value]
    return int(value) if isinstance(value, float) and value.is_integer() and abs(value) < 1e20 else value


def is_multiple(number: float, factor: float, budget: Budget) -> bool:
    """Divide the numbers as they were written: as floats, 19.99 is no multiple of 0.01."""
    written, unit = str(number), str(factor)
    budget.spend(5 + (len(written) + len(unit)) // 8)
    return Fraction(written) % Fraction(unit) == 0
