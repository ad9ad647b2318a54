"""Reads the static users of PLAIN from Java's JAAS notation: a whole file, or the value of `sasl.jaas.config`.

KafkaServer {
    org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="a password";
};
"""

import re

_COMMENT = r"\s++|//.*+|/\*(?s:.*?)\*/"
_WORD = r""""(?:\\.|[^"\\\n])*+"|'(?:\\.|[^'\\\n])*+'|(?:(?!//|/\*)[^\s"'{};=])++"""
_TOKEN = re.compile(rf"{_COMMENT}|({_WORD}|[{{}};=])")
_ESCAPES = {"n": "\n", "r": "\r", "t": "\t"}


def plain_users(text: str) -> dict[str, str]:
    """Return the passwords by user. Of a file, only the sections for Kafka's brokers count. Raises ValueError, whose
    message has no part of the text.
    """
    users: dict[str, str] = {}
    section, found, position = "KafkaServer", False, 0
    words: list[str] = []
    while position < len(text):
        token = _TOKEN.match(text, position)
        if token is None:
            raise ValueError(f"a quotation or comment on line {text.count(chr(10), 0, position) + 1} has no end")
        position = token.end()
        if token[1] == "{":
            section, words = _unquoted("".join(words)), []
        elif token[1] in (";", "}"):
            if words and words[0].endswith(".PlainLoginModule") and section.rpartition(".")[2] == "KafkaServer":
                users, found = users | _users(words[2:]), True
            words = []
        elif token[1]:
            words.append(token[1])
    if words:
        raise ValueError("the last entry has no semicolon at its end")
    if not found:
        raise ValueError("expected a PlainLoginModule, alone or in the section KafkaServer")
    return users


def _users(options: list[str]) -> dict[str, str]:
    if len(options) % 3 or any(sign != "=" for sign in options[1::3]):
        raise ValueError(
            'expected `required` after the PlainLoginModule, and then options such as user_NAME="PASSWORD"'
        )
    pairs = zip(map(_unquoted, options[::3]), map(_unquoted, options[2::3]), strict=True)
    return {key.removeprefix("user_"): value for key, value in pairs if key.startswith("user_")}


def _unquoted(word: str) -> str:
    if not word.startswith(('"', "'")):
        return word
    return re.sub(r"\\(.)", lambda found: _ESCAPES.get(found[1], found[1]), word[1:-1])
