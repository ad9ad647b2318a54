"""Decides whether a reader's schema can read the records of a writer's schema.

The rules are those of Protobuf's language guide for updating a message. Where the guide allows a change only under a
condition that a schema cannot show, Confluent's documented rules decide. Fields match by number, messages by name.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice

from google.protobuf.descriptor import Descriptor, FieldDescriptor, FileDescriptor
from google.protobuf.descriptor_pb2 import FieldDescriptorProto

from ..json_text import PROBLEMS_TOLD, problem, short

_KINDS = {int(number): name.removeprefix("TYPE_").lower() for name, number in FieldDescriptorProto.Type.items()}
ENCODINGS = dict.fromkeys(("uint32", "int64", "uint64", "bool", "enum"), "int32") | {
    "sint64": "sint32",
    "sfixed32": "fixed32",
    "sfixed64": "fixed64",
    "bytes": "string",
}
"""The types that have the same encoding as another type."""

Fields = dict[int, FieldDescriptor]


def problems_reading(reader: FileDescriptor, writer: FileDescriptor) -> list[str]:
    return list(islice(_compare_files(reader, writer), PROBLEMS_TOLD))


def _compare_files(reader: FileDescriptor, writer: FileDescriptor) -> Iterator[str]:
    if reader.package != writer.package:
        sentence = f"it is '{reader.package}' for the reader and '{writer.package}' for the writer, but must stay"
        yield problem("the package", "PACKAGE_CHANGED", sentence)
        return
    readable = {message.full_name: message for message in _messages(reader.message_types_by_name.values())}
    grouped = {
        field.message_type.full_name
        for message in _messages(writer.message_types_by_name.values())
        for field in message.fields
        if field.message_type and field.type == field.TYPE_GROUP and field.message_type.name.lower() == field.name
    }
    pairs = []
    for message in _messages(writer.message_types_by_name.values()):
        if message.full_name in readable:
            pairs.append((readable[message.full_name], message))
        elif message.full_name not in grouped:
            sentence = "the reader lacks this message, but a record may be any message of the writer"
            yield problem(short(message.full_name), "MESSAGE_REMOVED", sentence)
    seen = {(ours.full_name, theirs.full_name) for ours, theirs in pairs}
    for ours, theirs in pairs:  # grows by the entries of maps and by imported messages
        read, written = _fields(ours), _fields(theirs)
        yield from _compare_required(read, written)
        yield from _compare_oneofs(read, written)
        for number in sorted(read.keys() & written.keys()):
            inner, other = read[number].message_type, written[number].message_type
            if found := _compare_types(read[number], written[number]):
                yield found
            elif inner and other and (inner.full_name, other.full_name) not in seen:
                seen.add((inner.full_name, other.full_name))
                pairs.append((inner, other))


def _messages(messages: Iterable[Descriptor]) -> Iterator[Descriptor]:
    for message in messages:
        if not _is_map_entry(message):
            yield message
            yield from _messages(message.nested_types)


def _is_map_entry(message: Descriptor) -> bool:
    return bool(message.GetOptions().map_entry)


def _fields(message: Descriptor) -> Fields:
    extensions = message.file.pool.FindAllExtensions(message) if message.extension_ranges else ()
    return {field.number: field for field in (*message.fields, *extensions)}


def _named(field: FieldDescriptor) -> str:
    return f"{short(field.full_name)} = {field.number}"


def _encoding(field: FieldDescriptor) -> str:
    return ENCODINGS.get(_KINDS[field.type], _KINDS[field.type])


def _same_message(ours: Descriptor, theirs: Descriptor) -> bool:
    """A map is a repeated message of a key and a value, whose name follows that of the field and means nothing."""
    if _is_map_entry(ours) or _is_map_entry(theirs):
        return all(len(each.fields) == 2 and not each.extension_ranges for each in (ours, theirs))
    return ours.full_name == theirs.full_name


def _compare_types(read: FieldDescriptor, written: FieldDescriptor) -> str | None:
    ours, theirs = read.message_type, written.message_type
    if _encoding(read) != _encoding(written):
        rule = "FIELD_KIND_CHANGED" if ours or theirs else "FIELD_SCALAR_KIND_CHANGED"
        sentence = f"the reader's {_KINDS[read.type]} and the writer's {_KINDS[written.type]} differ in their encoding"
    elif ours and theirs and not _same_message(ours, theirs):
        rule = "FIELD_NAMED_TYPE_CHANGED"
        sentence = (
            f"the reader has {short(ours.full_name)} and the writer {short(theirs.full_name)}, "
            "but a field must keep its message type"
        )
    elif read.is_repeated != written.is_repeated and not ours and _encoding(read) != "string":
        if read.is_repeated and not written.has_presence:  # a list reads one number, but not the other way round
            return None
        rule = "FIELD_NUMERIC_LABEL_CHANGED"
        sentence = (
            f"it is repeated only for the {'reader' if read.is_repeated else 'writer'}, "
            "but only strings, bytes and messages may change between singular and repeated"
        )
    else:
        return None
    return problem(_named(read), rule, sentence)


def _compare_required(read: Fields, written: Fields) -> Iterator[str]:
    for number, field in read.items():
        if field.is_required and not (number in written and written[number].is_required):
            sentence = "the reader requires it, but the writer may leave it out"
            yield problem(_named(field), "REQUIRED_FIELD_ADDED", sentence)
    for number, field in written.items():
        if field.is_required and number not in read:
            sentence = "the reader lacks it, but a required field must not be removed"
            yield problem(_named(field), "REQUIRED_FIELD_REMOVED", sentence)


def _oneofs(fields: Fields) -> dict[int, str]:
    """Return the oneof of each field that has one. The oneof that protoc makes for `optional` does not count."""
    return {
        number: oneof.name
        for number, field in fields.items()
        if (oneof := field.containing_oneof) and (len(oneof.fields) > 1 or not oneof.name.lstrip("X").startswith("_"))
    }


def _compare_oneofs(read: Fields, written: Fields) -> Iterator[str]:
    ours, theirs = _oneofs(read), _oneofs(written)
    old = set(theirs.values())
    first_members: dict[str, int] = {}
    for number, oneof in ours.items():
        if number in written:
            first = first_members.setdefault(oneof, number)
            if first != number and (number not in theirs or theirs[number] != theirs.get(first)):
                rule = "FIELD_MOVED_TO_EXISTING_ONEOF" if oneof in old else "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
                sentence = f"it shares the oneof {short(oneof)} with {_named(read[first])}, but the writer may set both"
                yield problem(_named(read[number]), rule, sentence)
    kept = set(ours.values()) | {oneof for number, oneof in theirs.items() if number in ours}
    for number, oneof in theirs.items():
        if number not in read and oneof in kept:
            sentence = f"the reader lacks it, but the oneof {short(oneof)} must not lose a field"
            yield problem(_named(written[number]), "ONEOF_FIELD_REMOVED", sentence)
