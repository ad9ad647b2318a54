"""The schema registry as a node: its place in the cluster file, its life with the cluster, and the ways to start it."""

from __future__ import annotations

import json
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import tomllib
from functools import partial
from pathlib import Path
from unittest.mock import Mock

import pytest

from barnabas import Cluster
from barnabas.cli.chaos.plan import plan
from barnabas.cli.chaos.scenario import ClusterPart, RandomPart, Scenario
from barnabas.cli.main import main
from barnabas.cluster.config.loading import ConfigError, local, parse
from barnabas.cluster.config.overrides import with_registry
from barnabas.cluster.container.registry_environment import read_registry
from barnabas.cluster.directory.event_file import Tails
from barnabas.cluster.directory.formatting import format_cluster
from barnabas.cluster.directory.layout import ClusterRefused, Listener, read_formatted
from barnabas.cluster.directory.process_registry import living
from barnabas.cluster.directory.process_registry import record as record_process
from barnabas.cluster.faults.injector import FaultInjector, NodeFault
from barnabas.cluster.launch.backends import NotPossible
from barnabas.cluster.launch.scaling import added, removed, stopped
from barnabas.cluster.launch.standalone_node import format_node, formatted_node
from barnabas.cluster.launch.supervisor import stop
from barnabas.cluster.node import registry_libraries
from support.limits import many_descriptors
from support.real_clusters import eventually, own_ports
from support.registry import Rest, record

BROKER = '[[node]]\nid = 1\naddress = "127.0.0.1:7001"\nbroadcast = 7002\n'
REGISTRY = '[[node]]\nid = 2\nactors = ["registry"]\n'
INSECURE = "[cluster]\ninsecure = true\n"


def subjects(url):
    return Rest(url)("GET", "/subjects")


def register(url, name):
    return Rest(url).register(name, record(name))


def barnabas(*words, code=0):
    done = subprocess.run(
        [sys.executable, "-m", "barnabas", *map(str, words)], capture_output=True, text=True, check=False
    )
    assert done.returncode == code, done.stderr
    return done.stdout + done.stderr


@pytest.fixture
def command(capsys):
    """Run a command that forks no node, without the start of an interpreter."""

    def run(*words):
        assert main([str(word) for word in words]) == 0
        return capsys.readouterr().out

    return run


def ports(count):
    return [endpoint.port for endpoint in own_ports(count)]


# --- The cluster file ---


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (BROKER + "http = 8081", 'expected `actors = ["registry"]`'),
        (BROKER + 'actors = ["controller", "broker", "registry"]', "a registry beside another actor"),
        (BROKER + REGISTRY + REGISTRY.replace("2", "3"), "expected at most one"),
        (BROKER + REGISTRY + 'http = "http://x"', '`http` in [[node]] is "http://x"'),
        (BROKER + REGISTRY + "http = 7001", "expected a different port"),
        (BROKER + REGISTRY + 'http = "*:8081"', "without a password"),
        (INSECURE + BROKER + REGISTRY + 'http = "*:0"', "expected a port from 1"),
        (BROKER + REGISTRY + "workload = { rate = 1 }", "has a `workload`"),
        ("[cluster]\nlevel = 1\n" + BROKER + REGISTRY, "0.2.0 cannot read"),
        (BROKER + REGISTRY + "kafka = 9092", "without a broker"),
    ],
)
def test_a_wrong_registry_node_is_refused(text, words):
    with pytest.raises(ConfigError) as caught:
        parse(text)
    assert words in str(caught.value)


@pytest.mark.parametrize(
    ("lines", "url"),
    [
        ("address = 7003\nhttp = 8085", "http://127.0.0.1:8085"),
        ('address = "192.0.2.1:7003"\nbroadcast = 7004', "http://192.0.2.1:8081"),
        ('address = "192.0.2.1:7003"\nbroadcast = 7004\nhttp = "*:80"', "http://192.0.2.1:80"),
        ("address = 7003", None),
    ],
)
def test_every_machine_knows_the_url_unless_the_port_is_free(tmp_path, lines, url):
    config = parse(INSECURE + BROKER + REGISTRY + lines).with_data(str(tmp_path))
    assert format_node(config, 1, "one").registry == url


