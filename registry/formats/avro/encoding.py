"""Turns JSON into Avro's binary encoding.

The JSON is Avro's own JSON encoding, with three additions: a union's value needs no `{"TYPE": ...}` around it, a field
with a default may be missing, and a decimal may be a number.
"""

from __future__ import annotations

import math
import re
import struct
from collections.abc import Iterator
from decimal import Decimal

from ..json_text import MAX_NESTING, MAX_STEPS, Budget, Json, TooComplex, field_at, load, short, shown
from ..schema import InvalidValue
from .model import NO_DEFAULT, Type

BITS = {"int": 32, "long": 64}
FLOATS = {"float": struct.Struct("<f"), "double": struct.Struct("<d")}
DECIMAL_DIGITS = 1_000  # a longer decimal is treated as bytes, since conversion takes quadratic time
TOO_LARGE = f"the value is nested more than {MAX_NESTING} deep, or takes over {MAX_STEPS} steps more than its size"

NUMERAL = re.compile(r"-?[0-9]+(\.[0-9]+)?([eE][-+]?[0-9]+)?")
NOT_FINITE = ("NaN", "Infinity", "-Infinity")
_SHAPES = {"null": type(None), "boolean": bool, "string": str, "array": list, "map": dict, "record": dict}


def encode(root: Type, document: bytes) -> bytes:
    value = load(document, InvalidValue, "the value", Decimal)
    writer = _Writer(Budget(4 * len(document)))
    try:
        writer.write(root, value, "", 0, is_default=False)
    except (TooComplex, RecursionError):
        raise InvalidValue(TOO_LARGE) from None
    return bytes(writer.out)


def fits_as_default(expected: Type, value: Json, budget: Budget) -> bool:
    try:
        _Writer(budget).write(expected, value, "", 0, is_default=True)
    except InvalidValue:
        return False
    return True


def branches(union: Type, value: Json, budget: Budget, *, is_default: bool = False) -> Iterator[tuple[int, Json]]:
    """Return the branches that the value may mean, the best first, each with the value for that branch."""
    if isinstance(value, dict) and len(value) == 1 and not is_default:
        [(label, inner)] = value.items()
        if label in union.positions and _has_shape(union.parts[union.positions[label]], inner):
            yield union.positions[label], inner
    for position, branch in enumerate(union.parts):
        budget.spend()
        if _has_shape(branch, value) and (is_default or not _has_more_exact(union, branch, value)):
            yield position, value


def _has_more_exact(union: Type, branch: Type, value: Json) -> bool:
    """Whether this branch may round a number that another one keeps."""
    if branch.kind not in FLOATS:
        return False
    others = (kind for kind in ("int", "long", "double") if kind != branch.kind and kind in union.positions)
    return any(_has_shape(union.parts[union.positions[kind]], value) for kind in others)


def _has_shape(expected: Type, value: Json) -> bool:
    """Whether the value fits the type, without a look at the values inside it."""
    kind = expected.kind
    if kind in _SHAPES:
        return isinstance(value, _SHAPES[kind])
    if kind in BITS:
        return type(value) is int and -(1 << BITS[kind] - 1) <= value < 1 << BITS[kind] - 1
    if type(value) in (int, float, Decimal):
        return kind in FLOATS or expected.decimal is not None
    if not isinstance(value, str):
        return False
    if kind in FLOATS:
        return value in NOT_FINITE
    if kind == "enum":
        return value in expected.positions
    return (kind == "bytes" or len(value) == expected.size) and max(value, default="") <= "\xff"


