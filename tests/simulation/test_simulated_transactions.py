"""The workload `transactions` does what it claims, with each kind of client."""

from __future__ import annotations

import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.transactions import EndTransaction
from barnabas.simulation.historic_bugs.bugs import hunt, named
from barnabas.simulation.run import Options, Simulation, replay, simulate
from barnabas.simulation.scenarios.replication import ScenarioStage
from barnabas.simulation.schedule import Schedule
from barnabas.simulation.swarm import Shape
from barnabas.simulation.transaction_history import INPUT
from barnabas.simulation.workloads.transaction_applications import Plan
from barnabas.simulation.workloads.transactions import StartTwin, Transact
from barnabas.simulation.world import NullObserver

SMALL = Shape(controllers=1, brokers=1, partitions=1, replication=1, min_insync=1, producers=1, unsafe_producers=0)
BUSY = {"every_us": 150_000, "writers": 2, "timeout_ms": 700, "trouble": 0.1, "detours": 0.4, "last_epoch": 3}


def without_faults(clients: str) -> Options:
    figures = {"transactions": BUSY | {"clients": clients, "policy": "compact"}}
    return Options(shape=SMALL, faults=False, workloads=("transactions",), figures=figures)


def test_about_a_third_of_all_seeds_have_transactions_unless_all_are_asked_to() -> None:
    def count(options: Options) -> int:
        return sum("transactions" in Simulation(seed, options).swarm.workloads for seed in range(60))

    assert 12 <= count(Options(beyond=True)) <= 28
    assert count(Options(always="transactions")) == 60


@pytest.mark.parametrize(
    "clients",
    [
        "librdkafka",
        pytest.param("java", marks=pytest.mark.long),
        pytest.param("java-v2", marks=pytest.mark.long),
        "native",
    ],
)
def test_each_client_commits_aborts_and_feeds_the_pipeline(clients: str) -> None:
    report = simulate(1, 5, without_faults(clients))
    assert report.violations == []
    tested = ("T1", "T1 partitions", "T1 whole", "T1 offsets", "T3", "T4", "T5", "T9", "READ", "LSO behind")
    assert [promise for promise in tested if promise not in report.premises] == []


@pytest.mark.long
def test_a_late_end_reaches_the_next_transaction_under_v1() -> None:
    assert simulate(1, 10, without_faults("librdkafka")).premises["V1 late EndTxn"] > 0


@pytest.mark.long
def test_a_schedule_with_transactions_is_replayed_from_its_file(tmp_path) -> None:
    report = simulate(1, 3, Options(shape=SMALL, workloads=("transactions",), settle=False))
    path = tmp_path / "schedule.jsonl"
    path.write_bytes(report.schedule.dump())
    assert report.premises["T1"] > 0
    assert replay(Schedule.read(path), Options(settle=False)).trace == report.trace


def test_a_commit_whose_repetition_is_fenced_is_not_reported_as_aborted() -> None:
    """The answer to the commit is lost, and a new producer takes the id. The old one cannot recover in time."""
    figures = {"transactions": BUSY | {"clients": "native", "every_us": 10**12, "trouble": 0.0}}
    stage = ScenarioStage(1, Options(shape=SMALL, faults=False, workloads=("transactions",), figures=figures))
    workload, world = stage.workloads["transactions"], stage.world
    stage.open()
    stage.until(lambda: workload.ready and not workload.newest["w1"].busy)
    old = workload.newest["w1"]

    class Cuts(NullObserver):
        def delivered(self, world, target, envelope) -> None:
            if isinstance(envelope.body, EndTransaction) and workload.newest["w1"] is old:
                stage.network.cut([("b1", "w1a")], world.now + 500_000)
                world.at(1_000, lambda: world.reset_connections("w1a", "b1"))
                world.at(100_000, lambda: stage.perform(StartTwin("w1b")))
            if target == "w1a" and getattr(envelope.body, "error", None) is ErrorCode.PRODUCER_FENCED:
                stage.network.cut([("w1a", "b1")], world.now + 20_000_000)

    world.observers.append(Cuts())
    stage.perform(Transact("w1a", Plan([(INPUT, 0, [1])])))
    stage.until(lambda: old.busy)
    stage.until(lambda: not old.busy)
    [transaction] = [each for each in workload.checker.transactions.values() if each.name.startswith("w1a")]
    assert (transaction.fate, transaction.told) == (True, None)


@pytest.mark.search
@pytest.mark.parametrize("name", ["markers-before-decision", "stable-before-marker-commits"])
def test_seeds_find_a_bug_of_transactions(name: str) -> None:
    bug = named(name)
    found = hunt(bug, seeds=20)
    assert found.found
    assert found.report.broken in bug.invariants
