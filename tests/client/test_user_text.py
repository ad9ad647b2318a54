"""Every reader of text takes it as people save it.

The first test finds the readers in the sources. A module that reads a file either uses `user_text` and has a sample
here, or is listed as reading only files that Barnabas or the system wrote.
"""

import ast
import json
import re
from argparse import Namespace
from itertools import chain, pairwise
from pathlib import Path
from random import Random

import pytest

from barnabas import Cluster
from barnabas.cli.chaos import scenario
from barnabas.cli.common.arguments import PATHS
from barnabas.cli.common.partition_arguments import targets_in
from barnabas.cli.common.registry_options import _login
from barnabas.cli.schemas import _candidate
from barnabas.cli.security.users import _first_line
from barnabas.client import Access
from barnabas.client.user_text import NotText, expand_home, read_properties, read_user_lines
from barnabas.cluster.config import loading
from barnabas.cluster.directory.own_secrets import read_secret
from barnabas.cluster.node.login_settings import _password_in
from barnabas.simulation import history
from barnabas.simulation.schedule import Schedule
from barnabas.testing import KafkaContainer
from barnabas.transport.zmq_sockets.curve import CurveKeys
from support.commands import COMMANDS
from support.saved_text import FORMS

ROOT = Path(__file__).resolve().parents[2]
WORD = "Zoë's 5 €"
SCHEDULE = min((ROOT / "tests/schedules").glob("*.jsonl")).read_text("utf-8")
SAMPLES = {
    "cli/chaos/scenario.py": (scenario.load, f'title = "{WORD}"\n[[fault]]\ndo = "kill"\ntarget = "1"\n'),
    "cli/common/partition_arguments.py": (
        targets_in,
        f'{{"partitions": [\n{{"topic": "{WORD}", "partition": 0, "replicas": [1]}}]}}\n',
    ),
    "cli/common/registry_options.py": (
        lambda path: _login(Namespace(registry_login=str(path))).decode(),
        f"ann:{WORD}\n",
    ),
    "cli/schemas.py": (
        lambda path: json.loads(_candidate(Namespace(file=str(path), type="avro", reference=[]))["schema"]),
        f'{{"type": "int",\n"doc": "{WORD}"}}\n',
    ),
    "cli/security/users.py": (lambda path: _first_line(str(path)), f"{WORD}\n"),
    "cluster/config/loading.py": (loading.load, f'[[node]]\nid = 1\nrack = "{WORD}"\n'),
    "client/access.py": (
        lambda path: Access.read(path).user,
        Access("host:1", CurveKeys.new(), "NAME OF USER").as_text().replace("NAME OF USER", WORD),
    ),
    "cluster/directory/own_secrets.py": (lambda path: read_secret(Path(path)), f"{WORD}\n"),
    "cluster/node/login_settings.py": (lambda path: _password_in(str(path)), f"{WORD}\n"),
    "client/user_text.py": (read_properties, f"# a comment\nname={WORD}\n"),
    "testing/container.py": (lambda path: KafkaContainer().with_env_file(path).env, f'NAME="{WORD}"\nOTHER=1\n'),
    "simulation/history.py": (history.read, history.dump([history.Op(WORD, "send", "t-0", 1, 2)]).decode()),
    "simulation/schedule.py": (Schedule.read, SCHEDULE.replace('"found":"', f'"found":"{WORD}')),
}
WITHOUT_SAMPLE = {
    "cluster/dumps/loading.py",  # tests/cli/test_topic_dumps.py gives it all forms
    "cli/produce.py",  # tests/cli/test_produce_and_consume.py gives it all forms
    "cluster/config/toml_files.py",  # reads for other modules
}
OWN_FILES = (
    *("actors/", "bench/", "storage/", "cli/learn/", "cli/chaos/members", "cli/chaos/run", "cli/chaos/workload"),
    *("cli/security/users", "cli/clusters", "cli/dashboard/terminal", "cli/demo", "cli/main", "cli/run"),
    "cli/console/site",
    "cli/topic_dumps",  # only writes
    *("cluster/container/container_data", "cluster/launch/start_topics", "cluster/launch/first_user"),
    *("testing/container", "testing/shake/runs", "client/user_text"),
    *("cluster/directory/", "cluster/faults/", "cluster/node/assembly", "cluster/workloads/status"),
    *("transport/kafka/faults/", "transport/node_loop", "registry/highest_id", "registry/formats/protobuf/"),
    *("simulation/scenarios/", "cli/chaos/pipeline", "cluster/backup/"),
    "transport/changing_files",  # certificates, which OpenSSL reads
)


