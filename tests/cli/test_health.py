"""`health`, the sizes of topics, and logs in JSON."""

import json
import shutil
import signal
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest
from cryptography import x509
from msgspec.structs import replace

from barnabas import Cluster
from barnabas.actors.errors import ErrorCode
from barnabas.actors.events.controller import NodeInTrouble, NodeRecovered
from barnabas.actors.messages.admin import ControllersProbed
from barnabas.actors.messages.describe_cluster import (
    PartitionDescription,
    TopicDescription,
)
from barnabas.actors.messages.troubles import Trouble
from barnabas.cli import health
from barnabas.cli.main import main
from barnabas.cli.topic_sizes import size_text
from barnabas.client.errors import NotAuthorized
from barnabas.cluster import catalogue
from barnabas.cluster.config.loading import ConfigError, local, parse
from barnabas.cluster.monitoring.json_log import ERRORS, WARNINGS, level_of
from support.certificates import Authority
from support.real_clusters import eventually, home, own_ports


@pytest.fixture
def ask(capsys):
    def run(cluster, *words):
        code = main([*words, "--data", str(cluster.directory)])
        return code, capsys.readouterr().out.strip()

    return run


@pytest.mark.long
def test_health_follows_the_failures_of_a_cluster(ask):
    with Cluster(brokers=3, metrics=True, topics=["t:2"]) as cluster:
        cluster.await_isr("t")
        assert ask(cluster, "health") == (0, "healthy: 3 of 3 brokers serving, 2 partitions writable")
        cluster.kill(3)
        assert ask(cluster, "health", "--wait", "20", "--json")[0] == 0
        assert ask(cluster, "health")[1].endswith("2 partitions writable, 2 under-replicated")
        assert ask(cluster, "health", "--node", "1") == (0, "healthy: node 1 is ready")
        assert ask(cluster, "health", "--node", "3")[0] == 1
        cluster.kill(2)
        assert ask(cluster, "health", "--timeout", "0.5")[0] == 1  # before any broker has noticed it
        assert eventually(lambda: "node 1 is not ready" in ask(cluster, "health", "--node", "1")[1])
        cluster.restart(2)
        assert ask(cluster, "health", "--wait", "30")[0] == 0
        cluster.create_topic("strict", replication=2, configs={"min.insync.replicas": "2"})
        cluster.restart(3)
        assert ask(cluster, "health", "--node", "3", "--wait", "30")[0] == 0
        cluster.kill(2)
        assert eventually(lambda: ask(cluster, "health") == (1, "unhealthy: too few replicas in sync for strict-0"))


def test_an_expired_certificate_of_a_listener_is_unhealthy_until_it_is_replaced(ask, tmp_path):
    authority, file = Authority(tmp_path), tmp_path / "cluster.toml"
    expired = authority.server(days=-1)
    file.write_text(
        '[[node]]\nid = 1\nactors = ["controller", "broker"]\n[[node.listener]]\nname = "OUTSIDE"\nprotocol = "SSL"\n'
        f'certificate = "{expired.certificate}"\nkey = "{expired.key}"\n'
    )
    ends = x509.load_pem_x509_certificate(Path(expired.certificate).read_bytes()).not_valid_after_utc
    with Cluster(config=file) as cluster:
        code, line = ask(cluster, "health")
        assert code == 1
        assert line.startswith(f"unhealthy: the certificate of listener OUTSIDE at node 1 expired at {ends:%FT%T}")
        for new, old in zip(authority.server(), expired, strict=True):
            shutil.copy(new, old)
        assert ask(cluster, "health", "--wait", "20")[0] == 0


class Answers:
    """An admin of a cluster whose brokers all answer."""

    def __init__(self, cluster, full, hung=()):
        self.probe_disk = lambda broker, timeout: broker not in hung
        self.probe_controllers = lambda broker, wait, timeout: None
        self.invalid_certificates = lambda broker, timeout: []
        self.describe_cluster = lambda timeout: cluster
        self.usable_bytes = lambda broker, timeout: int(broker not in full)
        self.list_offsets = lambda partitions, timeout: {}
        defaults = {"default.replication.factor": "3", **TWO}
        self.describe_broker_configs = lambda timeout: [SimpleNamespace(name=n, value=v) for n, v in defaults.items()]


