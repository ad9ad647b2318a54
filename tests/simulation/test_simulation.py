"""Simulated clusters with faults: real actors and clients, and a check of every promise after every event.

The seeds are the same in every test run; `.ci/search` draws new ones. `BARNABAS_SEEDS=100:200` runs other seeds, and
`BARNABAS_SECONDS=60` runs each for longer.
"""

from __future__ import annotations

import os
import re
import threading

import pytest
from msgspec.structs import replace

from barnabas.actors.clients.commands import Failure, Why
from barnabas.actors.clients.consumer_callbacks import Chunk
from barnabas.simulation import watchdog
from barnabas.simulation.moves.disks import SlowDisk
from barnabas.simulation.moves.processes import Stopped
from barnabas.simulation.moves.storage_corruption import WipedDisk, known_by
from barnabas.simulation.network import NEVER, both_ways
from barnabas.simulation.registry import WORKLOADS
from barnabas.simulation.run import FAULT_EVERY_S, LEAST_WORK, Options, Simulation, simulate
from barnabas.simulation.run_transcript import Story
from barnabas.simulation.swarm import Settings, Shape
from barnabas.simulation.workloads.changes import Grow
from barnabas.simulation.workloads.groups import OURS
from barnabas.simulation.workloads.retention import RetentionWorkload
from barnabas.simulation.world import World
from barnabas.storage.records.batch import encode_batch
from support.seeds import LIGHT, seeds

OTHER_CLUSTERS = 4
"""One of this many seeds also chooses the number of brokers and controllers."""

LITTLE = Shape(partitions=1, producers=1, unsafe_producers=0, consumers=1)


@pytest.mark.parametrize("seed", seeds(2, 6))
def test_a_cluster_keeps_its_promises_in_a_hostile_world(seed: int) -> None:
    seconds = float(os.environ.get("BARNABAS_SECONDS", "15"))
    clusters = seed % OTHER_CLUSTERS == 0
    report = simulate(seed, seconds, Options(clusters=clusters, on_start=lambda run: print(run.swarm.describe())))
    print("\n".join(report.log))
    print(report.sentence())
    print(report.premises)
    assert report.violations == []
    assert sum(report.faults.values()) * FAULT_EVERY_S >= seconds - FAULT_EVERY_S
    assert report.acknowledged >= LEAST_WORK


@pytest.mark.search
def test_votes_that_reach_a_paused_candidate_late_break_no_promise() -> None:
    """Found by seed 164: the candidate leads an old epoch, beside the leader of the newer one, and can commit nothing
    (R6).
    """
    report = simulate(164, 22, Options(workloads=("expiring", "table")))
    assert report.violations == []


def test_a_reader_that_does_not_know_new_partitions_yet_begins_again_once_for_all_of_them() -> None:
    """Found by seed 2058: both readers started again, and each time both failed, more and more often, until simulated
    time stood still.
    """
    run = Simulation(1, Options(workloads=()))
    run.start()
    run.world.run_until(2_000_000)
    reader = next(name for name in run.workload.clients if name.startswith("r"))
    run.network.cut(both_ways([reader], run.machines.names), NEVER)
    topic = run.workload.topics[0]
    run.workload.grown(topic, run.workload.partitions_of(topic) + 2)
    before = len(run.history)
    run.workload.assign(reader)
    run.world.run_until(5_000_000)
    begun = sum(op.kind == "assign" and op.process == reader for op in run.history[before:])
    assert 5 <= begun / len(run.workload.places()) <= 8


def test_a_reader_that_reads_before_it_has_begun_again_may_read_everything_twice() -> None:
    """Found by seed 95: no broker had answered the reader for ten seconds. Its request succeeded half a second after it
    had reported that.
    """
    keeping: Settings = {"retention_bytes": -1, "retention_ms": -1, "trim_ms": 3_600_000, "every_ms": 60}
    run = Simulation(1, Options(shape=LITTLE, faults=False, workloads=("expiring",), figures={"expiring": keeping}))
    expiring = run.workloads["expiring"]
    assert isinstance(expiring, RetentionWorkload)
    callbacks = expiring._readers[expiring.reader]
    run.start()
    assert run.world.run_while(lambda: callbacks.positions.get(0, 0) < 10, 5_000_000)
    before = callbacks.positions[0]
    callbacks.failed(expiring.topic, -1, 0, Failure(Why.NO_BROKERS, "nobody answers"))
    run.world.run_until(run.world.now + 400_000)
    assert callbacks.positions[0] > before
    run.world.run_until(run.world.now + 2_000_000)
    assert expiring.complaints == []
    assert [record.offset for record in callbacks.read[0]] == [*range(callbacks.positions[0])]
    before = callbacks.positions[0]
    again = Chunk(expiring.topic, 0, callbacks.generations[0], 0, -1)
    again.batches.append(encode_batch([(None, b"a", (), 1, -1)]))
    callbacks.fetched(again)  # in the same generation this must not happen
    assert expiring.complaints == [f"{expiring.reader} read 0 after {before}"]


