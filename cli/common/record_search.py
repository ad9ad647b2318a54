"""The search of `consume` and of the console: by key, by headers, and by text in the value."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from ...storage.records.plain import varint
from .arguments import WrongUsage

if TYPE_CHECKING:
    from ...client import ConsumerRecord

Unframe = Callable[["ConsumerRecord", str], bytes | None]
"""Returns the "key" or the "value" of a record as JSON, or None if that part has no schema."""


class Search:
    """A record must fit all that is given. A header is NAME=VALUE, or NAME for any value. Raises WrongUsage."""

    def __init__(self, key: str | None, headers: Sequence[str], text: str | None) -> None:
        self._key = None if key is None else os.fsencode(key)
        self._decoded_key = None if key is None else re.compile(b'%s|"%s"' % (re.escape(os.fsencode(key)), _forms(key)))
        self._text = re.compile(_forms(text)) if text else None
        self._from_word = re.sub(r"\A\W+(?=\w)", "", text or "")  # a literal start is faster
        self._headers: list[tuple[str, bytes | None]] = []  # None: any value
        for header in headers:
            name, equals, value = header.partition("=")
            if not name:
                raise WrongUsage(f"a header to search for is NAME=VALUE or NAME, not `{header}`")
            self._headers.append((name, os.fsencode(value) if equals else None))
        self.reads_content = key is not None or bool(text)

    def patterns(self) -> list[re.Pattern[bytes]]:
        """Return patterns that the encoded bytes of a record have if it fits without decoding."""
        names = [name.encode(errors="replace") for name, _ in self._headers if "\ufffd" not in name]  # U+FFFD: unknown
        fields = [self._key, *names, *(value for _, value in self._headers)]
        texts = [re.compile(_forms(self._from_word))] if self._from_word else []
        return [*(_whole(field) for field in fields if field), *texts]

    def found(self, records: list[ConsumerRecord], unframe: Unframe | None) -> list[ConsumerRecord]:
        """Return the records that fit. With `unframe`, keys and values that have a schema count as their JSON."""

        def decoded(record: ConsumerRecord, part: str, data: bytes | None) -> bytes | None:
            return unframe(record, part) if unframe and (record.headers or (data and not data[0])) else None

        for name, value in self._headers:
            if value is None:
                records = [record for record in records if name in dict(record.headers)]
            else:
                records = [record for record in records if (name, value) in record.headers]
        if self._decoded_key is not None:
            records = [
                record
                for record in records
                if record.key == self._key
                or ((key := decoded(record, "key", record.key)) and self._decoded_key.fullmatch(key))
            ]
        if self._text is not None:
            has_text = self._text.search
            records = [one for one in records if has_text(decoded(one, "value", one.value) or one.value or b"")]
        return records


def _whole(field: bytes) -> re.Pattern[bytes]:
    """Match a field after the last byte of its length, which is zero if the length has more bytes than it needs."""
    literal = re.escape(field)
    return re.compile(b"%s(?<=[\0%s]%s)" % (literal, re.escape(varint(len(field))[-1:]), literal))


def _forms(text: str) -> bytes:
    """Return a pattern for a text as it is, and as other writers of JSON spell it: with or without a space after a
    name, and with escapes. Python writes \\u00eb, .NET \\u00EB, Go \\u0026, and PHP \\/.
    """
    pattern = b" ?".join(b"".join(map(_in_json, part)) for part in re.split(r'(?<=":) ?', text))
    return b"(?:%s|%s)" % (re.escape(os.fsencode(text)), pattern) if "\\" in text else pattern


def _in_json(character: str) -> bytes:
    plain = os.fsencode(character)
    if plain.isalnum() or character == " ":
        return plain  # nobody escapes these, and a literal is found faster
    units = character.encode("utf-16-be", "surrogatepass").hex(" ", 2).split()
    forms = {rb"\/" if character == "/" else os.fsencode(json.dumps(character, ensure_ascii=False)[1:-1]), plain}
    escaped = "".join(rf"\\u(?i:{unit})" for unit in units).encode()
    return b"(?:%s)" % b"|".join([*map(re.escape, forms - {b"\\"}), escaped])
