"""Faults are injected, reported and undone, and a controller with an empty disk does not vote again."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from barnabas import Cluster
from barnabas.client.errors import BarnabasError
from barnabas.cluster.config.loading import local
from barnabas.cluster.directory.event_file import Tails
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.cluster.faults.disk_and_clock import Injection, inject, injected
from barnabas.cluster.faults.injector import FaultInjector, NodeFault
from barnabas.storage.disk.files import FileReader
from barnabas.storage.disk.real import FREE_IS_TRUE_FOR
from barnabas.storage.verify import verify_data_dir
from support.real_clusters import eventually


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three nodes that accept all kinds of faults, and a topic with three replicas."""
    config = local(3)
    config = replace(config, cluster=replace(config.cluster, links="proxied", faults="allowed"))
    with Cluster(config=config, data=tmp_path_factory.mktemp("blows")) as made:
        made.create_topic("orders", partitions=3)
        with made.producer() as producer:
            for number in range(30):
                producer.send("orders", b"x" * 500, partition=number % 3).result(10)
        yield made


@pytest.fixture
def injector(cluster: Cluster) -> Iterator[FaultInjector]:
    made = FaultInjector(cluster.formatted, start=lambda nodes: cluster.restart(*nodes))
    yield made
    made.heal()
    cluster.await_isr("orders")


def follower(cluster: Cluster) -> int:
    """Return a node that does not lead orders-0."""
    return next(node for node in cluster.nodes if node != cluster.leader("orders", 0))


def told(cluster: Cluster, *words: str) -> Callable[[], bool]:
    """Return whether an event contains all of these texts."""
    config = cluster.formatted.config
    tails = Tails({node.id: config.data_of(node) for node in config.nodes})
    return lambda: any(all(word in f"{event.sentence}: {event.cause}" for word in words) for event in tails.poll())


def directory(cluster: Cluster, node: int) -> Path:
    config = cluster.formatted.config
    return config.data_of(config.node(node))


def test_a_node_is_killed_and_started_again(cluster: Cluster, injector: FaultInjector) -> None:
    node = follower(cluster)
    assert injector.inject(NodeFault("kill", node)).startswith(f"node {node} was killed (kill -9 of process ")
    assert node not in injector.alive()
    with pytest.raises(ClusterRefused, match=f"node {node} is not running"):
        injector.inject(NodeFault("stop", node))
    assert injector.undo(NodeFault("kill", node)) == f"node {node} was started again"
    assert node in injector.alive()


def test_a_node_is_stopped_and_goes_on(cluster: Cluster, injector: FaultInjector) -> None:
    node = follower(cluster)
    injector.inject(NodeFault("stop", node))
    assert eventually(lambda: injector.alive()[node].state() == "paused")
    assert injector.undo(NodeFault("stop", node)) == f"node {node} continues (SIGCONT)"
    assert eventually(lambda: injector.alive()[node].state() == "running")


def test_healing_undoes_whatever_was_done(cluster: Cluster, injector: FaultInjector) -> None:
    one, two = [node for node in cluster.nodes if node != cluster.controller()]
    injector.inject(NodeFault("stop", one))
    injector.inject(NodeFault("kill", two))
    injector.inject(NodeFault("isolate", one))
    injector.inject(NodeFault("clock", one, offset_ms=5000))
    done = injector.heal()
    assert done == [
        f"node {one} continues (SIGCONT)",
        "all links were healed",
        f"node {one} no longer simulates faults",
        f"node {two} was started again",
    ]
    assert injector.heal() == []


def test_a_node_that_is_not_heard_leaves_the_isr_and_comes_back(cluster: Cluster, injector: FaultInjector) -> None:
    node = follower(cluster)
    blow = NodeFault("cut", node, both=True)
    assert injector.inject(blow) == f"no messages pass between node {node} and the other nodes"
    assert eventually(lambda: node not in cluster.isr("orders", 0), 15)
    injector.undo(blow)
    assert eventually(lambda: node in cluster.isr("orders", 0), 15)


def test_a_disk_that_is_nearly_full_takes_no_records_until_there_is_room_and_ends_nobody(
    cluster: Cluster, injector: FaultInjector
) -> None:
    leader = cluster.leader("orders", 0)
    blow = NodeFault("fill-disk", leader, left_bytes=50_000_000)
    injector.inject(blow)
    assert eventually(told(cluster, f"node {leader} simulates faults: its disk has 50000000 bytes left"))
    time.sleep(FREE_IS_TRUE_FOR)
    with cluster.producer() as producer:
        future = producer.send("orders", b"x", partition=0)
        with pytest.raises((BarnabasError, TimeoutError)):
            future.result(2.0)
        injector.undo(blow)
        assert future.result(10).partition == 0
    assert (leader in injector.alive(), cluster.leader("orders", 0)) == (True, leader)


def test_a_controller_without_a_byte_left_for_its_log_ends_and_others_go_on(
    cluster: Cluster, injector: FaultInjector
) -> None:
    leader = cluster.leader("orders", 0)
    injector.inject(NodeFault("fill-disk", leader))  # this fault also takes the space that the node has reserved
    cluster.create_topic("needs-a-metadata-record", replication=2)
    assert eventually(lambda: leader not in injector.alive())
    with cluster.producer() as producer:
        for _ in range(10):
            producer.send("orders", b"x", partition=0).result(20)
    assert "No space left on device" in (directory(cluster, leader) / "node.log").read_text()


