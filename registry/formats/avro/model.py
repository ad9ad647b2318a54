"""The types of a parsed Avro schema. A named type exists once, so types form a graph that may have circles."""

from __future__ import annotations

from dataclasses import dataclass, field

from ..json_text import Json

PRIMITIVES = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
NO_DEFAULT: Json = object()


@dataclass(eq=False, repr=False, slots=True)
class Field:
    type: Type
    default: Json  # or NO_DEFAULT, also if it does not fit the type
    aliases: list[str]
    stated: dict[str, Json]  # doc, default and order, as far as they are printed; this default may be a wrong one
    properties: dict[str, Json]  # the attributes that Avro does not know


@dataclass(eq=False, repr=False, slots=True)
class Type:
    kind: str  # a primitive, or record, enum, fixed, array, map or union
    name: str = ""  # with its namespace; empty unless this is a record, an enum or a fixed
    aliases: dict[tuple[str, str], None] = field(default_factory=dict)  # each a namespace and a name
    fields: dict[str, Field] = field(default_factory=dict)
    symbols: list[str] = field(default_factory=list)
    positions: dict[str, int] = field(default_factory=dict)  # of an enum's symbols, or of a union's labels
    default: str | None = None  # of an enum that has one
    size: int = 0
    parts: list[Type] = field(default_factory=list)  # the branches of a union, or the element of an array or a map
    decimal: tuple[int, int] | None = None  # precision and scale
    is_error: bool = False  # a record that is declared as an error
    doc: str | None = None  # of a named type that has one
    properties: dict[str, Json] = field(default_factory=dict)  # the other attributes, also those of logical types

    @property
    def label(self) -> str:
        """The name that tells this type from the other branches of a union."""
        return self.name or self.kind

    def __str__(self) -> str:
        if self.kind == "union":
            return f"[{', '.join(part.label for part in self.parts[:8])}{', ...' * (len(self.parts) > 8)}]"
        return f"{self.kind} {self.name}".rstrip()
