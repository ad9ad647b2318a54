"""The definition of one config, and how its values are parsed.

The rules are those of Kafka's `ConfigDef`: spaces around a value and around the items of a list do not count, booleans
may have any case, and numbers may have a sign. Values are stored in the form in which Kafka shows them, so the code
that uses a config needs to know only that form.
"""

from __future__ import annotations

import re

import msgspec

LONG_MAX = (1 << 63) - 1
INT_MAX = (1 << 31) - 1
BOOLEAN = ("false", "true")

QUOTED = 100
"""Characters of a name or value in a refusal, which must fit into a string of Kafka's protocol."""


class ConfigDefinition(msgspec.Struct, frozen=True):
    """The definition of a config: an integer from `low` to `high`, unless one of the later fields says otherwise."""

    name: str
    default: str
    doc: str
    low: int = 0
    high: int = LONG_MAX
    choices: tuple[str, ...] = ()
    many: bool = False  # a comma-separated list of choices; without choices, of replicas
    share: bool = False  # a number from 0 to 1
    fixed: bool = False  # set when the topic is created, and cannot be changed
    internal: bool = False  # shown only where it is set
    why: str = ""  # why a value that Kafka accepts is missing in `choices`

    @property
    def type(self) -> str:
        """Kafka's name of the type."""
        if self.many:
            return "list"
        if self.share:
            return "double"
        if self.choices:
            return "boolean" if set(self.choices) <= set(BOOLEAN) else "string"
        return "int" if self.high <= INT_MAX else "long"

    @property
    def expected(self) -> str:
        """The valid values, as a part of a sentence."""
        if self.many:
            return "a list of " + (" and ".join(self.choices) or "PARTITION:BROKER, or *")
        if self.choices:
            return " or ".join(self.choices) + (f" ({self.why})" if self.why else "")
        if self.share:
            return "a number from 0 to 1"
        whole = f"a whole number from {self.low} to {self.high}"
        return f"{whole}, or {self.default}" if self.default and int(self.default) < self.low else whole

    def parse(self, text: str) -> str | None:
        """Return the value in its stored form, or None if it is not valid."""
        text = text.strip()
        if self.many:
            return self._list(items(text))
        if self.choices:
            word = text.lower() if self.type == "boolean" else text
            return word if word in self.choices else None
        if self.share:
            return _share(text)
        if not re.fullmatch(r"[+-]?[0-9]{1,100}", text):
            return None
        number = int(text)
        return str(number) if self.low <= number <= self.high or str(number) == self.default else None

    def refusal(self, text: str) -> str | None:
        """Return a sentence that says why this value is not accepted; None if it is accepted."""
        return f"{self.name} must be {self.expected}, not {text[:QUOTED]!r}." if self.parse(text) is None else None

    def _list(self, words: list[str]) -> str | None:
        if self.choices:
            return ",".join(dict.fromkeys(words)) if set(words) <= set(self.choices) else None
        valid = words == ["*"] or all(re.fullmatch(r"([0-9]+:[0-9]+)?", word) for word in words)
        return ",".join(words) if valid else None


def items(text: str) -> list[str]:
    """Return the items of a comma-separated list."""
    return [word.strip() for word in text.split(",")] if text.strip() else []


def _share(text: str) -> str | None:
    """Parse a number from 0 to 1 in Java's notation."""
    number = re.fullmatch(r"([+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([eE][+-]?[0-9]+)?)[fFdD]?", text)
    return repr(abs(float(number[1]))) if number and 0 <= float(number[1]) <= 1 else None
