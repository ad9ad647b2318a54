"""Reads and writes JSON for the formats that use it, and bounds the work that a schema or a value can cause."""

from __future__ import annotations

import hashlib
import json
import math
from collections.abc import Callable, Sequence
from typing import Any, TypeAlias

from .schema import InvalidSchema, Source

Json: TypeAlias = Any  # parsed JSON

MAX_NESTING = 128  # of JSON's arrays and objects; the formats recurse, and Python allows 1,000 calls
MAX_TOTAL_TEXT = 4 << 20  # a schema with all its references; parsed JSON takes up to 30 times the memory of its text
MAX_STEPS = 500_000  # for one schema, comparison or value; they take one or two seconds

PROBLEMS_TOLD = 20


class TooComplex(Exception):
    """The budget is used up."""


class Budget:
    """Counts steps of work. Types that refer to each other can describe far more than their text has."""

    def __init__(self, extra: int = 0) -> None:
        self._left = MAX_STEPS + extra

    def spend(self, steps: int = 1) -> None:
        self._left -= steps
        if self._left < 0:
            raise TooComplex


TOO_COMPLEX = f"the schemas are too complex to compare: that takes more than {MAX_STEPS} steps, or leads too deep"


def _finite(text: str) -> float:
    number = float(text)
    if not math.isfinite(number):
        raise ValueError(f"{short(text)} is not a finite number")
    return number


def load(text: str | bytes, refusal: type[ValueError], what: str, fraction: Callable[[str], object] = _finite) -> Json:
    """Parse JSON strictly, or raise `refusal` with a sentence about `what`."""
    too_deep = refusal(f"{what} is nested more than {MAX_NESTING} deep")
    try:
        text = text if isinstance(text, str) else text.decode()
        document = json.loads(text, parse_float=fraction, parse_constant=_finite)
        if "\\u" in text or not text.isascii():
            json.dumps(document, ensure_ascii=False, default=str).encode()
    except RecursionError:
        raise too_deep from None
    except UnicodeError:
        raise refusal(f"{what} is not valid Unicode") from None
    except ArithmeticError:
        raise refusal(f"{what} has a number that is out of range") from None
    except ValueError as error:
        raise refusal(f"{what} is not JSON: {str(error).partition('; use sys.')[0]}") from None
    level = [document]
    for _ in range(MAX_NESTING + 1):
        nested = [item for item in level if isinstance(item, dict | list)]
        if not nested:
            return document
        level = [child for item in nested for child in (item.values() if isinstance(item, dict) else item)]
    raise too_deep


def load_schemas(text: str, references: Sequence[Source]) -> tuple[Json, list[tuple[str, Json]]]:
    """Parse a schema, and its references with their names."""
    if len(text) + sum(len(source.text) for source in references) > MAX_TOTAL_TEXT:
        raise InvalidSchema(f"the schema and its references have more than {MAX_TOTAL_TEXT} characters together")
    others = [(name, load(other, InvalidSchema, f"the reference `{short(name)}`")) for name, other in references]
    return load(text, InvalidSchema, "the schema"), others


def dump(document: object, *, sort: bool = False) -> str:
    return json.dumps(document, ensure_ascii=False, separators=(",", ":"), sort_keys=sort)


def digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def problem(place: str, rule: str, sentence: str) -> str:
    """Word an incompatibility. The rules are named like Confluent's."""
    return f"{place}: {sentence} ({rule})"


def field_at(path: str) -> str:
    return f"the field `{short(path.removeprefix('.'))}`" if path else "the value"


def short(text: str) -> str:
    """Shorten a name or a path for a message."""
    return text if len(text) <= 200 else f"{text[:60]}...{text[-137:]}"


def shown(value: object) -> str:
    """Describe a value for a message."""
    if isinstance(value, dict | list):
        return "an object" if isinstance(value, dict) else "an array"
    return short(dump(value[:300] if isinstance(value, str) else value) if _is_plain(value) else str(value))


def _is_plain(value: object) -> bool:
    return value is None or isinstance(value, str | bool)
