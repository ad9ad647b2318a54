"""Reads users from Java's JAAS notation: a whole file, or the value of `sasl.jaas.config`.

KafkaServer {
    org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="a password";
};

The message of a ValueError has no part of the text.
"""

import re
from collections.abc import Iterable
from typing import NamedTuple

PLAIN, SCRAM = "PlainLoginModule", "ScramLoginModule"
SERVER = "KafkaServer"

_COMMENT = r"\s++|//.*+|/\*(?s:.*?)\*/"
_WORD = r""""(?:\\.|[^"\\\n])*+"|'(?:\\.|[^'\\\n])*+'|(?:(?!//|/\*)[^\s"'{};=])++"""
_TOKEN = re.compile(rf"{_COMMENT}|({_WORD}|[{{}};=])")
_ESCAPES = {"n": "\n", "r": "\r", "t": "\t"}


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
        name, password = self.options.get("username"), self.options.get("password")
        return (name, password) if name and password else None


def entries(text: str) -> list[Entry]:
    """Return the entries for PLAIN and SCRAM. Raises ValueError."""
    found = []
    section, position = "", 0
    words: list[str] = []
    while position < len(text):
        token = _TOKEN.match(text, position)
        if token is None:
            raise ValueError(f"a quotation or comment on line {text.count(chr(10), 0, position) + 1} has no end")
        position = token.end()
        if token[1] == "{":
            section, words = _unquoted("".join(words)), []
        elif token[1] in (";", "}"):
            if words and (module := words[0].rpartition(".")[2]) in (PLAIN, SCRAM):
                found.append(Entry(section, module, _options(module, words[2:])))
            words = []
        elif token[1]:
            words.append(token[1])
    if words:
        raise ValueError("the last entry has no semicolon at its end")
    return found


def users_in(found: Iterable[Entry], module: str) -> dict[str, str]:
    """Return the passwords by user. As in Kafka, `username` is no user of PLAIN. Its SCRAM user must exist too."""
    users: dict[str, str] = {}
    for entry in found:
        if entry.module == module:
            users.update([entry.login] if module == SCRAM and entry.login else [])
            users |= {key[5:]: value for key, value in entry.options.items() if key.startswith("user_")}
    return users


def plain_users(text: str) -> dict[str, str]:
    """Return the users of PLAIN. Of a file, only the sections for Kafka's brokers count. Raises ValueError."""
    found = [each for each in entries(text) if each.module == PLAIN and each.section.rpartition(".")[2] in ("", SERVER)]
    if not found:
        raise ValueError("expected a PlainLoginModule, alone or in the section KafkaServer")
    return users_in(found, PLAIN)


def _options(module: str, words: list[str]) -> dict[str, str]:
    if len(words) % 3 or any(sign != "=" for sign in words[1::3]):
        raise ValueError(f'expected `required` after the {module}, and then options such as user_NAME="PASSWORD"')
    return dict(zip(map(_unquoted, words[::3]), map(_unquoted, words[2::3]), strict=True))


def _unquoted(word: str) -> str:
    if not word.startswith(('"', "'")):
        return word
    return re.sub(r"\\(.)", lambda found: _ESCAPES.get(found[1], found[1]), word[1:-1])
