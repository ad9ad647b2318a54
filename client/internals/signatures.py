"""Checks the arguments of all public methods of a class, on the caller's thread.

    @checked()
    class Admin: ...

The annotation of a parameter says which types it accepts. Its name says which numbers it accepts (`_NUMBERS`), because
a name has the same meaning in all methods. So a new method or parameter needs no checks of its own. The method gets
plain copies of collections: the application may change its own while the I/O thread reads the copy.
"""

from __future__ import annotations

import inspect
import reprlib
import sys
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial, wraps
from os import PathLike, fsdecode, fsencode
from types import NoneType, SimpleNamespace, UnionType
from typing import Any, Literal, NamedTuple, TypeVar, Union, get_args, get_origin, get_type_hints

from ..arguments import (
    FOREVER,
    MAX_INT32,
    MAX_INT64,
    WrongValue,
    as_amount,
    as_pair,
    as_text,
    as_timeout,
    as_whole,
    is_collection,
    is_number,
    is_whole,
    wrong_type,
)
from ..user_text import expand_home

T = TypeVar("T")


class _Rule(NamedTuple):
    """The values that an annotation allows."""

    expected: str  # in words
    fits: Callable[[object], bool]  # whether the type is right
    convert: Callable[[str, Any], object] = lambda what, value: value  # may still refuse the value

    def apply(self, what: str, value: object) -> object:
        if not self.fits(value):
            raise wrong_type(what, self.expected, value)
        return self.convert(what, value)


def _whole(least: int = -MAX_INT64 - 1, most: int = MAX_INT64) -> _Rule:
    return _Rule("an int", is_whole, partial(as_whole, least=least, most=most))


def _amount(unit: str, least: int) -> _Rule:
    """People write amounts as floats, too: `1e6`, `seconds * 1000`, `math.inf`."""
    return _Rule(f"a number of {unit}", is_number, lambda what, n: int(as_amount(what, n, least, FOREVER * 1000)))


def _seconds(least: float) -> _Rule:
    return _Rule("a number of seconds", is_number, partial(as_amount, least=least, most=FOREVER))


def _finite(what: str, value: float) -> float:
    if not abs(value) <= sys.float_info.max:
        raise WrongValue(f"{what} is a finite number, not {reprlib.repr(value)}")
    return float(value)


def _path(what: str, value: str | PathLike[str]) -> str:
    with suppress(UnicodeEncodeError):
        if b"\0" not in fsencode(value):
            return expand_home(fsdecode(value))
    raise WrongValue(f"{what} is a path, and no file can have the name {value!a:.80}")


_TIMEOUT = _Rule("a number of seconds", is_number, as_timeout)
_NUMBERS = {  # by the name of the parameter, or else by the last word of the name
    "auto_commit_interval": _seconds(0),
    "broker": _whole(most=MAX_INT32),
    "bytes": _amount("bytes", 0),
    "bytes_per_s": _amount("bytes", 0),
    "controller": _whole(least=0, most=MAX_INT32),
    "max_poll_interval": _seconds(0.001),
    "ms": _amount("milliseconds", 0),
    "offsets": _whole(least=0),
    "partition": _whole(least=0, most=MAX_INT32),
    "patience": _TIMEOUT,
    "prefetch_bytes": _amount("bytes", 1),
    "rebalance_timeout": _seconds(0.001),
    "request_timeout_ms": _amount("milliseconds", 1),
    "timeout": _TIMEOUT,
    "to": _whole(least=0),
}
_PLAIN: dict[object, _Rule] = {
    Any: _Rule("anything", lambda value: True),
    Callable: _Rule("a function", callable),
    NoneType: _Rule("None", lambda value: value is None),
    bool: _Rule("a bool", lambda value: isinstance(value, int) and value in (0, 1), lambda what, value: bool(value)),
    float: _Rule("a float", is_number, _finite),
    int: _whole(),
    str: _Rule("a str", lambda value: isinstance(value, str), as_text),
}
_PATH = _Rule("a path", lambda value: isinstance(value, (str, PathLike)), _path)
_PARTITION = "a pair of topic and partition"


def _rule(hint: object, name: str) -> _Rule:
    """Return the rule for an annotation of the parameter `name`, or for a part of this annotation."""
    kind, inner = get_origin(hint) or hint, get_args(hint)
    if kind in (int, float):
        return _NUMBERS.get(name) or _NUMBERS.get(name.rpartition("_")[2]) or _PLAIN[kind]
    if kind in _PLAIN:
        return _PLAIN[kind]
    if kind in (Union, UnionType):
        paths = (str, PathLike[str]) if PathLike[str] in inner else ()
        return _either([_PATH if arm in paths else _rule(arm, name) for arm in inner])
    if kind is Literal:
        return _one_of(inner)
    if kind in (Mapping, dict):
        return _mapping(_rule(inner[0], name), _rule(inner[1], name))
    if kind in (Sequence, Collection, Iterable, list):
        return _list(_rule(inner[0], name))
    assert isinstance(kind, type), f"there is no rule for {hint}"
    if hint == tuple[str, int] or getattr(kind, "_fields", ()) in (("topic", "partition"), ("topic", "index")):
        return _Rule(_PARTITION, is_collection, partial(_partition, kind))
    return _Rule(f"a {kind.__name__}", lambda value: isinstance(value, kind))


