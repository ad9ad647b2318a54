"""The variables of Kafka's images are obeyed or refused, and the data lies where these images have it."""

import os
import shutil
import socket
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from barnabas.actors.metadata.broker_config_table import TABLE
from barnabas.cluster.config.addresses import parse_address
from barnabas.cluster.config.loading import ConfigError, local
from barnabas.cluster.config.settings import Topic
from barnabas.cluster.container.container_data import IMAGE_ROOT, mounted_properties, mounted_volume, prepare_broker
from barnabas.cluster.container.kafka_environment import read_service
from barnabas.cluster.directory.formatting import format_cluster
from barnabas.cluster.directory.layout import ClusterRefused, Listener
from support.real_clusters import own_ports

HOST = socket.gethostname()


def service(variables):
    """Read NAME=VALUE pairs. A name that begins with an underscore gets KAFKA before it."""
    pairs = (pair.split("=", 1) for pair in variables.split())
    return read_service({f"KAFKA{name}" if name[0] == "_" else name: value for name, value in pairs})


@pytest.mark.parametrize(
    ("variables", "listener"),
    [
        ("", "PLAINTEXT *:9092 localhost:9092"),
        ("_ADVERTISED_LISTENERS=a://kafka:29092,", "A *:29092 kafka:29092"),
        ("_ADVERTISED_LISTENERS=PLAINTEXT://h:29092", "PLAINTEXT *:29092 h:29092"),
        ("_CFG_ADVERTISED_LISTENERS=PLAINTEXT://h:29092", "PLAINTEXT *:9092 h:29092"),
        ("_LISTENERS=CONTROLLER://:1,A://0.0.0.0:2", f"A *:2 {HOST}:2"),
        ("_LISTENERS=A://[::]:2,B://:1 _CONTROL_PLANE_LISTENER_NAME=b", f"A *:2 {HOST}:2"),
        ("_LISTENERS=A://[::1]:2", "A [::1]:2 [::1]:2"),
        ("_LISTENERS=A://:1 _CFG_LISTENERS=B://b:2", "B b:2 b:2"),
        ("_ADVERTISED_HOST_NAME=kafka", "PLAINTEXT *:9092 kafka:9092"),
        ("_ADVERTISED_HOST_NAME=kafka _PORT=1", "PLAINTEXT *:1 kafka:1"),
        ("_ADVERTISED_PORT=2 _HOST_NAME=h _LISTENERS=", "PLAINTEXT h:9092 h:2"),
        ("_ADVERTISED_HOST_NAME=kafka _LISTENERS=PLAINTEXT://:1", "PLAINTEXT *:1 kafka:1"),
        ("_PORT=tcp://10.0.0.1:1", "PLAINTEXT *:9092 localhost:9092"),
    ],
)
def test_listeners(variables, listener):
    [(name, address, advertised)] = found = service(variables).listeners  # as release 0.2.0 allows
    assert found == (Listener(*listener.split()),) == (Listener(name, address, advertised),)


@pytest.mark.parametrize(
    ("variables", "node"),
    [
        ("", 1),
        ("_CFG_NODE_ID=0", 0),
        ("_BROKER_ID=2", 2),
        ("_BROKER_ID=-1 _ZOOKEEPER_CONNECT=z:1", 1),
        ("_BROKER_ID=0 _ZOOKEEPER_CONNECT=z:1,y:1", 0),
        ("_NODE_ID=2147483647 _BROKER_ID=1", 2147483647),
        ("_CONTROLLER_QUORUM_VOTERS=5@kafka:9093", 5),
    ],
)
def test_the_id_of_the_node(variables, node):
    assert [found.id for found in service(variables).config.nodes] == [node]


