"""Reads .proto text into a tree, with the grammar that Confluent's registry accepts.

That registry does not compile a schema. It reads proto2 and proto3, and keeps names and options as they are written.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import NoReturn, TypeAlias, TypeVar

from ..json_text import MAX_NESTING, shown
from ..schema import InvalidSchema

T = TypeVar("T")
Value: TypeAlias = "str | list[Value] | dict[str, Value]"  # a str is a word, or a string with its quotes
Option = tuple[str, Value]

LAST_FIELD_NUMBER = (1 << 29) - 1

_TOKEN = re.compile(
    r"""(?:\s|//[^\n]*|/\*.*?\*/)*+([\w.-]+|"(?:[^"\\]|\\.)*+"|'(?:[^'\\]|\\.)*+'|.?)""", re.DOTALL | re.ASCII
)
_WORD = re.compile(r"[\w.-]+", re.ASCII)
_NUMBER = re.compile(r"-?[0-9]{1,10}|0[xX]([0-9a-fA-F]{1,8})")
_ESCAPES = {'"': r"\"", "'": r"\'", "\n": r"\n", "\r": r"\r", "\t": r"\t"}
_STATEMENTS = {
    "file": ("option", "import", "package", "message", "enum", "extend", "service"),
    "message": ("option", "reserved", "extensions", "oneof", "message", "enum", "extend"),
    "enum": ("option", "reserved"),
    "service": ("option", "rpc"),
    "oneof": ("option",),
    "rpc": ("option",),
}


@dataclass(eq=False, slots=True)
class Element:
    """A file or a statement."""

    kind: str  # file, field, group, value, or the keyword of the statement
    name: str = ""  # of a file its package; of `reserved` and `extensions` the list
    label: str = ""  # of a file its syntax; of an import "public" or "weak"
    types: tuple[str, ...] = ()  # one for a field or `extend`; two for a map or an rpc, where "stream " may lead
    number: int = 0
    options: list[Option] = field(default_factory=list)
    members: list[Element] = field(default_factory=list)

    def of(self, *kinds: str) -> list[Element]:
        return [member for kind in kinds for member in self.members if member.kind == kind]

    @property
    def is_map_entry(self) -> bool:
        return ("map_entry", "true") in self.options


def read_file(text: str) -> Element:
    return _Reader(text).file()


