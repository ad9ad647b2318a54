"""A record as a line of JSON: `consume --json` prints this format, and `produce --json` reads it.

    {"topic": "orders", "partition": 0, "offset": 7, "timestamp": 1767603600000, "key": "ada", "value": "ink",
     "headers": {"source": "web"}}

The format loses nothing: bytes that are not UTF-8 become base64 under another name (`key_base64`, `value_base64`, and
`{"base64": ...}` in a header), and headers with a repeated name become a list of pairs. If a value is not a string,
such as `{"value": {"amount": 3}}`, its JSON text becomes the value of the record, without spaces. Numbers keep
their digits.

A key or value that was decoded with a schema is JSON itself, and has its id in `key_schema_id` or `value_schema_id`.
"""

from __future__ import annotations

import base64
from collections.abc import Container, Mapping
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from .arguments import MAX_INT32, WrongValue, as_text, as_whole, milliseconds
from .errors import BarnabasError

if TYPE_CHECKING:
    from .fetch_buffer import ConsumerRecord

Headers = list[tuple[str, bytes | None]]

_DECODER = msgspec.json.Decoder(float_hook=msgspec.Raw)  # a float would lose the digits of 1.50
_IGNORED = {"topic", "offset", "key_schema_id", "value_schema_id"}  # these fields say where and how the record was read
_KNOWN = {"partition", "timestamp", "key", "key_base64", "value", "value_base64", "headers", *_IGNORED}


class ParsedRecord(NamedTuple):
    """A record, parsed from a line."""

    key: bytes | None
    value: bytes | None
    headers: Headers
    timestamp: int | None
    partition: int | None


class NoEvent(BarnabasError):
    """Raised for a line that is not a record."""


def encode(record: ConsumerRecord, schema_ids: Mapping[str, int] | None = None) -> bytes:
    """Return the line without its end. `schema_ids` has "key" or "value" if that part is decoded JSON."""
    return msgspec.json.encode(fields_of(record, schema_ids))


def fields_of(record: ConsumerRecord, schema_ids: Mapping[str, int] | None = None) -> dict[str, object]:
    shown: dict[str, object] = {
        "topic": record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": record.timestamp,
    }
    for name, data in (("key", record.key), ("value", record.value)):
        if schema_ids and data and name in schema_ids:
            shown |= {name: msgspec.Raw(data), f"{name}_schema_id": schema_ids[name]}
        else:
            _show(shown, name, data)
    pairs = [(name, _header(value)) for name, value in record.headers]
    named = dict(pairs)
    shown["headers"] = named if len(named) == len(pairs) else pairs
    return shown


def decode(line: bytes, documents: Container[str] = ()) -> ParsedRecord:
    """Parse a line. Raises NoEvent with a sentence whose subject, the line, the caller adds. If `documents` has "key"
    or "value", that part stays JSON text even if it is a string, or a null with a schema id.
    """
    return record_of(parse(line), documents)


def parse(line: bytes) -> dict[str, object]:
    """The first half of `decode`."""
    if line.lstrip().startswith(b"["):
        raise NoEvent("begins a JSON array, expected one JSON object on each line: `jq -c '.[]'` converts it")
    if line.strip() == b"{":
        raise NoEvent("begins a JSON object of several lines, expected one on each line: `jq -c .` converts it")
    try:
        found = _DECODER.decode(line)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise NoEvent(f"is not JSON: {error}") from None
    if not isinstance(found, dict):
        raise NoEvent('is not a JSON object such as {"key": "ada", "value": "ink"}')
    return found


def record_of(found: dict[str, object], documents: Container[str] = ()) -> ParsedRecord:
    """The second half of `decode`."""
    for name in found:
        if name not in _KNOWN:
            raise NoEvent(f"has `{name}`, expected some of: {', '.join(sorted(_KNOWN))}")
    try:
        return ParsedRecord(
            key=_bytes(found, "key", documents),
            value=_bytes(found, "value", documents),
            headers=_headers(found.get("headers")),
            timestamp=_number(found, "timestamp"),
            partition=_number(found, "partition"),
        )
    except WrongValue as error:
        raise NoEvent(f"is not a record: {error}") from None


def _show(shown: dict[str, object], name: str, data: bytes | None) -> None:
    text = _text(data)
    if text is None and data is not None:
        shown[f"{name}_base64"] = base64.b64encode(data).decode()
    else:
        shown[name] = text


def _text(data: bytes | None) -> str | None:
    """Return the text, or None for a null value and for bytes that are not UTF-8."""
    try:
        return None if data is None else data.decode()
    except UnicodeDecodeError:
        return None


def _header(value: bytes | None) -> object:
    text = _text(value)
    return {"base64": base64.b64encode(value).decode()} if text is None and value is not None else text


def _bytes(found: dict[str, object], name: str, documents: Container[str]) -> bytes | None:
    packed = found.get(f"{name}_base64")
    if packed is not None:
        if found.get(name) is not None:
            raise NoEvent(f"has both `{name}` and `{name}_base64`")
        return _unpacked(packed, f"{name}_base64")
    value = found.get(name)
    if name in documents and (value is not None or found.get(f"{name}_schema_id") is not None):
        return msgspec.json.encode(value)
    return _as_bytes(value)


def _as_bytes(value: object) -> bytes | None:
    if value is None:
        return None
    return value.encode() if isinstance(value, str) else msgspec.json.encode(value)


def _unpacked(packed: object, name: str) -> bytes:
    try:
        return base64.b64decode(str(packed), validate=True)
    except ValueError:
        raise NoEvent(f"has a `{name}` that is not base64") from None


def _headers(found: object) -> Headers:
    if found is None:
        return []
    pairs = list(found.items()) if isinstance(found, dict) else found
    if not isinstance(pairs, list) or not all(isinstance(pair, list | tuple) and len(pair) == 2 for pair in pairs):
        raise NoEvent("has `headers` that are neither an object nor a list of [name, value]")
    return [
        (as_text("a header's name", (_as_bytes(name) or b"").decode()), _header_bytes(value)) for name, value in pairs
    ]


def _header_bytes(value: object) -> bytes | None:
    if isinstance(value, dict) and list(value) == ["base64"]:
        return _unpacked(value["base64"], "base64")
    return _as_bytes(value)


def _number(found: dict[str, object], name: str) -> int | None:
    value = found.get(name)
    if value is None:
        return None
    if name == "timestamp" and isinstance(value, msgspec.Raw):
        return milliseconds(float(bytes(value)), "`timestamp`")
    if not isinstance(value, int) or isinstance(value, bool) or value < 0:
        raise NoEvent(f"has a `{name}` that is not a whole number")
    return milliseconds(value, "`timestamp`") if name == "timestamp" else as_whole(f"`{name}`", value, 0, MAX_INT32)