@pytest.fixture(scope="module")
def described():
    """A real description with four brokers and no topic."""
    with Cluster(brokers=1, isolation="thread") as cluster, cluster.admin() as admin:
        found = admin.describe_cluster()
    return replace(found, brokers=[replace(found.brokers[0], broker=number) for number in (1, 2, 3, 4)])


TWO = {"min.insync.replicas": "2"}


@pytest.mark.parametrize(
    ("configs", "isr", "adding", "full", "line"),
    [
        (TWO, [1, 2, 3], [], {1}, "unhealthy: the disk of broker 1 is full"),
        (TWO, [1, 2, 3], [], {2, 3}, "unhealthy: the disk of broker 2 is full"),
        (TWO, [1, 2], [], {2}, "unhealthy: the disk of broker 2 is full"),
        (TWO, [], [], {1, 2, 3, 4}, "unhealthy: the disk of broker 1 is full"),
        (TWO, [1, 2, 3], [], {3}, "1 partition writable; the disk of broker 3 is full"),
        (TWO, [1, 2, 3], [], {4}, "1 partition writable; the disk of broker 4 is full"),
        (TWO, [1], [2, 3], (), "1 partition writable"),  # a move from one replica to three
        ({}, [1, 2, 3], [], (), "1 partition writable"),
        ({}, [1], [], (), "unhealthy: replicas are missing, and only a user with DESCRIBE_CONFIGS sees whether"),
    ],
)
def test_health_says_whether_writes_work(described, monkeypatch, capsys, configs, isr, adding, full, line):
    partition = PartitionDescription(0, [1, 2, 3], isr, [], 1, 0, 0, adding=adding)
    cluster = replace(described, topics=[TopicDescription(bytes(16), "t", configs, [partition])] if isr else [])
    monkeypatch.setattr(health, "admin_of", lambda _: nullcontext(Answers(cluster, full)))
    assert main(["health"]) == line.startswith("unhealthy")
    assert line in capsys.readouterr().out


@pytest.mark.parametrize(
    ("isr", "hung", "line"),
    [
        ([1, 2, 3], {1}, "unhealthy: broker 1 does not flush within 2 s"),
        ([1, 2], {2}, "unhealthy: the disk of node 2 hangs or is slow since 1970-01-01T00:00:01.000Z"),
        ([1, 3], {2}, "1 under-replicated; the disk of node 2 hangs or is slow since 1970"),
        ([1], {2}, "unhealthy: too few replicas in sync for t-0; the disk of node 2 hangs"),
    ],
)
def test_health_names_a_disk_that_hangs(described, monkeypatch, capsys, isr, hung, line):
    topic = TopicDescription(bytes(16), "t", TWO, [PartitionDescription(0, [1, 2, 3], isr, [], 1, 0, 0)])
    cluster = replace(described, topics=[topic], troubles=[Trouble(2, "disk", 1_000)])
    monkeypatch.setattr(health, "admin_of", lambda _: nullcontext(Answers(cluster, (), hung)))
    assert main(["health"]) == line.startswith("unhealthy")
    assert line in capsys.readouterr().out


@pytest.mark.parametrize(
    ("voters", "line"),
    [
        (([5, 6], [], [7]), "healthy: 4 of 4 brokers serving, 0 partitions writable"),
        (
            ([5, 6], [7], []),
            "0 partitions writable; controller 7 has no leader, or does not flush or reply in 2 s",
        ),
        (
            ([5], [6], [7]),
            "unhealthy: no majority of the controllers can write; "
            "controller 6 has no leader, or does not flush or reply in 2 s; controller 7 is down",
        ),
    ],
)
def test_health_needs_a_majority_of_controllers_that_flush(described, monkeypatch, capsys, voters, line):
    answers = Answers(described, ())
    # The other brokers run an earlier release.
    answers.probe_controllers = lambda broker, wait, timeout: ControllersProbed(*voters) if broker == 3 else None
    monkeypatch.setattr(health, "admin_of", lambda _: nullcontext(answers))
    assert main(["health"]) == line.startswith("unhealthy")
    assert capsys.readouterr().out.endswith(line + "\n")


@pytest.mark.parametrize("cut_off", [{1}, {1, 2, 3, 4}])
def test_health_asks_a_second_broker_if_the_first_reaches_too_few_controllers(described, monkeypatch, cut_off):
    answers, asked = Answers(described, ()), []

    def probe(broker, wait, timeout):
        asked.append(broker)
        return ControllersProbed([5], [6, 7], []) if broker in cut_off else ControllersProbed([5, 6, 7], [], [])

    answers.probe_controllers = probe
    monkeypatch.setattr(health, "admin_of", lambda _: nullcontext(answers))
    assert (main(["health"]), asked) == (2 in cut_off, [1, 2])


