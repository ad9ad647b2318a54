"""`Cluster.advance` and `Cluster.freeze` with real processes."""

import socket
import time
from datetime import timedelta

import pytest

from barnabas import Cluster
from barnabas.actors.errors import ErrorCode
from barnabas.cli.main import main
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.transport.endpoints import host_and_port
from barnabas.transport.kafka.messages.find_coordinator import FindCoordinatorRequest
from barnabas.transport.kafka.messages.heartbeat import HeartbeatRequest
from barnabas.transport.kafka.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from support.kafka_client import KafkaClient


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=1, faults="allowed") as running:
        yield running


def write(cluster, topic, *values):
    with cluster.producer() as producer:
        for value in values:
            producer.send(topic, value, key="k").result(30)


def first_offset(cluster, topic):
    with cluster.consumer(topic) as consumer:
        return consumer.beginning_offsets([(topic, 0)])[topic, 0]


def join(client, group, timeout_ms):
    while client.ask(FindCoordinatorRequest(key=group), 0).error_code:
        pass
    request = JoinGroupRequest(group, timeout_ms, timeout_ms, "", None, "test", [JoinGroupRequestProtocol("p", b"")])
    while (joined := client.ask(request, 1)).error_code:
        assert ErrorCode(joined.error_code).retriable
    return HeartbeatRequest(group, joined.generation_id, joined.member_id)


def test_skips_add_up_across_a_restart_and_spare_later_records(cluster):
    cluster.create_topic("week")
    write(cluster, "week", "old")
    cluster.advance(days=6)
    assert first_offset(cluster, "week") == 0
    cluster.restart(1)
    assert first_offset(cluster, "week") == 0
    cluster.advance(timedelta(hours=23), minutes=61)
    assert first_offset(cluster, "week") == 1
    write(cluster, "week", "new")
    cluster.advance(days=1)
    assert first_offset(cluster, "week") == 1


def test_offsets_expire_only_without_members(cluster):
    cluster.create_topic("read", configs={"retention.ms": "-1"})
    write(cluster, "read", "a")
    with cluster.admin() as admin:
        with cluster.consumer("read", group="readers") as consumer:
            assert consumer.poll(30)
            consumer.commit()
            cluster.advance(days=30)
            assert len(admin.describe_group("readers").members) == 1
        for days, kept in ((6, True), (2, False)):
            cluster.advance(days=days)
            assert ("readers" in [listed.group for listed in admin.list_groups()]) == kept


def test_sessions_end_only_on_request(cluster):
    cluster.create_topic("sessions")
    write(cluster, "sessions", "a")
    lost = []
    with KafkaClient(cluster.kafka) as client, cluster.consumer("sessions", group="new", on_lost=lost.extend) as member:
        assert member.poll(30)
        beat = join(client, "classic", 600_000)
        cluster.advance(hours=1)
        assert client.ask(beat).error_code != ErrorCode.UNKNOWN_MEMBER_ID
        with cluster.freeze():
            cluster.advance(sessions=True)
        assert client.ask(beat).error_code == ErrorCode.UNKNOWN_MEMBER_ID
        while not lost:
            member.poll(0.05)


def test_a_silent_member_stays_until_the_thaw(cluster, capsys):
    with KafkaClient(cluster.kafka) as client:
        cluster.freeze()
        beat = join(client, "debugged", 100)
        time.sleep(0.4)  # four sessions in which nothing may happen
        assert client.ask(beat).error_code != ErrorCode.UNKNOWN_MEMBER_ID
        assert main(["chaos", "heal", "--data", str(cluster.directory)]) == 0
        assert capsys.readouterr().out == "timeouts run again\n"
        while client.ask(beat).error_code != ErrorCode.UNKNOWN_MEMBER_ID:
            time.sleep(0.2)


@pytest.mark.long
def test_compaction_follows_the_skipped_time(cluster):
    cluster.create_topic("table", configs={"cleanup.policy": "compact", "min.compaction.lag.ms": "3600000"})
    for values, first in ((("a", None), 1), (("b" * 500,), 2)):
        with cluster.producer() as producer:
            for value in values:
                producer.send("table", value, key=str(first)).result(30)
        cluster.advance(days=8)
        while True:  # first the old value goes, then the tombstone
            with cluster.consumer("table") as consumer:
                if consumer.poll(30)[0].offset == first:
                    break
            time.sleep(0.1)


def test_a_paused_node_catches_up():
    with Cluster(brokers=1, isolation="thread", faults="allowed") as cluster:
        cluster.create_topic("paused")
        write(cluster, "paused", "a")
        cluster.pause(1)
        cluster.advance(days=8)
        cluster.resume(1)
        cluster.advance(seconds=0)
        assert first_offset(cluster, "paused") == 1


@pytest.mark.parametrize("wrong", [{"hours": -1}, {"days": "7"}, {"seconds": float("nan")}, {"by": 5}])
def test_time_only_moves_forward_by_numbers(cluster, wrong):
    with pytest.raises((TypeError, ValueError), match=next(iter(wrong))):
        cluster.advance(**wrong)


def test_a_cluster_without_faults_keeps_its_time():
    with Cluster(brokers=1, isolation="thread") as cluster, pytest.raises(ClusterRefused, match="allowed"):
        cluster.advance(days=1)


@pytest.mark.parametrize("isolation", ["thread", pytest.param("process", marks=pytest.mark.long)])
def test_records_expire_right_after_a_kill_and_dead_nodes_return_one_by_one(isolation):
    with Cluster(isolation=isolation, faults="allowed", topics=["week"]) as cluster:
        write(cluster, "week", "old")
        cluster.kill(cluster.leader("week", 0))
        cluster.advance(days=8)
        assert first_offset(cluster, "week") == 1

        for node in cluster.alive():
            cluster.kill(node)
        for node in cluster.nodes:
            cluster.restart(node)
        for address in cluster.kafka.split(","):
            socket.create_connection(host_and_port(address)).close()  # only a broker that serves accepts
        write(cluster, "week", "new")
