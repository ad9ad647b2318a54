"""The changes with which `tools/search_strength` measures the search still fit the source."""

import runpy
from pathlib import Path

import pytest

from barnabas.simulation.historic_bugs.source_changes import applied
from barnabas.storage.log.leader_epochs import LeaderEpochCache

TOOL = Path(__file__).parents[1] / "tools" / "search_strength"


def test_each_fault_of_our_own_can_be_put_back():
    faults = runpy.run_path(str(TOOL / "own_faults.py"))["OWN_FAULTS"]
    assert len(faults) >= 8
    with applied([change for changes in faults.values() for change in changes]):  # raises if a text is missing
        pass


@pytest.mark.long
def test_a_draw_has_each_kind_of_mutation_and_a_mutation_takes_effect():
    tool = runpy.run_path(str(TOOL / "mutations.py"))
    assert {each.kind for each in tool["draw"](1, 50).values()} == {"comparison", "guard", "flush"}
    mutations = tool["_mutations"](tool["ROOT"] / "storage" / "log" / "leader_epochs.py")
    [flipped] = [each for each in mutations if "`lines[0] == '0'`" in each.sentence]
    with applied([flipped.change]), pytest.raises(ValueError, match="version"):
        LeaderEpochCache.decode(b"0\n0\n")
    assert LeaderEpochCache.decode(b"0\n0\n").entries == []
