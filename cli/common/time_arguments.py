"""Parses times on the command line: a duration before now, or a date and time."""

import argparse
import re
import sys
import time
from datetime import UTC, datetime, timedelta

_SPAN = re.compile(r"(\d+)\s*(ms|[smhd])")
_MILLIS = {"ms": 1, "s": 1_000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
EXPECTED = "30s, 10m, 2h or 1d ago, or a date and time such as 2026-03-01T12:00:00Z"


def moment(text: str) -> int:
    """Return a time in milliseconds since 1970, from a duration before now or a date and time (UTC without a time
    zone).
    """
    span = _SPAN.fullmatch(text.strip())
    if span is not None:
        return max(0, time.time_ns() // 1_000_000 - int(span[1]) * _MILLIS[span[2]])
    try:
        found = datetime.fromisoformat(text.strip())
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not a time, expected {EXPECTED}") from None
    if found.tzinfo is None:
        print(
            f"barnabas: {text!r} has no time zone and is read as UTC; a zone is written as in T12:00Z or T12:00+01:00.",
            file=sys.stderr,
        )
        found = found.replace(tzinfo=UTC)
    return round(found.timestamp() * 1000)


def as_datetime(milliseconds: int) -> datetime:
    """Convert milliseconds since 1970 without rounding errors. Raises OverflowError after the year 9999."""
    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=milliseconds)
