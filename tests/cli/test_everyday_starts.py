"""`barnabas run`, and the options of `barnabas up` that replace a cluster file."""

import sys
from types import SimpleNamespace

import pytest

from barnabas.cli import clusters, main
from barnabas.cli.common.cluster_options import named_config
from barnabas.cluster.config.addresses import is_taken
from barnabas.cluster.config.loading import local, parse
from barnabas.cluster.directory.formatting import format_cluster
from barnabas.cluster.directory.layout import read_formatted
from barnabas.cluster.launch import restart_policy
from support.real_clusters import home, own_ports


@pytest.fixture
def place(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with home(tmp_path) as made:
        yield made


def test_up_starts_one_broker_at_a_fixed_port_with_faults_allowed(place):
    [free] = own_ports(1)
    started = place.barnabas("up", "-d", "--kafka", free.port, "--brokers", 1, "--chaos")
    assert f"for Kafka clients: {free.plain}\n" in started.out and is_taken(free)
    assert main.main(["down"]) == 0
    again = read_formatted(place.directory / "barnabas-data").asked
    assert (again.cluster.faults, again.cluster.links, again.node(1).kafka) == ("allowed", "proxied", free.plain)


def test_a_file_comes_before_a_shipped_name_but_a_directory_does_not(place):
    arguments = main.parser().parse_args(["up", "single"])
    path = place.directory / "single"
    assert named_config(arguments).cluster.name == "single"
    path.mkdir()
    assert named_config(arguments).cluster.name == "single"
    path.rmdir()
    path.write_text("[[node]]\nid = 7\n")
    assert named_config(arguments).nodes[0].id == 7


def test_the_example_is_a_cluster_file_and_starts_nothing(place, capsys):
    assert main.main(["up", "--example"]) == 0
    assert len(parse(capsys.readouterr().out).brokers) == 3
    assert not (place.directory / "barnabas-data").exists()


@pytest.mark.parametrize(
    ("line", "code", "sentence"),
    [
        ("up single --brokers 2", 2, "either the file or --brokers"),
        ("up --brokers 9092", 2, "expected at most 500"),
        ("up --kafka 65535", 1, "node 2 would get the port 65536"),
        ("up singel", 1, "`single`"),
        ("up --data old --brokers 3", 1, "has 1: leave the option out"),
        ("run --", 2, "there is no command to run"),
    ],
)
def test_wrong_options_are_refused(place, capsys, line, code, sentence):
    format_cluster(local(1, data="old"))
    assert main.main(line.split()) == code
    assert sentence in capsys.readouterr().err


def test_run_passes_a_signal_on_and_keeps_the_cluster_until_the_command_ends(place):
    program = """
import os, signal, sys
from confluent_kafka.admin import AdminClient
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
os.kill(os.getppid(), signal.SIGTERM)
signal.sigwait([signal.SIGTERM])
admin = AdminClient({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]})
print(len(admin.list_topics(timeout=30).brokers), sys.argv[1:], input())
sys.exit(7)
"""
    done = place.barnabas("run", "--brokers", 1, "--", sys.executable, "-c", program, "--", "$HOME *", given="in\n")
    assert (done.code, done.out) == (7, "1 ['--', '$HOME *'] in\n")


@pytest.mark.long
@pytest.mark.parametrize(("words", "code"), [(["./missing"], 127), (["sh", "-c", "kill -9 $$"], 137)])
def test_run_returns_the_exit_codes_of_a_shell(place, words, code):
    assert place.barnabas("run", "--config", "single", *words).code == code


@pytest.mark.long
def test_the_command_of_run_can_cause_faults_and_leaves_no_node_behind(place):
    script = 'b() { "$0" -m barnabas "$@"; }; b chaos kill 2 && b restart 2 && b ps --json'
    done = place.barnabas("run", "--chaos", "--", "sh", "-c", script, sys.executable)
    assert done.code == 0 and done.out.count('"running"') == 3, done


def test_a_shipped_workload_does_not_take_over_another_cluster(place, capsys):
    before = format_cluster(local(3, name="shop"))
    assert main.main(["up", "workload", "-d"]) == 1
    assert "`barnabas up workload --data workload-data`" in capsys.readouterr().err
    assert read_formatted(place.directory / "barnabas-data") == before


@pytest.mark.long
@pytest.mark.parametrize("restart", ["never", "always"])
def test_a_detached_cluster_stays_when_nobody_reads_the_output(place, restart):
    (place.directory / "c.toml").write_text(f'[cluster]\nrestart = "{restart}"\n[[node]]\nid = 1\n')
    with place.begin(["-m", "barnabas", "up", "-d", "c.toml"]) as up:
        up.stdout.close()
        assert up.wait(60) == 0
    assert place.barnabas("down").out.startswith("stopped 1 node")


def test_ctrl_c_directly_after_the_invitation_is_a_clean_stop(tmp_path, monkeypatch):
    said = []

    def interrupted(text, flush):
        said.append(text)
        if text == "Ctrl-C stops it":
            raise KeyboardInterrupt

    monkeypatch.setattr(clusters, "print", interrupted, raising=False)
    monkeypatch.setattr(restart_policy, "Supervision", lambda *given: None)
    assert clusters._watch(SimpleNamespace(directory=tmp_path), None, None, -1, 0, supervised=False) == 0
    assert said[1:] == ["stopping", "stopped"]
