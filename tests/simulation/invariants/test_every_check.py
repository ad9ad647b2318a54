"""No check is forgotten: the source of the simulator is compared with the list of premises, and with the tests."""

from __future__ import annotations

import re
import runpy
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


def test_each_invariant_has_a_forged_violation() -> None:
    """`K1` needs a historic bug, and `L5` a whole run. `test_kafka_clients.py` has both."""
    forged = {"K1", "L5"}
    for path in Path(__file__).parent.glob("test_*invariants.py"):
        module = runpy.run_path(str(path))
        forged |= dict(module.get("FORGERIES") or module.get("FORGED") or ()).keys()
    assert names_in(r'\.violated\(\s*"\w+"| (?:promise|invariant) = ".*') == forged


def test_no_check_reads_a_field_with_a_default() -> None:
    """After a renaming, such a check would pass without looking."""
    root = Path(simulation.__file__).parent
    paths = [*root.glob("invariants/*.py"), root / "state_views.py", root / "convergence.py"]
    assert [path.name for path in paths if re.search(r"\b(getattr|hasattr)\(", path.read_text())] == []
