"""Splits a JSON Schema into the parts that Confluent's registry compares.

A part has one kind: a type with the keywords for it, `enum`, `const`, `not`, `if`, or a list of other parts. A schema
with keywords of several kinds is the `allOf` of its parts. Drafts from 2019-09 on are split a little differently.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from ..json_text import Budget, Json, dump
from .keywords import KEYWORDS
from .model import BRANCHES, Node

_OF_KIND = {
    "array": {"items", "additionalItems", "prefixItems", "unevaluatedItems", "minItems", "maxItems", "uniqueItems",
              "contains"},
    "object": {"properties", "patternProperties", "additionalProperties", "unevaluatedProperties", "propertyNames",
               "required", "minProperties", "maxProperties", "dependencies", "dependentRequired", "dependentSchemas"},
    "number": {"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"},
    "string": {"minLength", "maxLength", "pattern", "format"},
    "if": {"if", "then", "else"},
    **{keyword: {keyword} for keyword in ("enum", "const", "not")},
}  # fmt: skip


@dataclass(eq=False, slots=True)
class Part:
    kind: str  # also "anything" and "nothing"; an integer is a number
    keywords: dict[str, Json] = field(default_factory=dict)  # of the whole schema; subschemas are JSON
    branches: list[Part] = field(default_factory=list)
    is_integer: bool = False
    is_bytes: bool = False  # by the `connect.type` of Kafka Connect
    is_implied: bool = False  # an `allOf` that is not written


_ANYTHING, _NOTHING = Part("anything"), Part("nothing")


class Parts:
    """The parts of one schema, for one comparison."""

    def __init__(self, root: Node, nodes: dict[int, Node]) -> None:
        self._nodes = nodes
        self._draft = root.draft or 7
        self._known: dict[int, Part] = {}
        self._budget = Budget()
        self.texts: dict[Part, str] = {}  # of the members of lists
        self.root: Json = root.given or not root  # `false` is the only node with a keyword that is not written

    def of(self, given: Json) -> Part:
        if isinstance(given, bool) or not given:
            return _NOTHING if given is False else _ANYTHING
        if id(given) not in self._known:
            self._known[id(given)] = self._split(self._nodes[id(given)])
        return self._known[id(given)]

    def has_default(self, given: Json) -> bool:
        if not isinstance(given, dict):
            return False
        node = self._nodes[id(given)]
        return given.get("default") is not None or (node.has_default and (node.draft or self._draft) < 2019)

    def _split(self, node: Node) -> Part:
        draft = node.draft or self._draft
        is_modern = draft >= 2019
        parts = [] if node.target is None else [self.of(node.target.given or not node.target)]
        if parts and not is_modern:
            return parts[0]
        known = KEYWORDS[2020 if is_modern else draft]
        keywords = {key: value for key, value in node.given.items() if key in known and key in KEYWORDS[node.draft]}
        if is_modern:
            _as_in_draft_7(keywords)
        stated = keywords.get("type", [])
        typed = [
            Part("number" if kind == "integer" else kind, keywords, is_integer=kind == "integer")
            for kind in dict.fromkeys([stated] if isinstance(stated, str) else stated)
        ]
        parts += [Part("anyOf", branches=typed)] if typed and isinstance(stated, list) else typed
        for kind, own in _OF_KIND.items():
            if not own.isdisjoint(keywords) and all(part.kind != kind for part in typed):
                parts.append(Part(kind, keywords))
        parts += [
            Part(kind, branches=self._branches(keywords[kind], is_modern)) for kind in BRANCHES if kind in keywords
        ]
        if len(parts) > 1:
            parts = [Part("allOf", branches=parts, is_implied=True)]
        if parts and node.target is None:
            parts[0].is_bytes = node.given.get("connect.type") == "bytes"
        return parts[0] if parts else _ANYTHING

    def _branches(self, listed: list[Json], is_modern: bool) -> list[Part]:
        different = {dump(branch, sort=True): branch for branch in listed}
        self._budget.spend(sum(map(len, different)) // 200)
        branches = []
        for text, given in different.items():
            part = self.of(given)
            self.texts[part] = text
            branches += part.branches if is_modern and part.is_implied and "$ref" not in given else [part]
        return branches


def _as_in_draft_7(keywords: dict[str, Json]) -> None:
    keywords.pop("format", None)
    keywords.pop("additionalItems", None)
    if "contains" in keywords:
        keywords.setdefault("minContains", 1)
    if "prefixItems" in keywords or isinstance(keywords.get("items"), bool):
        keywords["additionalItems"] = keywords.pop("items", True)
        keywords["items"] = keywords.pop("prefixItems", [])
        if isinstance(keywords["additionalItems"], list):  # a mixture of drafts
            keywords["additionalItems"] = True
