"""The data of a released version opens in this one, and programs for that version still work.

Each folder beside this file belongs to a stored format and holds what its last commit recorded (README.md says how).
The clusters are started with `barnabas up`, as their owners would; only the ports in their files are exchanged, because
others may use them here.
"""

from __future__ import annotations

import base64
import json
import re
import shlex
from argparse import ArgumentParser
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

import barnabas
from barnabas.cli.chaos import scenario
from barnabas.cli.main import parser
from barnabas.storage.disk.files import FileReader
from barnabas.storage.identity import FORMAT, read_identity
from formats.example import commit_transaction, committed, contents, opened, produce_again, transactions, unpack
from formats.public_names import command_names, event_names, missing, python_names
from formats.session import play
from support.real_clusters import Home, eventually, home
from support.recipes import recipes, run, run_tests

HERE = Path(__file__).resolve().parent
DOCS = HERE.parents[1] / "docs"
RELEASED = sorted(path.parent for path in HERE.glob("*/names.json"))
UNRELEASED = sorted(path.parent for path in HERE.glob("*/expected.json") if path.parent not in RELEASED)
EARLIER = [pytest.param(folder, marks=pytest.mark.long) for folder in RELEASED[:-1]]


@pytest.fixture(scope="module", params=[*EARLIER, RELEASED[-1]], ids=lambda path: f"format-{path.name}")
def stored(request: pytest.FixtureRequest) -> Path:
    """The folder of a format."""
    folder: Path = request.param
    return folder


def read(path: Path) -> Any:
    return json.loads(path.read_text("utf-8"))


# --- Data ---


class Opened(NamedTuple):
    """A stored cluster that runs with this version."""

    home: Home
    bootstrap: str
    expected: dict[str, Any]
    found: dict[str, Any]  # before any test has written to it
    events: list[str]  # lines that were in its files


@pytest.fixture(scope="module")
def cluster(stored: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Opened]:
    """The one that was stopped in good order."""
    with home(tmp_path_factory.mktemp("stopped")) as place:
        data = unpack(stored / "stopped.tar.xz", place)
        events = [line for file in data.glob("node-*/events.jsonl") for line in file.read_text("utf-8").splitlines()]
        with opened(place) as where:
            expected = read(stored / "expected.json")["stopped"]
            yield Opened(place, where["bootstrap"], expected, contents(**where), events)


def test_a_cluster_that_was_stopped_opens_whole(cluster: Opened) -> None:
    compare(cluster.expected, cluster.found)


def test_a_cluster_whose_nodes_were_killed_opens_whole(stored: Path, tmp_path: Path) -> None:
    open_and_compare(stored, "killed", tmp_path)


@pytest.mark.long
@pytest.mark.parametrize("end", ["stopped", "killed"])
@pytest.mark.parametrize("folder", UNRELEASED, ids=lambda path: path.name)
def test_data_from_between_releases_opens_whole(folder: Path, end: str, tmp_path: Path) -> None:
    open_and_compare(folder, end, tmp_path)


def open_and_compare(folder: Path, end: str, directory: Path) -> None:
    with home(directory) as place:
        data = unpack(folder / f"{end}.tar.xz", place)
        with opened(place) as where:
            expected = read(folder / "expected.json")[end]
            compare(expected, contents(**where))
            if expected.get("transactions"):
                commit_the_open_transaction(expected["transactions"], **where)
        assert place.barnabas("verify", "barnabas-data").code == 0
        assert formats_of(data) == [FORMAT] * 3


def commit_the_open_transaction(expected: dict[str, Any], bootstrap: str, kafka: str) -> None:
    """Its record and its offset count from then on."""
    [described] = [one for one in expected["ids"] if one["state"] == "Ongoing"]
    commit_transaction(kafka, described)
    assert eventually(lambda: transactions(bootstrap)["values"] == [*expected["values"], "open"])
    assert eventually(lambda: committed(kafka, "auditors") == {"transfers-0": [16, ""]})