@pytest.mark.parametrize(
    ("known", "serving", "hung", "line"),
    [
        (1, 1, (), "unhealthy: a new topic needs 3 brokers, and the cluster knows 1"),
        (3, 1, (), "unhealthy: a new topic needs 2 brokers for a write, and has 1"),
        (3, 2, {2}, "unhealthy: a new topic needs 2 brokers for a write, and has 1; broker 2 does not flush"),
        (3, 2, (), "healthy: 2 of 3 brokers serving"),
    ],
)
def test_a_cluster_without_topics_is_healthy_if_a_new_one_would_take_writes(
    described, monkeypatch, capsys, known, serving, hung, line
):
    brokers = [replace(each, fenced=each.broker > serving) for each in described.brokers[:known]]
    answers = Answers(replace(described, brokers=brokers), (), hung)
    monkeypatch.setattr(health, "admin_of", lambda _: nullcontext(answers))
    assert main(["health"]) == line.startswith("unhealthy")
    assert capsys.readouterr().out.startswith(line)


@pytest.mark.parametrize(
    ("serving", "enough", "line"),
    [
        (4, False, "healthy: 4 of 4"),
        (3, True, "healthy: 3 of 4"),
        (3, False, "unhealthy: brokers are missing, and only a user with DESCRIBE_CONFIGS sees"),
    ],
)
def test_a_user_who_may_not_see_the_defaults_relies_on_the_broker(
    described, monkeypatch, capsys, serving, enough, line
):
    def refuse(timeout):
        raise NotAuthorized("no ACL allows it", ErrorCode.CLUSTER_AUTHORIZATION_FAILED)

    brokers = [replace(each, fenced=each.broker > serving) for each in described.brokers]
    answers = Answers(replace(described, brokers=brokers, takes_new_topic=enough), ())
    answers.describe_broker_configs = refuse
    monkeypatch.setattr(health, "admin_of", lambda _: nullcontext(answers))
    assert main(["health"]) == line.startswith("unhealthy")
    assert capsys.readouterr().out.startswith(line)


def test_a_broker_says_whether_enough_brokers_serve_for_a_new_topic():
    with Cluster(brokers=3, isolation="thread") as cluster:
        cluster.kill(3)
        with cluster.admin() as admin:
            assert eventually(lambda: admin.describe_cluster().brokers[2].fenced)
            assert admin.describe_cluster().takes_new_topic
            admin.alter_broker_configs(configs={"min.insync.replicas": "3"})
            assert eventually(lambda: not admin.describe_cluster().takes_new_topic)


def test_a_new_cluster_of_one_node_is_healthy(ask):
    with Cluster(brokers=1) as cluster:
        assert ask(cluster, "health") == (0, "healthy: 1 of 1 broker serving, 0 partitions writable")


def test_another_program_at_the_port_is_not_a_ready_node(tmp_path, ask):
    with Cluster(brokers=1, metrics=True, isolation="thread", data=tmp_path) as cluster:
        port = int(cluster.metrics[1].rpartition(":")[2])
    with socket.create_server(("127.0.0.1", port)) as other, ThreadPoolExecutor(1) as pool:
        asked = pool.submit(ask, SimpleNamespace(directory=tmp_path), "health", "--node", "1", "--timeout", "30")
        with other.accept()[0] as client:
            client.recv(1_000)
            client.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n<html>")
            assert asked.result() == (1, f"unhealthy: another program answers at 127.0.0.1:{port}, the port of node 1")


def test_data_that_is_pinned_to_level_1_gets_no_metrics(tmp_path):
    with Cluster(config=local(1).with_level(1), isolation="thread", data=tmp_path):
        pass
    with (
        pytest.raises(ConfigError, match=r"0\.2\.0 cannot read"),
        Cluster(1, metrics=True, isolation="thread", data=tmp_path),
    ):
        pass
    assert "metrics" not in json.loads((tmp_path / "cluster.json").read_text("utf-8"))["config"]["node"][0]


