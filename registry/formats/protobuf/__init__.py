"""Protobuf schemas, as .proto text or as a FileDescriptorProto in base64.

Both forms become a descriptor, and the text of a schema is printed from that. So both forms of a schema have the same
text, and comments are no part of it.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Sequence
from functools import cached_property

from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError

from ..json_text import digest
from ..schema import InvalidSchema, Schema, Source
from .compatibility import problems_reading
from .compiler import File, compile_schema
from .map_entries import with_maps
from .payloads import Payloads, message_indexes
from .printer import print_file

_BASE64 = re.compile(r"[A-Za-z0-9+/=\s]*")  # each statement of .proto text has a semicolon or braces


def parse(text: str, references: Sequence[Source] = ()) -> Schema:
    imports = {reference.name: _read(reference.text) for reference in references}
    schema = ProtobufSchema(compile_schema(with_maps(_read(text), imports), imports))
    if schema.text == text:
        return schema
    # The registry stores the printed text. A descriptor can say things that no text can, so compile that text too.
    try:
        stored = ProtobufSchema(compile_schema(schema.text, imports))
    except InvalidSchema as error:
        raise InvalidSchema(f"the schema is not valid when it is printed as text: {error}") from None
    if stored.messages != schema.messages:
        raise InvalidSchema("no .proto text has the messages and groups of this descriptor in their order")
    return stored


def _read(text: str) -> File:
    if not text.strip():
        raise InvalidSchema("the schema is empty")
    if not _BASE64.fullmatch(text):
        if re.search(r"[\ud800-\udfff]", text):
            raise InvalidSchema("the schema is not valid Unicode")
        return text
    try:
        file = FileDescriptorProto.FromString(base64.b64decode("".join(text.split()), validate=True))
    except (ValueError, DecodeError):
        raise InvalidSchema("the schema is neither .proto text nor a FileDescriptorProto in base64") from None
    file.ClearField("source_code_info")
    if not file.ListFields():
        raise InvalidSchema("the schema is base64, but has no field of a FileDescriptorProto")
    return file


as_written = parse


class ProtobufSchema:
    flaw = objection = ""

    def __init__(self, files: Sequence[FileDescriptorProto]):
        """`files` is a result of `compile_schema`."""
        self._proto = files[-1]
        self._pool = DescriptorPool()
        try:
            for file in files:
                self._file = self._pool.AddSerializedFile(file.SerializeToString())
            self.text = print_file(self._proto, self._pool)
        except (TypeError, DecodeError, RecursionError) as error:
            raise InvalidSchema(f"the Protobuf library cannot load the schema: {error!s:.500}") from None
        self.messages = message_indexes(self._proto)
        self.identity = digest(self.text)

    @cached_property
    def normalized(self) -> str:
        return print_file(self._proto, self._pool, normalize=True)

    def formatted(self, name: str) -> str:
        return base64.b64encode(self._proto.SerializeToString()).decode() if name == "serialized" else self.text

    def problems_reading(self, writer: Schema) -> list[str]:
        assert isinstance(writer, ProtobufSchema)
        return problems_reading(self._file, writer._file)

    def objections_reading(self, writer: Schema) -> list[str]:
        return self.problems_reading(writer)

    @cached_property
    def _payloads(self) -> Payloads:
        return Payloads(self._file, self.messages)

    def encode(self, document: bytes) -> bytes:
        return self._payloads.encode(document)

    def decode(self, payload: bytes) -> bytes:
        return self._payloads.decode(payload)