def _alternatives(words: Iterable[str]) -> str:
    *others, last = dict.fromkeys(words)
    return f"{', '.join(others)} or {last}" if others else last


def _either(arms: Sequence[_Rule]) -> _Rule:
    return _Rule(
        _alternatives(arm.expected for arm in arms),
        lambda value: any(arm.fits(value) for arm in arms),
        lambda what, value: next(arm for arm in arms if arm.fits(value)).convert(what, value),
    )


def _one_of(choices: Sequence[object]) -> _Rule:
    expected = _alternatives(map(repr, choices))

    def convert(what: str, value: object) -> object:
        if value not in choices:
            raise WrongValue(f"{what} is {expected}, not {reprlib.repr(value)}")
        return choices[choices.index(value)]

    return _Rule(expected, lambda value: isinstance(value, tuple(map(type, choices))), convert)


def _mapping(keys: _Rule, values: _Rule) -> _Rule:
    def convert(what: str, given: Mapping[object, object]) -> object:
        return {keys.apply(f"a key of {what}", k): values.apply(f"{what}[{k!r:.80}]", v) for k, v in given.items()}

    return _Rule("a dict", lambda value: isinstance(value, Mapping), convert)


def _list(items: _Rule) -> _Rule:
    """One name may stand for a list of names. Python would take it as a list of letters."""

    def convert(what: str, given: Iterable[object]) -> object:
        return [items.apply(f"an item of {what}", item) for item in ([given] if isinstance(given, str) else given)]

    return _Rule("a list", lambda value: is_collection(value) or (items is _PLAIN[str] and items.fits(value)), convert)


def _partition(kind: type[tuple[object, ...]], what: str, value: object) -> object:
    topic, index = as_pair(what, _PARTITION, value)
    pair = as_text(f"the topic in {what}", topic), as_whole(f"the partition in {what}", index, 0, MAX_INT32)
    return tuple.__new__(kind, pair)


class _Parameters:
    """The parameters of one method. Each annotation is read at its first use, so that imports stay fast."""

    def __init__(self, method: Callable[..., object]) -> None:
        self._names = inspect.unwrap(method).__globals__
        _, *every = inspect.signature(method).parameters.values()
        self._by_place = [one for one in every if one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD)]
        self._by_name = {one.name: one for one in every if one.kind in (one.POSITIONAL_OR_KEYWORD, one.KEYWORD_ONLY)}
        self._rest = next((one for one in every if one.kind is one.VAR_POSITIONAL), None)
        self._rules: dict[str, _Rule] = {}

    def placed(self, given: Sequence[object]) -> list[object]:
        known = self._by_place
        return [self._value(known[at] if at < len(known) else self._rest, value) for at, value in enumerate(given)]

    def named(self, given: Mapping[str, object]) -> dict[str, object]:
        return {name: self._value(self._by_name.get(name), value) for name, value in given.items()}

    def _value(self, parameter: inspect.Parameter | None, value: object) -> object:
        if parameter is None:  # Python refuses the call, or the method passes its `**options` on
            return value
        if value is None and parameter.default in (None, "", ()):
            return parameter.default
        name = parameter.name
        if name not in self._rules:
            hints = get_type_hints(SimpleNamespace(__annotations__={name: parameter.annotation}), self._names)
            self._rules[name] = _rule(hints[name], name)
        return self._rules[name].apply(f"each of the {name}" if parameter is self._rest else name, value)


def _checking(method: Callable[..., Any]) -> Callable[..., object]:
    parameters = cache(partial(_Parameters, method))  # most programs call only a few methods

    def call(self: object, /, *placed: object, **named: object) -> object:
        return method(self, *parameters().placed(placed), **parameters().named(named))

    async def call_and_await(self: object, /, *placed: object, **named: object) -> object:
        return await method(self, *parameters().placed(placed), **parameters().named(named))

    return wraps(method)(call_and_await if inspect.iscoroutinefunction(method) else call)


def checked(*, without: Collection[str] = ()) -> Callable[[type[T]], type[T]]:
    """Let the constructor and the public methods of a class check their arguments, inherited methods too.

    `without` names the methods that run for each record. They have faster checks of their own.
    """

    def decorate(kind: type[T]) -> type[T]:
        for name in dir(kind):
            if name in without or (name.startswith("_") and name != "__init__"):
                continue
            method = inspect.getattr_static(kind, name)
            if inspect.isfunction(method) and method.__annotations__.keys() - {"return"}:
                setattr(kind, name, _checking(method))
        return kind

    return decorate
