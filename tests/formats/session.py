"""Runs command lines one after the other, and tells how each has answered."""

import json
import shlex
from functools import reduce
from typing import Any

from support.real_clusters import Home


def play(home: Home, lines: list[list[str]]) -> list[dict[str, Any]]:
    """Run command lines, each with its standard input: their exit codes, and the shape of JSON that they print."""
    return [{"line": line, "given": given, **answer(home, line, *given)} for line, *given in lines]


def answer(home: Home, line: str, given: str = "") -> dict[str, Any]:
    """How one command answers."""
    code, printed, _ = home.barnabas(*shlex.split(line)[1:], given=given)
    told: dict[str, Any] = {"code": code}
    if printed.startswith(("{", "[")):
        try:
            told["json"] = shape(json.loads(printed))
        except json.JSONDecodeError:  # an object a line
            told["json"] = shape([json.loads(row) for row in printed.splitlines()])
    return told


def shape(value: object) -> object:
    """The keys and the kinds of values, without the values; None for what is not known.

    A list has the shape of all its elements together.
    """
    if isinstance(value, dict):
        return {key: {} if key in ("fields", "headers") else shape(one) for key, one in value.items()}
    if isinstance(value, list):
        return {"each": reduce(_together, map(shape, value), None)}
    if value is None:
        return None
    return "number" if isinstance(value, int | float) and not isinstance(value, bool) else type(value).__name__


def _together(one: object, other: object) -> object:
    if isinstance(one, dict) and isinstance(other, dict):
        return {key: _together(one.get(key), other.get(key)) for key in {**one, **other}}
    return one if other is None else other