def test_nodes_in_threads_migrate_their_data_too(stored: Path, tmp_path: Path) -> None:
    with home(tmp_path) as place:
        data = unpack(stored / "killed.tar.xz", place)
        with barnabas.Cluster(brokers=3, data=data, isolation="thread"):
            assert eventually(lambda: formats_of(data) == [FORMAT] * 3)


def formats_of(data: Path) -> list[int]:
    return [read_identity(FileReader(node)).level for node in data.glob("node-?")]


def compare(expected: dict[str, Any], found: dict[str, Any]) -> None:
    """All that was there is there. Configs may have been added; an election gives a partition a higher leader epoch."""
    for key in ("cluster_id", "racks", "groups"):
        assert found[key] == expected[key]
    assert found["security"] == expected.get("security", [])
    assert found["transactions"] == expected.get("transactions", {})
    older = [name for name, epoch in expected["leader_epochs"].items() if found["leader_epochs"][name] < epoch]
    assert older == []
    assert missing(expected["broker_configs"], found["broker_configs"]) == []
    assert list(found["topics"]) == list(expected["topics"])
    for name, topic in expected["topics"].items():
        now = found["topics"][name]
        assert now["id"] == topic["id"]
        assert missing(topic["configs"], now["configs"]) == []
        assert list(now["partitions"]) == list(topic["partitions"])
        for index, partition in topic["partitions"].items():
            compare_partitions(partition, now["partitions"][index], expected.get("written", {}).get(f"{name}-{index}"))


def compare_partitions(expected: dict[str, Any], found: dict[str, Any], written: list[Any] | None) -> None:
    """`written`: all records that a compacted partition ever had."""
    for key in ("replicas", "start", "end"):
        assert found[key] == expected[key]
    if written is not None:  # each replica cleans its log by itself; the last record of each key stays
        assert [record for record in found["records"] if record not in written] == []
        assert last_of_each_key(found["records"]) == last_of_each_key(written)
    else:
        assert found["records"] == expected["records"]


def last_of_each_key(records: list[list[Any]]) -> dict[str, list[Any]]:
    return {record[2]: record for record in records}


def test_a_retry_of_an_old_producer_is_not_written_twice(cluster: Opened) -> None:
    """An idempotent producer that sends its last request again gets the first answer again."""
    produced = cluster.expected["produced"]
    answer = produce_again(cluster.bootstrap, "payments", base64.b64decode(produced["frame"]))
    assert answer == produced["answer"]
    with barnabas.Admin(cluster.bootstrap) as admin:
        end = admin.list_offsets([("payments", 0)])["payments", 0]
    assert end == cluster.expected["topics"]["payments"]["partitions"]["0"]["end"]


def test_old_events_are_still_told(cluster: Opened) -> None:
    told = cluster.home.barnabas("events", "--json")
    assert told.code == 0
    assert cluster.events
    assert [line for line in cluster.events if line not in set(told.out.splitlines())] == []


def test_writes_go_on_after_the_last_old_record(cluster: Opened) -> None:
    partitions = cluster.expected["topics"]["readings"]["partitions"]
    with barnabas.Producer(cluster.bootstrap) as producer:
        sent = [producer.send("readings", "next", partition=int(index)) for index in partitions]
        assert [future.result(30).offset for future in sent] == [partition["end"] for partition in partitions.values()]


def test_a_group_goes_on_where_it_was(cluster: Opened) -> None:
    committed = cluster.expected["groups"]["heating"]["offsets"]
    wanted = {name for name, (offset, _) in committed.items() if offset < end_of(cluster.expected, name)}
    first: dict[str, int] = {}
    with barnabas.Consumer(cluster.bootstrap, "readings", group="heating", auto_commit=False) as consumer:
        while not wanted <= first.keys():
            for record in consumer.poll(1.0):
                first.setdefault(f"{record.topic}-{record.partition}", record.offset)
    assert {name: first[name] for name in wanted} == {name: committed[name][0] for name in wanted}


def end_of(expected: dict[str, Any], partition: str) -> int:
    topic, _, index = partition.rpartition("-")
    end: int = expected["topics"][topic]["partitions"][index]["end"]
    return end


# --- Commands ---