@pytest.mark.parametrize(
    ("variables", "sentence"),
    [
        ("_LISTENERS=localhost:9092", "KAFKA_LISTENERS has 'localhost:9092', expected NAME://HOST:PORT"),
        ("_LISTENERS=A://:1,a://:2", "twice"),
        ("_LISTENERS=A://:1 _ADVERTISED_LISTENERS=B://b:1", "has the listener B"),
        ("_LISTENERS=CONTROLLER://:1", "expected one for clients"),
        ("_ADVERTISED_HOST_NAME=a/b", "expected the name or the address"),
        ("_ADVERTISED_PORT=65536", "from 1 to 65535"),
        ("_NODE_ID=one", "expected a whole number"),
        ("_NUM_PARTITIONS=many", "expected a whole number"),
        ("_DEFAULT_REPLICATION_FACTOR=3", "^`default.replication.factor` is 3, expected at most 1"),
        ("_BROKER_SESSION_TIMEOUT_MS=500", "^`broker.session.timeout.ms` is 500, expected more than"),
        ("_LOG_DIRS=/a,/b", "names 2 directories"),
        ("_LOG_DIRS=/a _METADATA_LOG_DIR=/b", "names 2 directories"),
        ("CLUSTER_ID=é", "ASCII"),
        ("_CREATE_TOPICS=a:many", "expected NAME:PARTITIONS"),
        ("_CREATE_TOPICS=a:1:3", "KAFKA_CREATE_TOPICS cannot be used"),
        ("HOSTNAME_COMMAND=hostname", "does not run"),
        ("_LISTENERS=SSL://:1", "uses SSL"),
        ("_CFG_LISTENERS=A://:1 _CFG_LISTENER_SECURITY_PROTOCOL_MAP=A:SASL", "uses 'SASL', expected one of"),
        ("_CFG_SASL_KERBEROS_SERVICE_NAME=k", "KAFKA_CFG_SASL_KERBEROS_SERVICE_NAME cannot be used"),
        ("_LISTENER_NAME_SASL__SSL_PLAIN_SASL_JAAS_CONFIG=secret", "asks for encryption"),
        ("_LISTENER_NAME_A_MAX_CONNECTIONS=5", "cannot be used"),
        ("_SSL_KEYSTORE_FILENAME=secret", "asks for encryption"),
        ("_CLIENT_PASSWORDS=secret", "asks for encryption"),
        ("_TLS_TYPE=PEM", "asks for encryption"),
        ("_SECURITY_PROTOCOL=sasl_ssl", "asks for encryption"),
        ("_OPTS=-Djava.security.auth.login.config=/secret", "asks for encryption"),
        ("ALLOW_PLAINTEXT_LISTENER=no", "only PLAINTEXT"),
        ("_CFG_CONTROLLER_QUORUM_VOTERS=1@a:1 _CFG_NODE_ID=2", "several nodes"),
        ("_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:1,b:1", "several nodes"),
        ("_CFG_PROCESS_ROLES=broker", "several nodes"),
        ("_BROKER_ID=2 _ZOOKEEPER_CONNECT=z:1", "with the id 2 describes a cluster of several nodes"),
        ("_OFFSETS_TOPIC_REPLICATION_FACTOR=2 _CFG_ZOOKEEPER_CONNECT=z:1", "several nodes"),
    ],
)
def test_refusals(variables, sentence):
    with pytest.raises(ConfigError, match=sentence) as refusal:
        service(variables)
    assert "secret" not in str(refusal.value)


def test_every_config_has_a_variable_that_accepts_the_default_of_kafka():
    defaults = {
        f"KAFKA_CFG_{name.upper().replace('_', '__').replace('.', '_')}": row.kafka_default
        for name, row in TABLE.items()
        if row.kafka_default
    }
    assert read_service(defaults).ignored == []


def test_variables_without_an_effect_are_named():
    found = service("_HEAP_OPTS=-Xmx1g _TLS_CLIENT_AUTH=none _NUM_IO_THREADS=2 _BROKER_RACK=r _HOME=/ PATH=/ _SSL_X=")
    assert (found.ignored, found.harmless) == (["KAFKA_HEAP_OPTS", "KAFKA_TLS_CLIENT_AUTH"], ["KAFKA_NUM_IO_THREADS"])
    assert found.config.nodes[0].rack == "r"


def test_the_advertised_host_of_other_images_is_named():
    assert read_service({"ADVERTISED_HOST": "kafka", "ADVERTISED_PORT": ""}).ignored == ["ADVERTISED_HOST"]


def test_topics_to_create():
    listed = "a\n b:2:1:compact,delete --config=retention.ms=5\na:9:1\n"
    assert read_service({"KAFKA_CREATE_TOPICS": listed, "KAFKA_CREATE_TOPICS_SEPARATOR": "$'\n'"}).config.topics == (
        Topic("a"),
        Topic("b", 2, 1, {"cleanup.policy": "compact,delete", "retention.ms": "5"}),
    )


@given(st.lists(st.sampled_from(["A://", "b://h:1", ":", ":9092", "0", ",", "[::]", " ", "é"])).map("".join))
def test_any_text_is_refused_or_gives_addresses_for_clients(text):
    with suppress(ConfigError):
        for listener in read_service({"KAFKA_LISTENERS": text}).listeners:
            assert parse_address(listener.address).port and not parse_address(listener.advertised).is_wildcard


# --- Files and directories


