"""The image, without a container: its entry point and scripts in a temporary root, with services of each family.

The names of containers are replaced by loopback addresses, and their ports by free ones.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, ConfigResource

from barnabas.cli import main
from barnabas.cluster.config.shipped import CONFIGS
from barnabas.cluster.directory.layout import read_formatted
from support.certificates import Authority
from support.logins import LIBRARIES, round_trip, settings
from support.real_clusters import home, own_ports

RECIPE = (CONFIGS / "examples" / "Containerfile").read_text()
COMPOSE = (CONFIGS / "examples" / "compose.yaml").read_text()

APACHE = """
    KAFKA_NODE_ID=7
    CLUSTER_ID=q1Sh-9_ISia_zwGINzRvyQ==
    KAFKA_PROCESS_ROLES=broker,controller
    KAFKA_CONTROLLER_QUORUM_VOTERS=7@kafka:9093
    KAFKA_CONTROLLER_LISTENER_NAMES=QUORUM
    KAFKA_LISTENERS=QUORUM://:9093,DOCKER://:19092,HOST://:9092
    KAFKA_ADVERTISED_LISTENERS=DOCKER://kafka:19092,HOST://localhost:9092
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=QUORUM:PLAINTEXT,DOCKER:PLAINTEXT,HOST:PLAINTEXT,SSL:SSL
    KAFKA_INTER_BROKER_LISTENER_NAME=DOCKER
    KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1
    KAFKA_MAX_CONNECTIONS=2147483647
    KAFKA_QUEUED_MAX_REQUEST_BYTES=-1
    KAFKA_LOG_RETENTION_HOURS=-1
    KAFKA_LOG_DIRS=/tmp/kraft-combined-logs
"""
CONFLUENT = """
    KAFKA_BROKER_ID=1
    KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
    KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:19092,PLAINTEXT_HOST://localhost:9092
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
    KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
    KAFKA_METRIC_REPORTERS=io.confluent.metrics.reporter.ConfluentMetricsReporter
    KAFKA_CONFLUENT_LICENSE_TOPIC_REPLICATION_FACTOR=1
    KAFKA_JMX_OPTS=-Dcom.sun.management.jmxremote.ssl=false
    KAFKA_LOG_RETENTION_MS=-1
    KAFKA_LOG_DIRS=/var/lib/kafka/data
"""
BITNAMI = """
    KAFKA_ENABLE_KRAFT=yes
    ALLOW_PLAINTEXT_LISTENER=yes
    KAFKA_CFG_NODE_ID=0
    KAFKA_CFG_PROCESS_ROLES=controller,broker
    KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093
    KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
    KAFKA_CFG_LISTENERS=PLAINTEXT://:19092,CONTROLLER://:9093,EXTERNAL://0.0.0.0:9092
    KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://kafka:19092,EXTERNAL://localhost:9092
    KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT
    KAFKA_CFG_LOG_RETENTION_MINUTES=-1
    KAFKA_CFG_LOG_DIRS=/bitnami/kafka/data
"""
WURSTMEISTER = """
    KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
    KAFKA_LISTENERS=INSIDE://:19092,OUTSIDE://:9092
    KAFKA_ADVERTISED_LISTENERS=INSIDE://kafka:19092,OUTSIDE://localhost:9092
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
    KAFKA_INTER_BROKER_LISTENER_NAME=INSIDE
    KAFKA_AUTO_CREATE_TOPICS_ENABLE=false
    KAFKA_CREATE_TOPICS=users:1:1:compact,orders:3:1
    KAFKA_LOG_RETENTION_HOURS=-1
    KAFKA_LOG_DIRS=/kafka/kafka-logs
