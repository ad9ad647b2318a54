"""Turns JSON into the bytes that follow the schema id in a record, and back.

These bytes are Confluent's message indexes and then the message. The indexes are the path to the message's type in
its file: their count and each index, as zigzag varints. A single zero stands for the first message. In JSON, the key
"@type" names any other message.
"""

from __future__ import annotations

from google.protobuf import json_format
from google.protobuf.descriptor import Descriptor, FileDescriptor
from google.protobuf.descriptor_pb2 import DescriptorProto, FileDescriptorProto
from google.protobuf.message import Error, Message
from google.protobuf.message_factory import GetMessageClass

from ....storage.records.plain import varint
from ..json_text import dump, load, shown
from ..schema import InvalidValue

Indexes = tuple[int, ...]

_FAILURES = (json_format.Error, Error, ValueError, TypeError, LookupError, AttributeError, OverflowError)
"""The library lets Python's own errors through for some values of the well-known types."""


def message_indexes(file: FileDescriptorProto) -> dict[Indexes, str]:
    """Return the full name of each message that a record can have."""
    names: dict[Indexes, str] = {}
    scopes: list[tuple[Indexes, str, list[DescriptorProto]]] = [((), file.package, list(file.message_type))]
    for path, scope, messages in scopes:
        for index, message in enumerate(messages):
            if not message.options.map_entry:
                name = names[*path, index] = f"{scope}.{message.name}".lstrip(".")
                scopes.append(((*path, index), name, list(message.nested_type)))
    return names


class Payloads:
    def __init__(self, file: FileDescriptor, names: dict[Indexes, str]):
        self._pool = file.pool
        self._names = names
        self._indexes = {name: indexes for indexes, name in names.items()}

    def encode(self, document: bytes) -> bytes:
        value = load(document, InvalidValue, "the value")
        if not isinstance(value, dict):
            raise InvalidValue("the value must be a JSON object")
        if not self._names:
            raise InvalidValue("the schema has no message")
        name = value.pop("@type", self._names[0,])
        if not isinstance(name, str) or name not in self._indexes:
            raise InvalidValue(f'the key "@type" must be the full name of a message of the schema: {shown(name)}')
        try:
            message = json_format.ParseDict(value, self._new(name), descriptor_pool=self._pool)
            return _write_indexes(self._indexes[name]) + message.SerializeToString(deterministic=True)
        except (*_FAILURES, RecursionError) as error:
            raise _misfit(name, error) from None

    def decode(self, payload: bytes) -> bytes:
        indexes, start = _read_indexes(payload)
        if indexes not in self._names:
            raise InvalidValue(f"the schema has no message with the indexes {list(indexes)}")
        name = self._names[indexes]
        try:
            message = self._new(name)
            message.ParseFromString(payload[start:])
            message.SerializeToString()  # unlike parsing, this names a required field that is missing
            value = json_format.MessageToDict(message, descriptor_pool=self._pool)
            typed = value if indexes == (0,) else {"@type": name, **value}
            return dump(typed).encode()
        except (*_FAILURES, RecursionError) as error:
            raise _misfit(name, error) from None

    def _new(self, name: str) -> Message:
        descriptor: Descriptor = self._pool.FindMessageTypeByName(name)
        return GetMessageClass(descriptor)()


def _misfit(name: str, error: Exception) -> InvalidValue:
    reason = "it is nested too deeply" if isinstance(error, RecursionError) else str(error).partition("\n")[0]
    return InvalidValue(f"the value is no {name}: {reason[:500].rstrip('. ')}")


def _write_indexes(indexes: Indexes) -> bytes:
    return b"\0" if indexes == (0,) else b"".join(map(varint, (len(indexes), *indexes)))


def _read_indexes(payload: bytes) -> tuple[Indexes, int]:
    """Return the indexes and the position of the message."""
    numbers: list[int] = []
    value = shift = 0
    for position, byte in enumerate(payload[:200], 1):  # protoc nests at most 32 messages
        value |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            numbers.append((value >> 1) ^ -(value & 1))
            value = shift = 0
            if len(numbers) == numbers[0] + 1:
                return tuple(numbers[1:]) or (0,), position
    raise InvalidValue("the record has no message indexes after its schema id")
