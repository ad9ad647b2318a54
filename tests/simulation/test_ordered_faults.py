"""Sequences of several faults with random parameters, which may wait for an event of an actor."""

from __future__ import annotations

from functools import partial
from itertools import pairwise
from types import SimpleNamespace
from typing import Any, cast

import pytest
from msgspec.structs import replace

from barnabas.actors.events.broker import BecameLeader, LogCompacted
from barnabas.simulation.cluster_budget import _spares
from barnabas.simulation.fault import MOVES, Draws, Fault, When
from barnabas.simulation.moves.network import Cut
from barnabas.simulation.moves.processes import Crash
from barnabas.simulation.run import Options, Simulation
from barnabas.simulation.scenarios.replication import APART, ScenarioStage
from barnabas.simulation.swarm_draw import CORRUPTING, INTENSE_ONLY, NEED_THREE_REPLICAS, SEQUENCES, draw
from barnabas.simulation.world import World


def test_every_plot_finds_something_to_do_in_a_usual_cluster() -> None:
    stage = ScenarioStage()
    stage.open()
    stage.wait(1.5)  # creates records below a recovery point
    for name in SEQUENCES:
        drawn = [fault for _ in range(5) for _, fault in MOVES[name](stage.nemesis)]
        assert any(isinstance(fault, Fault) for fault in drawn), name


@pytest.mark.long
def test_what_waits_for_a_word_strikes_once_when_it_is_said() -> None:
    run = Simulation(1, Options(shape=APART, faults=False, workloads=(), settle=False))
    drawn: list[str] = []

    def kill(name: str) -> Draws:
        drawn.append(name)
        yield 1_000_000, Crash(name, 500_000)

    nemesis = run.nemesis
    for number in (1, 2, 3):
        nemesis.later(0, When(BecameLeader, f"b{number}", 5_000_000, partial(kill, f"b{number}")))
    nemesis.later(0, When(LogCompacted, "", 5_000_000, partial(kill, "b1")))  # no actor writes this event
    run.run(6)
    assert sorted(drawn) == sorted({*drawn})  # each node only once, even if the leader changes after a death
    assert len(drawn) >= 2
    crashes = [step.action for step in run.steps if isinstance(step.action, Crash)]
    # the schedule has the faults that happened, not the conditions for which they waited
    assert [crash.host for crash in crashes] == drawn


def test_what_is_said_too_late_or_after_the_healing_brings_nothing() -> None:
    run = Simulation(1, Options(shape=APART, faults=False, workloads=(), settle=False))
    run.nemesis.later(0, When(BecameLeader, "", 1_000, lambda: iter([(0, Crash("b1", 1))])))
    run.run(2)
    assert run.steps
    assert not any(isinstance(step.action, Crash) for step in run.steps)


@pytest.mark.parametrize(
    ("isr", "elr", "broker", "spares"),
    [
        ((1, 2), (), 1, True),
        ((1,), (), 1, False),
        ((1,), (), 2, True),  # this replica need not have records
        ((1,), (2,), 2, True),
        ((), (1, 2), 1, False),  # the other replicas are down too
    ],
)
def test_of_page_caches_one_may_be_lost_if_another_replica_is_in_sync(
    isr: tuple[int, ...], elr: tuple[int, ...], broker: int, spares: bool
) -> None:
    state = cast("Any", SimpleNamespace(isr=isr, elr=elr))
    assert _spares(state, broker) is spares


def test_sequences_for_intense_runs_leave_the_seeds_of_other_runs_as_they_are() -> None:
    for seed in range(100):
        assert set(INTENSE_ONLY).isdisjoint(draw(seed, World(seed), beyond=True, clusters=True).weights)


def test_a_renamed_move_has_the_weight_that_its_seed_gave_it_in_0_2_0() -> None:
    weights = draw(1, World(1)).weights
    released = {"flapping_leaders": 0.895, "crash_in_truncation": 0.605, "partition_fault_burst": 0.67}
    assert {name: round(weights[name], 3) for name in released} == released


def test_an_intense_run_has_one_sequence_in_a_cluster_where_it_may_happen_or_a_few_among_others() -> None:
    drawn = [draw(seed, World(seed), intense=True) for seed in range(300)]
    single = [swarm for swarm in drawn if swarm.in_turn]
    assert 180 < len(single) < 240
    assert {name for swarm in single for name in swarm.weights} == {*SEQUENCES}
    for swarm in single:
        (sequence,) = swarm.weights
        assert sequence not in CORRUPTING or (swarm.shape.durability, swarm.shape.min_insync) == ("fsync", 2)
        assert sequence not in CORRUPTING or not swarm.shape.combined
        assert sequence not in NEED_THREE_REPLICAS or swarm.shape.replication == 3
    assert all(len(swarm.weights) > 3 for swarm in drawn if not swarm.in_turn)


@pytest.mark.long
def test_a_story_is_told_to_its_end_before_another_one_begins() -> None:
    options = Options(shape=APART, workloads=(), intense=True, weights={"idle_elections": 1.0}, settle=False)
    run = Simulation(3, options)
    run.nemesis.swarm = replace(run.swarm, in_turn=True)
    run.run(30)
    begun = [(step.at_us, step.action) for step in run.steps if isinstance(step.action, Cut)]
    silences = [(at, at + cut.for_us) for at, cut in begun if cut.what == "idle_elections"]
    assert len(silences) >= 2
    assert all(end <= begin for (_, end), (begin, _) in pairwise(silences))