def test_a_flush_that_fails_ends_the_node_and_its_writes_are_acknowledged_by_others(
    cluster: Cluster, injector: FaultInjector
) -> None:
    leader = cluster.leader("orders", 0)
    blow = NodeFault("fail-disk", leader)
    injector.inject(blow)
    with cluster.producer() as producer:
        producer.send("orders", b"x", partition=0).result(20)
    assert eventually(lambda: leader not in injector.alive())
    assert "flush" in (directory(cluster, leader) / "node.log").read_text()
    injector.undo(blow)
    assert leader in injector.alive()


def test_a_clock_that_jumps_is_told_and_no_reason_to_elect_anybody(cluster: Cluster, injector: FaultInjector) -> None:
    leader, controller = cluster.leader("orders", 0), cluster.controller()
    injector.inject(NodeFault("clock", leader, offset_ms=-3_600_000))
    assert eventually(told(cluster, f"node {leader} simulates faults: its clock is 3600000 ms slow"))
    with cluster.producer() as producer:
        for _ in range(20):
            producer.send("orders", b"x", partition=0).result(10)
    assert (cluster.leader("orders", 0), cluster.controller()) == (leader, controller)


def test_bits_that_were_flipped_are_found(cluster: Cluster, injector: FaultInjector) -> None:
    node = follower(cluster)
    said = injector.inject(NodeFault("corrupt", node, partition="orders-0", seed=3))
    assert said.startswith("two bits of orders-0/00000000000000000000.log of node")
    findings = verify_data_dir(FileReader(directory(cluster, node)))
    assert any("orders-0" in finding.sentence for finding in findings)
    injector.inject(NodeFault("corrupt", node, partition="orders-0", seed=3))  # flips the same bits again
    assert verify_data_dir(FileReader(directory(cluster, node))) == []


def test_a_controller_whose_disk_was_replaced_is_not_started_since_it_may_vote_twice(
    cluster: Cluster, injector: FaultInjector
) -> None:
    node = follower(cluster)
    kept = directory(cluster, node).with_name("kept")
    injector.inject(NodeFault("kill", node))
    directory(cluster, node).rename(kept)
    directory(cluster, node).mkdir()
    with pytest.raises(ClusterRefused, match="is empty, but this controller has voted before"):
        injector.undo(NodeFault("kill", node))
    for path in directory(cluster, node).iterdir():
        path.unlink()
    directory(cluster, node).rmdir()
    kept.rename(directory(cluster, node))
    injector.undo(NodeFault("kill", node))


@pytest.mark.long
def test_a_broker_whose_disk_was_replaced_fetches_everything_again_under_a_new_identity(tmp_path: Path) -> None:
    config = local(4)
    nodes = tuple(replace(node, actors=("broker",)) if node.id == 4 else node for node in config.nodes)
    with Cluster(config=replace(config, nodes=nodes), data=tmp_path) as cluster:
        cluster.create_topic("orders", partitions=4, replication=4)
        with cluster.producer() as producer:
            for number in range(40):
                producer.send("orders", b"x" * 100, partition=number % 4).result(10)
        identity = directory(cluster, 4) / "meta.properties"
        before = identity.read_text()
        injector = FaultInjector(cluster.formatted, start=lambda nodes: cluster.restart(*nodes))
        injector.inject(NodeFault("wipe", 4))
        assert not identity.exists()
        injector.undo(NodeFault("wipe", 4))
        cluster.await_isr("orders")
        assert identity.read_text() != before
        size = (directory(cluster, 4) / "orders-0" / f"{0:020d}.log").stat().st_size
        assert size == (directory(cluster, 1) / "orders-0" / f"{0:020d}.log").stat().st_size


def test_a_bridge_is_undone_where_it_was_made_between_the_others(injector: FaultInjector) -> None:
    blow = NodeFault("bridge", 1)
    assert injector.inject(blow) == "only node 1 still reaches both [2] and [3]"
    assert injector.undo(blow) == "the links of all but node 1 were healed"
    assert injector.heal() == []


def test_an_election_by_hand_is_asked_for_and_a_refusal_is_told(cluster: Cluster) -> None:
    asked: list[tuple[str, int, int]] = []

    def elect(topic: str, index: int, node: int) -> str:
        asked.append((topic, index, node))
        return "b2 leads it" if len(asked) > 1 else ""

    injector = FaultInjector(cluster.formatted, lambda nodes: None, elect)
    blow = NodeFault("elect-unclean", 2, partition="my-orders-1")
    assert injector.inject(blow) == "node 2 was made leader of my-orders-1, even if it lacks records"
    assert asked == [("my-orders", 1, 2)]
    with pytest.raises(ClusterRefused, match="b2 leads it"):
        injector.inject(blow)
    with pytest.raises(ClusterRefused, match="there is no client to ask"):
        FaultInjector(cluster.formatted, lambda nodes: None).inject(blow)


def test_a_cluster_that_does_not_allow_it_is_not_told_to_fail(tmp_path: Path) -> None:
    with Cluster(brokers=1, data=tmp_path) as cluster:
        injector = FaultInjector(cluster.formatted, start=lambda nodes: cluster.restart(*nodes))
        with pytest.raises(ClusterRefused, match='`faults = "allowed"`'):
            injector.inject(NodeFault("fill-disk", 1))
        with pytest.raises(ClusterRefused, match='`links = "proxied"`'):
            injector.inject(NodeFault("isolate", 1))
        assert injected(directory(cluster, 1)) == Injection()
        with pytest.raises(ClusterRefused):
            inject(cluster.formatted, 1, Injection(room_bytes=1))
