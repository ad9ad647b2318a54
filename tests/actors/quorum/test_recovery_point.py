"""The recovery point of the metadata log is low on the disk before the log is cut."""

from random import Random

from barnabas.actors.quorum.recovery_point import RecoveryPoint
from barnabas.storage.disk.interface import flush_now
from barnabas.storage.disk.memory import MemoryDisk


def test_a_second_cut_waits_for_the_point_that_an_abandoned_one_has_lowered() -> None:
    point, disk = RecoveryPoint(), MemoryDisk(Random(0))
    point.raise_to(9, disk)
    flush_now(disk)
    lowered = point.lower_to(3, disk)
    assert point.lower_to(5, disk) == lowered is not None
    flush_now(disk)
    assert point.lower_to(5, disk) is None
