"""Turns Avro's binary encoding into JSON that `encoding` turns into the same value again."""

from __future__ import annotations

import math
from contextlib import suppress
from decimal import Decimal

import msgspec

from ..json_text import MAX_NESTING, Budget, Json, TooComplex, field_at, short
from ..schema import InvalidValue
from .encoding import BITS, DECIMAL_DIGITS, FLOATS, TOO_LARGE, branches
from .model import Type

_JSON = msgspec.json.Encoder(decimal_format="number")


def decode(root: Type, payload: bytes) -> bytes:
    reader = _Reader(payload)
    try:
        value = reader.read(root, "", 0)
    except (TooComplex, RecursionError):
        raise InvalidValue(TOO_LARGE) from None
    if reader.position < len(payload):
        raise InvalidValue(f"the value ends after {reader.position} of {len(payload)} bytes")
    return _JSON.encode(value)


class _Reader:
    def __init__(self, payload: bytes) -> None:
        self.position = 0
        self._payload = payload
        self._budget = Budget(8 * len(payload))

    def read(self, expected: Type, path: str, depth: int) -> Json:
        self._budget.spend()
        if depth > MAX_NESTING:
            raise TooComplex
        kind, path = expected.kind, short(path)
        if kind == "null":
            return None
        if kind == "union":
            return self._union(expected, path, depth)
        if kind == "record":
            self._budget.spend(sum(map(len, expected.fields)) // 32)
            return {name: self.read(field.type, f"{path}.{name}", depth + 1) for name, field in expected.fields.items()}
        if kind in ("array", "map"):
            return self._collection(expected, path, depth + 1)
        if kind == "boolean":
            return self._within(self._take(1, path)[0], 2, path) == 1
        if kind in BITS:
            return self._long(path, BITS[kind])
        if kind == "enum":
            return expected.symbols[self._within(self._long(path), len(expected.symbols), path)]
        if kind in FLOATS:
            return _float(kind, self._take(FLOATS[kind].size, path))
        if kind == "string":
            return self._string(path)
        return _bytes(expected, self._take(expected.size if kind == "fixed" else self._long(path), path))

    def _union(self, union: Type, path: str, depth: int) -> Json:
        """Name the branch only if the value alone could mean another one."""
        position = self._within(self._long(path), len(union.parts), path)
        value = self.read(union.parts[position], path, depth)
        first, inner = next(branches(union, value, self._budget))
        return value if first == position and inner is value else {union.parts[position].label: value}

    def _collection(self, expected: Type, path: str, depth: int) -> Json:
        items: dict[str | int, Json] = {}
        while count := self._long(path):
            if count < 0:
                self._long(path)  # the size of the block, for readers that skip it
            self._budget.spend(abs(count))
            for _ in range(abs(count)):
                key = self._string(path) if expected.kind == "map" else len(items)
                items[key] = self.read(expected.parts[0], f"{path}[{key}]", depth)
        return items if expected.kind == "map" else list(items.values())

    def _string(self, path: str) -> str:
        try:
            return self._take(self._long(path), path).decode()
        except UnicodeDecodeError:
            raise InvalidValue(f"{field_at(path)} is not UTF-8") from None

    def _long(self, path: str, bits: int = 64) -> int:
        number = 0
        for shift in range(0, bits, 7):
            [byte] = self._take(1, path)
            number |= (byte & 0x7F) << shift
            if byte < 0x80 and not number >> bits:
                return (number >> 1) ^ -(number & 1)
            if byte < 0x80:
                break
        raise InvalidValue(f"{field_at(path)} has a number of more than {bits} bits")

    def _within(self, index: int, count: int, path: str) -> int:
        if not 0 <= index < count:
            raise InvalidValue(f"{field_at(path)} has the index {index}, but its type has {count} choices")
        return index

    def _take(self, size: int, path: str) -> bytes:
        if not 0 <= size <= len(self._payload) - self.position:
            raise InvalidValue(f"{field_at(path)} does not end within the record")
        self.position += size
        return self._payload[self.position - size : self.position]


def _float(kind: str, data: bytes) -> float | str:
    number: float = FLOATS[kind].unpack(data)[0]
    if not math.isfinite(number):
        return str(Decimal(number))
    for digits in range(6, 9) if kind == "float" else ():  # 0.1 and not 0.10000000149011612
        rounded = float(f"{number:.{digits}g}")
        with suppress(OverflowError):
            if FLOATS[kind].pack(rounded) == data:
                return rounded
    return number


def _bytes(expected: Type, data: bytes) -> Decimal | str:
    if expected.decimal is not None and 0 < len(data) <= DECIMAL_DIGITS // 3:
        precision, scale = expected.decimal
        unscaled = int.from_bytes(data, signed=True)
        if len(str(abs(unscaled))) <= precision:
            return Decimal(f"{unscaled}e-{scale}")
    return data.decode("latin-1")
