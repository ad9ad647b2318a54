"""A damaged disk excuses only the logs that the fault has touched, and only until they are repaired."""

from __future__ import annotations

from barnabas.simulation.lossy_logs import LossyLogs
from barnabas.simulation.moves.storage_corruption import WipedDisk
from support.calm_cluster import Calm


def damaged(directory: str = "t-0", until: int = 0) -> LossyLogs:
    lossy = LossyLogs()
    lossy.add("b1", directory, until)
    return lossy


def replace_log(lossy: LossyLogs, now: int = 1) -> None:
    lossy.opened("b1", "t-0", now, empty=True)
    assert lossy.covers("b1", "t-0")
    lossy.in_sync("b1", "t-0")


def test_a_damaged_log_is_excused_until_its_replacement_is_in_sync() -> None:
    lossy = damaged()
    assert not lossy.covers("b1", "t-1") and not lossy.covers("b2", "t-0")
    lossy.opened("b1", "t-0", 1, empty=False)
    lossy.in_sync("b1", "t-0")
    replace_log(lossy)
    assert not lossy.covers("b1", "t-0")


def test_damage_to_the_whole_disk_ends_for_each_log_and_not_while_the_fault_lasts() -> None:
    lossy = damaged("", until=5)
    replace_log(lossy, now=5)
    replace_log(lossy, now=6)
    assert not lossy.covers("b1", "t-0") and lossy.covers("b1", "t-1")


def test_a_power_failure_may_bring_the_damaged_log_back() -> None:
    lossy = damaged()
    lossy.opened("b1", "t-0", 1, empty=True)
    lossy.opened("b1", "t-0", 2, empty=False)
    lossy.in_sync("b1", "t-0")
    assert lossy.covers("b1", "t-0")


def test_an_older_disk_may_bring_the_damaged_log_back() -> None:
    lossy = damaged()
    replace_log(lossy)
    lossy.disk_replaced("b1")
    for directory in ("t-0", "t-1"):
        lossy.in_sync("b1", directory)
    assert lossy.covers("b1", "t-0") and not lossy.covers("b1", "t-1")


def test_a_broker_with_an_empty_disk_is_excused_until_it_is_in_sync_again() -> None:
    calm = Calm()
    copy, number = calm.copy(calm.follower), int(calm.follower.name[1:])
    epoch = calm.sim.metadata.brokers[number].epoch
    calm.sim.nemesis.strike(WipedDisk(calm.follower.name, 1_000))
    assert calm.sim.copies.lossy(copy)
    assert calm.world.run_while(lambda: calm.sim.copies.lossy(copy), 20_000_000)
    assert calm.sim.metadata.brokers[number].epoch > epoch
    assert number in calm.sim.metadata.partitions[calm.partition].isr
