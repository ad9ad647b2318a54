"""Prints the tree of a .proto text in the layout of Confluent's registry, from which a schema's GUID is computed."""

from __future__ import annotations

from .compiler import MAX_COMPILED_BYTES, too_large
from .syntax import Element, Option, Value

_SECTIONS = ("reserved", "option", "field", "oneof", "group", "extensions", "extend", "message enum", "value", "rpc")
_LAST_OPTIONS = {"default": 1, "json_name": 2}


def lay_out(file: Element) -> str:
    layout = _Layout()
    head = [f'syntax = "{file.label}";'] * bool(file.label) + [f"package {file.name};"] * bool(file.name)
    imports = [
        " ".join(filter(None, ("import", label, f'"{one.name}";')))
        for label in ("", "public", "weak")
        for one in file.of("import")
        if one.label == label
    ]
    sections = [imports, *(layout.section(file, kinds) for kinds in ("option", "message enum", "extend", "service"))]
    return "".join(f"{line}\n" for line in head) + "".join("\n".join(["", *lines, ""]) for lines in sections if lines)


class _Layout:
    def __init__(self) -> None:
        self._room = 2 * MAX_COMPILED_BYTES  # each level of nesting copies its text

    def section(self, owner: Element, kinds: str) -> list[str]:
        if kinds == "option":
            return [f"option {self._option(option)};" for option in owner.options]
        return [self._element(member) for member in owner.of(*kinds.split())]

    def _element(self, element: Element) -> str:
        kind, name, types = element.kind, element.name, element.types
        if kind == "rpc":
            body = f" {self._body(element)}" if element.options else ""
            return f"rpc {name} ({types[0]}) returns ({types[1]}){body};"
        if kind in ("message", "enum", "oneof", "service", "extend"):
            return f"{kind} {name or types[0]} {self._body(element)}"
        if kind == "group":
            return f"{element.label} group {name} = {element.number} {self._body(element)}".lstrip()
        if kind in ("reserved", "extensions"):
            head = f"{kind} {name}"
        else:
            typed = f"map<{', '.join(types)}>" if len(types) == 2 else "".join(types)
            head = f"{element.label} {typed} {name} = {element.number}".lstrip()
        listed = [self._option(one) for one in sorted(element.options, key=lambda one: _LAST_OPTIONS.get(one[0], 0))]
        if len(listed) > 1:
            return f"{head} {self._enclosed('[]', listed)};"
        return f"{head} [{listed[0]}];" if listed else f"{head};"

    def _body(self, owner: Element) -> str:
        sections = ["\n".join(lines) for kinds in _SECTIONS if (lines := self.section(owner, kinds))]
        between = "\n" if owner.kind == "enum" else "\n\n"
        return "{\n" + between.join(map(self._indented, sections)) + "\n}" if sections else "{}"

    def _option(self, option: Option) -> str:
        return f"{option[0]} = {self._value(option[1])}"

    def _value(self, value: Value) -> str:
        if isinstance(value, dict):
            return self._enclosed("{}", [f"{key}: {self._value(inner)}" for key, inner in value.items()])
        return value if isinstance(value, str) else self._enclosed("[]", [self._value(inner) for inner in value])

    def _enclosed(self, pair: str, items: list[str]) -> str:
        inner = self._indented(",\n".join(items)) + "\n" if items else ""
        return f"{pair[0]}\n{inner}{pair[1]}"

    def _indented(self, text: str) -> str:
        self._room -= len(text)
        if self._room < 0:
            raise too_large()
        return "  " + text.replace("\n", "\n  ")
