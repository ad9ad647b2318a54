"""The entry point of the image with the variables of compose.yaml, and the steps of the job for GitHub Actions.

Both run without a container. Their addresses are replaced by free ports on 127.0.0.1.
"""

import json
import os
import re
import socket
import subprocess
import sys
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from hypothesis import given, seed
from hypothesis import strategies as st

from barnabas.cli import main
from barnabas.cluster.config.addresses import Endpoint, free_ports, parse_address
from barnabas.cluster.config.loading import ConfigError, local
from barnabas.cluster.config.shipped import CONFIGS
from barnabas.cluster.directory.formatting import format_cluster
from barnabas.cluster.launch.kafka_environment import ADVERTISED, LISTENERS, PROTOCOLS, prepare_broker, read_listeners
from support.real_clusters import home

EXAMPLES = CONFIGS / "examples"


def words_after(key, text):
    return json.loads(re.search(rf"^ *{key} (\[.*\])$", text, re.MULTILINE)[1].replace("/var/lib/barnabas", "data"))


def test_each_listener_of_the_entry_point_advertises_its_own_address_and_a_restart_keeps_records(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    inside, outside = free_ports([Endpoint("127.0.0.1", 0)] * 2)
    recipe, compose = (EXAMPLES / "Containerfile").read_text(), (EXAMPLES / "compose.yaml").read_text()
    compose = re.sub(r"//(kafka)?:", "//127.0.0.1:", compose)
    compose = compose.replace(":19092", f":{inside.port}").replace(":9092", f":{outside.port}")
    offsets = []
    with home(tmp_path) as place:
        place.env = {name: value for name, value in place.env.items() if not name.startswith("KAFKA_")}
        place.env.update(re.findall(r'(KAFKA_\w+): "?([^"\n]+)', compose))
        for first in (True, False):
            broker = place.begin(["-m", *words_after("ENTRYPOINT", recipe), *words_after("CMD", recipe)])
            assert "node 1 serves\n" in broker.stdout, broker.stderr.read()
            assert main.main(words_after("test:", compose)[2:]) == 0
            if first:
                admin = AdminClient({"bootstrap.servers": inside.plain})
                admin.create_topics([NewTopic("orders")])["orders"].result(60)
                del admin
            for endpoint, host in ((inside, "127.0.0.1"), (outside, "localhost")):
                producer = Producer({"bootstrap.servers": endpoint.plain, "broker.address.family": "v4"})
                producer.produce("orders", b"x", partition=2, on_delivery=lambda _, sent: offsets.append(sent.offset()))
                producer.flush(60)
                found = producer.list_topics("missing", 60)
                assert (found.brokers[1].host, found.brokers[1].port) == (host, endpoint.port)
                assert found.topics["missing"].error.name() == "UNKNOWN_TOPIC_OR_PART"
                del producer
            broker.terminate()
            _, log = broker.communicate(timeout=60)
            assert broker.returncode == 0
            assert "ignored: KAFKA_CONTROLLER_QUORUM_VOTERS, KAFKA_NODE_ID, KAFKA_PROCESS_ROLES.\n" in log
    assert offsets == [0, 1, 2, 3]


@pytest.mark.parametrize(
    ("environment", "listener"),
    [
        ({}, ("PLAINTEXT", "0.0.0.0:9092", "localhost:9092")),
        ({ADVERTISED: "a://kafka:29092,"}, ("A", "0.0.0.0:29092", "kafka:29092")),
        ({LISTENERS: "CONTROLLER://:1, A://:2"}, ("A", "0.0.0.0:2", f"{socket.gethostname()}:2")),
        ({LISTENERS: "A://[::1]:2"}, ("A", "[::1]:2", "[::1]:2")),
    ],
)
def test_missing_addresses_have_defaults(environment, listener):
    assert read_listeners(environment) == (listener,)


@pytest.mark.parametrize(
    ("environment", "sentence"),
    [
        ({LISTENERS: "localhost:9092"}, "expected NAME://HOST:PORT"),
        ({LISTENERS: "A://:1,a://:2"}, "twice"),
        ({LISTENERS: "A://:1", ADVERTISED: "B://b:1"}, "has the listener B"),
        ({LISTENERS: "CONTROLLER://:1"}, "expected one for clients"),
        ({LISTENERS: "SSL://:1"}, "uses SSL"),
        ({LISTENERS: "A://:1", PROTOCOLS: "A: SASL_PLAINTEXT"}, "uses SASL_PLAINTEXT"),
        ({"KAFKA_CONTROLLER_QUORUM_VOTERS": "1@a:1,2@b:1"}, "several nodes"),
        ({"KAFKA_PROCESS_ROLES": "broker"}, "several nodes"),
        ({"KAFKA_NUM_PARTITIONS": "many"}, "expected a whole number"),
    ],
)
def test_wrong_variables_are_refused_before_anything_is_written(tmp_path, environment, sentence):
    with pytest.raises(ConfigError, match=sentence):
        prepare_broker(environment, str(tmp_path))
    assert not os.listdir(tmp_path)


@pytest.mark.parametrize(("pin", "wanted"), [(1, 1), ("newest", 2)])
def test_a_start_keeps_the_pinned_level_of_the_data_directory(tmp_path, pin, wanted):
    format_cluster(local(1, data=str(tmp_path)).with_level(pin))
    [port] = free_ports([Endpoint("127.0.0.1", 0)])
    formatted = prepare_broker({LISTENERS: f"PLAINTEXT://{port.plain}"}, str(tmp_path))
    assert (formatted.config.cluster.level, formatted.wanted_level) == (pin, wanted)


@seed(1)
@given(st.lists(st.sampled_from(["A://", "b://h:1", ":", ":9092", "0", ",", "[::]", " ", "é"])).map("".join))
def test_any_text_is_refused_or_gives_addresses_for_clients(text):
    with suppress(ConfigError):
        for listener in read_listeners({LISTENERS: text}):
            assert parse_address(listener.address).port and not parse_address(listener.advertised).is_wildcard


@pytest.mark.long
@pytest.mark.skipif(find_spec("pip") is None, reason="pip is not installed")
def test_the_steps_of_the_job_run(tmp_path):
    [free] = free_ports([Endpoint("127.0.0.1", 0)])
    steps = re.findall(r"run: (.*)", (EXAMPLES / "github-actions.yml").read_text().replace("9092", str(free.port)))
    (tmp_path / "requirements-test.txt").write_text("--no-index\nbarnabas\n")  # it is installed already
    (tmp_path / "npm").write_text(
        "#!/usr/bin/env python\nimport os, confluent_kafka\n"
        "producer = confluent_kafka.Producer({'bootstrap.servers': os.environ['KAFKA_BOOTSTRAP_SERVERS']})\n"
        "producer.produce('from-the-suite', b'x')\nassert producer.flush(60) == 0\n"
    )
    (tmp_path / "npm").chmod(0o755)
    with home(tmp_path) as place:
        path = os.pathsep.join([str(tmp_path), str(Path(sys.executable).parent), os.environ["PATH"]])
        env = {**place.env, "PATH": path, "RUNNER_TEMP": str(tmp_path)}
        env |= {"PIP_DISABLE_PIP_VERSION_CHECK": "1", "PIP_NO_DEPS": "1"}
        printed = [subprocess.check_output(["bash", "-ec", step], cwd=tmp_path, env=env, text=True) for step in steps]
    assert "from-the-suite" in printed[3] and "stopped 1 node" in printed[4]