@pytest.mark.parametrize("folder", ["mnt/shared/config", "opt/kafka/config"])
def test_variables_win_over_a_mounted_file(tmp_path, folder):
    path = tmp_path / folder / "server.properties"
    path.parent.mkdir(parents=True)
    path.write_text("# node.id=4 \\\nnode.id = 3\r\nnum.partitions: 2\nlisteners=A://\\:1,\\\n   B://:2\nother\n")
    environment = {IMAGE_ROOT: str(tmp_path), "KAFKA_NUM_PARTITIONS": "5"}
    found = read_service(environment, mounted_properties(environment))
    assert (found.config.nodes[0].id, found.config.topic_defaults.partitions) == (3, 5)
    assert [listener.address for listener in found.listeners] == ["*:1", "*:2"]


@pytest.mark.parametrize(
    ("mount", "data"),
    [("/bitnami", "/bitnami/kafka/data"), ("/var/lib/kafka/data",) * 2, ("/kafka", "/kafka/kafka-logs"), ("/", None)],
)
def test_only_the_image_uses_a_volume_at_a_usual_place(monkeypatch, mount, data):
    monkeypatch.setattr(os.path, "ismount", lambda path: str(path) == mount)
    assert (mounted_volume({IMAGE_ROOT: "/"}), mounted_volume({})) == (data, None)


def prepared(tmp_path, variables=""):
    """Return the cluster id, the node id, the node's directory, and what was said."""
    said = []
    formatted = prepare_broker(service(variables.replace("=/", f"={tmp_path}/")), tmp_path / "data", said.append)
    [node] = formatted.config.nodes
    return formatted.cluster_id, node.id, str(formatted.config.data_of(node).relative_to(tmp_path)), " ".join(said)


def test_data_of_a_release_that_ignored_the_variables_stays_in_use_until_it_is_moved(tmp_path):
    cluster = format_cluster(local(1, data=str(tmp_path / "data"))).cluster_id
    variables = "_NODE_ID=5 _LOG_DIRS=/volume CLUSTER_ID=other"
    *found, said = prepared(tmp_path, variables)
    assert found == [cluster, 1, "data/node-1"]
    assert "the data stays in" in said and "node keeps the id 1" in said and f"cluster keeps the id {cluster}" in said
    (tmp_path / "data/node-1").rename(tmp_path / "volume")
    assert prepared(tmp_path, variables)[:3] == (cluster, 1, "volume")


def test_either_volume_may_be_replaced(tmp_path):
    first = prepared(tmp_path, "_LOG_DIRS=/volume _NODE_ID=0")
    shutil.rmtree(tmp_path / "data")
    assert prepared(tmp_path, "_LOG_DIRS=/volume _NODE_ID=0") == first
    shutil.rmtree(tmp_path / "volume")
    assert prepared(tmp_path, "_LOG_DIRS=/volume _NODE_ID=3 _KRAFT_CLUSTER_ID=new")[:3] == ("new", 3, "volume")


@pytest.mark.parametrize("variables", ["_LOG_DIRS=/other", ""])
def test_a_start_says_when_it_leaves_the_records_of_the_last_one_behind(tmp_path, variables):
    assert prepared(tmp_path, "_LOG_DIRS=/volume")[3] == ""
    assert f"starts without records: its last start had them in {tmp_path}/volume" in prepared(tmp_path, variables)[3]
    assert prepared(tmp_path, variables)[3] == ""


def test_the_data_of_kafka_is_refused_and_left_alone(tmp_path):
    (tmp_path / "meta.properties").write_text("#\n#Mon Jan 01 00:00:00 UTC 2024\nnode.id=1\nversion=1\n")
    with pytest.raises(ClusterRefused, match="has the data of Apache Kafka"):
        prepared(tmp_path, "_LOG_DIRS=/")
    assert os.listdir(tmp_path) == ["meta.properties"]


def test_no_port_of_the_node_is_that_of_a_listener(tmp_path):
    [before] = format_cluster(local(1, data=str(tmp_path))).config.nodes
    [free] = own_ports(1)
    listeners = f"_LISTENERS=A://{free.plain},B://{before.endpoint.plain}"
    [node] = prepare_broker(service(listeners), tmp_path, print).config.nodes
    assert before.endpoint not in node.endpoints


@pytest.mark.parametrize(("pin", "wanted"), [(1, 1), ("newest", 2)])
def test_a_start_keeps_the_pinned_level_of_the_data_directory(tmp_path, pin, wanted):
    format_cluster(local(1, data=str(tmp_path)).with_level(pin))
    formatted = prepare_broker(service(""), tmp_path, print)
    assert (formatted.config.cluster.level, formatted.wanted_level) == (pin, wanted)