@pytest.mark.long
def test_commands_answer_as_released(stored: Path, cluster: Opened) -> None:
    """The same exit codes, and JSON that has at least the released keys. This stops the cluster and starts it again."""
    released = read(stored / "session.json")
    now = play(cluster.home, [[row["line"], *row["given"]] for row in released])
    assert [f"{row['line']}: {row['code']}" for row in now] == [f"{row['line']}: {row['code']}" for row in released]
    gone = [
        missing(old["json"], new.get("json"), old["line"])
        for old, new in zip(released, now, strict=True)
        if "json" in old
    ]
    assert [lines for lines in gone if lines] == []


def test_released_command_lines_are_accepted(stored: Path) -> None:
    lines = read(stored / "names.json")["command_lines"]
    for file in (stored / "configs" / "examples").iterdir():
        text = re.sub(r"\\\n#?\s*", "", file.read_text("utf-8")).replace("%i", "1")
        found = re.findall(r"\bnode /etc/barnabas/cluster\.toml [^#\n]*", text)
        found += re.findall(r"\brun: barnabas ([^#\n]*)", text)  # the steps of a workflow
        assert found or file.name == "compose.yaml", file  # that one starts no node by a command line
        lines += [f"barnabas {line}" for line in found]
    known = parser()
    assert [line for line in lines if not accepted(known, line)] == []


def accepted(known: ArgumentParser, line: str) -> bool:
    try:
        known.parse_args(shlex.split(line)[1:])
    except SystemExit as end:
        return end.code == 0  # --version
    return True


# --- Names ---


def test_public_names_are_kept(stored: Path) -> None:
    """Modules, classes, methods, their arguments, and the attributes of what they return."""
    released = read(stored / "names.json")["python"]
    released["barnabas.client"].get("ErrorCode", {}).pop("methods", None)  # only Enum.__init__ of the recording Python
    assert missing(released, python_names()) == []


def test_a_name_that_is_gone_is_found() -> None:
    released = {"Admin": {"create": {"takes": ["name", "size=", "*", "timeout="], "returns": {"id": {}}}}}
    assert missing(released, released) == []
    more = {"Admin": {"create": {"takes": ["name", "size=", "fast=", "*", "timeout="], "returns": {"id": {}, "a": {}}}}}
    assert missing(released, more) == []
    less = {"Admin": {"create": {"takes": ["name", "width", "timeout="], "returns": {}}}}
    assert missing(released, less) == [
        "/Admin/create/takes: no argument size=",
        "/Admin/create/takes: argument 2 is not size any more",
        "/Admin/create/takes: width must be given now",
        "/Admin/create/returns/id is gone",
    ]


def test_options_are_kept(stored: Path) -> None:
    assert missing(read(stored / "names.json")["options"], command_names(parser())) == []


def test_events_and_their_fields_are_kept(stored: Path) -> None:
    """docs/reference/events.md has them all, which another test compares with the events."""
    now = event_names((DOCS / "reference" / "events.md").read_text("utf-8"))
    assert missing(read(stored / "names.json")["events"], now) == []


# --- Programs and files ---


@pytest.mark.long
def test_released_recipes_print_what_their_page_says(
    stored: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    found = [recipe for page in sorted(stored.glob("*.md")) for recipe in recipes(page)]
    programs = [recipe for recipe in found if not recipe.is_a_test]
    assert programs
    with barnabas.Cluster(brokers=3) as cluster:
        monkeypatch.setenv("BARNABAS_BOOTSTRAP", cluster.bootstrap)
        for recipe in programs:  # the first one makes the topics of the others
            run(recipe)
            assert capsys.readouterr().out == recipe.prints, recipe.title
    run_tests([recipe for recipe in found if recipe.is_a_test], tmp_path)


def test_released_cluster_files_are_read(stored: Path) -> None:
    files = sorted(stored.glob("configs/*.toml"))
    assert files
    for file in files:
        barnabas.Cluster(config=file)


def test_released_scenarios_are_read(stored: Path) -> None:
    files = sorted(stored.glob("configs/chaos/*.toml"))
    assert files
    for file in files:
        assert scenario.load(str(file)).name == file.stem
