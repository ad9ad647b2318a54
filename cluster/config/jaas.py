"""Reads users from Java's JAAS notation: a whole file, or the value of `sasl.jaas.config`.

KafkaServer {
    org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="a password";
};

The message of a ValueError has no part of the text.
"""

import re
from collections.abc import Iterable
from itertools import pairwise
from typing import NamedTuple

PLAIN, SCRAM = "PlainLoginModule", "ScramLoginModule"
SERVER = "KafkaServer"

_COMMENT = r"[\0- ]++|//[^\r\n]*+|/\*(?s:.*?)\*/"
_WORD = r""""(?:\\(?s:.)|[^"\\\r\n])*+"|'(?:\\(?s:.)|[^'\\\r\n])*+'|[^\0- "'{};=/]++"""
_TOKEN = re.compile(rf"{_COMMENT}|({_WORD}|[{{}};=])")
_ESCAPE = re.compile(r"\\(?:([0-3][0-7]{0,2}|[4-7][0-7]?)|(.))", re.DOTALL)
_ESCAPES = {"a": "\a", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}
_FLAGS = ("required", "requisite", "sufficient", "optional")
_PROPERTY = re.compile(r"\$\{(?!\{)[^}]*\}")


class Entry(NamedTuple):
    """A login module for passwords."""

    section: str  # empty outside of a file
    module: str  # PLAIN or SCRAM
    options: dict[str, str]

    def __repr__(self) -> str:
        return f"Entry({self.module})"

    @property
    def login(self) -> tuple[str, str] | None:
        """The name and the password with which the owner of the entry logs in, or None."""
        name, password = self.value("username"), self.value("password")
        return (name, password) if name and password else None

    def value(self, option: str) -> str:
        """Raises ValueError if Java would put a system property into the value, which it does only in a file."""
        value = self.options.get(option, "")
        if self.section and _PROPERTY.search(value):
            raise ValueError("a value has a placeholder ${...} for a property of Java: write the value itself")
        return value


def entries(text: str) -> list[Entry]:
    """Return the entries for PLAIN and SCRAM. Raises ValueError."""
    found = []
    section, position = "", 0
    words: list[str] = []
    while position < len(text):
        token = _TOKEN.match(text, position)
        if token is None:
            line = text.count("\n", 0, position) + 1
            if text[position] == "/" and not text.startswith("/*", position):
                raise ValueError(f"Java reads the single slash on line {line} as a comment: use quotes, or //")
            raise ValueError(f"a quotation or comment on line {line} has no end")
        position = token.end()
        if token[1] == "{":
            section, words = _unquoted("".join(words)), []
        elif token[1] in (";", "}"):
            if words and (module := words[0].rpartition(".")[2]) in (PLAIN, SCRAM):
                found.append(Entry(section, module, _options(module, words[1:])))
            words = []
        elif token[1]:
            words.append(token[1])
    if words:
        raise ValueError("the last entry has no semicolon at its end")
    return found


def users_in(found: Iterable[Entry], module: str) -> dict[str, str]:
    """Return the passwords by user. Raises ValueError.

    As in Kafka, the first entry that names a user counts, and `username` is no user of PLAIN. Its SCRAM user must exist
    too.
    """
    users: dict[str, str] = {}
    for entry in found:
        if entry.module == module:
            own = dict([entry.login] if module == SCRAM and entry.login else [])
            users = own | {key[5:]: entry.value(key) for key in entry.options if key.startswith("user_")} | users
    return users


def plain_users(text: str, listener: str = "") -> dict[str, str]:
    """Return the users of PLAIN in a file. The listener's own section hides the general one. Raises ValueError."""
    found, own = entries(text), f"{listener.lower()}.{SERVER}"
    wanted = (own,) if own in _sections(text) else ("", SERVER)
    found = [each._replace(section=SERVER) for each in found if each.module == PLAIN and each.section in wanted]
    if not found:
        raise ValueError(f"expected a PlainLoginModule, alone or in the section {own} or else {SERVER}")
    return users_in(found, PLAIN)


def _sections(text: str) -> set[str]:
    words = filter(None, _TOKEN.findall(text))
    return {_unquoted(name) for name, sign in pairwise(words) if sign == "{"}


def _options(module: str, words: list[str]) -> dict[str, str]:
    flag, *words = words or [""]
    if _unquoted(flag).lower() not in _FLAGS or len(words) % 3 or any(sign != "=" for sign in words[1::3]):
        raise ValueError(f'expected `required` after the {module}, and then options such as user_NAME="PASSWORD"')
    return dict(zip(map(_unquoted, words[::3]), map(_unquoted, words[2::3]), strict=True))


def _unquoted(word: str) -> str:
    if not word.startswith(('"', "'")):
        return word
    return _ESCAPE.sub(
        lambda found: chr(int(found[1], 8)) if found[1] else _ESCAPES.get(found[2], found[2]), word[1:-1]
    )
