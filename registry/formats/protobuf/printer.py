"""Prints a descriptor that protoc has validated as .proto text, from which protoc makes the same descriptor.

A record names its message by its position among the messages of its scope. Maps and groups declare messages too, so
the printer puts each nested message between the same fields as in the descriptor. Types have their full names, which
no inner scope can hide.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple, TypeVar

from google.protobuf import descriptor_pb2 as pb
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import Message

from ..schema import InvalidSchema
from .options import OptionPrinter, quoted
from .syntax import LAST_FIELD_NUMBER

T = TypeVar("T")
Lines = list[str]

_LAST_ENUM_NUMBER = (1 << 31) - 1
_VISIBILITY = {pb.VISIBILITY_UNSET: "", pb.VISIBILITY_LOCAL: "local ", pb.VISIBILITY_EXPORT: "export "}


class _Statement(NamedTuple):
    """A field, a oneof or an extension."""

    lines: Lines
    declares: list[str]  # the names of the messages of its maps and groups


def print_file(
    file: pb.FileDescriptorProto, pool: DescriptorPool, *, normalize: bool = False, maps: bool = True
) -> str:
    """`pool` has the file and its imports. `normalize` sorts each list whose order has no meaning. Without `maps`,
    a map is printed as the message of its entries.
    """
    return _Printer(file, pool, normalize, maps).text()


def _default_json_name(name: str) -> str:
    return re.sub(r"_+(.?)", lambda match: match[1].upper(), name)


def _block(head: str, body: Iterable[str]) -> Lines:
    return [f"{head} {{", *(f"  {line}" for line in body), "}"]


def _range(first: int, last: int, highest: int | None) -> str:
    return str(first) if first == last else f"{first} to {'max' if last == highest else last}"


class _Printer:
    def __init__(self, file: pb.FileDescriptorProto, pool: DescriptorPool, normalize: bool, maps: bool):
        self.file = file
        self.assignments = OptionPrinter(pool).assignments
        self.normalize = normalize
        self.maps = maps
        self.syntax = file.syntax or "proto2"

    def text(self) -> str:
        file = self.file
        head = [f'syntax = "{self.syntax}";']
        if self.syntax == "editions":
            head = [f'edition = "{pb.Edition.Name(file.edition).removeprefix("EDITION_")}";']
        if file.package:
            head.append(f"package {file.package};")
        kinds = dict.fromkeys(file.public_dependency, "public ") | dict.fromkeys(file.weak_dependency, "weak ")
        imports = [f"import {kinds.get(index, '')}{quoted(name)};" for index, name in enumerate(file.dependency)]
        for_options = [f"import option {quoted(name)};" for name in file.option_dependency]
        parts = [
            head,
            self.ordered(imports, str) + self.ordered(for_options, str),
            self.options(file.options),
            *self.members(f".{file.package}" if file.package else "", file.message_type, file.extension),
            *map(self.enum, self.ordered(file.enum_type, lambda enum: enum.name)),
            *map(self.service, self.ordered(file.service, lambda service: service.name)),
        ]
        return "\n\n".join("\n".join(lines) for lines in parts if lines) + "\n"

    def ordered(self, items: Iterable[T], key: Callable[[T], str | int]) -> list[T]:
        return sorted(items, key=key) if self.normalize else list(items)

    def options(self, options: Message) -> Lines:
        return [f"option {assignment};" for assignment in self.assignments(options)]

    def brackets(self, options: Message, *first: str) -> str:
        listed = [*first, *self.assignments(options)]
        return f" [{', '.join(listed)}]" if listed else ""

    def members(
        self,
        scope: str,
        messages: Sequence[pb.DescriptorProto],
        extensions: Sequence[Field],
        owner: pb.DescriptorProto | None = None,
    ) -> list[Lines]:
        """Print the fields of `owner`, the extensions and the messages of a scope, so that each message keeps its
        position. A file has no owner.
        """
        types = {f"{scope}.{message.name}": message for message in messages}
        fields = deque(self.fields(owner, types) if owner else ())
        extends = deque(
            _Statement(_block(f"extend {field.extendee}", lines), declares)
            for field in self.by_number(extensions)
            for lines, declares in [self.field(field, types)]
        )
        declared_by = {name: queue for queue in (fields, extends) for each in queue for name in each.declares}
        printed: list[Lines] = []
        position = 0
        while True:
            for queue in (fields, extends):
                while queue and not queue[0].declares:
                    printed.append(queue.popleft().lines)
            if position >= len(messages):
                return printed + [statement.lines for statement in (*fields, *extends)]
            message = messages[position]
            if waiting := declared_by.get(message.name):
                printed.append(waiting[0].lines)
                position += len(waiting.popleft().declares)
            else:
                head = f"{_VISIBILITY[message.visibility]}message {message.name}"
                printed.append(_block(head, self.body(f"{scope}.{message.name}", message)))
                position += 1

    def by_number(self, fields: Sequence[Field]) -> Sequence[Field]:
        if any(field.type == Field.TYPE_GROUP for field in fields):  # sorting would move the messages of the groups
            return fields
        return self.ordered(fields, lambda field: field.number)

    def body(self, name: str, message: pb.DescriptorProto) -> Lines:
        lines = self.options(message.options)
        for member in self.members(name, message.nested_type, message.extension, message):
            lines += member
        for enum in self.ordered(message.enum_type, lambda enum: enum.name):
            lines += self.enum(enum)
        highest = None if message.options.message_set_wire_format else LAST_FIELD_NUMBER
        for span in self.ordered(message.extension_range, lambda span: span.start):
            lines.append(f"extensions {_range(span.start, span.end - 1, highest)}{self.brackets(span.options)};")
        spans = [(span.start, span.end - 1) for span in message.reserved_range]
        return lines + self.reserved(spans, highest, message.reserved_name)

    def fields(self, message: pb.DescriptorProto, types: dict[str, pb.DescriptorProto]) -> Iterable[_Statement]:
        oneofs: dict[int, list[Field]] = {}
        for field in (fields := self.by_number(message.field)):
            if field.HasField("oneof_index") and not field.proto3_optional:
                oneofs.setdefault(field.oneof_index, []).append(field)
        for field in fields:
            if not field.HasField("oneof_index") or field.proto3_optional:
                yield self.field(field, types)
            elif field.oneof_index in oneofs:
                oneof = message.oneof_decl[field.oneof_index]
                members = [self.field(member, types) for member in oneofs.pop(field.oneof_index)]
                lines = self.options(oneof.options) + [line for member in members for line in member.lines]
                yield _Statement(_block(f"oneof {oneof.name}", lines), [n for each in members for n in each.declares])

    def field(self, field: Field, types: dict[str, pb.DescriptorProto]) -> _Statement:
        first = []
        if field.HasField("default_value"):  # a descriptor has the default of bytes with its escapes
            literals = {Field.TYPE_STRING: quoted(field.default_value), Field.TYPE_BYTES: f'"{field.default_value}"'}
            first.append(f"default = {literals.get(field.type, field.default_value)}")
        if field.HasField("json_name") and field.json_name != _default_json_name(field.name):
            first.append(f"json_name = {quoted(field.json_name)}")
        tail = f"= {field.number}{self.brackets(field.options, *first)}"
        own = types.get(field.type_name)
        if field.type == Field.TYPE_GROUP:
            if own is None or own.name.lower() != field.name:
                raise InvalidSchema(f"the group {field.name} needs a message of that name in its own scope")
            del types[field.type_name]
            head = f"{self.label(field)}group {own.name} {tail}"
            return _Statement(_block(head, self.body(field.type_name, own)), [own.name])
        if own is not None and own.options.map_entry and self.maps:
            key, value = map(self.type_name, own.field)
            return _Statement([f"map<{key}, {value}> {field.name} {tail};"], [own.name])
        return _Statement([f"{self.label(field)}{self.type_name(field)} {field.name} {tail};"], [])

    def label(self, field: Field) -> str:
        if field.label == Field.LABEL_REPEATED:
            return "repeated "
        if field.label == Field.LABEL_REQUIRED:
            return "required "
        explicit = field.proto3_optional or (self.syntax == "proto2" and not field.HasField("oneof_index"))
        return "optional " if explicit else ""

    @staticmethod
    def type_name(field: Field) -> str:
        return field.type_name or Field.Type.Name(field.type).removeprefix("TYPE_").lower()

    def reserved(self, spans: list[tuple[int, int]], highest: int | None, names: Iterable[str]) -> Lines:
        numbers = [_range(*span, highest) for span in self.ordered(spans, lambda span: span[0])]
        bare = self.syntax == "editions"
        words = [name if bare and str(name).isidentifier() else quoted(name) for name in self.ordered(names, str)]
        return [f"reserved {', '.join(listed)};" for listed in (numbers, words) if listed]

    def enum(self, enum: pb.EnumDescriptorProto) -> Lines:
        default, *others = enum.value
        lines = self.options(enum.options)
        for value in (default, *self.ordered(others, lambda value: value.number)):
            lines.append(f"{value.name} = {value.number}{self.brackets(value.options)};")
        spans = [(span.start, span.end) for span in enum.reserved_range]
        lines += self.reserved(spans, _LAST_ENUM_NUMBER, enum.reserved_name)
        return _block(f"{_VISIBILITY[enum.visibility]}enum {enum.name}", lines)

    def service(self, service: pb.ServiceDescriptorProto) -> Lines:
        lines = self.options(service.options)
        for method in self.ordered(service.method, lambda method: method.name):
            takes = "stream " * method.client_streaming + method.input_type
            gives = "stream " * method.server_streaming + method.output_type
            head = f"rpc {method.name}({takes}) returns ({gives})"
            options = self.options(method.options)
            lines += _block(head, options) if options else [f"{head};"]
        return _block(f"service {service.name}", lines)
