"""The interface of a schema of any format, as the registry and the commands use it."""

from __future__ import annotations

from typing import NamedTuple, Protocol


class InvalidSchema(ValueError):
    """The text is no valid schema. The message is a sentence that names the place."""


class InvalidValue(ValueError):
    """A value or the bytes of a record do not fit the schema. The message is a sentence that names the field."""


class Source(NamedTuple):
    """A registered schema that another one refers to."""

    name: str  # as the other schema calls it: the name of a type, a `$ref`, or the path of an import
    text: str


class Schema(Protocol):
    """A valid schema with its references resolved. It never changes, so threads may share it."""

    @property
    def text(self) -> str:
        """The form from which a new version gets its GUID. Parsing this text gives the same text again."""

    @property
    def identity(self) -> str:
        """A digest that all spellings of a schema share. For Avro, it covers the types that references define."""

    @property
    def flaw(self) -> str:
        """Why the registry by default refuses this schema as a new version, although Confluent's takes it; or empty."""

    @property
    def objection(self) -> str:
        """Why Confluent's registry refuses this schema as a new version; or empty."""

    @property
    def normalized(self) -> str:
        """Like `text`, and also equal for schemas that differ only in an order without meaning."""

    def formatted(self, name: str) -> str:
        """Return the text for a request with `format=NAME`, or `text` if the format has no such form."""

    def problems_reading(self, writer: Schema) -> list[str]:
        """Say why a reader with this schema cannot read all that `writer` allows, which has the same format. Each
        sentence names a field and the rule that it breaks.
        """

    def objections_reading(self, writer: Schema) -> list[str]:
        """Like `problems_reading`, by the rules of Confluent's registry."""

    def encode(self, document: bytes) -> bytes:
        """Turn JSON text into the bytes of a record that follow the schema id. Raises InvalidValue."""

    def decode(self, payload: bytes) -> bytes:
        """The opposite of `encode`: return one line of JSON. Raises InvalidValue."""
