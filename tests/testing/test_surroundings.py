"""Clusters work whatever else a project has: its files, its variables, and its libraries for tests."""

import gc
import re
import subprocess
import sys
import time
from pathlib import Path

import freezegun
import pytest

from barnabas import Admin, Cluster
from barnabas.cluster import cluster as cluster_module
from barnabas.transport import clock, node_loop
from support.kafka_client import KafkaClient, batch
from support.real_clusters import home
from support.recipes import PYTEST, TEST_PAGES, recipes_of

BARNABAS = str(Path(sys.executable).with_name("barnabas"))


@pytest.fixture
def place(tmp_path):
    with home(tmp_path) as made:
        yield made


def call(place, *words):
    options = {"cwd": place.directory, "env": place.env, "stdin": subprocess.DEVNULL, "timeout": 500}
    done = subprocess.run(words, capture_output=True, text=True, check=False, **options)
    return done.returncode, done.stdout + done.stderr


def write_examples(place, conftest):
    """Write the tests of the manual, and return their number."""
    (place.directory / "conftest.py").write_text(conftest)
    for recipe in recipes_of(TEST_PAGES):
        (place.directory / recipe.code.partition("\n")[0].removeprefix("# ")).write_text(recipe.code)
    return sum(recipe.code.count("def test_") for recipe in recipes_of(TEST_PAGES))


# --- Files and variables ---


@pytest.mark.long
def test_run_ignores_the_modules_of_the_working_directory_and_the_variables_for_python(place):
    for name in (*sys.stdlib_module_names, "zmq", "msgspec", "uvloop", "sitecustomize"):
        (place.directory / f"{name}.py").write_text(f"raise SystemExit('{name}.py of the project was imported')")
    (place.directory / "barnabas").mkdir()
    (place.directory / "barnabas" / "__init__.py").write_text("raise SystemExit('an older clone was imported')")
    place.env |= {"PYTHONSTARTUP": "queue.py", "PYTHONWARNINGS": "error", "PYTHONINSPECT": "1"}
    script = f"{BARNABAS} topic list && echo $PYTHONWARNINGS && exit 7"
    assert call(place, BARNABAS, "run", "--brokers=1", "--topic=a", "--", "sh", "-c", script) == (7, "a\nerror\n")


@pytest.mark.long
def test_what_python_prints_at_its_start_is_no_report_of_the_launcher(tmp_path, monkeypatch):
    python = tmp_path / "python"
    python.write_text(f'#!/bin/sh\necho activated\nexec {sys.executable} "$@"\n')
    python.chmod(0o755)
    monkeypatch.setattr(sys, "executable", str(python))
    with Cluster(1) as cluster:
        assert cluster.alive() == [1]


@pytest.mark.long
def test_a_suite_and_the_fixtures_each_get_their_own_module_of_one_name(place):
    for name in ("queue", "resource", "secrets"):
        (place.directory / f"{name}.py").write_text("X = 1")
    (place.directory / "test_it.py").write_text(
        "import queue, pytest\n"
        "@pytest.mark.kafka_cluster(brokers=1, isolation='thread')\n"
        "def test_it(kafka, kafka_cluster, kafka_topic):\n"
        "    import queue as again, resource\n"
        "    assert again is queue and queue.X == resource.X == 1\n"
    )
    place.env["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"  # another plugin may import Python's `queue` first
    code, output = call(place, sys.executable, "-m", "pytest", "-p", "barnabas.testing.plugin", "-o", "kafka_brokers=1")
    assert code == 0, output
    assert place.barnabas("run", "--brokers=1", "--", "true") == (0, "", "")


def test_a_cluster_without_a_reference_keeps_its_data():
    bootstrap = Cluster(1, isolation="thread").start().bootstrap
    gc.collect()
    [cluster] = (found for found in cluster_module._started if found.bootstrap == bootstrap)
    with Admin(bootstrap) as admin:
        admin.create_topic("orders")
    assert cluster.directory.is_dir()
    cluster.stop()
    assert cluster not in cluster_module._started


# --- Replaced clocks ---


def freeze_time(date):
    """freezegun reads each attribute of each loaded module. One of testcontainers then connects to Docker."""
    return freezegun.freeze_time(date, ignore=["testcontainers"])


@pytest.mark.parametrize(("date", "loop"), [("2024-01-01", None), ("2099-01-01", node_loop.PlainLoop)])
def test_a_cluster_keeps_the_real_time_under_freezegun(date, loop, monkeypatch):
    if loop is not None:
        monkeypatch.setattr(node_loop, "loop_factory", lambda: loop)
    record = batch(b"now", timestamp=int(time.time() * 1000))
    with freeze_time(date), Cluster(1, isolation="thread", faults="allowed") as cluster:
        cluster.create_topic("orders", configs={"retention.ms": 86_400_000})
        faults = [cluster.faults.error("Produce", error) for error in ("NOT_ENOUGH_REPLICAS", "CORRUPT_MESSAGE")]
        with pytest.raises(TimeoutError):
            faults[0].wait(0.01)
        with KafkaClient(cluster.kafka) as client, cluster.admin() as admin:
            assert [client.produce("orders", record).error_code for _ in range(3)] == [19, 2, 0]
            for hours, start in ((23, 0), (2, 1)):
                cluster.advance(hours=hours)
                assert admin.list_offsets([("orders", 0)], "earliest") == {("orders", 0): start}


def test_a_producer_stamps_records_with_the_time_of_the_application():
    with Cluster(1, isolation="thread", topics=["orders"]) as cluster, cluster.producer() as producer:
        for date, timestamp in (("2024-01-01", 1_704_067_200_000), ("2099-01-01", 4_070_908_800_000)):
            with freeze_time(date):
                assert producer.send("orders", date).result(30).timestamp == timestamp


def test_the_wall_clock_is_real_where_time_machine_replaces_every_function(monkeypatch):
    before = time.time_ns()
    with monkeypatch.context() as patch:
        patch.setitem(sys.modules, "time_machine", object())
        patch.setattr(time, "clock_gettime_ns", lambda which: 0)
        read = clock.wall_ns()
    assert before <= read <= time.time_ns()


@pytest.mark.heavy
def test_the_examples_pass_under_freezegun(place):
    count = write_examples(place, "from freezegun import freeze_time\nfreeze_time('2024-01-01').start()\n")
    assert f"\n{count} passed" in call(place, sys.executable, *PYTEST)[1]


# --- Greenlets ---


@pytest.mark.long
def test_under_gevent_an_example_passes_or_says_what_to_do(place):
    count = write_examples(place, "from gevent import monkey\nmonkey.patch_all()\n")
    place.env["COLUMNS"] = "500"  # pytest cuts the lines of its summary
    _, output = call(place, sys.executable, *PYTEST, "-rA", "--tb=no")
    outcomes = re.findall(r"^(?:PASSED|FAILED|ERROR) .*", output, re.MULTILINE)
    assert len(outcomes) == count, output
    assert [line for line in outcomes if "PASSED" not in line and "patch_all(thread=False" not in line] == []


@pytest.mark.long
def test_the_advice_for_gevent_works(place):
    program = (
        "from gevent import monkey; monkey.patch_all(thread=False, queue=False)\n"
        "from barnabas import Cluster\n"
        "for isolation in ('process', 'thread'):\n"
        "    with Cluster(1, isolation=isolation, topics=['a']) as cluster, cluster.producer() as producer:\n"
        "        print(producer.send('a', 'x').result(30).offset)\n"
    )
    assert call(place, sys.executable, "-c", program) == (0, "0\n0\n")
