"""Protobuf schemas, as .proto text or as a FileDescriptorProto in base64.

A schema has two views. protoc compiles it to a descriptor, which records and the default rules need. Confluent's
registry only reads the text into a tree, so it accepts more, and its rules compare these trees.

By default the text of a schema is printed from the descriptor, so both forms have the same text. In the strict mode,
and if protoc refuses the schema, the text is printed from the tree. Comments are no part of either text.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property

from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError

from ..json_text import digest, short
from ..schema import InvalidSchema, InvalidValue, Schema, Source
from .compatibility import problems_reading
from .compiler import ROOT, File, Imports, OverLimit, compile_schema
from .layout import lay_out
from .map_entries import with_maps
from .names import Names, Rewriter
from .objections import objections_reading
from .payloads import Payloads, message_indexes
from .printer import print_file
from .syntax import Element, read_file

_BASE64 = re.compile(r"[A-Za-z0-9+/=\s]*")  # each statement of .proto text has a semicolon or braces


def parse(text: str, references: Sequence[Source] = ()) -> Schema:
    file, imports = _read(text), {reference.name: _read(reference.text) for reference in references}
    try:
        return _compile(file, imports)
    except OverLimit:
        raise
    except InvalidSchema as refusal:
        if isinstance(file, str):
            with suppress(InvalidSchema):
                return WrittenSchema(file, imports, str(refusal))
        raise


def as_written(text: str, references: Sequence[Source] = ()) -> Schema:
    file, imports = _read(text), {reference.name: _read(reference.text) for reference in references}
    source = _as_text(file, imports)
    try:
        return WrittenSchema(source, imports)
    except OverLimit:
        raise
    except InvalidSchema:
        return _compile(file, imports)  # it has an objection, but may be a stored version


def _as_text(file: File, imports: Imports) -> str:
    """Write maps as their entries, since the layout would change their positions among the nested messages."""
    return file if isinstance(file, str) else ProtobufSchema(compile_schema(*with_maps(file, imports))).with_entries()


def _names_of(text: str, imports: Imports) -> Names:
    """Read a schema and its references as Confluent's registry does. Raises InvalidSchema if that refuses."""
    files: dict[str, Element] = {}
    for path, file in imports.items():
        try:
            files[path] = read_file(_as_text(file, imports))
        except InvalidSchema as error:
            raise InvalidSchema(f"the reference {short(path)}: {error}") from None
    names = Names(files | {ROOT: read_file(text)})
    Rewriter(names).repaired(ROOT)  # finds each type that is not defined
    return names


def _compile(file: File, imports: Imports) -> ProtobufSchema:
    root, others = with_maps(file, imports)
    schema = ProtobufSchema(compile_schema(root, others), imports)
    if schema.text == file:
        return schema
    # The registry stores the printed text. A descriptor can say things that no text can, so compile that text too.
    try:
        stored = ProtobufSchema(compile_schema(schema.text, others), imports)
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


class _Views:
    """Compares two schemas in the view that the rules need, and in the other one if a schema lacks that."""

    text: str

    @property
    def compiled(self) -> ProtobufSchema | str:
        """The schema with a descriptor, or the reason why there is none."""
        raise NotImplementedError

    @property
    def names(self) -> Names | str:
        """The trees of the schema and its references, or the reason why there are none."""
        raise NotImplementedError

    @property
    def identity(self) -> str:
        return digest(self.text)

    @property
    def flaw(self) -> str:
        return self.compiled if isinstance(self.compiled, str) else ""

    @property
    def objection(self) -> str:
        return self.names if isinstance(self.names, str) else ""

    def problems_reading(self, writer: Schema) -> list[str]:
        assert isinstance(writer, _Views), "the caller compares schemas of one format"
        if not isinstance(self.compiled, str) and not isinstance(writer.compiled, str):
            return problems_reading(self.compiled.file, writer.compiled.file)
        if self.objection or writer.objection:
            return [f"the schemas cannot be compared: {self.flaw or writer.flaw}"]
        return self.objections_reading(writer)

    def objections_reading(self, writer: Schema) -> list[str]:
        assert isinstance(writer, _Views), "the caller compares schemas of one format"
        if isinstance(self.names, str) or isinstance(writer.names, str):
            return self.problems_reading(writer)
        return objections_reading(self.names, writer.names)


class WrittenSchema(_Views):
    """A schema whose text is printed from its tree. protoc runs only when a descriptor is needed."""

    def __init__(self, source: str, imports: Imports, refusal: str = "") -> None:
        """`refusal` is that of protoc, if it has seen the source."""
        self._source, self._imports, self._refusal = source, imports, refusal
        self._names = _names_of(source, imports)
        self.text = lay_out(self._names.files[ROOT])

    @property
    def names(self) -> Names:
        return self._names

    @cached_property
    def compiled(self) -> ProtobufSchema | str:
        try:
            rewriter = Rewriter(self._names)
            trees = {path: rewriter.repaired(path) for path in self._names.files}
            repaired = {path: lay_out(tree) for path, tree in trees.items() if tree is not None}
            if self._refusal and not repaired:
                return self._refusal
            files = {**self._imports, ROOT: self._source, **repaired}
            return _compile(files.pop(ROOT), files)
        except OverLimit:
            raise
        except InvalidSchema as error:
            return re.sub(r"^line \d+, column \d+: ", "", str(error))  # a repaired text has other lines

    @cached_property
    def normalized(self) -> str:
        return lay_out(Rewriter(self._names).normalized())

    def formatted(self, name: str) -> str:
        return self._usable(InvalidSchema).formatted(name) if name == "serialized" else self.text

    def encode(self, document: bytes) -> bytes:
        return self._usable(InvalidValue).encode(document)

    def decode(self, payload: bytes) -> bytes:
        return self._usable(InvalidValue).decode(payload)

    def _usable(self, refusal: type[ValueError]) -> ProtobufSchema:
        if isinstance(self.compiled, str):
            raise refusal(f"the schema has no descriptor: {self.compiled}")
        return self.compiled


class ProtobufSchema(_Views):
    """A schema whose text is printed from its descriptor."""

    def __init__(self, files: Sequence[FileDescriptorProto], imports: Imports | None = None):
        """`files` is a result of `compile_schema`."""
        self._imports = imports or {}
        self._proto = files[-1]
        self._pool = DescriptorPool()
        try:
            for file in files:
                self.file = self._pool.AddSerializedFile(file.SerializeToString())
            self.text = print_file(self._proto, self._pool)
        except (TypeError, DecodeError, RecursionError) as error:
            raise InvalidSchema(f"the Protobuf library cannot load the schema: {error!s:.500}") from None
        self.messages = message_indexes(self._proto)

    @property
    def compiled(self) -> ProtobufSchema:
        return self

    @cached_property
    def names(self) -> Names | str:
        try:
            return _names_of(self.text, self._imports)
        except InvalidSchema as error:
            return str(error)

    def with_entries(self) -> str:
        return print_file(self._proto, self._pool, maps=self._proto.syntax == "editions")

    @cached_property
    def normalized(self) -> str:
        return print_file(self._proto, self._pool, normalize=True)

    def formatted(self, name: str) -> str:
        return base64.b64encode(self._proto.SerializeToString()).decode() if name == "serialized" else self.text

    @cached_property
    def _payloads(self) -> Payloads:
        return Payloads(self.file, self.messages)

    def encode(self, document: bytes) -> bytes:
        return self._payloads.encode(document)

    def decode(self, payload: bytes) -> bytes:
        return self._payloads.decode(payload)
