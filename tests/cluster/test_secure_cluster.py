"""A secure cluster of three nodes, with native clients that have access files."""

import asyncio
import itertools
from dataclasses import replace

import psutil
import pytest

from barnabas import Admin, AsyncAdmin, AsyncConsumer, AsyncProducer, Cluster, Consumer, Producer
from barnabas.client import Access
from barnabas.client.errors import BarnabasError, NoBrokers
from barnabas.client.observer import Observer
from barnabas.client.tracer import Tracer
from barnabas.cluster.access_files import export_access
from barnabas.cluster.config.loading import parse
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.cluster.directory.secret_files import SecretFiles
from barnabas.transport.zmq_sockets.curve import CurveKeys
from support.limits import many_descriptors
from support.real_clusters import eventually

pytestmark = many_descriptors

NUMBERS = itertools.count()


@pytest.fixture(scope="module")
def cluster():
    with Cluster(secure=True, topics={"orders": 3}) as running:
        yield running


@pytest.fixture
def file(cluster, tmp_path):
    export_access(cluster.access, "admin", tmp_path / "admin.access")
    return tmp_path / "admin.access"


def new_topic(cluster):
    cluster.create_topic(name := f"topic-{next(NUMBERS)}", 3)
    return name


def read(consumer, count):
    values = []
    assert eventually(lambda: values.extend(record.value for record in consumer.poll(0.1)) or len(values) >= count, 30)
    return sorted(values)


def users(cluster):
    with cluster.admin() as admin:
        return {user.name: sorted(user.mechanisms) for user in admin.list_users()}


def test_the_first_user_and_the_topics_exist_when_the_start_returns(cluster):
    assert users(cluster)["admin"] == ["SCRAM-SHA-256", "SCRAM-SHA-512"]
    assert len(cluster.leaders("orders")) == 3


def test_every_kind_of_client_works_with_an_access_file(cluster, file, monkeypatch):
    topic = new_topic(cluster)

    async def with_asyncio():
        async with AsyncAdmin() as admin, AsyncProducer() as producer, AsyncConsumer(topics=topic) as consumer:
            assert topic in await admin.list_topics()
            await (await producer.send(topic, "one"))
            assert [record.value for record in await consumer.poll(20)] == [b"one"]

    with Tracer(access=file) as tracer, Observer(access=str(file)) as observer:
        tracer.trace("orders")
        assert observer.facts(20)
    monkeypatch.setenv("BARNABAS_ACCESS", str(file))
    asyncio.run(with_asyncio())
    with Consumer(cluster.bootstrap, topic, group="readers") as consumer:
        assert read(consumer, 1) == [b"one"]
    assert file.stat().st_mode & 0o777 == 0o600


def test_a_key_acts_as_its_user_until_it_is_revoked(cluster, tmp_path):
    with cluster.admin() as owner:
        owner.create_user("alice", "a password")
        export_access(cluster.access, "alice", tmp_path / "alice")
        with Admin(access=tmp_path / "alice") as alice:
            assert alice.list_topics() == []
        owner.revoke_user_keys("alice")
    assert eventually(lambda: "was deleted" in refusal(Access.read(tmp_path / "alice")))
    events = [path.read_text() for path in cluster.directory.glob("node-*/events.jsonl")]
    assert any("no user has its key" in text for text in events)


def refusal(access):
    try:
        with Admin(replace(access, impatient=True)) as admin:
            admin.list_topics()
    except BarnabasError as error:
        return str(error)
    return ""


def test_a_client_without_an_access_file_is_told_so(cluster):
    with Admin(cluster.bootstrap) as admin:
        assert eventually(lambda: admin._runtime._leadership.why_silent, 30), "a node has refused the client"
        with pytest.raises(NoBrokers, match="has no access file"):
            admin.list_topics(timeout=0.1)


@pytest.mark.long
def test_wrong_keys_and_wrong_ports_have_their_sentences(cluster):
    assert "with another key" in refusal(Access(cluster.bootstrap, CurveKeys.new()))
    assert "port for Kafka clients" in refusal(replace(cluster.access, bootstrap=cluster.kafka))
    with Cluster(1, isolation="thread") as other:
        assert "is not secure" in refusal(replace(cluster.access, bootstrap=other.bootstrap))


def test_an_export_that_fails_leaves_no_file_and_replaces_none(cluster, file):
    with pytest.raises(BarnabasError, match="no user"):
        export_access(cluster.access, "nobody", file.with_name("other"))
    with pytest.raises(ClusterRefused, match="exists already"):
        export_access(cluster.access, "admin", file)
    assert list(file.parent.iterdir()) == [file]


