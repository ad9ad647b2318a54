"""Looks for a value that fits two alternatives of a `oneOf`.

Each candidate is validated, so a value that is found proves the overlap. The search is not complete, and has a budget
of its own: if it finds nothing in time, the alternatives count as separate.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from ..json_text import Budget, Json, TooComplex
from .model import TYPES, Node
from .validation import Undecided, Validation

_BOUNDS = ("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf")


class Examples:
    def __init__(self) -> None:
        self._budget = Budget()
        self._validation = Validation(self._budget)

    def in_two(self, branches: list[Node], writers: Sequence[Node], kind: str) -> list[Json]:
        """Return one value of this type that all writers and two branches allow, or none."""
        with suppress(TooComplex, Undecided, RecursionError):
            for branch in branches:
                for value in self._values([branch, *writers], [kind]):
                    if any(other is not branch and self._allow([other], value) for other in branches):
                        return [value]
        return []

    def _allow(self, nodes: Iterable[Node], value: Json) -> bool:
        return all(self._validation.error(node, value) is None for node in nodes)

    def _values(self, given: list[Node], kinds: Sequence[str] = TYPES) -> Iterator[Json]:
        nodes = list(given)
        for node in nodes:  # grows meanwhile
            self._budget.spend(5)
            nodes += node.get("allOf", ())
        listed = [value for node in nodes for value in node.get("enum", {}).values()]
        self._budget.spend(len(listed))
        candidates = listed or (value for kind in kinds for value in self._candidates(nodes, kind))
        return (value for value in candidates if self._allow(given, value))

    def _candidates(self, nodes: list[Node], kind: str) -> list[Json]:
        if kind in ("integer", "number"):
            bounds = [node[key] for node in nodes for key in _BOUNDS if abs(node.get(key, 1e99)) < 1e99]
            return [bound + step for bound in (*bounds, 0) for step in (0, 1, -1, 0.5)]
        if kind == "object":
            names = dict.fromkeys(name for node in nodes for name in node.get("required", ()))
            inner = {
                name: [one for node in nodes for one in self._validation.of_property(node, name)] for name in names
            }
            return [{name: next(self._values(rules), None) for name, rules in inner.items()}]
        least = int(max((node.get("minLength" if kind == "string" else "minItems", 0) for node in nodes), default=0))
        self._budget.spend(least)
        if kind == "array":
            items = [node["items"] for node in nodes if "items" in node]
            return [[next(self._values(items), None)] * least if least else []]
        return ["a" * least if kind == "string" else False if kind == "boolean" else None]
