"""Directed scenarios with disks that lose data or are full.

As in `replication`, a correct cluster survives each of them without a violation.
"""

from __future__ import annotations

from msgspec.structs import replace

from ...actors.broker.writes import RESERVE_BYTES
from ...storage.records.batch import iter_headers
from ..moves.disks import below_recovery_point
from ..run import Options
from .replication import APART, ScenarioStage


class PageCacheStage(ScenarioStage):
    """A healthy cluster whose topics have durability `os`: a record counts as written when it is in the page cache."""

    def __init__(self, seed: int = 1) -> None:
        shape = replace(APART, durability="os")
        super().__init__(seed, Options(shape=shape, faults=False, workloads=(), converge_s=6))


def rot(stage: ScenarioStage, name: str, offset: int, *, proven: bool = False) -> None:
    """Flip one bit in the batch at this offset, on the disk of this broker. `proven` says whether the batch must lie
    below or above the recovery point.
    """
    disk = stage.disk(name)
    first = max(int(file[:-4]) for file in disk.list("t0-0") if file.endswith(".log") and int(file[:-4]) <= offset)
    path = f"t0-0/{first:020d}.log"
    data = disk.read(path, 0, disk.size(path) or 0)
    at = next(position for position, header in iter_headers(data) if header.base_offset == offset)
    assert (at < below_recovery_point(disk, path)) is proven, "the scenario did not reach the state that it tests"
    disk.corrupt(path, at + 70, 3)
    stage.oracle.lossy.add(name)


def _all_die(stage: ScenarioStage) -> None:
    """Kill all brokers, and wait until the partition has no leader."""
    for name in stage.machines.brokers:
        stage.world.crash(name)
    stage.until(lambda: not stage.metadata.partitions[stage.partition].isr)


def _comes_back_first(stage: ScenarioStage, name: str) -> None:
    stage.world.start(name)
    stage.wait(2)
    for other in stage.others(name):
        stage.world.start(other)
    stage.wait(2)


def a_rotten_tail_is_back_first(stage: ScenarioStage) -> None:
    """All machines lose power. On one of them the last acknowledged batch is corrupt, so its log seems to have a torn
    tail. This machine restarts before the others.
    """
    acked = stage.judge.acked[stage.partition]
    newest = max(acked)
    stage.until(lambda: max(acked) > newest)
    _all_die(stage)
    rotten = f"b{stage.metadata.partitions[stage.partition].elr[0]}"
    rot(stage, rotten, acked[max(acked)].base)
    for name in stage.machines.brokers:
        stage.world.power_loss(name)
        stage.machines.reboot(name)
    _comes_back_first(stage, rotten)


def a_rotten_log_is_back_first(stage: ScenarioStage) -> None:
    """All brokers are killed, but no machine loses power. One broker has a corrupt batch that was flushed long ago.
    This broker restarts before the others.
    """
    stage.wait(3)
    _all_die(stage)
    rotten = f"b{stage.metadata.partitions[stage.partition].elr[0]}"
    rot(stage, rotten, 0, proven=True)
    _comes_back_first(stage, rotten)


def the_last_one_standing_loses_power(stage: ScenarioStage) -> None:
    """One of two in-sync replicas loses its page cache in a power failure. The other one dies before the first can copy
    the missing records. So the only running replica lacks acknowledged records.
    """
    away = stage.others(stage.leader)[0]
    stage.lose(away)
    victim = next(name for name in stage.others(stage.leader) if name != away)
    last = stage.leader
    stage.wait(0.5)
    stage.cut([victim], [last])
    stage.world.power_loss(victim)
    stage.machines.reboot(victim)
    stage.world.start(victim)
    stage.until(lambda: not stage.in_sync(victim))
    stage.wait(0.5)
    stage.world.crash(last)
    stage.wait(3)
    stage.mend()
    stage.world.start(last)
    stage.world.start(away)
    stage.wait(2)


def a_disk_without_room_for_a_while(stage: ScenarioStage) -> None:
    """The leader's disk becomes full for a short time, several times. Meanwhile the leader refuses records of users."""
    for _ in range(3):
        disk = stage.disk(stage.leader)
        disk.full = disk.usage() + RESERVE_BYTES // 2
        stage.wait(0.3)
        disk.full = None
        stage.wait(0.5)
