"""Metrics and health checks of real nodes. `prometheus_client` parses the text."""

import json
import random
import re
import socket
import threading
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml
from confluent_kafka import Consumer as KafkaConsumer
from confluent_kafka import Producer as KafkaProducer
from confluent_kafka import TopicPartition
from cryptography.x509 import load_pem_x509_certificate
from prometheus_client.parser import text_string_to_metric_families

from barnabas import Cluster, Producer
from barnabas.cluster.monitoring import server
from barnabas.cluster.monitoring.families import SECTIONS
from barnabas.cluster.monitoring.text import Family, Page, labels
from barnabas.storage.disk.flush import System
from support.certificates import Authority
from support.limits import at_limit
from support.real_clusters import eventually

ROOT = Path(__file__).resolve().parents[3]
FAMILIES = {each.name: each for section in SECTIONS for each in vars(section).values() if isinstance(each, Family)}
OF_TOPIC = "kafka_server_brokertopicmetrics_{}_total".format


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=3, metrics=True) as running:
        yield running


def get(cluster, path, node=1, method="GET"):
    with closing(HTTPConnection(cluster.metrics[node].removeprefix("http://"), timeout=30)) as connection:
        connection.request(method, path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def parsed(text):
    samples = [sample for family in text_string_to_metric_families(text) for sample in family.samples]
    assert len({(each.name, *each.labels.items()) for each in samples}) == len(samples), "a series is repeated"
    return samples


def scrape(cluster, path="/metrics", nodes=None):
    """Return a function that adds up the samples with a name and some labels."""
    samples = [sample for node in nodes or cluster.alive() for sample in parsed(get(cluster, path, node)[1])]
    for sample in samples:
        family = FAMILIES.get(sample.name) or FAMILIES[sample.name.rpartition("_")[0]]
        assert ",".join(name for name in sample.labels if name != "le") == family.labels, sample

    def total(name, **wanted):
        found = [each.value for each in samples if each.name == name and wanted.items() <= each.labels.items()]
        return sum(found) if found else None

    return total


def test_any_text_in_a_label_comes_back_as_it_was():
    draw = random.Random(1)
    for _ in range(500):
        text = "".join(draw.choices(['"', "\\", "\n", "n", "{", "}", ",", "=", " ", "#", "é", "\r", "\0"], k=6))
        page = Page()
        page.add(FAMILIES["kafka_consumergroup_members"], True, labels(consumergroup=text))
        assert [(each.labels, each.value) for each in parsed(page.encode().decode())] == [({"consumergroup": text}, 1)]


def test_counters_agree_with_what_clients_have_sent(cluster):
    """confluent-kafka's requests with one batch take the short path."""
    cluster.create_topic("counted", configs={"max.message.bytes": "1000"})
    before = scrape(cluster)
    producer = KafkaProducer({"bootstrap.servers": cluster.kafka, "enable.idempotence": False, "retries": 0})
    for size in [10] * 7 + [2_000]:
        producer.produce("counted", bytes(size))
        assert producer.flush(20) == 0
    with cluster.producer() as native:
        native.send_many("counted", [(None, "v")] * 3)
    consumer = KafkaConsumer({"bootstrap.servers": cluster.kafka, "group.id": "g", "enable.auto.commit": False})
    consumer.assign([TopicPartition("counted", 0, 0)])
    assert len(consumer.consume(10, 20)) == 10
    consumer.close()
    after, of = scrape(cluster), {"topic": "counted"}
    size = scrape(cluster, nodes=[cluster.leader("counted", 0)])("kafka_log_log_size", **of)
    assert after(OF_TOPIC("messagesin"), **of) == 10
    assert after(OF_TOPIC("bytesin"), **of) == after(OF_TOPIC("bytesout"), **of) == size
    assert (after(OF_TOPIC("totalproducerequests"), **of), after(OF_TOPIC("failedproducerequests"), **of)) == (9, 1)
    assert after(OF_TOPIC("totalfetchrequests"), **of) >= 1 and after(OF_TOPIC("failedfetchrequests"), **of) == 0
    for name, wanted, count in (
        ("barnabas_request_seconds_count", {"api": "Produce"}, 8),
        ("barnabas_request_seconds_bucket", {"api": "Produce", "le": "+Inf"}, 8),
        ("kafka_network_requestmetrics_errors_total", {"request": "Produce", "error": "MESSAGE_TOO_LARGE"}, 1),
    ):
        assert after(name, **wanted) - (before(name, **wanted) or 0) == count, name
    assert after("barnabas_flush_seconds_count") > before("barnabas_flush_seconds_count")


def test_errors_inside_a_response_are_counted(cluster):
    name, wanted = "kafka_network_requestmetrics_errors_total", {"error": "INVALID_TOPIC_EXCEPTION"}
    assert scrape(cluster)(name, **wanted) is None
    assert KafkaProducer({"bootstrap.servers": cluster.kafka}).list_topics("no name!", 20).topics["no name!"].error
    assert scrape(cluster)(name, request="Metadata", **wanted) >= 1


def test_an_open_transaction_shows_and_its_batch_counts_once(cluster):
    cluster.create_topic("held")
    with Producer(cluster.access, transactional_id="t") as producer:
        with producer.transaction() as transaction:
            transaction.send("held", "v").result()
            now = scrape(cluster)
            assert now("barnabas_open_transactions") == now("kafka_cluster_partition_laststableoffsetlag") == 1
            assert now(OF_TOPIC("totalproducerequests"), topic="held") == 1
        assert eventually(lambda: scrape(cluster)("barnabas_open_transactions") == 0)


def test_the_cluster_has_offsets_and_lags_whatever_the_name_of_a_group(cluster):
    group = 'a "group"\nwith \\n'
    cluster.create_topic("lagging", partitions=2)
    with cluster.producer() as producer, cluster.admin() as admin:
        assert [producer.send("lagging", "v", partition=1) for _ in range(5)][-1].result()
        admin.delete_records("lagging", {1: 1})
        admin.set_group_offsets(group, {("lagging", 1): 2})
    now, of = scrape(cluster, "/metrics/cluster", [2]), {"topic": "lagging", "partition": "1"}
    assert (now("barnabas_cluster_metrics_complete"), now("kafka_brokers")) == (1, 3)
    assert [now(f"kafka_topic_partition_{end}_offset", **of) for end in ("oldest", "current")] == [1, 5]
    assert [now(f"kafka_consumergroup_{what}", consumergroup=group, **of) for what in ("current_offset", "lag")] == [
        2,
        3,
    ]
    assert now("kafka_consumergroup_members", consumergroup=group) == 0


def test_a_disk_on_which_the_broker_finds_no_room_has_no_free_bytes(monkeypatch):
    """That is also so without inodes, when the operating system still counts free blocks."""
    with Cluster(brokers=1, metrics=True, isolation="thread") as cluster:
        assert scrape(cluster)("barnabas_disk_free_bytes") > 0
        monkeypatch.setattr(System, "free", lambda *_: 0)
        assert eventually(lambda: scrape(cluster)("barnabas_disk_free_bytes") == 0)


def test_a_collection_that_got_no_thread_is_tried_again(monkeypatch):
    def refuse(**_):
        raise RuntimeError("can't start new thread")

    with Cluster(brokers=1, metrics=True, isolation="thread") as cluster:
        with monkeypatch.context() as patch:
            patch.setattr(server, "threading", SimpleNamespace(Thread=refuse))
            assert get(cluster, "/metrics/cluster")[0] == 500
        assert get(cluster, "/metrics/cluster")[0] == 200


@at_limit("server.MAX_WAITING")
def test_clients_that_wait_for_the_cluster_do_not_keep_probes_out(monkeypatch):
    request, go_on = b"GET /metrics/cluster HTTP/1.1\r\nHost: x\r\n\r\n", threading.Event()
    collect = server.MetricsServer._collect
    monkeypatch.setattr(server.MetricsServer, "_collect", lambda *given: go_on.wait(60) and collect(*given))
    with Cluster(brokers=1, metrics=True, isolation="thread") as cluster, ExitStack() as stack:
        stack.callback(go_on.set)
        host, port = cluster.metrics[1].removeprefix("http://").split(":")
        clients = []
        for _ in range(server.MAX_CONNECTIONS + 1):
            clients.append(stack.enter_context(socket.create_connection((host, int(port)), timeout=30)))
            clients[-1].sendall(request)
            assert get(cluster, "/health/live")[0] == 200
        assert clients[-1].recv(12) == b"HTTP/1.1 503"
        go_on.set()
        assert clients[0].recv(12) == b"HTTP/1.1 200"


def test_other_paths_and_methods_are_refused(cluster):
    assert get(cluster, "/health/live?probe") == (200, "live\n")
    assert (get(cluster, "/")[0], get(cluster, "/metrics", method="POST")[0]) == (404, 405)
    assert get(cluster, "/metrics", method="HEAD") == (200, "")


@at_limit("server.MAX_CONNECTIONS")
def test_bad_and_slow_clients_lose_only_their_own_connections(cluster):
    host, port = cluster.metrics[1].removeprefix("http://").split(":")
    draw, pid = random.Random(1), cluster.process(1).pid
    sent = [b"GET /metrics HTTP/1.1\r\nHost: x\r\nX: " + bytes(1 << 20).replace(b"\0", b"x"), b"GET /met", b""]
    sent += [b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n", b"GET /metrics HTTP/1.1\r\nContent-Length: 999999999\r\n\r\n"]
    with ExitStack() as stack:
        for _ in range(4 * server.MAX_CONNECTIONS):
            with suppress(OSError):
                client = stack.enter_context(socket.create_connection((host, int(port)), timeout=10))
                client.sendall(draw.choice([*sent, draw.randbytes(200)]))
        assert get(cluster, "/health/ready") == (200, "ready\n")
        assert scrape(cluster, nodes=[1])("process_open_fds") < 120 + server.MAX_CONNECTIONS
    assert cluster.process(1).pid == pid


@pytest.mark.long
def test_failures_show_and_clear():
    with Cluster(brokers=3, metrics=True, topics=["t:3", "single:3:1"]) as cluster:
        cluster.await_isr("t")
        active, before = cluster.controller(), scrape(cluster)
        assert before("kafka_controller_kafkacontroller_activecontrollercount") == 1
        first, second = (node for node in cluster.nodes if node != active)
        cluster.kill(first)
        assert eventually(lambda: scrape(cluster)("kafka_server_replicamanager_underreplicatedpartitions") == 3)
        now = scrape(cluster)
        assert now("kafka_controller_kafkacontroller_offlinepartitionscount") == 1
        assert now("kafka_controller_kafkacontroller_fencedbrokercount") == 1
        assert now("kafka_cluster_partition_atminisr", topic="t") == 3
        for name, more in (
            ("barnabas_partition_elections_total", 1),
            ("kafka_server_replicamanager_isrshrinks_total", 4),
        ):
            assert now(name) - before(name) == more, name
        whole = scrape(cluster, "/metrics/cluster", [active])
        assert (whole("barnabas_cluster_metrics_complete"), whole("kafka_brokers")) == (0, 2)
        cluster.kill(second)
        assert eventually(lambda: get(cluster, "/health/ready", active)[0] == 503)
        assert get(cluster, "/health/live", active)[0] == 200
        cluster.restart(first, second)
        assert eventually(lambda: scrape(cluster)("barnabas_ready") == 3)


@pytest.mark.long
def test_a_secure_cluster_counts_refused_logins_and_throttling():
    with Cluster(brokers=1, metrics=True, secure=True, topics=["t"]) as cluster:
        login = cluster.client_config("confluent-kafka")
        wrong = KafkaProducer(login | {"sasl.password": "wrong", "log_level": 0})
        assert eventually(
            lambda: wrong.poll(0) >= 0 and scrape(cluster)("barnabas_access_refusals_total", kind="login")
        )
        with cluster.admin() as admin:
            admin.alter_quota({"producer_byte_rate": 10_000}, user="admin")
        producer = KafkaProducer(login)
        producer.produce("t", bytes(20_000))
        assert producer.flush(20) == 0
        assert scrape(cluster)("barnabas_throttled_requests_total") == 1
        assert scrape(cluster, "/metrics/cluster")("kafka_topic_partition_current_offset", topic="t") == 1


def test_alerts_and_dashboard_use_metrics_that_exist_and_alerts_name_a_place_in_the_docs():
    [group] = yaml.safe_load((ROOT / "configs/monitoring/alerts.yml").read_text("utf-8"))["groups"]
    panels = json.loads((ROOT / "configs/monitoring/grafana-dashboard.json").read_text("utf-8"))["panels"]
    queries = [each["expr"] for each in (*group["rules"], *(target for panel in panels for target in panel["targets"]))]
    used = set(re.findall(r"\b(?:kafka|barnabas|process)_\w+", " ".join(queries)))
    assert len(used) > 20
    assert [
        name for name in used if name not in FAMILIES and re.sub("_(bucket|count)$", "", name) not in FAMILIES
    ] == []
    titles = re.findall(r"^## (.*)$", (ROOT / "docs/guides/troubleshooting.md").read_text("utf-8"), re.MULTILINE)
    places = {f"docs/guides/troubleshooting.md#{title.lower().replace(' ', '-')}" for title in titles}
    assert {rule["annotations"]["runbook"] for rule in group["rules"]} <= places


def test_a_node_reports_an_expired_certificate_and_shows_its_end(tmp_path):
    expired = Authority(tmp_path).server(days=-1)
    listener = {"name": "OLD", "protocol": "SSL", "certificate": expired.certificate, "key": expired.key}
    with Cluster(brokers=1, metrics=True, listeners=[listener]) as running:
        assert eventually(lambda: scrape(running)("barnabas_events_total", event="CertificateProblem") == 1)
        end = scrape(running)("barnabas_certificate_end_seconds", port="OLD")
        assert end == load_pem_x509_certificate(Path(expired.certificate).read_bytes()).not_valid_after_utc.timestamp()
