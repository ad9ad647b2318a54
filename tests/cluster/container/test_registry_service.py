"""A container that is only a schema registry: its variables, and its life beside a broker's container."""

import asyncio
import json
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from itertools import takewhile
from threading import Event, Semaphore

import pytest

from barnabas.cli.main import main
from barnabas.cluster.config.toml_files import ConfigError
from barnabas.cluster.container.container_data import is_only_a_registry
from barnabas.cluster.container.registry_environment import read_registry
from barnabas.cluster.container.registry_service import read_registry_alone
from barnabas.cluster.node import registry_alone
from support.certificates import Authority
from support.containers import containers
from support.real_clusters import own_ports
from support.registry import Refusal, Rest, record

JAAS = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="registry" password="{}";'


def variables(text="", **more):
    given = dict(word.split("=", 1) for word in f"KAFKASTORE_BOOTSTRAP_SERVERS=kafka:9092 {text}".split()) | more
    return {f"SCHEMA_REGISTRY_{name}": value for name, value in given.items()}


@pytest.mark.parametrize(
    ("more", "alone"),
    [
        ({"KAFKA_HOME": "/opt/kafka", "KAFKA_HEAP_OPTS": "-Xmx1G", "KAFKA_PORT": "tcp://10.0.0.1:9092"}, True),
        ({"KAFKA_CFG_LISTENERS": "PLAINTEXT://:9092"}, False),
        ({"KAFKA_CREATE_TOPICS": "orders"}, False),
        ({"SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS": "", "SCHEMA_REGISTRY_HOST_NAME": "r"}, False),
    ],
)
def test_a_container_is_only_a_registry_without_the_settings_and_the_data_of_a_broker(tmp_path, more, alone):
    assert is_only_a_registry(variables() | more, tmp_path) == alone
    (tmp_path / "cluster.json").touch()
    assert not is_only_a_registry(variables() | more, tmp_path)


def test_the_usual_variables_are_obeyed_or_named():
    listeners, store, cross_origin, _, harmless = read_registry_alone(
        variables("""
            KAFKASTORE_BOOTSTRAP_SERVERS=PLAINTEXT://a:1,PLAINTEXT_HOST://localhost:2,b:3 HOST_NAME=r DEBUG=true
            KAFKASTORE_CONNECTION_URL=zookeeper:2181 KAFKASTORE_TOPIC=schemas KAFKASTORE_TOPIC_REPLICATION_FACTOR=2
            LISTENERS=http://0.0.0.0:8085,http://r:8086 SCHEMA_COMPATIBILITY_LEVEL=full ACCESS_CONTROL_ALLOW_ORIGIN=*
        """)
    )
    assert (listeners, cross_origin.origins) == ([("*", 8085), ("r", 8086)], ("*",))
    assert (store.servers, store.topic, store.replication, store.level) == (("a:1", "b:3"), "schemas", 2, "FULL")
    assert harmless == [f"SCHEMA_REGISTRY_{name}" for name in ("DEBUG", "HOST_NAME", "KAFKASTORE_CONNECTION_URL")]


@pytest.mark.parametrize("read", [read_registry_alone, lambda given: read_registry(given, [])])
def test_a_start_names_all_refused_variables(read):
    refused = """
        LISTENERS=https://0.0.0.0:8081 KAFKASTORE_BOOTSTRAP_SERVERS=SSL://a:1 AUTHENTICATION_METHOD=BASIC
        SCHEMA_COMPATIBILITY_LEVEL=most KAFKASTORE_TOPIC=a/b RESOURCE_EXTENSION_CLASS=a.B LEADER_ELIGIBILITY=false
        KAFKASTORE_UPDATE_HANDLERS=a.B
    """
    with pytest.raises(ConfigError) as refusal:
        read(variables(refused))
    assert [name for name in variables(refused) if name not in str(refusal.value)] == []


@pytest.mark.parametrize(
    ("changes", "sentence"),
    [
        ("KAFKASTORE_BOOTSTRAP_SERVERS= KAFKASTORE_CONNECTION_URL=z:1", "does not find its brokers in ZooKeeper"),
        ("KAFKASTORE_SECURITY_PROTOCOL=SASL_PLAINTEXT KAFKASTORE_SASL_MECHANISM=GSSAPI", "expected one of PLAIN"),
        ("KAFKASTORE_SECURITY_PROTOCOL=SSL KAFKASTORE_SSL_TRUSTSTORE_LOCATION=/missing", "missing cannot be read"),
        ("KAFKASTORE_SECURITY_PROTOCOL=SSL OPTS=-Djavax.net.ssl.trustStore=/a", "has stores for Java"),
        ("KAFKASTORE_SECURITY_PROTOCOL=SASL_PLAINTEXT KAFKASTORE_SASL_JAAS_CONFIG=hidden", "cannot work"),
    ],
)
def test_a_way_to_the_brokers_that_cannot_work_is_refused(changes, sentence):
    with pytest.raises(ConfigError, match=sentence) as refusal:
        read_registry_alone(variables(changes))
    assert "hidden" not in str(refusal.value)


def test_only_an_empty_algorithm_turns_off_the_check_of_the_host_name(tmp_path):
    given = f"KAFKASTORE_SECURITY_PROTOCOL=SSL KAFKASTORE_SSL_TRUSTSTORE_LOCATION={Authority(tmp_path).ca}"
    for more, checks in (("", True), ("KAFKASTORE_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=", False)):
        assert read_registry_alone(variables(f"{given} {more}")).store.login.context.check_hostname == checks


