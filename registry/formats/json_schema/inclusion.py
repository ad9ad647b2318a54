"""Decides whether a reader's JSON Schema accepts every value that a writer's schema allows.

The writer is split into cases: one choice from each `anyOf` and `oneOf`, and one type. A case is a tuple of nodes that
all hold. Each keyword of the reader must follow from the case. If the rules here cannot show that, it is a problem, so
a doubt leads to a refusal. Two rules are more lenient than that, as in Confluent's registry: a reader may newly require
a property that has a default, and `oneOf` counts as `anyOf`, unless it replaces an `anyOf` and an example shows that
two of its alternatives overlap.

The library `jsoncompat` gives no reasons, and recurses in native code without a bound.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import NamedTuple

from ..json_text import PROBLEMS_TOLD, TOO_COMPLEX, Budget, Json, TooComplex, dump, field_at, problem, short, shown
from .bounds import broken_bounds
from .examples import Examples
from .model import ANYTHING, NOTHING, TYPES, Node
from .patterns import exclude_each_other
from .sameness import Sameness
from .validation import Undecided, Validation

_Case = tuple[Node, ...]
_ONLY = {kind: Node(kind, type=frozenset([kind])) for kind in TYPES}
_VALUE_RULES = {"enum": "ENUM_ARRAY_NARROWED", "anyOf": "SUM_TYPE_NARROWED", "oneOf": "SUM_TYPE_NARROWED"}
_ALL_VALUES: dict[str, list[Json]] = {"null": [None], "boolean": [False, True]}


class _Problem(NamedTuple):
    path: str
    rule: str
    sentence: str


def problems(reader: Node, writer: Node) -> list[str]:
    try:
        found = _Inclusion().problems(reader, (writer,), "")
    except (TooComplex, RecursionError):
        return [TOO_COMPLEX]
    return [problem(field_at(path), rule, sentence) for path, rule, sentence in found]


class _Inclusion:
    def __init__(self) -> None:
        self._budget = Budget()
        self._validation = Validation(self._budget)
        self._examples = Examples()
        self._same = Sameness(self._budget).same
        self._failed: dict[tuple[Node, _Case], tuple[str, list[_Problem]]] = {}  # with the path that led there first
        self._assumed: dict[tuple[Node, _Case], None] = {}  # shown or being shown, in that order
        self._marked: dict[Node, frozenset[tuple[str, str]]] = {}

    def problems(self, reader: Node, writers: Iterable[Node], path: str) -> list[_Problem]:
        """A recursive schema leads back to the same question, whose answer is then assumed to be yes. If it turns out
        to be no, all that was shown meanwhile is forgotten.
        """
        self._budget.spend(3)
        path = short(path)
        key = reader, tuple(dict.fromkeys(node for node in writers if node))
        if not reader or key in self._assumed or any(self._same(reader, node) for node in key[1]):
            return []
        if key not in self._failed:
            before = len(self._assumed)
            self._assumed[key] = None
            found: dict[_Problem, None] = {}
            for case in self._cases(key[1]):
                found.update(dict.fromkeys(islice(self._case(reader, case, path), PROBLEMS_TOLD)))
                if len(found) >= PROBLEMS_TOLD:
                    break
            if not found:
                return []
            while len(self._assumed) > before:
                self._assumed.popitem()
            self._failed[key] = path, list(found)[:PROBLEMS_TOLD]
        first, known = self._failed[key]
        self._budget.spend(len(known))
        return [one._replace(path=short(path + one.path.removeprefix(first))) for one in known]

    def _with_all_of(self, given: Iterable[Node]) -> dict[Node, None]:
        """Return the nodes and all that hold with them, each once."""
        nodes: dict[Node, None] = {}
        waiting = list(given)
        for node in waiting:
            if node not in nodes:
                nodes[node] = None
                waiting += node.get("allOf", ())
        self._budget.spend(len(waiting))
        return nodes

    def _cases(self, holding: _Case) -> Iterator[_Case]:
        nodes = self._with_all_of(holding)
        for node in nodes:
            for keyword in ("anyOf", "oneOf"):
                self._budget.spend(len(node.get(keyword, ())) // 16)
                if keyword in node and not any(branch in nodes for branch in node[keyword]):
                    for branch in node[keyword]:
                        yield from self._cases((*nodes, branch))
                    return
        yield tuple(nodes)

    def _case(self, reader: Node, case: _Case, path: str) -> Iterator[_Problem]:
        if any(self._same(reader, node) for node in case):
            return
        listed = [node["enum"] for node in case if "enum" in node]
        if listed:
            yield from self._values(reader, case, min(listed, key=len).values(), path)
            return
        kinds, accepted = _kinds(case), _kinds(self._with_all_of([reader]))
        if lacking := [kind for kind in kinds if kind not in accepted]:
            rule = "TYPE_CHANGED" if kinds == lacking else "TYPE_NARROWED"
            yield _Problem(path, rule, f"the writer allows {_named(lacking)}, and the reader {_named(accepted)}")
            return
        for kind in kinds:
            if kind in _ALL_VALUES:
                yield from self._values(reader, case, _ALL_VALUES[kind], path)
            elif "enum" in reader:
                yield _Problem(path, "ENUM_ADDED", "the reader allows only listed values, and the writer others too")
            else:
                self._budget.spend(len(case))
                narrowed = (*case, _ONLY[kind]) if len(kinds) > 1 else case
                yield from self._combinations(reader, narrowed, kind, path)
                yield from (_Problem(path, *broken) for broken in broken_bounds(reader, case, kind, self._budget))
                if kind == "array":
                    yield from self._array(reader, case, path)
                elif kind == "object":
                    yield from self._object(reader, narrowed, path)

    def _values(self, reader: Node, case: _Case, values: Iterable[Json], path: str) -> Iterator[_Problem]:
        for value in values:
            try:
                error = self._validation.error(reader, value)
                if error is not None and not any(self._validation.error(node, value) for node in case):
                    rule = _VALUE_RULES.get(str((error.parent or error).validator), "TYPE_NARROWED")
                    yield _Problem(
                        path, rule, f"the writer allows {shown(value)}, against the reader's `{error.validator}`"
                    )
            except Undecided as undecided:
                yield _undecided(path, undecided.args[0])

    def _combinations(self, reader: Node, case: _Case, kind: str, path: str) -> Iterator[_Problem]:
        for part in reader.get("allOf", ()):
            yield from self.problems(part, case, path)
        for keyword in ("anyOf", "oneOf"):
            if keyword in reader:
                yield from self._some_branch(reader[keyword], case, kind, path)
        if "oneOf" in reader and _all(case, "anyOf") and not _all(case, "oneOf"):
            for value in self._examples.in_two(reader["oneOf"], case, kind):
                sentence = (
                    f"the writer allows {short(dump(value))}, which fits two alternatives of the reader's `oneOf`"
                )
                yield _Problem(path, "COMBINED_TYPE_CHANGED", sentence)
        if "not" in reader and not self._excludes(case, reader["not"], kind, path):
            yield _Problem(path, "NOT_TYPE_EXTENDED", "the reader's `not` excludes values that the writer may allow")
        if "if" in reader:
            twins = [node for node in case if "if" in node and self._same(node["if"], reader["if"])]
            if not self._excludes(case, reader["if"], kind, path):
                holding = (*case, reader["if"], *_all(twins, "then"))
                yield from self.problems(reader.get("then", ANYTHING), holding, path)
            yield from self.problems(reader.get("else", ANYTHING), (*case, *_all(twins, "else")), path)

    def _excludes(self, case: _Case, unwanted: Node, kind: str, path: str) -> bool:
        if not _kinds([unwanted, _ONLY[kind]]):
            return True
        return any(not self.problems(excluded, [unwanted], path) for excluded in _all(case, "not"))

    def _some_branch(self, branches: list[Node], case: _Case, kind: str, path: str) -> list[_Problem]:
        """Return nothing if a branch accepts the case, and otherwise the problems of the most similar branch."""
        self._budget.spend(len(branches) // 4)
        places = {node.place for node in case}
        marks = frozenset().union(*map(self._marks, case))
        self._budget.spend(len(marks) * (1 + len(branches) // 16) // 4)

        def distance(branch: Node) -> tuple[int, bool]:
            return -len(marks & self._marks(_referred(branch))), _referred(branch).place not in places

        failures = []
        for branch in sorted(branches, key=distance):
            if kind in _kinds(self._with_all_of([branch])):
                failures.append(self.problems(branch, case, path))
                if not failures[-1]:
                    break
        none = [_Problem(path, "SUM_TYPE_NARROWED", f"none of the reader's alternatives accepts the writer's {kind}")]
        return min(failures, key=len, default=none)

    def _marks(self, node: Node) -> frozenset[tuple[str, str]]:
        """Return what tells an object from its alternatives: the names of its properties, and their constants."""
        if node not in self._marked:
            properties = node.get("properties", {})
            self._budget.spend(len(properties))
            self._marked[node] = frozenset(
                (name, next(iter(inner.get("enum", ())), "")) for name, inner in properties.items()
            )
        return self._marked[node]

    def _array(self, reader: Node, case: _Case, path: str) -> Iterator[_Problem]:
        reader = self._evaluated(reader, "unevaluatedItems")
        case = tuple(self._evaluated(node, "unevaluatedItems") for node in case)
        listed = max(len(node.get("prefixItems", ())) for node in (reader, *case))
        for index in range(int(min([listed + 1, *_all(case, "maxItems")]))):
            self._budget.spend(len(case))
            inner = f"{path}[{index if index < listed else ''}]"
            yield from self.problems(_item(reader, index), [_item(node, index) for node in case], inner)
        least, most = reader.get("minContains", 1), reader.get("maxContains")
        if "contains" in reader and not any(
            node.get("minContains", 1) >= least
            and not self.problems(reader["contains"], [node["contains"]], path)
            and (
                most is None
                or (node.get("maxContains", most + 1) <= most and self._same(reader["contains"], node["contains"]))
            )
            for node in case
            if "contains" in node
        ):
            yield _Problem(path, "CONTAINS_NARROWED", "the writer does not guarantee the reader's `contains`")
        if "unevaluatedItems" in reader:
            yield _undecided(path, "unevaluatedItems")

    def _object(self, reader: Node, case: _Case, path: str) -> Iterator[_Problem]:
        reader = self._evaluated(reader, "unevaluatedProperties")
        writers = tuple(self._evaluated(node, "unevaluatedProperties") for node in case)
        names = dict.fromkeys(name for node in (reader, *writers) for name in node.get("properties", ()))
        required = {name for node in case for name in node.get("required", ())}
        self._budget.spend(len(names) * len(case) + len(required) + len(reader.get("required", ())))
        try:
            for name in names:
                yield from self._property(reader, writers, name, f"{path}.{name}")
        except Undecided as undecided:
            yield _undecided(path, undecided.args[0])
        for name in reader.get("required", ()):
            if name not in required and not reader.get("properties", {}).get(name, ANYTHING).has_default:
                sentence = "the reader requires it without a default, and the writer may leave it out"
                yield _Problem(f"{path}.{name}", "REQUIRED_ATTRIBUTE_ADDED", sentence)
        yield from self._other_properties(reader, writers, path)
        yield from self._dependencies(reader, case, required, path)
        if "propertyNames" in reader:
            allowed = (_ONLY["string"], *_all(case, "propertyNames"))
            yield from self.problems(reader["propertyNames"], allowed, f"{path}.<name>")
        if "unevaluatedProperties" in reader:
            yield _undecided(path, "unevaluatedProperties")

    def _property(self, reader: Node, case: _Case, name: str, path: str) -> Iterator[_Problem]:
        written = [inner for node in case for inner in self._validation.of_property(node, name)]
        declared = any(name in node.get("properties", ()) for node in case)
        for expected in self._validation.of_property(reader, name):
            found = self.problems(expected, written, path)
            if found and not declared and not any(written):
                sentence = "the writer lacks it and does not forbid additional properties, so it may have any value"
                yield _Problem(path, "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", sentence)
            elif found and expected is NOTHING:
                sentence = "the writer has it, and the reader forbids it"
                yield _Problem(path, "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", sentence)
            else:
                yield from found

    def _other_properties(self, reader: Node, case: _Case, path: str) -> Iterator[_Problem]:
        """Compare the properties that neither side names."""
        always = _all((node for node in case if not node.get("patternProperties")), "additionalProperties")
        writer = next((node for node in case if node.get("patternProperties")), ANYTHING)
        written, read = writer.get("patternProperties", {}), reader.get("patternProperties", {})
        rest = writer.get("additionalProperties", ANYTHING)
        for pattern, expected in read.items():
            self._budget.spend(len(written) * (1 + len(pattern) // 100))
            overlapping = [inner for other, inner in written.items() if not exclude_each_other(pattern, other)]
            for inner in [written[pattern]] if pattern in written else [*overlapping, rest]:
                yield from self.problems(expected, [*always, inner], f"{path}./{pattern}/")
        expected = reader.get("additionalProperties", ANYTHING)
        for inner in [rest, *(inner for pattern, inner in written.items() if pattern not in read)]:
            found = self.problems(expected, [*always, inner], f"{path}.*")
            if found and expected is NOTHING:
                sentence = "the writer allows additional properties, and the reader forbids them"
                found = [_Problem(path, "ADDITIONAL_PROPERTIES_REMOVED", sentence)]
            yield from found

    def _dependencies(self, reader: Node, case: _Case, required: set[str], path: str) -> Iterator[_Problem]:
        for name, needed in reader.get("dependentRequired", {}).items():
            given = {other for known in _all(case, "dependentRequired") for other in known.get(name, ())}
            self._budget.spend(len(case) + len(needed) + len(given))
            if lacking := [other for other in needed if other not in given and other not in required]:
                sentence = f"with it the reader requires `{short(lacking[0])}`, and the writer does not"
                yield _Problem(f"{path}.{name}", "DEPENDENCY_ARRAY_EXTENDED", sentence)
        for name, expected in reader.get("dependentSchemas", {}).items():
            holding = [known[name] for known in _all(case, "dependentSchemas") if name in known]
            yield from self.problems(expected, (*case, *holding), path)

    def _evaluated(self, node: Node, keyword: str) -> Node:
        """Replace an `unevaluated` keyword by plain ones, if what is evaluated does not depend on the value."""
        if keyword not in node:
            return node
        parts = list(self._with_all_of([node]))
        self._budget.spend(sum(map(len, _all(parts, "properties"))))
        rest = "items" if keyword == "unevaluatedItems" else "additionalProperties"
        plain = Node(node.place, **{key: value for key, value in node.items() if key != keyword})
        if _all(parts, rest) or _all(parts[1:], keyword) or node[keyword] is ANYTHING:  # nothing is left over
            return plain
        if any(key in part for part in parts for key in ("anyOf", "oneOf", "if", "dependentSchemas", "contains")):
            return node
        plain[rest] = node[keyword]
        for key in ("properties", "patternProperties"):
            plain[key] = {name: ANYTHING for named in _all(parts, key) for name in named} | node.get(key, {})
        longest = max(map(len, _all(parts, "prefixItems")), default=0)
        plain["prefixItems"] = [_item(node, index) for index in range(longest)]
        return plain


def _all(nodes: Iterable[Node], keyword: str) -> list[Json]:
    return [node[keyword] for node in nodes if keyword in node]


def _kinds(nodes: Iterable[Node]) -> list[str]:
    """Return the types that all nodes allow. Each integer is a number."""
    stated = _all(nodes, "type")
    return [kind for kind in TYPES if all(kind in it or (kind == "integer" and "number" in it) for it in stated)]


def _item(node: Node, index: int) -> Node:
    listed = node.get("prefixItems", ())
    found: Node = listed[index] if index < len(listed) else node.get("items", ANYTHING)
    return found


def _referred(node: Node) -> Node:
    found: Node = node["allOf"][-1] if "allOf" in node else node
    return found


def _named(kinds: list[str]) -> str:
    return " or ".join(kind for kind in kinds if kind != "integer" or "number" not in kinds) or "nothing"


def _undecided(path: str, what: str) -> _Problem:
    return _Problem(path, "UNDECIDED", f"the registry cannot tell whether this change keeps to `{short(what)}`")
