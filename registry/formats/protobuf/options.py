"""Prints the options of a descriptor, also custom ones, as the assignments of .proto text."""

from __future__ import annotations

from collections.abc import Iterator
from typing import cast

from google.protobuf import text_encoding, text_format
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from ..schema import InvalidSchema


def quoted(value: str | bytes) -> str:
    """Return a string literal. A string of proto2 arrives as bytes if it is not UTF-8."""
    escaped = text_encoding.CEscape(cast(bytes, value), as_utf8=isinstance(value, str))  # it takes both
    return f'"{escaped}"'


def assignments(options: Message, pool: DescriptorPool) -> list[str]:
    """Return `name = value` for each option, in the order of their numbers. `pool` has the schema and its imports."""
    serialized = options.SerializeToString()
    if not serialized:
        return []
    try:
        kind = GetMessageClass(pool.FindMessageTypeByName(options.DESCRIPTOR.full_name))
    except KeyError:  # descriptor.proto is not imported, so there is no custom option
        kind = type(options)
    known = kind.FromString(serialized)
    size = known.ByteSize()
    known.DiscardUnknownFields()
    if known.ByteSize() != size:
        raise InvalidSchema(f"The {options.DESCRIPTOR.name} of the schema have an option that no import defines.")
    return list(_assign("", known, pool))


def _assign(prefix: str, message: Message, pool: DescriptorPool) -> Iterator[str]:
    for field, content in message.ListFields():
        name = prefix + (f"(.{field.full_name})" if field.is_extension else field.name)
        for value in content if field.is_repeated else [content]:
            if not isinstance(value, Message):
                yield f"{name} = {_scalar(field, value)}"
            elif name.partition(".")[0] == "features":
                yield from _assign(f"{name}.", value, pool)
            else:
                members = text_format.MessageToString(value, as_one_line=True, descriptor_pool=pool)
                yield f"{name} = {{ {members} }}" if members else f"{name} = {{}}"


def _scalar(field: FieldDescriptor, value: object) -> str:
    if isinstance(value, str | bytes):
        return quoted(value)
    if field.enum_type and isinstance(value, int) and value in field.enum_type.values_by_number:
        return str(field.enum_type.values_by_number[value].name)
    return repr(value).lower()
