"""Shake with real clusters and child processes. None may leave a process or a file."""

import re
import shlex
import sys
from textwrap import dedent

import pytest

from barnabas.testing.shake.session import options_among
from support.real_clusters import home
from support.recipes import DOCS, PYTEST

SMALL = "[pytest]\nkafka_brokers = 1\nkafka_isolation = thread\n"

PAYS_TWICE = """
import os, sys
from confluent_kafka import Producer
producer, offsets = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}), []
for topic in "first", "second", "second":
    producer.produce(topic, "10", on_delivery=lambda error, message: offsets.append(message.offset()))
    producer.flush()
sys.exit(offsets != [0, 0, 1] and f"the offsets are {offsets}")
"""


def test_a_command_gets_a_finding_at_the_chosen_request_and_the_line_that_repeats_it(tmp_path):
    (tmp_path / "pay it.py").write_text(PAYS_TWICE)
    words = ["run", "--brokers=1", "--topic=first:1", "--topic=second:1", "--shake-fault=lost-ack:2.2"]
    words += ["--", sys.executable, "pay it.py"]
    with home(tmp_path) as place:
        code, _, report = place.barnabas(*words, timeout=300)
    assert code == 1, report
    assert "stored a write to second," in report and "exit code 1: the offsets are [0, 0, 2]" in report
    assert shlex.split(re.search("run it again: (.*)", report)[1]) == ["barnabas", *words]


@pytest.mark.parametrize(
    ("words", "kept"),
    [
        ("app --ignore app --kafka-shake", "--ignore app"),
        ("-k app -x app b --kafka-fault lost-ack", "-k app -x"),
        ("a -x b --kafka-fault=lost-ack --pdb", "-x"),
        ("-x -- a", "-x"),
    ],
)
def test_further_runs_get_the_options_of_the_session_but_not_its_paths(pytestconfig, words, kept):
    assert options_among(words.split(), pytestconfig._parser) == kept.split()


def pytest_in(directory, *words):
    with home(directory) as place:
        process = place.begin([*PYTEST, *words])
        output = "".join(process.communicate(timeout=400))
    return process.returncode, output


LEAVES_TRACES = """
    import logging, os, pytest

    def pytest_runtest_call():
        assert "LEFT" not in os.environ
        os.environ["LEFT"] = "by the first run"
        logging.warning("ran in %d", os.getpid())

    def pytest_itemcollected(item):
        item.add_marker(pytest.mark.kafka_shake(when="asked", limit=1))

    def pytest_terminal_summary(terminalreporter):
        terminalreporter.line(f"ended in {os.getpid()}")
"""


@pytest.mark.long
def test_the_example_of_the_readme_has_its_finding_until_it_is_repaired(tmp_path):
    section = (DOCS.parent / "README.md").read_text("utf-8").partition("## Find bugs")[2]
    code, finding = re.findall(r"```\w+\n(.*?)```", section, re.DOTALL)[:2]
    (tmp_path / "pytest.ini").write_text(SMALL)
    (tmp_path / "test_payments.py").write_text(code)
    (tmp_path / "conftest.py").write_text(dedent(LEAVES_TRACES))
    status, output = pytest_in(tmp_path, "--kafka-shake", "--log-file=log")
    assert status == 1 and "1 failed, 1 passed" in output, output
    assert re.findall(r"ran in (\d+)", (tmp_path / "log").read_text()) == re.findall(r"ended in (\d+)", output)
    shown = re.sub(r"python\S* -m pytest .*?(?=--kafka-fault)", "pytest ", output)
    assert re.sub("-[0-9a-f]{12}", "", finding) in re.sub("-[0-9a-f]{12}", "", shown)

    (tmp_path / "conftest.py").unlink()
    repaired = re.search("The repaired line is `(.*?)`", section)[1]
    (tmp_path / "test_payments.py").write_text(re.sub("producer = .*", repaired, code))
    status, output = pytest_in(tmp_path, *finding.split()[-2:])
    assert status == 0 and "test_pay: withstood lost-ack:1.1\n" in output, output


STALLS = """
    import subprocess, threading
    import pytest
    from confluent_kafka import Consumer, KafkaException, Producer
    from barnabas.testing import KafkaContainer

    @pytest.fixture(scope="session")
    def servers():
        with KafkaContainer() as container:
            yield container.get_bootstrap_server()

    @pytest.mark.kafka_shake(patience=4, limit=1)
    @pytest.mark.parametrize("name", ["a b"])
    def test_stalls(servers, name):
        producer = Producer({"bootstrap.servers": servers})
        producer.produce("in", "1", partition=0), producer.produce("in", "2", partition=0), producer.flush()
        settings = {"group.id": "g", "auto.offset.reset": "earliest", "enable.auto.commit": False}
        consumer = Consumer({"bootstrap.servers": servers, "fetch.wait.max.ms": 10, **settings})
        consumer.subscribe(["in"])
        try:
            for _ in range(2):
                consumer.commit(consumer.poll(), asynchronous=False)
        except KafkaException:
            subprocess.Popen(["sleep", "600"], start_new_session=True)
            threading.Event().wait()
        consumer.close()

    @pytest.mark.kafka_shake
    def test_fails():
        assert False

    @pytest.mark.kafka_shake(when="asked")
    def test_needs_the_flag(): ...
"""


@pytest.mark.long
def test_the_marker_finds_a_stall_under_xdist_and_the_run_is_ended_with_its_children(tmp_path):
    (tmp_path / "test_it.py").write_text(dedent(STALLS))
    (tmp_path / "test_a.py").write_text("def test_another(): assert False")
    (tmp_path / "pytest.ini").write_text("[pytest]\naddopts = test_a.py test_it.py")
    status, output = pytest_in(tmp_path, "-n1", "--basetemp=base")
    assert status == 1 and "removed-member: the application stalls" in output, output
    assert "it made no progress, and was ended" in output
    assert "--kafka-fault=removed-member:1.1 'test_it.py::test_stalls[a b]'" in output
    assert "test_fails: NOT SHAKEN: it fails without a fault" in output
    assert "tests shaken: 1, not shaken: 1, findings: 1" in output
