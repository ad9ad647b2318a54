"""A broker that stops in good order leaves logs that its next start need not read, whatever their durability."""

from __future__ import annotations

import pytest

from barnabas.actors.broker.broker import Stop
from barnabas.actors.broker.replicas import FLUSH_EVERY_MS
from barnabas.storage.checkpoint import RECOVERY_POINTS, read_offsets
from barnabas.storage.identity import read_clean_shutdown
from barnabas.storage.log.recovery import RecoverLog
from support.worlds.cluster_world import NODES, Cluster


@pytest.mark.parametrize("durability", ["os", "fsync"])
def test_after_a_clean_stop_the_recovery_points_are_the_ends_of_the_logs(durability: str) -> None:
    cluster = Cluster(durability=durability).begin()
    cluster.produced(20)
    victim = cluster.leader()
    cluster.world.tell(victim, "broker", Stop())
    cluster.until(lambda: cluster.world.hosts[victim].node is None, 20_000)
    disk = cluster.disk(victim)
    assert read_clean_shutdown(disk) is not None
    assert read_offsets(disk, RECOVERY_POINTS).offsets == {("orders", 0): 20}
    disk.crash()  # the power may go, too
    found = RecoverLog("orders-0", recovery_point=20, clean=True).run(disk)
    assert (found.clean, found.end, found.truncated_bytes) == (True, 20, 0)


def test_a_follower_that_has_closed_its_logs_copies_nothing_more() -> None:
    """Else its recovery points would lie behind the ends of its logs, and the next start would read them again."""
    cluster = Cluster(durability="os").begin()
    cluster.produced(3)
    victim = cluster.followers()[0]
    [log] = [replica.log for replica in [cluster.replica(victim)] if replica is not None]
    cluster.world.tell(victim, "broker", Stop())
    while cluster.world.hosts[victim].node is not None:
        cluster.produce()
        cluster.run(1)
    assert log.end > 3
    assert read_offsets(cluster.disk(victim), RECOVERY_POINTS).offsets == {("orders", 0): log.end}


def test_what_was_written_with_durability_os_is_flushed_within_a_minute() -> None:
    cluster = Cluster(durability="os").begin()
    cluster.produced(3)
    cluster.run(FLUSH_EVERY_MS + 5_000)
    logs = [replica.log for replica in map(cluster.replica, NODES) if replica is not None]
    assert [log.recovery_point for log in logs] == [3, 3, 3]
