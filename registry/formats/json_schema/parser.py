"""Validates a JSON Schema of any draft, and builds its graph of nodes.

A `$ref` is looked up among the documents that the caller gives. Nothing here can open a URL or a file, and the nodes
have no `$ref` left that a library could follow. The parser sorts `required` and `type` in the documents, whose order
means nothing.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterator
from typing import NamedTuple
from urllib.parse import unquote, urljoin

from ..json_text import MAX_NESTING, MAX_STEPS, Budget, Json, TooComplex, short, shown
from ..schema import InvalidSchema
from .keywords import (
    ANNOTATIONS,
    ANY_DRAFT,
    KEYWORDS,
    NAMED_SCHEMAS,
    REFERENCES,
    SCHEMA,
    SCHEMAS,
    draft_of,
    is_tolerated,
)
from .model import ANYTHING, NOTHING, Node, identity
from .patterns import Patterns

_NO_RESTRICTION = (*ANNOTATIONS, *REFERENCES, "$id", "id", "definitions", "$defs")
_UNKNOWN_TO_JAVA = re.compile(r"\\[pPxN]\{|\\Q.*?(?:\\E|$)|\\.|\[(?:\\.|[^]\\])*+|(\(\?[P#]|\{(?![0-9]))", re.DOTALL)


class _NoTarget(Exception):
    """A `$ref` leads nowhere. That counts only if the schema uses it."""


class _Scope(NamedTuple):
    """A document, or a part of it with an `$id`."""

    uri: str
    root: Json
    draft: int
    source: str  # the name of the reference, or empty


class Parsed(NamedTuple):
    root: Node
    nodes: dict[int, Node]  # by the id() of the JSON object
    flaw: str
    objection: str


def parse_documents(document: Json, references: list[tuple[str, Json]]) -> Parsed:
    try:
        return _Parser().parse(document, references)
    except TooComplex:
        raise InvalidSchema(f"the schema is too complex: it takes more than {MAX_STEPS} steps to read") from None


class _Parser:
    def __init__(self) -> None:
        self._nodes: dict[int, Node] = {}  # by the id() of the JSON object
        self._scopes: dict[str, _Scope] = {}  # by URI, and by the name of a reference
        self._anchors: dict[tuple[int, str], Node] = {}  # by the id() of the scope's root
        self._unresolved: deque[tuple[Node, str, _Scope]] = deque()
        self._flaw = ""
        self._objections: dict[Node, str] = {}
        self._budget = Budget()
        self._patterns = Patterns(self._budget)

    def parse(self, document: Json, references: list[tuple[str, Json]]) -> Parsed:
        for name, other in references:
            self._document(other, name)
        root = self._document(document, "")
        dangling: dict[Node, str] = {}
        while self._unresolved:
            node, reference, scope = self._unresolved.popleft()
            try:
                target = self._target(reference, scope, node.place)
            except _NoTarget as error:
                dangling[node] = str(error)
            else:
                node.target = node.target if node.target is not None else target
                node.setdefault("allOf", []).append(target)
        used = _reached(root) if dangling or self._objections else {}
        for refusal in (dangling[node] for node in used if node in dangling):
            raise InvalidSchema(refusal)
        sizes: dict[Node, tuple[int, int] | None] = {}
        for node in self._nodes.values():
            _expansion(node, sizes, 0)
        objections = [self._objections[node] for node in used if node in self._objections]
        if root.draft >= 2019:  # Confluent's library for these drafts also loads the definitions that nothing uses
            objections += dangling.values()
        return Parsed(root, self._nodes, self._flaw, next(iter(objections), ""))

    def _document(self, document: Json, name: str) -> Node:
        scope = self._scopes[name] = _Scope(name, document, draft_of(document), name)
        return self._node(document, scope, short(f"{name}#"))

    def _node(self, given: Json, scope: _Scope, place: str) -> Node:
        if isinstance(given, bool):
            return ANYTHING if given else NOTHING
        if not isinstance(given, dict):
            raise InvalidSchema(f"`{place}` is {shown(given)}, expected a schema: an object, true or false")
        if id(given) in self._nodes:
            return self._nodes[id(given)]
        self._budget.spend(5)
        node = self._nodes[id(given)] = Node(place)
        node.has_default, node.given, node.draft = "default" in given, given, scope.draft
        shapes = KEYWORDS[scope.draft]
        known = {keyword: value for keyword, value in given.items() if keyword in shapes}
        for keyword, value in known.items():
            if not shapes[keyword].fits(value):
                self._flaw = f"`{place}` has {shown(value)} as `{keyword}`, expected {shapes[keyword].name}"
                if not is_tolerated(shapes[keyword], value):
                    raise InvalidSchema(self._flaw)
        for pattern in _patterns_of(known):
            if fault := self._patterns.fault(pattern):
                raise InvalidSchema(f"`{place}` has the invalid pattern {shown(pattern)}: {fault}")
        for objection in _objections(known, scope.draft):
            self._objections[node] = f"`{place}` has {objection}"
        scope = self._enter(given, known, node, scope)
        self._unresolved.extend((node, known[keyword], scope) for keyword in REFERENCES if keyword in known)
        for keyword, value in known.items():
            parsed = self._keyword(keyword, value, scope, f"{place}/{keyword}")
            if keyword not in _NO_RESTRICTION:
                node[keyword] = parsed
        if "$ref" in known and scope.draft in (4, 6, 7):  # these drafts ignore what stands beside a reference
            node.clear()
        _modernize(node)
        return node

    def _keyword(self, keyword: str, value: Json, scope: _Scope, place: str) -> Json:
        shape = KEYWORDS[scope.draft][keyword]
        if shape is SCHEMAS or (keyword == "items" and isinstance(value, list)):
            return [self._node(inner, scope, short(f"{place}/{index}")) for index, inner in enumerate(value)]
        if shape is SCHEMA or keyword == "items":
            return self._node(value, scope, short(place))
        if shape is NAMED_SCHEMAS or keyword == "dependencies":
            return {
                name: inner
                if keyword == "dependencies" and isinstance(inner, list)
                else self._node(inner, scope, short(f"{place}/{name}"))
                for name, inner in value.items()
            }
        if keyword in ("required", "type") and isinstance(value, list):
            value.sort()
        return value

    def _enter(self, given: Json, known: dict[str, Json], node: Node, scope: _Scope) -> _Scope:
        """Record the names that a schema gives itself, and return the scope of its contents."""
        address, _, anchor = (known.get("$id") or known.get("id") or "").partition("#")
        if address:
            draft = draft_of(given) if "$schema" in given else scope.draft
            scope = _Scope(self._joined(scope.uri, address, node.place), given, draft, scope.source)
            self._scopes[scope.uri] = scope
        for name in (anchor, known.get("$anchor"), known.get("$dynamicAnchor")):
            if name:
                self._anchors[id(scope.root), name] = node
        return scope

    def _target(self, reference: str, scope: _Scope, place: str) -> Node:
        address, _, fragment = reference.partition("#")
        refusal = f"`{place}` refers to `{short(reference)}`"
        if address:
            found = self._scopes.get(self._joined(scope.uri, address, place)) or self._scopes.get(address)
            if found is None:
                raise _NoTarget(f"{refusal}, which is not among its references; URLs and files are never read")
            scope = found
        fragment = unquote(fragment)
        if (id(scope.root), fragment) in self._anchors:
            return self._anchors[id(scope.root), fragment]
        target = _pointed_at(scope.root, fragment)
        if target is None and fragment.startswith("/$defs/"):  # Confluent looks there too
            target = _pointed_at(scope.root, fragment.replace("$defs", "definitions", 1))
        if target is None:
            raise _NoTarget(f"{refusal}, which does not exist")
        return self._node(target, scope, short(f"{scope.source}#{fragment}"))

    def _joined(self, base: str, address: str, place: str) -> str:
        self._budget.spend(5 + (len(base) + len(address)) // 20)
        try:
            return urljoin(base, address)
        except ValueError:
            raise InvalidSchema(f"`{place}` has `{short(address)}`, which is no URI") from None


def _pointed_at(root: Json, pointer: str) -> Json:
    first, *steps = pointer.split("/")
    target = None if first else root
    for step in steps:
        if isinstance(target, list) and step.isdecimal() and len(step) < 10 and int(step) < len(target):
            target = target[int(step)]
        else:
            target = target.get(step.replace("~1", "/").replace("~0", "~")) if isinstance(target, dict) else None
    return target


def _reached(root: Node) -> dict[Node, None]:
    """Return the nodes that can apply to a value or to a part of it."""
    reached: dict[Node, None] = {}
    waiting: list[Json] = [root]
    for item in waiting:
        if isinstance(item, Node):
            if item not in reached:
                reached[item] = None
                waiting += (inner for keyword, inner in item.items() if keyword != "enum")
        elif isinstance(item, dict | list):
            waiting += item.values() if isinstance(item, dict) else item
    return reached


def _objections(known: dict[str, Json], draft: int) -> Iterator[str]:
    """Say what Confluent's registry cannot load. It takes a schema without `$schema` for one of draft 7."""
    for keyword in ("exclusiveMinimum", "exclusiveMaximum"):
        if draft == ANY_DRAFT and isinstance(known.get(keyword), bool):
            yield f"{shown(known[keyword])} as `{keyword}`, expected a number unless `$schema` names draft 4"
    if draft == 2019 and isinstance(known.get("items"), list):
        yield "an array as `items`, expected a schema"
    for pattern in _patterns_of(known):
        for strange in filter(None, _UNKNOWN_TO_JAVA.findall(pattern)):
            yield f"the pattern {shown(pattern)}, in which Java does not know `{strange}`"


