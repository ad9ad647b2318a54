"""The names that programs and scripts may use: of modules, classes, methods, arguments, results, options and events.

`python_names` and `command_names` look at the version that runs, `event_names` reads a page of its docs. `missing`
compares the names of a release with those of a later version.
"""

from __future__ import annotations

import argparse
import ast
import enum
import inspect
import re
from collections.abc import Callable, Iterator
from importlib import import_module
from pathlib import Path
from typing import Any, get_args, get_type_hints

MODULES = ("barnabas.client", "barnabas.client.errors", "barnabas")


def python_names() -> dict[str, Any]:
    """Per module its exported names. A class has its attributes, and how its methods are called."""
    found: dict[str, dict[str, Any]] = {}
    told: dict[object, str] = {}  # a class is told once, also if two modules export it
    for module in MODULES:
        found[module] = {}
        for name in exports(module):
            value = getattr(import_module(module), name)
            found[module][name] = {"is": told[value]} if value in told else _names_of(value)
            told.setdefault(value, f"{module}.{name}")
    return found


def exports(name: str) -> list[str]:
    """Return the names that a module defines, or imports `as` themselves to mark them as public."""
    module = import_module(name)
    tree = ast.parse(Path(inspect.getsourcefile(module) or "").read_text("utf-8"))
    found = {
        alias.name
        for node in ast.walk(tree)
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
        if alias.asname == alias.name
    }
    found |= {node.name for node in tree.body if isinstance(node, ast.ClassDef)}
    return sorted(name for name in found | set(getattr(module, "__all__", ())) if not name.startswith("_"))


def _names_of(value: object) -> dict[str, Any]:
    if not isinstance(value, type):
        return {}
    if issubclass(value, BaseException):
        return {"caught_as": [base.__name__ for base in value.__mro__ if issubclass(base, Exception)]}
    found = {"has": fields(value), "methods": methods(value)}
    return {key: names for key, names in found.items() if names}


def methods(of: type) -> dict[str, dict[str, Any]]:
    """Return the arguments of each public method, and the fields of its result."""
    found = {}
    for name, value in inspect.getmembers(of, inspect.isfunction):
        if not name.startswith("_") or name == "__init__":
            returned = fields(hints(value).get("return"))
            found[name] = {"takes": _arguments(value), **({"returns": returned} if returned else {})}
    return found


def _arguments(function: Callable[..., object]) -> list[str]:
    """As in a `def`, without `self`: names, with "=" if they may be left out; "*" before those without a place."""
    found = []
    for one in list(inspect.signature(function).parameters.values())[1:]:
        if one.kind is one.KEYWORD_ONLY and "*" not in found:
            found.append("*")
        stars = {one.VAR_POSITIONAL: "*", one.VAR_KEYWORD: "**"}.get(one.kind, "")
        found.append(f"{stars}{one.name}{'' if stars or one.default is one.empty else '='}")
    return found


def fields(hint: object, within: tuple[object, ...] = ()) -> dict[str, Any]:
    """The public fields of a class, or of the classes that an annotation names, with the fields of their values."""
    found: dict[str, Any] = {}
    for inner in get_args(hint):
        found |= fields(inner, within)
    if not isinstance(hint, type) or not hint.__module__.startswith("barnabas") or hint in within:
        return found
    if issubclass(hint, enum.Enum):
        return {"one_of": list(hint.__members__)}
    found |= {name: fields(inner, (*within, hint)) for name, inner in hints(hint).items() if not name.startswith("_")}
    properties = inspect.getmembers(hint, lambda value: isinstance(value, property))
    return found | {name: {} for name, _ in properties if not name.startswith("_")}


def hints(of: object) -> dict[str, Any]:
    try:
        return get_type_hints(of)
    except (NameError, TypeError):  # an annotation that is only for type checkers
        return {}


# --- Commands, and pages ---


