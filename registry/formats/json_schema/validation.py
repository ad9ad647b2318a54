"""Validates values against nodes, with the library `jsonschema`.

Each keyword is paid from a budget. The keywords whose time the budget could not bound are replaced: those with
patterns, and those that compare all values with each other.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import partial

from jsonschema import Draft202012Validator, ValidationError, validators
from jsonschema.exceptions import best_match

from ..json_text import MAX_STEPS, Budget, Json, TooComplex, field_at, short, shown
from ..schema import InvalidValue
from .model import NOTHING, Node, identity, is_multiple
from .patterns import Patterns

_Errors = Iterator[ValidationError]


class Undecided(Exception):
    """Only Python's `re` could answer, which the registry must not run. The argument is a pattern or a keyword."""


def check_value(root: Node, value: Json, size: int) -> None:
    """For commands, where a slow pattern delays only its user."""
    try:
        error = Validation(Budget(50 * size), may_backtrack=True).error(root, value)
    except (TooComplex, RecursionError):
        raise InvalidValue(f"the value is nested too deep, or takes over {MAX_STEPS} steps to validate") from None
    except Undecided as undecided:
        raise InvalidValue(f"the pattern {shown(undecided.args[0])} is not supported") from None
    if error is not None:
        path = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in error.absolute_path)
        raise InvalidValue(f"{field_at(path)} {_sentence(error)}")


def _sentence(error: ValidationError) -> str:
    keyword, rule = str(error.validator), error.validator_value
    if error.schema is NOTHING:
        return "is not allowed"
    if keyword in ("required", "dependentRequired", "unevaluatedProperties"):
        return f"breaks `{keyword}`: {short(error.message)}"
    stated = "" if isinstance(rule, dict | list) else f" {shown(rule)}"
    if isinstance(rule, frozenset) or keyword == "enum":
        stated = f" {short(', '.join(sorted(rule)))}"  # type: ignore[arg-type]
    return f"is {shown(error.instance)}, which breaks `{keyword}`{stated}"


class Validation:
    def __init__(self, budget: Budget, *, may_backtrack: bool = False) -> None:
        self.budget = budget
        self._patterns = Patterns(budget, large=may_backtrack)
        self._may_backtrack = may_backtrack

    def error(self, node: Node, value: Json) -> ValidationError | None:
        first = next(_Validator(node, format_checker=self).iter_errors(value), None)
        return None if first is None else best_match([first])

    def matches(self, pattern: str, text: str) -> bool:
        found = self._patterns.matches(pattern, text)
        if found is not None:
            return found
        if self._may_backtrack:
            try:
                return re.search(pattern, text) is not None
            except (re.error, OverflowError):
                pass
        raise Undecided(pattern)

    def of_property(self, node: Node, name: str) -> list[Node]:
        """Return the subschemas that a node has for a property."""
        found = [node["properties"][name]] if name in node.get("properties", ()) else []
        found += [inner for pattern, inner in node.get("patternProperties", {}).items() if self.matches(pattern, name)]
        return found or ([node["additionalProperties"]] if "additionalProperties" in node else [])

    def keyword_errors(self, keyword: str, validator: Json, rule: Json, value: Json, node: Node) -> _Errors:
        self.budget.spend(3 + (0 if keyword == "enum" else _length(rule) // 4) + _length(value))
        if keyword in _PROPERTIES:
            if isinstance(value, dict) and keyword == next(filter(node.__contains__, _PROPERTIES)):
                for name, inner in value.items():
                    for subschema in self.of_property(node, name):
                        yield from validator.descend(inner, subschema, path=name)
        elif keyword in ("enum", "pattern", "multipleOf", "uniqueItems"):
            if not self._holds(keyword, rule, value):
                yield ValidationError(keyword)
        elif keyword == "unevaluatedProperties" and isinstance(value, dict) and not self._may_backtrack:
            raise Undecided(keyword)
        else:
            for error in Draft202012Validator.VALIDATORS[keyword](validator, rule, value, node) or ():
                self.budget.spend(5 + len(error.message) // 20)
                yield error

    def _holds(self, keyword: str, rule: Json, value: Json) -> bool:
        if keyword == "enum":
            return self._identity(value) in rule
        if keyword == "pattern":
            return not isinstance(value, str) or self.matches(rule, value)
        if keyword == "multipleOf":
            return type(value) not in (int, float) or is_multiple(value, rule, self.budget)
        return not (rule and isinstance(value, list)) or len(set(map(self._identity, value))) == len(value)

    def _identity(self, value: Json) -> str:
        text = identity(value)
        self.budget.spend(1 + len(text) // 8)
        return text


_PROPERTIES = ("properties", "patternProperties", "additionalProperties")


def _length(value: Json) -> int:
    return len(value) if isinstance(value, list | dict) else 0


def _keyword(keyword: str, validator: Json, rule: Json, value: Json, node: Node) -> _Errors:
    """The library hands only `format_checker` on to the validators of subschemas, so the Validation travels there."""
    validation: Validation = validator.format_checker
    return validation.keyword_errors(keyword, validator, rule, value, node)


_Validator: Json = validators.extend(  # type: ignore[no-untyped-call]
    Draft202012Validator, {keyword: partial(_keyword, keyword) for keyword in Draft202012Validator.VALIDATORS}
)
