"""After a power failure one file of a node is empty, zeroed or missing: the cluster still serves, and has every record.

Three nodes write and stop. For each file of one of them and each kind of damage, a new simulation starts with copies of
their disks. The damaged node is the one that would become leader, because a leader with a lost log could cost data.
"""

from collections.abc import Iterator

import pytest

from barnabas.actors.broker.broker import Stop
from barnabas.storage.disk.memory import DiskSnapshot
from support.worlds.cluster_world import NODES, Cluster, lost

Disks = dict[str, DiskSnapshot]

QUORUM = {"metadata/quorum-state", "metadata/__cluster_metadata-0/00000000000000000000.log"}
"""The votes and committed records of a controller. Without one of these files it must not vote, so its node does not
start.
"""


def written(how: str) -> tuple[Disks, dict[str, int]]:
    """Return the disks of three stopped nodes, and the acknowledged records."""
    cluster = Cluster().begin()
    cluster.produced(5)
    cluster.run(3_000)  # the brokers write checkpoints meanwhile
    for name in NODES:
        if how == "stopped":
            cluster.world.tell(name, "broker", Stop())
        else:
            cluster.world.crash(name)
    cluster.until(lambda: all(cluster.world.hosts[name].node is None for name in NODES), 20_000)
    return {name: cluster.disk(name).snapshot() for name in NODES}, cluster.acked


def started(disks: Disks, acked: dict[str, int]) -> Cluster:
    cluster = Cluster(seed=2)
    cluster.number, cluster.acked = 100, dict(acked)
    for name in NODES:
        cluster.disk(name).restore(disks[name])
    cluster.machines.start()
    cluster.world.start("p")
    cluster.produced(limit_ms=30_000)
    return cluster


def damaged(disk: DiskSnapshot) -> Iterator[tuple[str, str, DiskSnapshot]]:
    for path, data in disk.files.items():
        others = {other: kept for other, kept in disk.files.items() if other != path}
        yield path, "empty", DiskSnapshot({**others, path: b""}, disk.directories)
        yield path, "zeroed", DiskSnapshot({**others, path: bytes(len(data))}, disk.directories)
        yield path, "missing", DiskSnapshot(others, disk.directories)


@pytest.mark.parametrize("how", ["stopped", "killed"])
@pytest.mark.long
def test_any_one_file_may_be_empty_zeroed_or_missing(how: str) -> None:
    disks, acked = written(how)
    victim = started(disks, acked).leader()
    seen = set()
    for path, damage, disk in damaged(disks[victim]):
        cluster = started({**disks, victim: disk}, acked)
        assert not lost(cluster), (path, damage)
        host = cluster.world.hosts[victim]
        if path in QUORUM:
            assert host.node is None, (path, damage)
            assert "this controller might vote twice: never" in str(host.stopped), (
                path,
                damage,
                host.stopped,
            )
        else:
            cluster.until(cluster.whole, 20_000)
        seen.add(path)
    assert seen > QUORUM
    assert len(seen) >= 14, seen
