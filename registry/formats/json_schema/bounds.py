"""Compares the keywords that restrict a number, a string, or the size of an array or object."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence

from ..json_text import Budget, shown
from .model import NOTHING, Node, is_multiple

_SIZES = {"string": "Length", "array": "Items", "object": "Properties"}


def broken_bounds(reader: Node, writers: Sequence[Node], kind: str, budget: Budget) -> Iterator[tuple[str, str]]:
    """Return a rule and a sentence for each bound of the reader that no writer's node guarantees."""
    if kind in ("integer", "number"):
        for keywords, sign in ((("maximum", "exclusiveMaximum"), 1), (("minimum", "exclusiveMinimum"), -1)):
            written = [_edge(node, key, sign, kind) for node in writers for key in keywords if key in node]
            for keyword in keywords:
                if keyword in reader and not any(edge <= _edge(reader, keyword, sign, kind) for edge in written):
                    yield _broken(reader, keyword, bool(written), "DECREASED" if sign > 0 else "INCREASED")
        factors = [node["multipleOf"] for node in writers if "multipleOf" in node]
        implied = [*factors, 1] if kind == "integer" else factors
        if "multipleOf" in reader and not any(is_multiple(factor, reader["multipleOf"], budget) for factor in implied):
            yield _broken(reader, "multipleOf", bool(factors), "CHANGED")
        return
    low, high = f"min{_SIZES[kind]}", f"max{_SIZES[kind]}"
    least = max((max(node.get(low, 0), _least(node, kind)) for node in writers), default=0)
    most = min((min(node.get(high, math.inf), _most(node, kind)) for node in writers), default=math.inf)
    if reader.get(low, 0) > least:
        yield _broken(reader, low, least > 0, "INCREASED")
    if reader.get(high, math.inf) < most:
        yield _broken(reader, high, most < math.inf, "DECREASED")
    patterns = [node["pattern"] for node in writers if "pattern" in node]
    if kind == "string" and reader.get("pattern") and reader["pattern"] not in patterns:
        yield _broken(reader, "pattern", bool(patterns), "CHANGED")
    unique = most <= 1 or any(node.get("uniqueItems") for node in writers)
    if kind == "array" and reader.get("uniqueItems") and not unique:
        yield _broken(reader, "uniqueItems", False, "")


def _edge(node: Node, keyword: str, sign: int, kind: str) -> tuple[float, bool]:
    """Return a bound as an upper one, and whether it is allowed itself. A lower result is stricter."""
    bound, inclusive = sign * node[keyword], not keyword.startswith("exclusive")
    if kind == "integer":
        return math.floor(bound) if inclusive else math.ceil(bound) - 1, True
    return bound, inclusive


def _least(node: Node, kind: str) -> int:
    return len(node.get("required", ())) if kind == "object" else 0


def _most(node: Node, kind: str) -> float:
    if kind == "array" and node.get("items") is NOTHING:
        return len(node.get("prefixItems", ()))
    if kind == "object" and node.get("additionalProperties") is NOTHING and not node.get("patternProperties"):
        return len(node.get("properties", ()))
    return math.inf


def _broken(reader: Node, keyword: str, was_there: bool, change: str) -> tuple[str, str]:
    rule = f"{re.sub('(?=[A-Z])', '_', keyword).upper()}_{change if was_there else 'ADDED'}"
    return rule, f"the reader demands `{keyword}` {shown(reader[keyword])}, which the writer does not guarantee"