def test_members_of_groups_read_no_topics_of_other_workloads() -> None:
    """Found by seed 2075: a pattern also matched the compacted topic, and the checker did not know its records."""
    names = [workload.topic for workload in WORKLOADS.values() if hasattr(workload, "topic")]
    assert names
    assert [name for name in names if re.fullmatch(OURS, name)] == []
    assert re.fullmatch(OURS, "t0")


def test_a_run_in_which_time_stands_still_is_ended() -> None:
    def never_wait(simulation: Simulation) -> None:
        def again() -> None:
            simulation.world.at(0, again)

        simulation.world.at(2_000_000, again)

    report = simulate(1, 10, Options(shape=LITTLE, on_start=never_wait))
    assert report.violations[0].startswith("livelock at 2.000000 s")


class ProcessorClock:
    """The watchdog's clock. It stands still until the test says that the run is busy."""

    def __init__(self) -> None:
        self.busy, self.seconds, self.looks = False, 0.0, threading.Semaphore(0)

    def process_time(self) -> float:
        if self.busy:
            self.seconds += 1
            self.looks.release()
        return self.seconds


@pytest.fixture
def processor(monkeypatch) -> ProcessorClock:
    clock = ProcessorClock()
    monkeypatch.setattr(watchdog, "time", clock)
    return clock


def test_a_run_that_never_comes_back_is_ended(processor) -> None:
    def never_return(simulation: Simulation) -> None:
        def spin() -> None:
            processor.busy = True
            while True:
                pass

        simulation.world.at(2_000_000, spin)

    report = simulate(1, 10, Options(shape=LITTLE, slowest=0.5, on_start=never_return))
    assert report.violations[0].startswith("watchdog at 2.000000 s")


def test_to_read_all_that_a_run_has_written_may_take_longer_than_that(processor) -> None:
    """Found by seed 54: 18,718 writes in segments of 4 KiB. Each log is read twice, and simulated time must not pass
    meanwhile.
    """

    def reads_long(simulation: Simulation) -> None:
        def spin(world: World) -> None:
            processor.busy = True
            for _ in range(3):  # the watchdog would end the run at its second look
                assert processor.looks.acquire(timeout=60)
            processor.busy = False

        simulation.judge.at_rest = spin  # type: ignore[method-assign]

    options = Options(shape=LITTLE, faults=False, workloads=(), slowest=0.5, on_start=reads_long)
    assert simulate(1, 3, options).violations == []


@pytest.mark.heavy
def test_a_run_with_too_few_faults_has_failed() -> None:
    options = Options(shape=LIGHT, workloads=(), weights={"older_disk": 1.0})  # these nodes may have no voters
    report = simulate(1, 20, options)
    assert report.violations == ["too few faults: 0 in 20 s"]


def test_a_run_is_told_in_short_lines_that_name_its_faults() -> None:
    lines: list[str] = []
    stories: list[Story] = []

    def listen(simulation: Simulation) -> None:
        stories.append(Story(simulation, lines.append, node="b1", partition="t0-0"))

    report = simulate(2, 6, Options(shape=LITTLE, on_start=listen))
    stories[0].finish()
    assert report.violations == []
    assert any(" Fetch " in line and " t0-0 " in line for line in lines)
    assert any("b1 !" in line for line in lines)
    told = [line for line in lines if " *** " in line]
    assert [line.split()[2:] for line in told] == [line.split()[1:] for line in report.log]
    assert not any(" t0-1 " in line for line in lines)


def test_a_flush_that_began_while_the_disk_was_slow_ends_when_everything_is_healed() -> None:
    """Found by seed 10156: the flush took four more seconds, and its broker learned no new metadata meanwhile (L3)."""
    simulation = Simulation(1, Options(shape=Shape(), faults=False))
    simulation.start()
    simulation.world.run_until(2_000_000)
    simulation.world.flush_time = lambda host: 10_000
    simulation.nemesis.strike(SlowDisk("b1", 500, 60_000_000))
    host = simulation.world.hosts["b1"]
    old = host.flushing
    assert simulation.world.run_while(lambda: host.flushing in (None, old), 2_000_000)
    slow = host.flushing
    simulation.nemesis.heal()
    simulation.world.run_until(simulation.world.now + 100_000)
    assert host.flushing is not slow


