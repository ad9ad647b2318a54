"""Avro, by its specification 1.12.

The libraries `avro` and `fastavro` serve as references in the tests. They are not enough for this job: each accepts
invalid names, `avro` tells a changed field only by its position and accepts a changed decimal, and neither bounds the
work for a record.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import cached_property

from ..json_text import Json, dump, load_schemas
from ..schema import InvalidSchema, Schema, Source
from . import decoding, encoding, resolution
from .parser import Parsed, parse_documents
from .printer import identity_of, print_schema

_STRING_OR_COMMENT = re.compile(r"""("(?:[^"\\]|\\.)*+"?|/\*(?!.*?\*/).*)|//[^\n\r]*|/\*.*?\*/""", re.DOTALL)


class AvroSchema:
    flaw = ""

    def __init__(self, parsed: Parsed, document: Json) -> None:
        self.root, self._referenced, self.objection = parsed.root, parsed.referenced, parsed.objection
        self.text = print_schema(self.root, self._referenced)
        self.spelling = self.text if parsed.is_reordered or parsed.is_repetitive else dump(document)
        """The schema as it was written, without blanks and comments, unless only Java's library reads that."""

    @cached_property
    def identity(self) -> str:
        return identity_of(self.root)

    @cached_property
    def normalized(self) -> str:
        return print_schema(self.root, self._referenced, normalize=True)

    def formatted(self, name: str) -> str:
        return print_schema(self.root) if name == "resolved" else self.text

    def problems_reading(self, writer: Schema) -> list[str]:
        assert isinstance(writer, AvroSchema), "the caller compares schemas of one format"
        return resolution.problems(self.root, writer.root)

    def objections_reading(self, writer: Schema) -> list[str]:
        assert isinstance(writer, AvroSchema), "the caller compares schemas of one format"
        return resolution.problems(self.root, writer.root, like_java=True)

    def encode(self, document: bytes) -> bytes:
        return encoding.encode(self.root, document)

    def decode(self, payload: bytes) -> bytes:
        return decoding.decode(self.root, payload)


def parse(text: str, references: Sequence[Source] = ()) -> AvroSchema:
    plain = [Source(name, _without_comments(other)) for name, other in references]
    document, others = load_schemas(_without_comments(text), plain)
    parsed = parse_documents(document, others)
    schema = AvroSchema(parsed, document)
    # A definition that moves may lie too deep, or hide a type without a namespace.
    if parsed.is_reordered and identity_of(parse_documents(*load_schemas(schema.text, plain)).root) != schema.identity:
        raise InvalidSchema("a name means another type if each type is defined at its first use; define it there")
    return schema


def _without_comments(text: str) -> str:
    """Java's library allows comments. Blanks take their place, so that an error names the right line and column."""
    if "//" not in text and "/*" not in text:
        return text
    return _STRING_OR_COMMENT.sub(lambda found: found[1] or re.sub(r"[^\n]", " ", found[0]), text)
