"""Parses a regular expression in the syntax of RE2, which Kafka's brokers use for subscriptions (KIP-848).

The expression will only meet topic names. So every character class becomes the set of those 65 characters that it
contains, and flags about line ends or greed change nothing. Python's `re` only splits the text into tokens.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from string import ascii_letters, ascii_lowercase, ascii_uppercase, digits, hexdigits
from typing import NamedTuple
from unicodedata import category

MAX_REPEAT = 1_000  # the largest count in `x{n,m}`, as in RE2
MAX_NESTING = 50  # groups inside each other; parser and compiler are recursive

WORD = frozenset(ascii_letters + digits + "_")
ALPHABET = WORD | {".", "-"}

_PERL = {"d": digits, "s": "", "w": WORD}
_POSIX = {
    "alnum": ascii_letters + digits, "alpha": ascii_letters, "ascii": ALPHABET, "blank": "", "cntrl": "",
    "digit": digits, "graph": ALPHABET, "lower": ascii_lowercase, "print": ALPHABET, "punct": "._-", "space": "",
    "upper": ascii_uppercase, "word": WORD, "xdigit": hexdigits,
}  # fmt: skip
_SCRIPTS = {"Any": ALPHABET, "Latin": ascii_letters, "Common": digits + "._-"}
_CATEGORY = "C[cfos]?|L[lmotu]?|M[cen]?|N[dlo]?|P[cdefios]?|S[ckmo]?|Z[lps]?"
_CONTROLS = dict(zip("aftnrv", "\a\f\t\n\r\v", strict=True))
_COUNT = "(0|[1-9][0-9]{0,8})"
_REPEAT = rf"(?:([*+?])|\{{{_COUNT}(,{_COUNT}?)?\}})\??"


class InvalidRegex(ValueError):
    """The text says what is wrong with the expression."""


class Choice(NamedTuple):
    """One of several sequences."""

    branches: list[list[Regex]]


class Repeat(NamedTuple):
    """An expression that occurs several times."""

    inner: Regex
    least: int
    most: int | None  # None: any number of times


Regex = Choice | Repeat | frozenset[str] | str
"""A set stands for one of its characters. A string is an assertion: "A" (start), "z" (end), "b" or "B" (boundary)."""


def parse_regex(text: str) -> Regex:
    """Parse an expression. Raises InvalidRegex."""
    parser = _Parser(text)
    regex = parser.choice(0)
    if parser.at < len(text):
        raise InvalidRegex("unexpected )")
    return regex


class _Parser:
    def __init__(self, text: str) -> None:
        self.text = text
        self.at = 0
        self._any_case = False

    def _take(self, token: str) -> re.Match[str] | None:
        found = re.compile(token, re.DOTALL).match(self.text, self.at)
        if found:
            self.at = found.end()
        return found

    def choice(self, depth: int) -> Choice:
        """Parse up to the end of the group or of the text."""
        if depth > MAX_NESTING:
            raise InvalidRegex(f"more than {MAX_NESTING} groups are inside each other")
        branches: list[list[Regex]] = [[]]
        while not self._take(r"\Z|(?=\))"):
            items = branches[-1]
            if self._take(r"\|"):
                branches.append([])
            elif found := self._take(_REPEAT):
                if not items or isinstance(items[-1], Repeat):
                    raise InvalidRegex(f"{found[0]} has nothing to repeat")
                items[-1] = _repeat(items[-1], found)
            elif self._take(r"\("):
                items += self._group(depth)
            elif found := self._take(r"\\Q(.*?)(?:\\E|\Z)"):
                items += map(self._set, found[1])
            else:
                items.append(self._atom())
        return Choice(branches)

    def _group(self, depth: int) -> list[Regex]:
        outer = self._any_case
        if flags := self._take(r"\?([imsU]*)(-[imsU]+)?([:)])"):
            self._any_case = (outer or "i" in flags[1]) and "i" not in (flags[2] or "")
            if flags[3] == ")":
                return []  # the flags hold until the end of the enclosing group
        elif not self._take(r"\?P?<\w+>") and (unknown := self._take(r"\?.?")):
            raise InvalidRegex(f"({unknown[0]} is not supported")
        inner = self.choice(depth + 1)
        if not self._take(r"\)"):
            raise InvalidRegex("missing )")
        self._any_case = outer
        return [inner]

    def _atom(self) -> Regex:
        if found := self._take(r"[$^]|\\[AzbB]"):
            return {"^": "A", "$": "z"}.get(found[0], found[0][-1])
        if self._take(r"\.|\\C"):
            return ALPHABET
        if found := self._take(r"\[(\^?)"):
            members = self._member()
            while not self._take(r"\]"):
                members |= self._member()
            return ALPHABET - members if found[1] else members
        named = self._escaped_class()
        return self._set(self._character()) if named is None else named

    def _member(self) -> frozenset[str]:
        """Parse one character, range or named class between brackets."""
        if found := self._take(r"\[:(\^?)(\w*):\]"):
            if found[2] not in _POSIX:
                raise InvalidRegex(f"{found[0]} is not a character class")
            return self._set(_POSIX[found[2]], negated=bool(found[1]))
        if (named := self._escaped_class()) is not None:
            return named
        low = self._character()
        high = self._character() if self._take(r"-(?!\])") else low
        if high < low:
            raise InvalidRegex(f"the range from {low!r} to {high!r} is empty")
        return self._set(each for each in ALPHABET if low <= each <= high)

    def _escaped_class(self) -> frozenset[str] | None:
        if found := self._take(r"\\([dswDSW])"):
            return self._set(_PERL[found[1].lower()], negated=found[1].isupper())
        found = self._take(r"\\([pP])(?:\{(\^?)(\w+)\}|(\w))")
        if not found:
            return None
        name, negated = found[3] or found[4], (found[1] == "P") != bool(found[2])
        if name in _SCRIPTS:
            return self._set(_SCRIPTS[name], negated=negated)
        if not re.fullmatch(_CATEGORY, name):
            raise InvalidRegex(f"{found[0]} is not a class of the characters in topic names")
        return self._set((each for each in ALPHABET if category(each).startswith(name)), negated=negated)

    def _character(self) -> str:
        if found := self._take(r"[^\\]|\\(?![0-9A-Za-z])[\x00-\x7f]"):
            return found[0][-1]
        if found := self._take(r"\\x(?:([0-9A-Fa-f]{2})|\{0*((?:10|[0-9A-Fa-f])[0-9A-Fa-f]{0,4})\})"):
            return chr(int(found[1] or found[2], 16))
        if found := self._take(r"\\([0-7]{2,3}|0)"):
            return chr(int(found[1], 8))
        if found := self._take(r"\\([aftnrv])"):
            return _CONTROLS[found[1]]
        rest = self.text[self.at : self.at + 2]
        raise InvalidRegex(f"{rest} is not supported" if rest else "missing ]")

    def _set(self, characters: Iterable[str], *, negated: bool = False) -> frozenset[str]:
        found = ALPHABET.intersection(characters)
        if self._any_case:
            found |= {each.swapcase() for each in found}
        return ALPHABET - found if negated else found


def _repeat(inner: Regex, token: re.Match[str]) -> Repeat:
    sign, low, comma, high = token.groups()
    if sign:
        return Repeat(inner, int(sign == "+"), 1 if sign == "?" else None)
    least, most = int(low), int(high or low)
    if not least <= most <= MAX_REPEAT:
        raise InvalidRegex(f"the counts in {token[0]} must rise, up to {MAX_REPEAT}")
    return Repeat(inner, least, None if comma and not high else most)