@pytest.mark.long
def test_commands_name_the_ports_for_metrics_that_are_served(tmp_path):
    with home(tmp_path) as place:
        nodes = "".join(f'[[node]]\nid = {number}\nmetrics = "127.0.0.1:0"\n' for number in (1, 2))
        [taken] = own_ports(1)
        (tmp_path / "c.toml").write_text(f'{nodes}[[node]]\nid = 3\nmetrics = "{taken.plain}"\n', "utf-8")
        assert f"http://{taken.plain}/metrics" in place.barnabas("up", tmp_path / "c.toml", "--detach").out
        added = place.barnabas("broker", "add").out
        assert f"its metrics at {json.loads(place.barnabas('ps', '--json').out)[3]['metrics']}/metrics" in added
        place.barnabas("down")
        with socket.create_server(("127.0.0.1", taken.port)):
            again = place.barnabas("up", "--detach").out
            place.barnabas("down")
        assert "metrics: http" in again and taken.plain not in again


def test_topics_show_offsets_sizes_and_rates(ask):
    with Cluster(brokers=1, topics=["t:2"]) as cluster, cluster.producer() as producer, cluster.admin() as admin:
        producer.send("t", "old", partition=1, timestamp=datetime.now(UTC) - timedelta(hours=1)).result()
        assert [producer.send("t", "new", partition=1) for _ in range(30)][-1].result()
        [size] = [log.size for log in admin.describe_logs(1) if log.size]
        [described] = json.loads(ask(cluster, "topic", "describe", "--json")[1])
        shown = [[each[key] for key in ("start", "end", "size", "records_per_s")] for each in described["partitions"]]
        assert shown == [[0, 0, 0, 0], [0, 31, size, 0.5]]
        listed = ask(cluster, "topic", "list", "--long")[1].splitlines()[1].split()
        assert listed == ["t", "2", "1", "31", str(size), "B", "0.50"]
        assert ask(cluster, "health")[0] == 0
        assert ask(cluster, "health", "--node", "1")[0] == 2  # it has no port for metrics


@pytest.mark.parametrize(("size", "text"), [(0, "0 B"), (1023, "1023 B"), (1024, "1.0 KiB"), (3 << 49, "1536.0 TiB")])
def test_a_size_has_its_unit(size, text):
    assert size_text(size) == text


def test_a_container_writes_json_lines_and_serves_metrics(tmp_path):
    kafka, metrics = (each.plain for each in own_ports(2))
    with home(tmp_path) as place:
        place.env |= {
            "KAFKA_LISTENERS": f"PLAINTEXT://{kafka}",
            "KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://{kafka}",
            "BARNABAS_METRICS": metrics,
            "KAFKA_NUM_IO_THREADS": "3",
        }
        with place.begin(["-m", "barnabas", "container", "--log-format", "json"]) as node:
            try:
                assert place.barnabas("health", "--node", 1, "--wait", 30).out == "healthy: node 1 is ready\n"
                assert place.barnabas("topic", "create", "orders").code == 0
            finally:
                node.send_signal(signal.SIGTERM)
            lines = [json.loads(line) for line in node.communicate(timeout=30)[1].splitlines()]
    assert [line["level"] for line in lines[:2]] == ["warning", "info"]
    [created] = [line for line in lines if line.get("event") == "TopicCreatedEvent"]
    assert (created["level"], created["node"], created["fields"]["name"]) == ("info", 1, "orders")


def test_a_node_in_trouble_is_a_warning_and_its_recovery_is_not():
    assert level_of(NodeInTrouble(node=1, kind="disk", since=0, cause="")) == "warning"
    assert level_of(NodeRecovered(node=1, cause="")) == "info"


def test_the_events_with_a_level_exist():
    assert {kind.__name__ for kind in catalogue.events()} >= ERRORS | WARNINGS


@pytest.mark.parametrize(
    ("cluster", "node", "sentence"),
    [
        ("", 'metrics = "9644"', 'expected "HOST:PORT"'),
        ("", 'metrics = "0.0.0.0:9644"', "other machines may reach"),
        ("", 'metrics = "127.0.0.1:9092"\nkafka = "127.0.0.1:9092"', "expected a different port"),
        ("level = 1", 'metrics = "127.0.0.1:0"', "release 0.2.0 cannot read"),
        ("", '[[node]]\nid = 2\nactors = ["producer"]\nmetrics = "127.0.0.1:0"', "given to a producer"),
    ],
)
def test_a_wrong_address_for_metrics_is_refused(cluster, node, sentence):
    with pytest.raises(ConfigError, match=sentence):
        parse(f"[cluster]\n{cluster}\n[[node]]\nid = 1\n{node}\n", "cluster.toml")
