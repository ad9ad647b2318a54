"""Snapshots, forks and restores of one cluster with three brokers, whose topic has closed segments."""

import hashlib
import select
import socket
from contextlib import ExitStack
from itertools import islice

import pytest

from barnabas import Cluster
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.cluster.snapshots import Snapshot, save
from support.real_clusters import eventually

ORDERS = [bytes([number]) * 600_000 for number in range(4)]  # each fills a segment


def write(cluster, values, acks="all"):
    with cluster.producer(acks=acks, idempotent=acks == "all") as producer:
        return [producer.send("orders", value).result(60).offset for value in values]


def read(cluster, count):
    with cluster.consumer("orders") as consumer:
        return [record.value for record in islice(consumer, count)]


def digests(directory):
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in directory.rglob("*") if path.is_file()}


@pytest.fixture(scope="module")
def filled():
    with Cluster(isolation="thread") as cluster:
        cluster.create_topic("orders", configs={"segment.bytes": "1100000"})
        with cluster.admin() as admin:
            write(cluster, ORDERS[:3])
            admin.set_group_offsets("billing", {("orders", 0): 2})
        write(cluster, ORDERS[3:], acks=1)
        with cluster.snapshot() as state:
            write(cluster, [b"only in the original"])
            yield cluster, state


def test_writing_deleting_and_restarting_in_two_forks_changes_nothing_else(filled):
    cluster, state = filled
    before = digests(state.directory)
    with Cluster.fork(state) as one, Cluster.fork(state, isolation="process") as other:
        assert len({*f"{cluster.kafka},{one.kafka},{other.kafka}".split(",")}) == 9
        linked = [path for path in before if path.stat().st_nlink > 1]
        assert sorted(path.name for path in linked) == sorted([f"{base:020}.log" for base in range(3)] * 3)
        for fork, value in ((one, b"one"), (other, b"other")):
            assert fork.leaders("__consumer_offsets").count(1) == 4
            assert write(fork, [value]) == [4]
            fork.kill(leader := fork.leader("orders", 0))
            fork.restart(leader)
            assert read(fork, 5) == [*ORDERS, value]
            with fork.admin() as admin:
                assert admin.group_offsets("billing") == {("orders", 0): 2}
                admin.delete_records("orders", {0: None})
            assert eventually(lambda fork=fork: not [*fork.directory.glob(f"*/orders-0/{0:020}.log")], 60)
            fork.delete_topic("orders")
    assert digests(state.directory) == before
    assert read(cluster, 4) == ORDERS


def test_a_restore_brings_back_the_data_and_all_nodes_on_the_same_ports(filled):
    cluster, state = filled
    servers = cluster.kafka
    cluster.create_topic("later")
    cluster.kill(1), cluster.pause(2), cluster.isolate(3)
    with pytest.raises(ClusterRefused, match="needs all nodes: start node 1"):
        cluster.snapshot()
    cluster.restore(state)
    assert (cluster.kafka, cluster.alive()) == (servers, [1, 2, 3])
    assert write(cluster, [b"new"]) == [4]
    assert read(cluster, 5) == [*ORDERS, b"new"]
    with cluster.admin() as admin:
        assert "later" not in admin.list_topics()


def test_a_snapshot_outlives_its_cluster_and_fits_no_other(filled, tmp_path):
    with Cluster(1, isolation="thread", data=tmp_path) as small:
        small.create_topic("kept")
        state = small.snapshot()
    with pytest.raises(ClusterRefused, match="of another cluster"):
        filled[0].restore(state)
    with Cluster.fork(state) as fork:
        fork.delete_topic("kept")
        fork.restore(state)
        state.close()
        with pytest.raises(ClusterRefused, match="is closed"):
            fork.restore(state)
        assert fork.leaders("kept") == [1]
    assert not state.directory.exists()


def test_a_large_active_segment_is_closed_and_linked_unless_it_is_compacted():
    with Cluster(1, isolation="thread") as cluster:
        cluster.create_topic("orders")
        cluster.create_topic("prices", configs={"cleanup.policy": "compact"})
        write(cluster, ORDERS)
        with cluster.producer() as producer:
            for value in ORDERS:
                producer.send("prices", value, key="book")
        state = cluster.snapshot()
    with state, Cluster.fork(state) as fork:
        assert write(fork, [b"new"]) == [4]
        assert read(fork, 5) == [*ORDERS, b"new"]
        links = {path.parent.name: path.stat().st_nlink for path in fork.directory.glob(f"*/*-0/{0:020}.log")}
        assert links == {"orders-0": 2, "prices-0": 1}


def test_a_fork_never_connects_to_the_addresses_of_the_original():
    with ExitStack() as stack:
        cluster = stack.enter_context(Cluster(isolation="thread"))
        with cluster.admin() as admin:
            admin.create_topic("orders", 6)
        for end in (cluster.pause, cluster.kill):  # no broker hands over, so the metadata keeps its leaders
            for node in cluster.nodes:
                end(node)
        old = [stack.enter_context(socket.create_server(node.endpoint)) for node in cluster.formatted.config.nodes]
        state = stack.enter_context(Snapshot(cluster.formatted, "thread"))
        save(state)
        Cluster.fork(state).stop()
        assert select.select(old, [], [], 0)[0] == []
