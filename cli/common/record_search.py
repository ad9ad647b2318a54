"""The search of `consume` and of the console: by key, by headers, and by text in the value."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from .arguments import WrongUsage

if TYPE_CHECKING:
    from ...client import ConsumerRecord

Unframe = Callable[["ConsumerRecord", str], bytes | None]
"""Returns the "key" or the "value" of a record as JSON, or None if that part has no schema."""


class Search:
    """A record must fit all that is given. A header is NAME=VALUE, or NAME for any value. Raises WrongUsage."""

    def __init__(self, key: str | None, headers: Sequence[str], text: str | None) -> None:
        self._key = None if key is None else os.fsencode(key)
        self._decoded_keys = set() if key is None else {self._key, *(b'"%s"' % form for form in _forms(key))}
        self._texts = _forms(text) if text else []
        self._headers: list[tuple[str, bytes | None]] = []  # None: any value
        for header in headers:
            name, equals, value = header.partition("=")
            if not name:
                raise WrongUsage(f"a header to search for is NAME=VALUE or NAME, not `{header}`")
            self._headers.append((name, os.fsencode(value) if equals else None))
        self.is_selective = key is not None or bool(headers or text)

    def may_fit(self, body: bytes, *, decodes: bool) -> bool:
        """Return False if the unparsed records of a batch lack the bytes that one of them would need to fit."""
        if not all(name.encode(errors="replace") in body and (value or b"") in body for name, value in self._headers):
            return False
        has_text = not self._texts or any(text in body for text in self._texts)
        return decodes or (has_text and (self._key or b"") in body)

    def found(self, records: list[ConsumerRecord], unframe: Unframe | None) -> list[ConsumerRecord]:
        """Return the records that fit. With `unframe`, keys and values that have a schema count as their JSON."""

        def decoded(record: ConsumerRecord, part: str, data: bytes | None) -> bytes | None:
            return unframe(record, part) if unframe and (record.headers or (data and not data[0])) else None

        for name, value in self._headers:
            if value is None:
                records = [record for record in records if name in dict(record.headers)]
            else:
                records = [record for record in records if (name, value) in record.headers]
        if self._key is not None:
            records = [
                record
                for record in records
                if record.key == self._key or decoded(record, "key", record.key) in self._decoded_keys
            ]
        if self._texts:
            values = [decoded(record, "value", record.value) or record.value or b"" for record in records]
            places = {at for text in self._texts for at, value in enumerate(values) if value.find(text) >= 0}
            records = [records[at] for at in sorted(places)]
        return records


def _forms(text: str) -> list[bytes]:
    """Return a text as it is, and as JSON writes it in a string: Python's `json` writes Zoë as Zo\\u00eb."""
    in_json = (json.dumps(text, ensure_ascii=escaped)[1:-1] for escaped in (False, True))
    return [*{os.fsencode(form) for form in (text, *in_json)}]
