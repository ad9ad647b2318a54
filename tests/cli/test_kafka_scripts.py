"""`kafka-topics` and `kafka-broker-api-versions` print and end as those of Kafka 4.4.0 did with the same arguments."""

import re

import pytest

from barnabas import Cluster
from barnabas.cli.kafka_scripts import api_versions, topics
from barnabas.cluster.container.container_data import IMAGE_ROOT
from support.real_clusters import own_ports

pytestmark = pytest.mark.xdist_group("kafka_scripts")

ERROR = "Error while executing topic command : "
PARTITION = "\tTopic: {}\tPartition: {}\tLeader: 1\tReplicas: 1\tIsr: 1\tElr: \tLastKnownElr: \n"
CONFIGS = "cleanup.policy=compact,min.insync.replicas=1,retention.ms=5"  # Kafka has another order
HEAD = f"Topic: a\tTopicId: ID\tPartitionCount: 3\tReplicationFactor: 1\tConfigs: {CONFIGS}\n"
SESSION = [
    ("--list", 0, "\n"),
    (
        "--create --topic a --partitions 2 --replication-factor 1 --config cleanup.policy=compact "
        "--config=retention.ms=5",
        0,
        "Created topic a.\n",
    ),
    ("--create --topic ab --replica-assignment 1", 0, "Created topic ab.\n"),
    ("--create --topic a", 1, f"{ERROR}Topic 'a' already exists.\n"),
    ("--create --topic a --if-not-exists", 0, ""),
    ("--create --topic x --partitions 0", 1, f"{ERROR}The partitions must be greater than 0\n"),
    ("-list", 0, "a\nab\n"),
    ("--list --topic a.+,x", 0, "ab\n"),
    ("--alter --topic a --partitions 3", 0, ""),
    ("--describe --topic a", 0, HEAD + "".join(PARTITION.format("a", index) for index in range(3))),
    ("--describe --topic a --topics-with-overrides", 0, HEAD),
    ("--describe --under-replicated-partitions", 0, ""),
    ("--describe --topic ab --at-min-isr-partitions", 0, PARTITION.format("ab", 0)),
    ("--describe --topic x", 1, f"{ERROR}Topic 'x' does not exist as expected\n"),
    ("--describe --topic x --if-exists", 0, ""),
    ("--delete --topic a", 0, ""),
    ("--delete --topic a", 1, f"{ERROR}Topic 'a' does not exist as expected\n"),
    ("--delete --topic a --if-exists", 0, ""),
    ("--list", 0, "ab\n"),
]


@pytest.fixture(scope="module")
def server():
    with Cluster(1, isolation="thread", broker_configs={"max.request.partition.size.limit": 2}) as cluster:
        yield cluster.kafka


def test_a_session_with_topics(server, capsys):
    for words, code, printed in SESSION:
        ended = topics.main(["--bootstrap-server", server, *words.split()])
        assert (ended, re.sub(r"(?<=TopicId: )[\w-]{22}", "ID", capsys.readouterr().out)) == (code, printed), words
    for words in ("--create --topic x --replication-factor 3", "--alter --topic ab --partitions 1"):
        assert topics.main(["--bootstrap-server", server, *words.split()]) == 1
        assert capsys.readouterr().out.startswith(ERROR)


def test_each_broker_is_listed_with_its_apis(server, capsys):
    assert api_versions.main(["--bootstrap-server", server]) == 0
    head, *apis, tail = capsys.readouterr().out.splitlines()
    assert (head, tail) == (f"{server} (id: 1 rack: null isFenced: false) -> (", ")")
    assert {"\tMetadata(3): 0 to 13 [usable: 13],", "\tOffsetDelete(47): 0 [usable: 0],"} <= set(apis)
    assert not apis[-1].endswith(",")


def test_an_address_without_a_host_means_this_machine(server):
    words = ["--bootstrap-server", server.removeprefix("127.0.0.1")]
    assert (topics.main([*words, "--list"]), api_versions.main(words)) == (0, 0)


def test_zookeeper_stands_for_the_listener_in_a_mounted_file(server, tmp_path, monkeypatch):
    path = tmp_path / "opt/kafka/config/server.properties"
    path.parent.mkdir(parents=True)
    path.write_text(f"listeners=PLAINTEXT://{server}\n")
    monkeypatch.setenv(IMAGE_ROOT, str(tmp_path))
    assert topics._own_broker() == server
    assert topics.main(["--zookeeper", "zookeeper:2181", "--list"]) == 0


def test_without_a_broker_both_fail(tmp_path, capsys):
    [nobody] = own_ports(1)
    (tmp_path / "client.properties").write_text("default.api.timeout.ms = 1\n")
    words = ["--bootstrap-server", nobody.plain, "--command-config", str(tmp_path / "client.properties")]
    assert (topics.main([*words, "--list"]), api_versions.main(words)) == (1, 1)
    out, err = capsys.readouterr()
    assert out.startswith(f"{ERROR}Timed out waiting for a node assignment.")
    assert err.startswith("Request METADATA failed on brokers")


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        ("--list", "--bootstrap-server must be specified"),
        ("--bootstrap-server 9092 --list", "is not HOST:PORT"),
        ("--bootstrap-server SERVER", "one of the arguments"),
        ("--bootstrap-server SERVER --create", "--topic must be specified"),
        ("--bootstrap-server SERVER --alter --topic a --partitions 2 --config a=b", "only for --create"),
        ("--bootstrap-server SERVER --list --command-config FILE", "expected a whole number"),
    ],
)
def test_wrong_usage_ends_with_1(server, tmp_path, capsys, words, sentence):
    (tmp_path / "client").write_text("default.api.timeout.ms=soon")
    with pytest.raises(SystemExit) as ended:
        topics.main(words.replace("SERVER", server).replace("FILE", str(tmp_path / "client")).split())
    assert ended.value.code == 1 and sentence in capsys.readouterr().err
