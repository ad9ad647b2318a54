"""The events of the schema registry."""

from __future__ import annotations

from ..kernel import Event


class RegistryServing(Event, frozen=True):
    """The schema registry has read all its schemas, and answers requests."""

    node: int
    url: str
    subjects: int
    schemas: int

    def sentence(self) -> str:
        return f"registry {self.node} serves at {self.url} (subjects: {self.subjects}, schemas: {self.schemas})"


class SchemaRegistered(Event, frozen=True):
    """A subject of the schema registry has a new version."""

    subject: str
    version: int
    id: int

    def sentence(self) -> str:
        return f"schema {self.id} is version {self.version} of {self.subject}"


class SchemaDeleted(SchemaRegistered, frozen=True):
    """A version of a subject was deleted, softly or permanently."""

    def sentence(self) -> str:
        return f"version {self.version} of {self.subject} (schema {self.id}) was deleted"


class SchemaOnlyAcceptedHere(SchemaRegistered, frozen=True):
    """The registry has accepted a version that Confluent's registry would refuse. `like = "kafka"` refuses it too."""

    def sentence(self) -> str:
        return f"Confluent's registry would refuse version {self.version} of {self.subject} (schema {self.id})"
