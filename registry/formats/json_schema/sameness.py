"""Finds the parts that two versions of a schema have in common, so that only the changes are compared."""

from __future__ import annotations

from collections.abc import Iterator

from ..json_text import Budget, Json
from .model import Node

_Pair = tuple[Node, Node]


class Sameness:
    def __init__(self, budget: Budget) -> None:
        self._budget = budget
        self._known: dict[_Pair, bool] = {}

    def same(self, one: Node, other: Node) -> bool:
        """Whether the nodes, and all that they lead to, have the same keywords."""
        self._budget.spend()
        reached_from: dict[_Pair, _Pair | None] = {(one, other): None}
        waiting = [(one, other)]
        for pair in waiting:
            known = pair[0] is pair[1] or self._known.get(pair)
            if known:
                continue
            inner = [None] if known is False else self._inner_pairs(*map(dict, pair))
            for found in inner:
                if found is None:
                    different: _Pair | None = pair
                    while different is not None:
                        self._known[different] = False
                        different = reached_from[different]
                    return False
                if found not in reached_from:
                    reached_from[found] = pair
                    waiting.append(found)
        self._known.update(dict.fromkeys(waiting, True))
        return True

    def _inner_pairs(self, one: Json, other: Json) -> Iterator[_Pair | None]:
        """Return the nodes that stand at the same places, and None for a difference."""
        self._budget.spend()
        if isinstance(one, Node) and isinstance(other, Node):
            yield one, other
        elif isinstance(one, dict) and isinstance(other, dict) and one.keys() == other.keys():
            for key, inner in one.items():
                yield from self._inner_pairs(inner, other[key])
        elif isinstance(one, list) and isinstance(other, list) and len(one) == len(other):
            for inner, counterpart in zip(one, other, strict=True):
                yield from self._inner_pairs(inner, counterpart)
        elif isinstance(one, dict | list) or one != other or isinstance(one, bool) != isinstance(other, bool):
            yield None
