"""The formats of schemas. Each is a module with a function `parse`, and is imported when it is first used."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from importlib import import_module
from typing import cast

from .schema import Schema, Source

FORMATS = {"AVRO": "avro", "JSON": "json_schema", "PROTOBUF": "protobuf"}
"""The module of each format, by Confluent's name for it."""


def parse(kind: str, text: str, references: Sequence[Source] = ()) -> Schema:
    """Parse and validate a schema. `references` has all schemas that it needs, each after those that it needs itself.
    Raises InvalidSchema.
    """
    module = import_module(f".{FORMATS[kind]}", __name__)
    return cast("Callable[[str, Sequence[Source]], Schema]", module.parse)(text, references)