class _Reader:
    def __init__(self, text: str) -> None:
        self._text = text
        self._tokens = _TOKEN.finditer(text)
        self._next = next(self._tokens)
        self._depth = 0
        self._file = Element("file")

    def file(self) -> Element:
        if self._skip("syntax"):
            self._expect("=")
            if self._next[1][1:-1] not in ("proto2", "proto3"):
                self._refuse("proto2 or proto3")
            self._file.label = self._take()[1:-1]
            self._expect(";")
        while self._next[1]:
            self._statement(self._file)
        return self._file

    def _statement(self, owner: Element) -> None:
        if self._skip(";"):
            return
        if self._next[1] not in _STATEMENTS.get(owner.kind, ()):
            owner.members.append(self._member(owner))
            return
        element = Element(self._take())
        if element.kind == "option":
            owner.options.append(self._option())
        elif element.kind == "package":
            owner.name = self._word()
        elif element.kind == "import":
            element.label = self._take() if self._next[1] in ("public", "weak") else ""
            element.name = self._string()[1:-1]
        elif element.kind in ("reserved", "extensions"):
            element.name = ", ".join(self._separated(self._range))
            element.options = self._brackets()
        elif element.kind == "extend":
            element.types = (self._word(),)
        else:
            element.name = self._word()
        if element.kind == "rpc":
            takes = self._argument()
            self._expect("returns")
            element.types = takes, self._argument()
        if element.kind not in ("option", "package"):
            owner.members.append(element)
        if element.kind in ("option", "package", "import", "reserved", "extensions"):
            self._expect(";")
        elif element.kind != "rpc" or not self._skip(";"):
            self._body(element)

    def _member(self, owner: Element) -> Element:
        """Read a field, a group, or the value of an enum."""
        if owner.kind in ("file", "service", "rpc"):
            self._refuse(f"one of {', '.join(_STATEMENTS[owner.kind])}")
        member = Element("value" if owner.kind == "enum" else "field")
        if owner.kind not in ("enum", "oneof") and self._next[1] != "map":
            is_proto3 = self._file.label == "proto3"
            if self._next[1] == "required" if is_proto3 else self._next[1] not in ("optional", "required", "repeated"):
                self._refuse("no `required` in proto3" if is_proto3 else "optional, required or repeated")
            member.label = self._take() if self._next[1] in ("optional", "required", "repeated") else ""
        if member.kind == "field":
            if self._skip("group"):
                member.kind = "group"
            elif not member.label and self._skip("map"):
                self._expect("<")
                key = self._word()
                self._expect(",")
                member.types = key, self._word()
                self._expect(">")
            else:
                member.types = (self._word(),)
        member.name = self._word()
        self._expect("=")
        member.number = self._number()
        if member.kind == "group":
            self._body(member)
        else:
            member.options = self._brackets()
            self._expect(";")
        return member

    def _body(self, owner: Element) -> None:
        self._expect("{")
        for _ in self._until("}"):
            self._statement(owner)

    def _argument(self) -> str:
        self._expect("(")
        argument = "stream " * self._skip("stream") + self._word()
        self._expect(")")
        return argument

    def _range(self) -> str:
        if self._at_string():
            return self._string()
        first = self._number()
        if not self._skip("to"):
            return str(first)
        last = LAST_FIELD_NUMBER if self._skip("max") else self._number()
        return f"{first} to {'max' if last == LAST_FIELD_NUMBER else last}"

    def _brackets(self) -> list[Option]:
        if not self._skip("["):
            return []
        options = self._separated(self._option)
        self._expect("]")
        return options

    def _option(self) -> Option:
        parts = [self._option_name()]
        while self._next[1].startswith(".") or (parts[-1].endswith(".") and self._next[1] == "("):
            parts.append(self._option_name())
        self._expect("=")
        return "".join(parts), self._value()

    def _option_name(self) -> str:
        for opening, closing in ("()", "[]"):
            if self._skip(opening):
                name = self._word()
                self._expect(closing)
                return f"{opening}{name}{closing}"
        return self._word()

    def _value(self) -> Value:
        if self._skip("["):
            items = []
            for _ in self._until("]"):
                items.append(self._value())
                if self._next[1] != "]":
                    self._expect(",")
            return items
        if not self._skip("{"):
            return self._string() if self._at_string() else self._word()
        given: dict[str, list[Value]] = {}
        for _ in self._until("}"):
            key = self._option_name()
            if self._next[1] != "{":
                self._expect(":")
            given.setdefault(key, []).append(self._value())
            self._skip(",", ";")
        return {
            key: values[0] if len(values) == 1 else [x for one in values for x in (one if type(one) is list else [one])]
            for key, values in given.items()
        }

    def _separated(self, read: Callable[[], T]) -> list[T]:
        items = [read()]
        while self._skip(","):
            items.append(read())
        return items

    def _until(self, closing: str) -> Iterator[None]:
        self._depth += 1
        if self._depth > MAX_NESTING:
            raise InvalidSchema(f"the schema is nested more than {MAX_NESTING} deep")
        while not self._skip(closing):
            yield
        self._depth -= 1

    def _at_string(self) -> bool:
        return len(self._next[1]) > 1 and self._next[1][0] in "\"'"

    def _string(self) -> str:
        """Join adjacent strings, and return them in double quotes."""
        parts = []
        while self._at_string():
            parts.append(self._take()[1:-1])
        if not parts:
            self._refuse("a string")
        escaped = re.sub(r"""(?s)\\.|["'\n\r\t]""", lambda found: _ESCAPES.get(found[0], found[0]), "".join(parts))
        return f'"{escaped}"'

    def _number(self) -> int:
        if not (found := _NUMBER.fullmatch(self._next[1])):
            self._refuse("a number")
        return int(self._take(), 16 if found[1] else 10)

    def _word(self) -> str:
        if not _WORD.match(self._next[1]):
            self._refuse("a name")
        return self._take()

    def _expect(self, token: str) -> None:
        if not self._skip(token):
            self._refuse(f"`{token}`")

    def _skip(self, *tokens: str) -> bool:
        return self._next[1] in tokens and bool(self._take())

    def _take(self) -> str:
        token, self._next = self._next[1], next(self._tokens)
        return token

    def _refuse(self, expected: str) -> NoReturn:
        start = self._next.start(1)
        line, column = self._text.count("\n", 0, start) + 1, start - self._text.rfind("\n", 0, start)
        found = shown(self._next[1]) if self._next[1] else "the end"
        raise InvalidSchema(f"line {line}, column {column}: found {found}, expected {expected}")