def test_a_node_on_its_own_keeps_its_free_port(tmp_path):
    config = parse(BROKER + REGISTRY + "address = 7003").with_data(str(tmp_path))
    url = format_node(config, 2, "one").registry
    assert url is not None
    assert formatted_node(config, 2).registry == url


def test_a_cluster_gets_a_registry_keeps_its_port_and_loses_it_without_a_trace(tmp_path):
    plain = local(1, data=str(tmp_path))
    assert format_cluster(plain).registry is None
    formatted = format_cluster(with_registry(plain))
    assert format_cluster(with_registry(read_formatted(tmp_path).asked)) == formatted
    with pytest.raises(ClusterRefused, match="would be a registry"):
        added(formatted, with_registry(local(2)).nodes[2:])
    format_cluster(plain)
    assert "http" not in json.loads((tmp_path / "cluster.json").read_text())["config"]["node"][0]  # 0.2.0 refuses it


@pytest.mark.parametrize("actor", ["registry", "producer"])
def test_the_removal_of_a_broker_leaves_a_client_node_with_that_id_alone(tmp_path, actor):
    formatted = format_cluster(parse(BROKER + REGISTRY.replace("registry", actor)).with_data(str(tmp_path)))
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        record_process(tmp_path, 2, process.pid)
        assert (stopped(tmp_path, 2, formatted.cluster_id), process.poll()) == (False, None)
    removed(tmp_path, 2, formatted.cluster_id)
    assert read_formatted(tmp_path).config == formatted.config


def test_a_level_that_the_data_directory_pins_refuses_a_registry(tmp_path):
    format_cluster(local(1, data=str(tmp_path)).with_level(1))
    with pytest.raises(ConfigError, match="cannot read"), Cluster(1, registry=True, data=tmp_path, isolation="thread"):
        pass


def test_missing_libraries_get_one_sentence_before_anything_is_stored(tmp_path, monkeypatch):
    monkeypatch.setattr(registry_libraries, "MODULES", {"h11": "h11", "absent": "no_such.library"})
    with pytest.raises(ClusterRefused, match=r"needs absent: install Barnabas with its extra `registry`$"):
        Cluster(1, registry=True, data=tmp_path).start()
    assert list(tmp_path.iterdir()) == []


def test_the_check_knows_every_library_of_the_extra():
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text())["project"]
    extra = {re.split("[<>=]", line)[0] for line in project["optional-dependencies"]["registry"]}
    assert registry_libraries.MODULES.keys() == extra


# --- Chaos ---


def test_random_faults_of_a_scenario_hit_only_brokers_and_controllers(tmp_path):
    (tmp_path / "c.toml").write_text(BROKER + REGISTRY)
    cluster = ClusterPart(file=str(tmp_path / "c.toml"))
    scenario = Scenario("x", cluster=cluster, random=RandomPart({"isolate": 1})).lasting(300)
    assert {planned.target for planned in plan(scenario, 1, [1, 2])} == {"1"}


def test_faults_of_links_know_that_the_registry_has_none(tmp_path, monkeypatch):
    monkeypatch.setattr(FaultInjector, "_links", Mock())
    injector = FaultInjector(format_cluster(with_registry(local(3, data=str(tmp_path)))), Mock())
    assert injector.inject(NodeFault("bridge", 1)) == "only node 1 still reaches both [2] and [3]"
    with pytest.raises(ClusterRefused, match="node 4 is a registry"):
        injector.inject(NodeFault("cut", 1, 4))


# --- Cluster ---


