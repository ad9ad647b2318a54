"""The workloads that delete topics and use admin tools: each of their checks finds a fault."""

import pytest

from barnabas.actors.controller import topics
from barnabas.simulation.run import Options, Simulation
from barnabas.simulation.swarm import Shape
from barnabas.simulation.workloads.admin_tools import REQUESTS, UseTool
from barnabas.simulation.workloads.recreated_topic import Recreate
from barnabas.storage.records.batch import Record

SMALL = Shape(1, 2, combined=False, partitions=1, replication=1, min_insync=1, producers=0, consumers=0, level=2)


def started(*workloads):
    figures = {"recreated": {"life_ms": 10**6, "partitions": 1}, "tools": {"every_us": 10**9}}
    run = Simulation(1, Options(shape=SMALL, workloads=workloads, figures=figures, faults=False))
    run.start()
    run.world.run_until(1_000_000)
    return run


def recreate(run, by="id"):
    run.perform(Recreate(by, {}))
    assert run.world.run_while(lambda: not run.workloads["recreated"].ready, 5_000_000)
    run.world.run_until(run.world.now + 300_000)


@pytest.mark.parametrize("by", ["name", "id", "ids"])
def test_a_topic_is_created_again_and_an_old_record_in_it_would_be_found(by):
    run = started("recreated")
    workload = run.workloads["recreated"]
    recreate(run, by)
    assert [*run.metadata.topics.values()].count("recreated") == 2
    workload.look(0, [Record(b"k", b"%d" % workload.number)], 1)
    assert (workload.complaints, workload.converged()) == ([], None)
    workload.look(0, [Record(b"k", b"1")], 1)
    assert workload.complaints[0].startswith("REBORN")


def test_a_broker_that_keeps_the_log_of_a_deleted_topic_is_found():
    run = started("recreated")
    [state] = [each for at, each in run.metadata.partitions.items() if run.metadata.topics[at.topic] == "recreated"]
    run.world.hosts[f"b{3 - state.leader}"].disk.replace("recreated-0/partition.metadata", b"")
    assert run.workloads["recreated"].converged().startswith("GONE")


def use_all(run, kind):
    for position in range(len(REQUESTS[kind])):
        run.perform(UseTool(kind, position))
    assert run.world.run_while(lambda: not run.workloads["tools"].settled(), 5_000_000)
    return run.workloads["tools"].complaints


def test_each_mistake_is_refused_and_an_accepted_one_is_found(monkeypatch):
    run = started("tools")
    assert use_all(run, "mistake") == []
    monkeypatch.setattr(topics, "name_problem", lambda name: None if name != "" and len(name) < 9 else "wrong")
    run.perform(UseTool("mistake", 2))
    run.world.run_until(run.world.now + 500_000)
    assert "name='a b'" in run.workloads["tools"].complaints[0]
