"""The formats of schemas. Each is a module with a function `parse`, and is imported when it is first used."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from importlib import import_module
from typing import cast

from .schema import InvalidSchema, Schema, Source

FORMATS = {"AVRO": "avro", "JSON": "json_schema", "PROTOBUF": "protobuf"}
"""The module of each format, by Confluent's name for it."""


def read(kind: str, text: str, references: Sequence[Source] = (), *, strict: bool = False) -> Schema:
    """Open each schema that this registry or Confluent's accepts. Raises InvalidSchema.

    `references` has all schemas that it needs, each after those that it needs itself. With `strict`, the text of a
    Protobuf schema is the one that Confluent prints.
    """
    module = import_module(f".{FORMATS[kind]}", __name__)
    opener = module.as_written if strict and kind == "PROTOBUF" else module.parse
    return cast("Callable[[str, Sequence[Source]], Schema]", opener)(text, references)


def parse(kind: str, text: str, references: Sequence[Source] = ()) -> Schema:
    """Like `read`, and also refuse a schema with a flaw."""
    schema = read(kind, text, references)
    if schema.flaw:
        raise InvalidSchema(schema.flaw)
    return schema
