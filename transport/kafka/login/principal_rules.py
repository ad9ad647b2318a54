"""Turns the subject of a client's certificate into a user name, as Kafka's `ssl.principal.mapping.rules` does.

    RULE:^CN=(.*?),OU=services.*$/$1/L, DEFAULT

The first rule whose pattern matches the whole subject gives the name, with L or U in lower or upper case. DEFAULT gives
the subject itself.
"""

from __future__ import annotations

import re
from typing import NamedTuple

_RULE = re.compile(r"\s*(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|\Z)")
_REFERENCE = re.compile(r"\\(.)|\$([0-9])")


class _Rule(NamedTuple):
    pattern: re.Pattern[str]
    replacement: str
    case: str


class PrincipalRules:
    """Raises ValueError for a text that is not a list of rules."""

    def __init__(self, text: str) -> None:
        self._rules: list[_Rule] = []
        position, text = 0, text.strip()
        while position < len(text) or not self._rules:
            found = _RULE.match(text, position)
            if found is None:
                raise ValueError(f"expected DEFAULT or RULE:PATTERN/REPLACEMENT/, found {text[position:][:60]!r}")
            pattern, replacement, case = ("(?s).*", "$0", "") if found[1] is None else found.groups()
            try:
                self._rules.append(_Rule(re.compile(pattern), replacement, case))
            except (re.error, OverflowError, RecursionError) as error:
                raise ValueError(f"{pattern[:60]!r} is not a regular expression ({error})") from None
            position = found.end()

    def name_of(self, subject: str) -> str | None:
        """Return the user name for a subject, or None if no rule matches it."""
        for pattern, replacement, case in self._rules:
            if found := pattern.fullmatch(subject):
                name = _expanded(replacement, found)
                return name.lower() if case == "L" else name.upper() if case == "U" else name
        return None


def _expanded(replacement: str, found: re.Match[str]) -> str:
    def text_of(reference: re.Match[str]) -> str:
        if reference[1] is not None:
            return reference[1]
        group = int(reference[2])
        return reference[0] if group > found.re.groups else found[group] or ""

    return _REFERENCE.sub(text_of, replacement)
