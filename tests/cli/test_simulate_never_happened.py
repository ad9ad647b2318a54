"""`barnabas simulate --fresh` ends with what its runs have never reached."""

from __future__ import annotations

import json

import pytest
from msgspec.structs import replace

from barnabas.cli.main import main
from barnabas.cli.simulate import command
from barnabas.simulation.never_happened import NeverHappened
from barnabas.simulation.run import Options, simulate
from support.calm_cluster import SHAPE


def test_fresh_seeds_end_with_what_none_of_them_has_reached(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    calm = simulate(1, 1, Options(shape=SHAPE, faults=False, workloads=(), settle=False))
    other = replace(calm, premises={"R9": 1}, happened={"Truncated": 1}, message_kinds=["EndTransaction"])
    reports = iter([calm, other] * 2)
    monkeypatch.setattr(command, "run_seed", lambda seed, ask: next(reports))
    assert main(["simulate", "--fresh", "2", "--jobs", "1", "--json"]) == 0
    never = json.loads(capsys.readouterr().out)["never_happened"]
    assert {"R1", "R9", "T7"} & {*never["premises"]} == {"T7"}
    assert {"ControllerElected", "Truncated", "LogDamaged"} & {*never["events"]} == {"LogDamaged"}
    assert {"Vote", "EndTransaction", "WriteMarkers"} & {*never["messages"]} == {"WriteMarkers"}
    assert main(["simulate", "--fresh", "2", "--jobs", "1"]) == 0
    assert capsys.readouterr().out.endswith(f"2 seeds, 0 failed\n{NeverHappened(**never).text()}\n")


def test_people_get_all_premises_and_the_first_of_the_other_names() -> None:
    assert NeverHappened([*"ABCDEFGHI", "T1 whole"], [*"ABCDEFGHIJ"], []).text().splitlines()[1:] == [
        "  premises  A, B, C, D, E, F, G, H, I, T1 whole",
        "  events    A, B, C, D, E, F, G, H and 2 more",
        "  messages  none",
    ]
