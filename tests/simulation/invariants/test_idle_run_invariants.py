"""The checks of moves, levels and internal failures can fail: each test forges a violation in an idle run."""

from __future__ import annotations

from collections.abc import Callable
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from barnabas.actors.broker.broker import OutdatedBroker
from barnabas.actors.events import broker as events
from barnabas.actors.events.controller import MetadataSnapshotSkipped
from barnabas.actors.events.groups import CoordinatorFailed
from barnabas.actors.kernel import Event, Incarnation
from barnabas.actors.messages.envelope import Envelope, Partition
from barnabas.actors.messages.transactions import EndTransaction
from barnabas.actors.metadata.state import PartitionState
from barnabas.actors.quorum.state import LostQuorumState
from barnabas.simulation.fault import Fault
from barnabas.simulation.internal_failures import REPORTED_US
from barnabas.simulation.invariants.reassignments import ReassignmentsChecker
from barnabas.simulation.moves.disks import DiskFull
from barnabas.simulation.moves.unusable_files import UnusableFiles
from barnabas.simulation.oracle import Violation
from barnabas.simulation.run import Options, Simulation
from barnabas.simulation.schedule import Step
from barnabas.simulation.swarm import Shape
from barnabas.storage.disk import interface

PARTITION = Partition("topic", 0)
MOVING = PartitionState(
    partition=PARTITION, replicas=(1, 2, 3), isr=(1, 2), elr=(), leader=1, leader_epoch=0, partition_epoch=0,
    last_known_elr=(), target=(1, 3), adding=(3,),
)  # fmt: skip
"""The replica on broker 2 moves to broker 3."""


def idle() -> Simulation:
    return Simulation(1, Options(shape=Shape(), faults=False, workloads=("levels",)))


def change(run: Simulation, **fields: object) -> None:
    run.metadata.min_insync[PARTITION] = 2
    run.metadata.changed = [(MOVING, replace(MOVING, **fields))]
    [checker] = [each for each in run.oracle.checkers if isinstance(each, ReassignmentsChecker)]
    checker.handled(run.world, run.world.hosts["b1"])


def report(run: Simulation, event: Event) -> None:
    run.oracle.happened(run.world, run.world.hosts["b1"], "b1/broker", event)


def unfinished_move(run: Simulation) -> None:
    run.metadata.partitions[PARTITION] = MOVING
    run.oracle.at_rest(run.world)


def message_of_a_later_level(run: Simulation) -> None:
    run.world.hosts["b1"].highest_level = 1
    body = EndTransaction(1, "id", 1, 0, True)
    run.oracle.delivered(run.world, "b1", Envelope(1, "x/y", Incarnation(1), "z", Incarnation(1), body))


FORGERIES: dict[str, Callable[[Simulation], None]] = {
    "GROW": lambda run: change(run, replicas=(1, 2, 3, 4), isr=(1, 2, 4)),
    "PLAN": lambda run: change(run, target=(), adding=()),
    "FRESH": lambda run: change(run, replicas=(1, 3), isr=(1, 3)),
    "ROOM": lambda run: change(run, replicas=(1, 3), isr=(1,), leader_epoch=1),
    "L7": unfinished_move,
    "LEVEL": message_of_a_later_level,
    "EXPLAINED": lambda run: report(run, events.CompactionFailed(1, "t-0", cause="forged")),
}


@pytest.mark.parametrize("invariant", FORGERIES)
def test_a_forged_violation_is_found(invariant: str) -> None:
    with pytest.raises(Violation) as found:
        FORGERIES[invariant](idle())
    assert found.value.invariant == invariant


@pytest.mark.parametrize(
    ("event", "host"),
    [
        (events.LogDamaged(1, "t-0", cause=""), "b1"),
        (events.LogQuarantined(1, "t-0", "", cause=""), "b1"),
        (events.ReplicaOffline(1, "t-0", cause=""), "b1"),
        (CoordinatorFailed("t-0", 0, cause=""), "b1"),
        (events.BadRecords(1, "t-0", leader=2, cause=""), "b2"),
    ],
)
def test_damage_explains_only_the_failures_of_its_own_log(event: Event, host: str) -> None:
    run = idle()
    run.budget.spoilt(host, "t-1/0.log")
    run.budget.spoilt("b3", "t-0/0.log")
    with pytest.raises(Violation, match="EXPLAINED"):
        report(run, event)
    run.budget.spoilt(host, "t-0/0.log")
    report(run, event)


def test_an_empty_disk_explains_no_failure_of_a_log_that_is_in_sync_again() -> None:
    run, event = idle(), events.CompactionFailed(1, "t-0", cause="a bug")
    run.budget.replaced("b1")
    report(run, event)
    run.oracle.lossy.in_sync("b1", "t-0")
    with pytest.raises(Violation, match="EXPLAINED"):
        report(run, event)


@pytest.mark.parametrize(
    ("error", "fault"),
    [
        (OutdatedBroker("start it again"), None),
        (interface.StorageError("rename t-0: it is refused (injected)"), None),
        (interface.DiskFull("append"), lambda run, host: run.steps.append(Step(0, DiskFull(host, 0, 5)))),
        (LostQuorumState("damaged"), lambda run, host: run.budget.spoilt(host, "snapshots/1.image")),
    ],
)
def test_a_node_ends_only_with_an_error_that_a_fault_explains(error, fault) -> None:
    run = idle()

    def end(error: BaseException) -> None:
        if run.world.hosts["b1"].node is None:
            run.world.start("b1")
        run.world.input(run.world.hosts["b1"], Mock(side_effect=error))

    end(interface.StorageError("flush: Input/output error (injected)"))
    if fault is not None:
        fault(run, "b2")
    with pytest.raises(Violation, match="why b1 has ended"):
        end(error)
    if fault is not None:
        fault(run, "b1")
        end(error)


def test_only_damage_to_snapshots_explains_a_skipped_one() -> None:
    run, event = idle(), MetadataSnapshotSkipped("", cause="the snapshot is damaged")
    run.budget.replaced("b1")
    run.budget.spoilt("b1", "recovery-point-offset-checkpoint")
    run.budget.spoilt("b2", "snapshots/1.image")
    with pytest.raises(Violation, match="EXPLAINED"):
        report(run, event)
    run.budget.spoilt("b1", "snapshots/1.image")
    report(run, event)


@pytest.mark.parametrize(
    ("event", "elsewhere", "fault"),
    [
        (events.DiskFilled(1, cause=""), DiskFull("b2", 0, 5), DiskFull("b1", 0, 5)),
        (MetadataSnapshotSkipped("", cause=""), UnusableFiles("b1", "t-0", "create", 5), DiskFull("b1", 0, 5)),
        (
            events.DirectoryNotRemoved("t-0", cause=""),
            UnusableFiles("b1", "t-1", "rename", 5),
            UnusableFiles("b1", "t-0", "rename", 5),
        ),
        (
            events.ReplicaOffline(1, "IdOfTheDeletedTopic-0", cause="rename t-0: it is refused"),
            UnusableFiles("b1", "t-1", "rename", 5),
            UnusableFiles("b1", "t-0", "rename", 5),
        ),
    ],
)
def test_a_failing_disk_explains_failures_only_at_its_place_and_time(
    event: Event, elsewhere: Fault, fault: Fault
) -> None:
    run = idle()
    run.steps.append(Step(0, elsewhere))
    with pytest.raises(Violation, match="EXPLAINED"):
        report(run, event)
    run.steps.append(Step(0, fault))
    report(run, event)
    run.world.now = REPORTED_US + 6
    with pytest.raises(Violation, match="EXPLAINED"):
        report(run, event)
