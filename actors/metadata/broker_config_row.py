"""One row of the table of broker configs: Kafka's type and default, and what Barnabas does with a value."""

from __future__ import annotations

import re
from enum import StrEnum

from .config_definition import ConfigDefinition, items

_TEXT_CHARS = 8_000  # in UTF-8, a value must fit into a string of Kafka's protocol


class Verdict(StrEnum):
    OBEYED = "obeyed"
    HARMLESS = "harmless"  # stored and shown, without an effect
    REFUSED = "refused"  # unless the value is empty, the default, or one of `off`


class Row(ConfigDefinition, frozen=True, kw_only=True):
    """A broker config. `default` is that of Barnabas; it is empty if there is none. `doc` gives the effect of the
    config, or the reason for its verdict.
    """

    kind: str  # Kafka's name of the type
    kafka_default: str | None  # None: Kafka has no default, or does not have this config
    verdict: Verdict = Verdict.OBEYED
    dynamic: bool = False  # AlterConfigs can change it
    node: bool = False  # it describes one node, so only a container takes it by this name
    removed: bool = False  # Kafka 4 does not have it any more
    off: tuple[str, ...] = ()  # further values that ask for nothing, so a refused config or one of a node accepts them

    @property
    def type(self) -> str:
        return self.kind

    @property
    def expected(self) -> str:
        if self.choices or self.share or self._is_whole:
            return super().expected
        return "a number" if self.kind == "double" else f"one line of at most {_TEXT_CHARS} characters"

    @property
    def _is_whole(self) -> bool:
        return self.kind in ("short", "int", "long")

    def parse(self, text: str) -> str | None:
        text = text.strip()
        if self.verdict is Verdict.REFUSED:
            wanted = items(text.lower())
            return next((value for value in (self.default, "", *self.off) if items(value.lower()) == wanted), None)
        if not text and not self.default:
            return ""
        if self.choices or self.share or self._is_whole:
            return super().parse(text)
        if self.kind == "double":
            return text if re.fullmatch(r"[+-]?([0-9]{1,400}\.?[0-9]{0,400})([eE][+-]?[0-9]{1,3})?", text) else None
        return text if len(text) <= _TEXT_CHARS and text.isprintable() else None

    def refusal(self, text: str) -> str | None:
        if self.parse(text) is None and self.verdict is Verdict.REFUSED:  # the value may be a secret: do not repeat it
            return f"{self.name} is refused: {self.doc[0].lower()}{self.doc[1:]}"
        return super().refusal(text)
