"""Reads a TOML file of a user, and checks its tables, keys and types against a struct.

Each error names the file, the line and the key, and says what was expected. The libraries report only some of this.
"""

import json
import re
import tomllib
from collections.abc import Iterator
from difflib import get_close_matches
from os import PathLike
from types import UnionType
from typing import Annotated, Literal, NamedTuple, NoReturn, TypeGuard, TypeVar, Union, get_args, get_origin

import msgspec
from msgspec.structs import FieldInfo, fields

from ...client.user_text import NotText, read_user_file
from .toml_lines import KeyPath, key_lines, line_of

S = TypeVar("S", bound=msgspec.Struct)

_WORDS: dict[object, str] = {bool: "true or false", float: "a number", int: "a whole number", str: "a string"}


class ConfigError(ValueError):
    """A cluster file or a scenario cannot be used. The message is one sentence for the person who wrote the file."""


class Problem(NamedTuple):
    """A reason why a file cannot be used."""

    path: KeyPath  # the key that the user should change
    text: str
    other: KeyPath | None = None  # the key that conflicts with it; the line of this key replaces {other} in the text


def read_toml(path: str | PathLike[str], what: str) -> str:
    """Return the text of a file. `what` is the kind of file, such as "a scenario". Raises ConfigError."""
    try:
        return read_user_file(path)
    except OSError as error:
        raise ConfigError(f"{path}: {(error.strerror or 'unreadable').lower()}, expected {what} in TOML.") from None
    except NotText as error:
        raise ConfigError(f"{path}: {error}, expected {what} in TOML.") from None


def parse_toml(name: str, text: str) -> dict[str, object]:
    """Return the tables and keys in the text of the file `name`. Raises ConfigError."""
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        _refuse_syntax(name, text, str(error))


def convert_toml(name: str, text: str, document: dict[str, object], kind: type[S]) -> S:
    """Convert what `parse_toml` has returned. Raises ConfigError for the first problem."""
    for problem in _table(document, kind, (), "the file"):
        refuse(name, text, problem)
    return msgspec.convert(document, type=kind)


def convert_table(table: dict[str, object], kind: type[S], where: str) -> S:
    """Convert a table that comes from no file. Errors call it `where`. Raises ConfigError for the first problem."""
    for problem in _table(table, kind, (where,), where):
        raise ConfigError(problem.text + ("" if problem.text.endswith("?") else "."))
    return msgspec.convert(table, type=kind)


def _is_table(kind: object) -> TypeGuard[type[msgspec.Struct]]:
    return isinstance(kind, type) and issubclass(kind, msgspec.Struct)


def _table(raw: object, kind: type[msgspec.Struct], path: KeyPath, where: str) -> Iterator[Problem]:
    if not isinstance(raw, dict):
        name = next(part for part in reversed(path) if isinstance(part, str))
        yield Problem(path, f"`{name}` is {_shown(raw)}, expected the table {where}")
        return
    yield from _unknown_keys(raw, kind, path, f"in {where}" if path else "at the top level")
    for field in sorted(fields(kind), key=lambda field: not path and field.required):  # [[node]] last, as in files
        key = field.encode_name
        table = next(filter(_is_table, (field.type, *get_args(field.type))), None)
        if table is not None and get_origin(field.type) in (list, tuple):
            yield from _tables(raw.get(key, []), table, (*path, key), required=field.required)
        elif table is not None and key in raw:
            name = ".".join(part for part in (*path, key) if isinstance(part, str))
            yield from _table(raw[key], table, (*path, key), f"[{name}]")
        elif key in raw:
            yield from _value(raw[key], field, (*path, key), where)
        elif field.required:
            yield Problem(path, f"{where} has no `{key}`, expected {expected_value(field.type)}")


def _tables(raw: object, kind: type[msgspec.Struct], path: KeyPath, *, required: bool) -> Iterator[Problem]:
    name = ".".join(part for part in path if isinstance(part, str))
    if not isinstance(raw, list):
        yield Problem(path, f"`{path[-1]}` is not an array of tables, expected [[{name}]] with two brackets")
        return
    if required and not raw:
        yield Problem(path, f"there is no [[{name}]], expected at least one")
    for index, table in enumerate(raw):
        yield from _table(table, kind, (*path, index), f"[[{name}]]")


