"""Finds the limits in the source: constants with MAX, MOST, LONGEST or LIMIT in their names.

Each has its reason beside it. A limit whose number appears in a sentence for users is also in docs/reference/limits.md,
where a row names it as the title of a link: `[100 MiB](../../storage/limits.py "MAX_BATCH")`. Each row has a test with
the decorator `at_limit`.
"""

from __future__ import annotations

import re
import sys
from importlib import import_module
from mmap import MAP_PRIVATE, mmap
from pathlib import Path

import pytest

from barnabas.actors.groups.settings import GroupCoordinatorSettings
from barnabas.cluster.config.settings import BrokerSettings
from barnabas.transport.kafka.limits import Limits
from support.limits import at_limit

ROOT = Path(__file__).resolve().parents[1]
PAGE = (ROOT / "docs" / "reference" / "limits.md").read_text()
LINK = re.compile(r'\[([\d,]+) ?(\w*)\]\(\.\./\.\./(\S+) "([\w.]+)"\)')
ROWS = LINK.findall(PAGE)
UNITS = {"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "ms": 1, "s": 1000, "min": 60_000}
SOURCES = {
    str(path.relative_to(ROOT)): path.read_text()
    for folder in ("storage", "actors", "transport", "client", "registry", "cluster", "cli")
    for path in (ROOT / folder).rglob("*.py")
}
DEFINITION = re.compile(
    r'^(# .*\n)?(_?(?:[A-Z]+_)*(?:MAX|MOST|LONGEST|LIMIT)(?:_[A-Z]+)*) = (.*)\n(""")?', re.MULTILINE
)
LIMITS = {
    (path, name): bool(above or below or "#" in line)
    for path, text in SOURCES.items()
    for above, name, line, below in DEFINITION.findall(text)
    if name not in ("INT_MAX", "LONG_MAX", "NO_LIMIT")
}


def is_told(path: str, name: str) -> bool:
    imported = re.compile(rf"\.{Path(path).stem} import (\([^)]*|.*)\b{name}\b")
    using = [other for other, text in SOURCES.items() if f"{{{name}}}" in text or f"{{{name}:" in text]
    return any(other == path or imported.search(SOURCES[other]) for other in using)


def test_every_limit_has_its_reason_beside_it():
    assert ("storage/limits.py", "MAX_BATCH") in LIMITS
    assert [limit for limit, explained in LIMITS.items() if not explained] == []


def test_every_limit_that_users_are_told_is_in_the_table():
    told = {limit for limit in LIMITS if is_told(*limit)}
    assert ("storage/limits.py", "MAX_BATCH") in told
    for path, kind in (
        ("cluster/config/settings.py", BrokerSettings),
        ("actors/groups/settings.py", GroupCoordinatorSettings),
    ):
        told |= {(path, f"{kind.__name__}.{field}") for field in kind.__struct_fields__ if "max" in field.split("_")}
    assert sorted(told - {(path, name) for _, _, path, name in ROWS}) == []


def test_the_table_has_the_numbers_of_the_code():
    for number, unit, path, name in ROWS:
        first, _, field = name.partition(".")
        value = getattr(import_module("barnabas." + path.removesuffix(".py").replace("/", ".")), first)
        assert int(number.replace(",", "")) * UNITS[unit] == (getattr(value(), field) if field else value), name


def test_the_cluster_file_and_the_listener_have_the_same_defaults():
    for field in set(Limits.__struct_fields__) & set(BrokerSettings.__struct_fields__):
        assert getattr(Limits(), field) == getattr(BrokerSettings(), field), field


def test_every_row_has_a_test_at_its_limit():
    rows = [line for line in PAGE.splitlines() if line.startswith("|") and not line.startswith("| **")][2:]
    assert [row for row in rows if not LINK.search(row)] == []
    tested = {
        name
        for path in (ROOT / "tests").rglob("test_*.py")
        for names in re.findall(r"^@at_limit\(([^)]*)\)\ndef test_", path.read_text(), re.MULTILINE)
        for name in re.findall(r'"(.*?)"', names)
    }
    assert tested == {name if "." in name else f"{Path(path).stem}.{name}" for _, _, path, name in ROWS}


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux enforces the cap")
def test_the_memory_of_such_a_test_is_capped():
    with pytest.raises(OSError, match="memory"), at_limit(memory_mib=64):
        mmap(-1, 256 << 20, MAP_PRIVATE)
    mmap(-1, 256 << 20, MAP_PRIVATE).close()
