"""The Kafka listeners of three brokers while leaders move: what clients are told, and that they can continue."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

import pytest

from barnabas import Cluster
from barnabas.actors.broker.broker import Stop
from barnabas.transport.kafka.messages import fetch, metadata
from support.kafka_client import Closed, KafkaClient, produce_request, values
from support.worlds.cluster_world import NODES
from support.worlds.kafka_world import KafkaCluster, batch

NONE, NOT_LEADER = 0, 6


@pytest.fixture
def cluster() -> KafkaCluster:
    running = KafkaCluster().begin()
    running.run(100)  # the followers learn who is in sync
    return running


def partition_of(cluster: KafkaCluster, node: str) -> metadata.MetadataResponsePartition:
    """Return the partition as this broker describes it."""
    with cluster.connect(node) as client:
        [found] = client.metadata("orders", create=False).partitions
        return found


def test_every_broker_tells_the_same_and_where_all_of_them_are(cluster: KafkaCluster) -> None:
    told = []
    for node in NODES:
        with cluster.connect(node) as client:
            answer = client.ask(metadata.MetadataRequest(topics=[metadata.MetadataRequestTopic(name="orders")]))
            assert [(broker.host, broker.port) for broker in answer.brokers] == [(name, 9092) for name in NODES]
            told.append((answer.cluster_id, answer.topics))
    assert told[0] == told[1] == told[2]
    assert sorted(told[0][1][0].partitions[0].isr_nodes) == [1, 2, 3]


def test_a_follower_says_who_leads(cluster: KafkaCluster) -> None:
    """KIP-951: the client need not ask for metadata first."""
    leader = int(cluster.leader()[1:])
    with cluster.connect(cluster.followers()[0]) as client:
        topic = client.metadata("orders")
        epoch = topic.partitions[0].leader_epoch
        answer = client.ask(produce_request("orders", batch(b"x")))
        [refused] = answer.responses[0].partition_responses
        assert refused.error_code == NOT_LEADER
        assert (refused.current_leader.leader_id, refused.current_leader.leader_epoch) == (leader, epoch)
        [endpoint] = answer.node_endpoints
        assert (endpoint.node_id, endpoint.host, endpoint.port) == (leader, f"b{leader}", 9092)
        assert client.ask(produce_request("orders", batch(b"x")), 9).node_endpoints == [], "which version 9 cannot say"

        wanted = [fetch.FetchTopic(topic_id=topic.topic_id, partitions=[fetch.FetchPartition(0)])]
        answer = client.ask(fetch.FetchRequest(max_wait_ms=10_000, min_bytes=1, topics=wanted))
        [refused] = answer.responses[0].partitions
        assert refused.error_code == NOT_LEADER
        assert (refused.current_leader.leader_id, refused.current_leader.leader_epoch) == (leader, epoch)
        assert [endpoint.node_id for endpoint in answer.node_endpoints] == [leader]


def test_what_was_acknowledged_is_read_from_the_next_leader(cluster: KafkaCluster) -> None:
    leader, others = cluster.leader(), cluster.followers()
    with cluster.connect(leader) as client:
        topic = client.metadata("orders")
        assert client.produce("orders", batch(b"kept")).error_code == NONE
        cluster.world.crash(leader)
        assert client.is_closed(), "a dead broker answers no more"
    cluster.run(500)
    known = partition_of(cluster, others[0])
    assert known == partition_of(cluster, others[1])
    assert f"b{known.leader_id}" in others
    assert known.leader_epoch > topic.partitions[0].leader_epoch
    assert known.offline_replicas == [int(leader[1:])]
    with cluster.connect(f"b{known.leader_id}") as client:
        assert values(client.fetch(topic).records) == [b"kept"]
        assert f"b{client.ask(metadata.MetadataRequest(topics=[])).controller_id}" in others


def test_leader_epochs_never_go_back_whoever_is_asked_and_however_often_brokers_start(cluster: KafkaCluster) -> None:
    """The Java client and librdkafka never accept metadata with an older epoch (KIP-320)."""
    told: dict[str, list[int]] = {node: [] for node in NODES}

    def look_until(condition: Callable[[], bool]) -> None:
        for _ in range(1_000):
            done = condition()
            for node in NODES:
                with suppress(Closed):
                    told[node].append(partition_of(cluster, node).leader_epoch)
            if done:
                return
            cluster.run(10)
        pytest.fail("not within ten seconds")

    for _ in range(2):
        victim, others = cluster.leader(), cluster.followers()
        cluster.world.crash(victim)
        look_until(lambda others=others: cluster.leader() in others)
        cluster.world.start(victim)
        look_until(cluster.whole)
    assert all(epochs == sorted(epochs) and epochs[-1] >= 2 for epochs in told.values()), told


def test_a_fetch_that_waits_is_answered_when_its_leader_stops(cluster: KafkaCluster) -> None:
    """A controlled shutdown costs clients one retry, not an error or a timeout."""
    leader, others = cluster.leader(), cluster.followers()
    with cluster.connect(leader) as client:
        partition = fetch.FetchPartition(0, partition_max_bytes=1000)
        wanted = [fetch.FetchTopic(topic_id=client.metadata("orders").topic_id, partitions=[partition])]
        header = client.tell(fetch.FetchRequest(max_wait_ms=30_000, min_bytes=1, topics=wanted))
        cluster.run(100)
        cluster.world.tell(leader, "broker", Stop())
        assert cluster.until(lambda: bool(client.received)) < 100
        [answer] = client.hear(header).responses[0].partitions
        assert answer.error_code == NOT_LEADER
        assert f"b{answer.current_leader.leader_id}" in others


def test_a_real_broker_answers_a_waiting_fetch_before_it_stops_and_comes_back_to_its_port() -> None:
    with Cluster(brokers=3, isolation="thread") as cluster:
        cluster.create_topic("orders", partitions=1)
        cluster.await_isr("orders")
        leader = cluster.leader("orders", 0)
        place = cluster.kafka.split(",")[leader - 1]
        with KafkaClient(place) as client:
            wanted = [
                fetch.FetchTopic(topic_id=client.metadata("orders").topic_id, partitions=[fetch.FetchPartition(0)])
            ]
            header = client.tell(fetch.FetchRequest(max_wait_ms=30_000, min_bytes=1, topics=wanted))
            cluster.restart(leader)
            assert client.hear(header).responses[0].partitions[0].error_code == NOT_LEADER
        with KafkaClient(place) as client:
            assert client.metadata("orders", create=False).error_code == NONE
            cluster.kill(leader)
            assert client.is_closed()
        with pytest.raises(ConnectionRefusedError):
            KafkaClient(place)
        cluster.restart(leader)
        with KafkaClient(place) as client:
            assert client.metadata("orders", create=False).partitions[0].leader_id in (1, 2, 3)
