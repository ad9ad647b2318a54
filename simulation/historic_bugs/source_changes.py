"""Runs functions with the source code of an old bug, without any code for this in the product.

While a change is `applied`, the changed functions run code that is compiled from the changed source. All objects,
classes and references stay the same, so nodes that are already running have the bug at once. `reached` reports which
changed statements a run executes. If a run executes none of them, the change has no effect on it.
"""

from __future__ import annotations

import ast
import importlib
import inspect
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from types import CodeType, FunctionType, ModuleType
from typing import NamedTuple

_REACHED = "_reached_changes"
"""The name of a variable that is added to a module while its statements are watched."""


class Change(NamedTuple):
    """A change of one module: its current text, and the text with the bug."""

    module: str
    stands: str
    was: str


@contextmanager
def applied(changes: Collection[Change]) -> Iterator[None]:
    """While the block runs, the functions with these changes run the changed source."""
    codes: dict[FunctionType, CodeType] = {}
    for module, several in _by_module(changes).items():
        source = inspect.getsource(module)
        lines = [_line(source, change) for change in several]
        for change in several:
            source = source.replace(change.stands, change.was)
        codes.update(_codes(module, compile(source, inspect.getfile(module), "exec"), lines))
    with _running(codes):
        yield


@contextmanager
def reached(changes: Mapping[str, Collection[Change]]) -> Iterator[set[str]]:
    """Return the names of the changes whose statements run inside the block."""
    names: set[str] = set()
    codes: dict[FunctionType, CodeType] = {}
    modules = _by_module([change for several in changes.values() for change in several])
    for module in modules:
        source = inspect.getsource(module)
        tree, lines = ast.parse(source), []
        for name, several in changes.items():
            for change in several:
                if _module(change) is module:
                    lines.append(_line(source, change))
                    _watch(tree, lines[-1], name)
        codes.update(_codes(module, compile(ast.fix_missing_locations(tree), inspect.getfile(module), "exec"), lines))
        vars(module)[_REACHED] = names
    try:
        with _running(codes):
            yield names
    finally:
        for module in modules:
            del vars(module)[_REACHED]


def _by_module(changes: Collection[Change]) -> dict[ModuleType, list[Change]]:
    modules: dict[ModuleType, list[Change]] = {}
    for change in changes:
        modules.setdefault(_module(change), []).append(change)
    return modules


def _module(change: Change) -> ModuleType:
    return importlib.import_module(f"...{change.module}", __package__)


def _line(source: str, change: Change) -> int:
    """Return the first line that a change modifies."""
    count = source.count(change.stands)
    assert count == 1, f"{change.module} has {count} times the text {change.stands!r}"
    same = 0
    for stands, was in zip(change.stands, change.was, strict=False):
        if stands != was:
            break
        same += 1
    return source.count("\n", 0, source.index(change.stands) + min(same, len(change.stands.rstrip()) - 1)) + 1


def _watch(tree: ast.Module, line: int, name: str) -> None:
    """Insert code before the innermost statement at this line. It notes that the run has reached the statement."""
    place: tuple[list[ast.stmt], int] | None = None
    for node in ast.walk(tree):
        for field in ("body", "orelse", "finalbody"):
            statements = getattr(node, field, None)
            if isinstance(statements, list):
                for index, statement in enumerate(statements):
                    if statement.lineno <= line <= (statement.end_lineno or 0):
                        place = statements, index  # `walk` visits inner statements after outer ones
    assert place is not None, f"no statement stands in line {line}"
    statements, index = place
    statements.insert(index, ast.copy_location(ast.parse(f"{_REACHED}.add({name!r})").body[0], statements[index]))


def _codes(module: ModuleType, compiled: CodeType, lines: Sequence[int]) -> Iterator[tuple[FunctionType, CodeType]]:
    """Return the functions of a module that contain one of these lines, each with its newly compiled code."""
    inner = dict(_inner(compiled))
    for function in _functions(module):
        numbers = [line for *_, line in function.__code__.co_lines() if line is not None]
        if any(function.__code__.co_firstlineno <= line <= max(numbers) for line in lines):
            code = inner[function.__qualname__]
            assert code.co_freevars == function.__code__.co_freevars, f"{function.__qualname__} closes over other names"
            yield function, code


def _inner(code: CodeType) -> Iterator[tuple[str, CodeType]]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant.co_qualname, constant
            yield from _inner(constant)


def _functions(module: ModuleType) -> Iterator[FunctionType]:
    """Return the functions of a module, and the methods of its classes."""
    own = [kind for kind in vars(module).values() if isinstance(kind, type) and kind.__module__ == module.__name__]
    for home in (module, *own):
        for thing in vars(home).values():
            function = getattr(thing, "fget", None) or getattr(thing, "__func__", thing)
            if isinstance(function, FunctionType) and function.__module__ == module.__name__:
                yield function


@contextmanager
def _running(codes: Mapping[FunctionType, CodeType]) -> Iterator[None]:
    before = {function: function.__code__ for function in codes}
    for function, code in codes.items():
        function.__code__ = code
    try:
        yield
    finally:
        for function, code in before.items():
            function.__code__ = code
