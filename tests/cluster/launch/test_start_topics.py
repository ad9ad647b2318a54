"""Topics that a start creates: from [[topic]], `--topic` and `Cluster(topics=...)`."""

import json
import signal
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient

from barnabas import Admin, Cluster
from barnabas.cli.main import main
from barnabas.cluster.config.loading import ConfigError, local, parse
from barnabas.cluster.config.overrides import with_topics
from barnabas.cluster.config.settings import Topic
from support.kafka_client import KafkaClient
from support.real_clusters import Home, eventually, home

ONE_NODE = "[[node]]\nid = 1\n"
USERS = '[[topic]]\nname = "users"\npartitions = 4\nconfigs = { cleanup.policy = "compact", "segment.ms" = "1h" }\n'


@pytest.fixture
def place(tmp_path: Path) -> Iterator[Home]:
    with home(tmp_path) as made:
        yield made


def test_a_file_lists_topics_and_options_change_only_what_they_give() -> None:
    configs = {"cleanup.policy": "compact", "segment.ms": "3600000"}
    config = parse(ONE_NODE + USERS)
    assert config.topics == (Topic("users", 4, None, configs),)
    assert with_topics(config, ["a", "users:2", "b:3:1"]).topics == (
        Topic("a"),
        Topic("users", 2, None, configs),
        Topic("b", 3, 1),
    )
    assert with_topics(local(1), {"a": 2, "b": {"configs": {"preallocate": True, "retention.ms": -1}}}).topics == (
        Topic("a", 2),
        Topic("b", configs={"preallocate": "true", "retention.ms": "-1"}),
    )


@pytest.mark.parametrize(
    ("tables", "sentence"),
    [
        ("partitions = 2", "line 3: [[topic]] has no `name`"),
        ('name = "a b"', 'line 4: `name` in [[topic]] is "a b", expected the name of a topic'),
        ('name = "__consumer_offsets"', "line 4: __consumer_offsets is an internal topic"),
        ('name = "a"\npartitions = 10001', "line 5: topic a has 10001 partitions, expected at most 10000."),
        ('name = "a"\nreplication = 2', "line 5: topic a has 2 replicas, expected at most 1, the number of brokers."),
        ('name = "a"\nconfigs = { retention.ms = "soon" }', "line 5: topic a: retention.ms must be"),
        ('name = "a"\nconfigs = { retention.ms = [1] }', "line 5: `configs` in [[topic]] is a table, expected"),
        ('name = "a"\n[[topic]]\nname = "a"', "line 6: topic a is listed twice."),
        ('name = "a.b"\n[[topic]]\nname = "a_b"', "line 6: topic a_b is listed beside a.b, but names must differ"),
    ],
)
def test_a_wrong_topic_is_refused_with_its_line(tables: str, sentence: str) -> None:
    with pytest.raises(ConfigError) as caught:
        parse(f"{ONE_NODE}[[topic]]\n{tables}\n", "c.toml")
    assert str(caught.value).startswith(f"c.toml, {sentence}")


@pytest.mark.parametrize(
    ("topics", "sentence"),
    [
        (["a:many"], "a topic is given as 'a:many', expected NAME, NAME:PARTITIONS or"),
        (["a:0"], "`partitions` in topic a is 0, expected a whole number from 1"),
        (["a", "a:2"], "topic a is listed twice."),
        ({"a": {"partition": 1}}, "unknown key `partition` in topic a, did you mean `partitions`?"),
    ],
)
def test_a_wrong_topic_is_refused_before_the_start(topics, sentence: str) -> None:
    with pytest.raises(ConfigError) as caught:
        Cluster(topics=topics)
    assert str(caught.value).startswith(sentence)


