"""Judges a change of a JSON Schema by the rules of Confluent's registry, and names the first rule that it breaks.

inclusion.py asks which values the schemas allow. These rules compare the keywords one by one instead. So they refuse
some safe changes, such as a new `"minLength": 0`, and do not look at `propertyNames`, `contains` or `if`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ..json_text import MAX_STEPS, TOO_COMPLEX, Budget, Json, TooComplex, field_at, problem, short, shown
from .model import BRANCHES, identity
from .parts import Part, Parts
from .patterns import Patterns

_Found = Iterator[str]
_LIMITS = {
    "string": ("minLength", "maxLength"),
    "number": ("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"),
    "object": ("minProperties", "maxProperties"),
    "array": ("minItems", "maxItems", "minContains", "maxContains"),
}


def objections(reader: Parts, writer: Parts) -> list[str]:
    try:
        return list(_Comparison(reader, writer).schemas(reader.root, writer.root, ""))
    except (TooComplex, RecursionError):
        return [TOO_COMPLEX]


class _Comparison:
    """In each method, `new` is the reader's side and `old` the writer's."""

    def __init__(self, reader: Parts, writer: Parts) -> None:
        self._reader, self._writer = reader, writer
        self._budget = Budget(MAX_STEPS)
        self._patterns = Patterns(self._budget)
        self._failed: dict[tuple[Part, Part], str] = {}
        self._assumed: dict[tuple[Part, Part], None] = {}  # shown or being shown, in that order

    def schemas(self, new: Json, old: Json, path: str) -> _Found:
        if found := self._first(self._reader.of(new), self._writer.of(old), short(path)):
            yield found

    def _first(self, new: Part, old: Part, path: str) -> str:
        """A recursive schema leads back to the same pair, which is then assumed to be compatible."""
        self._budget.spend(3)
        if (new, old) not in self._failed and (new, old) not in self._assumed:
            before = len(self._assumed)
            self._assumed[new, old] = None
            if found := next(self._parts(new, old, path), ""):
                while len(self._assumed) > before:
                    self._assumed.popitem()
                self._failed[new, old] = found
        return self._failed.get((new, old), "")

    def _parts(self, new: Part, old: Part, path: str) -> _Found:
        if new.kind in BRANCHES and old.kind in BRANCHES:
            yield from self._lists(new, old, path)
        elif new.kind == old.kind:
            yield from _limits(new, old, path)
            yield from self._contents(new, old, path)
        elif new.kind != "anything" and old.kind != "nothing" and not (new.is_bytes and old.is_bytes):
            pairs = [(one, old) for one in new.branches if new.kind != "allOf" or len(new.branches) == 1]
            pairs += [(new, one) for one in old.branches if old.kind == "allOf" or len(old.branches) == 1]
            if all(self._first(*pair, path) for pair in pairs):
                yield _problem(path, "TYPE_CHANGED", f"the reader has {_named(new)} and the writer {_named(old)}")

    def _lists(self, new: Part, old: Part, path: str) -> _Found:
        ours, theirs = len(new.branches), len(old.branches)
        is_single = (theirs == 1 and (ours == 1 or new.kind == "oneOf")) or (ours == 1 and old.kind == "allOf")
        if new.kind not in (old.kind, "anyOf") and not is_single:
            yield _problem(path, "COMBINED_TYPE_CHANGED", f"the reader has {_named(new)} and the writer {_named(old)}")
        if ours > theirs and new.kind == "allOf":
            yield _problem(path, "PRODUCT_TYPE_EXTENDED", "the reader has more conditions than the writer")
        if ours < theirs and old.kind != "allOf":
            yield _problem(path, "SUM_TYPE_NARROWED", "the reader has fewer alternatives than the writer")
        partners: dict[int, int] = {}  # for a branch of the reader, that of the writer
        positions = {self._reader.texts.get(branch): index for index, branch in enumerate(new.branches)}

        def match(index: int, tried: set[int]) -> bool:
            """Find a partner for a branch of the writer, if need be by finding another one for an earlier branch."""
            likely = positions.get(self._writer.texts.get(old.branches[index], ""), index)
            for step in range(ours):
                self._budget.spend()
                other = (likely + step) % ours
                if other not in tried and not self._first(new.branches[other], old.branches[index], path):
                    tried.add(other)
                    if other not in partners or match(partners[other], tried):
                        partners[other] = index
                        return True
            return False

        if sum(match(index, set()) for index in range(theirs)) < min(ours, theirs):
            sentence = f"a part of the writer's {_named(old)} has no compatible part of its own for the reader"
            yield _problem(path, "COMBINED_TYPE_SUBSCHEMAS_CHANGED", sentence)

    def _contents(self, new: Part, old: Part, path: str) -> _Found:
        kind, ours, theirs = new.kind, new.keywords, old.keywords
        if kind in ("enum", "const"):
            read, written = ({*map(identity, one[kind] if kind == "enum" else [one[kind]])} for one in (ours, theirs))
            self._budget.spend(sum(1 + len(value) // 64 for value in (*read, *written)))
            if not written <= read:
                yield _problem(path, "ENUM_ARRAY_NARROWED", f"the reader lacks {short(min(written - read))}")
        elif kind == "not":
            self._reader, self._writer = self._writer, self._reader
            found = any(self.schemas(theirs["not"], ours["not"], path))
            self._reader, self._writer = self._writer, self._reader
            if found:
                yield _problem(path, "NOT_TYPE_EXTENDED", "the reader's `not` excludes more than the writer's")
        elif kind == "string" and ours.get("pattern", theirs.get("pattern")) != theirs.get("pattern"):
            yield _changed(path, "pattern", ours, theirs)
        elif kind == "number":
            if new.is_integer and not old.is_integer:
                yield _problem(path, "TYPE_NARROWED", "the reader has integer and the writer number")
            if "multipleOf" in ours and ours["multipleOf"] != theirs.get("multipleOf"):
                factor, earlier = int(ours["multipleOf"]), int(theirs.get("multipleOf", 0))
                if not 0 < factor < earlier or earlier % factor:
                    yield _changed(path, "multipleOf", ours, theirs)
        elif kind == "object":
            yield from self._properties(ours, theirs, path)
            yield from self._dependencies(ours, theirs, path)
            yield from self._others("Properties", ours, theirs, path)
        elif kind == "array":
            yield from self._items(ours, theirs, path)
            yield from self._others("Items", ours, theirs, path)

    def _properties(self, new: Json, old: Json, path: str) -> _Found:
        read, written = new.get("properties", {}), old.get("properties", {})
        self._budget.spend(len(read) + len(written) + len(new.get("required", ())) + len(old.get("required", ())))
        required, was_required = set(new.get("required", ())), set(old.get("required", ()))
        for name in read | written:
            inner, is_open = f"{path}.{name}", False
            if name in read and name in written:
                yield from self.schemas(read[name], written[name], inner)
            elif name in written:
                yield from self._removed("PROPERTY", self._rest(new, "Properties", name), written[name], inner)
            else:
                rest = self._rest(old, "Properties", name)
                is_open = rest is None
                yield from self._added("PROPERTY", read[name], rest, inner)
            is_new = name in read and name in required and not (name in was_required and name in written)
            if is_new and not is_open and not self._reader.has_default(read[name]):
                yield _problem(inner, "REQUIRED_ATTRIBUTE_ADDED", "the reader newly requires it, without a default")

    def _items(self, new: Json, old: Json, path: str) -> _Found:
        if new.get("uniqueItems") and not old.get("uniqueItems"):
            yield _changed(path, "uniqueItems", new, old)
        ours, theirs = new.get("items", []), old.get("items", [])
        if not isinstance(ours, list):
            if isinstance(theirs, list):
                yield _problem(path, "SCHEMA_ADDED", "only the reader has one schema for all items")
            else:
                yield from self.schemas(ours, theirs, f"{path}[]")
        read, written = (one if isinstance(one, list) else [] for one in (ours, theirs))
        for index in range(max(len(read), len(written))):
            self._budget.spend()
            if index >= len(read):
                yield from self._removed("ITEM", self._rest(new, "Items"), written[index], f"{path}[{index}]")
            elif index >= len(written):
                yield from self._added("ITEM", read[index], self._rest(old, "Items"), f"{path}[{index}]")
            else:
                yield from self.schemas(read[index], written[index], f"{path}[{index}]")

    def _rest(self, keywords: Json, members: str, name: str | None = None) -> Json:
        """Return the schema for a property or item that is not listed: None if the content is open, False if closed."""
        patterns = {} if name is None else keywords.get("patternProperties", {})
        for pattern, schema in patterns.items():
            if self._patterns.matches(pattern, name or ""):
                return schema
        if (rest := keywords.get(f"additional{members}", True)) is not True:
            return rest
        if (rest := keywords.get(f"unevaluated{members}", True)) not in (True, {}):
            return rest
        return False if patterns else None

    def _removed(self, member: str, rest: Json, old: Json, path: str) -> _Found:
        if rest is False and old is not False:
            yield _problem(path, f"{member}_REMOVED_FROM_CLOSED_CONTENT_MODEL", "the reader forbids it")
        elif rest is not None:
            yield from self.schemas(rest, old, path)

    def _added(self, member: str, new: Json, rest: Json, path: str) -> _Found:
        if rest is not None:
            yield from self.schemas(new, rest, path)
        elif self._reader.of(new).kind != "anything":
            sentence = "the writer lacks it and does not forbid it, so it may have any value"
            yield _problem(path, f"{member}_ADDED_TO_OPEN_CONTENT_MODEL", sentence)

    def _others(self, members: str, new: Json, old: Json, path: str) -> _Found:
        """Compare `additionalProperties` and its three relatives."""
        for keyword, absent in ((f"additional{members}", True), (f"unevaluated{members}", None)):
            ours, theirs = new.get(keyword, absent), old.get(keyword, absent)
            if ours is not absent and (theirs is absent or (ours is False and theirs is not False)):
                yield _changed(path, keyword, new, old)
            elif ours is not absent:
                yield from self.schemas(ours, theirs, f"{path}.*")

    def _dependencies(self, new: Json, old: Json, path: str) -> _Found:
        for keyword in ("dependencies", "dependentRequired", "dependentSchemas"):
            for name, needed in new.get(keyword, {}).items():
                earlier = old.get(keyword, {}).get(name, [])
                self._budget.spend(1 + sum(len(one) for one in (needed, earlier) if isinstance(one, list)))
                if not isinstance(needed, list) and not isinstance(earlier, list):
                    yield from self.schemas(needed, earlier, path)
                elif not isinstance(needed, list) or set(needed) - set(earlier if isinstance(earlier, list) else ()):
                    yield _problem(f"{path}.{name}", "DEPENDENCY_ADDED", "with it the reader requires more")


def _limits(new: Part, old: Part, path: str) -> _Found:
    for keyword in _LIMITS.get(new.kind, ()):
        ours, theirs = new.keywords.get(keyword), old.keywords.get(keyword)
        if ours is None or isinstance(ours, bool):  # draft 4 has flags for exclusive limits
            continue
        if theirs is None or isinstance(theirs, bool) or (ours < theirs if "max" in keyword.lower() else ours > theirs):
            yield _changed(path, keyword, new.keywords, old.keywords)


def _changed(path: str, keyword: str, new: Json, old: Json) -> str:
    rule = re.sub("(?=[A-Z])", "_", keyword).upper() + ("_CHANGED" if keyword in old else "_ADDED")
    earlier = shown(old[keyword]) if keyword in old else "none"
    return _problem(path, rule, f"the reader has {shown(new[keyword])} as `{keyword}`, and the writer {earlier}")


def _named(part: Part) -> str:
    if part.is_implied:
        return " with ".join(map(_named, part.branches))
    return "integer" if part.is_integer else part.kind


def _problem(path: str, rule: str, sentence: str) -> str:
    return problem(field_at(path), rule, sentence)
