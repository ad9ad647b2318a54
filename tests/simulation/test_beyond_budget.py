"""Clusters with more damaged disks than they can survive report errors, and never serve wrong data."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from barnabas.actors.events.broker import LogDamaged
from barnabas.actors.events.controller import BrokerRegisteredEvent
from barnabas.actors.kernel import Event
from barnabas.actors.metadata.snapshot import path_of
from barnabas.actors.quorum.log import DIRECTORY
from barnabas.simulation import beyond_budget, swarm_draw
from barnabas.simulation.beyond_budget import BeyondChecker, missing, settle
from barnabas.simulation.cluster_budget import LEAST_WORK
from barnabas.simulation.history import Op
from barnabas.simulation.moves.storage_corruption import BitRot, LyingDisk, passes_for_a_batch
from barnabas.simulation.run import Options, Simulation, simulate
from barnabas.simulation.schedule import Step
from barnabas.simulation.swarm import Shape
from barnabas.simulation.swarm_draw import SPOILING
from barnabas.storage.log.segment import log_path
from barnabas.storage.records.batch import encode_batch
from support.calm_cluster import Calm
from support.seeds import seeds


@pytest.mark.parametrize("seed", seeds(1, 3, long=True))
def test_a_cluster_whose_disks_are_all_spoilt_fails_loudly(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(swarm_draw, "BEYOND", 1.0)
    report = simulate(seed, 15, Options(shape=Shape(), beyond=True))
    assert report.swarm.beyond
    assert {*SPOILING} & {*report.swarm.weights}
    assert report.violations == []


@pytest.mark.parametrize("others", [(), ("expiring",)])  # the second case has a host that never starts
@pytest.mark.heavy
def test_records_that_are_gone_without_a_word_are_noticed(others: tuple[str, ...]) -> None:
    shape = Shape(topics=1, partitions=1, producers=1, consumers=1, produce_every_ms=100)
    run = Simulation(1, Options(shape=shape, faults=False, workloads=others))
    checker = BeyondChecker()
    checker.oracle = run.oracle
    run.start()
    run.world.run_until(1_000_000)
    run.history.append(Op("p9", "send", "t0-0", 1, 2, value="lost", offset=0))
    run.steps.append(Step(1, BitRot("b1", "t0-0/0.log", 0, 0)))
    assert settle(run, checker) == ["REPORTED: 1 acknowledged records are gone, as lost, and nobody says so"]
    # seed 441: this fault leaves no trace, so it may have been the cause
    run.steps.append(Step(2, LyingDisk("b1", 1_000_000)))
    assert settle(run, checker) == []


@pytest.mark.parametrize(
    ("event", "explains"),
    [
        (LogDamaged(1, "t0-0", cause=""), True),
        (LogDamaged(1, "t0-1", cause=""), False),
        (BrokerRegisteredEvent(1, 9, "b1", cause="another data directory"), True),
        (BrokerRegisteredEvent(2, 9, "b2", cause="another data directory"), False),
    ],
)
def test_a_report_explains_only_the_losses_of_its_own_partitions(
    event: Event, explains: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = idle_run(monkeypatch)
    states = [(f"t0-{index}", SimpleNamespace(leader=index + 1, replicas=(index + 1,))) for index in (0, 1)]
    monkeypatch.setattr(beyond_budget, "_partitions", lambda world: states)
    run.history += [
        Op("p", "send", "t0-0", 1, 2, value="lost", offset=0),
        Op("r", "poll", "t0-0", 3, 4, read=[(1, "next")], final=True),
    ]
    run.steps.append(Step(1, BitRot("b1", "t0-0/0.log", 0, 0)))
    run.beyond._known = {1, 2}
    run.beyond.happened(run.world, run.world.hosts["b1"], "b1/broker", event)
    assert [found.partition(":")[0] for found in settle(run, run.beyond)] == ([] if explains else ["REPORTED"])


def test_a_node_that_dies_without_a_reason_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    run = idle_run(monkeypatch)
    run.world.hosts["b1"].life = 2
    assert settle(run, run.beyond) == ["LOUD: b1 died without a word"]


def idle_run(monkeypatch: pytest.MonkeyPatch) -> Simulation:
    """Return a run in which no process ever starts."""
    run = Simulation(1, Options(shape=Shape(), faults=False, workloads=()))
    monkeypatch.setattr(run.world, "start", lambda name: None)
    monkeypatch.setattr(run.workload, "conclude", lambda: None)
    run.beyond.oracle = run.oracle
    return run


def test_only_what_the_last_reader_has_passed_is_missing() -> None:
    sent = [Op("p", "send", "t-0", 1, 2, value=name, offset=place) for place, name in enumerate("abc")]
    read = Op("r", "poll", "t-0", 3, 4, read=[(1, "b")], final=True)
    assert missing([*sent, read]) == ["a"]
    earlier = Op("r", "poll", "t-0", 2, 3, read=[(0, "a")])
    assert missing([*sent, earlier, read]) == ["a"]  # it was readable before, and is lost


def test_beyond_the_budget_power_goes_with_what_was_not_flushed_only_when_there_is_something_to_lose() -> None:
    """Found by seed 10125: the whole run had only two acknowledged writes, because all replicas had lost power
    before.
    """
    simulation = Simulation(10125, Options(clusters=True, beyond=True))
    assert simulation.swarm.beyond
    assert simulation.swarm.shape.durability == "os"
    assert not simulation.budget.may_lose_power("b1")
    simulation.workload.acknowledged = LEAST_WORK + 1
    assert simulation.budget.may_lose_power("b1")


def test_a_misdirected_write_is_left_out_only_if_no_broker_could_notice_it() -> None:
    """Found by seed 299503307208886: the first batch of one log replaced the first batch of another."""
    own, second, foreign = (
        encode_batch([(b"", value, (), 1, -1)], base_offset=base) for base, value in ((0, b"a"), (1, b"b"), (0, b"c"))
    )
    assert passes_for_a_batch(foreign + b"more", own + second, 0)
    assert not passes_for_a_batch(foreign, own + second, len(own))
    assert passes_for_a_batch(foreign[:-1], own + second, 0), "both batches end with the same byte"
    assert not passes_for_a_batch(foreign[:-2], own + second, 0)
    assert not passes_for_a_batch(b"", own + second, 0)


@pytest.mark.parametrize(("log_start", "spared"), [(70, [True, True]), (90, [True, False])])
def test_within_the_budget_a_controller_keeps_a_snapshot_that_reaches_its_log(log_start, spared) -> None:
    calm = Calm()
    host, budget, paths = calm.standby, calm.sim.budget, [path_of(70, 1), path_of(90, 1)]
    host.disk.rename(log_path(DIRECTORY, 0), log_path(DIRECTORY, log_start))
    for path in paths:
        host.disk.replace(path, b"image")
    assert [budget.may_spoil(host.name, path) for path in paths] == spared
    budget.spoilt(host.name, paths[0])
    assert not budget.may_spoil(host.name, paths[1])
