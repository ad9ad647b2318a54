"""Reads durations and sizes with units, such as `7d` and `1GiB`, for the command line and for cluster files."""

import re
from collections.abc import Mapping

MILLIS = {"ms": 1, "s": 1000, "m": 60_000, "min": 60_000, "h": 3_600_000, "d": 86_400_000, "w": 604_800_000}
BYTES = {
    "b": 1,
    **{f"{prefix}b": 1000**power for power, prefix in enumerate("kmgt", 1)},
    **{f"{prefix}ib": 1024**power for power, prefix in enumerate("kmgt", 1)},
}


def amount(text: str, units: Mapping[str, int]) -> int | None:
    """Return a number with one of these units in the smallest unit, rounded down; None for any other text."""
    match = re.fullmatch(r"([0-9]{1,19})(?:\.([0-9]{1,19}))? ?([A-Za-z]+)", text.strip())
    # `1M` may mean a month. As a minute of retention it would delete records.
    if match is None or match[3] == "M" or match[3].lower() not in units:
        return None
    decimals = match[2] or ""
    return int(match[1] + decimals) * units[match[3].lower()] // int("1" + "0" * len(decimals))


def without_unit(name: str, text: str) -> int | str:
    """Convert the value of a setting to the unit that ends its name. Text without a fitting unit stays as it is."""
    ending = name.replace("_", ".").rpartition(".")[2]
    number = amount(text, MILLIS if ending == "ms" else BYTES if ending in ("bytes", "size", "rate") else {})
    return text if number is None else number