class _Writer:
    def __init__(self, budget: Budget) -> None:
        self.out = bytearray()
        self._budget = budget

    def write(self, expected: Type, value: Json, path: str, depth: int, is_default: bool) -> None:
        self._budget.spend(1 + len(value) // 16 if isinstance(value, str) else 1)
        if depth > MAX_NESTING:
            raise TooComplex
        kind = expected.kind
        if kind == "union":
            self._union(expected, value, path, depth, is_default)
        elif not _has_shape(expected, value):
            raise _mismatch(expected, value, path)
        elif kind == "record":
            self._record(expected, value, short(path), depth + 1, is_default)
        elif kind in ("array", "map"):
            self._collection(expected, value, short(path), depth + 1, is_default)
        elif kind == "boolean":
            self.out.append(value)
        elif kind in BITS or kind == "enum":
            self._long(expected.positions[value] if kind == "enum" else value)
        elif kind in FLOATS:
            self.out += _float(expected, value, path)
        elif kind == "string":
            self._sized(value.encode())
        elif kind != "null":
            if is_default and not isinstance(value, str):  # other readers know only bytes as a decimal's default
                raise _mismatch(expected, value, path)
            if expected.decimal and not is_default and isinstance(value, str) and NUMERAL.fullmatch(value):
                raise InvalidValue(f"{field_at(path)} is {shown(value)}, expected a decimal without quotes")
            data = value.encode("latin-1") if isinstance(value, str) else self._decimal(expected, value, path)
            if kind == "bytes":
                self._long(len(data))
            self.out += data

    def _union(self, union: Type, value: Json, path: str, depth: int, is_default: bool) -> None:
        begin, refusal = len(self.out), None
        for position, inner in branches(union, value, self._budget, is_default=is_default):
            self._long(position)
            try:
                return self.write(union.parts[position], inner, path, depth, is_default)
            except InvalidValue as error:
                refusal = refusal or error
                del self.out[begin:]
        raise refusal or _mismatch(union, value, path)

    def _record(self, record: Type, value: dict[str, Json], path: str, depth: int, is_default: bool) -> None:
        for name in () if is_default else value:
            if name not in record.fields:
                raise InvalidValue(f"{field_at(f'{path}.{name}')} is not in the {record}")
        for name, field in record.fields.items():
            inner = value.get(name, field.default)
            if inner is NO_DEFAULT:
                raise InvalidValue(f"{field_at(f'{path}.{name}')} is missing, and has no valid default")
            self.write(field.type, inner, f"{path}.{name}", depth, is_default or name not in value)

    def _collection(self, expected: Type, value: Json, path: str, depth: int, is_default: bool) -> None:
        if value:
            self._long(len(value))
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
            if isinstance(key, str):
                self._budget.spend(len(key) // 16)
                self._sized(key.encode())
            self.write(expected.parts[0], inner, f"{path}[{key}]", depth, is_default)
        self._long(0)

    def _decimal(self, expected: Type, value: Json, path: str) -> bytes:
        assert expected.decimal is not None, "only a decimal has the shape of a number"
        precision, scale = expected.decimal
        sign, digits, exponent = Decimal(str(value)).as_tuple()
        significant = "".join(map(str, digits)).rstrip("0")
        zeros = int(exponent) + scale + len(digits) - len(significant) if significant else 0
        if zeros < 0 or len(significant) + zeros > min(precision, DECIMAL_DIGITS):
            raise InvalidValue(f"{field_at(path)} is {shown(value)}, which does not fit decimal{expected.decimal}")
        unscaled: int = (-1) ** sign * int(significant or 0) * 10**zeros
        size = expected.size or max(unscaled, ~unscaled).bit_length() // 8 + 1
        self._budget.spend(size // 16)
        return unscaled.to_bytes(size, signed=True)

    def _sized(self, data: bytes) -> None:
        self._long(len(data))
        self.out += data

    def _long(self, number: int) -> None:
        rest = (number << 1) ^ (number >> 63)
        while rest > 0x7F:
            self.out.append(rest & 0x7F | 0x80)
            rest >>= 7
        self.out.append(rest)


def _float(expected: Type, value: Json, path: str) -> bytes:
    try:
        if isinstance(value, str) or math.isfinite(value):
            return FLOATS[expected.kind].pack(float(value))
    except OverflowError:
        pass
    raise _mismatch(expected, value, path)


def _mismatch(expected: Type, value: Json, path: str) -> InvalidValue:
    return InvalidValue(f"{field_at(path)} is {shown(value)}, expected {expected}")
