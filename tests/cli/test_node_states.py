"""Commands and clients tell the truth about a full disk, a lost majority, and about nodes on other machines."""

import json
from random import Random
from types import SimpleNamespace

import pytest

from barnabas import Cluster
from barnabas.actors.messages.describe_cluster import PartitionDescription, TopicDescription
from barnabas.cli import topics
from barnabas.cli.chaos.targets import parse, resolve
from barnabas.cli.main import main
from barnabas.cli.topic_sizes import Extent
from barnabas.cluster.config.loading import local
from barnabas.cluster.config.overrides import for_chaos
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.cluster.directory.process_registry import record
from barnabas.cluster.faults.disk_and_clock import Injection, inject
from barnabas.cluster.faults.injector import FaultInjector
from barnabas.cluster.launch.standalone_node import format_node, formatted_node
from barnabas.cluster.launch.supervisor import prepare
from support.real_clusters import eventually


@pytest.fixture
def printed(capsys):
    def run(*words):
        assert main([str(word) for word in words]) == 0
        return capsys.readouterr().out

    return run


def test_a_node_of_another_machine_is_not_called_dead(tmp_path, printed):
    format_node(local(3, data=str(tmp_path), name="shop").with_ports(), 2, "the-id")
    rows = json.loads(printed("ps", "--json", "--data", tmp_path))
    assert [row["state"] for row in rows] == ["elsewhere", "dead", "elsewhere"]
    assert {row["cluster"] for row in rows} == {"shop"}


def test_a_full_disk_is_shown_while_it_lasts(printed):
    with Cluster(config=for_chaos(local(1))) as cluster, cluster.producer() as producer:
        data = ("--data", cluster.directory)
        cluster.create_topic("t")
        producer.send("t", b"before").result(60)
        inject(cluster.formatted, 1, Injection(room_bytes=30 << 20))
        assert eventually(lambda: "refuses writes: the broker's disk is full" in printed("events", *data), 120)
        waiting = producer.send("t", b"meanwhile")
        assert eventually(lambda: "disk full" in printed("ps", *data), 120)
        assert eventually(lambda: "disk full" in printed("cluster", "describe", *data), 120)
        assert not waiting.done()
        inject(cluster.formatted, 1, Injection())
        assert waiting.result(60).offset == 1
        assert eventually(lambda: "room on its disk again" in printed("events", *data), 120)
        assert "disk full" not in printed("ps", *data) + printed("cluster", "describe", *data)


def test_commands_tell_that_the_majority_is_lost(monkeypatch, capsys, printed):
    monkeypatch.setattr("barnabas.actors.clients.admin.CONFIRM_MS", 50)
    with Cluster(isolation="thread") as cluster:
        cluster.create_topic("t")
        active = cluster.controller()
        cluster.kill(active % 3 + 1), cluster.kill(active)
        place = ("--bootstrap", cluster.bootstrap)
        assert eventually(lambda: main(["cluster", "describe", *place]) == 1, 120)
        assert "no majority of its controllers since 20" in capsys.readouterr().err
        assert main(["cluster", "describe", "--json", *place]) == 1
        described = json.loads(capsys.readouterr().out)
        since = described["no_majority_since"]
        assert since and described["controller"] == cluster.controller() == -1
        for broker in json.loads(printed("broker", "list", "--json", *place)):
            assert (broker["state"] != "serving", broker["leads"], broker["no_majority_since"]) == (True, 0, since)
        [topic] = json.loads(printed("topic", "describe", "t", "--json", *place))
        assert ({part["leader"] for part in topic["partitions"]}, topic["no_majority_since"]) == ({-1}, since)


def test_a_refused_second_start_leaves_the_files_of_the_first_alone(tmp_path):
    """The record has a process id that means nothing here, as that of another container."""
    with Cluster(1, data=tmp_path, isolation="thread") as cluster:
        record(tmp_path, 1, 2**22 + 1)
        files = [tmp_path / "run" / "node-1.json", tmp_path / "cluster.json"]
        before = [path.read_bytes() for path in files]
        for start in (prepare, lambda config: formatted_node(config, 1)):
            with pytest.raises(ClusterRefused, match="is in use by process"):
                start(cluster.formatted.asked)
        assert [path.read_bytes() for path in files] == before


def test_commands_leave_a_node_of_another_machine_alone(tmp_path, capsys):
    formatted = format_node(local(3, data=str(tmp_path)).with_ports(), 1, "the-id")
    for command in ("restart", "kill"):
        assert main([command, "2", "--data", str(tmp_path)]) == 1
        assert "node 2 is not on this machine" in capsys.readouterr().err
    started = []
    injector = FaultInjector(formatted, started.extend)
    admin = SimpleNamespace(describe_cluster=lambda timeout: SimpleNamespace(controller=2))
    for target in ("2", "controller"):
        with pytest.raises(ClusterRefused, match="node 2 is not on this machine"):
            resolve(parse(target), injector, admin, Random(1))
    injector.heal()
    assert started == [1]
    assert not (tmp_path / "node-2").exists()


def test_a_restart_is_advised_only_for_a_replica_that_stays_offline(capsys):
    """After a full disk or a damaged partition.metadata the broker opens its replica by itself."""
    partition = PartitionDescription(0, [1, 2], [1], [], 1, 0, 0, offline=[2])
    topics._show(TopicDescription("id", "orders", {}, [partition]), {("orders", 0): Extent()})
    told = " ".join(capsys.readouterr().out.split())
    assert "ReplicaOffline says why. Remove the cause; restart node 2 only if the replica stays offline." in told
