"""The commands `group ...` and `consume --group`. They run in this process, with a cluster of threads."""

import json
import time
from collections.abc import Iterator
from itertools import count

import confluent_kafka
import pytest

from barnabas import Cluster
from support.commands import Shell
from support.limits import many_descriptors

NAMES = count()


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(brokers=1, isolation="thread") as running:
        yield running


@pytest.fixture
def topic(cluster: Cluster) -> str:
    name = f"topic-{next(NAMES)}"
    cluster.create_topic(name, partitions=2)
    with cluster.producer() as producer:
        for value in range(10):
            producer.send(name, str(value), partition=value % 2)
    return name


@pytest.fixture
def run(cluster: Cluster, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> Shell:
    monkeypatch.setenv("BARNABAS_BOOTSTRAP", cluster.bootstrap)
    return Shell(capfd)


def test_a_group_remembers_what_it_printed(run: Shell, topic: str) -> None:
    group = f"g-{topic}"
    first = run("consume", topic, "--group", group, "--from-beginning", "-n", 4)
    rest = run("consume", topic, "--group", group, "-n", 6)
    assert sorted((first + rest).split()) == [str(value) for value in range(10)]


def test_groups_are_listed_and_described(run: Shell, topic: str) -> None:
    group = f"g-{topic}"
    run("consume", topic, "--group", group, "--from-beginning", "-n", 10)
    assert group in run("group", "list")
    [listed] = [one for one in json.loads(run("group", "list", "--json")) if one["group"] == group]
    assert listed == {"group": group, "kind": "consumer", "state": "Empty"}
    shown = run("group", "describe", group)
    assert f"group {group}: Empty, consumer, assignor uniform" in shown
    assert "no members, lag 0" in shown
    [described] = json.loads(run("group", "describe", group, "--json"))
    assert [(row["committed"], row["end"], row["lag"]) for row in described["partitions"]] == [(5, 5, 0)] * 2


def test_who_reads_is_shown_while_it_reads(run: Shell, cluster: Cluster, topic: str) -> None:
    group = f"g-{topic}"
    with cluster.consumer(topic, group=group, client_id="till-7") as consumer:
        while not consumer.poll(1.0):
            pass
        consumer.commit()
        shown = run("group", "describe", group)
        assert "Stable" in shown
        assert "till-7" in shown
        run("group", "reset", group, "--to", "earliest", code=1)
        assert "member" in run.said
        run("group", "delete", group, code=1)
        assert "member" in run.said


def test_members_of_the_classic_protocol_are_told_apart_with_what_they_read(
    run: Shell, cluster: Cluster, topic: str
) -> None:
    group = f"g-{topic}"
    settings = {"bootstrap.servers": cluster.kafka, "group.id": group, "auto.offset.reset": "earliest"}
    settings |= {"enable.auto.commit": False, "heartbeat.interval.ms": 100}
    consumers = [confluent_kafka.Consumer(settings) for _ in range(2)]
    try:
        for consumer in consumers:
            consumer.subscribe([topic])
        deadline = time.monotonic() + 30
        while [len(consumer.assignment()) for consumer in consumers] != [1, 1]:
            assert time.monotonic() < deadline, "both have one partition in time"
            for consumer in consumers:
                consumer.poll(0.1)
        shown = run("group", "describe", group).splitlines()
        assert shown[0].endswith(", 2 members, lag -"), "nothing is committed, so the lag is not known"
        members = [line.split() for line in shown[2:4]]
        assert [member[-1] for member in members] == ["1", "1"]
        names = {member[0] for member in members}
        assert len(names) == 2 and all(name.startswith("rdkafka-") for name in names)
        assert {line.split()[-1] for line in shown[5:7]} == names
        [described] = json.loads(run("group", "describe", group, "--json"))
        assert described["lag"] is None
        assert [member["topics"] for member in described["members"]] == [[topic], [topic]]
        consumers[0].commit(offsets=[confluent_kafka.TopicPartition(topic, 0, 2)], asynchronous=False)
        assert "lag 3, one partition without a committed offset" in run("group", "describe", group)
    finally:
        for consumer in consumers:
            consumer.close()


def test_a_group_goes_on_from_where_it_is_told(run: Shell, topic: str) -> None:
    group = f"g-{topic}"
    run("consume", topic, "--group", group, "--from-beginning", "-n", 10)
    planned = json.loads(run("group", "reset", group, "--to", "earliest", "--dry-run", "--json"))
    assert [(row["before"], row["after"]) for row in planned] == [(5, 0), (5, 0)]
    assert "nothing was changed" in run("group", "reset", group, "--to", "3", "--dry-run")
    run("group", "reset", group, "--to", "3", "--topic", f"{topic}:1")
    assert run("consume", topic, "--group", group, "-n", 2).split() == ["7", "9"]
    run("group", "reset", group, "--to", "1h")
    assert len(run("consume", topic, "--group", group, "-n", 10).split()) == 10


def test_offsets_and_groups_are_forgotten(run: Shell, topic: str) -> None:
    group = f"g-{topic}"
    run("consume", topic, "--group", group, "--from-beginning", "-n", 10)
    run("group", "delete", group, "--topic", f"{topic}:0")
    [described] = json.loads(run("group", "describe", group, "--json"))
    assert [row["partition"] for row in described["partitions"]] == [1]
    assert run("group", "delete", group) == f"deleted group {group}\n"
    assert group not in run("group", "list")


@pytest.mark.parametrize(
    ("words", "code", "sentence"),
    [
        (("group", "describe", "nobody"), 1, "there is no group nobody"),
        (("group", "delete", "nobody"), 1, "there is no group nobody"),
        (("group", "reset", "nobody", "--to", "earliest"), 1, "group nobody has committed nothing"),
        (("group", "reset", "nobody", "--to", "earliest", "--topic", "nowhere"), 1, "there is no topic nowhere"),
        (("group", "reset", "nobody", "--to", "soon"), 2, "--to takes earliest, latest"),
        (("group", "reset", "nobody", "--to", "1", "--topic", "t:x"), 2, "--topic takes TOPIC or TOPIC:PARTITION"),
        (("consume", "t", "--group", "g", "--partition", "0"), 2, "--partition cannot be used with --group"),
        (("consume", "nowhere", "--group", "g", "--timeout", "5"), 1, "there is no topic nowhere"),
    ],
)
def test_what_cannot_be_is_one_sentence(run: Shell, words: tuple[str, ...], code: int, sentence: str) -> None:
    run(*words, code=code)
    assert sentence in run.said


@many_descriptors
def test_a_partition_without_a_leader_has_an_unknown_lag(run: Shell) -> None:
    with Cluster(brokers=3, isolation="thread") as own, own.admin() as admin:
        admin.create_topic("t", 3, 1, {"min.insync.replicas": "1"})
        admin.set_group_offsets("g", {("t", index): 0 for index in range(3)})
        own.kill(own.leader("t", 0))
        deadline = time.monotonic() + 60
        while own.leader("t", 0) != -1:
            assert time.monotonic() < deadline, "the controller fences the dead broker"
        shown = run("group", "describe", "g", "--bootstrap", own.bootstrap).splitlines()
    assert shown[0].endswith("lag 0, one partition without a leader")
    assert shown[2].split() == ["t", "0", "0", "-", "-", "-"]
