"""Compares our codec of Kafka's protocol with other implementations: kio for every message, kafka-python where
possible.

`message(draw_seed, ...)` makes a random message with kio's classes. `flat` converts messages of kio and ours to the
same form: names without the units that kio leaves out, numbers instead of durations and enumerations, and lists.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import enum
import io
import types
import typing
import uuid
from functools import cache
from random import Random
from typing import Any

import pytest

kio_index = pytest.importorskip("kio.index", reason="kio is not installed: pip install -e '.[test]'")
kio_serial = pytest.importorskip("kio.serial")

EPOCH = dt.datetime(1970, 1, 1, tzinfo=dt.UTC)
INTEGERS = {"int8": 7, "int16": 15, "int32": 31, "int64": 63}
_WITHOUT_UNIT = "_ms"
_fields = cache(dataclasses.fields)


def schema(key: int, version: int, *, response: bool) -> Any:  # kio has one class per message and version
    load = kio_index.load_response_schema if response else kio_index.load_request_schema
    return load(key, version)


def encode(message: object) -> bytes:
    buffer = io.BytesIO()
    kio_serial.entity_writer(type(message))(buffer, message)
    return buffer.getvalue()


def decode(kind: type, data: bytes) -> object:
    message, _ = kio_serial.entity_reader(kind)(data, 0)
    return message


def random_message(kind: Any, random: Random) -> Any:
    """Return a random message that kio accepts, with every field of this version."""
    values = {}
    for field in _fields(kind):
        if field.default is not dataclasses.MISSING and random.random() < 0.3:
            continue  # the field keeps its default
        values[field.name] = _value(field.type, field.metadata.get("kafka_type", ""), random)
    return kind(**values)


def _value(kind: Any, kafka_type: str, random: Random) -> object:
    if typing.get_origin(kind) in (typing.Union, types.UnionType):
        arms = [arm for arm in typing.get_args(kind) if arm is not type(None)]
        if kafka_type not in ("uuid", "datetime_i64") and random.random() < 0.3:
            return None
        [kind] = arms
    if typing.get_origin(kind) is tuple:
        inner = typing.get_args(kind)[0]
        return tuple(_value(inner, kafka_type, random) for _ in range(random.choice((0, 1, 1, 2, 5))))
    if dataclasses.is_dataclass(kind):
        return random_message(kind, random)
    return _plain(kafka_type, random)


def _plain(kafka_type: str, random: Random) -> object:
    match kafka_type:
        case "string":
            return "".join(random.choices("abcé漢🙂.-_", k=random.choice((0, 1, 7, 150))))
        case "bytes" | "records":
            return random.randbytes(random.choice((0, 1, 100, 20_000)))
        case "uuid":
            return uuid.UUID(int=random.getrandbits(128), version=4)
        case "bool":
            return random.random() < 0.5
        case "float64":
            return random.uniform(-1e9, 1e9)
        case "uint16":
            return random.getrandbits(16)
        case "error_code":
            from kio.schema.errors import ErrorCode

            return random.choice([*ErrorCode])
        case "timedelta_i32" | "timedelta_i64":
            return dt.timedelta(milliseconds=random.choice((-1, 0, 1, 500, 2**31 - 1)))
        case "datetime_i64":
            return EPOCH + dt.timedelta(milliseconds=random.getrandbits(40))
        case _:
            bits = INTEGERS[kafka_type]
            return random.choice((-1, 0, 1, random.getrandbits(bits), -random.getrandbits(bits), 2**bits - 1))


def flat(value: Any) -> Any:
    """Convert a message of kio or ours to a common form. None, empty values and kio's default structures count as
    missing.
    """
    if dataclasses.is_dataclass(value):
        return {field.name: flat(getattr(value, field.name)) for field in _fields(type(value)) if _sent(value, field)}
    if hasattr(value, "__struct_fields__"):
        return {name: flat(getattr(value, name)) for name in value.__struct_fields__}
    if isinstance(value, enum.Enum):
        return int(value.value)
    if isinstance(value, dt.timedelta):
        return round(value.total_seconds() * 1000)
    if isinstance(value, dt.datetime):
        return round((value - EPOCH).total_seconds() * 1000)
    if isinstance(value, uuid.UUID):
        return value.bytes
    if isinstance(value, list | tuple):
        return [flat(each) for each in value]
    if isinstance(value, memoryview | bytearray):
        return bytes(value)
    return value


def _sent(value: Any, field: dataclasses.Field) -> bool:
    """kio does not send a tagged structure with default values, and we have None for it."""
    tagged = "tag" in field.metadata and dataclasses.is_dataclass(field.type)
    return not tagged or getattr(value, field.name) != field.default


def same(kio: Any, ours: Any, where: str = "") -> None:
    """Check that our message has every field of kio's message, with the same value."""
    if isinstance(kio, dict):
        for name, value in kio.items():
            known = name if name in ours else name + _WITHOUT_UNIT
            expected = value
            if value is None and isinstance(ours[known], bytes):
                expected = bytes(16)  # kio reads the zero UUID as None
            if value is None and name == "log_append_time":
                expected = -1
            same(expected, ours[known], f"{where}.{name}")
    elif isinstance(kio, list):
        assert len(kio) == len(ours), where
        for index, (one, other) in enumerate(zip(kio, ours, strict=True)):
            same(one, other, f"{where}[{index}]")
    else:
        assert kio == ours, f"{where}: {kio!r} is not {ours!r}"