def modules_that_call(pattern):
    found = set()
    for package in ROOT.glob("*/__init__.py"):
        for path in package.parent.rglob("*.py"):
            text = path.read_text("utf-8")
            if re.search(pattern, text):
                calls = (node.func for node in ast.walk(ast.parse(text)) if isinstance(node, ast.Call))
                if any(re.search(pattern, f"{ast.unparse(function)}(") for function in calls):
                    found.add(path.relative_to(ROOT).as_posix())
    return found


def test_every_reader_of_text_is_known():
    assert modules_that_call(r"read_(user_file|user_lines|toml)\(") == {*SAMPLES, *WITHOUT_SAMPLE}
    direct = modules_that_call(
        r"read_text\(|read_bytes\(|sys\.stdin\.(read|buffer|fileno)|\bopen\((?<!os.open\()(?<!Log.open\()"
    )
    unknown = sorted(name for name in direct - WITHOUT_SAMPLE if not name.startswith(OWN_FILES))
    assert not unknown, f"{unknown}: read the files of users with client/user_text.py, or add these to OWN_FILES"


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("reader", SAMPLES)
def test_a_file_means_the_same_however_it_was_saved(reader, form, tmp_path, monkeypatch):
    read, text = SAMPLES[reader]
    monkeypatch.setenv("HOME", str(tmp_path))
    path = tmp_path / "sample.toml"
    path.write_text(text, "utf-8")
    expected = read(path)
    assert WORD in repr(expected).replace("\\'", "'")
    path.write_bytes(FORMS[form](text))
    assert read("~/sample.toml") == expected


@pytest.mark.parametrize("form", FORMS)
def test_lines_do_not_depend_on_the_pieces_in_which_they_arrive(form):
    random = Random(form)
    letters = "ab \té" if form == "Windows-1252" else "ab \té\u0a0a\u2028\U0001f600"
    for _ in range(100):
        lines = ["id" + "".join(random.choices(letters, k=random.randrange(6))) for _ in range(random.randint(1, 5))]
        data = FORMS[form]("\n".join(lines) + "\n")
        cuts = sorted({0, len(data), *random.choices(range(len(data)), k=8)})
        found = chain.from_iterable(read_user_lines(data[start:end] for start, end in pairwise(cuts)))
        assert [line.decode() for line in found if line] == lines


@pytest.mark.parametrize("damage", [b"x", b"\x00\xdcx\x00"])
def test_the_lines_before_damage_are_read(damage):
    found = []
    with pytest.raises(NotText, match="line 3 is not text in utf-16-le"):
        found.extend(chain.from_iterable(read_user_lines(["a\nb\n".encode("utf-16") + damage])))
    assert found == [b"a", b"b"]


@pytest.mark.parametrize("name", ["S.TOML", "s.toml.txt", "./s"])
def test_a_scenario_is_found_whatever_its_file_is_called(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path(name).write_text(SAMPLES["cli/chaos/scenario.py"][1], "utf-8")
    assert scenario.load(name).title == WORD


def test_every_path_may_begin_with_a_tilde(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    paths = [(command, action) for command in COMMANDS for action in command._actions if action.metavar in PATHS]
    assert {str(command._get_value(action, "~/x")) for command, action in paths} == {f"{tmp_path}/x"}
    parsed = loading.parse('[cluster]\ndata = "~/all"\n[[node]]\nid = 1\ndata = "~/one"')
    assert (parsed.cluster.data, parsed.node(1).data) == (f"{tmp_path}/all", f"{tmp_path}/one")
    with Cluster(1, data="~/data", isolation="thread") as cluster:
        assert cluster.directory == tmp_path / "data"


def test_data_in_a_directory_called_tilde_is_still_found(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "~/data").mkdir(parents=True)
    assert expand_home("~/data") == "~/data"


@pytest.mark.parametrize(
    ("keys", "kafka"),
    [
        ("kafka = 9092", "127.0.0.1:9092"),
        ('kafka = "9092"\naddress = "127.0.0.2:7000"', "127.0.0.2:9092"),
        ('kafka = "LOCALHOST:9092"', "localhost:9092"),
    ],
)
def test_addresses_may_be_written_as_people_type_them(keys, kafka):
    assert loading.parse(f"[[node]]\nid = 1\n{keys}").node(1).kafka == kafka