def test_a_cluster_has_its_topics_and_a_later_start_changes_none(tmp_path: Path, capsys) -> None:
    with Cluster(data=tmp_path, isolation="thread", topics=["orders:6", "clicks:2:1"]) as cluster:
        found = AdminClient({"bootstrap.servers": cluster.kafka}).list_topics(timeout=30).topics
        shapes = {name: [len(each.replicas) for each in topic.partitions.values()] for name, topic in found.items()}
        assert shapes == {"orders": [3] * 6, "clicks": [1] * 2}
        cluster.delete_topic("clicks")
    assert "topic" not in json.loads((tmp_path / "cluster.json").read_text())["config"]  # 0.2.0 would refuse it

    with ExitStack() as stack:
        with pytest.warns(RuntimeWarning, match="topic orders exists with partitions = 6, not 8"):
            cluster = stack.enter_context(Cluster(data=tmp_path, isolation="thread", topics={"orders": 8, "clicks": 1}))
        assert (len(cluster.leaders("orders")), len(cluster.leaders("clicks"))) == (6, 1)

        create = ["topic", "create", "--bootstrap", cluster.bootstrap, "orders", "new"]
        assert main(create) == 1
        assert main([*create, "6"]) == 2
        assert "--partitions 6" in capsys.readouterr().err
        assert main([*create, "--if-not-exists"]) == 0
        assert capsys.readouterr().out == "topic orders exists already\ncreated topic new\n"


def test_a_workload_writes_to_the_listed_topic_and_a_fork_creates_none() -> None:
    producer = '[[node]]\nid = 2\nactors = ["producer"]\nworkload = { topic = "users", keys = 5 }\n'
    with Cluster(config=parse(ONE_NODE + producer + USERS), isolation="thread", topics=["old"]) as cluster:
        assert len(cluster.leaders("users")) == 4
        cluster.delete_topic("old")
        with cluster.snapshot() as state, Cluster.fork(state) as fork, fork.admin() as admin:
            assert admin.list_topics() == ["users"]


def test_a_client_that_asks_for_a_listed_topic_first_gets_it_as_listed(monkeypatch) -> None:
    monkeypatch.setattr(Cluster, "_create_topics", lambda self: None)  # as in the first moment of `barnabas node`
    with Cluster(config=parse(ONE_NODE + USERS), isolation="thread") as cluster, cluster.admin() as admin:
        with KafkaClient(cluster.kafka) as client:
            client.create("users")
        [users] = admin.describe_topics(["users"])
    assert (len(users.partitions), users.configs["cleanup.policy"]) == (4, "compact")


@pytest.mark.long
def test_up_and_run_create_topics_before_they_go_on(place: Home) -> None:
    (place.directory / "c.toml").write_text('[cluster]\nrestart = "always"\n' + ONE_NODE + USERS)
    up = place.barnabas("up", "-d", "c.toml", "--topic", "orders:3")
    assert "created topic users\ncreated topic orders\nready after" in up.out, up
    assert place.barnabas("topic", "delete", "orders").code == 0
    assert place.barnabas("down").code == 0
    assert "created" not in place.barnabas("up", "-d").out
    assert place.barnabas("down").code == 0
    listing = [sys.executable, "-m", "barnabas", "topic", "list"]
    run = place.barnabas("run", "--brokers", 1, "--topic", "a", "--topic", "b:2", "--", *listing)
    assert run == (0, "a\nb\n", "")


@pytest.mark.long
def test_nodes_that_start_one_by_one_spread_a_topic_over_all_brokers(place: Home) -> None:
    config = local(2).with_ports()
    tables = (
        f'[[node]]\nid = {node.id}\nactors = {list(node.actors)}\naddress = "{node.address}"\n'
        f'broadcast = "{node.broadcast}"\n'
        for node in config.nodes
    )
    (place.directory / "c.toml").write_text("".join(tables) + USERS + "replication = 1\n")
    with ExitStack() as stack:
        for number in ("1", "2"):
            assert place.barnabas("node", "c.toml", "--id", number, "--format", "--cluster-id", "abc").code == 0
            node = stack.enter_context(place.begin(["-m", "barnabas", "node", "c.toml", "--id", number]))
            stack.callback(node.send_signal, signal.SIGTERM)
            assert any(("serves" if number == "1" else "listens") in line for line in node.stdout)
        with Admin(config.nodes[0].address) as admin:
            assert eventually(admin.list_topics, 60)
            [users] = admin.describe_topics(["users"])
    assert sorted(partition.replicas for partition in users.partitions) == [[1], [1], [2], [2]]
    assert users.configs["cleanup.policy"] == "compact"