@pytest.mark.parametrize(("servers", "told"), [("localhost:9092", True), ("kafka:9092", False), ("[::1]:1", False)])
def test_variables_that_once_started_a_broker_too_get_advice(tmp_path, monkeypatch, capsys, servers, told):
    monkeypatch.setenv("SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS", servers)
    monkeypatch.setattr(registry_alone, "serve_registry", lambda *_: asyncio.sleep(0))
    assert main(["container", "--data", str(tmp_path)]) == 0
    assert ("starts no broker" in capsys.readouterr().err) == told


def from_page(http, method, origin):
    with closing(HTTPConnection(http.plain, timeout=60)) as connection:
        connection.request(method, "/subjects", headers={"Origin": origin})
        answer = connection.getresponse()
        return answer.status, *(answer.getheader(f"Access-Control-Allow-{name}") for name in ("Origin", "Methods"))


@pytest.mark.long
def test_a_registry_waits_for_its_broker_logs_in_with_sasl_ssl_and_needs_no_directory(tmp_path):
    (kafka, http), authority = own_ports(2), Authority(tmp_path)
    rest = Rest(http.plain)

    def registry(password):
        return variables(
            f"""
            KAFKASTORE_BOOTSTRAP_SERVERS=SASL_SSL://localhost:{kafka.port} KAFKASTORE_SECURITY_PROTOCOL=SASL_SSL
            KAFKASTORE_SASL_MECHANISM=SCRAM-SHA-512 KAFKASTORE_SSL_TRUSTSTORE_LOCATION={authority.truststore("trust")}
            KAFKASTORE_SSL_TRUSTSTORE_PASSWORD=trust HOST_NAME=registry LISTENERS=http://{http.plain}
            ACCESS_CONTROL_ALLOW_ORIGIN=http://*.example ACCESS_CONTROL_ALLOW_METHODS=GET,PUT
            """,
            KAFKASTORE_SASL_JAAS_CONFIG=JAAS.format(password),
        )

    with containers(tmp_path) as start:
        first, wrong = start("first", **registry("right")), start("wrong", **registry("wrong"))
        first.await_line("refuses the connection")
        assert first.health().startswith("unhealthy: the registry does not answer")
        broker = start(
            "broker",
            f"KAFKA_LISTENERS=SASL_SSL://{kafka.plain} KAFKA_ADVERTISED_LISTENERS=SASL_SSL://localhost:{kafka.port}",
            f"KAFKA_SSL_KEYSTORE_LOCATION={authority.server().pkcs12('key')} KAFKA_SSL_KEYSTORE_PASSWORD=key",
            KAFKA_SASL_JAAS_CONFIG=JAAS.format("right"),
        )
        first.await_line("the registry serves")
        wrong.await_line("refuses the login")
        wrong.send_signal(signal.SIGTERM)
        assert (wrong.exit_code, first.health()) == (0, "healthy: the registry serves\n")
        assert [rest.register(name, record(name)) for name in "AB"] == [1, 2]
        assert [rest("DELETE", f"/subjects/B{query}") for query in ("", "?permanent=true")] == [[1], [1]]
        for method in ("OPTIONS", "GET"):
            assert from_page(http, method, "http://ui.example") == (200, "http://ui.example", "GET,PUT")
            assert from_page(http, method, "http://ui.test") == (403, None, None)
        first.kill()
        shutil.rmtree(first.data, ignore_errors=True)
        second = start("second", "BARNABAS_REGISTRY_LIKE=kafka", **registry("right"))
        second.await_line("the registry serves (subjects: 1, schemas: 1)")
        assert (rest.register("C", record("C")), rest.register("__EMPTY", '"int"')) == (3, Refusal(42208))
        broker.kill()
        assert rest("GET", "/schemas/ids/1")["schema"] == rest("GET", "/subjects/A/versions/1")["schema"]


@pytest.mark.long
def test_two_services_give_no_id_twice_while_one_is_paused_or_killed(tmp_path):
    kafka, *ports = own_ports(3)
    given, progress, over = {}, Semaphore(0), Event()

    def client(number):
        for count in takewhile(lambda _: not over.is_set(), range(100_000)):
            doc = f"{number}-{count}"
            for port in (ports[number % 2], ports[0]):
                try:
                    given[doc] = Rest(port.plain).register(f"s{count % 3}", record("R", doc=doc))
                    break
                except (OSError, HTTPException):
                    assert port != ports[0]
            progress.release()

    def await_progress(count):
        while progress.acquire(blocking=False):
            pass
        assert all(progress.acquire(timeout=60) for _ in range(count))

    with ThreadPoolExecutor(6) as pool, containers(tmp_path) as start:
        start("broker", f"KAFKA_LISTENERS=PLAINTEXT://{kafka.plain}").await_line("node 1 serves")
        servers = f"KAFKASTORE_BOOTSTRAP_SERVERS={kafka.plain}"
        services = [start(port.port, **variables(f"{servers} LISTENERS=http://{port.plain}")) for port in ports]
        for service in services:
            service.await_line("the registry serves")
        clients = [pool.submit(client, number) for number in range(6)]
        for number in (*(signal.SIGSTOP, signal.SIGCONT) * 4, signal.SIGKILL):
            await_progress(8)
            services[1].send_signal(number)
        await_progress(8)
        over.set()
        for done in clients:
            done.result(120)
        listed = Rest(ports[0].plain)("GET", "/schemas")
    assert not any(isinstance(answer, Refusal) for answer in given.values())
    assert len(set(given.values())) == len(listed) == len(given)
    assert {json.loads(one["schema"])["doc"]: one["id"] for one in listed} == given
