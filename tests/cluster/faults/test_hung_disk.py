"""A hung disk under real nodes and a Kafka client with its defaults. `test_troubles.py` has the rules."""

import json

import confluent_kafka
import pytest

from barnabas import Cluster
from barnabas.cli.main import main
from barnabas.cluster.faults.injector import FaultInjector, NodeFault
from support.real_clusters import eventually


def health(cluster, capsys, *words):
    code = main(["health", "--json", "--data", str(cluster.directory), *words])
    return code, json.loads(capsys.readouterr().out)["reason"]


@pytest.mark.long
@pytest.mark.parametrize("all_calls", [False, True], ids=["flushes", "all calls"])
def test_a_kafka_producer_goes_on_when_the_disk_of_its_leader_hangs(all_calls, capsys):
    with Cluster(faults="allowed", topics=["orders:1"]) as cluster:
        injector, leader = FaultInjector(cluster.formatted, cluster.restart), cluster.leader("orders", 0)
        errors = []
        producer = confluent_kafka.Producer({"bootstrap.servers": cluster.kafka})
        producer.produce("orders", b"before")
        assert producer.flush(20) == 0
        injector.inject(NodeFault("hang-disk", leader, all_calls=all_calls))
        events = cluster.formatted.config.data_of(cluster.formatted.config.node(leader)) / "events.jsonl"
        assert eventually(lambda: "FaultsInjected" in events.read_text())
        producer.produce("orders", b"meanwhile", on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(25) == 0  # the client's own timeouts are 30 s and more
        del producer
        assert errors == [None] and cluster.leader("orders", 0) != leader
        code, reason = health(cluster, capsys, "--wait", "20")
        assert code == 0
        assert (
            "2 of 3 brokers" in reason if all_calls else f"the disk of node {leader} hangs or is slow since" in reason
        )
        injector.heal()
        assert eventually(lambda: health(cluster, capsys) == (0, "3 of 3 brokers serving, 1 partition writable"))


def test_health_finds_a_hung_disk_in_an_idle_cluster(capsys):
    with Cluster(brokers=1, faults="allowed", topics=["orders:1"]) as cluster:
        assert health(cluster, capsys, "--wait", "20")[0] == 0
        FaultInjector(cluster.formatted, cluster.restart).inject(NodeFault("hang-disk", 1))
        wanted = (1, "broker 1 does not flush within 0.5 s")
        assert eventually(
            lambda: (found := health(cluster, capsys, "--timeout", "0.5")) == wanted or "hangs" in found[1]
        )
