"""Turns the subject of a client's certificate into a user name, as Kafka's `ssl.principal.mapping.rules` does.

    RULE:^CN=(.*?),OU=services.*$/$1/L, DEFAULT

The first rule whose pattern matches the whole subject gives the name, with L or U in lower or upper case. DEFAULT gives
the subject itself. As in Kafka, the replacement is put in for each match that a search in the subject finds.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from .java_pattern import compile_java

_RULE = re.compile(r"\s*(?:DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|\Z)")
_PART = re.compile(r"\\(.)|\$([0-9]+)|\$\{(\w+)\}|([^$])|\$")


class _Rule(NamedTuple):
    pattern: re.Pattern[str]
    replacement: list[str | int]  # texts, and numbers of groups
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
            source, replacement, case = ("(?s).*", "$0", "") if found[1] is None else found.groups()
            try:
                pattern = compile_java(source)
            except ValueError as error:
                raise ValueError(f"{source[:60]!r} is not a regular expression that can be used ({error})") from None
            self._rules.append(_Rule(pattern, _parts(replacement, pattern), case))
            position = found.end()

    def name_of(self, subject: str) -> str | None:
        """Return the user name for a subject, or None if no rule matches it."""
        for rule in self._rules:
            if rule.pattern.fullmatch(subject):
                name = _replaced(rule, subject)
                return name.lower() if rule.case == "L" else name.upper() if rule.case == "U" else name
        return None


def _parts(replacement: str, pattern: re.Pattern[str]) -> list[str | int]:
    """A number takes as many digits as still name a group. Kafka keeps a number without a group as text."""
    parts: list[str | int] = []
    for found in _PART.finditer(replacement):
        escaped, digits, name, plain = found.groups()
        if digits and int(digits[0]) <= pattern.groups:
            length = max(count for count in range(1, len(digits) + 1) if int(digits[:count]) <= pattern.groups)
            parts += [int(digits[:length]), digits[length:]]
        elif name in pattern.groupindex:
            parts.append(pattern.groupindex[name])
        elif escaped or plain or (digits and pattern.groups):
            parts.append(escaped or found[0])
        else:
            raise ValueError(f"{found[0][:60]!r} in the replacement {replacement[:60]!r} names no group")
    return parts


def _replaced(rule: _Rule, subject: str) -> str:
    """Java's `replaceAll`. Unlike `re.sub`, it moves on by one character after an empty match."""
    name, copied, position = "", 0, 0
    while position <= len(subject) and (found := rule.pattern.search(subject, position)):
        name += subject[copied : found.start()]
        name += "".join(part if isinstance(part, str) else found[part] or "" for part in rule.replacement)
        copied, position = found.end(), found.end() + (not found[0])
    return name + subject[copied:]
