"""JSON Schema, drafts 4, 6, 7, 2019-09 and 2020-12."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import msgspec

from ..json_text import digest, dump, load, load_schemas
from ..schema import InvalidValue, Schema, Source
from . import inclusion, objections
from .model import Node
from .parser import parse_documents
from .parts import Parts
from .validation import check_value


@dataclass(frozen=True)
class JsonSchema:
    text: str
    normalized: str
    root: Node
    nodes: dict[int, Node]
    flaw: str
    objection: str

    @property
    def identity(self) -> str:
        return digest(self.text)

    def formatted(self, name: str) -> str:
        return self.text

    def problems_reading(self, writer: Schema) -> list[str]:
        assert isinstance(writer, JsonSchema), "the caller compares schemas of one format"
        return inclusion.problems(self.root, writer.root)

    def objections_reading(self, writer: Schema) -> list[str]:
        assert isinstance(writer, JsonSchema), "the caller compares schemas of one format"
        return objections.objections(Parts(self.root, self.nodes), Parts(writer.root, writer.nodes))

    def encode(self, document: bytes) -> bytes:
        check_value(self.root, load(document, InvalidValue, "the value"), len(document))
        return msgspec.json.format(document, indent=-1)

    def decode(self, payload: bytes) -> bytes:
        """JSON can be read without its schema, so a value that breaks the schema is shown too."""
        load(payload, InvalidValue, "the value")
        return msgspec.json.format(payload, indent=-1)


def parse(text: str, references: Sequence[Source] = ()) -> JsonSchema:
    document, others = load_schemas(text, references)
    stored = dump(document)
    parsed = parse_documents(document, others)
    return JsonSchema(stored, dump(document, sort=True), *parsed)
