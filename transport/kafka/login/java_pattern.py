"""Compiles a regular expression with the meaning that `java.util.regex` gives it.

Each piece is translated. A piece that has no translation here is refused, because Python might read it differently.
"""

from __future__ import annotations

import re
import sys
import unicodedata
from functools import cache
from itertools import groupby

_LINE_ENDS = r"\n\r\x85\u2028\u2029"
_END = r"(?=(?:\r\n|(?<!\r)\n|[\r\x85\u2028\u2029])?\Z)"
_FLAGS = re.compile(r"\(\?([is]+)\)")
_QUOTED = re.compile(r"\\Q(.*?)(?:\\E|\Z)|\\.", re.DOTALL)
_CHARACTER = r"\\(?:x[0-9A-Fa-f]{2}|u(?![Dd][89A-Fa-f])[0-9A-Fa-f]{4}|[tnrfa]|[^0-9A-Za-z])"
_SET = r"\\[dDsSwW]|\\p\{\w+\}|\\p[A-Z]"
_MEMBER = rf"{_CHARACTER}|(?!&&)[^\\\[\]]"
_IN_CLASS = re.compile(rf"(?P<set>{_SET})|(?P<first>{_MEMBER})(?:-(?P<last>{_MEMBER}))?")
_PIECE = re.compile(
    rf"(?P<set>{_SET})|\[(?P<negated>\^?+)(?P<members>(?:{_SET}|{_MEMBER})++)\]|\(\?<(?P<name>[A-Za-z][A-Za-z0-9]*)>"
    rf"|{_CHARACTER}|\\[AzZ]|\\[1-9](?![0-9])|\(\?(?:[:=!>]|<[=!]|i:)|\((?!\?)|\{{[0-9]+(?:,[0-9]*)?\}}|[^\\\[({{]"
)
_POSIX = {"Lower": "a-z", "Upper": "A-Z", "Alpha": "A-Za-z", "Digit": "0-9", "Alnum": "0-9A-Za-z"}
_CATEGORIES = ("L", "Lu", "Ll", "M", "N", "Nd", "P", "S", "Z")


def compile_java(pattern: str) -> re.Pattern[str]:
    """Raises ValueError."""
    start = _FLAGS.match(pattern)
    flags = start[1] if start else ""
    text = _QUOTED.sub(_unquoted, pattern[start.end() if start else 0 :])
    others = {".": "(?s:.)" if "s" in flags else f"[^{_LINE_ENDS}]", "$": _END, r"\Z": _END, r"\z": r"\Z"}
    any_case = "i" in flags or "(?i:" in text
    pieces, position = [], 0
    while position < len(text):
        piece = _PIECE.match(text, position)
        if piece is None:
            raise ValueError(f"the part that begins with {text[position:][:12]!r} is wrong or not supported")
        if piece["set"]:
            pieces.append(f"[{_set(piece['set'], any_case)}]")
        elif piece["members"]:
            members = "".join(_member(each, any_case) for each in _IN_CLASS.finditer(piece["members"]))
            pieces.append(f"[{piece['negated']}{members}]")
        else:
            pieces.append(f"(?P<{piece['name']}>" if piece["name"] else others.get(piece[0], piece[0]))
        position = piece.end()
    try:
        return re.compile("".join(pieces), re.ASCII | (re.IGNORECASE if "i" in flags else 0))
    except (re.error, OverflowError, RecursionError) as error:
        raise ValueError(getattr(error, "msg", "it is too large")) from None


def _unquoted(found: re.Match[str]) -> str:
    if found[1] is None:
        return found[0]
    return "".join(rf"\x{ord(each):02x}" if each.isascii() else each for each in found[1])


def _member(found: re.Match[str], any_case: bool) -> str:
    if found["set"]:
        return _set(found["set"], any_case)
    return "-".join(end if len(end) > 1 else re.escape(end) for end in (found["first"], found["last"]) if end)


def _set(escape: str, any_case: bool) -> str:
    """Return the content of a class for an escape that stands for many characters."""
    if escape[1] != "p":
        return escape
    name = escape[2:].strip("{}")
    if name not in (*_POSIX, *_CATEGORIES) or (any_case and name in ("Lower", "Upper", "Lu", "Ll")):
        raise ValueError(f"{escape[:30]} is not supported here")
    return _POSIX.get(name) or _category(name)


@cache
def _category(name: str) -> str:
    runs = groupby(range(sys.maxunicode + 1), lambda code: unicodedata.category(chr(code)).startswith(name))
    return "".join(rf"\U{(codes := [*run])[0]:08x}-\U{codes[-1]:08x}" for inside, run in runs if inside)
