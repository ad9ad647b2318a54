"""Containers of a cluster: what their variables mean, and what they do with an empty or a foreign volume."""

import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from urllib.request import urlopen

import pytest

from barnabas import Admin, Producer
from barnabas.actors.metadata.image import MetadataImage
from barnabas.actors.quorum.voters import Voter
from barnabas.cli.main import main
from barnabas.cluster.config.broker_configs import static_configs
from barnabas.cluster.config.shipped import CONFIGS
from barnabas.cluster.config.toml_files import ConfigError
from barnabas.cluster.container import first_contact
from barnabas.cluster.container.container_data import install_secrets, prepare_broker
from barnabas.cluster.container.container_member import native_ports, prepare_member
from barnabas.cluster.container.kafka_environment import read_service
from barnabas.cluster.container.kafka_quorum import PORT_SHIFT
from barnabas.cluster.container.registry_environment import read_registry
from barnabas.cluster.directory.formatting import make_identity
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.cluster.launch.quorum_recovery import replace_metadata
from barnabas.storage.disk.real import RealDisk
from barnabas.storage.identity import DirectoryIdentity
from support.containers import containers
from support.logins import round_trip, settings
from support.real_clusters import eventually, home, own_ports
from support.registry import Rest

STATEFUL_SET = (CONFIGS / "examples" / "statefulset.yaml").read_text()
USUAL = "KAFKA_NODE_ID=2 KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093,3@c:9093 KAFKA_LISTENERS=PLAINTEXT://:9092"


def variables(text=""):
    return dict(word.split("=", 1) for word in f"{USUAL} {text}".split())


def loopback_ports(count):
    """Return free ports, above each of which the broadcast port is free too."""
    return [each.port for each in own_ports(count, also_above=PORT_SHIFT)]


def test_the_voters_become_the_nodes_and_another_id_is_only_a_broker():
    voter = read_service(variables("KAFKA_DEFAULT_REPLICATION_FACTOR=3 KAFKA_BROKER_RACK=r"))
    assert (voter.node.address, voter.node.broadcast, voter.node.rack) == ("tcp://b:9093", "tcp://b:10093", "r")
    broker = read_service(variables("KAFKA_NODE_ID=4 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://d:9092"))
    assert (broker.node.address, broker.node.actors) == ("tcp://d:10092", ("broker",))
    assert [node.id for node in broker.config.controllers] == [1, 2, 3]
    assert native_ports(voter.node, secure=False).endswith("at 9093 and 10093 of all interfaces, without a login")
    numeric = read_service(variables("KAFKA_NODE_ID=4 KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://127.0.0.1:9092"))
    assert native_ports(numeric.node, secure=True).endswith("at 10092 of 127.0.0.1, with keys")


@pytest.mark.parametrize(
    ("changes", "sentence"),
    [
        ("KAFKA_NODE_ID=", "expected KAFKA_NODE_ID"),
        ("KAFKA_PROCESS_ROLES=broker", "expected controller or broker,controller"),
        ("KAFKA_NODE_ID=4 KAFKA_PROCESS_ROLES=controller", "lacks node 4"),
        ("KAFKA_PROCESS_ROLES=controller KAFKA_LISTENERS=SSL://:9093", "open to everybody"),
        ("KAFKA_NODE_ID=4 KAFKA_PROCESS_ROLES=broker,controller", "lacks node 4"),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS=2@a:1,2@b:1", "twice"),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1,2@0.0.0.0:1", "expected ID@HOST:PORT"),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS=a:1,b:1", "expected ID@HOST:PORT"),
        ("KAFKA_LISTENERS=PLAINTEXT://:10093", "which the nodes need"),
        ("KAFKA_LISTENERS=SASL_PLAINTEXT://:9092", "open to everybody"),
        ("KAFKA_LISTENERS=SASL_PLAINTEXT://:9092,PLAINTEXT://localhost:9091", "open to everybody"),
        ("KAFKA_LISTENERS=A://:1,CONTROLLER://:2 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SSL", "to everybody"),
        ("KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "open to everybody"),
    ],
)
def test_variables_that_cannot_make_a_cluster_are_refused(changes, sentence):
    with pytest.raises(ConfigError, match=sentence):
        read_service(variables(changes))


@pytest.mark.parametrize("voters", ["2@b:9093", "1@a:9093,2@b:9093,3@c:9093"])
def test_an_isolated_node_does_not_take_its_voters_for_the_number_of_brokers(voters):
    shared = f"KAFKA_CONTROLLER_QUORUM_VOTERS={voters} KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=5"
    controller = read_service(variables(f"{shared} KAFKA_PROCESS_ROLES=controller KAFKA_SSL_KEYSTORE_LOCATION=/a"))
    assert (controller.listeners, controller.config.brokers, controller.alone) == ((), (), False)
    assert controller.config.replication == 1, "it grows with the brokers"
    assert static_configs(controller.config)["offsets.topic.replication.factor"] == "5"
    own = "KAFKA_PROCESS_ROLES=broker KAFKA_NODE_ID=4 KAFKA_DEFAULT_REPLICATION_FACTOR=5"
    broker = read_service(variables(f"{shared} {own}"))
    assert [node.id for node in broker.config.nodes if not node.is_controller] == [4]
    assert broker.closed[0].endswith("too: KAFKA_DEFAULT_REPLICATION_FACTOR, KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR")


