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


ELSEWHERE = {
    "L11": "test_the_simulator_notices_a_broker_that_does_not_give_way",
    "S1": "test_a_gate_that_admits_the_message_of_a_follower_is_found",
    "S2": "test_an_acl_that_is_not_removed_is_found",
    "S3": "test_a_broker_that_accepts_each_password_is_found",
    **dict.fromkeys(
        ("T7", "T8", "T9"),
        "test_a_run_does_not_end_with_a_stuck_producer_an_open_transaction_or_an_input_without_output",
    ),
    "REBORN": "test_a_topic_is_created_again_and_an_old_record_in_it_would_be_found",
    "GONE": "test_a_broker_that_keeps_the_log_of_a_deleted_topic_is_found",
    "REFUSED": "test_each_mistake_is_refused_and_an_accepted_one_is_found",
    "REPORTED": "test_a_report_explains_only_the_losses_of_its_own_partitions",
    "LOUD": "test_a_node_that_dies_without_a_reason_is_noticed",
}
"""The complaints whose forgeries are not in `test_complaints.py`."""


def test_each_complaint_has_a_forged_failure() -> None:
    """A complaint is a sentence that begins with its code."""
    here = Path(__file__).parent
    forged = runpy.run_path(str(here / "test_complaints.py"))["COMPLAINTS"]
    assert set(re.findall(r"""(?<!")["']([A-Z][A-Z\d, ]+): """, source())) == {*forged, *ELSEWHERE}
    tests = "\n".join(path.read_text() for path in here.parent.rglob("test_*.py"))
    assert [name for name in ELSEWHERE.values() if f"def {name}(" not in tests] == []


def test_no_check_reads_a_field_with_a_default() -> None:
    """After a renaming, such a check would pass without looking."""
    root = Path(simulation.__file__).parent
    paths = [*root.glob("invariants/*.py"), root / "state_views.py", root / "convergence.py"]
    assert [path.name for path in paths if re.search(r"\b(getattr|hasattr)\(", path.read_text())] == []
