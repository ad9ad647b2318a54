"""The checks that only return or note a sentence can fail: each test forges a failure in a small cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterable

import pytest
from msgspec.structs import replace

from barnabas.actors.clients.consumer_callbacks import Chunk
from barnabas.actors.messages.envelope import Partition
from barnabas.simulation.run import Options, Simulation
from barnabas.simulation.swarm import Shape
from barnabas.storage.records.batch import Record
from support.forgeries import assert_found

SMALL = Shape(1, 1, combined=False, partitions=1, replication=1, min_insync=1, producers=1, consumers=0, level=2)
GHOST = Partition("ghost", 0)
FIRST, SECOND = Record(b"a", b"1", (), 0, 0), Record(b"b", b"2", (), 0, 1)


def small(*workloads: str) -> Simulation:
    figures = {"changes": {"drains": False}}
    return Simulation(1, Options(shape=SMALL, faults=False, workloads=workloads, figures=figures, converge_s=2))


@pytest.fixture(scope="module")
def running() -> Simulation:
    run = small()
    run.start()
    assert run.world.run_while(lambda: not run.workload.acknowledged, 5_000_000)
    return run


def without(run: Simulation, *hosts: str, after_us: int = 0) -> list[str]:
    """Settle a run in which these processes have died, and no process starts any more."""
    for name in hosts:
        run.world.crash(name)
    run.world.start = lambda name: None
    run.world.run_until(run.world.now + after_us)
    return run.settle()


def stale_metadata(run: Simulation) -> list[str]:
    run.metadata.end += 10**6
    return run.settle()


def request_without_outcome(run: Simulation) -> list[str]:
    run.workload.settled = lambda: False
    return run.settle()


def partition_without_leader(run: Simulation) -> list[str]:
    [state] = run.metadata.partitions.values()
    run.metadata.partitions[GHOST] = replace(state, partition=GHOST, leader=-1)
    return run.settle()


def last_reader_that_dies(run: Simulation) -> list[str]:
    conclude = run.workload.conclude
    run.workload.conclude = lambda: conclude() or run.world.crash("final")
    return run.settle()


def move_to_other_replicas(run: Simulation) -> list[str]:
    changes = small("changes").workloads["changes"]
    changes.world, changes._intended = run.world, {("t0", 0): [9]}
    changes.conclude()
    return changes.complaints


def voter_without_disk(_: Simulation) -> list[str]:
    run = small("voters")
    run.quorum.sets.founders = frozenset({(1, "a disk that is gone")})
    return [run.workloads["voters"].converged()]


def stable_group() -> Simulation:
    run = small("groups")
    run.start()
    run.nemesis.heal()
    run.workloads["groups"].heal()
    assert run.world.run_while(lambda: run.workloads["groups"].converged() is not None, 20_000_000)
    return run


def dead_member_in_a_group(_: Simulation) -> list[str]:
    run = stable_group()
    run.world.crash(run.workloads["groups"].members[0])
    return [run.workloads["groups"].converged()]


def group_without_coordinator(_: Simulation) -> list[str]:
    run = stable_group()
    run.world.crash("b1")
    return [run.workloads["groups"].converged()]


def with_two_records(name: str):
    """Return a workload whose checker believes that its topic has two committed records."""
    workload = small(name).workloads[name]
    workload.lives._names[name, 0] = GHOST
    contents = workload.lives.of(GHOST)
    for record in (FIRST, SECOND):
        contents.records[record.offset], contents.offsets[record.key] = record, [record.offset]
    return workload


def skipped_record(_: Simulation) -> list[str]:
    table, chunk = with_two_records("table"), Chunk("table", 0, 0, 0, 2)
    chunk.next = 2
    table.fetched(chunk, [FIRST, SECOND])
    assert table.complaints == []
    table.fetched(chunk, [SECOND])
    return table.complaints


COMPLAINTS: dict[str, Callable[[Simulation], Iterable[str]]] = {
    "L1": lambda run: without(run, *run.machines.controllers.values()),
    "L2": lambda run: without(run, "b1", after_us=5_000_000),
    "L3": stale_metadata,
    "L5": request_without_outcome,
    "L5, L10": lambda run: without(run, *run.workload.producers),
    "L6": partition_without_leader,
    "L7": move_to_other_replicas,
    "L8": last_reader_that_dies,
    "Q5": voter_without_disk,
    "GL1": dead_member_in_a_group,
    "GL2": group_without_coordinator,
    "KEYS": skipped_record,
}


@pytest.mark.parametrize("code", COMPLAINTS)
def test_a_forged_failure_is_found(code: str, running: Simulation) -> None:
    def forge(run: Simulation) -> None:
        for sentence in COMPLAINTS[code](run):
            run.oracle.violated(*sentence.split(": ", 1))

    assert_found(code, forge, running)


def test_the_same_cluster_settles_without_a_forgery(running: Simulation) -> None:
    assert_found("nothing", lambda run: run.oracle.violated(", ".join(run.settle()) or "nothing", ""), running)


@pytest.mark.parametrize(("name", "wrong"), [("table", [SECOND._replace(value=b"3")]), ("expiring", [FIRST])])
def test_the_last_reader_of_a_topic_must_get_the_committed_records(name: str, wrong: list[Record]) -> None:
    workload = with_two_records(name)
    workload.look(0, [FIRST, SECOND], 2)
    assert workload.complaints == []
    workload.look(0, wrong, 2)
    assert f"{name}-0 was read " in workload.complaints[0]