def test_a_start_names_all_refused_variables_of_a_broker():
    with pytest.raises(ConfigError, match=r"HOSTNAME_COMMAND is a command.* RACK_COMMAND is a command"):
        read_service(variables("HOSTNAME_COMMAND=a RACK_COMMAND=b"))


def test_a_cluster_has_no_registry_and_kafka_container_no_cluster():
    with pytest.raises(ConfigError, match="only a single broker"):
        read_registry({"SCHEMA_REGISTRY_HOST_NAME": "b"}, [], alone=False)
    with pytest.raises(ConfigError, match="several nodes"):
        read_service(variables(), port=9092)


@pytest.mark.parametrize(
    ("identity", "sentence"),
    [
        (DirectoryIdentity("cluster", 2, "directory", (2,)), "only the first voter may"),
        (DirectoryIdentity("cluster", 2, "directory", (1, 2, 3)), "with a cluster file"),
        (DirectoryIdentity("cluster", 3, "directory"), "belongs to node 3"),
    ],
)
def test_the_volume_of_another_quorum_or_node_is_refused(tmp_path, identity, sentence):
    make_identity(tmp_path / "node-2", identity)
    with pytest.raises(ClusterRefused, match=sentence):
        prepare_member(read_service(variables()), tmp_path, print)


@pytest.mark.parametrize(
    ("founders", "logged", "refused"), [((), (), True), ((2,), (1, 2), True), ((2,), (), False), ((), (2,), False)]
)
def test_a_single_broker_takes_only_the_volume_of_an_only_voter(tmp_path, founders, logged, refused):
    make_identity(tmp_path / "node-2", DirectoryIdentity("cluster", 2, "directory", founders))
    if logged:
        image = MetadataImage()
        image.end, image.controller_epoch, image.voters = 9, 1, logged
        image.voter_set = {node: Voter("tcp://localhost:1", "directory") for node in logged}
        with closing(RealDisk(tmp_path / "node-2")) as disk:
            replace_metadata(disk, image)
    service = read_service(variables("KAFKA_CONTROLLER_QUORUM_VOTERS= KAFKA_LISTENERS=PLAINTEXT://localhost:9092"))
    with pytest.raises(ClusterRefused, match="several nodes") if refused else ExitStack():
        prepare_broker(service, tmp_path, print)


def test_a_secure_node_gets_its_certificate_and_never_starts_without_its_secrets(tmp_path):
    data = tmp_path / "data"
    service = read_service(variables(f"BARNABAS_SECRETS={tmp_path}/keys/secrets KAFKA_LISTENERS=SASL_SSL://:9092"))
    with pytest.raises(ClusterRefused, match=r"cluster\.key cannot be read"):
        install_secrets(service, data)
    assert main(["container", "--make-secrets", "--data", str(tmp_path / "keys")]) == 0
    install_secrets(service, data)
    make_identity(data / "node-2", DirectoryIdentity("cluster", 2, "directory"))
    assert prepare_member(service, data, print).founders == {}
    assert (data / "secrets" / "server.pem").exists()
    with pytest.raises(ClusterRefused, match="would be open"):
        install_secrets(read_service(variables()), data)


def test_the_first_voter_founds_a_cluster_only_when_all_others_are_empty(monkeypatch):
    class Enough(Exception):
        pass

    for name, seconds in {"ASK": 0.02, "LISTEN": 0.2, "QUIET": 0, "REMIND": 0}.items():
        monkeypatch.setattr(first_contact, f"{name}_SECONDS", seconds)
    voters = ",".join(f"{node}@127.0.0.1:{port}" for node, port in enumerate(loopback_ports(3), 1))
    config = read_service(variables(f"KAFKA_CONTROLLER_QUORUM_VOTERS={voters}")).config
    said = []

    def say(sentence):
        if said is None:
            raise Enough
        said.append(sentence)

    with ThreadPoolExecutor() as pool:
        try:
            first, second = (pool.submit(first_contact.await_cluster, config, node, say) for node in config.nodes[:2])
            assert eventually(lambda: any("for node 3 to start" in sentence for sentence in said))
            assert not first.done()
            pool.submit(first_contact.await_cluster, config, config.node(3), say)
            assert first.result(60) is None
            assert not second.done()
        finally:
            said = None


def test_a_broker_that_waits_for_a_single_voter_says_which_role_that_one_needs(monkeypatch):
    def say(sentence):
        raise TimeoutError(sentence)

    monkeypatch.setattr(first_contact, "QUIET_SECONDS", 0)
    monkeypatch.setattr(first_contact, "ASK_SECONDS", 0.01)
    voters = f"KAFKA_CONTROLLER_QUORUM_VOTERS=1@127.0.0.1:{loopback_ports(1)[0]}"
    service = read_service(variables(f"{voters} KAFKA_PROCESS_ROLES=broker"))
    with pytest.raises(TimeoutError, match="must be only a controller"):
        first_contact.await_cluster(service.config, service.node, say)


