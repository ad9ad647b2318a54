"""Writes the subject of a certificate as Java does (RFC 2253), so that ACLs made for Kafka name the same principals.

`ssl` gives only OpenSSL's names and decoded values, but Java writes other attributes with their number and encoding.
It does not give the validity of a server's own certificate at all, so that is read here too.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime
from typing import NamedTuple

_KEYWORDS = {
    "2.5.4.3": "CN",
    "2.5.4.6": "C",
    "2.5.4.7": "L",
    "2.5.4.8": "ST",
    "2.5.4.9": "STREET",
    "2.5.4.10": "O",
    "2.5.4.11": "OU",
    "0.9.2342.19200300.100.1.1": "UID",
    "0.9.2342.19200300.100.1.25": "DC",
}
_ENCODINGS = {12: "utf-8", 19: "ascii", 20: "latin-1", 22: "ascii", 27: "ascii", 30: "utf-16-be"}  # by tag in ASN.1
_VERSION = 0xA0  # the tag of the only optional field before the subject
_SHORT_TIME = 23  # the tag of a time without its century
_SPECIAL = re.compile(r'[,=+<>#;"\\]|\A[ \r]|[ \r]\Z')


class _Element(NamedTuple):
    tag: int
    content: bytes
    encoded: bytes


def subject_of(certificate: bytes) -> str:
    """Return the subject of a certificate in DER that OpenSSL has accepted. Raises ValueError if it is not DER."""
    _, _, _, _, subject, *_ = _fields(certificate)
    names = [
        "+".join(_attribute(each.content) for each in _elements(name.content)) for name in _elements(subject.content)
    ]
    return ",".join(reversed(names))


def validity_of(certificate: bytes) -> tuple[int, int]:
    """Return when a certificate in DER begins and ends, in seconds since 1970. Raises ValueError."""
    _, _, _, validity, *_ = _fields(certificate)
    begins, ends = map(_seconds, _elements(validity.content))
    return begins, ends


def _seconds(time: _Element) -> int:
    text = time.content.decode()
    if time.tag == _SHORT_TIME:
        text = ("20" if text < "50" else "19") + text  # RFC 5280, section 4.1.2.5.1
    return int(datetime.strptime(text, "%Y%m%d%H%M%S%z").timestamp())


def _fields(certificate: bytes) -> list[_Element]:
    whole, *_ = _elements(certificate)
    signed, *_ = _elements(whole.content)
    return [field for field in _elements(signed.content) if field.tag != _VERSION]


def _attribute(data: bytes) -> str:
    kind, value = _elements(data)
    oid = _dotted(kind.content)
    if oid not in _KEYWORDS or value.tag not in _ENCODINGS:
        return f"{_KEYWORDS.get(oid, oid)}=#{value.encoded.hex()}"
    text = _SPECIAL.sub(r"\\\g<0>", value.content.decode(_ENCODINGS[value.tag])).replace("\0", "\\00")
    return f"{_KEYWORDS[oid]}={text}"


def _dotted(oid: bytes) -> str:
    numbers, number = [], 0
    for byte in oid:
        number = number << 7 | byte & 0x7F
        if byte < 0x80:
            numbers.append(number)
            number = 0
    start, *rest = numbers
    first = min(start // 40, 2)
    return ".".join(map(str, (first, start - 40 * first, *rest)))


def _elements(data: bytes) -> Iterator[_Element]:
    position = 0
    while position < len(data):
        tag, length = data[position : position + 2]
        start = position + 2
        if length > 0x80:
            start += length - 0x80
            length = int.from_bytes(data[position + 2 : start])
        elif length == 0x80:
            raise ValueError("an element has no length")
        if start + length > len(data):
            raise ValueError("an element is longer than its place")
        yield _Element(tag, data[start : start + length], data[position : start + length])
        position = start + length
