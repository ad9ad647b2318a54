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
from .compiler import MAX_COMPILED_BYTES, too_large


def quoted(value: str | bytes) -> str:
    """Return a string literal. A string of proto2 arrives as bytes if it is not UTF-8."""
    escaped = text_encoding.CEscape(cast(bytes, value), as_utf8=isinstance(value, str))  # it takes both
    return f'"{escaped}"'


class OptionPrinter:
    """Prints the options of one file. A descriptor has numbers where text has names, so the text may be far larger."""

    def __init__(self, pool: DescriptorPool):
        self._pool = pool  # has the file and its imports
        self._room = MAX_COMPILED_BYTES
        self._written: list[str] = []

    def assignments(self, options: Message) -> list[str]:
        """Return `name = value` for each option, in the order of their numbers."""
        serialized = options.SerializeToString()
        if not serialized:
            return []
        try:
            kind = GetMessageClass(self._pool.FindMessageTypeByName(options.DESCRIPTOR.full_name))
        except KeyError:  # descriptor.proto is not imported, so there is no custom option
            kind = type(options)
        known = kind.FromString(serialized)
        size = known.ByteSize()
        known.DiscardUnknownFields()
        if known.ByteSize() != size:
            raise InvalidSchema(f"the {options.DESCRIPTOR.name} of the schema have an option that no import defines")
        return list(self._assign("", known))

    def write(self, text: str) -> None:
        self._room -= len(text)
        if self._room < 0:
            raise too_large()
        self._written.append(text)

    def _assign(self, prefix: str, message: Message) -> Iterator[str]:
        for field, content in message.ListFields():
            name = prefix + (f"(.{field.full_name})" if field.is_extension else field.name)
            for value in content if field.is_repeated else [content]:
                if isinstance(value, Message) and name.partition(".")[0] == "features":
                    yield from self._assign(f"{name}.", value)
                    continue
                self._written.clear()
                self.write(f"{name} = ")
                if isinstance(value, Message):
                    self.write("{ ")
                    # With an empty pool, an Any stays bytes. Unpacked, it could nest without limit.
                    text_format.PrintMessage(value, self, as_one_line=True, descriptor_pool=DescriptorPool())
                    self.write("}")
                else:
                    self.write(_scalar(field, value))
                yield "".join(self._written)


def _scalar(field: FieldDescriptor, value: object) -> str:
    if isinstance(value, str | bytes):
        return quoted(value)
    if field.enum_type and isinstance(value, int) and value in field.enum_type.values_by_number:
        return str(field.enum_type.values_by_number[value].name)
    return repr(value).lower()