@pytest.mark.long
def test_the_pods_of_the_stateful_set_form_a_cluster_and_an_empty_one_gets_a_new_vote(tmp_path):
    """Each name and port of the example becomes a free port on loopback."""
    ports = iter(loopback_ports(9))
    native, kafka, metrics = ([f"127.0.0.1:{next(ports)}" for _ in range(3)] for _ in range(3))
    with home(tmp_path) as place, ExitStack() as stack:

        def start(pod, volume):
            text = STATEFUL_SET.replace("$(KAFKA_NODE_ID)", str(pod)).replace('"9644"', f'"{metrics[pod]}"')
            text = re.sub(r"kafka-(\d)\.kafka:9093", lambda found: native[int(found[1])], text)
            text = re.sub(r"//[\w.-]*:9092", f"//{kafka[pod]}", text)
            env = place.env | dict(re.findall(r'name: (\w+)\n +value: "(.*)"', text)) | {"KAFKA_NODE_ID": str(pod)}
            words = re.findall(r'"(.*?)"', re.search(r"args: (.*)", text)[1].replace("/var", f"{tmp_path}/{volume}"))
            command = [sys.executable, "-m", "barnabas", *words]
            process = stack.enter_context(subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True))
            stack.callback(process.kill)
            return process

        def await_vote(pod, process):
            assert any(f"node {pod} votes" in line for line in process.stdout)
            for path in re.findall(r"path: (/health/\w+)", STATEFUL_SET):
                assert eventually(lambda path=path: is_ok(f"http://{metrics[pod]}{path}"))

        pods = [start(pod, pod) for pod in range(3)]
        for pod, process in enumerate(pods):
            await_vote(pod, process)
        with Admin(native) as admin:
            before = {voter.directory_id for voter in admin.describe_quorum().voters}
            admin.create_topic("orders")
            with Producer(native) as producer:
                producer.send("orders", b"kept").result(60)
            pods[0].kill()
            pods[0].wait()
            await_vote(0, start(0, "empty"))
            voters = admin.describe_quorum().voters
            assert {voter.id: voter.directory_id in before for voter in voters} == {0: False, 1: True, 2: True}
            assert eventually(lambda: [log.end for log in admin.describe_logs(0)] == [1])


@pytest.mark.long
@pytest.mark.parametrize(("controllers", "brokers"), [(1, 1), (3, 2)])
def test_an_isolated_cluster_serves_a_kafka_client_and_a_registry(tmp_path, controllers, brokers):
    """The controllers vote before any broker starts. Then the first controller and the first broker die."""
    *ports, http = loopback_ports(controllers + brokers + 1)
    places = dict(enumerate((f"127.0.0.1:{port}" for port in ports), 1))
    voters, others = list(places)[:controllers], list(places)[controllers:]
    kafka = ",".join(places[node] for node in others)
    with containers(tmp_path) as start:

        def node(number, role, listener):
            return start(
                number,
                f"KAFKA_NODE_ID={number} KAFKA_PROCESS_ROLES={role} KAFKA_LISTENERS={listener}://{places[number]}",
                "KAFKA_CONTROLLER_QUORUM_VOTERS=" + ",".join(f"{voter}@{places[voter]}" for voter in voters),
                "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT",
                "CLUSTER_ID=isolated KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0",
            )

        nodes = {number: node(number, "controller", "CONTROLLER") for number in voters}
        for number in voters:
            nodes[number].await_line(f"node {number} votes")
        nodes |= {number: node(number, "broker", "PLAINTEXT") for number in others}
        for number in others:
            nodes[number].await_line(f"node {number} serves")
        round_trip("confluent-kafka", settings("confluent-kafka", kafka))
        for number in (voters[0], others[0]):
            assert f"{brokers} of {brokers} broker" in nodes[number].health()
        if brokers == 1:  # a controller without its data must not make the broker delete its logs
            for container in nodes.values():
                container.kill()
            shutil.rmtree(nodes[1].data)
            node(1, "controller", "CONTROLLER")
            broker = node(2, "broker", "PLAINTEXT")
            assert broker.exit_code == 1
            broker.await_line("Broker 2 has records")
            return
        given = (
            f"SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS={kafka} SCHEMA_REGISTRY_LISTENERS=http://127.0.0.1:{http}"
        )
        start("registry", given).await_line("the registry serves")
        rest = Rest(f"127.0.0.1:{http}")
        assert rest.register("a", '"int"') == 1
        with Admin(places[voters[1]]) as admin:
            [partition] = admin.describe_topics(["_schemas"])[0].partitions
            admin.alter_configs("_schemas", {"min.insync.replicas": "1"})
        nodes[voters[0]].kill()
        nodes[partition.leader].kill()
        assert rest.register("b", '"long"') == 2


def is_ok(url):
    try:
        with urlopen(url, timeout=10):
            return True
    except OSError:
        return False
