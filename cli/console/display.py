"""Prepares records and numbers for the templates. Everything here is plain text: only the templates make HTML."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

import msgspec

from ...client import ConsumerRecord
from ...registry.formats.schema import InvalidValue
from ...registry.framing import Decoder
from ..common.framed_records import decoded_record
from ..common.templates import FIELDS

PREVIEW = 240  # characters in a row of the list
_CONTROLS = re.compile(rb"[\0-\x08\x0b\x0c\x0e-\x1a\x1c-\x1f]")
_TOKENS = re.compile(
    r'(?P<name>"(?:[^"\\]|\\.)*+"(?=:))|(?P<string>"(?:[^"\\]|\\.)*+"?)|(?P<literal>[-+.\w]+)|[^-+.\w"]+'
)


class Part(NamedTuple):
    """A key, a value, or the value of a header."""

    kind: str  # "null", "text", "json" or "binary"
    size: int  # bytes in the record
    text: str = ""
    is_cut: bool = False
    preview: tuple[str, ...] = ("", "", "")  # one line: before the searched text, that text, and after it
    schema_id: int | None = None
    problem: str = ""  # why it is not decoded, although it looks framed


class Shown(NamedTuple):
    record: ConsumerRecord
    time: str
    key: Part
    value: Part
    headers: list[tuple[str, Part]]


def shown(record: ConsumerRecord, decoder: Decoder | None, length: int, searched: str = "") -> Shown:
    """Cut each text after `length` characters. Raises BarnabasError if the registry fails."""
    problems: dict[str, InvalidValue] = {}
    decoded, ids = decoded_record(decoder, record, problems.__setitem__) if decoder else (record, {})
    key, value = (
        _part(getattr(decoded, name), length, text)._replace(
            size=len(getattr(record, name) or b""), schema_id=ids.get(name), problem=str(problems.get(name, ""))
        )
        for name, text in (("key", ""), ("value", searched))
    )
    headers = [(name[:length], _part(value, length // 8)) for name, value in record.headers[: length // 100]]
    time = FIELDS["time"](record).decode().replace("T", " ").removesuffix("Z")
    return Shown(record, time, key, value, headers)


def _part(data: bytes | None, length: int, searched: str = "") -> Part:
    if data is None:
        return Part("null", 0)
    with suppress(UnicodeDecodeError):
        if not _CONTROLS.search(data):
            kind, text = "text", (line := data.decode())
            with suppress(msgspec.MsgspecError, RecursionError):
                if data.lstrip()[:1] in (b"{", b"["):
                    kind, text = "json", msgspec.json.format(line)  # it keeps the digits of numbers
            return Part(kind, len(data), text[:length], len(text) > length, _around(line, searched))
    rows = [(at, data[at : at + 16]) for at in range(0, min(len(data), length // 4), 16)]
    text = "\n".join(f"{at:06x}  {row.hex(' '):47}  {re.sub(rb'[^ -~]', b'.', row).decode()}" for at, row in rows)
    return Part("binary", len(data), text, len(data) > 16 * len(rows), (data[: PREVIEW // 3].hex(" "), "", ""))


def _around(line: str, searched: str) -> tuple[str, str, str]:
    if not searched or (at := line.find(searched)) < 0:
        return line[:PREVIEW], "", ""
    return line[:at] if at < 70 else "…" + line[at - 24 : at], searched, line[at + len(searched) :][:PREVIEW]


def tokens(text: str) -> list[tuple[str | None, str]]:
    """Split JSON, which may be cut, for colours. None is the kind of spaces and punctuation."""
    return [(found.lastgroup, found[0]) for found in _TOKENS.finditer(text)]


def polyline(points: Sequence[tuple[float, float]]) -> str:
    """Scale points into a square of 100, whose lower edge is zero."""
    first, span = points[0][0], points[-1][0] - points[0][0]
    top = max(y for _, y in points) or 1
    return " ".join(f"{(x - first) / (span or 1) * 100:.2f},{100 - y / top * 100:.2f}" for x, y in points)