def test_no_secret_is_outside_the_secret_files(cluster, file):
    files = SecretFiles(cluster.directory)
    secrets = [files.password.read_text().strip(), cluster.access.keys.secret, Access.read(file).keys.secret]
    secrets += [path.read_text().splitlines()[2] for path in (files.server, files.authority_key)]
    texts = [path.read_bytes() for path in files.data.rglob("*") if path.is_file() and path.parent != files.directory]
    for node in cluster.nodes:
        process = psutil.Process(cluster.process(node).pid)
        texts.append(repr((process.cmdline(), process.environ())).encode())
    assert any(b"admin" in text for text in texts)
    assert not [secret for secret in secrets if any(secret.encode() in text for text in texts)]


@pytest.mark.long
def test_a_producer_and_a_group_outlive_a_leader_and_the_controller(cluster, file):
    topic, sent = new_topic(cluster), []
    with Producer(access=file) as producer, Consumer(topics=topic, group="survivors", access=file) as consumer:
        for choose in (lambda: min(set(cluster.leaders(topic)) - {cluster.controller()}), cluster.controller):
            futures = []
            for killing in (False, True):
                if killing:
                    cluster.kill(victim := choose())
                for partition in range(3):
                    sent.append(b"%02d" % len(sent))
                    futures.append(producer.send(topic, sent[-1], partition=partition))
            for future in futures:
                future.result(30)
            assert read(consumer, 6) == sent[-6:]
            consumer.commit()
            cluster.restart(victim)
            cluster.await_isr(topic)


@pytest.mark.long
def test_a_cluster_becomes_secure_with_its_data_and_stays_so(tmp_path):
    options = {"brokers": 1, "data": tmp_path, "isolation": "thread"}
    with Cluster(**options, topics=["kept"]) as cluster, cluster.producer() as producer:
        producer.send("kept", "old").result(20)
    with Cluster(**options, secure=True) as cluster, cluster.admin() as admin:
        admin.delete_user("admin")
    with Cluster(**options) as cluster, cluster.consumer("kept") as consumer:
        assert cluster.access.keys is not None
        assert read(consumer, 1) == [b"old"]
        assert users(cluster) == {}
    with Cluster(**options, secure=False) as cluster, Consumer(cluster.bootstrap, "kept") as consumer:
        assert read(consumer, 1) == [b"old"]


@pytest.mark.long
def test_the_switch_warns_about_a_user_who_becomes_the_super_user(tmp_path):
    with Cluster(1, data=tmp_path, isolation="thread") as cluster, cluster.admin() as admin:
        admin.create_user("admin", "of the open cluster")
    with pytest.warns(RuntimeWarning, match="admin exists"), Cluster(1, data=tmp_path, isolation="thread", secure=True):
        pass


@pytest.mark.long
def test_proxied_links_time_control_snapshots_and_forks_work(tmp_path):
    with Cluster(secure=True, links="proxied", faults="allowed", isolation="thread", topics=["t"]) as cluster:
        export_access(cluster.access, "admin", tmp_path / "file")
        cluster.reset(1, 2)
        with cluster.producer() as producer:
            producer.send("t", "saved").result(20)
        cluster.advance(hours=1)
        with cluster.snapshot() as snapshot:
            cluster.restore(snapshot)
            with Cluster.fork(snapshot) as fork, Consumer(fork.bootstrap, "t", access=tmp_path / "file") as consumer:
                assert read(consumer, 1) == [b"saved"]


@pytest.mark.long
def test_a_fork_has_more_listeners_on_ports_of_its_own():
    listeners = [{"name": "MORE", "protocol": "SASL_SSL"}]
    with (
        Cluster(1, secure=True, listeners=listeners, isolation="thread") as cluster,
        cluster.snapshot() as snapshot,
        Cluster.fork(snapshot) as fork,
    ):
        assert fork.bootstrap_servers["MORE"] != cluster.bootstrap_servers["MORE"]


@pytest.mark.long
def test_workloads_and_the_registry_use_the_key_of_the_nodes():
    nodes = '[[node]]\nid = 1\n[[node]]\nid = 2\nactors = ["producer"]\n[[node]]\nid = 3\nactors = ["consumer"]\n'
    with Cluster(config=parse("[cluster]\nsecure = true\n" + nodes), registry=True) as cluster:
        assert eventually(lambda: [status.records > 0 for status in cluster.workloads().values()] == [True, True], 30)
        assert cluster.leaders("_schemas") == [1]
