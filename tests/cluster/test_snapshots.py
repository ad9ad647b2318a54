"""Snapshots, forks and restores of one cluster with three brokers, whose topic has closed segments."""

import hashlib
import select
import socket
from contextlib import ExitStack, closing
from itertools import islice

import confluent_kafka
import pytest

from barnabas import Cluster
from barnabas.client.errors import UnknownOutcome
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.cluster.snapshots import Snapshot, save
from barnabas.storage.disk.unsynced import REPLACING
from support.limits import many_descriptors
from support.real_clusters import eventually

pytestmark = many_descriptors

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


@pytest.mark.long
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


def test_a_restore_works_after_a_controller_was_killed_while_it_replaced_a_file(filled):
    cluster, state = filled
    cluster.kill(1)
    for number in range(3):
        (cluster.directory / "node-1" / REPLACING / str(number)).write_bytes(b"unfinished")
    cluster.restore(state)
    assert read(cluster, 4) == ORDERS


@pytest.mark.long
def test_clients_that_outlive_a_restore_lose_no_record_and_see_no_counter_go_back(filled):
    cluster, state = filled
    cluster.restore(state)
    kafka = confluent_kafka.Producer({"bootstrap.servers": cluster.kafka, "enable.idempotence": True})
    with cluster.admin() as admin, cluster.producer() as old:
        cluster.restart(cluster.leader("orders", 0))
        old.send("orders", b"undone").result(60)
        kafka.produce("orders", b"undone")
        assert kafka.flush(60) == 0
        before = admin.describe_cluster()
        cluster.restore(state)
        after = admin.describe_cluster()
        assert after.offset > before.offset and after.controller_epoch > before.controller_epoch
        assert after.topics[-1].partitions[0].leader_epoch > before.topics[-1].partitions[0].leader_epoch
        values = [b"new %d" % number for number in range(6)]
        assert [write(cluster, [value]) for value in values] == [[offset] for offset in range(4, 10)]
        with pytest.raises(UnknownOutcome):  # the leader lacks the records that came before
            old.send("orders", b"refused").result(60)
        assert old.send("orders", b"native").result(60).offset == 10
        kafka.produce("orders", b"kafka")
        assert kafka.flush(60) == 0
    assert read(cluster, 12) == [*ORDERS, *values, b"native", b"kafka"]


def test_a_producer_of_the_original_shares_no_id_with_a_restored_fork():
    with Cluster(1, isolation="thread") as cluster:
        cluster.create_topic("orders"), cluster.create_topic("other")
        with cluster.snapshot() as empty, Cluster.fork(empty) as fork, cluster.producer() as producer:
            producer.send("other", b"undone").result(60)
            write(fork, [b"one", b"two"])
            with fork.snapshot() as written:
                cluster.restore(written)
            assert producer.send("orders", b"three").result(60).offset == 2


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


@pytest.mark.long
def test_a_copy_has_the_offsets_of_groups_but_not_their_members():
    kinds = {"classic": {}, "static": {"group.instance.id": "a"}, "heartbeats": {"group.protocol": "consumer"}}
    with Cluster(1, isolation="thread", topics=["orders"]) as cluster, ExitStack() as stack:
        write(cluster, [b"first"])
        with ExitStack() as members:
            for group, options in kinds.items():
                options |= {"bootstrap.servers": cluster.kafka, "group.id": group, "auto.offset.reset": "earliest"}
                consumer = members.enter_context(closing(confluent_kafka.Consumer(options)))
                consumer.subscribe(["orders"])
                consumer.commit(consumer.poll(60), asynchronous=False)
            native = members.enter_context(cluster.consumer("orders", group="native"))
            next(iter(native))
            native.commit()
            state = stack.enter_context(cluster.snapshot())
        cluster.restore(state)
        for copy in (cluster, stack.enter_context(Cluster.fork(state))):
            with copy.admin() as admin:
                for group in (*kinds, "native"):
                    assert (admin.describe_group(group).members, admin.group_offsets(group)) == ([], {("orders", 0): 1})


def test_a_fork_has_the_aborted_and_the_open_transactions_of_a_segment_that_the_snapshot_has_closed():
    with Cluster(1, isolation="thread", topics={"orders": 1}) as cluster:
        producer = confluent_kafka.Producer({"bootstrap.servers": cluster.kafka, "transactional.id": "shop"})
        producer.init_transactions(30)
        for value, end in (
            (ORDERS[0], producer.abort_transaction),
            (b"paid", producer.commit_transaction),
            (ORDERS[1], None),
        ):
            producer.begin_transaction()
            producer.produce("orders", value)
            assert producer.flush(30) == 0
            if end is not None:
                end(30)
        write(cluster, [b"behind"])
        state = cluster.snapshot()
    with (
        state,
        Cluster.fork(state) as fork,
        fork.admin() as admin,
        fork.consumer("orders", isolation="committed") as consumer,
    ):
        assert len([*fork.directory.glob("*/orders-0/*.log")]) == 2
        assert consumer.end_offsets([("orders", 0)]) == {("orders", 0): 4}
        admin.abort_transaction("shop")
        assert [record.value for record in islice(consumer, 2)] == [b"paid", b"behind"]
