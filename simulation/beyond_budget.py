"""Checks runs in which more disks are damaged than the cluster must survive. In such a run the cluster may lose data,
but it must report the loss.

These guarantees remain:

    SERVED     Each record that a consumer reads was sent to this partition, with exactly these bytes.
    REPORTED   If an acknowledged record is lost, the cluster has reported a possible cause in its partition: there is
               no leader, a log is damaged, an unclean election chose a leader, or the broker of a replica came back
               with another or an older disk, or died with a reason. A broker that cuts the end of a log reports only
               the records from there on.
    LOUD       A node that cannot continue dies with a reason. A failed assertion is such a reason.

Two kinds of damage leave no trace that a node could report: a disk that reported a flush which it did not do, and an
older copy of a disk that looks like the current one. REPORTED is not checked in runs with such a disk, because it may
be the cause of any loss. The other invariants are not checked in any of these runs, and the cluster need not recover
completely.

A partition without an eligible leader waits for an operator. So some time after the last fault, the run requests
unclean elections of replicas that are running. The records that these replicas lack are lost.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from ..actors.events.admin import UncleanElection
from ..actors.events.broker import BadRecords, LogDamaged, LogQuarantined, LogTailRemoved
from ..actors.events.controller import BrokerRegisteredEvent
from ..actors.kernel import Address, Event
from .history import Op
from .moves.storage_corruption import BitRot, LostWrite, LyingDisk, OlderDisk, WipedDisk
from .oracle import Checker
from .state_views import PartitionStateView, images_of
from .workload import Run
from .world import Host, World

LOOK_S = 15.0
"""Seconds of each phase after the last fault. The clients continue for this time. Then everything that can be read is
read for the same time.
"""

TOLERATED = frozenset(
    (
        "lost-write", "unseen", "duplicate", "inconsistent-offsets", "aborted-read", "nonmonotonic-poll", "poll-skip",
        "int-nonmonotonic-poll", "int-poll-skip", "nonmonotonic-send", "stale-latest", "realtime-order",
        "commit-regress", "commit-unknown",
    )
)  # fmt: skip
"""Anomalies that such damage may cause: all except "garbage", a record that no producer sent."""

REPORTS = (BadRecords, LogDamaged, LogQuarantined, UncleanElection)


class BeyondChecker(Checker):
    """Collects the events that report damage."""

    def __init__(self) -> None:
        self.reported: set[str] = set()  # partitions with a report that may explain any loss
        self.cut_at: dict[str, int] = {}  # by partition: the lowest offset at which a broker has cut its log
        self._known: set[int] = set()  # brokers that have registered before

    def happened(self, world: World, host: Host, actor: Address, event: Event) -> None:
        if isinstance(event, BrokerRegisteredEvent):
            if event.broker in self._known and "data directory" in event.cause:
                self.premise("REPORTED")
                self.reported |= {name for name, state in _partitions(world) if event.broker in state.replicas}
            self._known.add(event.broker)
        elif isinstance(event, LogTailRemoved):
            self.cut_at[event.partition] = min(event.end, self.cut_at.get(event.partition, event.end))
        elif isinstance(event, REPORTS):
            self.premise("REPORTED")
            self.reported.add(event.partition)


def _partitions(world: World) -> list[tuple[str, PartitionStateView]]:
    """Return the names and states of the partitions in the metadata of all running nodes, which may disagree."""
    images = [image for host in world.hosts.values() for _, image in images_of(host)]
    return [
        (f"{image.topics[partition.topic].name}-{partition.index}", state)
        for image in images
        for partition, state in image.partitions.items()
    ]


def settle(run: Run, checker: BeyondChecker) -> list[str]:
    """End all faults, let the clients continue, read all records that can be read, and check the guarantees. Return the
    violations.
    """
    world = run.world
    run.nemesis.heal()
    for workload in run.workloads.values():
        workload.heal()
    world.run_until(world.now + int(LOOK_S * 1e6))
    if _somebody_leads(run):
        world.run_until(world.now + int(LOOK_S * 1e6))
    for workload in run.workloads.values():
        workload.finish()
    world.run_until(world.now + int(LOOK_S * 1e6))
    for workload in run.workloads.values():
        workload.give_up()
    run.workload.conclude()
    world.run_until(world.now + int(LOOK_S * 1e6))
    # `life` is 0 if the host was never started
    dead = [host for host in world.hosts.values() if host.node is None and host.life]
    wrong = [f"LOUD: {host.name} died without a word" for host in dead if not host.stopped]
    history = [op for op in run.history if op.kind != "send" or op.offset < checker.cut_at.get(op.key, math.inf)]
    if missing(history) and _can_be_seen(run):
        checker.premise("LOST")
        down = {host.name for host in dead}
        reported = checker.reported | {
            name
            for name, state in _partitions(world)
            if state.leader < 0 or any(f"b{number}" in down for number in state.replicas)
        }
        if lost := missing([op for op in history if op.key not in reported]):
            wrong.append(f"REPORTED: {len(lost)} acknowledged records are gone, as {lost[0]}, and nobody says so")
    return wrong


def _somebody_leads(run: Run) -> bool:
    """Request unclean elections for the partitions without a leader. Return whether there were any."""
    images = [image for host in run.world.hosts.values() for _, image in images_of(host)]
    newest = max(images, key=lambda image: image.end, default=None)
    if newest is None:
        return False
    states = [newest.partitions[partition] for partition in sorted(newest.partitions)]
    led_by_nobody = [state.partition for state in states if state.leader < 0]
    names = [(newest.topics[partition.topic].name, partition.index) for partition in led_by_nobody]
    if names:
        run.workload.let_lead(names)
    return bool(names)


def missing(history: Sequence[Op]) -> list[str]:
    """Return acknowledged values that the final reads skipped, although they read later records of the partition.

    A value counts as lost even if a consumer read it earlier.
    """
    seen = {value for op in history if op.kind == "poll" and op.final for _, value in op.read}
    passed = {
        op.key: max((offset for offset, _ in op.read), default=-1) for op in history if op.kind == "poll" and op.final
    }
    return sorted(
        op.value
        for op in history
        if op.kind == "send" and op.outcome == "ok" and op.safe and op.value not in seen
        and 0 <= op.offset <= passed.get(op.key, -1)
    )  # fmt: skip


def _can_be_seen(run: Run) -> bool:
    """Return whether disks are damaged, and all damage is of a kind that a node can detect."""
    actions = run.actions()
    unseen = any(isinstance(action, LyingDisk | OlderDisk) for action in actions)
    return not unseen and any(isinstance(action, BitRot | LostWrite | WipedDisk) for action in actions)