"""


class Image:
    """A root with the files of the image, and the environment of a container."""

    def __init__(self, place):
        self.place, self.root = place, place.directory / "root"
        self.inside, self.outside = own_ports(2)
        path = os.pathsep.join([f"{self.root}/usr/bin", str(Path(sys.executable).parent), os.environ["PATH"]])
        place.env = {name: value for name, value in place.env.items() if "KAFKA_" not in name} | {"PATH": path}
        self.configure(re.search(r"^ENV (.*)", RECIPE, re.MULTILINE)[1])
        subprocess.run(["sh", CONFIGS / "examples" / "prepare-image.sh", self.root], env=place.env, check=True)

    def moved(self, text):
        text = re.sub(r"(^|[= ])/", rf"\1{self.root}/", text).replace("//kafka:", "//127.0.0.1:")
        return re.sub(r":1?9092", lambda port: f":{(self.outside if port[0] == ':9092' else self.inside).port}", text)

    def configure(self, variables):
        self.place.env.update(self.moved(line).split("=", 1) for line in variables.split())

    def begin(self, *command):
        """Start the entry point with a command, or with that of the Containerfile."""
        entry, usual = map(json.loads, re.findall(r"^(?:ENTRYPOINT|CMD) (.*)", RECIPE, re.MULTILINE))
        words = [*entry, *map(self.moved, command or usual)]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        return subprocess.Popen(words, cwd=self.root, env=self.place.env, **pipes)

    def run(self, *command):
        process = self.begin(*command)
        out, err = process.communicate(timeout=90)
        return process.returncode, out + err

    @contextmanager
    def serving(self, line, *command):
        with self.begin(*command) as broker:
            try:
                assert f"{line}\n" in broker.stdout, broker.stderr.read()
                yield
            finally:
                broker.terminate()
            self.log = broker.communicate(timeout=60)[1]
        assert broker.returncode == 0

    def write_through_each_listener(self, node):
        offsets = []
        for endpoint, host in ((self.inside, "127.0.0.1"), (self.outside, "localhost")):
            producer = Producer({"bootstrap.servers": endpoint.plain})
            producer.produce("orders", b"x", partition=0, on_delivery=lambda _, sent: offsets.append(sent.offset()))
            assert producer.flush(60) == 0
            broker = producer.list_topics("orders", 60).brokers[node]
            assert (broker.host, broker.port) == (host, endpoint.port)
        return offsets


@pytest.fixture
def image(tmp_path):
    with home(tmp_path) as place:
        yield Image(place)


@pytest.mark.parametrize(
    ("variables", "node", "last_line", "check", "healthy"),
    [
        pytest.param(
            *(APACHE, 7, "node 7 serves"),
            *("/opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092", "(id: 7 rack: null"),
            id="apache",
            marks=pytest.mark.long,
        ),
        pytest.param(
            *(CONFLUENT, 1, "node 1 serves"),
            *(
                "kafka-broker-api-versions --bootstrap-server=PLAINTEXT://kafka:19092 | grep Produce",
                "(0): 0 to",
            ),
            id="confluent",
            marks=pytest.mark.long,
        ),
        pytest.param(
            *(BITNAMI, 0, "node 0 serves"),
            *("/opt/bitnami/kafka/bin/kafka-topics.sh --bootstrap-server localhost:9092 --describe", "Leader: 0"),
            id="bitnami",
        ),
        pytest.param(
            *(WURSTMEISTER, 1, "created topic orders"),
            *("$KAFKA_HOME/bin/kafka-topics.sh --zookeeper zookeeper:2181 --describe", "cleanup.policy=compact"),
            id="wurstmeister",
            marks=pytest.mark.long,
        ),
    ],
)
def test_a_usual_service_starts_answers_and_is_healthy(image, variables, node, last_line, check, healthy):
    image.configure(variables)
    with image.serving(last_line):
        assert image.write_through_each_listener(node) == [0, 1]
        code, printed = image.run("sh", "-c", check)
        assert code == 0 and healthy in printed
        admin = AdminClient({"bootstrap.servers": image.inside.plain})
        [configs] = admin.describe_configs([ConfigResource("topic", "orders")]).values()
        assert configs.result(60)["retention.ms"].value == "-1"
        assert image.place.env.get("CLUSTER_ID") in (None, admin.list_topics(timeout=60).cluster_id)
        del admin
    volume = Path(image.moved(variables.split()[-1]).partition("=")[2])
    assert list(volume.glob("orders-0/*.log"))
    assert ("this broker is a cluster of its own" in image.log) == ("ZOOKEEPER" in variables)


@pytest.mark.long
def test_the_example_keeps_its_records_over_a_restart_and_its_check_waits_for_the_broker(image):
    image.configure(" ".join(map("=".join, re.findall(r'(KAFKA_\w+): "?([^"\n]+)', COMPOSE))) + " KAFKA_HEAP_OPTS=1")
    create = ["kafka-topics", "--bootstrap-server", "localhost:9092", "--create", "--topic", "orders"]
    with image.begin(*create) as early, image.serving("node 1 serves"):
        assert early.communicate(timeout=90) == ("Created topic orders.\n", "")
        assert image.write_through_each_listener(1) == [0, 1]
    assert "these settings have no effect: KAFKA_HEAP_OPTS.\n" in image.log
    with image.serving("node 1 serves", "/etc/kafka/docker/run"):
        assert image.run(*json.loads(re.search(r"test: (.*)", COMPOSE)[1])[1:]) == (0, "orders\n")
        assert main.main(["topic", "list", "--data", f"{image.root}/var/lib/barnabas"]) == 0
        assert image.write_through_each_listener(1) == [2, 3]


def test_a_command_of_redpanda_is_refused_with_advice(image):
    code, said = image.run("redpanda", "start", "--smp", "1")
    assert code == 2 and said.startswith("barnabas: redpanda is a command of Redpanda: remove the command")


def test_a_mounted_file_that_asks_for_tls_without_a_keystore_stops_the_start(image):
    path = image.root / "bitnami/kafka/config/server.properties"
    path.parent.mkdir()
    path.write_text("listeners=SSL://:9092\n")
    code, said = image.run()
    assert code == 1 and said.startswith("barnabas: the listener SSL uses SSL, expected a keystore")
    assert not os.listdir(image.root / "var/lib/barnabas")


# --- TLS and logins


@pytest.mark.long
def test_a_service_whose_only_listener_has_a_login(image, tmp_path):
    authority, certs = Authority(tmp_path), image.root / "opt/bitnami/kafka/config/certs"
    server, port = authority.server(), image.outside.port
    certs.mkdir(parents=True)
    shutil.copy(server.certificate, certs / "kafka.keystore.pem")
    shutil.copy(server.key, certs / "kafka.keystore.key")
    image.configure("""
        KAFKA_CFG_LISTENERS=SASL_SSL://127.0.0.1:9092,CONTROLLER://:9093
        KAFKA_CFG_ADVERTISED_LISTENERS=SASL_SSL://localhost:9092
        KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
        KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL=PLAIN KAFKA_CONTROLLER_PASSWORD=hidden-c KAFKA_TLS_TYPE=PEM
        KAFKA_CLIENT_USERS=guest,boss KAFKA_CLIENT_PASSWORDS=hidden-g,hidden-b KAFKA_CFG_SUPER_USERS=User:boss
        KAFKA_CFG_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    """)
    client, topics = tmp_path / "client.properties", ("kafka-topics", "--bootstrap-server", "localhost:9092")

    def as_user(name, password, trusted=authority.ca):
        client.write_text(
            f"security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nssl.truststore.location={trusted}\n"
            f'sasl.jaas.config=a.ScramLoginModule required username="{name}" password="{password}";'
        )
        return image.run(*topics, "--list", "--command-config", f"../{client.name}")

    with image.serving("users for SCRAM: 'guest', 'boss'"):
        assert image.run(*topics, "--create", "--topic", "orders") == (0, "Created topic orders.\n")
        assert image.run(*json.loads(re.search(r"test: (.*)", COMPOSE)[1])[1:]) == (0, "orders\n")
        assert "Produce(0)" in image.run("kafka-broker-api-versions", *topics[1:])[1]
        assert (as_user("boss", "hidden-b"), as_user("guest", "hidden-g")) == ((0, "orders\n"), (0, "\n"))
        assert "Invalid username or password" in as_user("boss", "wrong")[1]
        assert "SSL handshake failed" in as_user("boss", "hidden-b", Authority(tmp_path, "other").ca)[1]
        for library, mechanism in zip(LIBRARIES, ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"), strict=True):
            round_trip(library, settings(library, f"localhost:{port}", authority.ca, (mechanism, "boss", "hidden-b")))
    data = image.root / "var/lib/barnabas"
    [node] = read_formatted(data).config.nodes
    assert node.endpoint.is_loopback and node.broadcast_endpoint.is_loopback
    assert node.kafka_endpoint is None and [listener.protocol for listener in node.listeners] == ["SASL_SSL"]
    assert "hidden-" not in image.log + (data / "cluster.json").read_text()


@pytest.mark.long
def test_the_health_check_shows_the_certificate_of_its_broker(image, tmp_path):
    authority, secrets = Authority(tmp_path), image.root / "etc/kafka/secrets"
    secrets.mkdir(parents=True)
    shutil.copy(authority.server().pkcs12("hidden"), secrets / "key.p12")
    shutil.copy(authority.truststore("hidden"), secrets / "trust.p12")
    (secrets / "password").write_text("hidden\n")
    image.configure("""
        KAFKA_LISTENERS=SSL://127.0.0.1:9092 KAFKA_SSL_CLIENT_AUTH=required KAFKA_SECURITY_INTER_BROKER_PROTOCOL=SSL
        KAFKA_SSL_KEYSTORE_FILENAME=key.p12 KAFKA_SSL_KEYSTORE_CREDENTIALS=password KAFKA_CREATE_TOPICS=orders
        KAFKA_SSL_TRUSTSTORE_FILENAME=trust.p12 KAFKA_SSL_TRUSTSTORE_CREDENTIALS=password
    """)
    with image.serving("created topic orders"):
        assert image.run(*json.loads(re.search(r"test: (.*)", COMPOSE)[1])[1:]) == (0, "orders\n")
