"""`KafkaContainer` answers the calls that suites make to the class of testcontainers."""

import inspect
import re
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from barnabas.cluster.config.addresses import is_taken
from barnabas.cluster.config.loading import ConfigError
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.testing import KafkaContainer
from support.certificates import Authority
from support.logins import LIBRARIES, round_trip, settings
from support.real_clusters import eventually, own_ports

PAGE = Path(__file__).resolve().parents[2] / "docs" / "reference" / "containers.md"


def members(kind):
    return {name: member for name, member in inspect.getmembers(kind) if name[0] != "_" and not name.isupper()}


def parameters(method):
    """Return the name, the kind and the need of a value for each parameter."""
    return [(one.name, one.kind, one.default is one.empty) for one in inspect.signature(method).parameters.values()]


def documented(verdict):
    rows = re.findall(rf"^\| (`.*`) \| {verdict}", PAGE.read_text().partition("## KafkaContainer")[2], re.MULTILINE)
    return re.findall(r"\w+", " ".join(rows))


def test_the_methods_are_those_of_testcontainers():
    theirs = pytest.importorskip("testcontainers.community.kafka").KafkaContainer
    ours = members(KafkaContainer)
    assert ours.keys() == members(theirs).keys()
    for name, member in members(theirs).items():
        assert type(ours[name]) is type(member)
        assert isinstance(member, property) or parameters(ours[name]) == parameters(member), name
    of_base = ("env", "volumes", "transferables")
    assert [one for one in parameters(KafkaContainer.__init__) if one[0] not in of_base] == parameters(theirs.__init__)


def test_each_method_does_what_the_page_says():
    def call(name):
        method = getattr(container, name)
        return method(*("x" for _, kind, needed in parameters(method) if needed and kind.name[:3] != "VAR"))

    container = KafkaContainer()
    assert sorted(documented("")) == sorted(members(KafkaContainer))
    for name in documented("have no effect"):
        assert call(name) is (container if name.startswith(("with", "maybe", "waiting")) else None)
    for name in documented("raise"):
        with pytest.raises(NotImplementedError, match=f"^`{name}` is not possible, since "):
            call(name)
    assert vars(container) == vars(KafkaContainer())


def test_a_broker_runs_from_start_to_stop_with_its_variables_and_its_port():
    [free] = own_ports(1)
    container = KafkaContainer("confluentinc/cp-kafka:7.6.0", 29093, mem_limit="1g", volumes=[("a", "b", "ro")])
    container.with_env("KAFKA_CFG_NUM_PARTITIONS", 3).with_bind_ports(29093, free.port).with_cluster_id("chosen")
    container.with_envs(KAFKA_BROKER_ID="0", KAFKA_CREATE_TOPICS="users:2:1", KAFKA_HEAP_OPTS="-Xmx1g")
    container.with_envs(KAFKA_LOG_DIRS="/data", KAFKA_CFG_ADVERTISED_LISTENERS="A://kafka:1", KAFKA_PORT="")
    container.with_kwargs(network="mine", platform="linux/amd64")
    assert container.status == "not_started"
    ignored = "KAFKA_CFG_ADVERTISED_LISTENERS, KAFKA_HEAP_OPTS, KAFKA_LOG_DIRS, network, volumes"
    with pytest.warns(RuntimeWarning, match=f"ignores {ignored}$"):
        container.start(timeout=60)
    with container:
        assert (container.get_container_host_ip(), container.get_exposed_port(29093)) == free
        assert container.status == "running" and b"node 0 starts" in container.get_logs()[0]
        admin = AdminClient({"bootstrap.servers": container.get_bootstrap_server()})
        found = admin.list_topics(timeout=60)
        assert (found.cluster_id, list(found.brokers), len(found.topics["users"].partitions)) == ("chosen", [0], 2)
        admin.create_topics([NewTopic("orders")])["orders"].result(60)
        assert eventually(lambda: len(admin.list_topics("orders", 60).topics["orders"].partitions) == 3)
    assert not is_taken(free) and container.status == "exited"
    with pytest.raises(ClusterRefused, match="not running"):
        container.get_bootstrap_server()