def test_a_broker_that_was_stopping_when_everything_was_healed_is_started_again_at_once() -> None:
    """Found by seed 61002: the broker ended 0.8 s after the recovery, and its supervisor waited 19 s before the restart
    (L2).
    """
    simulation = Simulation(1, Options(shape=LITTLE, faults=False, workloads=()))
    simulation.nemesis.swarm = replace(simulation.swarm, down_us=3_600_000_000)
    simulation.start()
    simulation.nemesis.begin(draw=False)
    simulation.world.run_until(3_000_000)
    host = simulation.world.hosts["b1"]
    stopping = host.node
    simulation.nemesis.strike(Stopped("b1"))
    simulation.nemesis.heal()
    assert host.node is stopping
    assert simulation.world.run_while(lambda: host.node in (None, stopping), 5_000_000)


def test_the_last_one_who_may_lead_a_partition_is_not_spoilt_also_when_it_does_not_run() -> None:
    """Found by seed 10128: no replica was in sync, and one was eligible. Its disk was already damaged, and the
    simulator wiped it.
    """
    simulation = Simulation(1, Options(shape=Shape(durability="fsync", min_insync=2), faults=False, workloads=()))
    simulation.start()
    simulation.world.run_until(3_000_000)
    simulation.budget.spoilt("b1")
    assert simulation.budget.may_wipe("b1")
    partition, state = next(iter(simulation.metadata.partitions.items()))
    simulation.metadata.partitions[partition] = replace(state, isr=(), elr=(1,))
    assert not simulation.budget.may_wipe("b1")
    simulation.metadata.partitions[partition] = replace(state, isr=(), elr=(1, 2))
    assert simulation.budget.may_wipe("b1")


def test_no_partition_is_added_while_a_broker_passes_for_one_whose_disk_was_replaced() -> None:
    """Found by seed 422: the only in-sync replica of the new partition belonged to an earlier start of its broker, so
    the partition could never get a leader (L6).
    """
    options = Options(shape=replace(LITTLE, min_insync=2), faults=False, workloads=("changes",))
    simulation = Simulation(1, options)
    changes = simulation.workloads["changes"]
    simulation.start()
    simulation.nemesis.begin(draw=False)
    simulation.world.run_until(3_000_000)
    changes.give_up()
    assert simulation.budget.may_grow()
    simulation.nemesis.strike(WipedDisk("b1", 100_000))
    assert not simulation.budget.may_grow()
    simulation.perform(Grow("t0", 6))
    assert not changes.growing
    assert simulation.world.run_while(lambda: not simulation.budget.may_grow(), 15_000_000)
    assert simulation.budget.may_wipe("b1")
    simulation.perform(Grow("t0", 6))
    assert changes.growing
    assert not simulation.budget.may_wipe("b1")


def test_as_many_as_may_acknowledge_alone_are_not_spoilt_together_also_where_a_partition_has_few_replicas() -> None:
    """Found by seed 20019: min.insync.replicas was 3, but a move had left the partition with two replicas, and the
    simulator wiped both.
    """
    shape = Shape(durability="fsync", brokers=5, replication=5, min_insync=3)
    simulation = Simulation(1, Options(shape=shape, faults=False, workloads=()))
    simulation.start()
    simulation.world.run_until(3_000_000)
    simulation.budget.spoilt("b1")
    assert simulation.budget.may_wipe("b2")
    partition, state = next(iter(simulation.metadata.partitions.items()))
    simulation.metadata.partitions[partition] = replace(state, replicas=(1, 2), isr=(1, 2, 3))
    simulation.metadata.min_insync[partition] = 2
    assert not simulation.budget.may_wipe("b2")
    assert simulation.budget.may_wipe("b4")


def test_a_bit_rots_anywhere_in_a_batch_but_in_what_the_checkers_know_it_by() -> None:
    """Found by seed 30024: the simulator changed a CRC below the recovery point, and the checker then confused this log
    with another.
    """
    first, second = encode_batch([(None, b"a", (), 1, -1)]), encode_batch([(None, b"bc", (), 2, -1)])
    places = known_by(first + second + b"torn")
    assert {17, 20, 23, 26} <= places and not places & {0, 15, 16, 27, len(first) - 1, len(first) + 16}
    assert {len(first) + 17, len(first) + 26} <= places and len(places) == 20