def commands(parser: argparse.ArgumentParser) -> Iterator[argparse.ArgumentParser]:
    """This one, and all below it."""
    yield parser
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for child in action.choices.values():
                yield from commands(child)


def command_names(parser: argparse.ArgumentParser) -> dict[str, dict[str, bool]]:
    """Each command with its options: True for those that take a value."""
    return {
        command.prog: {option: action.nargs != 0 for action in command._actions for option in action.option_strings}
        for command in commands(parser)
    }


def event_names(page: str) -> dict[str, dict[str, str]]:
    """Each event of docs/reference/events.md with its fields and their types."""
    found = {}
    for section in re.split(r"^## ", page, flags=re.MULTILINE)[1:]:
        rows = re.findall(r"^\| `(\w+)` \| (\w+) \|$", section, re.MULTILINE)
        if rows:
            found[section.partition("\n")[0]] = dict(rows)
    return found


def command_lines(page: str) -> list[str]:
    """The commands of a page that its version accepts: typed in a transcript, or given as examples."""
    found = []
    for block in re.findall(r"^```(?:console|text|sh)\n(.*?)^```$", page, re.MULTILINE | re.DOTALL):
        turns = re.split(r"^\$ ", block, flags=re.MULTILINE)
        if len(turns) > 1:
            accepted = [turn for turn in turns[1:] if not ("; see `barnabas" in turn and "(exit code 2)" in turn)]
            lines = [turn.partition("\n")[0] for turn in accepted]
        else:
            lines = [line.strip() for line in block.splitlines() if re.match(r"\s*(eval .*)?barnabas [a-z]", line)]
        for line in lines:
            # up to a pipe, a redirection, a bracket, or the explanation after two spaces
            found += re.findall(r"(?<![\w/-])barnabas (?:(?!  )(?:[^|<>&;'\")]|'[^']*'|\"[^\"]*\"))+", line)
    return sorted({line.strip() for line in found})


# --- Comparing ---


def missing(released: Any, now: Any, at: str = "") -> list[str]:
    """Return a line for each name, or entry under a name, that the release has and this version lacks.

    None in the release stands for anything.
    """
    if released is None:
        return []
    if at.endswith("/takes"):
        return [f"{at}: {problem}" for problem in _refused(released, now)]
    if isinstance(released, dict) and isinstance(now, dict):
        gone = [f"{at}/{key} is gone" for key in released if key not in now]
        both = [key for key in released if key in now]
        return gone + [line for key in both for line in missing(released[key], now[key], f"{at}/{key}")]
    if isinstance(released, list) and isinstance(now, list):
        return [f"{at}: {one!r} is gone" for one in released if one not in now]
    return [] if released == now else [f"{at}: expected {released!r}, found {now!r}"]


def _refused(released: list[str], now: list[str]) -> list[str]:
    """Why calls of a method that were right in the release are not any more."""
    placed, named = _split(released)
    placed_now, named_now = _split(now)
    known = {name.strip("=") for name in (*placed_now, *named_now)}
    anything = any(name.startswith("**") for name in now)
    problems = [f"no argument {name}" for name in (*placed, *named) if name.strip("=") not in known and not anything]
    for place, name in enumerate(placed):
        if [one.strip("=") for one in placed_now[place : place + 1]] != [name.strip("=")]:
            problems.append(f"argument {place + 1} is not {name.strip('=')} any more")
    required = {name for name in (*placed_now, *named_now) if not name.endswith("=") and not name.startswith("*")}
    return problems + [f"{name} must be given now" for name in sorted(required - {*placed, *named})]


def _split(arguments: list[str]) -> tuple[list[str], list[str]]:
    """Arguments that may be given by their place, and those that have only a name."""
    at = arguments.index("*") if "*" in arguments else len(arguments)
    placed = [name for name in arguments[:at] if not name.startswith("*")]
    return placed, [name for name in arguments if name not in placed and name != "*"]
