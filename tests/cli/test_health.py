"""`health`, the sizes of topics, and logs in JSON."""

import json
import signal
from datetime import UTC, datetime, timedelta

import pytest

from barnabas import Cluster
from barnabas.cli.main import main
from barnabas.cli.topic_sizes import size_text
from barnabas.cluster import catalogue
from barnabas.cluster.config.addresses import Endpoint, free_ports
from barnabas.cluster.config.loading import ConfigError, parse
from barnabas.cluster.monitoring.json_log import ERRORS, WARNINGS
from support.real_clusters import eventually, home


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
    kafka, metrics = (each.plain for each in free_ports([Endpoint("127.0.0.1", 0)] * 2))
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