def test_variables_come_from_a_file(tmp_path):
    (tmp_path / ".env").write_text('# X=1\nexport A=a b # note\r\nB="${A} \\"#"\nC=\'${MISSING_:-c}\'\nD=\nE = e#1\n')
    found = KafkaContainer().with_env_file(tmp_path / ".env").env
    assert found == {"A": "a b", "B": 'a b "#', "C": "c", "D": "", "E": "e#1"}


def test_what_the_broker_cannot_do_is_refused():
    with pytest.raises(TypeError, match="key"):
        KafkaContainer().with_env(5, "x")
    with pytest.raises(ValueError, match="expected one of: PLAINTEXT, SSL"):
        KafkaContainer(security_protocol="SASL")
    with pytest.raises(ConfigError, match="uses SSL"):
        KafkaContainer(listener_name="OUT").with_env("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "OUT:SSL").start()
    with pytest.raises(ValueError, match="port 2181 is not exposed, expected 9093"):
        KafkaContainer().get_exposed_port(2181)
    with pytest.raises(ValueError, match="expected a port"):
        KafkaContainer().with_bind_ports(9093, 65536)


@pytest.mark.long
def test_users_come_from_variables_and_from_a_copied_file():
    container = KafkaContainer(listener_name="OUTSIDE", security_protocol="SASL_PLAINTEXT")
    container.with_env("KAFKA_LISTENER_NAME_OUTSIDE_PLAIN_SASL_JAAS_CONFIG", 'a.PlainLoginModule required user_a="1";')
    container.with_env("KAFKA_OPTS", "-Xmx1g -Djava.security.auth.login.config=/etc/kafka/jaas.conf")
    text = b'KafkaServer { a.ScramLoginModule required username="b" password="2"; };'
    logins = [("PLAIN", "a", "1"), ("SCRAM-SHA-256", "b", "2"), ("SCRAM-SHA-512", "b", "2")]
    with container.with_copy_into_container(text, "/etc/kafka/jaas.conf"):
        copy = Path(container._files.locate("/etc/kafka/jaas.conf"))
        for library, login in zip(LIBRARIES, logins, strict=True):
            round_trip(library, settings(library, container.get_bootstrap_server(), login=login))
        wrong = settings("confluent-kafka", container.get_bootstrap_server(), login=("PLAIN", "a", "2"))
        with pytest.raises(PermissionError):
            round_trip("confluent-kafka", wrong, "orders")
    assert not copy.exists()


@pytest.mark.long
def test_stores_come_from_a_volume(tmp_path):
    authority = Authority(tmp_path)
    container = KafkaContainer(security_protocol="SSL", volumes=[(tmp_path, "/etc/kafka/secrets", "ro")]).with_envs(
        KAFKA_SSL_KEYSTORE_FILENAME=Path(authority.server().pkcs12("hidden")).name,
        KAFKA_SSL_KEYSTORE_PASSWORD="hidden",
        KAFKA_SSL_TRUSTSTORE_LOCATION=f"/etc/kafka/secrets/{Path(authority.ca).name}",
        KAFKA_SSL_CLIENT_AUTH="required",
        KAFKA_AUTHORIZER_CLASS_NAME="kafka.security.authorizer.AclAuthorizer",
        KAFKA_SUPER_USERS="User:CN=alice",
    )
    with container:
        servers, alice = container.get_bootstrap_server(), authority.issue("CN=alice")
        assert servers == f"{container.get_container_host_ip()}:{container.get_exposed_port(9093)}"
        for library in LIBRARIES:
            round_trip(library, settings(library, servers, authority.ca, certificate=alice))
        bob = AdminClient(settings("confluent-kafka", servers, authority.ca, certificate=authority.issue("CN=bob")))
        assert bob.list_topics(timeout=60).topics == {}


def test_jks_is_refused_with_the_command_that_converts_it(tmp_path):
    (tmp_path / "broker.jks").write_bytes(b"\xfe\xed\xfe\xed")
    container = KafkaContainer(security_protocol="SSL").with_copy_into_container(tmp_path, "/in")
    container.with_env("KAFKA_SSL_KEYSTORE_LOCATION", f"/in/{tmp_path.name}/broker.jks")
    with pytest.raises(ConfigError, match=f"keytool -importkeystore -srckeystore {tmp_path}/broker.jks"):
        container.start()
