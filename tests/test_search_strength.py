"""The changes with which `tools/search_strength` measures the search still fit the source."""

import runpy
import sys
from pathlib import Path
from subprocess import CalledProcessError
from types import SimpleNamespace

import pytest

from barnabas.simulation.historic_bugs.source_changes import applied
from barnabas.storage.log.leader_epochs import LeaderEpochCache

TOOL = Path(__file__).parents[1] / "tools" / "search_strength"


def test_each_fault_of_our_own_can_be_put_back():
    faults = runpy.run_path(str(TOOL / "own_faults.py"))["OWN_FAULTS"]
    assert len(faults) >= 8
    with applied([change for changes in faults.values() for change in changes]):  # raises if a text is missing
        pass


def test_a_measure_of_branches_that_fails_does_not_print_the_last_report(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(sys.modules, "mutations", SimpleNamespace(ROOT=tmp_path))
    monkeypatch.setattr(sys, "executable", "false")
    tool = runpy.run_path(str(TOOL / "branches.py"))
    tool["REPORT"].parent.mkdir()
    tool["REPORT"].write_text('{"files": {}}')
    with pytest.raises(CalledProcessError):
        tool["print_branches"](range(1), 1, 1)


@pytest.mark.long
def test_a_draw_has_each_kind_of_mutation_and_a_mutation_takes_effect():
    tool = runpy.run_path(str(TOOL / "mutations.py"))
    assert {each.kind for each in tool["draw"](1, 50).values()} == {"comparison", "guard", "flush"}
    mutations = tool["_mutations"](tool["ROOT"] / "storage" / "log" / "leader_epochs.py")
    [flipped] = [each for each in mutations if "`lines[0] == '0'`" in each.sentence]
    with applied([flipped.change]), pytest.raises(ValueError, match="version"):
        LeaderEpochCache.decode(b"0\n0\n")
    assert LeaderEpochCache.decode(b"0\n0\n").entries == []