def _unknown_keys(raw: dict[str, object], kind: type[msgspec.Struct], path: KeyPath, where: str) -> Iterator[Problem]:
    known = sorted(field.encode_name for field in fields(kind))
    for key in raw:
        if key not in known:
            close = get_close_matches(key, known, n=1)
            advice = f"did you mean `{close[0]}`?" if close else f"expected one of: {listed(known)}"
            yield Problem((*path, key), f"unknown key `{key}` {where}, {advice}")


def _value(value: object, field: FieldInfo, path: KeyPath, where: str) -> Iterator[Problem]:
    try:
        msgspec.convert(value, type=field.type)
    except msgspec.ValidationError:
        shown = "not valid" if _is_secret(field.type) else _shown(value)
        yield Problem(path, f"`{field.encode_name}` in {where} is {shown}, expected {expected_value(field.type)}")


def _is_secret(kind: object) -> bool:
    return "secret" in (kind.extra or {}) if isinstance(kind, msgspec.Meta) else any(map(_is_secret, get_args(kind)))


def expected_value(kind: object) -> str:
    """Describe the values that a field of this type accepts. The type's own description comes first, if it has one."""
    origin, args = get_origin(kind), get_args(kind)
    if origin is Annotated:
        described = [meta.description for meta in args[1:] if isinstance(meta, msgspec.Meta) and meta.description]
        return described[0] if described else expected_value(args[0]) + _bounds(args[1])
    if origin is Literal:
        return " or ".join(_shown(choice) for choice in args)
    if origin in (Union, UnionType):
        return " or ".join(expected_value(arm) for arm in args if arm is not type(None))
    if origin is dict:
        return f"a table in which each value is {expected_value(args[1])}"
    if origin in (list, tuple):
        size = f" of {len(args)}" if origin is tuple and ... not in args else ""
        return f"an array{size} in which each item is {expected_value(args[0])}"
    assert kind in _WORDS, f"no words for {kind}: give the field's type a Meta description"
    return _WORDS[kind]


def _bounds(meta: msgspec.Meta) -> str:
    if meta.ge is None:
        return ""
    return f", at least {meta.ge}" if meta.le is None else f" from {meta.ge} to {meta.le}"


# -- errors


def refuse(name: str, text: str, problem: Problem) -> NoReturn:
    lines = key_lines(text)
    line = line_of(_as_written(problem.path, lines), lines)
    sentence = problem.text
    if problem.other is not None:
        sentence = sentence.replace("{other}", str(line_of(problem.other, lines)))
    place = name if line is None else f"{name}, line {line}"
    raise ConfigError(f"{place}: {sentence}" + ("" if sentence.endswith("?") else "."))


def _as_written(path: KeyPath, lines: dict[KeyPath, int]) -> KeyPath:
    """Return the path of a key of [broker] as the file has it: a quoted key is one part, others are several."""
    if path[:1] != ("broker",) or path in lines:
        return path
    return ("broker", *(part for key in path[1:] for part in str(key).split(".")))


def _refuse_syntax(name: str, text: str, complaint: str) -> NoReturn:
    match = re.fullmatch(
        r"(?P<what>.*) \(at (?:line (?P<line>\d+), column \d+|end of document)\)", complaint, re.DOTALL
    )
    what = complaint if match is None else match["what"]
    line = match["line"] if match is not None and match["line"] else text.count("\n") + 1
    raise ConfigError(f"{name}, line {line}: not valid TOML: {what[:1].lower()}{what[1:]}.") from None


def _shown(value: object) -> str:
    """Return a value as the file has it, shortened if it is too long to quote."""
    if isinstance(value, dict):
        return "a table"
    if isinstance(value, list):
        quoted = f"[{', '.join(_shown(item) for item in value)}]"
        return quoted if len(quoted) <= 60 else "an array"
    if isinstance(value, str):
        return json.dumps(value if len(value) <= 60 else f"{value[:57]}...", ensure_ascii=False)
    return str(value).lower() if isinstance(value, bool) else str(value)


def listed(names: list[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)
