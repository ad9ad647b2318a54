"""Avro, by its specification 1.12.

The libraries `avro` and `fastavro` serve as references in the tests. They are not enough for this job: each accepts
invalid names, `avro` tells a changed field only by its position and accepts a changed decimal, and neither bounds the
work for a record.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from ..json_text import dump, load_schemas
from ..schema import Schema, Source
from . import decoding, encoding, resolution
from .model import Type
from .parser import parse_documents


@dataclass(frozen=True)
class AvroSchema:
    text: str
    normalized: str
    root: Type

    def formatted(self, name: str) -> str:
        return self.text

    def problems_reading(self, writer: Schema) -> list[str]:
        assert isinstance(writer, AvroSchema), "the caller compares schemas of one format"
        return resolution.problems(self.root, writer.root)

    def encode(self, document: bytes) -> bytes:
        return encoding.encode(self.root, document)

    def decode(self, payload: bytes) -> bytes:
        return decoding.decode(self.root, payload)


def parse(text: str, references: Sequence[Source] = ()) -> AvroSchema:
    document, others = load_schemas(text, references)
    root, normal = parse_documents(document, others)
    return AvroSchema(dump(document), dump(normal, sort=True), root)
