"""A node frees deleted partitions and old cached records by itself, because it seldom runs the garbage collector."""

import gc
import weakref

import pytest

from barnabas.actors.clients.commands import AlterCluster
from barnabas.actors.messages.admin import DeleteTopic
from barnabas.storage.disk import unsynced
from barnabas.storage.log.tail_cache import KEPT_MS
from support.scenes.group_scene import Scene
from support.worlds.cluster_world import NODES, Cluster, lost


@pytest.fixture
def no_collector():
    gc.disable()
    yield
    gc.enable()


@pytest.fixture
def cluster(no_collector):
    made = Cluster().begin()
    made.produced(3)
    return made


def test_the_replicas_of_a_deleted_topic_are_freed_without_the_collector(cluster):
    parts = [weakref.ref(part) for replica in map(cluster.replica, NODES) for part in (replica, replica.log)]
    cached_paths = unsynced.ancestors.cache_info().currsize
    cluster.world.tell("admin", "admin", AlterCluster("d", "orders", lambda n, me: DeleteTopic(n, me, "orders")))
    cluster.until(lambda: not any(map(cluster.replica, NODES)))
    cluster.until(lambda: unsynced.ancestors.cache_info().currsize < cached_paths)
    cluster.until(lambda: not any(part() for part in parts))


def test_old_records_and_old_metadata_leave_the_caches_and_are_read_from_the_disk(cluster):
    logs = [cluster.replica(name).log for name in NODES]
    logs += [cluster.world.hosts[name].node.actors["controller"].raft.log for name in NODES]
    assert all(log.tail.covers(0) for log in logs)
    cluster.until(lambda: not any(log.tail.covers(0) for log in logs), 2 * KEPT_MS + 2_000)
    assert lost(cluster) == []


def test_the_groups_of_a_former_coordinator_are_freed_without_the_collector(no_collector):
    scene = Scene()
    scene.commit_offset(3)
    states = weakref.ref(scene.shard.states)
    scene.lose()
    assert states() is None