def _patterns_of(known: dict[str, Json]) -> list[str]:
    return [*known.get("patternProperties", ()), *([known["pattern"]] if "pattern" in known else ())]


def _modernize(node: Node) -> None:
    """Say each restriction in one way, that of draft 2020-12."""
    if "type" in node:
        node["type"] = frozenset([node["type"]] if isinstance(node["type"], str) else node["type"])
    if "enum" in node:
        node["enum"] = {identity(value): value for value in node["enum"]}
    if "const" in node:
        value = node.pop("const")
        node["enum"] = {key: value for key in [identity(value)] if key in node.get("enum", [key])}
    for bound, exclusive in (("minimum", "exclusiveMinimum"), ("maximum", "exclusiveMaximum")):
        if isinstance(node.get(exclusive), bool) and node.pop(exclusive) and bound in node:
            node[exclusive] = node.pop(bound)
    rest = node.pop("additionalItems", None)
    if isinstance(node.get("items"), list):
        node["prefixItems"] = node.pop("items")
        if rest is not None:
            node["items"] = rest
    for name, needed in node.pop("dependencies", {}).items():
        node.setdefault("dependentRequired" if isinstance(needed, list) else "dependentSchemas", {})[name] = needed


def _expansion(node: Node, sizes: dict[Node, tuple[int, int] | None], depth: int) -> tuple[int, int]:
    """Return how many subschemas apply to the same value, and how deep they lie. Refuse what has no end."""
    if node not in sizes and depth <= MAX_NESTING:
        sizes[node] = None
        inner = [_expansion(child, sizes, depth + 1) for child in node.in_place()]
        sizes[node] = 1 + sum(count for count, _ in inner), 1 + max((height for _, height in inner), default=0)
    size = sizes.get(node, (0, depth))
    if size is None:
        raise InvalidSchema(f"`{node.place}` refers to itself in a circle that leads through no property or item")
    if size[1] > MAX_NESTING:
        raise InvalidSchema(f"the references at `{node.place}` are nested more than {MAX_NESTING} deep")
    if size[0] > MAX_STEPS:
        raise InvalidSchema(f"the references at `{node.place}` expand to more than {MAX_STEPS} schemas for one value")
    return size
