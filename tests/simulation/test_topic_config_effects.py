"""The topic configs for timestamps and unclean elections, in a simulated cluster with failures."""

from __future__ import annotations

import pytest

from barnabas.actors.clients.commands import RemoveRecords
from barnabas.actors.errors import ErrorCode
from barnabas.actors.events.admin import UncleanElection
from barnabas.simulation.swarm import Shape
from barnabas.simulation.world import EPOCH_WALL_MS
from barnabas.storage.records.batch import decode_batch, iter_headers
from support.worlds.cluster_world import MS, NODES, Cluster, lost

UNCLEAN = "unclean.leader.election.enable"
YEAR_3000 = 32_503_680_000_000


def wall(cluster: Cluster) -> int:
    return EPOCH_WALL_MS + cluster.world.now // MS


def test_all_replicas_keep_the_time_of_the_leader_that_appended_a_record() -> None:
    cluster = Cluster().begin({"message.timestamp.type": "LogAppendTime", "message.timestamp.after.max.ms": "0"})
    first = cluster.leader()
    cluster.world.hosts[first].clock.wall_offset_ms = 50_000
    began = wall(cluster)
    cluster.produce(2, timestamp=5)
    cluster.until(lambda: all(cluster.replica(name).log.end == 2 for name in NODES))
    assert not cluster.acked, "the producer must repeat the batch at the next leader"
    cluster.world.crash(first)
    crashed = wall(cluster)
    cluster.produced(limit_ms=20_000, timestamp=YEAR_3000)
    cluster.world.start(first)
    cluster.until(cluster.whole, 20_000)
    [log] = cluster.logs()
    assert all(header.append_time for _, header in iter_headers(log))
    times = [
        record.timestamp for at, header in iter_headers(log) for record in decode_batch(log[at : at + header.size])
    ]
    assert began <= times[0] - 50_000 == times[1] - 50_000 <= crashed <= times[2] <= wall(cluster)
    assert [cluster.append_times[f"v{number}"] for number in range(3)] == times


@pytest.mark.parametrize(("side", "sign"), [("before", -1), ("after", 1)])
def test_a_timestamp_beyond_its_bound_is_refused_and_the_producer_goes_on(side: str, sign: int) -> None:
    config = f"message.timestamp.{side}.max.ms"
    cluster = Cluster().begin({config: "60000"})
    cluster.produced(timestamp=wall(cluster) + sign * 59_000)
    cluster.produce(timestamp=wall(cluster) + sign * 61_000)
    cluster.until(lambda: bool(cluster.failures))
    [failure] = cluster.failures
    assert failure.error is ErrorCode.INVALID_TIMESTAMP
    assert config in failure.sentence
    cluster.produced(timestamp=wall(cluster) - sign * 86_400_000)
    assert cluster.read_all() == {"v0": 0, "v2": 1}


def only_stale_replicas_are_up(enabled: str, *, trimmed: bool = False) -> tuple[Cluster, str]:
    """The leader alone has written v1 to v3, and has died. Return its name too."""
    cluster = Cluster(shape=Shape(combined=False), min_insync=1).begin({UNCLEAN: enabled})
    cluster.produced()
    leader, followers = cluster.leader(), cluster.followers()
    for name in followers:
        cluster.world.crash(name)
    cluster.produced(3, 20_000)
    if trimmed:
        cluster.world.tell("admin", "admin", RemoveRecords("trim", "orders", {0: 3}))
        cluster.until(lambda: cluster.replica(leader).log.durable_start == 3)
        cluster.world.crash("admin")
    cluster.world.crash(leader)
    for name in followers:
        cluster.world.start(name)
    return cluster, leader


def test_by_default_a_partition_waits_for_the_replica_that_has_all_records() -> None:
    cluster, leader = only_stale_replicas_are_up("false")
    cluster.run(8000)
    assert cluster.leader() == "nobody"
    cluster.world.start(leader)
    assert not lost(cluster)


@pytest.mark.parametrize(("trimmed", "written"), [(False, 1), (True, 1), (True, 5)])
def test_a_topic_that_allows_it_gets_a_leader_that_lacks_records(trimmed: bool, written: int) -> None:
    cluster, leader = only_stale_replicas_are_up("True", trimmed=trimmed)
    cluster.produce()  # this record tells the idempotent producer of the loss
    gap = ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
    cluster.until(lambda: any(failure.error is gap for failure in cluster.failures), 20_000)
    cluster.produced(written, 20_000)
    [event] = cluster.told(UncleanElection)
    assert UNCLEAN in event.cause
    cluster.world.start(leader)
    cluster.until(cluster.whole, 20_000)
    for name in NODES:
        if name != leader:
            cluster.world.crash(name)
    assert lost(cluster) == ["v1", "v2", "v3"]


def test_an_election_is_clean_while_a_complete_replica_is_up() -> None:
    cluster = Cluster().begin({UNCLEAN: "true"})
    cluster.produced()
    cluster.world.crash(cluster.leader())
    cluster.produced(1, 20_000)
    cluster.run(2000)
    assert not cluster.told(UncleanElection)
    assert not lost(cluster)