@many_descriptors
def test_schemas_live_through_kills_forks_and_restores():
    """tests/registry/test_ids.py has kills and a restore with processes."""
    before = set(threading.enumerate())
    with Cluster(1, registry=True, isolation="thread") as cluster:
        url, node = cluster.registry, 2
        events = Tails({node: cluster.directory / f"node-{node}"})
        assert [event.event for event in events.poll()] == ["RegistryServing"]
        assert register(url, "a") == 1
        assert [event.sentence for event in events.poll()] == ["schema 1 is version 1 of a"]
        cluster.kill(node)
        with pytest.raises(ConnectionRefusedError):
            subjects(url)
        cluster.restart(node)
        assert [event.fields["schemas"] for event in events.poll()] == [1]
        with cluster.snapshot() as snapshot:
            assert register(url, "b") == 2
            with Cluster.fork(snapshot) as fork:
                assert fork.registry != url
                assert subjects(fork.registry) == ["a"]
            cluster.restore(snapshot)
        assert subjects(url) == ["a"]
        assert register(url, "c") == 3
    assert eventually(lambda: set(threading.enumerate()) <= before)


@pytest.mark.long
def test_a_registry_that_starts_before_the_brokers_serves_with_them():
    with Cluster(1, registry=True, isolation="thread") as cluster:
        cluster.kill(2)
        cluster.kill(1)
        events = Tails({2: cluster.directory / "node-2"})
        events.poll()
        cluster.restart(2)
        cluster.restart(1)
        assert [event.event for event in events.poll()] == ["RegistryServing"]


def test_a_taken_port_ends_the_start():
    with socket.create_server(("127.0.0.1", 0)) as other, pytest.raises(ClusterRefused, match="cannot listen for HTTP"):
        Cluster(config=with_registry(local(1), other.getsockname()[1]), isolation="thread").start()


@pytest.mark.long
def test_a_cluster_without_a_registry_imports_nothing_of_it():
    program = (
        "import sys, barnabas\n"
        "with barnabas.Cluster(1, isolation='thread') as cluster, cluster.snapshot() as snapshot:\n"
        "    cluster.restore(snapshot)\n"
        "    print([name for name in sys.modules if name.startswith(('barnabas.registry', 'h11'))])\n"
        "    cluster.registry"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout == "[]\n"
    assert f"{NotPossible.__name__}: this cluster has no schema registry" in done.stderr


# --- Commands ---


@pytest.mark.long
def test_commands_add_show_kill_and_restart_the_registry(tmp_path, command):
    data, [port] = ("--data", tmp_path), ports(1)
    url = f"http://127.0.0.1:{port}"
    try:
        format_cluster(local(1, data=str(tmp_path)))
        said = barnabas("up", "-d", "--registry-port", port, *data)
        assert f"node 2: registry at {url}\n" in said
        assert f"schema registry: {url}\n" in said
        register(url, "a")
        assert "node 2" in command("chaos", "kill", "registry", *data)
        assert [(row["state"], row.get("registry")) for row in json.loads(command("ps", "--json", *data))] == [
            ("running", None),
            ("dead", None),
        ]
        barnabas("restart", 2, *data)
        assert subjects(url) == ["a"]
        assert f"registry 2 serves at {url}: 1 subject, 1 schema\n" in command("ps", *data)
        command("dashboard", "--snapshot", tmp_path / "screen.txt", "--size", "120x40", *data)
        screen = (tmp_path / "screen.txt").read_text()
        assert [line.split()[1] for line in screen.splitlines() if line.startswith("2 ") and url in line] == ["serving"]
        assert "_schemas-0" not in screen
    finally:
        stop(tmp_path, 0)


@pytest.mark.long
def test_run_tells_its_command_the_url():
    said = barnabas("run", "--brokers", 1, "--registry", "--", "sh", "-c", "echo $SCHEMA_REGISTRY_URL")
    assert said.startswith("http://127.0.0.1:")


# --- Containers ---

LISTENERS = [Listener("PLAINTEXT", "*:9092", "kafka:9092")]


def variables(**given):
    return {f"SCHEMA_REGISTRY_{name}": value for name, value in given.items()}


def test_the_variables_of_clients_and_of_kubernetes_start_no_registry():
    given = variables(URL="http://r:8081", PORT="tcp://10.0.0.1:8081", SERVICE_HOST="r", BASIC_AUTH_USER_INFO="a:b")
    assert read_registry(given, LISTENERS) == (None, ["SCHEMA_REGISTRY_BASIC_AUTH_USER_INFO"])


def test_the_usual_variables_of_confluent_are_obeyed_or_named():
    given = variables(HOST_NAME="r", KAFKASTORE_BOOTSTRAP_SERVERS="PLAINTEXT://kafka:9092,localhost:9092")
    assert read_registry(given, LISTENERS) == (("*", 8081), ["SCHEMA_REGISTRY_HOST_NAME"])
    given = variables(LISTENERS="http://0.0.0.0:8085", SCHEMA_COMPATIBILITY_LEVEL="backward", HEAP_OPTS="-Xmx1G")
    assert read_registry(given, LISTENERS) == (("*", 8085), ["SCHEMA_REGISTRY_HEAP_OPTS"])
    given = variables(LISTENERS="http://0.0.0.0:8085", PORT="8086", UI_SERVICE_HOST="ui", UI_PORT="tcp://10.0.0.1:80")
    assert read_registry(given, LISTENERS) == (("*", 8085), ["SCHEMA_REGISTRY_PORT"])


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("LISTENERS", "https://0.0.0.0:8081"),
        ("LISTENERS", "http://0.0.0.0:8081,http://0.0.0.0:8082"),
        ("LISTENERS", "http://0.0.0.0:9092"),
        ("PORT", "0"),
        ("KAFKASTORE_BOOTSTRAP_SERVERS", "another:9092"),
        ("KAFKASTORE_BOOTSTRAP_SERVERS", "SASL_SSL://kafka:9092"),
        ("KAFKASTORE_CONNECTION_URL", "zookeeper:2181"),
        ("KAFKASTORE_TOPIC", "_SCHEMAS"),
        ("SCHEMA_COMPATIBILITY_LEVEL", "full"),
        ("AUTHENTICATION_METHOD", "BASIC"),
        ("ACCESS_CONTROL_ALLOW_ORIGIN", "*"),
        ("LEADER_ELIGIBILITY", "false"),
        ("OPTS", "-Djava.security.auth.login.config=/jaas"),
    ],
)
def test_a_variable_about_access_or_data_is_never_ignored(name, value):
    with pytest.raises(ConfigError, match=f"SCHEMA_REGISTRY_{name}"):
        read_registry(variables(HOST_NAME="r", **{name: value}), LISTENERS)


