"""Checks and converts single values that applications pass to a client: texts, bytes, numbers and times.

These functions run on the caller's thread. They return plain `str`, `bytes` and `int`, never a subclass, so the I/O
thread can encode whatever it gets. They raise TypeError or ValueError with one sentence, whose subject is `what`.
"""

from __future__ import annotations

import math
import operator
import reprlib
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, timedelta
from numbers import Real
from typing import SupportsIndex, TypeGuard

MAX_INT32 = 2**31 - 1
MAX_INT64 = 2**63 - 1
MAX_TEXT_BYTES = 32_767  # the longest string in Kafka's protocol
FOREVER = 10**9  # seconds, about 32 years. Longer waits are cut to this, because locks and timers would overflow
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)

# As seconds these numbers are the years 2001 to 2286. As milliseconds they are some weeks of 1970.
_SECONDS = range(1_000_000_000, 10_000_000_000)

Time = int | float | datetime
"""Milliseconds since 1970, or a datetime with a time zone."""

ConfigValue = str | int | float | bool


class WrongValue(ValueError):
    """An argument has the right type and a wrong value. Commands print the sentence as wrong usage."""


def wrong_type(what: str, expected: str, value: object) -> TypeError:
    """Return the error for a value of the wrong type."""
    found = "None" if value is None else f"{type(value).__name__} {reprlib.repr(value)}"
    return TypeError(f"{what} is {expected}, not {type(value).__name__ if what == 'password' else found}")


def is_whole(value: object) -> TypeGuard[SupportsIndex]:
    """Return whether a value is an int or stands for one, as the integers of NumPy do. A bool does not."""
    return hasattr(type(value), "__index__") and not isinstance(value, bool)


def is_number(value: object) -> TypeGuard[float]:
    """Return whether a value is a real number. A bool is not."""
    return isinstance(value, (int, float, Real)) and not isinstance(value, bool)


def is_collection(value: object) -> TypeGuard[Iterable[object]]:
    """Return whether a value has items. Text and bytes count as single values."""
    return isinstance(value, Iterable) and not isinstance(value, (str, bytes, bytearray, memoryview))


def require_function(what: str, value: object) -> None:
    """Refuse a value that cannot be called."""
    if not callable(value):
        raise wrong_type(what, "a function", value)


def as_text(what: str, value: object) -> str:
    """Return a name, or another text that a request can carry."""
    if type(value) is str and value.isascii() and len(value) <= MAX_TEXT_BYTES:
        return value
    if not isinstance(value, str):
        raise wrong_type(what, "a str", value)
    data = as_bytes(what, value) or b""
    if len(data) > MAX_TEXT_BYTES:
        raise WrongValue(f"{what} has at most {MAX_TEXT_BYTES} bytes, not {len(data)}")
    return data.decode()


def as_bytes(what: str, value: object) -> bytes | None:
    """Encode text as UTF-8. Buffers are copied, because the application may change them later."""
    if value is None or type(value) is bytes:
        return value
    if isinstance(value, str):
        try:
            return value.encode()
        except UnicodeEncodeError as error:
            raise WrongValue(f"{what} has the lone surrogate {value[error.start]!a}, which is not text") from None
    if isinstance(value, (bytes, bytearray, memoryview)):
        return memoryview(value).tobytes()
    raise wrong_type(what, "bytes, str (sent as UTF-8) or None", value)


def as_whole(what: str, value: object, least: int, most: int) -> int:
    """Return a whole number within these bounds."""
    if type(value) is not int:
        if not is_whole(value):
            raise wrong_type(what, "an int", value)
        value = operator.index(value)
    if value < least:
        raise WrongValue(f"{what} is {least} or more, not {reprlib.repr(value)}")
    if value > most:
        raise WrongValue(f"{what} is at most {most}, not {reprlib.repr(value)}")
    return value


def as_amount(what: str, value: object, least: float, most: float) -> float:
    """Return a duration or a size. More than `most` means no limit, and is cut to `most`."""
    if not is_number(value):
        raise wrong_type(what, "a number", value)
    if not value >= least:  # also true for NaN
        expected = "a number" if least == -math.inf else f"{least:g} or more"
        raise WrongValue(f"{what} is {expected}, not {reprlib.repr(value)}")
    return float(max(-most, min(value, most)))


def as_timeout(what: str, value: object) -> float:
    """Return seconds to wait. They may be negative, as `deadline - now` is after the deadline."""
    if (type(value) is int or type(value) is float) and 0 <= value <= FOREVER:
        return value
    return as_amount(what, value, -math.inf, FOREVER)


def as_pair(what: str, expected: str, value: object) -> tuple[object, object]:
    """Return the two items of a pair."""
    if type(value) is tuple and len(value) == 2:
        return value
    if not is_collection(value) or isinstance(value, (Mapping, set, frozenset)) or len(items := tuple(value)) != 2:
        raise wrong_type(what, expected, value)
    return items[0], items[1]


def milliseconds(time: object, what: str = "a time") -> int:
    """Convert a `Time` to whole milliseconds since 1970."""
    if type(time) is int and _SECONDS.stop <= time <= MAX_INT64:
        return time
    if isinstance(time, datetime):
        if time.utcoffset() is None:  # its meaning would depend on the machine
            raise WrongValue(f"{time} has no time zone: {what} is an aware datetime, or milliseconds since 1970")
        if time < EPOCH:
            raise WrongValue(f"{what} is in 1970 or later, not {time}")
        return (time - EPOCH) // timedelta(milliseconds=1)
    if not is_number(time):
        raise wrong_type(what, "milliseconds since 1970 or a datetime with a time zone", time)
    if not 0 <= time < 2**63:
        raise WrongValue(f"{what} is 0 milliseconds since 1970 or later, and below 2**63, not {reprlib.repr(time)}")
    if int(time) in _SECONDS:
        raise WrongValue(f"{what} is milliseconds since 1970, not {time}: these are seconds, multiply them by 1000")
    return int(time)


def config_texts(configs: Mapping[str, ConfigValue] | None) -> dict[str, str]:
    """Write the values of configs as Kafka does: "true", "86400000", "0.5"."""
    return {name: _config_text(value) for name, value in (configs or {}).items()}


def _config_text(value: ConfigValue) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    return str(int(value) if isinstance(value, float) and value.is_integer() else value)
