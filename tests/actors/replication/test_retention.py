"""Neither an old timestamp nor a wrong clock deletes a record before consumers had one check interval to read it."""

from __future__ import annotations

import pytest

from barnabas.actors.events.broker import ExpiryPaused, LogStartMoved
from barnabas.actors.metadata.broker_configs import RETENTION_CHECK
from support.worlds.cluster_world import NODES, Cluster, lost

INTERVAL_MS = 6000
TEN_DAYS_MS = 864_000_000


def started(configs: dict[str, str] | None = None) -> Cluster:
    cluster = Cluster()
    cluster.machines.static_configs[RETENTION_CHECK] = str(INTERVAL_MS)
    return cluster.begin(configs)


def expires_after_one_interval(cluster: Cluster) -> bool:
    return cluster.until(lambda: bool(cluster.told(LogStartMoved)), INTERVAL_MS + 4000) > INTERVAL_MS - 100


def set_clocks(cluster: Cluster, offset_ms: int) -> None:
    for name in NODES:
        cluster.world.hosts[name].clock.wall_offset_ms = offset_ms


def test_old_records_stay_for_one_interval_after_the_last_write_and_share_a_segment() -> None:
    cluster = started()
    cluster.produced(3, timestamp=5)
    cluster.run(INTERVAL_MS // 2)
    assert not lost(cluster)
    cluster.produced(timestamp=6)
    assert len(cluster.replica(cluster.leader()).log.segments) == 1
    assert expires_after_one_interval(cluster)


def test_the_interval_begins_again_at_a_restart() -> None:
    cluster = started()
    cluster.produced(timestamp=5)
    cluster.run(INTERVAL_MS // 2)
    for name in NODES:
        cluster.world.crash(name)
    cluster.machines.start()
    assert expires_after_one_interval(cluster)


def test_the_interval_does_not_begin_again_with_a_new_leader() -> None:
    cluster = started()
    cluster.produced(timestamp=5)
    cluster.run(INTERVAL_MS - 1000)
    cluster.world.crash(cluster.leader())
    assert not expires_after_one_interval(cluster)


def test_expiry_by_size_waits_neither_for_the_interval_nor_for_the_clock() -> None:
    cluster = started({"segment.bytes": "100", "retention.bytes": "0"})
    cluster.produced()
    set_clocks(cluster, TEN_DAYS_MS)
    cluster.produced(3)
    assert cluster.told(ExpiryPaused)
    assert cluster.told(LogStartMoved)


@pytest.mark.parametrize("corrected", [True, False])
def test_a_clock_that_jumps_deletes_nothing_for_one_interval(corrected: bool) -> None:
    cluster = started()
    cluster.produced()
    set_clocks(cluster, 59_000)
    cluster.run(INTERVAL_MS)
    assert not cluster.told(ExpiryPaused)
    set_clocks(cluster, TEN_DAYS_MS)
    if corrected:
        cluster.run(INTERVAL_MS - 1000)
        set_clocks(cluster, 0)
        cluster.run(INTERVAL_MS + 2000)
        assert not lost(cluster)
    else:
        assert expires_after_one_interval(cluster)
    jumps = [event.jump_ms for event in cluster.told(ExpiryPaused) if event.broker == 1]
    assert jumps == ([TEN_DAYS_MS, -TEN_DAYS_MS] if corrected else [TEN_DAYS_MS])
