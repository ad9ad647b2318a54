"""No check is forgotten: the source of the simulator is compared with the list of premises."""

from __future__ import annotations

import re
from functools import cache
from pathlib import Path

from barnabas import simulation
from barnabas.simulation.never_happened import PREMISES


@cache
def source() -> str:
    return "\n".join(path.read_text() for path in Path(simulation.__file__).parent.rglob("*.py"))


def names_in(pattern: str) -> set[str]:
    """Return the strings in those parts of the source that match."""
    return {name for part in re.findall(pattern, source()) for name in re.findall(r'"([^"]+)"', part)}


def test_the_list_of_premises_has_those_of_the_source() -> None:
    assert sorted(PREMISES) == sorted(names_in(r'\.premise\(.*\)|\.premises\[.*\]| promise = ".*'))
