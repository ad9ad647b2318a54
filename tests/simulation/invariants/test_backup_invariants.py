"""The checks of backups can fail: each test forges a violation in what a short run has restored."""

import copy
from functools import cache

import pytest

from barnabas.simulation.historic_bugs.bugs import injected
from barnabas.simulation.invariants.backups import restored
from barnabas.simulation.oracle import Violation
from barnabas.simulation.run import Options, Simulation, replay, simulate
from barnabas.simulation.transaction_history import INPUT, OUTPUT, TABLE

FIGURES = {
    "transactions": {"policy": "compact", "partitions": 1, "trouble": 0.0, "detours": 0.0, "writers": 2},
    "backups": {"copiers": 1, "stalls": 0.0, "pause_us": 30_000},
}


@cache
def finished():
    run = Simulation(1, Options(profile="backups", faults=False, figures=FIGURES))
    assert run.run(1.5) == []
    workload = run.workloads["backups"]
    found = restored(workload.place, workload.place.manifest())
    return workload, found, {place: set(log.visible) for place, log in found.logs.items()}


def lose(found, before, topic, chosen, *, owed=True):
    visible = found.logs[topic, 0].visible
    for offset in [offset for offset, record in visible.items() if chosen(record)]:
        del visible[offset]
        if not owed:
            before[topic, 0].discard(offset)


def change_a_record(found, before, place):
    visible = found.logs[INPUT, 0].visible
    visible[min(visible)] = visible[min(visible)]._replace(value=b"another")


def lose_a_chunk(found, before, place):
    place.store.delete(next(place.manifest().chunks()).name)


FORGED = [
    ("B1", lambda found, before, place: lose(found, before, INPUT, lambda record: not record.headers)),
    ("B1", change_a_record),
    ("B1", lambda found, before, place: setattr(found.logs[INPUT, 0], "start", 1)),
    ("B2", lambda found, before, place: lose(found, before, TABLE, lambda record: True)),
    ("B3", lambda found, before, place: lose(found, before, INPUT, lambda record: record.headers, owed=False)),
    ("B3", lambda found, before, place: lose(found, before, OUTPUT, lambda record: True, owed=False)),
    ("B3", lambda found, before, place: found.offsets.clear()),
    ("B3", lambda found, before, place: setattr(found.logs[OUTPUT, 0], "open", True)),
    ("B4", lambda found, before, place: found.offsets.update({(INPUT, 0): 10**6})),
    ("B4", lambda found, before, place: setattr(found.logs["_schemas", 0], "end", 0)),
    ("B5", lose_a_chunk),
]


@pytest.mark.parametrize(("invariant", "forge"), FORGED)
def test_a_forged_violation_is_found(invariant, forge):
    workload, found, before = finished()
    found, before, place = copy.deepcopy((found, before, workload.place))

    def check():
        workload.checker.spared(place)
        workload.checker.judge(before, found, True, {})

    check()
    forge(found, before, place)
    with pytest.raises(Violation, match=f"^{invariant} "):
        check()


@pytest.mark.long
def test_a_schedule_plays_the_same_backups():
    options = Options(profile="backups", settle=False, figures={"backups": {"stalls": 1.0, "restarts": 1.0}})
    report = simulate(1, 1.2, options)
    assert replay(report.schedule, options).trace == report.trace


@pytest.mark.long
def test_seeds_find_the_key_that_a_cleaner_removes_beside_a_backup():
    options = Options(profile="backups", figures={"backups": {"stalls": 1.0, "cleans_coordinators": False}})
    with injected("cleaner-passes-the-cut"):
        assert any("B2 " in "".join(simulate(seed, 1.2, options).violations) for seed in range(1, 21))


@pytest.mark.search
@pytest.mark.parametrize("seed", range(1, 21))
def test_backups_keep_their_promises_under_faults(seed):
    assert simulate(seed, 3, Options(profile="backups")).violations == []