@pytest.mark.long
def test_a_container_keeps_its_schemas_in_the_volume_of_its_broker_and_its_nodes_end_together(tmp_path):
    kafka, http = ports(2)
    url = f"http://127.0.0.1:{http}"
    given = {"KAFKA_LISTENERS": f"PLAINTEXT://127.0.0.1:{kafka}", **variables(LISTENERS=url)}
    for data, volume, before, victim, ending, code in (
        ("a", "one", [], 1, signal.SIGTERM, 0),
        ("b", "one", ["s"], 2, signal.SIGKILL, 1),
        ("b", "two", [], 1, signal.SIGKILL, -signal.SIGKILL),
    ):
        with subprocess.Popen(
            [sys.executable, "-m", "barnabas", "container", "--data", tmp_path / data],
            env={**os.environ, **given, "KAFKA_LOG_DIRS": str(tmp_path / volume)},
            stdout=subprocess.PIPE,
            text=True,
        ) as container:
            try:
                assert any("node 2 serves" in line for line in container.stdout)
                assert (subjects(url), register(url, "s")) == (before, 1)
                living(tmp_path / data)[victim - 1].signal(ending)
                assert container.wait(60) == code
                assert not living(tmp_path / data) or (code < 0 and eventually(lambda: not living(tmp_path / "b")))
            finally:
                stop(tmp_path / data, 0)


@pytest.mark.long
def test_the_benchmark_finds_every_schema_that_it_wrote(command, monkeypatch):
    monkeypatch.setattr("barnabas.bench.registry.Cluster", partial(Cluster, 1))
    report = json.loads(command("bench", "registry", "--schemas", 20, "--seconds", 0.2, "--times", 1, "--json"))
    assert min(report["by_id"]["per_s"], report["by_schema"]["per_s"]) > 0
